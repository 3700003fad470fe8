"""One function for each command.  Each function returns the exit code.  `cli` has the options."""

from __future__ import annotations

import json
import os
import sys
from argparse import ArgumentParser
from collections import Counter
from collections.abc import Sequence
from functools import partial
from pathlib import Path

import msgspec

from checkers.history import History
from checkers.verdict import Verdict
from harness.backends.registry import BACKENDS, has_virtual_time
from harness.errors import EXIT_BAD_INPUT, EXIT_INTERRUPTED, EXIT_INVALID, EXIT_UNKNOWN, EXIT_VALID, BadInput
from harness.explain.render import failing_anomalies, fitted_lines, outcome_line, verdict_lines
from harness.explain.ticks_table import print_ticks
from harness.output import say
from harness.plan.bundled import campaign_file, large
from harness.plan.campaign import Transport, read_campaign
from harness.plan.plan import Plan
from harness.progress import share_of
from harness.project import find_project
from harness.run.execution import Result, execute, meets
from harness.run.fit import Where, lacking, plan_for, possible
from harness.run.store import HISTORY, VERDICT, RunDirectory, find, read_verdict
from harness.run.where import read_replay
from harness.search.coverage import Coverage
from harness.search.judge import Imports, expected, judge, judge_all, stored_history
from harness.search.smallest import AT_ONCE_S, SMALLEST, how_often, knhk, search_and_measure, smallest_lines
from harness.search.sweep import SweepResult, sweep_campaign
from harness.subject import read_subject


def run(path: Path, *, seed: int, where: Where, store: Path) -> int:
    """Run a campaign, store the run, and print the verdict."""
    path = find_project().campaign_file(path)
    plan = plan_for(read_campaign(path), seed, where, source=path.name)
    return _execute(plan, where=where, store=store)


def replay(path: Path, *, backend: str | None, subject: Path | None, store: Path) -> int:
    """Run a stored plan again.  Backend and subject are those of the stored run, unless the options name others."""
    plan, where, instead = read_replay(path, backend=backend, subject=subject)
    if instead is not None:
        say(instead)
    return _execute(plan, where=where, store=store)


def _execute(plan: Plan, *, where: Where, store: Path) -> int:
    needed, _ = lacking(plan, where.backend, where.subject)
    if needed:
        say(f"skipped: {'; '.join(needed)}")
        return EXIT_UNKNOWN
    directory = RunDirectory.in_store(store, plan.campaign, plan.seed)
    with share_of(plan.campaign) as tell:
        outcome = execute(plan, backend=where.backend, subject=where.subject, directory=directory, progress=tell)
    say(outcome_line(outcome), *fitted_lines(plan.fitted))
    if not outcome.as_expected:
        anomalies = failing_anomalies(outcome.verdict)
        for line in smallest_lines(plan, anomalies, where=where, beside=directory.path, budget_s=AT_ONCE_S):
            say(line)
    say(*verdict_lines(outcome.verdict))
    print_ticks(outcome.verdict)
    if outcome.trace_hash is not None:
        say(f"trace hash: {outcome.trace_hash}")
    if outcome.drift is not None:
        say(outcome.drift.line())
    say(f"run: {directory.path}")
    if outcome.unstored is not None:
        say(f"not stored: {outcome.unstored}", file=sys.stderr)
    return _exit_code(outcome)


def shrink(path: Path, *, budget_s: float, as_json: bool = False) -> int:
    """Search for the smallest schedule that shows what a stored run has found, and print it.

    Return 2 if there is none.  With `as_json`, print the schedule's size instead, and always return 0.
    """
    plan, where, _ = read_replay(path, backend=None, subject=None)
    stored = find(path, VERDICT)
    anomalies = failing_anomalies(read_verdict(stored))
    if not anomalies:
        raise BadInput(str(stored), "", "this run has found no anomaly")
    if as_json:
        found = search_and_measure(plan, anomalies, where=where, beside=stored.parent, budget_s=budget_s)
        say(json.dumps(msgspec.to_builtins(found)))
        return EXIT_VALID
    lines = smallest_lines(plan, anomalies, where=where, beside=stored.parent, budget_s=budget_s)
    if lines:
        say(*lines)
        return EXIT_VALID
    say(
        "no smallest schedule: the simulator cannot run this, or it does not show it there",
        how_often(plan, anomalies, where),
    )
    return EXIT_UNKNOWN


def _exit_code(outcome: Result) -> int:
    if outcome.as_expected:
        return EXIT_VALID if outcome.unstored is None else EXIT_BAD_INPUT
    return EXIT_UNKNOWN if outcome.verdict.validity == "unknown" else EXIT_INVALID


def check(path: Path, *, names: Sequence[str], all_figures: bool, imports: Imports = "project") -> int:
    """Judge a stored history again with the current checkers, or all histories below a directory."""
    if path.is_dir() and not (path / HISTORY).is_file():
        return _check_all(path, names, imports)
    history, verdict = _judged(find(path, HISTORY), names, imports)
    say(*verdict_lines(verdict, all_figures=all_figures))
    print_ticks(verdict)
    if names:  # the expected verdict is that of all checkers together
        return {"valid": EXIT_VALID, "invalid": EXIT_INVALID, "unknown": EXIT_UNKNOWN}[verdict.validity]
    expect = expected(history)
    if meets(expect, verdict):
        say("as expected")
        return EXIT_VALID
    say(f"expected {expect.validity}{': ' if expect.anomalies else ''}{', '.join(expect.anomalies)}")
    return EXIT_UNKNOWN if verdict.validity == "unknown" else EXIT_INVALID


def _judged(path: Path, names: Sequence[str] = (), imports: Imports = "none") -> tuple[History, Verdict]:
    history, verdict = judge(path, names, imports=imports)
    if history.torn is not None:
        say(f"note: {history.torn}")
    return history, verdict


def _check_all(store: Path, names: Sequence[str], imports: Imports) -> int:
    """Judge all histories below `store`.  Print those with an unexpected verdict, or with another one than before."""
    counts = Counter[str]()
    for one in judge_all(store, names, jobs=os.cpu_count() or 1, imports=imports):
        counts["as expected" if one.as_expected else one.validity] += 1
        if not one.as_expected or one.before not in (None, one.validity):
            say(one.line())
    say(", ".join([f"{counts.total()} histories", *(f"{count} {what}" for what, count in sorted(counts.items()))]))
    return EXIT_INVALID if counts["invalid"] + counts["valid"] else EXIT_UNKNOWN if counts["unknown"] else EXIT_VALID


def show(path: Path, *, event: int | None) -> int:
    """Explain what a run has found, by its smallest schedule if `path` is a directory that has one.

    With `event`, show the event in this line.
    """
    from harness.explain.show import event_lines, explanation

    whole = find(path, HISTORY)
    if event is not None:
        say(*event_lines(stored_history(whole), event))
        return EXIT_VALID
    small = path / SMALLEST / HISTORY
    shown = small if small.is_file() else whole
    history, verdict = _judged(shown)
    header = history.header
    say(f"{header.campaign} seed {header.seed}: {verdict.validity}")
    say(f"the campaign shows: {header.plan.get('shows', '-')}", "", *explanation(history, verdict), "")
    say(f"one event in full, by its line: {knhk('show', shown.parent)} --event LINE")
    say(f"repeat it: {knhk('replay', shown.parent)}")
    if shown != whole:
        say(f"the whole run: {knhk('show', whole)}")
    return EXIT_VALID


def init(directory: Path) -> int:
    """Write the files that a project needs to begin."""
    from harness.init import init

    return init(directory)


def keep(path: Path, bug: str) -> int:
    """Add the smallest schedule of a run to the corpus, with one sentence about its bug."""
    from harness.search.corpus import keep as add

    say(f"kept: {add(path, bug)}")
    return EXIT_VALID


def sweep(
    paths: Sequence[Path],
    *,
    seeds: range,
    where: Where,
    jobs: int,
    until_caught: bool,
    store: Path | None,
    as_json: bool,
    with_large: bool = False,
) -> int:
    """Run campaigns with many seeds and print the results.  `with_large` adds the large ones, with every tenth seed.

    Return 0 if every verdict was as expected, 2 if the others are all "unknown", else 1.  Also return 1 if a campaign
    never reached a situation that it requires, and 2 if all campaigns were skipped.  Return 64 if only the storing of a
    run failed.
    """
    coverage = Coverage()
    results: list[SweepResult] = []
    work = [(path, seeds) for path in paths]
    if with_large and has_virtual_time(where.backend) and (few := seeds[9::10]):
        work += [(path, few) for path in large().values()]
    try:
        for number, (path, some) in enumerate(work, start=1):
            result = sweep_campaign(
                path, seeds=some, where=where, jobs=jobs, until_caught=until_caught, store=store, coverage=coverage
            )
            results.append(result)
            if as_json:
                say(json.dumps(msgspec.to_builtins(result)))  # json.dumps writes ASCII, so `say` escapes nothing
            elif len(work) > 1 and result.seeds:
                failed = f": {len(result.unexpected)} not as expected" if result.unexpected else ""
                say(f"[{number}/{len(work)}] {result.campaign}{failed}", file=sys.stderr)
    finally:  # Ctrl-C or a bad campaign must not lose the results so far
        if results and not as_json:
            ordered = sorted(results, key=lambda result: (bool(result.seeds), bool(result.unexpected)))
            say(*coverage.lines(), *(line for result in ordered for line in result.lines()))
    failures = {seed.validity for result in results for seed in result.unexpected}
    if failures - {"unknown"} or any(result.unreached for result in results):
        return EXIT_INVALID
    if failures or not any(result.seeds for result in results):
        return EXIT_UNKNOWN
    return EXIT_BAD_INPUT if any(result.unstored for result in results) else EXIT_VALID


def timed_sweep(
    paths: Sequence[Path],
    *,
    seconds: float,
    where: Where,
    jobs: int | None,
    store: Path,
    dask: str | None,
    keep_all: bool,
    with_large: bool = False,
) -> int:
    """Run new seeds of the campaigns until the time is over, and print the distinct failures.

    Return 1 if there is a failure or a situation was never reached.  Return 2 if a part was lost or nothing could run,
    else 64 if a run could not be stored.  Return 130 after Ctrl-C.
    """
    from harness.search.all_campaigns import CORES_A_RUN
    from harness.search.timed_sweep import Lane, sweep_for

    if dask is not None and (keep_all or not has_virtual_time(where.backend)):
        raise BadInput("--dask", "", "works only in the simulator and without --keep-all: the store stays here")
    chosen, others = possible(paths, where)
    coverage = Coverage()
    for name, reason in others:
        coverage.skip(name, where, reason)
    if not chosen:
        say(*coverage.lines())
        return EXIT_UNKNOWN
    cores = os.cpu_count() or 1
    jobs = jobs or (cores if has_virtual_time(where.backend) else max(1, cores // CORES_A_RUN))
    swept = sweep_for(seconds, Lane(chosen, jobs, dask=dask, with_large=with_large), store=store, keep_all=keep_all)
    coverage.merge(swept.coverage)
    say(*coverage.lines())
    say(*swept.lines(), *(f"lost: {one}" for one in swept.lost), f"details: {knhk('report', store)}")
    if swept.unstored is not None:
        say(f"not stored: {swept.unstored}", file=sys.stderr)
    if swept.interrupted:
        say("interrupted; the same command goes on with the next seeds")
        return EXIT_INTERRUPTED
    if swept.failures or swept.unreached:
        return EXIT_INVALID
    if swept.lost or not swept.seeds:
        return EXIT_UNKNOWN
    return EXIT_VALID if swept.unstored is None else EXIT_BAD_INPUT


def campaigns(
    *, real: str | None, seed: int, store: Path, names: Sequence[Path] = (), subject: Path | None = None
) -> int:
    """Run the campaigns in `names`, or all, once in the simulator, and write the report of `store`.

    `real` names campaigns that also run on local processes, separated by commas.  The default is those of REAL that are
    among the campaigns.  A subject that the simulator cannot run has all campaigns on local processes.
    """
    from harness.search.all_campaigns import REAL, run_all

    project = find_project()
    simulated = [project.campaign_file(name) for name in names] or project.campaigns()
    on_processes = [path for path in simulated if path.stem in REAL]
    if BACKENDS["sim"].missing(read_subject(subject)) is not None:
        simulated, on_processes = [], simulated
    if real is not None:
        on_processes = [project.campaign_file(Path(name)) for name in real.split(",") if name]
    code = run_all(simulated, on_processes, seed=seed, store=store, subject=subject)
    try:
        report(store)
    except BadInput as error:
        say(f"no report: {error}", file=sys.stderr)
    return code


def nightly(*, seconds: float, subject: Path | None, nights: Path, bugs: Path, jobs: int) -> int:
    """Search for failures for a time, and write a report that compares the night with earlier ones.

    Return 0 if the night is green.
    """
    from harness.nightly.night import run_night

    store, night = run_night(nights, seconds=seconds, subject=subject, bugs=bugs, jobs=jobs)
    for part in night.parts:
        say(f"{part.name}: {part.said}")
    say(f"the night is {'red' if night.red else 'green'}")
    report(store)
    return EXIT_INVALID if night.red else EXIT_VALID


def report(store: Path) -> int:
    """Write the report of a store, and print the path of its first page."""
    from harness.report.write import write_report

    say(f"report: {write_report(store)}")
    return EXIT_VALID


def serve(store: Path, *, address: str, port: int) -> int:
    """Serve the report of a store until the command is interrupted."""
    from harness.report.serve import serve

    serve(store, address, port)
    return EXIT_VALID


def list_campaigns(*, where: Where) -> int:
    """Print the campaigns, first those that can run on this backend with this mesh.  Return 2 if none can."""
    found, others = possible(
        [*find_project().campaigns(), *(large().values() if has_virtual_time(where.backend) else ())], where
    )
    shown = [f"{one.name:24} {one.shows}" for one, _ in found]
    say(*shown, *(f"{name:24} needs more: {needed}" for name, needed in others))
    return EXIT_VALID if found else EXIT_UNKNOWN


def clean(*, everything: bool = False) -> int:
    """Remove what killed harnesses left on this machine and in its Docker engine.

    With `everything`, also remove what harnesses in other PID namespaces, on other machines or before the last boot
    have made.  Such a harness may still run.  Return 1 if a leftover could not be removed, and 2 if an expected Docker
    engine did not answer.
    """
    parts = [kind.clean(everything) for kind in BACKENDS.values()]
    removed = [line for part in parts for line in part.removed]
    stays = [line for part in parts for line in part.stays]
    elsewhere = [line for part in parts for line in part.elsewhere]
    missed = any(part.unseen and part.expected for part in parts)
    for line in removed:
        say(f"removed {line}")
    for line in stays:
        say(f"STAYS: {line}")
    for line in elsewhere:
        say(f"not removed, because its harness may still run elsewhere (clean --all removes it): {line}")
    for part in parts:
        for line in part.unseen:
            say(f"could not look for {line}", file=sys.stderr)
    if not (removed or stays or elsewhere or missed):
        say("nothing was left behind")
    if stays:
        return EXIT_INVALID
    return EXIT_UNKNOWN if missed else EXIT_VALID


def doctor() -> int:
    """Print what this machine can run.

    Return 2 if the simulator cannot run, or if DOCKER_HOST names an engine that cannot be used.
    """
    from harness.diagnose.doctor import examine, lines, ready_lines

    findings = []
    for finding in examine():
        findings.append(finding)
        say(*lines(finding))
    say(*ready_lines(findings))
    return EXIT_VALID if all(finding.ok for finding in findings if finding.needed) else EXIT_UNKNOWN


def completion(parser: ArgumentParser, shell: str) -> int:
    """Print the completion script for `shell`."""
    from harness.completion import script

    say(*script(parser, shell).splitlines())
    return EXIT_VALID


def check_subject(path: Path | None, *, transport: Transport | None) -> int:
    """Check that a mesh fulfils the node contract.  Return 1 if it does not, and 2 if this machine cannot check it."""
    from harness.diagnose.check_subject.check import check_subject as check

    return check(path, transport=transport)


def mutants(
    bugs: Path,
    *,
    names: Sequence[str],
    backend: str,
    seeds: int,
    false_alarm_seeds: int,
    jobs: int,
    campaign: Path | None = None,
) -> int:
    """Run the mesh with each planted bug in `names`, by default all, and then without bugs.

    Print which bugs the checkers found.
    """
    from harness.diagnose.mutants import run_mutants, run_real_mutants

    found = None if campaign is None else campaign_file(campaign)
    simulated, real = partial(run_mutants, jobs=jobs, campaign=found), partial(run_real_mutants, backend=backend)
    run = simulated if has_virtual_time(backend) else real
    return run(bugs, names=names, seeds=seeds, false_alarm_seeds=false_alarm_seeds)


def mutant_sizes(bugs: Path, *, names: Sequence[str], seeds: int, jobs: int) -> int:
    """Shrink a failed run of each planted bug, and print how small the schedules become."""
    from harness.diagnose.mutant_sizes import shrink_mutants

    return shrink_mutants(bugs, names=names, seeds=seeds, jobs=jobs)


def bench(names: Sequence[str]) -> int:
    """Run the measurements in `names` and print the results.  Without names, run all."""
    from harness.bench.run import BENCHES, run_benches

    unknown = [name for name in names if name not in BENCHES]
    if unknown:
        say(f'unknown bench "{unknown[0]}"; one of {", ".join(BENCHES)}')
        return EXIT_BAD_INPUT
    run_benches(names or list(BENCHES))
    return EXIT_VALID
