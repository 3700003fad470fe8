"""Sums up what the runs of a nightly run have measured: times of convergence, quorums and ticks.

The figures are those of valid results, from stored runs and from counted ones (`harness.run.records.figures`).  They
judge nothing: only `harness.outcome.claim_rows` says whether a claim has held.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import NamedTuple

import msgspec

from checkers.words import counted, duration
from harness.backends.registry import has_virtual_time
from harness.nightly.commit_cost import CommitCost
from harness.nightly.night_facts import why_ticks_are_missed
from harness.nightly.trends import Setting
from harness.report.stored import StoredRun
from harness.run.records.figures import main_figures, transport_of
from harness.run.records.store import Counted

CONVERGENCE, QUORUM, TICKS = "Convergence", "Quorum", "Ticks"
AFTER, DEADLINE, FACTOR = "converged_after_ms", "deadline_ms", "specification_exceeded_by"
USED = "budget_used"
READ_ONLY = (
    "A side without a quorum must stop taking writes, and still answer reads. A side with a quorum must go on. After "
    "the heal, all nodes must take writes again. The clients' results show that."
)
SIDES_COLUMNS = {
    "writes_without_quorum": "writes tried without a quorum",
    "writes_with_quorum": "writes with one, under faults",
}
SIDES_TIMES = {"stopped_after_ms": "last write after the loss", "wrote_again_after_ms": "first write after the heal"}
QUORUM_COLUMNS = {
    "stable_writes": "stable writes",
    "quorum_reads": "quorum reads",
    "certificates": "certificates checked",
    "byzantine_nodes": "Byzantine nodes",
    "nodes_proven": "seen to fork, and proven",
}


class Sample(NamedTuple):
    """The figures of one run.  `page` is empty if the run was only counted."""

    setting: Setting
    figures: dict[str, float]
    page: str = ""


class Row(msgspec.Struct, frozen=True):
    """The runs of one campaign, backend and transport.  `page` shows one of them, if any is stored."""

    setting: str
    page: str
    cells: list[str]


class Measurement(msgspec.Struct, frozen=True):
    """One table of figures.  `columns` name the cells of the rows, and the most telling rows come first."""

    name: str
    summary: str = ""
    columns: list[str] = []
    rows: list[Row] = []
    rows_are: str = "campaign"
    meaning: str = ""
    """What the figures mean, if that depends on the subject."""


def stored_sample(run: StoredRun, page: str) -> Sample:
    setting = Setting(run.plan.campaign, run.backend, transport_of(run.plan, run.backend, run.subject))
    return Sample(setting, main_figures(run.verdict), page)


def counted_sample(run: Counted) -> Sample:
    # A line without a transport does not say which of its figures are those of invalid results.
    figures = {} if run.transport is None and run.fingerprint else run.figures
    return Sample(Setting(run.campaign, run.backend, run.transport or ""), figures)


def measurements(samples: Sequence[Sample], cost: CommitCost | None = None) -> list[Measurement]:
    """`cost` is what the nightly run has measured of the reference mesh."""
    return [_convergence(samples), _quorum(samples), _ticks(samples, cost)]


def _convergence(samples: Sequence[Sample]) -> Measurement:
    runs = [sample for sample in samples if AFTER in sample.figures]
    if not runs:
        return Measurement(CONVERGENCE)
    worst = max(runs, key=_lateness)
    after = _ms(worst.figures[AFTER])
    if deadline := worst.figures.get(DEADLINE):
        slowest = f"Closest to its deadline of {_ms(deadline)} was {worst.setting}: equal {after} after the heal"
    else:
        slowest = f"The slowest was {worst.setting}: equal {after} after the heal"

    def cells(alike: list[Sample]) -> list[str]:
        afters = sorted(sample.figures[AFTER] for sample in alike)
        closest = max(alike, key=_lateness)
        deadline = closest.figures.get(DEADLINE)
        against = [_ms(deadline), f"{100 * _lateness(closest).share:.0f} %"] if deadline else ["-", "-"]
        return [_ms(afters[(len(afters) - 1) // 2]), _ms(closest.figures[AFTER]), *against]

    columns = ["runs", "median after the heal", "worst run", "its deadline", "used"]
    rows = _rows(runs, cells, weight=lambda alike: max(map(_lateness, alike)).share)
    return Measurement(CONVERGENCE, f"{slowest}.", columns, rows)


class _Lateness(NamedTuple):
    """`share` is the part of the deadline that a run has used, and 0 if it has no deadline."""

    share: float
    after_ms: float


def _lateness(sample: Sample) -> _Lateness:
    after, deadline = sample.figures[AFTER], sample.figures.get(DEADLINE)
    return _Lateness(after / deadline if deadline else 0.0, after)


def _ms(milliseconds: float) -> str:
    return duration(milliseconds / 1000)


def _quorum(samples: Sequence[Sample]) -> Measurement:
    certified = [sample for sample in samples if sample.figures.get("certificates")]
    if not certified and any("writes_without_quorum" in sample.figures for sample in samples):
        return _read_only(samples)
    runs = [sample for sample in samples if sample.figures.get("certificates") or sample.figures.get("byzantine_nodes")]
    proven = _proofs(_total(runs, "byzantine_nodes"), _total(runs, "nodes_proven"))
    rows = _rows(
        runs,
        lambda alike: [f"{_total(alike, name):,}" for name in QUORUM_COLUMNS],
        weight=lambda alike: _total(alike, "certificates") * _total(alike, "byzantine_nodes"),
    )
    columns = ["runs", *QUORUM_COLUMNS.values()]
    if not certified:
        return Measurement(QUORUM, proven.strip(), columns, rows)
    attacked = sum(bool(sample.figures.get("byzantine_nodes")) for sample in certified)
    checked = f"Certificates checked: {_total(certified, 'certificates'):,}, in {counted(len(certified), 'run')}"
    return Measurement(QUORUM, f"{checked}, {attacked or 'none'} of them with Byzantine voters.{proven}", columns, rows)


def _read_only(samples: Sequence[Sample]) -> Measurement:
    """Return the figures of a subject whose quorum is judged by its clients' results."""
    runs = [sample for sample in samples if any(sample.figures.get(name) for name in SIDES_COLUMNS)]

    def longest(alike: Iterable[Sample], figure: str) -> str:
        times_ms = [sample.figures[figure] for sample in alike if figure in sample.figures]
        return _ms(max(times_ms)) if times_ms else "-"

    def cells(alike: list[Sample]) -> list[str]:
        return [
            *(f"{_total(alike, name):,}" for name in SIDES_COLUMNS),
            *(longest(alike, name) for name in SIDES_TIMES),
        ]

    columns = ["runs", *SIDES_COLUMNS.values(), *SIDES_TIMES.values()]
    rows = _rows(runs, cells, weight=lambda alike: _total(alike, "writes_without_quorum"))
    without, with_one = (_total(runs, name) for name in SIDES_COLUMNS)
    summary = (
        f"Sides without a quorum took none of {counted(without, 'write')}, "
        f"and sides with one served {with_one:,} under faults."
    )
    return Measurement(QUORUM, summary, columns, rows, meaning=READ_ONLY)


def _proofs(byzantine: int, proven: int) -> str:
    """The numbers are those of valid results of `accountability`, in which each fork that was seen has its proof."""
    if not byzantine:
        return ""
    total = f" Byzantine nodes: {byzantine:,}."
    if not proven:
        return f"{total} None was seen to fork, and only a fork leaves a proof."
    forked = f"{total} Each that was seen to fork was proven: {proven:,}."
    if proven == byzantine:
        return forked
    return f"{forked} The other {byzantine - proven:,} showed no fork, so there was nothing to prove."


def _total(samples: Iterable[Sample], figure: str) -> int:
    return round(sum(sample.figures.get(figure, 0) for sample in samples))


def _ticks(samples: Sequence[Sample], cost: CommitCost | None) -> Measurement:
    runs = [sample for sample in samples if FACTOR in sample.figures]
    if not runs:
        return Measurement(TICKS)

    def factor(alike: list[Sample]) -> float:
        return max(sample.figures[FACTOR] for sample in alike)

    has_claimed_budgets = any(USED in sample.figures for sample in runs)

    def cells(alike: list[Sample]) -> list[str]:
        of_specification = f"{factor(alike):,.1f}" if factor(alike) else "-"  # 0: it has none of the phases
        used = max(sample.figures.get(USED, 0) for sample in alike)
        return [of_specification, f"{100 * used:.0f} %"] if has_claimed_budgets else [of_specification]

    columns = ["runs", "worst median, times its specification"]
    if has_claimed_budgets:
        columns.append("most of a budget used")
    rows = _rows(runs, cells, weight=factor)
    summary = why_ticks_are_missed(cost) if cost is not None and factor(runs) > 1 else ""
    return Measurement(TICKS, summary, columns, rows)


def _rows(
    samples: Iterable[Sample], cells: Callable[[list[Sample]], list[str]], *, weight: Callable[[list[Sample]], float]
) -> list[Row]:
    """Return a row for each setting.  Real nodes come first, then settings with a stored run, then the heaviest."""
    groups: dict[Setting, list[Sample]] = {}
    for sample in samples:
        groups.setdefault(sample.setting, []).append(sample)
    pages = {setting: max(sample.page for sample in alike) for setting, alike in groups.items()}

    def place(setting: Setting) -> tuple[bool, bool, float]:
        return has_virtual_time(setting.backend), not pages[setting], -weight(groups[setting])

    return [
        Row(str(setting), pages[setting], [f"{len(groups[setting]):,}", *cells(groups[setting])])
        for setting in sorted(sorted(groups), key=place)
    ]
