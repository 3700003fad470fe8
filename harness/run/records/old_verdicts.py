"""Reads verdicts that were stored up to release 0.4.0.  They have in sentences what later ones have as data.

Only this module may parse the sentences of a verdict.  Its patterns are those of the old releases, so they never change
with today's wording.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator

import msgspec
from msgspec.structs import replace

from checkers.verdict import Anomaly, CheckResult, Remark, Verdict, not_tested

_NOT_TESTED = re.compile(r"\b(was|were|so) not (checked|tested|judged)\b")
_LEFT_OUT = re.compile(r"(\S+) was not checked: ")
_BEFORE_ACTIONS = ", so not tested: "
_EXCEPTION = re.compile(r"\w+(Error|Exception)\b")
_HARNESS_FAILED = "the harness failed, not the mesh: "


class _Marks(msgspec.Struct):
    remarks: msgspec.Raw = msgspec.Raw()


def is_old(stored: bytes) -> bool:
    """Whether this well-formed verdict has no `remarks`.  Later releases always write that key."""
    return not msgspec.json.decode(stored, type=_Marks).remarks


def with_data(old: Verdict) -> Verdict:
    """Return the old verdict with the data that a check of today would have given it."""
    return replace(old, results=[*map(_result_with_data, old.results)], remarks=[*_remarks(old.notes)])


def _result_with_data(old: CheckResult) -> CheckResult:
    with_its_data = _with_exception if old.checker == "crashes" else _with_claim
    return replace(old, anomalies=[*map(with_its_data, old.anomalies)], remarks=[*_remarks(old.notes)])


def _remarks(notes: Iterable[str]) -> Iterator[Remark]:
    for note in notes:
        if note.startswith(_HARNESS_FAILED):
            yield Remark("harness-failed", note)
        elif left_out := _LEFT_OUT.match(note):
            yield not_tested(note, checker=left_out[1])
        elif _NOT_TESTED.search(note):
            reason, _, actions = note.partition(_BEFORE_ACTIONS)
            yield Remark("not-tested", note, reason, tuple(actions.split(", "))) if actions else not_tested(note)


def _with_exception(old: Anomaly) -> Anomaly:
    """Before a crash had a cause, the name of its exception told it from other crashes."""
    exception = _EXCEPTION.search(old.message)
    if "cause" in old.data or exception is None:
        return old
    return replace(old, data={**old.data, "exception": exception[0]})


def _with_claim(old: Anomaly) -> Anomaly:
    """The message of a cycle is its claim, a colon, and the sentences of its edges."""
    cycle = old.data.get("cycle")
    if not isinstance(cycle, dict):
        return old
    claim, _, _ = old.message.partition(":")
    return replace(old, data={**old.data, "cycle": {**cycle, "claim": claim}})
