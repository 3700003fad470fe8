"""Plans the question `members`, which the checker `membership` judges.  The answer is a list of agent ids."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from checkers.history import CheckEntry
from harness.plan.plan import PlannedOperation

MEMBERS = "members"
CHECK = "membership"


def asks_members(checks: Iterable[CheckEntry]) -> bool:
    return any(check.name == CHECK for check in checks)


def plan_members(nodes: Sequence[int], *, interval_ns: int, load_ns: int, first_id: int) -> list[PlannedOperation]:
    """Return one question per node and interval."""
    times = [(at_ns, node) for at_ns in range(interval_ns, load_ns, interval_ns) for node in nodes]
    return [
        PlannedOperation(number, at_ns, f"observer{node}-members", node, object="", type="", action=MEMBERS)
        for number, (at_ns, node) in enumerate(times, first_id)
    ]
