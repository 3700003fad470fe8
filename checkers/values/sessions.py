"""Sessions: a client that moves between nodes still sees what it has written and read.

    `session-write-unseen`    a read does not include a write that was acknowledged to its client before
    `session-went-backwards`  a read does not include a commit that an earlier read of its client included

These are "read your writes" and "monotonic reads" (Terry et al., "Session guarantees", PDIS 1994), for a client instead
of a node.  `visibility` has them for a node.  A mesh with local reads cannot promise them to a client that moves.  So
they are anomalies only if the campaign claims them.  Otherwise the figures say how many reads broke them.

A session is a process of the history.  After an unknown outcome, a client begins a new one.  A claim also counts for
writes that were lost with a disk.

Unknown: a guarantee is claimed, and no client that has changed its node has a read that the checker can judge.

Cannot see: reads that do not name commits, and commits of Byzantine nodes.

For maintainers: Complexity: O(chains) an operation.
"""

from __future__ import annotations

from collections import defaultdict
from operator import lt
from typing import Literal

from checkers.checker import Checker, Options
from checkers.evidence.commits import Commits
from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.types import TYPES
from checkers.verdict import Anomaly, CheckResult, result

NAME = "sessions"
WRITE_UNSEEN, WENT_BACKWARDS = "session-write-unseen", "session-went-backwards"


class SessionsOptions(Options, frozen=True, kw_only=True):
    """`claims` names the guarantees that the mesh must keep."""

    claims: tuple[Literal["read-your-writes", "monotonic-reads"], ...] = ()


class _Session:
    """What one client knows.

    `written` has for each chain of commits how many it has written there, and the last write.  `read` has those reads
    that no later one includes, with how many commits of each chain they included.
    """

    def __init__(self) -> None:
        self.nodes: set[int] = set()
        self.written: dict[int, tuple[int, Operation]] = {}
        self.read: list[tuple[tuple[int, ...], Operation]] = []


def check(evidence: Evidence, options: SessionsOptions) -> CheckResult:
    """Invalid if a claimed guarantee is broken.  Without claims the result is valid, and has figures."""
    sessions: defaultdict[str, _Session] = defaultdict(_Session)
    found: dict[str, list[Anomaly]] = {WRITE_UNSEEN: [], WENT_BACKWARDS: []}
    reads = 0
    for one in evidence.operations:
        invoke = one.invoke
        if not one.ok or invoke.final or invoke.action == "digest" or invoke.node not in evidence.correct:
            continue
        session = sessions[invoke.process]
        session.nodes.add(invoke.node)
        if one.writes:
            _remember_write(session, one, evidence.commits)
            continue
        clock = None if one.complete.visible is None else evidence.commits.reach(one.complete.visible)
        if clock is None:
            continue
        reads += len(session.nodes) > 1
        unseen = [before for chain, (count, before) in session.written.items() if clock[chain] < count]
        missing = [before for before in session.read if any(map(lt, clock, before[0]))]
        if unseen:
            found[WRITE_UNSEEN].append(_anomaly(WRITE_UNSEEN, one, unseen[0]))
        if missing:
            found[WENT_BACKWARDS].append(_anomaly(WENT_BACKWARDS, one, missing[0][1]))
        session.read = [*missing, (clock, one)]
    claimed = {"read-your-writes": WRITE_UNSEEN, "monotonic-reads": WENT_BACKWARDS}
    anomalies = [one for claim in options.claims for one in found[claimed[claim]]]
    unknown = ["no read of a client that has moved could be judged"] if options.claims and not reads else []
    figures = {
        "reads_after_moves": reads,
        "writes_unseen": len(found[WRITE_UNSEEN]),
        "went_backwards": len(found[WENT_BACKWARDS]),
    }
    return result(NAME, anomalies, unknown=unknown, figures=figures)


def _remember_write(session: _Session, write: Operation, commits: Commits) -> None:
    position = None if write.complete.commit is None else commits.position(write.complete.commit)
    if position is not None and position[1] > session.written.get(position[0], (0, write))[0]:
        session.written[position[0]] = (position[1], write)


def _anomaly(name: str, read: Operation, before: Operation) -> Anomaly:
    lacks = "the client's own write" if name == WRITE_UNSEEN else "a commit that the client had read"
    said = f"{read.invoke.object}: a read on node {read.node} does not include {lacks} on node {before.node}"
    data = {"object": read.invoke.object, "nodes": sorted({read.node, before.node}), "client": read.invoke.process}
    return Anomaly(name, said, [before.number, read.number], data)


CHECKER = Checker(
    name=NAME,
    check=check,
    anomalies=(WRITE_UNSEEN, WENT_BACKWARDS),
    options=SessionsOptions,
    usual=lambda run: not run.types.isdisjoint(TYPES),
    offers="visibility",
)
