"""The consistency models, and the anomalies that rule each out.  The names are Elle's, after Adya."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import NamedTuple

WORKLOADS = ("list-append", "rw-register")
DEFAULT = "strict-serializable"
CYCLES = ("G0", "G1c", "G-single", "G-nonadjacent", "G2-item")
SUFFIXES = ("", "-process", "-realtime")
"""The suffix of a cycle that needs no order between transactions, the order of each process, or real time."""

_UNCOMMITTED = ("wrong-steps", "garbage-read", "duplicate-elements", "G0")
_COMMITTED = (
    *_UNCOMMITTED,
    *("G1a", "dirty-update", "G1b", "G1c", "future-read"),
    *("incompatible-order", "reordered-appends", "unseen-own-write"),
)
_SNAPSHOT = (*_COMMITTED, "G-single", "lost-update", "internal", "G-nonadjacent")
_SERIALIZABLE = (*_SNAPSHOT, "G2-item")
_MERGED_LISTS = "incompatible-order"
"""Replicas that merge concurrent appends give reads of which neither is a prefix.  The weak models allow that."""

WEAK_MODELS = ("read-atomic", "causal")
WEAK_ANOMALIES = ("fractured-read", "read-your-writes", "monotonic-reads", "monotonic-writes", "writes-follow-reads")
READ_ATOMIC_RULE, CAUSAL_RULE, SESSIONLESS_RULE = RULES = ("read atomic rule", "causal rule", "sessionless causal rule")
"""What a transaction must know: see weak.py.  A model forbids the breach of a rule as it forbids an anomaly.  The name
of a weak anomaly does not tell the model: a fractured read, for example, may rest on the order of a session."""

ANOMALIES = (
    *_COMMITTED,
    "lost-write",
    *_SERIALIZABLE[len(_COMMITTED) :],
    *(cycle + suffix for suffix in SUFFIXES[1:] for cycle in CYCLES),
    *WEAK_ANOMALIES,
)
"""The worst is first."""


class Consistency(NamedTuple):
    """`order` is an index of SUFFIXES."""

    order: int
    forbids: frozenset[str]


def _model(names: Collection[str], order: int) -> Consistency:
    cycles = [name + suffix for name in CYCLES if name in names for suffix in SUFFIXES[: order + 1]]
    # Any other model lets a read be stale for ever, and such a read looks like a lost write.
    lost = ["lost-write"] if "G-single-realtime" in cycles else []
    rules: tuple[str, ...] = ()
    if "G-single" in names:
        rules = RULES if order else (SESSIONLESS_RULE,)
    return Consistency(order, frozenset([*names, *cycles, *lost, *rules]))


_BASES = {
    "read-uncommitted": _UNCOMMITTED,
    "read-committed": _COMMITTED,
    "snapshot-isolation": _SNAPSHOT,
    "serializable": _SERIALIZABLE,
}
MODELS = {
    prefix + base: _model(names, order)
    for order, prefix in enumerate(("", "strong-session-", "strong-"))
    for base, names in _BASES.items()
}
MODELS["repeatable-read"] = _model(set(_SERIALIZABLE) - {"internal"}, 0)  # Adya's PL-2.99, not that of PostgreSQL
MODELS[DEFAULT] = MODELS["strong-serializable"]
_ATOMIC = MODELS["strong-session-read-committed"].forbids - {_MERGED_LISTS} | {"internal"}
MODELS["read-atomic"] = Consistency(1, _ATOMIC | {READ_ATOMIC_RULE})
MODELS["causal"] = Consistency(1, _ATOMIC | set(RULES))


_LEVELS = {
    "pl-1": "read-uncommitted",
    "pl-2": "read-committed",
    "pl-si": "snapshot-isolation",
    "pl-3": "serializable",
}
OTHER_NAMES = {
    **{
        prefix + level: prefix + name
        for prefix in ("", "strong-session-", "strong-")
        for level, name in _LEVELS.items()
    },
    "pl-2.99": "repeatable-read",
    "pl-ss": DEFAULT,
    "conflict-serializable": "serializable",
    "view-serializable": "serializable",
    "1sr": "serializable",
    "session-serializable": "strong-session-serializable",
    "sequential": "strong-session-serializable",
    "linearizable": DEFAULT,
    "causal-cerone": "causal",
}
"""Elle's other names for our models, in lower case.

The kinds of serializability differ only in what a database does inside.  Each anomaly that we report shows that no
serial order explains what the clients saw, so it breaks them all.  `sequential` and `linearizable` take the whole store
for one object, and a transaction for one operation.
"""
_BETWEEN = {
    ("read-committed", "repeatable-read"): ("cursor-stability", "pl-cs"),
    ("read-committed", "read-atomic"): ("monotonic-atomic-view",),
    ("read-committed", "snapshot-isolation"): (
        *("monotonic-view", "pl-2l", "monotonic-snapshot-read", "pl-msr", "consistent-view", "pl-2+"),
        *("forward-consistent-view", "pl-fcv", "parallel-snapshot-isolation", "prefix", "rola", "update-atomic"),
    ),
    ("read-committed", "serializable"): ("update-serializable", "pl-3u"),
}
"""Elle's models that we do not decide, by a weaker and a stronger one that we do."""
_OF_SESSIONS = ("pram", "read-your-writes", "monotonic-reads", "monotonic-writes", "writes-follow-reads")
"""Elle's models that `causal` implies, and that imply none of ours."""


def models_named(consistency_models: str | Iterable[str]) -> list[str]:
    """Return our names for those in a list, or in a string with commas.  Raises ValueError."""
    names = consistency_models
    listed = names if isinstance(names, Iterable) and not isinstance(names, str) else str(names).split(",")
    return [_our_name(str(name).strip()) for name in list(listed) or [""]]


def _our_name(given: str) -> str:
    """In Clojure, the name is a keyword."""
    name = given.removeprefix(":").lower()
    name = OTHER_NAMES.get(name, name)
    if name in MODELS:
        return name
    for (weaker, stronger), names in _BETWEEN.items():
        if name in names:
            advice = f"it is broken if {weaker} is, and holds if {stronger} does"
            raise ValueError(f'the consistency model "{given}" is not decided here; {advice}')
    if name in _OF_SESSIONS:
        advice = "it holds if causal does, and a violation of causal names the guarantee of a session that it breaks"
        raise ValueError(f'the consistency model "{given}" is not decided alone here; {advice}')
    raise ValueError(f'no consistency model "{given}"; one of {", ".join(MODELS)}')


def ruled_out(anomalies: Collection[str]) -> tuple[list[str], list[str]]:
    """Return the weakest models that forbid one of the anomalies, and all such models."""
    out = {name: model.forbids for name, model in MODELS.items() if not model.forbids.isdisjoint(anomalies)}
    strengths = {name: forbids - {_MERGED_LISTS} for name, forbids in out.items()}
    weakest = [name for name, forbids in strengths.items() if not any(other < forbids for other in strengths.values())]
    return [name for name in weakest if name != "strong-serializable"], list(out)
