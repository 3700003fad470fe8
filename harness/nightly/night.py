"""The command `nightly`: searches for failures for a time, with new seeds, known bugs and property tests.

A night must also find a canary, which is a known bug.  Otherwise a night without failures would prove nothing.

Real nodes run before the simulator.  Beside it they are late, even if it has the lowest priority.  For the reference
mesh, they begin with the acceptance test (`harness.nightly.acceptance`), whose time counts as theirs.

Each night has its own store, beside those of earlier nights, and one line in nights.jsonl.  The report compares the
lines.
"""

from __future__ import annotations

import re
import time
from collections.abc import Mapping
from concurrent.futures import BrokenExecutor
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from shutil import rmtree
from subprocess import SubprocessError

import msgspec

from checkers.words import counted
from harness.backends.registry import BACKENDS, has_virtual_time, obstacle_unless_named
from harness.dev.bench.ticks import CommitCost, commit_cost
from harness.dev.launcher import LAUNCHER
from harness.dev.mutants import hunt
from harness.diagnose import canary
from harness.fit.fit import Where
from harness.fit.obstacles import fault_support
from harness.nightly.acceptance import ACCEPTANCE, AcceptanceResult, run_acceptance
from harness.nightly.commit import commit_under_test
from harness.nightly.known_bugs import run_corpus, still_there, untested_failures
from harness.nightly.night_laws import ONLY_REFERENCE, begin_laws, end_laws, read_properties
from harness.nightly.outside_load import LoadMeter, outside_share
from harness.nightly.record import LAWS, MachineLoad, Properties, examples_in
from harness.nightly.record import NAME as NAME
from harness.nightly.record import NIGHTS as NIGHTS
from harness.nightly.record import Night as Night
from harness.nightly.record import Part as Part
from harness.nightly.stored_nights import read_nights
from harness.nightly.trends import night_figures
from harness.plan.bundled import bundled, campaign_file
from harness.plan.campaign import Campaign
from harness.plan.reading import append_line
from harness.project import Project, find_project
from harness.run.header import subject_entry
from harness.run.store import LATEST
from harness.run.where import NOT_FIXED, where_to
from harness.search.coverage import Coverage
from harness.search.results import NOT_STARTED, SweepTotals
from harness.search.timed_sweep import SweepOptions, campaigns_to_sweep, sweep_for
from harness.search.workers import CLEAN_UP_S
from harness.subjects.subject import read_subject
from harness.support.errors import EXIT_VALID, BadInput
from harness.support.output import say
from harness.workers.pool import Pool, end_pools

STORES_KEPT = 7
"""So many stores of earlier nights are kept.  The lines of all nights stay."""
CANARY = "reads_from_a_cache"
CANARY_SEEDS = 20
CANARY_S = 120.0
"""The canary takes a few seconds.  After this time it has failed."""
REAL = ("baseline", "halves", "kills", "ticks", "telemetry", ACCEPTANCE)
"""The campaigns that run the reference mesh also on real nodes.  Any other mesh runs all campaigns there."""
REAL_SHARE = 0.25
"""The share of a night for real nodes, if the mesh also runs in the simulator."""
ACCEPTANCE_SHARE_MAX = 0.5
"""The acceptance test may take more than the share of real nodes.  It leaves out runs that would exceed this share."""
SHARE_MIN = 0.5
"""A sweep keeps this share of its time, even if the work before it took too long."""
NO_TIME = "no run ended before the time was over"


def run_night(
    nights: Path,
    *,
    seconds: float,
    subject: Path | None,
    bugs: Path,
    jobs: int | None,
    dask: str | None = None,
    backend: str | None = None,
) -> tuple[Path, Night]:
    """Search for failures for `seconds`, and add the result to nights.jsonl.  Return the night's store and the result.

    `subject` is the file of the mesh, or None for the reference mesh.  With `backend`, campaigns run only there.  Old
    stores are removed.  Raises BadInput.
    """
    until = time.monotonic() + seconds
    _unlink_latest(nights)
    project, coverage = find_project(), Coverage()
    mesh, file = subject_entry(read_subject(subject)).identity
    earlier = [one for one in read_nights(nights) if one.subject == mesh and one.subject_file in (None, file)]
    real, simulated, left_out = _lanes(project, subject, jobs, coverage, dask, backend)
    commit = commit_under_test(project, subject, nights)
    store = _new_store(nights)
    first_seed = earlier[-1].next_seed if earlier else 0

    acceptance = AcceptanceResult()
    if subject is None:
        acceptance_s = seconds * ACCEPTANCE_SHARE_MAX if simulated.campaigns else seconds
        acceptance = run_acceptance(
            store, backends=_backends(backend), seed=first_seed, seconds=acceptance_s, until=until
        )
    coverage.merge(acceptance.totals.coverage)
    parts = [*acceptance.parts, _canary(bugs), run_corpus(project, subject, until - seconds * SHARE_MIN)]
    known, not_fixed = still_there(nights / earlier[-1].name, store, subject) if earlier else ({}, set())
    for campaign, its_backend in known.values():  # the store has one run for each
        coverage.add_replay(campaign, where_to(its_backend, subject))
    if known:
        again = f"{counted(len(known), 'run')} with a schedule of the last nightly run failed again"
        parts.append(Part("earlier failures", False, again))

    sweeps = _Sweeps(store, first_seed, acceptance, coverage, until, seconds * SHARE_MIN, on_dask=bool(dask))
    sweeps.on_real_nodes(real, share=REAL_SHARE if simulated.campaigns else 1.0)
    if any(map(has_virtual_time, _backends(backend))):
        sweeps.in_simulator(simulated, with_laws=subject is None, earlier_examples=examples_in(earlier))
    else:
        sweeps.leave_out_laws("they run beside the simulator, which this run did not use")
    parts += sweeps.parts

    searches = sweeps.searches()
    seen_in = known | {failure: place for one in searches for failure, place in one.failures.items()}
    untested = untested_failures(earlier[-1], store, acceptance.passed) if earlier else {}
    unproven = sorted(not_fixed - set(seen_in))
    parts += [Part("earlier failure", None, f"{failure} {NOT_FIXED}") for failure in unproven]
    figures = night_figures(store, sweeps.by_name, acceptance.totals, beside_simulator=sweeps.beside_simulator)
    load = sweeps.load()
    night = Night(
        name=store.name,
        subject=mesh,
        subject_file=file,
        next_seed=max([first_seed, *(one.last_seed + 1 for one in searches)]),
        failures=sorted(seen_in),
        seen_in=seen_in,
        untested={failure: place for failure, place in untested.items() if failure not in seen_in},
        not_fixed=unproven,
        parts=[*_coverage_parts(coverage), *parts, *left_out],
        figures=figures.values,
        disturbed=figures.disturbed,
        load=load,
        commit=commit,
        runs=coverage.all_runs(),
        commit_cost=_commit_cost() if subject is None and load.real_runs else None,
        properties=sweeps.properties,
    )
    return store, _record(night, nights, earlier)


@dataclass
class _Sweeps:
    """The sweeps of one night, which share the time that is left after the acceptance test.  They add to `coverage`."""

    store: Path
    first_seed: int
    acceptance: AcceptanceResult
    coverage: Coverage
    until: float
    left_s_min: float
    on_dask: bool
    by_name: dict[str, SweepTotals] = field(default_factory=dict)
    parts: list[Part] = field(default_factory=list)
    properties: Properties = field(default_factory=Properties)
    beside_simulator: float = 0.0

    def searches(self) -> list[SweepTotals]:
        return [self.acceptance.totals, *self.by_name.values()]

    def load(self) -> MachineLoad:
        return MachineLoad(
            real_runs=sum(search.real_runs for search in self.searches()),
            full_runs=sum(search.full_runs for search in self.searches()),
            beside_simulator=self.beside_simulator,
        )

    def on_real_nodes(self, options: SweepOptions, *, share: float) -> None:
        """The time of the acceptance test counts towards `share`."""
        left_with_acceptance_s = max(self.until - time.monotonic() + self.acceptance.spent_s, self.left_s_min)
        self._sweep("real nodes", options, share * left_with_acceptance_s - self.acceptance.spent_s)

    def in_simulator(self, options: SweepOptions, *, with_laws: bool, earlier_examples: Mapping[str, int]) -> None:
        """Use all the time that is left.  The property tests of the laws run beside the sweep."""
        laws = begin_laws(self.store, self._left_s(), earlier_examples) if with_laws else None
        try:
            meter = LoadMeter()
            self._sweep("simulator", replace(options, watch=meter.look), self._left_s())
            if not self.on_dask:
                self.beside_simulator = outside_share(meter.spent)
        finally:
            if laws is None:
                self.leave_out_laws(ONLY_REFERENCE)
            else:
                self._take_laws(*end_laws(laws))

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
            return
        for_s = max(1.0, for_s)
        say(f"{name}: new seeds for {for_s:.0f} s")
        totals = self.by_name[name] = sweep_for(for_s, options, store=self.store, first_seed=self.first_seed)
        self.parts.append(_sweep_part(name, totals))
        for campaign, lines in totals.errors.items():
            error = " ".join(map(str.strip, lines))
            self.parts.append(Part(f"{name}, {campaign}", False, f"{NOT_STARTED}: {error}"))
            self.coverage.skipped[campaign] = NOT_STARTED
        for campaign in totals.without_run:  # the sweep has added the large campaigns
            self.coverage.skipped.setdefault(campaign, NO_TIME)
        self.coverage.skipped |= totals.coverage.skipped
        self.coverage.merge(totals.coverage)


def _new_store(nights: Path) -> Path:
    store = nights / _name()
    try:
        store.mkdir(parents=True)
    except OSError as error:
        raise BadInput(str(store), "", f"cannot be written: {error.strerror}") from None
    return store


def _record(night: Night, nights: Path, earlier: list[Night]) -> Night:
    """Add the night to nights.jsonl, and remove old stores.  Return it, with a failed part if it cannot be written."""
    try:
        append_line(nights / NIGHTS, night)
        _unlink_latest(nights)
        (nights / LATEST).symlink_to(night.name)
    except OSError as error:
        said = f"{error.filename or nights / NIGHTS}: cannot be written: {error.strerror}"
        return msgspec.structs.replace(night, parts=[*night.parts, Part("store", False, said)])
    for old in earlier[:-STORES_KEPT]:
        if re.fullmatch(r"\d{8}T\d{6}Z", old.name):  # an edited line must not name another directory
            rmtree(nights / old.name, ignore_errors=True)
    return night


def _unlink_latest(nights: Path) -> None:
    """If a night breaks off, a workflow must not publish the last report as the new one."""
    latest = nights / LATEST
    with suppress(OSError):
        if latest.is_symlink():
            latest.unlink()
        elif latest.exists():  # a CI artifact has a copy in place of the link
            latest.rename(nights / f"{LATEST}-before-{_name()}")


def _coverage_parts(coverage: Coverage) -> list[Part]:
    """Return what the night has tested.  A night without a run is red."""
    tested, *others = coverage.statements()
    return [
        Part(tested.topic, coverage.all_runs() > 0, tested.words),
        *(Part(other.topic, None, other.words, reasons=list(other.reasons)) for other in others),
    ]


def _commit_cost() -> CommitCost | None:
    """The measurement only explains a figure, so a night without it keeps its result."""
    try:
        return commit_cost()
    except (SubprocessError, OSError) as error:
        say(f"the cost of a signature was not measured: {error}")
        return None


def _name() -> str:
    return datetime.now(UTC).strftime(NAME)


def _backends(only: str | None) -> list[str]:
    return list(BACKENDS) if only is None else [only]


def _lanes(
    project: Project,
    subject: Path | None,
    jobs: int | None,
    coverage: Coverage,
    dask: str | None = None,
    only: str | None = None,
) -> tuple[SweepOptions, SweepOptions, list[Part]]:
    """Return the campaigns that a night sweeps: those for real nodes, and those for the simulator.

    Also return the backends that are missing here.  `coverage` gets the reason why each campaign may have no run.
    Raises BadInput if the backend `only` is missing.
    """
    own = list(project.own_campaigns().values())
    everything = [*own, *bundled().values()]
    some = everything if subject is not None else [*own, *(campaign_file(Path(name)) for name in REAL)]
    real: list[tuple[Campaign, Where]] = []
    simulated: list[tuple[Campaign, Where]] = []
    left_out = []
    for backend in _backends(only):
        where, kind = where_to(backend, subject), BACKENDS[backend]
        obstacle = kind.setup_obstacle if only else partial(obstacle_unless_named, backend)
        problem = obstacle(where.subject) if dask is None or kind.virtual_time else None
        if problem is not None:
            problem = problem.removeprefix(f"{backend}: ")
            if only is not None:
                raise BadInput("--backend", backend, problem)
            left_out.append(Part(backend, None, f"left out: {problem}"))
            continue
        found, others = campaigns_to_sweep(everything if kind.virtual_time else some, where, dask)
        (simulated if kind.virtual_time else real).extend(found)
        if found and dask is None:  # else the first run would decide, whose transport may lack some faults
            coverage.allow(backend, fault_support(where))
        if others and not found:
            left_out.append(Part(backend, None, f"left out: {min((reason for _, reason in others), key=len)}"))
        for name, reason in others:
            coverage.skip(name, where, reason)
    for campaign, _ in (*real, *simulated):  # shown only if the campaign gets no run
        coverage.skipped[campaign.name] = NO_TIME
    if subject is None:
        real = [(_after_acceptance(campaign), where) for campaign, where in real]
    return SweepOptions(real, jobs, dask=dask), SweepOptions(simulated, jobs, dask=dask, with_large=True), left_out


def _after_acceptance(campaign: Campaign) -> Campaign:
    """The nightly run has begun with the acceptance test, so its sweep of real nodes must not open with it again."""
    if campaign.name != ACCEPTANCE:
        return campaign
    return msgspec.structs.replace(campaign, fit=msgspec.structs.replace(campaign.fit, opening=False))


def _canary(bugs: Path) -> Part:
    """Run the canary in a process that can be ended."""
    pool = Pool(1)
    try:
        return pool.submit(_find_canary, bugs).result(CANARY_S)
    except TimeoutError:
        return Part("canary", False, f"the self-test did not end in {CANARY_S:g} s")
    except BrokenExecutor:
        return Part("canary", False, "the process of the self-test died")
    finally:
        end_pools([pool], CLEAN_UP_S)


def _find_canary(bugs: Path) -> Part:
    """Check that a known bug is found.  It is planted in the reference mesh or, without a checkout, in a small mesh."""
    if (bugs / LAUNCHER).is_file():
        hunted = hunt(bugs, CANARY, CANARY_SEEDS)
        bug, caught_by, trouble = f"the reference mesh's planted bug {CANARY}", hunted.caught_by, hunted.trouble
    else:
        bug, caught_by, trouble = "the bug of the harness's own test mesh", ", ".join(canary.found()), None
    if not caught_by:
        return Part("canary", False, f"{bug} was NOT found: {trouble or 'all runs passed'}")
    return Part("canary", True, f"a self-test: {bug} was found, as {caught_by.partition(', ')[0]}")


def _sweep_part(name: str, totals: SweepTotals) -> Part:
    if not (totals.campaigns or totals.lost or totals.seeds or totals.interrupted) and totals.coverage.skipped:
        return Part(name, None, "left out: no dask worker can run any campaign")
    ran = totals.campaigns - len(totals.without_run)
    said = "; ".join([f"{ran} of {totals.campaigns} campaigns ran", *totals.lines()])
    if totals.interrupted:
        said += "; interrupted"
    if totals.lost:
        said += f"; {len(totals.lost)} batches were lost, the first: {totals.lost[0]}"
    if totals.unstored:
        said += f"; not stored: {totals.unstored}"
    return Part(name, totals.exit_code == EXIT_VALID, said, partial=bool(totals.without_run))
