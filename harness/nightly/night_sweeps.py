"""The sweeps of a nightly run, which share the time that the acceptance test and the known bugs have left.

Real nodes run before the simulator.  Beside it they are late, even if it has the lowest priority.  The time of the
acceptance test counts as theirs.  A sweep has no result of its own, because the other one may test the claims that it
has not.
"""

from __future__ import annotations

import time
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path

from harness.nightly.acceptance import AcceptanceResult
from harness.nightly.night_laws import ONLY_REFERENCE, begin_laws, end_laws, read_properties
from harness.nightly.outside_load import LoadMeter, outside_share
from harness.nightly.public_mesh import PUBLIC_MESH, PublicSweep
from harness.nightly.record import LAWS, MachineLoad, Part, Properties
from harness.outcome.ledger import Ledger
from harness.search.summary.coverage import Coverage
from harness.search.summary.ending import not_compared_words, problem_lines
from harness.search.summary.results import NOT_STARTED, SweepTotals, reached_line
from harness.search.timed_sweep import SweepOptions, estimate_opening_s, for_option, ledger_before_runs, sweep_for
from harness.support.output import say

AFTER_ACCEPTANCE_S = 20.0
"""The time that real nodes keep after the acceptance test, for the short run of `telemetry`."""
WITH_ACCEPTANCE_S = 180.0
"""A nightly run of the reference mesh needs about so long to test each claim."""
LONGER_MIN = 1.5
"""The time that an untested claim asks for is at least so many times that of this nightly run."""


@dataclass
class NightSweeps:
    """The sweeps end at the monotonic time `until`, but have at least `left_s_min`.  They add to `coverage`."""

    store: Path
    first_seed: int
    acceptance: AcceptanceResult
    coverage: Coverage
    until: float
    left_s_min: float
    on_dask: bool
    by_name: dict[str, SweepTotals] = field(default_factory=dict)
    without_time: list[Ledger] = field(default_factory=list)
    """The campaigns and claims of the sweeps that could not begin."""
    parts: list[Part] = field(default_factory=list)
    properties: Properties = field(default_factory=lambda: Properties(left_out=ONLY_REFERENCE))
    beside_simulator: float = 0.0
    times_as_long: float = 1.0
    """How much longer the night must be, so that the last opening that was cut short would end."""

    def add_to(self, ledger: Ledger, seconds: float) -> None:
        """Add the outcomes of all sweeps of a night that was to last `seconds`."""
        for totals in reversed(self.searches()):  # the simulator first, because it has the most claims
            ledger.merge(totals.ledger)
        for of_sweep in self.without_time:
            ledger.merge(of_sweep)
        needed_s = seconds * max(self.times_as_long, LONGER_MIN)
        if self.acceptance.parts:  # the reference mesh has real nodes, too
            needed_s = max(needed_s, WITH_ACCEPTANCE_S)
        ledger.more_time = for_option(needed_s)

    def searches(self) -> list[SweepTotals]:
        return [self.acceptance.totals, *self.by_name.values()]

    def load(self) -> MachineLoad:
        return MachineLoad(
            real_runs=sum(search.real_runs for search in self.searches()),
            full_runs=sum(search.full_runs for search in self.searches()),
            beside_simulator=self.beside_simulator,
        )

    def on_real_nodes(self, options: SweepOptions, *, share: float) -> None:
        """The time of the acceptance test counts towards `share`.  But the claims that it leaves still get a run."""
        left_with_acceptance_s = max(self.until - time.monotonic() + self.acceptance.spent_s, self.left_s_min)
        for_s = share * left_with_acceptance_s - self.acceptance.spent_s
        if self.acceptance.spent_s and self._left_s() >= 2 * AFTER_ACCEPTANCE_S:
            for_s = max(for_s, AFTER_ACCEPTANCE_S)
        self._sweep("real nodes", options, for_s)

    def of_public_mesh(self, sweep: PublicSweep) -> None:
        """Its runs can fail the night.  But they are no evidence for a claim of the reference mesh's own nodes."""
        self._sweep(PUBLIC_MESH, sweep.options, sweep.seconds)
        self.parts += sweep.left_out
        if totals := self.by_name.get(PUBLIC_MESH):
            totals.ledger.evidence.clear()
            totals.ledger.actions.clear()

    def in_simulator(self, options: SweepOptions, *, with_laws: bool, earlier_examples: Mapping[str, int]) -> None:
        """Use all the time that is left.  The property tests of the laws run beside the sweep."""
        laws = begin_laws(self.store, self._left_s(), earlier_examples) if with_laws else None
        try:
            meter = LoadMeter()
            self._sweep("simulator", replace(options, watch=meter.look), self._left_s())
            if not self.on_dask:
                self.beside_simulator = outside_share(meter.spent)
        finally:
            if laws is not None:
                self._take_laws(*end_laws(laws))
            elif with_laws:
                self.leave_out_laws(ONLY_REFERENCE)

    def _take_laws(self, ok: bool | None, said: str, details: str) -> None:
        self.properties = read_properties(self.store, ok=ok)
        some_held = any((self.properties.crdt | self.properties.others).values())
        if ok is None and some_held:
            self.parts.append(Part(LAWS, True, said, details, partial=True))
        else:
            self.parts.append(Part(LAWS, ok, said, details))

    def leave_out_laws(self, reason: str) -> None:
        self.parts.append(Part(LAWS, None, f"left out: {reason}"))
        self.properties = Properties(left_out=reason)

    def _left_s(self) -> float:
        return max(self.until - time.monotonic(), self.left_s_min)

    def _sweep(self, name: str, options: SweepOptions, for_s: float) -> None:
        if not options.campaigns or any(search.interrupted for search in self.searches()):
            return
        if for_s <= 0:
            self.parts.append(Part(name, None, "left out for lack of time: the acceptance test has taken their share"))
            self.without_time.append(ledger_before_runs(options))
            return
        for_s = max(1.0, for_s)
        say(f"{name}: new seeds for {for_s:.0f} s")
        totals = self.by_name[name] = sweep_for(for_s, options, store=self.store, first_seed=self.first_seed)
        self.parts.append(sweep_part(name, totals))
        if totals.situations:
            self.parts.append(Part(reached_line(totals.situations), None, ""))
        for campaign, lines in totals.errors.items():
            error = " ".join(map(str.strip, lines))
            self.parts.append(Part(f"{name}, {campaign}", False, f"{NOT_STARTED}: {error}"))
            self.coverage.skipped[campaign] = NOT_STARTED
        if totals.opening_left:
            self.times_as_long = estimate_opening_s(totals, for_s) / for_s
        self.coverage.merge(totals.coverage)


def sweep_part(name: str, totals: SweepTotals) -> Part:
    """Say how far a sweep came."""
    if not (totals.campaigns or totals.lost or totals.seeds or totals.interrupted) and totals.coverage.skipped:
        return Part(name, None, "left out: no dask worker can run any campaign")
    ran = sum(tally.judged > 0 for tally in totals.ledger.campaigns.values())
    words = [f"{ran} of {totals.campaigns} campaigns ran", totals.state(), *problem_lines(totals)]
    if not_compared := not_compared_words(totals):
        words.append(not_compared)
    if totals.opening_ended_s is not None:
        words.append(f"the opening ended after {totals.opening_ended_s:.0f} s")
    elif totals.opening_left:
        words.append("the opening did not end")
    if totals.max_clusters > 1:
        words.append(f"clusters at once on one machine: up to {totals.max_clusters}")
    if totals.interrupted:
        words.append("interrupted")
    if totals.unstored:
        words.append(f"not stored: {totals.unstored}")
    has_problem = bool(totals.failed or totals.lost or totals.errors or totals.interrupted or totals.unstored)
    if not has_problem and not totals.seeds:
        return Part(name, None, "; ".join(words))
    return Part(name, not has_problem, "; ".join(words), partial=bool(totals.without_run))
