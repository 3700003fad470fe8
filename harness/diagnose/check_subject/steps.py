"""Prints one step of `check-subject`.  No recorder stands between its probes and the nodes, so this module redacts."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from harness.support.output import record, say
from harness.support.redaction import redact


class Note(str):
    """A finding that is a mistake in most subjects, and right in some.  It does not fail its step."""


def tell(what: str, findings: Iterable[str], seen: str | None = None, *, label: str = "") -> bool:
    """Return whether the step has passed.  `what` is its name in JSON, and also in the text unless it has a `label`."""
    findings = list(findings)
    record_step(what, findings)
    say_step(label or what, findings, seen)
    return not _violations(findings)


def record_step(what: str, findings: Sequence[str]) -> None:
    notes = _notes(findings)
    record({"probe": what, "violations": _violations(findings), **({"notes": notes} if notes else {})})


def say_step(label: str, findings: Sequence[str], seen: str | None = None) -> None:
    violations = _violations(findings)
    result = "FAILED" if violations else "ok"
    lines = [f"    {line}" for line in (*violations, *(f"note: {note}" for note in _notes(findings)))]
    say(f"{result:8}{label:20}  {redact(seen or '')}".rstrip(), *lines)


def _violations(findings: Sequence[str]) -> list[str]:
    return [redact(finding) for finding in findings if not isinstance(finding, Note)]


def _notes(findings: Sequence[str]) -> list[str]:
    return [redact(str(finding)) for finding in findings if isinstance(finding, Note)]
