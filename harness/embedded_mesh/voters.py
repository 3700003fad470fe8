"""The checkers for voters that lose their journals, and for the operator's steps that repair or replace voters.

They take from the history which nodes were wiped, and which voters the operator has named.  The faults of
voter_changes.py ask a node again and again until its status is right.  So the last answer counts.
"""

from __future__ import annotations

from collections.abc import Generator, Iterator
from itertools import zip_longest
from typing import NamedTuple

from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.evidence.spans import FOREVER
from checkers.evidence.wipes import Wipe
from checkers.functions import judges
from checkers.verdict import Anomaly, Unknown
from harness.embedded_mesh.steps import NEWS_S, first_voters


def _tolerated(voters: list[int]) -> int:
    """Return f."""
    return (len(voters) - 1) // 3


def _restarts(evidence: Evidence) -> list[Operation]:
    return [op for op in evidence.operations if op.action == "restart_with"]


@judges("liveness")
def abstentions_are_shown(evidence: Evidence) -> Iterator[Anomaly]:
    """A voter that has lost its journal does not vote, and the operator is told.

        `hidden-abstention`  `voting()` of that voter, or `Peer.votes` on another voter, does not show it
        `no-warning`         that voter, or a voter that has kept its journal, logs no warning about votes
        `not-refused`        more than f voters abstain, and a stable write does not raise `NoQuorum`

    A voter first learns itself that it abstains, and the others learn it from that voter.  So warnings and refusals are
    due `NEWS_S` after the last status.

    Cannot see: what happens after the operator's first restart.
    """
    voters = first_voters(len(evidence.header.nodes))
    until = min((op.invoked_at for op in _restarts(evidence)), default=FOREVER)
    wipes = {wipe.node: wipe for wipe in evidence.wipes.told if wipe.node in voters and wipe.number < until}
    last_wipe = max((wipe.number for wipe in wipes.values()), default=FOREVER)
    afterwards = [op for op in evidence.operations if last_wipe < op.invoked_at and op.completed_at < until]
    statuses = {op.node: op for op in afterwards if op.action == "status" and op.ok and op.node in voters}
    if len(statuses) < len(voters):
        raise Unknown("no voter has lost its journal, or a voter has not told its status afterwards")
    for wipe in wipes.values():
        yield from _hidden_abstentions(wipe, statuses)

    due_ns = max(status.end_ns for status in statuses.values()) + round(NEWS_S * 1e9)
    until_ns = min((op.start_ns for op in _restarts(evidence)), default=FOREVER)
    if until_ns < due_ns:
        raise Unknown("the operator restarted a voter before all voters could have heard who abstains")
    kept = [voter for voter in voters if voter not in wipes]
    for wipe in wipes.values():
        yield from _missing_warnings(evidence, wipe, [wipe.node, *kept], until_ns)
    if len(wipes) <= _tolerated(voters):
        return
    for op in afterwards:
        is_informed = op.node in voters and op.start_ns >= due_ns
        if op.action == "add_stable" and is_informed and "NoQuorum" not in (op.complete.error or ""):
            outcome = op.complete.error or "it succeeded"
            message = f"the voters {sorted(wipes)} abstain, and node {op.node} did not refuse a stable write: {outcome}"
            yield Anomaly("not-refused", message, [op.number])


def _hidden_abstentions(wipe: Wipe, statuses: dict[int, Operation]) -> Iterator[Anomaly]:
    for node, status in statuses.items():
        if node == wipe.node and status.result["voting"] != "abstains":
            message = f'node {node} has lost its journal, and its voting() is "{status.result["voting"]}"'
            yield Anomaly("hidden-abstention", message, [wipe.number, status.number])
        if wipe.node in status.result["voting_peers"]:
            message = f"node {wipe.node} has lost its journal, and node {node} shows it as a peer that votes"
            yield Anomaly("hidden-abstention", message, [wipe.number, status.number])


def _missing_warnings(evidence: Evidence, wipe: Wipe, nodes: list[int], until_ns: int) -> Iterator[Anomaly]:
    """Later warnings do not count, because a voter of another epoch does not vote either."""
    lines = (line for line in evidence.told("log") if wipe.since <= line.t <= until_ns)
    warnings = (line for line in lines if line.data["level"] == "WARNING")
    have_warned = {line.node for line in warnings if "not vote" in line.data["text"]}
    if silent := [node for node in nodes if node not in have_warned]:
        message = f"node {wipe.node} has lost its journal, and the nodes {silent} log no warning that it does not vote"
        yield Anomaly("no-warning", message, [wipe.number])


class Change(NamedTuple):
    """A new epoch by the rules of the guide, with the last restart of each of its voters."""

    epoch: int
    restarts: list[Operation]

    @property
    def begun(self) -> int:
        return min(op.invoked_at for op in self.restarts)


@judges("liveness")
def changes_of_voters_work(evidence: Evidence) -> Generator[Anomaly, None, dict[str, int]]:
    """After the operator's steps, each voter of the new epoch takes stable writes and answers quorum reads.

    `change-refused`    a voter does not start with the next epoch, although f + 1 former voters stay
    `no-stable-writes`  all voters have restarted, and one of them served no stable write or no quorum read
    """
    changes = list(_changes(evidence))
    if not changes:
        raise Unknown("the operator has not restarted all voters of a new epoch")
    for change, following in zip_longest(changes, changes[1:]):
        if refused := [op for op in change.restarts if not op.ok]:
            message = f"node {refused[0].node} did not start in epoch {change.epoch}: {refused[0].complete.error}"
            yield Anomaly("change-refused", message, [refused[0].number])
            break
        yield from _unserved(evidence, change, FOREVER if following is None else following.begun)
    return {"changes": len(changes)}


def _changes(evidence: Evidence) -> Iterator[Change]:
    former, epoch = first_voters(len(evidence.header.nodes)), 2
    restarts: dict[tuple[int, ...], dict[int, Operation]] = {}
    for op in _restarts(evidence):
        voters = op.value["voters"]
        keeps_enough = len(set(voters).intersection(former)) > _tolerated(former)
        if op.value["epoch"] != epoch or not keeps_enough or op.node not in voters:
            continue
        by_node = restarts.setdefault(tuple(voters), {})
        by_node[op.node] = op
        if len(by_node) == len(voters):
            yield Change(epoch, list(by_node.values()))
            former, epoch, restarts = voters, epoch + 1, {}


def _unserved(evidence: Evidence, change: Change, until: int) -> Iterator[Anomaly]:
    since = max(op.completed_at for op in change.restarts)
    for restart in change.restarts:
        for action in ("add_stable", "read_quorum"):
            tries = [op for op in evidence.ops(action) if op.node == restart.node and since < op.invoked_at < until]
            if not tries:
                raise Unknown(f"node {restart.node} got no {action} in epoch {change.epoch}")
            if not any(op.ok for op in tries):
                message = (
                    f"all voters have restarted in epoch {change.epoch}, and each of {len(tries)} tries of {action} "
                    f"on node {restart.node} failed: {tries[-1].complete.error}"
                )
                yield Anomaly("no-stable-writes", message, [restart.number, tries[-1].number])
