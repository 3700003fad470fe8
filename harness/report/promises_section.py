"""The claims on the first page of a nightly run: a row for each, and then the figures that some of them have."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from checkers.words import counted
from harness.dev.bench.ticks import CommitCost
from harness.nightly.crdt_laws import CRDT_LAWS
from harness.outcome.conclusion import ClaimRow
from harness.report.claims import shown_claim
from harness.report.html import Markup, table, tag
from harness.report.promises import CONVERGENCE, QUORUM, STATUS_SIGNS, TICKS, Promise, Row, Status
from harness.report.ticks import Ticks, ticks_section

ROWS_SHOWN = 5
"""The other rows of a table are folded."""
COLORS: dict[Status, str] = {
    "broken": "invalid",
    "unknown": "unknown",
    "not tested": "soft",
    "partly": "unknown",
    "kept": "valid",
}
MEANINGS = {
    CONVERGENCE: "After all faults are healed, the correct nodes must become equal before a deadline.",
    QUORUM: "A stable write needs a certificate with the votes of a quorum, and is never replaced. Writes of one "
    "commit share a certificate. A Byzantine node is proven if it has signed two commits for one slot, and a correct "
    "node holds both. That is a fork. Other Byzantine behaviour leaves no such proof, and other checkers judge it.",
    TICKS: "Each phase of a node's own work has a budget in ticks of 250 ns.",
    CRDT_LAWS: "Hypothesis draws states and operations, and tests each law on each type. A law on one type is a "
    "property. The properties that have had the fewest examples over all nightly runs are tested first.",
}
RUNS_OF_A_CLAIM = (
    "A claim that has held counts only the valid runs in which its fault took effect. The figures below the table come "
    "from all runs."
)
BATCHES = (
    "A commit has one signature, however many operations it has. This nightly run timed a loop that verifies a commit "
    "and applies it to a set. A node's merge takes longer: it also keeps the log, and its caches are cold."
)


def promises_section(
    promises: Sequence[Promise],
    ticks: Mapping[str, Ticks],
    cost: CommitCost | None = None,
    claims: Sequence[ClaimRow] = (),
) -> Iterator[Markup]:
    """`ticks` has one run of each setting.  The night of an earlier version has no `claims`, only promises."""
    if claims:
        yield tag("h2", "Claims")
        yield tag("p", RUNS_OF_A_CLAIM, class_="soft")
        yield table(["claim", "result", "evidence", "meaning"], (_claim(row, promises) for row in claims))
    else:
        yield tag("h2", "Promises")
        yield table(["promise", "answer"], map(_answer, promises))
    for promise in promises:
        plots = list(_plots(ticks)) if promise.name == TICKS else []
        if promise.rows or plots:
            yield tag("h3", promise.name)
            yield tag("p", promise.meaning or MEANINGS[promise.name], class_="soft")
            if claims:
                yield tag("p", f"{promise.answer[0].upper()}{promise.answer[1:]}")
            yield from _evidence(promise)
            if promise.name == TICKS and cost is not None:
                yield from _batches(cost)
            yield from plots


def _claim(row: ClaimRow, promises: Sequence[Promise]) -> list[str]:
    shown = shown_claim(row, promises)
    result = tag("span", f"{STATUS_SIGNS[shown.status]} {shown.state}", class_=f"{COLORS[shown.status]} nowrap")
    return [row.name, result, shown.evidence, tag("span", row.says, class_="soft")]


def _answer(promise: Promise) -> list[str]:
    name = tag("span", f"{STATUS_SIGNS[promise.status]} {promise.name}", class_=COLORS[promise.status])
    return [name, promise.answer]


def _evidence(promise: Promise) -> Iterator[Markup]:
    shown, folded = promise.rows[:ROWS_SHOWN], promise.rows[ROWS_SHOWN:]
    if shown:
        yield _table(promise, shown)
    if folded:
        yield tag("details", tag("summary", f"{len(folded)} more"), _table(promise, folded))


def _table(promise: Promise, rows: Sequence[Row]) -> Markup:
    cells = [[tag("a", row.setting, href=row.page) if row.page else row.setting, *row.cells] for row in rows]
    return table([promise.rows_are, *promise.columns], cells, numbers=len(promise.columns))


def _batches(cost: CommitCost) -> Iterator[Markup]:
    yield tag("p", BATCHES, class_="soft")
    rows = [["a signature check alone", f"{cost.signature_ticks:,.0f}", "-"]]
    for operations in cost.commit_ns:
        each = cost.ticks_per_operation(operations)
        rows.append([f"a commit with {counted(operations, 'operation')}", f"{each * operations:,.0f}", f"{each:,.1f}"])
    yield table(["work", "ticks", "ticks for each operation"], rows, numbers=2)


def _plots(ticks: Mapping[str, Ticks]) -> Iterator[Markup]:
    for place, (setting, measured) in enumerate(ticks.items()):
        title = tag("summary", f"Percentiles of each phase, in one run of {setting}")
        yield tag("details", title, *ticks_section(measured), open="" if place == 0 else None)
