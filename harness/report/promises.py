"""Answers whether the runs of a nightly run kept three promises: convergence, quorum safety and tick budgets.

The evidence for a promise is the figures of its checkers' valid results, and the evidence against it is their other
results.  Stored runs and counted ones give both (`harness.run.records.figures`).

    broken      one of its checkers found an anomaly that the campaign does not expect
    unknown     one of its checkers could not decide a run
    not tested  no run gave evidence
    partly      ticks only: the campaigns' budgets held, but the specification's did not
    kept        otherwise

The first that applies is the answer, so a thousand valid runs do not hide one that is not.

The fourth promise rests on property tests, and `crdt_promise` answers it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from itertools import product
from typing import NamedTuple

import msgspec

from checkers.words import counted, duration
from harness.backends.registry import has_virtual_time
from harness.dev.bench.ticks import CommitCost
from harness.explain.ticks_table import times
from harness.nightly.night_facts import why_ticks_are_missed
from harness.nightly.record import Status as Status
from harness.nightly.trends import Setting
from harness.report.stored import StoredRun
from harness.run.records.figures import UNKNOWN, main_figures, transport_of, unmet_checks
from harness.run.records.store import Counted

STATUS_SIGNS: dict[Status, str] = {"broken": "✗", "unknown": "?", "not tested": "–", "partly": "◐", "kept": "✓"}
CONVERGENCE, QUORUM, TICKS = "Convergence", "Quorum", "Ticks"
CHECKERS = {CONVERGENCE: ("convergence",), QUORUM: ("quorum", "accountability", "read_only"), TICKS: ("ticks",)}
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
    """What one run says about the promises.  `page` is empty if the run was only counted."""

    setting: Setting
    figures: dict[str, float]
    unmet: dict[str, str]
    page: str = ""
    is_old: bool = False
    """Whether an earlier release made the run, and did not record all figures of the quorum."""


class Row(msgspec.Struct, frozen=True):
    """The runs of one campaign, backend and transport.  `page` shows one of them, if any is stored."""

    setting: str
    page: str
    cells: list[str]


class Promise(msgspec.Struct, frozen=True):
    """`answer` is one line.  `columns` name the cells of the rows, and the most telling rows come first."""

    name: str
    status: Status
    answer: str
    columns: list[str]
    rows: list[Row]
    rows_are: str = "campaign"
    meaning: str = ""
    """What the promise demands, if that depends on the subject."""


def stored_sample(run: StoredRun, page: str) -> Sample:
    results = run.verdict.results
    return Sample(
        Setting(run.plan.campaign, run.backend, transport_of(run.plan, run.backend, run.subject)),
        main_figures(run.verdict),
        unmet_checks(run.verdict, run.plan.expect),
        page,
        is_old=any("proven" in result.figures and "nodes_proven" not in result.figures for result in results),
    )


def counted_sample(run: Counted) -> Sample:
    is_old = run.transport is None
    # Earlier releases also kept the figures of invalid results, so those of a failed run prove nothing.
    figures = {} if is_old and run.fingerprint else run.figures
    return Sample(Setting(run.campaign, run.backend, run.transport or ""), figures, run.unmet, is_old=is_old)


def promises(samples: Sequence[Sample], cost: CommitCost | None = None) -> list[Promise]:
    """`cost` is what the nightly run has measured of the reference mesh."""
    answers = [_convergence(samples), _quorum(samples), _ticks(samples, cost)]
    return [_overruled(answer, samples) for answer in answers]


def _overruled(promise: Promise, samples: Sequence[Sample]) -> Promise:
    """Let the runs that broke a promise, or left it undecided, come before the evidence for it."""
    anomalies, undecided = [], []
    for sample, checker in product(samples, CHECKERS[promise.name]):
        if sample.unmet.get(checker) == UNKNOWN:
            undecided.append(str(sample.setting))
        elif checker in sample.unmet:
            anomalies.append(f"{sample.unmet[checker]} in {sample.setting}")
    if anomalies:
        return msgspec.structs.replace(promise, status="broken", answer=f"broken: {_first_of(anomalies)}.")
    if undecided:
        others = f" Otherwise {promise.answer}" if promise.status != "not tested" else ""
        return msgspec.structs.replace(promise, status="unknown", answer=f"unknown in {_first_of(undecided)}.{others}")
    return promise


def _first_of(texts: Iterable[str]) -> str:
    first, *others = dict.fromkeys(texts)
    return f"{first}, and {len(others)} more" if others else first


def _convergence(samples: Sequence[Sample]) -> Promise:
    runs = [sample for sample in samples if AFTER in sample.figures]
    if not runs:
        return Promise(CONVERGENCE, "not tested", "not tested: no run compared the nodes after a heal.", [], [])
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
    return Promise(CONVERGENCE, "kept", f"kept in {counted(len(runs), 'run')}. {slowest}.", columns, rows)


class _Lateness(NamedTuple):
    """`share` is the part of the deadline that a run has used, and 0 if it has no deadline."""

    share: float
    after_ms: float


def _lateness(sample: Sample) -> _Lateness:
    after, deadline = sample.figures[AFTER], sample.figures.get(DEADLINE)
    return _Lateness(after / deadline if deadline else 0.0, after)


def _ms(milliseconds: float) -> str:
    return duration(milliseconds / 1000)


def _quorum(samples: Sequence[Sample]) -> Promise:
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
        return Promise(QUORUM, "not tested", f"not tested: {_why_no_certificate(samples)}.{proven}", columns, rows)
    in_runs = f"in {counted(len(certified), 'run')} with certificates"
    if any(sample.is_old for sample in samples):
        answer = f"kept {in_runs}. An earlier version did not record all certificates and proofs."
        return Promise(QUORUM, "kept", answer, [], [])
    attacked = sum(bool(sample.figures.get("byzantine_nodes")) for sample in certified)
    checked = f"Certificates checked: {_total(certified, 'certificates'):,}."
    answer = f"kept {in_runs}, {attacked or 'none'} of them with Byzantine voters. {checked}{proven}"
    return Promise(QUORUM, "kept", answer, columns, rows)


def _read_only(samples: Sequence[Sample]) -> Promise:
    """Answer for a subject whose quorum is judged by its clients' results."""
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
    if not without or not with_one:
        side = "with" if without else "without"
        return Promise(
            QUORUM, "not tested", f"not tested: no write met a side {side} a quorum.", columns, rows, meaning=READ_ONLY
        )
    answer = (
        f"kept in {counted(len(runs), 'run')}. Sides without a quorum took none of {counted(without, 'write')}, "
        f"and sides with one served {with_one:,} under faults."
    )
    return Promise(QUORUM, "kept", answer, columns, rows, meaning=READ_ONLY)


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


def _why_no_certificate(samples: Sequence[Sample]) -> str:
    if any(sample.is_old for sample in samples):
        return "an earlier version counted these runs, without their certificates"
    if any("certificates" in sample.figures for sample in samples):
        return "the runs with a roster of voters certified no write"
    return "no run had a roster of voters who sign certificates, or a subject with [quorum] in its file"


def _total(samples: Iterable[Sample], figure: str) -> int:
    return round(sum(sample.figures.get(figure, 0) for sample in samples))


def _ticks(samples: Sequence[Sample], cost: CommitCost | None) -> Promise:
    runs = [sample for sample in samples if FACTOR in sample.figures]
    if not runs:
        if all(has_virtual_time(sample.setting.backend) for sample in samples):
            why = "only real nodes can measure the time of their own work, and none ran"
        else:
            why = "no run on real nodes reported the time of the nodes' own work"
        return Promise(TICKS, "not tested", f"not tested: {why}.", [], [])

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
    in_runs = f"in {counted(len(runs), 'run')}"
    if factor(runs) <= 1:
        return Promise(TICKS, "kept", f"kept {in_runs}.", columns, rows)
    sentences = [f"the specification is missed: a phase takes up to {times(factor(runs))} its ticks."]
    if cost is not None:
        sentences.append(why_ticks_are_missed(cost))
    held = "The budgets in the subject file" if has_claimed_budgets else "The campaigns' budgets"
    sentences.append(f"{held} held {in_runs}.")
    return Promise(TICKS, "partly", " ".join(sentences), columns, rows)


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
