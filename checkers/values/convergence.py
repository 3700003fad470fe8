"""Convergence: nodes with equal commits have equal values, and after the heal all nodes become equal in time.

The checker compares the reads of the nodes.  A node that offers digests is asked for two hashes instead: its root, a
hash of the commits that it has accepted, and a hash of its values.

    `same-root-different-values`  two digests have one root and different values, at any time, on any nodes (strong
                                  convergence; Shapiro et al., "Conflict-free replicated data types", SSS 2011)
    `diverged`                    the final digests of the core nodes differ, or their final reads do
    `late`                        the core nodes became equal later than the deadline

If other programs fill the machine, the nodes get up to two more deadlines.  Nodes that answer are then judged.  If a
node does not answer, or if the run itself fills the machine, the result is unknown in place of `diverged` or `late`.

Cannot see: what happens between two digests, and a value that is wrong in the same way on every node.

For maintainers: The time of convergence is that of the first answer after which all core nodes always had one root.
The nodes became equal at most one poll earlier.  The specification's bound, log2 n + 3 rounds, is only reported.
Objects are read in turn.  The time that a read waits for its turn does not make the nodes late.

`checkers.evidence.stuck` tells stuck reads from late ones.  Complexity: O(1) a digest.
"""

from __future__ import annotations

import re
from typing import Any, NamedTuple

from checkers.checker import Checker, Options
from checkers.deadline import WHERE
from checkers.evidence.differences import LatestValues
from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.evidence.spans import Span
from checkers.history import BACKLOG, MORE_TIME, NOT_CONVERGED, QUIET, Deadline
from checkers.traits import Property, Traits
from checkers.types import TYPES
from checkers.values.equal_reads import EqualReads
from checkers.verdict import Anomaly, CheckResult, Reason, result
from checkers.words import counted, nodes

NAME = "convergence"
_EMPTY_STATUS = re.compile(r"; node \d+: (?=;|$)")
"""Matches a node without a status in the note of the final phase."""


class _Digest(NamedTuple):
    node: int
    t: int
    event: int
    final: bool
    root: str
    values: str


def check(evidence: Evidence, options: Options) -> CheckResult:
    """Invalid if the values differ or became equal too late.  Unknown if the final digest of a core node is missing."""
    if not evidence.header.deadline.interval_ns:
        return _by_reads(evidence)
    core, deadline = evidence.header.core, evidence.header.deadline
    in_core = set(core)
    digests = [_digest(op) for op in evidence.operations if op.invoke.action == "digest" and op.ok]
    final = {digest.node: digest for digest in digests if digest.final and digest.node in in_core}
    unknown: list[Reason] = []
    if missing := [node for node in core if node not in final]:
        unknown.append(f"no final digest of core nodes {missing}")
    figures: dict[str, Any] = {
        "digests": len(digests),
        "rounds_of_the_model": deadline.rounds,
        "specification_rounds": round(deadline.specification_rounds, 2),
        "deadline_ms": deadline.total_ns / 1e6,
    }
    # A full machine may excuse nodes that are apart, but never a contradiction.
    contradictions = _contradictions(digests)
    other_types = EqualReads(evidence, [entry for entry in evidence.header.objects if entry.type not in TYPES])
    apart = [*_final_differences(evidence, digests, final), *other_types.diverged]
    unknown += other_types.missing
    heal = _heal_of(evidence)
    if heal is None:
        unknown.append("the run never came to its heal")
    else:
        polls = [digest for digest in digests if digest.event > heal.event and digest.node in in_core]
        equal_since = _one_root_since(polls, len(core))
        if equal_since is not None:
            took_ns = max(0, equal_since - heal.t)
            figures["converged_after_ms"] = took_ns / 1e6
            figures["intervals"] = -(-took_ns // deadline.interval_ns)  # rounded up
            figures["intervals_allowed"] = deadline.total_ns // deadline.interval_ns
            if took_ns > deadline.total_ns:
                apart.append(_late(took_ns, deadline, _last_disagreement(polls)))
        waited = Span(heal.t, max((digest.t for digest in final.values()), default=heal.t))
        if starvation := evidence.starvation(waited):
            requests = (op for op in evidence.operations if op.action == "digest" and op.number > heal.event)
            if starvation.load == "own" or not evidence.are_stuck(requests, core):
                unknown += [starvation.about(anomaly.message) for anomaly in apart]
                apart = []
    notes = _observers_notes(evidence, has_anomaly=bool(apart))
    return result(NAME, [*contradictions, *apart], unknown=unknown, notes=notes, figures=figures)


class _Heal(NamedTuple):
    event: int
    """The number of the first heal's event."""
    t: int
    """The time of the last heal, or that at which a busy machine has last let the deadline begin again."""


def _heal_of(evidence: Evidence) -> _Heal | None:
    heals = [_Heal(number, phase.t) for number, phase in evidence.phases if phase.phase == "heal"]
    if not heals:
        return None
    return _Heal(heals[0].event, max([heals[-1].t, *(more.event.t for more in evidence.told(MORE_TIME))]))


def _final_differences(evidence: Evidence, digests: list[_Digest], final: dict[int, _Digest]) -> list[Anomaly]:
    final_states = {(digest.root, digest.values) for digest in final.values()}
    if len(final_states) > 1:
        return [_diverged(evidence, final)]
    return _hidden_by_digests(evidence, digests)


def _observers_notes(evidence: Evidence, *, has_anomaly: bool) -> list[str]:
    notes = [_EMPTY_STATUS.sub("", phase.note) for _, phase in evidence.phases if phase.phase == "final"]
    needless = ("", NOT_CONVERGED) if has_anomaly else ("",)
    return [note for note in notes if note not in needless]


def _by_reads(evidence: Evidence) -> CheckResult:
    """Judge a run without digests.  Its deadline is no gossip deadline, so it has no interval."""
    header = evidence.header
    healed = evidence.healed
    if healed is None:
        return result(NAME, [], unknown=["the run never came to its heal"])
    if not any(entry.compared for entry in header.objects):
        return result(NAME, [], unknown=["no workload has final reads to compare"])
    reads = EqualReads(evidence, header.objects)
    apart, figures = reads.diverged, {"deadline_ms": header.deadline.total_ns / 1e6}
    notes = [f"{name}: only one node answers reads at a time, so none were compared" for name in reads.alone[:1]]
    if evidence.told(BACKLOG):
        notes.append("acknowledged writes were still arriving at the deadline, so the deadline began again")
    if quiet_ns := _quiet_ns(evidence):  # nobody has looked when the nodes became equal
        notes.append(f"the nodes were first read {quiet_ns / 1e9:g} s after the heal; for more, raise {WHERE}")
    elif reads.since is not None:
        figures["converged_after_ms"] = max(0, reads.since - healed) / 1e6
        if 0 < header.deadline.total_ns < reads.since - healed:
            if reads.since_without_queue(healed) - healed > header.deadline.total_ns:
                apart.append(_late(reads.since - healed, header.deadline, []))
            else:
                notes.append("some objects had their turn to be read only after the deadline, and were equal then")
    if starvation := evidence.too_busy:
        doubts = [starvation.about(anomaly.message) for anomaly in apart]
        return result(NAME, [], unknown=[*reads.missing, *doubts], figures=figures)
    return result(NAME, apart, unknown=reads.missing, notes=notes, figures=figures)


def _quiet_ns(evidence: Evidence) -> int:
    """How long the nodes got no request after the heal, or 0.  A user's node may have an event of the same name."""
    times = (event.data.get("for_ns") for event in evidence.told(QUIET))
    return next((ns for ns in times if type(ns) is int), 0)


def _digest(one: Operation) -> _Digest:
    told = one.complete.value
    return _Digest(one.node, one.complete.t, one.number, one.invoke.final, told["root"], told["digest"])


def _contradictions(digests: list[_Digest]) -> list[Anomaly]:
    """Report digests with the same root as an earlier one, and different values."""
    first: dict[str, _Digest] = {}
    found = []
    for one in digests:
        other = first.setdefault(one.root, one)
        if other.values != one.values:
            said = (
                f"nodes {other.node} and {one.node} have accepted the same commits (root {one.root[:12]}) and hold "
                f"different values ({other.values[:12]} and {one.values[:12]})"
                if other.node != one.node
                else f"the values of node {one.node} changed, though it has the same commits (root {one.root[:12]})"
            )
            data = {"nodes": [other.node, one.node], "root": one.root}
            found.append(Anomaly("same-root-different-values", said, [other.event, one.event], data))
    return found


def _one_root_since(digests: list[_Digest], nodes: int) -> int | None:
    """The time since which all nodes have had one root, or None."""
    latest = LatestValues()
    since: int | None = None
    for one in digests:
        latest.set(one.node, one.root)
        if len(latest.of) < nodes or not latest.are_equal:
            since = None
        elif since is None:
            since = one.t
    return since


def _last_disagreement(polls: list[_Digest]) -> list[int]:
    """The events of the last two answers that showed different roots."""
    latest: dict[int, _Digest] = {}
    events: list[int] = []
    for poll in polls:
        latest[poll.node] = poll
        if other := next((other for other in latest.values() if other.root != poll.root), None):
            events = [other.event, poll.event]
    return events


def _diverged(evidence: Evidence, final: dict[int, _Digest]) -> Anomaly:
    """Name the values that differ, or else the hashes.  Of nodes that agree, only one is cited."""
    groups: dict[tuple[str, str], list[int]] = {}
    for node, one in sorted(final.items()):
        groups.setdefault((one.root, one.values), []).append(node)
    data = {"groups": list(groups.values())}
    if apart := EqualReads(evidence, evidence.header.objects).diverged:
        more = f"; they also differ in {counted(len(apart) - 1, 'other object')}" if len(apart) > 1 else ""
        return Anomaly("diverged", apart[0].message + more, apart[0].events, data)
    said = "; ".join(
        f"{nodes(group)}: root {root[:12]}, values {values[:12]}" for (root, values), group in groups.items()
    )
    events = [final[nodes[0]].event for nodes in groups.values()]
    return Anomaly("diverged", f"the digests differ, though no final read shows a difference: {said}", events, data)


def _hidden_by_digests(evidence: Evidence, digests: list[_Digest]) -> list[Anomaly]:
    """Report final reads that differ although their nodes gave one and the same digest before and after them."""
    objects = [entry for entry in evidence.header.objects if entry.type in TYPES]
    for anomaly in EqualReads(evidence, objects).diverged:
        around = []
        for group, read in zip(anomaly.data["groups"], anomaly.events, strict=True):
            own = [digest for digest in digests if digest.node == group[0]]
            around += [digest for digest in own if digest.event < read][-1:]
            around += [digest for digest in own if digest.event > read][:1]
        if len(around) == 2 * len(anomaly.events) and len({(digest.root, digest.values) for digest in around}) == 1:
            message = f"{anomaly.message}; their digests are equal, so the digest does not cover this"
            return [Anomaly("diverged", message, anomaly.events, anomaly.data)]
    return []


def _late(took: int, d: Deadline, events: list[int]) -> Anomaly:
    each = d.interval_ns + d.exchange_ns
    why = (
        f"reconnect {d.reconnect_ns / 1e6:.0f} + transfer {d.transfer_ns / 1e6:.0f} + ({d.rounds} + 1) rounds of "
        f"{each / 1e6:.1f}"
    )
    if d.total_ns > d.reconnect_ns + d.transfer_ns + (d.rounds + 1) * each:
        why = "the campaign's own deadline"
    said = f"converged {took / 1e6:.1f} ms after the heal, allowed were {d.total_ns / 1e6:.1f} ms: {why}"
    return Anomaly("late", said, events, {"took_ns": took})


CHECKER = Checker(
    name=NAME,
    check=check,
    anomalies=("same-root-different-values", "diverged", "late"),
    usual=lambda run: run.converges,
    traits=Traits(judges=Property.LIVENESS, needs_whole_run=True),
)
