"""Checks the hooks with which a subject lets its nodes lie.  `harness.run.extra_runs.rehearsal` explains how."""

from __future__ import annotations

from collections.abc import Iterator

from harness.diagnose.check_subject.steps import Note
from harness.run.execution import Result
from harness.run.extra_runs.rehearsal import findings_of, problem_of, quote_kinds

QUESTION = "do peers accept a message that the hooks have decoded and signed again?"
SERVED_SHARE = 0.8
"""Of the operations that have succeeded without the hooks."""


def findings(run: Result, calm: Result) -> Iterator[str]:
    """`calm` is the same run without the hooks."""
    served, served_before = _served(run), _served(calm)
    harm = f"only {served} of {served_before} operations still succeed" if served < SERVED_SHARE * served_before else ""
    if problem := problem_of(run, harm):
        yield problem
        return
    found = findings_of(run)
    if found.hashed and not found.has_matching_hash:
        yield f"digest gives a hash for {quote_kinds(found.hashed)}, but no message has such a hash"
    if not found.hashed:
        yield Note("digest gives no hash, so a changed block never comes with its matching hash")
    if not found.signed:
        yield Note("sign has replaced no signature. That is right only if no message is signed")
    elif unsigned := found.kinds - found.signed:
        yield Note(f"sign replaces the signature of {quote_kinds(found.signed)}, and none of {quote_kinds(unsigned)}")
    if undecoded := sum(int(event.evidence.get("undecoded", 0)) for _, event in run.evidence.faults):
        yield Note(f"{undecoded} frames were no message for the harness, and will never be changed")


def _served(run: Result) -> int:
    return sum(op.ok for op in run.evidence.operations if op.invoke.by_client and op.object and not op.final)
