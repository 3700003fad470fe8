"""Unserved: finds a node that answers no client.  The shares over all nodes would hide it.

    `unserved-node`  a core node answered no operation of one level with ok, although nothing disturbed the node

Core nodes are the correct nodes that must become equal after the heal.  The levels are local, stable and quorum.  Only
operations in the node's quiet time count.  There must be at least ASKED_MIN.  There must also be so many that a node
that meets the budget would fail all of them with a probability of at most CHANCE_MAX.

In a node's quiet time, the node surely ran and no machine starved, and this had been so for as long as a recovery may
take.  An operation that needs a quorum also needs n - f correct nodes with their disks, over links without any fault.
It has no quiet time if the network alone loses frames, or is too slow for the clients' timeout or for the probes.

A starved machine explains no refusal, so refusals count in that time, too.  If a node was only late (`lateness`) with
all its operations in that time, the result is unknown.

A client waits for its node, so it asks a hanging node less often than planned.  If BEGUN_MIN operations ended in quiet
time, operations that were due then and never began count, too.  A note names nodes that answered no client and cannot
be judged.

Each part of the quiet time between two faults is also judged alone.  Otherwise a node that answers nobody after a
restart would be hidden by its answers from before.

Complexity: O(1) an operation; O(n^2) a fault if a node left many unserved.  Cannot see: a node that serves only some of
its clients.
"""

from __future__ import annotations

from typing import Literal, NamedTuple

from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.evidence.reach import spare_ns
from checkers.evidence.spans import FOREVER, Span, without
from checkers.verdict import Anomaly, Doubt

ASKED_MIN = 10
BEGUN_MIN = 2
CHANCE_MAX = 1e-6


Fate = Literal["ok", "not ok", "in flight", "never"]
"""The outcome of a client's operation.  "never" means that it never began."""


class Asked(NamedTuple):
    """A client's operation from `begin` to `end` (ns).  If it never began, these are the planned times."""

    level: str
    node: int
    begin: int
    end: int
    outcome: Fate
    late: bool = False

    @classmethod
    def of(cls, one: Operation, *, late: bool = False) -> Asked:
        """Convert a recorded operation."""
        ended: Literal["ok", "not ok"] = "ok" if one.ok else "not ok"
        outcome: Fate = "in flight" if one.complete.t == FOREVER else ended
        return cls(one.invoke.level, one.node, one.invoke.t, one.complete.t, outcome, late)


def unserved(
    evidence: Evidence, asked: list[Asked], budgets: dict[str, float], *, patience_ns: int
) -> tuple[list[Anomaly], list[Doubt], list[str]]:
    """Returns an anomaly for each core node that answered no operation of a level although nothing disturbed the node.

    Also returns doubts about nodes that load may have kept from answering, and notes about nodes without an ok answer
    that had too few operations to judge.  `budgets` is the least share of ok outcomes of each level, 0 for none.
    `patience_ns` is the clients' timeout, 0 if unknown.
    """
    anomalies, notes = _judge(evidence, asked, budgets, patience_ns, [time.span for time in evidence.starved])
    doubt = evidence.starvation(Span(0, evidence.end), share=0)
    if doubt is None:
        return anomalies, [], notes
    refusing, _ = _judge(evidence, [operation for operation in asked if not operation.late], budgets, patience_ns, [])
    silent, _ = _judge(evidence, asked, budgets, patience_ns, [])
    sure = {(found.data["level"], found.data["node"]): found for found in (*refusing, *anomalies)}
    doubts = [doubt.about(found.message) for found in silent if (found.data["level"], found.data["node"]) not in sure]
    return [*sure.values()], doubts, notes


def _judge(
    evidence: Evidence, asked: list[Asked], budgets: dict[str, float], patience_ns: int, busy: list[Span]
) -> tuple[list[Anomaly], list[str]]:
    """The anomalies and notes if the times in `busy` are not quiet."""
    anomalies, notes = [], []
    of: dict[tuple[str, int], list[Asked]] = {}
    for one in asked:
        of.setdefault((one.level, one.node), []).append(one)
    quiet_at: dict[str, dict[int, list[Span]]] = {}
    for (level, node), own in sorted(of.items()):
        served = any(one.outcome == "ok" for one in own)
        many = sum(one.outcome != "ok" for one in own) >= ASKED_MIN or not served
        if not many or node not in evidence.header.core or not budgets[level] > 0:
            continue
        if level not in quiet_at:
            quiet_at[level] = _quiet(evidence, level, patience_ns, busy)
        spans = quiet_at[level][node]
        lives = [[one for one in own if one.outcome != "in flight" and _within(span, one)] for span in spans]
        quiet = [one for life in lives for one in life]
        judged = [asked for asked in (quiet, *lives) if _enough(asked, budgets[level])]
        unanswered = next((asked for asked in judged if not any(one.outcome == "ok" for one in asked)), None)
        if unanswered is not None:
            said = (
                f"node {node} was asked for {len(unanswered)} operations ({level}) in quiet, and answered none with ok"
            )
            data = {"node": node, "level": level, "asked": len(unanswered)}
            anomalies.append(Anomaly("unserved-node", said, [], data))
        elif not served and not judged:
            said = f"node {node} answered none of {len(own)} operations ({level}) with ok"
            ended = sum(one.outcome != "never" for one in quiet)
            quiet_ones = f"in quiet {ended} of them ended, and {len(quiet) - ended} were due and never begun"
            notes.append(f"{said}: {quiet_ones}, too few to judge it by")
    return anomalies, notes


def _quiet(evidence: Evidence, level: str, patience_ns: int, busy: list[Span]) -> dict[int, list[Span]]:
    """For each node, the times when it surely could answer operations of this level, sorted."""
    header = evidence.header
    quorum, network = header.quorum, header.network
    settle_ns = header.deadline.exchange_ns if quorum is None else quorum.recovery_ns
    size, but = 1, []
    if quorum is not None and (level != "local" or quorum.gated):
        far = patience_ns <= max(4e6 * network.latency_ms, header.deadline.exchange_ns) or spare_ns(header) <= 0
        size = FOREVER if far or network.loss else quorum.size
        wipes = evidence.wipes
        but = [entry.index for entry in header.nodes if wipes.ever(entry.index) or wipes.untold(FOREVER, entry.index)]
    connected = evidence.reach.connected(size, settle_ns=settle_ns, but=but)
    starved = [Span(one.begin, one.end + settle_ns) for one in busy]
    return {
        node: [part for span in spans for part in without(span, sorted([*starved, _unheard(evidence, node)]))]
        for node, spans in connected.items()
    }


def _unheard(evidence: Evidence, node: int) -> Span:
    """The last part of the run, for which reports about a starved machine may be missing."""
    return Span(evidence.heard_until(node) + 1, FOREVER)


def _within(span: Span, one: Asked) -> bool:
    return span.begin <= one.begin and one.end <= span.end


def _enough(asked: list[Asked], budget: float) -> bool:
    """Whether a node that meets the budget would surely have answered one of these with ok."""
    ended = sum(one.outcome != "never" for one in asked)
    return ended >= BEGUN_MIN and len(asked) >= ASKED_MIN and (1 - budget) ** len(asked) <= CHANCE_MAX
