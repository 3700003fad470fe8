"""Shows the rows of `conclude` as a table, on the first page and in the job summary."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from harness.outcome.claim_rows import ClaimRow
from harness.report.html import Markup, table, tag
from harness.report.markdown import literal

EVIDENCE_MAX = 1000
RUNS_OF_A_CLAIM = "A claim that has held counts only the valid runs in which its fault took effect."


class _Style(NamedTuple):
    sign: str
    color: str


def _style(row: ClaimRow) -> _Style:
    """A row that cannot change the result is not red."""
    if row.state == "held":
        return _Style("✓", "valid")
    if row.state == "broken":
        return _Style("✗", "invalid") if row.counts else _Style("◐", "unknown")
    return _Style("?", "unknown") if row.counts else _Style("–", "soft")


def claims_section(claims: Sequence[ClaimRow], title: str) -> Iterator[Markup]:
    if claims:
        yield tag("h2", title)
        yield tag("p", RUNS_OF_A_CLAIM, class_="soft")
        yield table(["claim", "result", "evidence", "meaning"], map(_cells, claims))


def _cells(row: ClaimRow) -> list[str]:
    sign, color = _style(row)
    result = tag("span", f"{sign} {row.state}", class_=f"{color} nowrap")
    return [row.name, result, row.evidence, tag("span", row.says, class_="soft")]


def claims_markdown(claims: Sequence[ClaimRow]) -> Iterator[str]:
    if not claims:
        return
    yield from ("| claim | result | evidence |", "|---|---|---|")
    for row in claims:
        yield f"| {literal(row.name)} | {_style(row).sign} {row.state} | {literal(row.evidence, width=EVIDENCE_MAX)} |"
    yield ""
