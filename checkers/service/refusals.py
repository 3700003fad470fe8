"""Says which requests a correct system may refuse although nothing is wrong with it."""

from __future__ import annotations

from checkers.history import ObjectEntry

_CONTENDED = {
    "register": ("cas",),
    "lock": ("acquire", "release"),
    "lease": ("acquire", "fenced-write", "release"),
    "log": ("delete", "compact"),
    "bank": ("transfer",),
    "list-append": ("txn",),
    "rw-register": ("txn",),
}
"""By type, the actions that depend on other clients: they meet another value, a holder or a conflict."""


def may_be_refused(entry: ObjectEntry, action: str) -> bool:
    """Whether other clients can make a refusal right.  Any action of a user's workload may be such a one."""
    return ":" in entry.workload or action in _CONTENDED.get(entry.type, ())
