"""Acceptance: correct nodes accept nothing that they must refuse.

    `forgery-accepted`         a correct node accepted a commit that its author never made
    `invalid-commit-accepted`  a correct node accepted a commit that breaks another rule, such as that for clocks
    `invalid-commit-voted`     a correct node voted for such a commit, although no correct node accepted it
    `bad-frame-answered`       a correct node answered a frame that was malformed, or that it had received before

This checker is never unknown.  If reports of the nodes are missing, `visibility` and `accountability` say so.

Cannot see: a forgery that no Byzantine node reports, such as an altered frame, while some reports may be missing; an
invalid commit that a node stores and never accepts.

For maintainers: A forgery shows in two ways.  A Byzantine node reports each commit that it sends although all must
refuse it (the event `flawed`).  That is evidence whatever happens to the other nodes.  And each author reports the
commits that it makes, so a commit that no node reported is forged.  That holds only if all reports are complete: an
author may be killed before its report arrives.  It reports its commits again when it restarts with its disk.

Definition: docs/specification/checks.md.  Complexity: O(1) an accepted commit.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from checkers.checker import Checker, Options
from checkers.evidence.evidence import Evidence, Told
from checkers.evidence.signed import read_statement
from checkers.evidence.spans import FOREVER
from checkers.verdict import Anomaly, CheckResult, result

NAME = "acceptance"


def check(evidence: Evidence, options: Options) -> CheckResult:
    """Invalid with any anomaly."""
    accepted = _first_acceptances(evidence)
    flawed = {str(report.data.get("id")): report for report in _byzantine_reports(evidence, "flawed")}
    anomalies = [
        *_accepted_flaws(evidence, accepted, flawed),
        *_without_author(evidence, accepted, flawed),
        *_votes_for_flaws(evidence, accepted, flawed),
        *_answers(evidence),
    ]
    return result(NAME, anomalies, figures={"flawed_commits": len(flawed)})


def _byzantine_reports(evidence: Evidence, name: str) -> list[Told]:
    return [report for report in evidence.told(name) if report.node not in evidence.correct]


def _correct_nodes(evidence: Evidence) -> dict[str, int]:
    return {entry.agent: entry.index for entry in evidence.header.nodes if not entry.byzantine}


def _first_acceptances(evidence: Evidence) -> dict[str, Told]:
    """For each commit that a correct node accepted, the first event that says so."""
    accepted: dict[str, Told] = {}
    for event in evidence.told("accepted"):
        if event.node in evidence.correct:
            for commit in event.data.get("ids", ()):
                accepted.setdefault(commit, event)
    return accepted


def _accepted_flaws(evidence: Evidence, accepted: Mapping[str, Told], flawed: Mapping[str, Told]) -> Iterator[Anomaly]:
    correct_nodes = _correct_nodes(evidence)
    for commit, report in flawed.items():
        event = accepted.get(commit)
        if event is None or _is_vouched_for(evidence, commit, report, event):
            continue
        flaw = report.data.get("flaw")
        events = [report.number, event.number]
        data = {"node": event.node, "commit": commit, "flaw": flaw}
        victim = correct_nodes.get(str(report.data.get("author")))
        accepts = f"node {event.node} accepted"
        sent = f"node {report.node} sent commit {commit[:12]}"
        if victim is not None:
            message = f"{accepts} a forgery: {sent} in the name of node {victim}, which never made it; it has {flaw}"
            yield Anomaly("forgery-accepted", message, events, {**data, "victim": victim})
        elif report.data.get("forged"):
            yield Anomaly("forgery-accepted", f"{accepts} a forgery: {sent} with {flaw}", events, data)
        else:
            yield Anomaly("invalid-commit-accepted", f"{accepts} an invalid commit: {sent} with {flaw}", events, data)


def _is_vouched_for(evidence: Evidence, commit: str, report: Told, event: Told) -> bool:
    """Whether the commit's only flaw is that its author is proven, and it came in the past of another author's commit.

    The rule for accomplices allows that.  Only such a flawed commit is also reported as `committed`.
    """
    if evidence.commits.get(commit) is None:
        return False
    accepted_with_it = filter(None, map(evidence.commits.get, event.data["ids"]))
    return any(commit in other.parents and other.author != report.data.get("author") for other in accepted_with_it)


def _without_author(evidence: Evidence, accepted: Mapping[str, Told], flawed: Mapping[str, Told]) -> Iterator[Anomaly]:
    """Report the accepted commits that no node has made or reported as flawed."""
    unreported = [commit for commit in accepted if commit not in flawed and evidence.commits.get(commit) is None]
    if not unreported:
        return
    complete_until = _reports_complete_until(evidence)
    for commit in unreported:
        event = accepted[commit]
        if event.t < complete_until:
            message = f"node {event.node} accepted a forgery: no node has made commit {commit[:12]}"
            yield Anomaly("forgery-accepted", message, [event.number], {"node": event.node, "commit": commit})


def _reports_complete_until(evidence: Evidence) -> int:
    """The time before which each commit that left its author is certainly reported."""
    acknowledged = [op.complete.commit for op in evidence.operations if op.writes and op.ok]
    reports_its_writes = bool(acknowledged) and all(evidence.commits.get(commit or "") for commit in acknowledged)
    if not reports_its_writes or evidence.lossy or evidence.nodes_under("twins"):
        return -FOREVER
    until = min(evidence.heard_until(entry.index) for entry in evidence.header.nodes)
    last_start = {event.node: event.number for event in evidence.told("started")}
    for node, number in _ends_of_processes(evidence):
        kept_disk = not evidence.wipes.ever(node) and not evidence.wipes.untold(FOREVER, node)
        # The commits of a strategy are not on the disk, so only a correct node reports all again.
        reported_again = node in evidence.correct and kept_disk and last_start.get(node, 0) > number
        if not reported_again:
            return -FOREVER  # the harness may not have fetched the node's reports for a long time before its end
    return until


def _ends_of_processes(evidence: Evidence) -> Iterator[tuple[int, int]]:
    """Yield the node and the event's number for each time that a process has ended, or may have ended."""
    for crash in evidence.told("crashed"):
        yield crash.node, crash.number
    for number, event in evidence.outages:
        if event.stage == "injected":
            for node in evidence.possible_kills.get(event.fault, ()):
                yield node, number


def _votes_for_flaws(evidence: Evidence, accepted: Mapping[str, Told], flawed: Mapping[str, Told]) -> Iterator[Anomaly]:
    correct_nodes = _correct_nodes(evidence)
    for vote in _byzantine_reports(evidence, "voted"):
        statement = read_statement(vote.data.get("statement"))
        voter = correct_nodes.get(str(vote.data.get("voter")))
        if voter is None or statement is None or statement.id not in flawed or statement.id in accepted:
            continue
        report = flawed[statement.id]
        flaw = report.data.get("flaw")
        message = f"node {voter} voted for commit {statement.id[:12]}, which has {flaw}"
        data = {"node": voter, "commit": statement.id, "flaw": flaw}
        yield Anomaly("invalid-commit-voted", message, [report.number, vote.number], data)


def _answers(evidence: Evidence) -> Iterator[Anomaly]:
    correct_nodes = _correct_nodes(evidence)
    # A link that alters a repeated frame makes a new frame of it.  The header counts altered frames as lost.
    altered = {sender for entry in evidence.header.faults if entry.loss for sender, _ in entry.links}
    for report in _byzantine_reports(evidence, "answered"):
        node = correct_nodes.get(str(report.data.get("agent")))
        if node is not None and report.node not in altered:
            flaw = report.data.get("flaw")
            message = f"node {node} answered a frame of node {report.node} with {flaw}"
            yield Anomaly("bad-frame-answered", message, [report.number], {"node": node, "flaw": flaw})


CHECKER = Checker(
    name=NAME,
    check=check,
    anomalies=("forgery-accepted", "invalid-commit-accepted", "invalid-commit-voted", "bad-frame-answered"),
    usual=lambda run: run.byzantine or run.any_byzantine,
    offers="visibility",
)
