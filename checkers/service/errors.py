"""Tells errors from refusals, and names the most frequent error of a run.  That error is often the cause."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Sequence

from checkers.client_errors import TIME_OUT
from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.evidence.serving import is_unanswered
from checkers.verdict import CheckResult
from checkers.words import clip, counted

CHARS_MAX = 300
LARGE_SHARE, ERRORS_MIN = 0.2, 10
"""Without a fault, so large a share of errors leaves a run unknown, if they are at least so many."""
_RAISED = re.compile(r"\w+: .*\(\S+:\d+\)$|[A-Z]\w*(?:Error|Exception): ?$")


def is_error(op: Operation) -> bool:
    """Whether the request has neither succeeded nor been refused: it has raised an exception, or got no answer.

    A read that raises has failed, as a refused one has.  Only the place in the code at the end of its error tells them
    apart, because an adapter may quote an exception in a refusal.
    """
    if op.outcome != "fail":
        return op.outcome == "info"
    return is_unanswered(op) or bool(_RAISED.match(op.complete.error or ""))


def error_notes(evidence: Evidence, results: Sequence[CheckResult]) -> list[str]:
    """One note if a result is not valid, and final reads or other answers are missing."""
    failing = [found for found in results if found.validity != "valid"]
    if not failing:
        return []
    failed = [op for op in evidence.operations if not op.ok and op.complete.error]
    last = {(op.node, op.object, op.action): op for op in evidence.operations if op.invoke.final}
    final = [op for op in last.values() if not op.ok and op.complete.error]
    if not final and not (failed and any(map(_lacks_answers, failing))):
        return []
    kind = Counter(map(_kind, final or failed)).most_common(1)[0][0]
    alike = [op for op in failed if _kind(op) == kind]
    times = counted(len(alike), "time")
    note = f"most frequent error{' of final reads' if final else ''} ({times}): {_error(alike[-1])}"
    if final and _error(alike[-1]) == TIME_OUT and all(found.validity == "unknown" for found in failing):
        note += "; if the system is that slow by design, raise timeout_s in the subject file"
    return [note]


def frequent_errors(operations: Sequence[Operation]) -> str:
    """The two most frequent errors with their counts, such as `"read-only" (12 times)`."""
    most_frequent = list(errors_by_kind(operations).values())[:2]
    return " and ".join(f'"{clip(example, 120)}" ({counted(count, "time")})' for example, count in most_frequent)


def errors_by_kind(operations: Sequence[Operation]) -> dict[str, tuple[str, int]]:
    """Return an example and the count for each kind of error, the most frequent first."""
    examples = {_kind(op): _error(op) or "no answer" for op in operations}
    return {kind: (examples[kind], count) for kind, count in Counter(map(_kind, operations)).most_common()}


def commonest_error(operations: Sequence[Operation]) -> str:
    """The most frequent error up to its first colon, such as "partitioned".  "" if there is no operation."""
    counts = Counter(_kind(op).partition(":")[0] for op in operations)
    return max(counts, key=counts.__getitem__, default="")


def _lacks_answers(found: CheckResult) -> bool:
    return found.checker == "availability" or any(remark.topic == "missing-answers" for remark in found.remarks)


def _error(op: Operation) -> str:
    return clip(op.complete.error or "", CHARS_MAX)


def _kind(op: Operation) -> str:
    """Errors that differ only in numbers, such as addresses, are of one kind."""
    return re.sub(r"\d+", "0", _error(op))
