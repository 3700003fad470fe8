"""Quorum: a certified write is never replaced, and only nodes with a quorum acknowledge stable writes.

A quorum has n - f members: all nodes except the greatest number of Byzantine ones.  A certificate has the votes of a
quorum for one commit.  Each stable write needs one.  A slot is a place in an author's chain of commits, and only one
commit may have it.

    `bad-certificate`                   a correct node gave a client an invalid certificate, or stored one.  Or a
                                        certificate names another slot than its commit.
    `conflicting-certificates`          two commits of one slot have valid certificates.  The message names the members
                                        that voted for both.
    `double-vote-by-correct`            a correct member that kept its disk voted for two commits of one slot
    `acknowledged-without-certificate`  a correct node acknowledged a stable write without a certificate
    `acknowledged-in-minority`          a correct node acknowledged a stable write although it had been cut off for
                                        longer than the time allowed for detection.  With `gate_local_writes`, this
                                        holds for any write.
    `stable-write-lost`                 a core node lacks a stable write at the end
    `stale-quorum-read`                 a quorum read does not include an earlier stable write
    `certificate-of-another-write`      a stable write was acknowledged with a commit that does not contain it
    `wiped-member-voted`                a member lost its disk, and with it its votes, and voted again
    `certificate-not-kept`              a core node no longer has a certificate that it gave

A node is cut off while it surely can reach fewer than n - f members, itself included.  It may still acknowledge writes
for a short time.  The figure `minority_ack_window_ms` is the longest such time.

`stable-write-lost` and `stale-quorum-read` are only judged if at most f nodes are Byzantine or lost their disks.  Nodes
with twins do not count towards f here, so that a run with more than f of them can show how these guarantees break.

Unknown: no roster; a quorum size other than n - f; fewer acknowledged stable writes than `stable_min`, or answered
quorum reads than `quorum_reads_min`; some other evidence that the verdict names.

Cannot see: a majority that loses frames without a partition; votes that are in no certificate and that no Byzantine
node reports.

For maintainers: Definition: docs/specification/byzantine.md, "Certificates"; docs/specification 2, 4, 5 and 8.
`evidence.signed` verifies certificates.  `stable`, `abstention` and `keeping` find further anomalies, and have further
reasons for unknown.  Byzantine nodes report votes in the event `voted`.  Complexity: O(1) a signature, O(chains) a
commit and read.
"""

from __future__ import annotations

from bisect import bisect_right
from typing import Any

from checkers.checker import Checker, Count, Options, Run
from checkers.evidence.evidence import Evidence, in_order
from checkers.evidence.operations import Operation
from checkers.evidence.spans import FOREVER, without
from checkers.history import QuorumEntry
from checkers.quorum.abstention import abstention
from checkers.quorum.keeping import keeping
from checkers.quorum.stable import StableWrites
from checkers.quorum.votes import Votes
from checkers.verdict import (
    Anomaly,
    CheckResult,
    Note,
    Reason,
    missing_answers,
    not_tested,
    percentiles_ms,
    result,
)

NAME = "quorum"


class QuorumOptions(Options, frozen=True, kw_only=True):
    """A run is never valid with fewer acknowledged stable writes than `stable_min`.

    The same holds for answered quorum reads and `quorum_reads_min`, if a client asked for any.
    """

    stable_min: Count = 1
    quorum_reads_min: Count = 1


def check(evidence: Evidence, options: QuorumOptions) -> CheckResult:
    """Judge certificates, votes, stable writes and quorum reads."""
    header, quorum = evidence.header, evidence.header.quorum
    acknowledged = [one for one in evidence.operations if one.writes and one.ok and one.node in evidence.correct]
    stable = [one for one in acknowledged if one.invoke.level == "stable"]
    anomalies = [_uncertified(one) for one in stable if one.complete.certificate is None]
    if quorum is None:
        return result(NAME, anomalies, unknown=["there is no roster, so nothing can be certified"])
    votes = Votes(header)
    anomalies += _certificates(evidence, votes)
    faulty = _faulty(evidence)
    writes = StableWrites(evidence)
    anomalies += [*votes.judge(faulty), *votes.misplaced(evidence.commits), *writes.unfounded()]
    anomalies += abstention(evidence, votes.signed())
    notes: list[Note] = []
    unknown: list[Reason] = []
    if len(faulty - evidence.nodes_under("twins")) <= header.faulty:
        anomalies += writes.judge()
        notes += writes.notes
        unknown += writes.unknown
    else:
        said = f"nodes {sorted(faulty)} are Byzantine or lost their disks, more than {header.faulty}"
        notes.append(not_tested(f"{said}: whether stable writes last, and quorum reads see them, was not judged"))
    kept = keeping(evidence)
    anomalies += kept.anomalies
    unknown += kept.unknown
    late, window = _minorities(evidence, quorum, acknowledged if quorum.gated else stable)
    anomalies += late
    members, size, f = len(header.nodes), quorum.size, header.faulty
    if size != members - f or 2 * size - members <= f:
        unknown.append(f"{size} of {members} members are no quorum with f = {f}: two of them may share no correct one")
    if len(writes.writes) < options.stable_min:
        unknown.append(
            f"{len(writes.writes)} stable writes were acknowledged, at least {options.stable_min} are needed"
        )
    if writes.reads_asked and len(writes.reads) < options.quorum_reads_min:
        unknown.append(missing_answers(f"{len(writes.reads)} of {writes.reads_asked} quorum reads were answered"))
    figures: dict[str, Any] = {
        "stable_writes": len(writes.writes),
        "quorum_reads": len(writes.reads),
        "certificates": votes.certificates,
        "certificates_asked": kept.asked,
        "minority_ack_window_ms": window / 1e6,
        "detection_bound_ms": quorum.detection_ns / 1e6,
        **percentiles_ms("stable", [one.complete.t - one.invoke.intended for one in stable]),
    }
    return result(NAME, anomalies, unknown=unknown, notes=notes, figures=figures)


def _uncertified(write: Operation) -> Anomaly:
    commit = write.complete.commit
    said = f"node {write.node} acknowledged commit {str(commit)[:12]} as stable and gave no certificate"
    data = {"node": write.node, "commit": commit}
    return Anomaly("acknowledged-without-certificate", said, [write.number], data)


def _certificates(evidence: Evidence, votes: Votes) -> list[Anomaly]:
    """Pass every certificate and vote to `votes`.  Returns the invalid certificates that came from correct nodes."""
    found = []
    for one in in_order(evidence.told("certified", "voted"), evidence.operations):
        if isinstance(one, Operation):
            recorded = one.complete.certificate if one.ok and one.invoke.action not in ("read", "digest") else None
            if recorded is None:
                continue
            commit = one.invoke.value if one.invoke.action == "certificate" else one.complete.commit
        elif one.name == "voted":
            votes.on_vote(one.number, one.data)
            continue
        else:
            recorded, commit = one.data, one.data.get("id")
        problem = votes.on_certificate(one.number, recorded, commit)
        if problem is not None and one.node in evidence.correct:
            said = f"node {one.node} gave an invalid certificate for commit {str(commit)[:12]}: {problem}"
            data = {"node": one.node, "reason": problem, "commit": commit}
            found.append(Anomaly("bad-certificate", said, [one.number], data))
    return found


def _faulty(evidence: Evidence) -> set[int]:
    """The nodes that are Byzantine, lost their disk, or may have lost it in a kill."""
    nodes = [entry.index for entry in evidence.header.nodes]
    wipes = evidence.wipes
    return {node for node in nodes if node not in evidence.correct or wipes.ever(node) or wipes.untold(FOREVER, node)}


def _minorities(evidence: Evidence, quorum: QuorumEntry, writes: list[Operation]) -> tuple[list[Anomaly], int]:
    """The writes that nodes acknowledged too long after they were cut off, and the longest delay of the others (ns)."""
    cut_off = evidence.reach.cut_off(quorum.size)
    bound, window = quorum.detection_ns, 0
    found = []
    for write in writes:
        # A node that does not run cannot detect anything.  Its time begins when it runs again.
        still = evidence.reach.still(write.node)
        spans = [piece for span in cut_off.get(write.node, []) for piece in without(span, still)]
        t = write.complete.t
        at = bisect_right(spans, t, key=lambda span: span.begin) - 1
        if at < 0 or t > spans[at].end:
            continue
        since = t - spans[at].begin
        if since <= bound:
            window = max(window, since)
            continue
        said = (
            f"node {write.node} acknowledged a write {since / 1e6:.0f} ms after it was cut off from a quorum; "
            f"the limit is {bound / 1e6:.0f} ms"
        )
        found.append(Anomaly("acknowledged-in-minority", said, [write.number], {"node": write.node, "since_ns": since}))
    return found, window


def _usual_options(run: Run) -> dict[str, Any]:
    """The default options.  If no client asks for certificates, no stable write is required."""
    return {} if run.stable else {"stable_min": 0}


CHECKER = Checker(
    name=NAME,
    check=check,
    anomalies=(
        "bad-certificate",
        "conflicting-certificates",
        "double-vote-by-correct",
        "acknowledged-without-certificate",
        "acknowledged-in-minority",
        "stable-write-lost",
        "stale-quorum-read",
        "certificate-of-another-write",
        "wiped-member-voted",
        "certificate-not-kept",
    ),
    options=QuorumOptions,
    usual=lambda run: run.roster,
    usual_options=_usual_options,
    rest_on_cuts=("acknowledged-in-minority",),
)
