"""Which nodes serve clients: several side by side, or only the leader.

A subject does not say whether its followers refuse, so the load must show it.  Nodes serve side by side if STRETCH
operations succeed one after the other, and the node changes at least CHANGES times among them.  Leaders do not
change so fast without a failure in between.  They also serve side by side if several did so before the first fault, and
none failed.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from itertools import pairwise
from typing import NamedTuple

from checkers import client_errors
from checkers.evidence.operations import Operation

STRETCH, CHANGES = 8, 4
_UNANSWERED = (
    client_errors.TIME_OUT,
    client_errors.NO_ANSWER,
    client_errors.NO_CLIENT,
    client_errors.NO_CONNECTION,
    client_errors.NOT_RUNNING,
    client_errors.NOT_STARTED,
)
_EXCEPTION = re.compile(r"([A-Z]\w*(?:Error|Exception)): |(\w+): .*\(\S+:\d+\)$")


class Serving(NamedTuple):
    """The nodes that served one action during the load.

    `followers_refuse`: only one node served at a time, it seldom changed, and each other one refused.
    `asked`: the nodes to which the load has sent the action, whatever they answered.
    """

    nodes: frozenset[int]
    side_by_side: bool
    followers_refuse: bool
    asked: frozenset[int] = frozenset()


def serving(load: Sequence[Operation], action: str, core: Iterable[int], first_fault: int, *, elects: bool) -> Serving:
    """`load` is in the order of the completions.  `first_fault` is an event number.

    A subject that `elects` is known to have leaders, so its load need not show long terms.  Dense faults leave none.
    Nor must the load have asked each of its nodes.
    """
    tries = _telling_tries(load, action)
    served = frozenset(op.node for op in load if op.ok and op.action == action)
    on_serving_nodes = [op for op in tries if op.node in served]
    together = _serve_together(on_serving_nodes, first_fault)
    leaders = [op.node for op in on_serving_nodes if op.ok]
    has_terms = elects or _changes(leaders) * CHANGES < len(leaders)
    refusing = {op.node for op in tries if is_refusal(op)}
    never_refused = set(core) - refusing
    if elects and refusing:  # a node that nobody has asked could not refuse
        never_refused &= {op.node for op in tries}
    asked = frozenset(op.node for op in load if op.action == action)
    return Serving(served, together, has_terms and not together and len(never_refused) <= 1, asked)


def _telling_tries(load: Sequence[Operation], action: str) -> list[Operation]:
    """Return the operations that a node which serves `action` would not refuse."""
    if action in ("acquire", "release"):
        return list(_releases_by_holders(load))
    if action == "cas":  # any node refuses a cas from another value
        return [op for op in load if op.action == action and op.ok]
    return [op for op in load if op.action == action]


def _serve_together(tries: list[Operation], first_fault: int) -> bool:
    before_faults = [op for op in tries if op.completed_at < first_fault]
    several_nodes = len({op.node for op in before_faults}) > 1
    if several_nodes and all(op.ok for op in before_faults):
        return True
    return any(_quick_changes(tries))


def _releases_by_holders(load: Sequence[Operation]) -> Iterator[Operation]:
    """Any node refuses a lock that is held, so only these operations tell a follower from a node that serves."""
    holders: dict[str, object] = {}
    for op in load:
        if op.action == "acquire" and op.ok:
            holders[op.object] = op.value
        elif op.action == "release" and holders.get(op.object) == op.value:
            del holders[op.object]
            yield op


def _quick_changes(operations: Sequence[Operation]) -> Iterator[bool]:
    stretch: list[int] = []
    ended_ns = 0
    for op in operations:
        if op.ok and op.start_ns < ended_ns:  # a deposed leader may still complete what it has taken
            continue
        ended_ns = op.end_ns if op.ok else 0
        stretch = [*stretch[1 - STRETCH :], op.node] if op.ok else []
        yield _changes(stretch) >= CHANGES


def _changes(nodes: Sequence[int]) -> int:
    return sum(before != after for before, after in pairwise(nodes))


def exception_of(op: Operation) -> str | None:
    """The type of the exception that an adapter's method raised, such as "KeyError"."""
    found = _EXCEPTION.match(op.complete.error or "")
    return found and (found[1] or found[2])


def is_refusal(op: Operation) -> bool:
    """Whether the subject itself said no.  A read that timed out or raised an exception has failed, too."""
    return op.outcome == "fail" and not is_unanswered(op) and not exception_of(op)


def is_unanswered(failed: Operation) -> bool:
    """Whether the harness has ended the operation, and neither the node nor the adapter."""
    return (failed.complete.error or client_errors.NO_ANSWER).startswith(_UNANSWERED)
