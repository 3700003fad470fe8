"""Ticks: each phase of the nodes' own work stays within its budget.  One tick is 250 ns.

    `too-slow`  a phase took longer than the chosen budget allows

The option `budget` chooses one of three budgets; the others are reported:

    specification  what the design allows: select 1, push 2, pull 2, merge 3, convergence 2, validate or validation 2,
                   and 8 ticks for gossip, which is a whole round.  Those of these phases count that the nodes report
    floor          the median of each phase as a multiple of basic work: one libsodium verification, one hash, one
                   dictionary update.  The harness times this basic work during the same run, so a busy machine slows
                   both.
    own            the budget of the campaign or of the subject's file, in ticks.  It may have the phase "client", from
                   the intended start of an operation to its answer.

Times with and without faults are judged separately, over all correct nodes together.  If processes share cores, only
the median is judged, because high percentiles then measure the scheduler.  The report has the factor of each median
over the specification.  It also has the ticks that a node spends in the phase for each acknowledged write.

Unknown: too few samples; no report for a phase with a budget, or from a core node; an unreadable histogram; no measured
basic work.  If a phase has no samples at all, the result lists the names that were seen.

Cannot see: one slow node among many fast ones, and work outside the reported phases.

For maintainers: Definition: docs/specification 28 to 31.  Complexity: O(buckets) a histogram.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from statistics import median
from typing import Annotated, Any, Literal

import msgspec
from msgspec import Meta

from checkers.checker import Checker, Count, Options
from checkers.cost.windows import CLIENT, Counts, Windows, histogram_of, merge
from checkers.evidence.evidence import Evidence
from checkers.evidence.spans import Span
from checkers.traits import Property, Traits
from checkers.verdict import Anomaly, CheckResult, Doubt, Validity, result

NAME = "ticks"
TICK_NS = 250
PERCENTILES = {"p50": 50.0, "p90": 90.0, "p99": 99.0, "p999": 99.9, "max": 100.0}
SPECIFICATION = {"select": 1, "validate": 2, "push": 2, "pull": 2, "merge": 3, "convergence": 2}
SPECIFICATION |= {"gossip": 8, "validation": 2}  # the names of the two times that the design logs
NAMES_SHOWN = 20
OTHER_BUDGETS = "these are the budgets of the specification; the table [ticks] in the subject file can give others"
PROCESSES_BESIDE = 2
"""The harness and its relay also need CPU cores."""
EVENTS_SHOWN = 20
WORKS = ("verify", "hash", "update")

Number = Annotated[float, Meta(gt=0, le=1e12)]
Floors = dict[str, dict[Literal["verify", "hash", "update"], Number]]
Percentile = Literal["p50", "p90", "p99", "p999", "max"]
Ceilings = dict[str, dict[Percentile, Number]]

FLOOR: Floors = {
    "select": {"hash": 7.2},
    "validate": {"hash": 5.4},
    "push": {"hash": 4.4},
    "pull": {"hash": 18.5},
    "merge": {"verify": 1.75, "hash": 26},
}
"""1.75 times the usual median of the reference mesh in the campaign `ticks`, so a phase that takes three times as long
exceeds its budget clearly.

Convergence has no budget: it takes 50 ticks with a cached root and 170 without, so its median is not stable.
"""


class TicksOptions(Options, frozen=True, kw_only=True):
    """`budget` chooses the budget that decides.  `samples_min` is the least number of samples of a phase.

    `floor` is {phase: {work: multiple}}, where work is verify, hash or update.  A phase may take the sum of these
    multiples of the measured times.  `own` is {phase: {percentile: ticks}}, with the percentiles p50, p90, p99, p999
    and max.  With `claimed`, the budget is that of the subject's file.  It is then enough if a phase has its samples
    either with faults or without, because some work is rare in one of the two.
    """

    budget: Literal["specification", "floor", "own"] = "floor"
    floor: Floors = msgspec.field(default_factory=lambda: FLOOR)
    own: Ceilings = msgspec.field(default_factory=dict)
    samples_min: Count = 100
    claimed: bool = False


def specified_budget(phase: str) -> dict[Percentile, float]:
    """Return what the specification allows for one of its phases."""
    return {"p50": float(SPECIFICATION[phase]), "p99": float(SPECIFICATION[phase])}


def check(evidence: Evidence, options: TicksOptions) -> CheckResult:
    """Compare each phase with its budget, separately for times with and without faults.

    Invalid if a phase is too slow.  Unknown if samples or reports are missing.
    """
    table = _Table(evidence, options)
    unknown: list[str | Doubt] = [f"node {node}: {why}" for node, why in sorted(table.windows.broken.items())]
    silent = sorted(set(evidence.header.core).difference(table.told))
    if silent:
        unknown.append(f"nodes {silent} never reported their ticks")
    budgets = _budgets(evidence, options)
    if not budgets[options.budget]:
        unknown.append(f'the budget "{options.budget}" has no values')
    rows = table.rows(budgets)
    unknown += _without_samples(rows, options, table.names_seen())
    judged = {row["phase"] for row in rows if row["verdict"] in ("valid", "invalid")}
    events = sorted(number for node in evidence.correct for number in table.told.get(node, ()))[-EVENTS_SHOWN:]
    anomalies = []
    busy = evidence.starvation(Span(0, evidence.end))
    for row in rows:
        said = f"{row['phase']}, {row['when']}: {row['why']}"
        # The specification's budget is missed by far more than load can explain.
        if row["verdict"] == "invalid" and busy and options.budget != "specification":
            row["verdict"] = "unknown"
            unknown.append(busy.about(said))
        elif row["verdict"] == "invalid":
            anomalies.append(Anomaly("too-slow", said, events, {"phase": row["phase"], "when": row["when"]}))
        elif row["verdict"] == "unknown" and options.claimed and row["phase"] in judged:
            row["verdict"] = None
        elif row["verdict"] == "unknown" and any(other["samples"] for other in rows if other["phase"] == row["phase"]):
            unknown.append(said)
    factors = [row["specification_exceeded_by"] for row in rows if row["specification_exceeded_by"]]
    figures = {"budget": options.budget, "specification_exceeded_by": max(factors, default=0.0), "rows": rows}
    if options.claimed:
        figures |= {"claimed": True, "budget_used": max(_shares_used(rows, options.budget), default=None)}
    notes = [OTHER_BUDGETS] if anomalies and options.claimed and options.budget == "specification" else []
    return result(NAME, anomalies, unknown=unknown, notes=notes, figures=figures)


def _without_samples(rows: list[dict[str, Any]], options: TicksOptions, seen: list[str]) -> Iterator[str]:
    """Yield one line if a phase with a budget has no samples at all, or if no reported phase has a budget."""
    with_budget = {row["phase"] for row in rows if options.budget in row["budgets"]}
    missing = sorted(with_budget - {row["phase"] for row in rows if row["samples"]})
    more = f", and {len(seen) - NAMES_SHOWN} more" if len(seen) > NAMES_SHOWN else ""
    names = f"the names that were seen: {', '.join(seen[:NAMES_SHOWN])}{more}" if seen else "no names were seen"
    if missing:
        yield f"no samples of {', '.join(missing)}; {names}"
    elif not with_budget and options.budget == "specification":
        yield f"no samples of any phase of the specification; {names}"


def _shares_used(rows: list[dict[str, Any]], budget: str) -> Iterator[float]:
    for row in rows:
        if row["verdict"] and (allowed := row["budgets"].get(budget, {}).get("p50")):
            yield round(row["p50"] / allowed, 3)


_Budgets = dict[str, dict[str, dict[Any, float]]]
"""budget -> phase -> percentile -> ticks"""


def _budgets(evidence: Evidence, options: TicksOptions) -> _Budgets:
    measured = [one.data for one in evidence.told("floors")]
    bare = {work: median(one[f"{work}_ns"] / TICK_NS for one in measured) for work in WORKS if measured}
    floor = {
        phase: {"p50": sum(multiple * bare[work] for work, multiple in works.items())}
        for phase, works in options.floor.items()
        if bare and not options.claimed  # the floors were set for the reference mesh
    }
    specification = {phase: specified_budget(phase) for phase in SPECIFICATION}
    return {"specification": specification, "floor": floor, "own": dict(options.own)}


class _Table:
    """Makes the rows of the report, which compare each phase with the budgets.

    `told` has the numbers of the `ticks` events of each node.
    """

    def __init__(self, evidence: Evidence, options: TicksOptions) -> None:
        self._evidence = evidence
        self._options = options
        self.windows = Windows(evidence.events)
        self.told: dict[int, list[int]] = {}
        for one in evidence.told("ticks"):
            self.told.setdefault(one.node, []).append(one.number)

    def rows(self, budgets: _Budgets) -> list[dict[str, Any]]:
        windows = [*self.windows.closed, *self.windows.clients()]
        merged = merge(window for window in windows if window.node in self._evidence.correct)
        demanded = () if self._options.budget == "specification" else budgets[self._options.budget]
        phases = dict.fromkeys([*demanded, *(phase for phase, _ in merged)])
        return [
            self._row(phase, faulted, merged.get((phase, faulted), Counter()), budgets)
            for phase in sorted(phases, key=lambda phase: phase == CLIENT)
            for faulted in sorted({False, *(faulted for _, faulted in merged)})
        ]

    def names_seen(self) -> list[str]:
        """The reported phases, and the other spans and fields with a unit in the nodes' logs."""
        reports = [report.data for report in self._evidence.told("ticks") if report.node not in self.windows.broken]
        return sorted({name for report in reports for name in (*report["phases"], *report.get("other_names", ()))})

    def _row(self, phase: str, faulted: bool, counts: Counts, budgets: _Budgets) -> dict[str, Any]:
        histogram = histogram_of(counts)
        ticks = {name: histogram.get_value_at_percentile(at) / TICK_NS for name, at in PERCENTILES.items()}
        of = {budget: phases[phase] for budget, phases in budgets.items() if phase in phases}
        verdict, why = self._judge(counts.total(), ticks, of.get(self._options.budget))
        row = {
            "phase": phase,
            "when": "faults" if faulted else "quiet",
            "samples": counts.total(),
            **{name: round(value, 1) for name, value in ticks.items()},
            "budgets": {budget: {name: round(most, 1) for name, most in one.items()} for budget, one in of.items()},
            "verdict": verdict,
            "why": why,
            "specification_exceeded_by": None,
        }
        if phase in SPECIFICATION:
            allowed = SPECIFICATION[phase]
            writes = self.windows.writes[faulted] * len(self._evidence.correct & self.told.keys())
            spent = sum(value * count for value, count in counts.items()) / TICK_NS
            row["specification_exceeded_by"] = round(ticks["p50"] / allowed, 1)
            row["an_operation"] = round(spent / writes, 1) if writes else None
        return row

    def _judge(
        self, samples: int, ticks: dict[str, float], allowed: dict[Any, float] | None
    ) -> tuple[Validity | None, str]:
        """The verdict of a row and its reason.  The verdict is None if the chosen budget does not have the phase."""
        if allowed is None:
            return None, ""
        if samples < max(1, self._options.samples_min):
            return "unknown", f"{samples} samples, at least {max(1, self._options.samples_min)} are needed"
        judged = {name: most for name, most in allowed.items() if name == "p50" or self._cores_to_spare()}
        over = [
            f"{name} {ticks[name]:.1f} ticks, the budget is {most:.1f}"
            for name, most in judged.items()
            if ticks[name] > most
        ]
        if over:
            return "invalid", "; ".join(over)
        return ("valid", "") if judged else ("unknown", "processes share cores, and the budget names no median")

    def _cores_to_spare(self) -> bool:
        cores = [one.data["cores"] for one in self._evidence.told("floors")]
        return bool(cores) and cores[-1] >= len(self._evidence.header.nodes) + PROCESSES_BESIDE


CHECKER = Checker(
    name=NAME,
    check=check,
    anomalies=("too-slow",),
    options=TicksOptions,
    usual=lambda run: False,
    offers="ticks",
    not_simulated="in the simulator a node's own work takes no time",
    traits=Traits(judges=Property.PERFORMANCE, needs_whole_run=True),
)
