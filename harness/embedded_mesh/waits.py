"""The workload and the checkers for `wait_until_replicated` and `wait_until_caught_up`.

Clients add unique elements to a set, read it, and wait.  A wait returns the nodes that it has `skipped`, and those
that are `unknown` to its node.  `catch_up` also returns the `elements` that its node has right afterwards.
"""

from __future__ import annotations

from collections.abc import Generator, Iterator
from itertools import cycle
from random import Random
from typing import Any, NamedTuple

from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.functions import judges
from checkers.history import Element
from checkers.verdict import Anomaly, Unknown
from checkers.words import short
from harness.plan.workloads.workload import Shares, Workload

TYPE = "waited-set"
WAITS = ("replicate", "catch_up")


def operations(shares: Shares, random: Random, values: Iterator[Element]) -> Iterator[tuple[str, Any]]:
    for wait in cycle(random.sample(WAITS, len(WAITS))):
        yield "add", next(values)
        yield wait, None
        yield "read", None


class Held(NamedTuple):
    """The elements that a node had at some time during an operation."""

    op: Operation
    elements: frozenset[int]


@judges("safety", under_any_fault=True, at_any_time=True)
def waits_keep_their_word(evidence: Evidence) -> Generator[Anomaly, None, dict[str, int]]:
    """After a wait, the writes are where it has promised them.

        `not-replicated`  a peer that `replicate` has not skipped lacks an earlier write of the waiting node
        `not-caught-up`   after `catch_up`, the node lacks an element that a peer had, and that peer was not skipped

    A node may lack what it has lost with its disk since the wait began.  An earlier loss is no excuse.

    Cannot see: a write that arrives late, but before the next read.
    """
    judged = 0
    for name in (entry.name for entry in evidence.header.objects if entry.type == TYPE):
        done = list(evidence.ops(outcome="ok", object=name))
        adds = [Held(op, frozenset([op.value])) for op in done if op.action == "add"]
        reads = [Held(op, frozenset(op.result)) for op in done if op.action == "read"]
        reads += [Held(op, frozenset(op.result["elements"])) for op in done if op.action == "catch_up"]
        reads.sort(key=lambda read: read.op.number)
        waits = [op for op in done if op.action in WAITS]
        for wait in waits:
            for peer in _peers_waited_for(evidence, wait, waits):
                judged += 1
                if wait.action == "replicate":
                    yield from _judge_replicate(evidence, wait, peer, adds, reads)
                else:
                    yield from _judge_catch_up(evidence, wait, peer, [*adds, *reads])
    if not judged:
        raise Unknown("no wait has returned with a promise about a peer")
    return {"peers_waited_for": judged}


def _peers_waited_for(evidence: Evidence, wait: Operation, waits: list[Operation]) -> list[int]:
    """A node need not wait for a member of which it has never heard.  But it must not forget a member."""
    unknown = set(wait.result["unknown"])
    for earlier in waits:
        is_remembered = not evidence.wipes.within(wait.node, earlier.start_ns, wait.end_ns)
        if earlier.node == wait.node and earlier.end_ns < wait.start_ns and is_remembered:
            unknown.intersection_update(earlier.result["unknown"])
    return sorted(evidence.correct - {wait.node, *wait.result["skipped"], *unknown})


def _held_before(evidence: Evidence, wait: Operation, node: int, shown: list[Held]) -> dict[int, Operation]:
    """Return the elements that `node` surely had throughout the wait, each with an operation that shows it."""
    return {
        element: held.op
        for held in shown
        if held.op.node == node
        and held.op.completed_at < wait.invoked_at
        and not evidence.wipes.within(node, held.op.start_ns, wait.end_ns)
        for element in held.elements
    }


def _judge_replicate(
    evidence: Evidence, wait: Operation, peer: int, adds: list[Held], reads: list[Held]
) -> Iterator[Anomaly]:
    written = _held_before(evidence, wait, wait.node, adds)
    for read in reads:
        is_later = read.op.node == peer and read.op.invoked_at > wait.completed_at
        if not is_later or evidence.wipes.within(peer, wait.start_ns, read.op.end_ns):
            continue
        if missing := sorted(written.keys() - read.elements):
            message = (
                f"{wait.object}: wait_until_replicated() on node {wait.node} did not skip node {peer}, which then "
                f"lacked {len(missing)} of {len(written)} earlier writes: {short(missing)}"
            )
            yield Anomaly("not-replicated", message, [written[missing[0]].number, wait.number, read.op.number])
            return


def _judge_catch_up(evidence: Evidence, wait: Operation, peer: int, shown: list[Held]) -> Iterator[Anomaly]:
    of_peer = _held_before(evidence, wait, peer, shown)
    if missing := sorted(of_peer.keys() - set(wait.result["elements"])):
        message = (
            f"{wait.object}: wait_until_caught_up() on node {wait.node} did not skip node {peer}, and then lacked "
            f"{len(missing)} of its {len(of_peer)} elements: {short(missing)}"
        )
        yield Anomaly("not-caught-up", message, [of_peer[missing[0]].number, wait.number])


@judges("liveness")
def waits_end(evidence: Evidence) -> Iterator[Anomaly]:
    """After all faults have ended, both waits return on each node, and leave out no peer.

    `endless-wait`           the last wait of a node did not return
    `healthy-peer-left-out`  that wait has skipped a node that runs, or does not know it
    """
    last = {(op.object, op.node, op.action): op for op in evidence.ops() if op.final and op.action in WAITS}
    if not last:
        raise Unknown("no node was asked to wait after the faults had ended")
    for wait in last.values():
        if not wait.ok:
            message = f"{wait.object}: {wait.action} on node {wait.node} did not return: {wait.complete.error}"
            yield Anomaly("endless-wait", message, [wait.number])
        elif left_out := sorted({*wait.result["skipped"], *wait.result["unknown"]} & set(evidence.header.core)):
            message = f"{wait.object}: {wait.action} on node {wait.node} left out the healthy nodes {left_out}"
            yield Anomaly("healthy-peer-left-out", message, [wait.number])


WORKLOAD = Workload(
    type=TYPE,
    operations=operations,
    reads=("read", *WAITS),
    final_reads=("read", *WAITS),
    checker=waits_keep_their_word,
    anomalies=("not-replicated", "not-caught-up"),
    example=([("add", 7)], [7]),
    empty=[],
    claim="a wait returns only when the writes have arrived",
)
