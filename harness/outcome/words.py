"""The conclusion of a search in words, for the terminal, pytest and the nightly run."""

from __future__ import annotations

from collections.abc import Sequence

from checkers.words import counted
from harness.outcome.conclusion import ClaimRow, Conclusion
from harness.outcome.ledger import AcceptedBug, Ledger

REASONS_SHOWN = 10
NAMED_ELSEWHERE = ("runs", "claim", "check", "interrupt", "store")


def result_line(ledger: Ledger, conclusion: Conclusion, *, distinct_failures: int = 0) -> str:
    """Return the line with which the ending of a search begins."""
    runs = counted(ledger.runs, "run")
    topics = {reason.topic for reason in conclusion.reasons if reason.result == conclusion.result}
    if ledger.failed_runs:
        return _failed_line(ledger, distinct_failures)
    if "situation" in topics:
        return f"result: failed, because {runs} never reached a situation that a campaign requires"
    if conclusion.result == "failed":
        failed = [reason.name for reason in conclusion.reasons if reason.result == "failed"]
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
    """Return the reasons that the output names nowhere else: runs have their own lines, and claims their rows."""
    lines = [reason.words for reason in conclusion.reasons if reason.topic not in NAMED_ELSEWHERE]
    if len(lines) > REASONS_SHOWN:
        return [*lines[:REASONS_SHOWN], f"and {len(lines) - REASONS_SHOWN} more such reasons"]
    return lines


def accepted_lines(ledger: Ledger) -> list[str]:
    return [f"accepted: {accepted_words(file, bug)}" for file, bug in ledger.accepted.items()]


def accepted_words(file: str, accepted: AcceptedBug) -> str:
    words = f"{accepted.bug.removesuffix('.')} ({file}). Reason: {accepted.reason.removesuffix('.')}."
    if accepted.is_gone and not accepted.runs:
        advice = 'Remove "accepted" from that file, so that its return fails a test'
        return f"{words} It no longer shows, so it hides no failure. {advice}"
    if accepted.covers:
        words += f" It covers {accepted.covers}."
    return f"{words} It showed in {counted(accepted.runs, 'run')}" if accepted.runs else words


def claim_lines(claims: Sequence[ClaimRow]) -> list[str]:
    if not claims:
        return []
    state_width = max(len(row.state) for row in claims)
    name_width = max(len(row.name) for row in claims)
    rows = [f"  {row.state:{state_width}}  {row.name:{name_width}}  {evidence_words(row)}" for row in claims]
    return ["claims:", *rows]


def evidence_words(row: ClaimRow) -> str:
    """Return the runs of a claim, and what else a user must know about it."""
    if row.state == "not tested":
        return row.detail
    runs = counted(row.runs, "run")
    if not row.runs:  # the laws of the CRDTs have examples in place of runs
        return row.detail
    return f"{runs}: {row.detail}" if row.detail else runs
