"""Upgrades verdicts that releases up to 0.4.0 have stored, when the store reads them.

Today's verdicts have structured data beside their sentences: `remarks` say what was not tested, and an anomaly's `data`
has details such as the exception of a crash.  Old verdicts have only the sentences.  This module parses them to fill in
that data, so that other code can treat all verdicts alike.

No other module may parse the sentences of a verdict.  The patterns here match the wording of the old releases, so they
must not change with today's wording.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path

import msgspec
from msgspec.structs import replace

from checkers.history import FIRST_LINE, HistoryError, read_header
from checkers.verdict import Anomaly, CheckResult, Remark, Verdict, not_tested

_NOT_TESTED = re.compile(r"\b(was|were|so) not (checked|tested|judged)\b")
_LEFT_OUT = re.compile(r"(\S+) was not checked: ")
_BEFORE_ACTIONS = ", so not tested: "
_EXCEPTION = re.compile(r"\w+(Error|Exception)\b")
_HARNESS_FAILED = "the harness failed, not the mesh: "


class _RemarksOnly(msgspec.Struct):
    """Decodes only the key `remarks` of a verdict, to see whether it is there."""

    remarks: msgspec.Raw = msgspec.Raw()


def is_old(stored: bytes) -> bool:
    """Return whether the JSON of a well-formed verdict lacks `remarks`.  Releases after 0.4.0 always write that key."""
    return not msgspec.json.decode(stored, type=_RemarksOnly).remarks


def with_lines(old: Verdict, history: Path) -> Verdict:
    """Return the old verdict with each event cited by its line.  The first release of 0.1.0 cited it by its index."""
    with suppress(OSError, HistoryError):  # whoever needs the history reports that
        if "machine" not in read_header(history).versions:
            for anomaly in (anomaly for result in old.results for anomaly in result.anomalies):
                anomaly.events[:] = [index + FIRST_LINE for index in anomaly.events]
    return old


def with_data(old: Verdict) -> Verdict:
    """Return the old verdict with the data that a check of today would have given it."""
    return replace(old, results=[*map(_result_with_data, old.results)], remarks=[*_remarks(old.notes)])


def _result_with_data(old: CheckResult) -> CheckResult:
    upgrade = _with_exception if old.checker == "crashes" else _with_claim
    return replace(old, anomalies=[*map(upgrade, old.anomalies)], remarks=[*_remarks(old.notes)])


def _remarks(notes: Iterable[str]) -> Iterator[Remark]:
    """Yield a remark for each note that says that the harness failed, or that something was not tested."""
    for note in notes:
        if note.startswith(_HARNESS_FAILED):
            yield Remark("harness-failed", note)
        elif left_out := _LEFT_OUT.match(note):
            yield not_tested(note, checker=left_out[1])
        elif _NOT_TESTED.search(note):
            reason, _, actions = note.partition(_BEFORE_ACTIONS)
            if actions:
                yield Remark("not-tested", note, reason, tuple(actions.split(", ")))
            else:
                yield not_tested(note)


def _with_exception(old: Anomaly) -> Anomaly:
    """Add the name of the exception to a crash without a `cause`.  It tells such crashes apart in fingerprints."""
    exception = _EXCEPTION.search(old.message)
    if "cause" in old.data or exception is None:
        return old
    return replace(old, data={**old.data, "exception": exception[0]})


def _with_claim(old: Anomaly) -> Anomaly:
    """Add the violated claim to an anomaly with a cycle.  In the old message, it is the text before the first colon."""
    cycle = old.data.get("cycle")
    if not isinstance(cycle, dict):
        return old
    claim, _, _ = old.message.partition(":")
    return replace(old, data={**old.data, "cycle": {**cycle, "claim": claim}})
