"""The command `nightly`: searches for failures for a time, with new seeds, known bugs and property tests.

A night must also find a canary, which is a known bug.  Otherwise a night without failures would prove nothing.

A subject with the claims for it begins with the acceptance test (`harness.nightly.acceptance`).  The canary and the
known bugs follow, and then the sweeps (`harness.nightly.night_sweeps`), of which one tests the public `Mesh`.  All
outcomes go into one ledger, which gives the result.

Each night has its own store, beside those of earlier nights, and one line in nights.jsonl.  The report compares the
lines.

The known failures get up to half of the time.  Real nodes get a quarter, or all of it if the simulator cannot run the
subject.  The link `latest` exists only after a nightly run has come to its end, so an old report cannot pass for a new
one.
"""

from __future__ import annotations

import time
from concurrent.futures import BrokenExecutor
from contextlib import suppress
from functools import partial
from pathlib import Path
from subprocess import SubprocessError
from typing import NamedTuple

import msgspec

from harness.backends.registry import BACKENDS, has_virtual_time, obstacle_unless_named
from harness.diagnose import canary
from harness.fit.checks.acceptance import claims_more_than_convergence
from harness.fit.fit import RunTarget
from harness.fit.runnable.obstacles import fault_support
from harness.nightly.acceptance import ACCEPTANCE, AcceptanceResult, run_acceptance
from harness.nightly.commit import commit_under_test
from harness.nightly.commit_cost import CommitCost, commit_cost
from harness.nightly.known_bugs import part_of, returned_bugs, untested_failures
from harness.nightly.latest import unlink_latest
from harness.nightly.night_ledger import add_checks, add_laws
from harness.nightly.night_sweeps import NightSweeps
from harness.nightly.public_mesh import plan_public_sweep, repeat_public_failures
from harness.nightly.record import LAWS, examples_in
from harness.nightly.record import NAME as NAME
from harness.nightly.record import NIGHTS as NIGHTS
from harness.nightly.record import Night as Night
from harness.nightly.record import Part as Part
from harness.nightly.stored_nights import STORES_KEPT as STORES_KEPT
from harness.nightly.stored_nights import add_night, new_store, read_nights
from harness.nightly.trends import night_figures
from harness.outcome.ledger import Ledger
from harness.outcome.words import accepted_lines
from harness.plan.bundled import bundled, campaign_file
from harness.plan.campaign import Campaign
from harness.project import Project, find_project
from harness.run.records.header import subject_entry
from harness.run.target import where_to
from harness.search.distributed.search_record import SearchRecorder
from harness.search.failures.stored_failures import nightly_stores, read_failure
from harness.search.known_bugs.known_failures import KnownFailures
from harness.search.known_bugs.replay_corpus import replay_corpus
from harness.search.known_bugs.replay_stored import replay_stored
from harness.search.loops.workers import CLEAN_UP_S
from harness.search.scheduling.redundant_campaigns import without_redundant
from harness.search.scheduling.shard import UNSHARDED, Shard
from harness.search.summary.coverage import Coverage
from harness.search.summary.ending import omissions_of
from harness.search.summary.results import SweepTotals
from harness.search.timed_sweep import (
    SweepOptions,
    campaigns_to_sweep,
)
from harness.subjects.claims import claims_of
from harness.subjects.subject import REFERENCE, read_subject
from harness.support.errors import BadInput
from harness.support.output import say
from harness.workers.pool import Pool, end_pools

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
NO_EARLIER_NIGHT = (
    "no earlier nightly run is in {nights}, so none is compared, and the seeds begin at {seed}; "
    "keep that folder for the next night"
)


class NightCampaigns(NamedTuple):
    """The campaigns of the two sweeps.  `left_out` has a part for each backend that runs none."""

    real: SweepOptions
    simulated: SweepOptions
    left_out: list[Part]


def run_night(
    nights: Path,
    *,
    seconds: float,
    subject: Path | None,
    jobs: int | None,
    dask: str | None = None,
    backend: str | None = None,
    ledger: Ledger | None = None,
    first_seed: int = 0,
    shard: Shard = UNSHARDED,
) -> tuple[Path, Night]:
    """Search for failures for `seconds`, and add the result to nights.jsonl.  Return the night's store and the result.

    `subject` is the file of the mesh, or None for the reference mesh.  With `backend`, the search runs only there.  Old
    stores are removed.  `ledger` gets all outcomes.  The seeds begin at `first_seed`, or after those of the last night
    if that is later.  A `shard` has its own seeds.  Only the first does what has no new seeds: the acceptance test, the
    known bugs and the laws.  Raises BadInput.
    """
    until = time.monotonic() + seconds
    unlink_latest(nights)
    project, coverage = find_project(), Coverage()
    ledger = Ledger() if ledger is None else ledger
    ledger.must_test_claims, ledger.shard = True, shard.label
    tested = read_subject(subject)
    mesh, file = subject_entry(tested).identity
    earlier = [night for night in read_nights(nights) if night.is_about(mesh, file)]
    real, simulated, left_out = _choose_campaigns(project, subject, coverage, jobs=jobs, dask=dask, only=backend)
    commit = commit_under_test(project, subject, nights)
    store = new_store(nights)
    recording = SearchRecorder(store, tested, shard, backend=backend or "", options={})
    real.shard = simulated.shard = shard
    if backend is not None:  # otherwise each backend has its own sweep
        real.home = simulated.home = where_to(backend, subject)
    next_listed_seeds = earlier[-1].next_listed_seeds if earlier else {}
    real.next_listed_seeds = simulated.next_listed_seeds = next_listed_seeds
    if earlier:
        first_seed = max(first_seed, earlier[-1].next_seed)
    elif shard.is_first:
        say(NO_EARLIER_NIGHT.format(nights=nights, seed=first_seed))

    acceptance = AcceptanceResult()
    if claims_more_than_convergence(tested) and shard.is_first:
        acceptance_s = seconds * ACCEPTANCE_SHARE_MAX if simulated.campaigns else seconds
        acceptance = run_acceptance(
            store, backends=_backends(backend), seed=first_seed, seconds=acceptance_s, until=until, subject=tested
        )
    coverage.merge(acceptance.totals.coverage)
    canary_part = _canary()
    known = KnownFailures(project, subject, store, ledger, coverage, until - seconds * SHARE_MIN, takes_over=True)
    checks = [canary_part]
    if shard.is_first:
        checks.append(part_of(replay_corpus(known)))
    earlier_stores = [other for other in nightly_stores(nights) if other != store]
    of_earlier_nights = replay_stored(known, earlier_stores)
    if of_earlier_nights.lines:
        checks.append(part_of(of_earlier_nights))
    for options in (real, simulated):
        backends = {where.backend for _, where in options.campaigns}
        options.earlier = [failure for failure in known.reproduced if failure.where.backend in backends]
    if subject is None and (of_public_mesh := repeat_public_failures(known, earlier_stores)).lines:
        checks.append(part_of(of_public_mesh))

    sweeps = NightSweeps(store, first_seed, acceptance, coverage, until, seconds * SHARE_MIN, on_dask=bool(dask))
    sweeps.on_real_nodes(real, share=REAL_SHARE if simulated.campaigns else 1.0)
    if subject is None:
        public = plan_public_sweep(seconds, _backends(backend), jobs)
        public.options.shard = shard
        sweeps.of_public_mesh(public)
    with_laws = subject is None and shard.is_first
    if any(map(has_virtual_time, _backends(backend))):
        sweeps.in_simulator(simulated, with_laws=with_laws, earlier_examples=examples_in(earlier))
    elif with_laws:
        sweeps.leave_out_laws("they run beside the simulator, which this run did not use")
    parts = [*acceptance.parts, *checks, *sweeps.parts]
    add_checks(ledger, [canary_part, *(part for part in sweeps.parts if part.name == LAWS)])
    sweeps.add_to(ledger, seconds)
    if with_laws:
        add_laws(ledger, sweeps.properties)

    searches = sweeps.searches()
    seen_in = _seen_in(known, searches)
    for totals in searches:
        next_listed_seeds = next_listed_seeds | totals.next_listed_seeds
    untested = untested_failures(earlier[-1], store, acceptance.passed) if earlier else {}
    untested |= {failure.fingerprint: (failure.plan.campaign, failure.backend) for failure in known.untested}
    unproven = sorted(known.not_fixed - set(seen_in))
    figures = night_figures(store, sweeps.by_name, acceptance.totals, beside_simulator=sweeps.beside_simulator)
    load = sweeps.load()
    night = Night(
        name=store.name,
        subject=mesh,
        subject_file=file,
        next_seed=max([first_seed, *(totals.last_seed + 1 for totals in searches)]),
        next_listed_seeds=next_listed_seeds,
        failures=sorted(seen_in),
        seen_in=seen_in,
        untested={
            failure: place for failure, place in untested.items() if failure not in {*seen_in, *known.now_accepted}
        },
        not_fixed=unproven,
        parts=[*coverage_parts(coverage, ledger), *parts, *left_out],
        figures=figures.values,
        disturbed=figures.disturbed,
        load=load,
        commit=commit,
        runs=ledger.runs,
        commit_cost=_commit_cost() if subject is None and load.real_runs else None,
        properties=sweeps.properties,
        returned=returned_bugs(known),
        accepted=accepted_lines(ledger),
        now_accepted=sorted(known.now_accepted - set(seen_in)),
    )
    night = add_night(night, ledger, nights, earlier)
    recording.end(ledger, coverage, [*real.campaigns, *simulated.campaigns], night=msgspec.to_builtins(night))
    return store, night


def _seen_in(known: KnownFailures, searches: list[SweepTotals]) -> dict[str, tuple[str, str]]:
    """Return the campaign and the backend of each failure.  One that was not shrunk is named by its anomaly."""
    earlier = [*(again.stored for again in known.reproduced), *known.reproduced_by_corpus]
    seen_in = {stored.fingerprint: (stored.plan.campaign, stored.backend) for stored in earlier}
    for totals in searches:
        seen_in |= totals.failures
        for run in totals.kept_whole.values():
            with suppress(BadInput):
                whole = read_failure(Path(run))
                seen_in.setdefault(whole.fingerprint, (whole.plan.campaign, whole.backend))
    return seen_in


def coverage_parts(coverage: Coverage, ledger: Ledger) -> list[Part]:
    """Return what the night has tested, and what it has left out."""
    tested, *others = coverage.findings()
    if left_out := coverage.left_out(omissions_of(ledger), hint=False):
        others.append(left_out)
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


def _backends(only: str | None) -> list[str]:
    return list(BACKENDS) if only is None else [only]


def _choose_campaigns(
    project: Project,
    subject: Path | None,
    coverage: Coverage,
    *,
    jobs: int | None,
    dask: str | None = None,
    only: str | None = None,
) -> NightCampaigns:
    """`coverage` gets the campaigns that can run on no backend.  Raises BadInput if the backend `only` is missing."""
    own = list(project.own_campaigns().values())
    everything = [*own, *bundled().values()]
    of_reference = [*own, *_real_campaigns_of_reference(only)]
    obstacles: dict[bool, dict[str, str]] = {True: {}, False: {}}  # for the simulator, and for real nodes
    real: list[tuple[Campaign, RunTarget]] = []
    simulated: list[tuple[Campaign, RunTarget]] = []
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
        paths = without_redundant(everything, backend) if kind.virtual_time or subject is not None else of_reference
        found, others = campaigns_to_sweep(paths, where, dask)
        (simulated if kind.virtual_time else real).extend(found)
        if found and dask is None:  # else the first run would decide, whose transport may lack some faults
            coverage.allow(backend, fault_support(where))
        if others and not found:
            left_out.append(Part(backend, None, f"left out: {min((reason for _, reason in others), key=len)}"))
        for name, reason in others:
            coverage.skip(name, where, reason)
            obstacles[kind.virtual_time].setdefault(name, reason)
    for campaign, _ in (*real, *simulated):
        coverage.skipped.pop(campaign.name, None)
    already_run = (ACCEPTANCE,) if claims_more_than_convergence(read_subject(subject)) else ()
    return NightCampaigns(
        SweepOptions(real, jobs, dask=dask, must_test_claims=True, obstacles=obstacles[False], already_run=already_run),
        SweepOptions(simulated, jobs, dask=dask, with_large=True, must_test_claims=True, obstacles=obstacles[True]),
        left_out,
    )


def _real_campaigns_of_reference(only: str | None) -> list[Path]:
    """Without the simulator, real nodes must also test each claim."""
    of_claims = [run for claim in claims_of(REFERENCE) for run in claim.runs] if only is not None else []
    return [campaign_file(Path(name)) for name in dict.fromkeys((*REAL, *of_claims))]


def _canary() -> Part:
    """Run the canary in a process that can be ended."""
    pool = Pool(1)
    try:
        return pool.submit(_find_canary).result(CANARY_S)
    except TimeoutError:
        return Part("canary", False, f"the self-test did not end in {CANARY_S:g} s")
    except BrokenExecutor:
        return Part("canary", False, "the process of the self-test died")
    finally:
        end_pools([pool], CLEAN_UP_S)


def _find_canary() -> Part:
    """Check that the bug of a small mesh is found."""
    anomalies = canary.found()
    if not anomalies:
        return Part("canary", False, "the harness's planted bug was NOT found: all runs passed")
    return Part("canary", True, f"a self-test has passed: the harness's planted bug was found, as {anomalies[0]}")
