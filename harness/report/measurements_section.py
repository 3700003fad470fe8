"""The measurements on the first page of a nightly run, which follow its claims."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from checkers.words import counted
from harness.nightly.commit_cost import CommitCost
from harness.nightly.night_ledger import CRDT_LAWS
from harness.report.html import Markup, table, tag
from harness.report.measurements import CONVERGENCE, QUORUM, TICKS, Measurement, Row
from harness.report.ticks import Ticks, ticks_section

ROWS_SHOWN = 5
"""The other rows of a table are folded."""
MEANINGS = {
    CONVERGENCE: "After all faults are healed, the correct nodes must become equal before a deadline.",
    QUORUM: "A stable write needs a certificate with the votes of a quorum, and is never replaced. Writes of one "
    "commit share a certificate. A Byzantine node is proven if it has signed two commits for one slot, and a correct "
    "node holds both. That is a fork. Other Byzantine behaviour leaves no such proof, and other checkers judge it.",
    TICKS: "Each phase of a node's own work has a budget in ticks of 250 ns.",
    CRDT_LAWS: "Hypothesis draws states and operations, and tests each law on each type. A law on one type is a "
    "property. The properties that have had the fewest examples over all nightly runs are tested first.",
}
BATCHES = (
    "A commit has one signature, however many operations it has. This nightly run timed a loop that verifies a commit "
    "and applies it to a set. A node's merge takes longer: it also keeps the log, and its caches are cold."
)


def measurements_section(
    measurements: Sequence[Measurement], ticks: Mapping[str, Ticks], cost: CommitCost | None
) -> Iterator[Markup]:
    """`ticks` has one run of each setting."""
    if ticks or any(measurement.rows for measurement in measurements):
        yield tag("h2", "Measurements")
        yield tag("p", "These figures come from all valid results. Only the claims say what has held.", class_="soft")
    for measurement in measurements:
        plots = list(_plots(ticks)) if measurement.name == TICKS else []
        if measurement.rows or plots:
            yield tag("h3", measurement.name)
            yield tag("p", measurement.meaning or MEANINGS[measurement.name], class_="soft")
            if measurement.summary:
                yield tag("p", measurement.summary)
            yield from _tables(measurement)
            if measurement.name == TICKS and cost is not None:
                yield from _batches(cost)
            yield from plots


def _tables(measurement: Measurement) -> Iterator[Markup]:
    shown, folded = measurement.rows[:ROWS_SHOWN], measurement.rows[ROWS_SHOWN:]
    if shown:
        yield _table(measurement, shown)
    if folded:
        yield tag("details", tag("summary", f"{len(folded)} more"), _table(measurement, folded))


def _table(measurement: Measurement, rows: Sequence[Row]) -> Markup:
    cells = [[tag("a", row.setting, href=row.page) if row.page else row.setting, *row.cells] for row in rows]
    return table([measurement.rows_are, *measurement.columns], cells, numbers=len(measurement.columns))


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
