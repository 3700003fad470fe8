"""The commands that run many campaigns or seeds.  Each function returns the exit code."""

from __future__ import annotations

import sys
import time
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

import msgspec

from checkers.words import counted
from harness.backends.registry import has_virtual_time, obstacle_here, obstacle_unless_named
from harness.cli.commands import report
from harness.cli.junit_option import write_junit
from harness.cli.one_run import pack_lines
from harness.explain.campaign_words import campaign_lines
from harness.fit.fit import RunTarget
from harness.fit.runnable.improvements import Improvement, find_improvements
from harness.fit.runnable.obstacles import runnable_campaigns
from harness.outcome.conclusion import conclude
from harness.outcome.ledger import ExpectedClaim, Ledger
from harness.outcome.needed_claims import give_up_lines
from harness.outcome.testable import claims_of_named_campaigns, claims_to_test
from harness.outcome.words import reason_lines
from harness.plan.bundled import large
from harness.project import find_project
from harness.run.records.store import note_presented, read_verdict
from harness.search.distributed.search_record import SearchRecorder
from harness.search.other_backends import OtherBackends
from harness.search.scheduling.redundant_campaigns import without_redundant
from harness.search.scheduling.shard import UNSHARDED, Shard
from harness.search.search import search
from harness.search.summary.coverage import lines_by_reason
from harness.search.summary.ending import advice_lines, ending_lines, omissions, shard_lines
from harness.search.summary.results import SweepResult, SweepTotals, distinct
from harness.search.sweep import explain
from harness.search.timed_sweep import (
    KnownFailureScope,
    SweepOptions,
    campaigns_to_sweep,
    sweep_for,
)
from harness.search.work import CampaignProgress, Until, Work
from harness.shrink.smallest import AT_ONCE_S, rank_for_explaining, stored_lines
from harness.subjects.subject import read_subject
from harness.subjects.worker_advice import advice_on_workers
from harness.support.errors import EXIT_UNKNOWN, EXIT_VALID, BadInput
from harness.support.output import json_output, record, say


def sweep(
    paths: Sequence[Path],
    *,
    seeds: range,
    where: RunTarget,
    jobs: int,
    until_caught: bool,
    store: Path | None,
    as_json: bool,
    with_large: bool = False,
    verbose: bool = False,
    junit: Path | None = None,
    shard: Shard = UNSHARDED,
) -> int:
    """Run campaigns with many seeds and print the results.  `with_large` adds the large ones, with every tenth seed."""
    is_named = not with_large
    chosen = [(path, seeds) for path in paths]
    is_fast = has_virtual_time(where.backend) and where.subject.kind.large_campaigns
    if with_large and is_fast and (every_tenth := seeds[9::10]):
        chosen += [(path, every_tenth) for path in large().values()]
    campaigns: list[CampaignProgress] = []
    unreadable = None
    try:
        for path, its_seeds in chosen:
            campaigns.append(CampaignProgress.of(path, where, its_seeds, named=is_named, shard=shard))
    except BadInput as error:  # the campaigns before it still get their results
        unreadable = error
    work = Work(campaigns, jobs, store, inline=jobs == 1, announces_failures=True)
    work.totals.ledger.shard = shard.label
    recording = None
    if store is not None:
        asked = {"--seeds": f"{seeds[0]}-{seeds[-1]}", "the campaigns": _names(paths, is_named=is_named)}
        recording = SearchRecorder(store, where.subject, shard, backend=where.backend, options=asked)
    ledger = work.totals.ledger
    ledger.claims = claims_of_named_campaigns(where.subject) if is_named else _claims_of(campaigns, where)
    ledger.must_test_claims, ledger.more_time = not is_named, "more --seeds"
    ended: set[CampaignProgress] = set()
    printed = 0
    try:
        for progress in search(work, Until(failure_ends="campaign" if until_caught else "nothing")):
            ended.add(progress)
            while printed < len(campaigns) and campaigns[printed] in ended:  # scripts expect the order of the arguments
                _say_ended(campaigns[printed].result, printed + 1, len(campaigns), as_json=as_json)
                printed += 1
        if not is_named and unreadable is None and ledger.runs:
            on_other_backends = _test_on_other_backends(where, work, first_seed=seeds[0])
            for progress in on_other_backends:
                _say_ended(progress.result, 1, 1, as_json=as_json)
            campaigns += on_other_backends
        if not as_json:
            _shrink_distinct_failures(campaigns)
    except KeyboardInterrupt:
        work.totals.ledger.interrupted = True
        raise
    finally:  # Ctrl-C must not lose the results so far
        results = [progress.result for progress in campaigns if progress in ended or progress.result.seeds]
        if results and not as_json:
            # Without named campaigns, the summary only counts the skipped ones.
            better = [] if is_named else _improvements(paths, where, work.totals)
            _say_results(results, work, better, verbose=verbose, with_skipped=verbose or is_named)
        elif work.totals.unfinished:
            say(*work.totals.unfinished, file=sys.stderr)
    if unreadable is not None:
        raise unreadable
    if as_json:  # its lines are those of the campaigns, which do not show why a sweep without a failure is unknown
        say(*reason_lines(conclude(work.totals.ledger)), file=sys.stderr)
    if junit is not None or recording is not None:
        _note_schedules(campaigns, work.totals.ledger)
    if recording is not None:
        recording.end(work.totals.ledger, work.totals.coverage, [(progress.campaign, where) for progress in campaigns])
    _write_junit(junit, work.totals, where)
    return work.totals.exit_code


def _test_on_other_backends(where: RunTarget, work: Work, *, first_seed: int) -> list[CampaignProgress]:
    """Test the claims that the backend of `work` could not test, and return the campaigns that ran for that."""
    ran: list[CampaignProgress] = []

    def run(campaigns: Sequence[CampaignProgress]) -> None:
        ran.extend(search(Work(campaigns, 1, work.store, work.totals, announces_failures=True), Until()))

    OtherBackends(where, work.totals.ledger, first_seed, run).test_claims()
    return list(dict.fromkeys(ran))


def _names(paths: Sequence[Path], *, is_named: bool) -> str:
    return ", ".join(path.stem for path in paths) if is_named else "all"


def _claims_of(campaigns: Sequence[CampaignProgress], where: RunTarget) -> dict[str, ExpectedClaim]:
    obstacles = {progress.campaign.name: "; ".join(progress.result.lacking) for progress in campaigns}
    runnable = {progress.campaign.name: progress.campaign for progress in campaigns if not progress.result.lacking}
    return claims_to_test(where, runnable, {name: reason for name, reason in obstacles.items() if reason})


def _note_schedules(campaigns: Sequence[CampaignProgress], ledger: Ledger) -> None:
    for progress in campaigns:
        if run := progress.result.shown:
            schedule = progress.result.smallest or explain(progress.path, run, progress.where, shrink_s=0)
            ledger.explanations[progress.name] = schedule


def _write_junit(path: Path | None, totals: SweepTotals, where: RunTarget) -> None:
    write_junit(path, totals.ledger, subject=where.subject.name, seconds=max(0.0, totals.ended - totals.begun))


def _shrink_distinct_failures(campaigns: Sequence[CampaignProgress]) -> None:
    failed = [(progress, run) for progress in campaigns if (run := progress.result.shown)]
    for same_failures in distinct(failed):
        progress, run = same_failures[0]
        progress.result.smallest = explain(progress.path, run, progress.where, AT_ONCE_S)


def _say_results(
    results: list[SweepResult], work: Work, better: Sequence[Improvement], *, verbose: bool, with_skipped: bool
) -> None:
    """Print the result, and then each campaign.  Failures come last, so that they stay on the screen."""
    say(*ending_lines(work.totals, better, store=work.store, verbose=verbose))
    if work.store is not None:
        work.totals.coverage.store(work.store, omissions(work.totals))
    results.sort(
        key=lambda result: (bool(result.seeds), result.has_failure, bool(result.unexpected), bool(result.smallest))
    )
    last_is_shrunk = bool(results[-1].smallest)
    for result in results:
        if with_skipped or not result.lacking:
            say(*result.lines(verbose=verbose, explained=bool(result.smallest) or not last_is_shrunk))


def _say_ended(result: SweepResult, number: int, total: int, *, as_json: bool) -> None:
    if as_json:
        with json_output():
            record(result)
    elif total > 1 and result.seeds:
        failed = f": {len(result.unexpected)} not as expected" if result.unexpected else ""
        say(f"[{number}/{total}] {result.campaign}{failed}", file=sys.stderr)
    if result.error:
        say(*result.error, file=sys.stderr)


def timed_sweep(
    paths: Sequence[Path],
    *,
    seconds: float,
    where: RunTarget,
    jobs: int | None,
    store: Path,
    dask: str | None,
    keep_all: bool,
    first_seed: int = 0,
    until_caught: bool = False,
    with_large: bool = False,
    verbose: bool = False,
    junit: Path | None = None,
    only_this_backend: bool = True,
    runs: int | None = None,
    shard: Shard = UNSHARDED,
) -> int:
    """Run new seeds of the campaigns until the time is over, or for `runs` seeds, and print the distinct failures.

    With `only_this_backend`, known failures that need other real nodes are not replayed.
    """
    begun = time.monotonic()
    is_plain = with_large  # no campaign was named
    asked = {"the campaigns": _names(paths, is_named=not is_plain), "--runs": runs or "none"}
    if runs is not None:
        asked["--seed"] = first_seed
    recording = SearchRecorder(store, where.subject, shard, backend=where.backend, options=asked)
    if is_plain:
        paths = without_redundant(paths, where.backend)
    chosen, others = campaigns_to_sweep(paths, where, dask)
    seconds = max(seconds - (time.monotonic() - begun), seconds / 2)  # fitting all campaigns takes seconds
    missing_backend = obstacle_here(where.backend, where.subject) if others and not chosen else None
    obstacles = {name: missing_backend or reason for name, reason in others}
    scope = KnownFailureScope(where.subject.file, where.backend if only_this_backend else None)
    totals = sweep_for(
        seconds,
        SweepOptions(
            chosen,
            jobs,
            dask=dask,
            with_large=with_large,
            must_test_claims=is_plain,
            obstacles=obstacles,
            named=not is_plain,
            home=where if is_plain else None,
            runs=runs,
            shard=shard,
        ),
        store=store,
        first_seed=first_seed,
        keep_all=keep_all,
        until_caught=until_caught,
        known_failure_scope=scope if is_plain else None,
    )
    for name, reason in obstacles.items():
        totals.coverage.skip(name, where, reason)
    totals.coverage.named = not is_plain
    totals.coverage.store(store, omissions(totals))
    recording.end(totals.ledger, totals.coverage, chosen)
    better = _improvements(paths, where, totals) if is_plain else []
    say(*ending_lines(totals, better, store=store, verbose=verbose))
    if not is_plain and all(campaign.is_bundled for campaign, _ in chosen):
        broken = [name for name, evidence in totals.ledger.evidence.items() if evidence.broken]
        for line in give_up_lines(where.subject, broken):
            say(line)
    failed_runs = [*totals.returned, *totals.kept.values(), *totals.kept_whole.values()]
    smallest_first = sorted(failed_runs, key=rank_for_explaining)
    if smallest_first:
        note_presented(store, Path(smallest_first[0]))
    elif totals.exit_code == EXIT_VALID:
        note_presented(store, None)
    for kept in smallest_first if verbose else smallest_first[:1]:
        with suppress(BadInput):  # a full disk may have lost the verdict
            for line in pack_lines(Path(kept), read_verdict(Path(kept))):
                say(line)
        say("", *stored_lines(Path(kept), where))
    names = ("seeds", "passed", "virtual_s", "unshrunk", "unreached", "lost", "abandoned", "errors", "interrupted")
    figures = {name: getattr(totals, name) for name in (*names, "opening_left", "not_started")}
    conclusion = conclude(totals.ledger)
    figures |= {"result": conclusion.result, "reasons": conclusion.reasons, "claims": conclusion.claims}
    figures |= {"not_compared": totals.not_compared, "returned": totals.returned, "accepted": totals.ledger.accepted}
    record({**figures, "failures": totals.kept, "coverage": totals.coverage})
    if totals.unstored is not None:
        say(f"not stored: {totals.unstored}", file=sys.stderr)
    _write_junit(junit, totals, where)
    if totals.interrupted and runs is None:
        say("interrupted; the same command goes on with the next seeds")
    return totals.exit_code


def _improvements(paths: Sequence[Path], where: RunTarget, totals: SweepTotals) -> list[Improvement]:
    """A user who has a failure to look at needs no advice."""
    if totals.exit_code != EXIT_VALID:
        return []
    subject = where.subject
    advice = list(totals.coverage.protocols.advice(subject))
    if subject.file is not None:
        advice += advice_on_workers(subject.roles, subject.file.name)
    skipped = [path for path in paths if path.stem in totals.coverage.skipped]
    return [*(Improvement(line, []) for line in advice), *find_improvements(skipped, where)]


def campaigns(
    *,
    real: str | None,
    seed: int,
    store: Path,
    names: Sequence[Path] = (),
    subject: Path | None = None,
    seconds: float | None = None,
    verbose: bool = False,
) -> int:
    """Run the campaigns in `names`, or all, once in the simulator, and write the report of `store`.

    `real` names campaigns that also run on local processes, separated by commas.  The default is those of REAL that are
    among the campaigns.  A server, and a subject that the simulator cannot run, has all on local processes.
    """
    from harness.search.all_campaigns import REAL, run_all

    project = find_project()
    simulated = [project.campaign_file(name) for name in names] or project.campaigns()
    on_processes = [path for path in simulated if path.stem in REAL]
    if obstacle_unless_named("sim", read_subject(subject)) is not None:
        simulated, on_processes = [], simulated
    if real is not None:
        on_processes = [project.campaign_file(Path(name)) for name in real.split(",") if name]
    code = run_all(
        simulated,
        on_processes,
        seed=seed,
        store=store,
        subject=subject,
        seconds=seconds,
        verbose=verbose,
        named=bool(names),
    )
    try:
        report(store)
    except BadInput as error:
        say(f"no report: {error}", file=sys.stderr)
    return code


def nightly(
    *,
    seconds: float,
    subject: Path | None,
    nights: Path,
    jobs: int | None,
    dask: str | None = None,
    backend: str | None = None,
    verbose: bool = False,
    junit: Path | None = None,
    first_seed: int = 0,
    shard: Shard = UNSHARDED,
) -> int:
    """Search for failures for a time, and write a report that compares the night with earlier ones.

    Return the exit code of its conclusion, which is 0 if the night is green.
    """
    from harness.nightly.night import run_night
    from harness.nightly.night_words import NIGHT_WORDS, night_lines

    begun = time.monotonic()
    ledger = Ledger()
    store, night = run_night(
        nights,
        seconds=seconds,
        subject=subject,
        jobs=jobs,
        dask=dask,
        backend=backend,
        ledger=ledger,
        first_seed=first_seed,
        shard=shard,
    )
    say(*night_lines(night, store, verbose=verbose), *shard_lines(ledger))
    say(f"the nightly run is {NIGHT_WORDS[night.result]}")
    record({**msgspec.structs.asdict(night), "red": night.red, "result": night.result, "store": store})
    try:
        write_junit(junit, ledger, subject=night.subject, seconds=time.monotonic() - begun)
    finally:  # neither file must be lost because the other cannot be written
        report(store)
    return conclude(ledger).exit_code


def list_campaigns(*, where: RunTarget, verbose: bool = False) -> int:
    """Print the campaigns that can run at `where`, and how more could.  Return 2 if none can run.

    The large campaigns are listed only for a subject whose sweeps have them.
    """
    has_large = has_virtual_time(where.backend) and where.subject.kind.large_campaigns
    paths = [*find_project().campaigns(), *(large().values() if has_large else ())]
    found, others = runnable_campaigns(paths, where)
    shown = campaign_lines([campaign for campaign, _ in found], where)
    reasons = dict(others)
    if verbose:
        shown += [f"{name:24} needs more: {needed}" for name, needed in others]
    elif not found and (obstacle := obstacle_here(where.backend, where.subject)):
        shown.append(f"no campaign can run here: {obstacle}")
    elif not found:
        shown += ["no campaign can run here:", *(f"  {line}" for line in lines_by_reason(reasons))]
    elif others:
        shown += ["", f"{counted(len(others), 'other campaign')} cannot run here; --verbose says why"]
        shown += advice_lines(find_improvements([path for path in paths if path.stem in reasons], where))
    say(*shown)
    return EXIT_VALID if found else EXIT_UNKNOWN
