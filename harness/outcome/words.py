"""Formats the conclusion of a search as text, for the terminal, pytest and the nightly report.

The summary of a search has the `result_line`, the `reason_lines` that explain it, the `accepted_lines` about bugs that
the user has accepted for now, and the table of `claim_lines`.
"""

from __future__ import annotations

from collections.abc import Sequence

from checkers.words import counted
from harness.outcome.claim_rows import ClaimRow
from harness.outcome.conclusion import Conclusion
from harness.outcome.ledger import AcceptedBug, Ledger

REASONS_SHOWN_MAX = 10
TOPICS_SHOWN_ELSEWHERE = ("runs", "claim", "check", "interrupt", "store")
"""The topics of the reasons for which the summary has other lines or rows."""


def result_line(ledger: Ledger, conclusion: Conclusion, *, distinct_failures: int = 0) -> str:
    """Return the first line of the summary, such as "result: no failure in 120 runs"."""
    runs = counted(ledger.runs, "run")
    topics = {reason.topic for reason in conclusion.reasons if reason.result == conclusion.result}
    if ledger.failed_runs:
        return _failed_line(ledger, distinct_failures)
    if "situation" in topics:
        return f"result: failed, because {runs} never reached a situation that a campaign requires"
    if conclusion.result == "failed":
        failures = [reason for reason in conclusion.reasons if reason.result == "failed"]
        failed = [reason.name for reason in failures if reason.topic != "claim"] or [failures[0].name]
        return f"result: failed in {' and '.join(dict.fromkeys(failed))}"
    if ledger.interrupted:
        return f"result: interrupted after {runs}"
    if ledger.unknown_runs:
        return f"result: unknown, because {ledger.unknown_runs} of {runs} had too little evidence for a verdict"
    if topics == {"claim"}:
        untested = len(conclusion.reasons)
        return f"result: unknown, because {runs} left {counted(untested, 'claim')} untested"
    if conclusion.result == "unknown":
        return f"result: unknown after {runs}; the next lines say why"
    if ledger.accepted_runs:
        return f"result: no failure in {runs}, apart from accepted bugs in {ledger.accepted_runs} of them"
    return f"result: no failure in {runs}"


def _failed_line(ledger: Ledger, distinct_failures: int) -> str:
    line = f"result: {ledger.failed_runs} of {counted(ledger.runs, 'run')} failed"
    if unknown := ledger.unknown_runs:
        line += f", and {unknown} more {'is' if unknown == 1 else 'are'} unknown"
    if distinct_failures:
        line += f"; distinct failures: {distinct_failures}"
    if distinct_failures > 1:
        line += ", which may have one cause"
    return line


def reason_lines(conclusion: Conclusion) -> list[str]:
    """Return the reasons why the search did not pass, except for those that the summary shows elsewhere."""
    lines = [reason.words for reason in conclusion.reasons if reason.topic not in TOPICS_SHOWN_ELSEWHERE]
    if len(lines) > REASONS_SHOWN_MAX:
        return [*lines[:REASONS_SHOWN_MAX], f"and {len(lines) - REASONS_SHOWN_MAX} more such reasons"]
    return lines


def accepted_lines(ledger: Ledger) -> list[str]:
    return [f"accepted: {describe_accepted(file, bug)}" for file, bug in ledger.accepted.items()]


def describe_accepted(file: str, accepted: AcceptedBug) -> str:
    """Describe the accepted bug that is stored in `file`, and say whether it still occurs."""
    text = f"{accepted.bug.removesuffix('.')} ({file}). Reason: {accepted.reason.removesuffix('.')}."
    if accepted.is_gone and not accepted.runs:
        advice = 'Remove "accepted" from that file, so that its return fails a test'
        return f"{text} It no longer shows, so it hides no failure. {advice}"
    if accepted.covers:
        text += f" It covers {accepted.covers}."
    return f"{text} It showed in {counted(accepted.runs, 'run')}" if accepted.runs else text


def claim_lines(claims: Sequence[ClaimRow]) -> list[str]:
    """Return the table of claims with its heading, or nothing if there are no claims."""
    if not claims:
        return []
    state_width = max(len(row.state) for row in claims)
    name_width = max(len(row.name) for row in claims)
    rows = [f"  {row.state:{state_width}}  {row.name:{name_width}}  {row.evidence}" for row in claims]
    return ["claims:", *rows]
