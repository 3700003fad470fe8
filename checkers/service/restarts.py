"""Judges the exits of nodes that a restart policy has started again.  `crashes` reports the result.

Such a node is meant to end when it cannot work, as when its database is away.  So an exit is only counted.  It is a
crash if no fault can explain it:

    it came after the node was ready, and before the first fault
    the node still kept ending after the run, when all faults were lifted

If a node without a policy ends while another one is away, the advice names the keys that it lacks.

Cannot see: a bug that ends the node only now and then after the first fault.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from typing import NamedTuple

from checkers.evidence.evidence import Evidence, Told
from checkers.history import Header, MissingPolicy
from checkers.service.workers import ALONE

EXITED, STAYS_DOWN = "exited", "stays-down"
START_NS = 3_000_000_000
"""A node that ends so soon after the load has begun may have been still starting."""


class Unexplained(NamedTuple):
    exit: Told
    how: str
    """As in "node 2 HOW"."""


def unexplained_exits(evidence: Evidence) -> Iterator[Unexplained]:
    """Yield at most one exit of each kind for a node."""
    faults = [number for number, event in evidence.faults if event.stage == "injected"]
    turns = [turn.number for turn in evidence.told(ALONE)]  # the turn of a worker is a fault for the others
    first_fault = min([*faults, *turns], default=None)
    early: dict[int, Told] = {}
    for exit in evidence.told(EXITED):
        if not exit.data.get("starting") and (first_fault is None or exit.number < first_fault):
            early.setdefault(exit.node, exit)
    for exit in early.values():
        yield Unexplained(exit, "crashed before any fault, which its restart policy does not excuse")
    if not _is_disturbed_at_end(evidence):
        for exit in evidence.told(STAYS_DOWN):
            if exit.node not in evidence.excused:
                yield Unexplained(exit, "stays down without a fault, although its restart policy starts it again")


def _is_disturbed_at_end(evidence: Evidence) -> bool:
    injected = {event.fault for _, event in evidence.faults if event.stage == "injected"}
    ended = {event.fault for _, event in evidence.faults if event.stage in ("lifted", "skipped")}
    return bool(injected - ended)


def restart_notes(evidence: Evidence) -> list[str]:
    """Return one note for all nodes, if any has ended under its restart policy."""
    exits = list(evidence.told(EXITED))
    if not exits:
        return []
    counts = sorted(Counter(exit.node for exit in exits).items())
    each = ", ".join(f"node {node} ({count})" for node, count in counts)
    return [f"exits under a restart policy: {each}; the last with {exits[-1].data.get('error')}"]


def crash_advice(evidence: Evidence, crash: Told) -> str | None:
    """Name the keys that a node lacks, if it may have ended only because another node was away."""
    missing = _missing_policy(evidence.header, crash.node)
    if missing is None or crash.name != "crashed" or crash.data.get("hangs"):
        return None
    if _was_another_node_away(evidence, crash):
        return (
            "if it is meant to end while another node is away, and your deployment then starts it again, "
            f"put {_restart_key(missing)} into {missing.place}"
        )
    has_faults = any(number < crash.number for number, _ in evidence.faults)
    if crash.t < START_NS and not has_faults:
        return start_advice(evidence.header, crash.node)
    return None


def start_advice(header: Header, node: int | None) -> str | None:
    """Name the keys for a node that has ended while the cluster started.  Equal nodes get no advice."""
    missing = _missing_policy(header, node)
    if missing is None or len(missing.nodes) == len(header.nodes):
        return None
    remedy = f"{_restart_key(missing)} starts it again"
    if missing.could_wait:
        key = "depends_on with condition: service_healthy" if missing.is_service else 'depends_on = ["ROLE"]'
        remedy = f"{key} lets it wait, and {remedy}"
    what_to_do = f"put what your deployment has into {missing.place}"
    return f"if it has ended because another node was not up yet, {remedy}; {what_to_do}"


def _missing_policy(header: Header, node: int | None) -> MissingPolicy | None:
    return next((missing for missing in header.missing_policies or () if node in missing.nodes), None)


def _restart_key(missing: MissingPolicy) -> str:
    return "restart: always" if missing.is_service else 'restart = "always"'


def _was_another_node_away(evidence: Evidence, crash: Told) -> bool:
    """An ended fault counts too, because a node may notice a lost connection only later."""
    begun = {event.fault for number, event in evidence.faults if event.stage == "injected" and number < crash.number}
    faults = [fault for fault in evidence.header.faults if fault.id in begun]
    return any(fault.links or {*fault.nodes} - {crash.node} for fault in faults)
