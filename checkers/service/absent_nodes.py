"""Finds the nodes that `recovery` would miss if it asked only for the service that the load has seen.

A node that gets stuck before its first write has never served, and a follower need not serve at all.  So the other
nodes of the same role show what such a node must do after the heal:

    never served    Nodes serve side by side, and two others of its role serve now.  Then this node must serve, too, if
                    the load has sent it such requests.  One other node is not enough, because that may be a leader.
    never started   Another node serves.  Then a node that has restarted must at least refuse a request.  This is not
                    asked if the silence of a follower seems to be usual for the subject.
    fell silent     Two nodes of its role answer a request, before the first fault or now, so followers answer, too.
                    Then this node must at least refuse it, and not raise an exception or hang.

Cannot see: a node that never served in a role of two nodes; a node whose role gets no final reads; a server that never
starts, if its adapter reports a refused connection as `Refused`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Sequence

from checkers import client_errors
from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.evidence.serving import Serving, is_refusal
from checkers.evidence.spans import FOREVER
from checkers.service.errors import is_error

TRIES_MIN = 3
"""The harness sends a request that fails at least so often before it gives up."""


def never_served(evidence: Evidence, serving: Serving, tries: Sequence[Operation]) -> set[int]:
    """Return the core nodes that had no success in the load, and must still succeed in one of these tries."""
    if not serving.side_by_side:
        return set()
    served = {op.node for op in tries if op.ok}
    failing = {op.node for op in tries} - served - serving.nodes
    expected = failing.intersection(serving.asked, evidence.header.core)
    return {node for node in expected if len(served & _same_role(evidence, node)) >= 2}


def never_started(evidence: Evidence) -> Iterator[list[Operation]]:
    """For each core node that has not come back from its last restart, yield its requests after the final reads."""
    if not any(op.ok for op in evidence.recovery):
        return
    starts = Counter(start.node for start in evidence.told("started"))
    restarts = {start.node: start.number for start in evidence.told("started") if starts[start.node] > 1}
    asked = {op.node for op in evidence.recovery}
    silent = asked - {op.node for op in evidence.recovery if _is_answered(op)}
    for node in sorted(silent.intersection(restarts, evidence.header.core)):
        requests = [op for op in evidence.recovery if op.node == node]
        is_still_starting = requests[-1].complete.error == client_errors.NOT_STARTED
        own_ops = (op for op in evidence.operations if op.node == node and op.object)
        has_answered = any(op.invoked_at > restarts[node] and _is_answered(op) for op in own_ops)
        role = _same_role(evidence, node)
        is_silence_usual = not silent.intersection(role).issubset(restarts) or not _followers_refuse(evidence, role)
        if is_still_starting or not (has_answered or is_silence_usual):
            yield requests


def fell_silent(evidence: Evidence, action: str, tries: Sequence[Operation]) -> set[int]:
    """Return the core nodes on which each of these tries has ended in an error, although followers answer."""
    answering = {op.node for op in tries if not is_error(op)}
    silent = {op.node for op in tries}.intersection(evidence.header.core) - answering
    if not silent or not answering:
        return set()
    first_fault = next((number for number, _ in evidence.faults), FOREVER)
    load = [op for op in evidence.operations if op.action == action and op.invoke.by_client]
    answered_before = {op.node for op in load if op.completed_at < first_fault and not is_error(op)}

    def followers_answer(node: int) -> bool:
        role = _same_role(evidence, node)
        return len(role & answering) >= 2 or len(role & answered_before) >= 2

    return set(filter(followers_answer, silent.intersection(op.node for op in load)))


def have_had_their_time(evidence: Evidence, requests: Sequence[Operation], nodes: Collection[int]) -> bool:
    """Whether the harness has asked these nodes until the deadline."""
    heal = next((phase.t for _, phase in evidence.phases if phase.phase == "heal"), 0)
    counts = Counter(op.node for op in requests)
    return evidence.end >= heal + evidence.header.deadline.total_ns and all(counts[node] >= TRIES_MIN for node in nodes)


def _is_answered(op: Operation) -> bool:
    return op.ok or is_refusal(op)


def _followers_refuse(evidence: Evidence, nodes: Collection[int]) -> bool:
    """Whether one of these nodes has refused beside a node that served, before the first fault or after the heal.

    Other refusals show nothing: a follower that is usually silent may refuse while there is no leader.
    """
    first_fault = next((number for number, _ in evidence.faults), FOREVER)
    before_faults = [op for op in evidence.operations if op.object and op.completed_at < first_fault]
    for requests in (before_faults, evidence.recovery):
        first_success = next((op.invoked_at for op in requests if op.ok), FOREVER)
        last = {op.node: op for op in requests if op.node in nodes and op.completed_at > first_success}
        if any(map(is_refusal, last.values())):
            return True
    return False


def _same_role(evidence: Evidence, node: int) -> set[int]:
    """Return the nodes of this node's role.  In a cluster without roles, these are all nodes."""
    for role in evidence.header.plan.get("roles", ()):
        if node in role["nodes"]:
            return set(role["nodes"])
    return {entry.index for entry in evidence.header.nodes}
