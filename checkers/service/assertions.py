"""Assertions: what a program asserts about itself with the Antithesis SDK holds.

    `assertion-failed`  the condition of an `always` was false, or an `unreachable` was reached

The checker judges each run in which a node has asserted something.  The result is unknown if a part of a node's output
was not read, or may have been overwritten.  A half-written line is only a note, because a kill can leave one.

One run need not satisfy a `sometimes`, or reach a `reachable` or an `always`.  Sweeps and reports show which of them
any run has satisfied.

An SDK must append to its file, as that for Go does from 0.8.0, and those for Python and Rust from 0.3.0.  An older
version empties the file in each new process, so the result is unknown unless a failure was read.

Cannot see: an assertion that the SDK neither declares nor reaches, and Byzantine nodes; a failure that is written while
a `disk` fault makes all writes of the process fail.

For maintainers: figures["sometimes"] says for each assertion whether this run has satisfied it.  Complexity: O(1) an
event.
"""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from checkers.checker import Checker, Options
from checkers.evidence.evidence import Evidence, Told
from checkers.traits import Traits
from checkers.verdict import Anomaly, CheckResult, Verdict, result

NAME = "assertions"
FAILED = "assertion-failed"
ASSERTED = "sdk-assertion"
UNREAD = "sdk-output-unread"
SOMETIMES_MAX = 10_000


class Asserted(msgspec.Struct, frozen=True):
    """The data of the event ASSERTED.  `kind` is the SDK's type, and `outcome` is "failed", "met" or "unmet"."""

    kind: str
    message: str
    outcome: str
    place: str = ""
    details: str = ""


def check(evidence: Evidence, options: Options) -> CheckResult:
    anomalies: list[Anomaly] = []
    reached: dict[str, bool] = {}
    wanted: set[str] = set()
    for told in evidence.told(ASSERTED):
        if told.node in evidence.correct:
            asserted = msgspec.convert(told.data, Asserted)
            reached[asserted.message] = reached.get(asserted.message, False) or asserted.outcome != "unmet"
            if asserted.outcome == "failed":
                anomalies.append(_anomaly(told, asserted))
            else:
                wanted.add(asserted.message)
    unread = [told for told in evidence.told(UNREAD) if told.node in evidence.correct]
    unknown = [_why(told) for told in unread if not told.data.get("harmless")]
    notes = [_why(told) for told in unread if told.data.get("harmless")]
    if not reached and not unread and any(entry.name == NAME for entry in evidence.header.checks):
        unknown.append("no node has asserted anything")
    figures = {"assertions": len(reached), "sometimes": {message: reached[message] for message in sorted(wanted)}}
    return result(NAME, anomalies, unknown=unknown, notes=notes, figures=figures)


def sometimes_of(verdict: Verdict) -> dict[str, bool]:
    """Return, for each assertion that some run should satisfy, whether this run did."""
    return next((found.figures.get("sometimes", {}) for found in verdict.results if found.checker == NAME), {})


def add_sometimes(total: dict[str, bool], more: Mapping[str, bool]) -> None:
    for message, satisfied in more.items():
        if message in total or len(total) < SOMETIMES_MAX:
            total[message] = satisfied or total.get(message, False)


def never_satisfied(total: Mapping[str, bool]) -> list[str]:
    return [f'no run satisfied the assertion "{message}"' for message in sorted(total) if not total[message]]


def _why(told: Told) -> str:
    return f"not all assertions of node {told.node} were read: {told.data.get('error')}"


def _anomaly(told: Told, asserted: Asserted) -> Anomaly:
    what = "reached the unreachable" if asserted.kind == "reachability" else "broke the assertion"
    place = f" ({asserted.place})" if asserted.place else ""
    details = f": {asserted.details}" if asserted.details else ""
    data = {"node": told.node, "cause": asserted.message}
    return Anomaly(FAILED, f'node {told.node} {what} "{asserted.message}"{place}{details}', [told.number], data)


CHECKER = Checker(
    name=NAME,
    check=check,
    anomalies=(FAILED,),
    usual=lambda run: False,
    on_events=(ASSERTED, UNREAD),
    traits=Traits(has_causes=True),
)
