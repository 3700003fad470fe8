"""What `run` and `replay` have in common: one plan is run and stored, and its result is printed."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from pathlib import Path

from checkers.history import History
from checkers.verdict import Verdict
from harness.explain import probes
from harness.explain.program_log import exception_lines
from harness.explain.remedy import remedy_lines
from harness.explain.render import failing_anomalies, fitted_lines, outcome_line, verdict_lines
from harness.explain.schedule import size
from harness.explain.summary import run_record, summary_lines, tested_lines
from harness.explain.ticks_table import print_ticks
from harness.fit.fit import RunTarget
from harness.fit.runnable.obstacles import plan_obstacles
from harness.plan.plan import Plan
from harness.run.execution import Result, execute
from harness.run.records.packed import PACK
from harness.run.records.store import RunDirectory
from harness.run.target import is_replayable
from harness.shrink.smallest import SMALLEST, Smallest, knhk
from harness.support.errors import EXIT_BAD_INPUT, EXIT_INVALID, EXIT_UNKNOWN, EXIT_VALID
from harness.support.output import record, say
from harness.support.progress import share_of


def is_skipped(plan: Plan, where: RunTarget) -> bool:
    """Return whether the plan cannot run there, and print the reasons."""
    needed = plan_obstacles(plan, where.backend, where.subject)
    if needed:
        say(f"skipped: {'; '.join(needed)}")
        result = {"validity": "unknown", "as_expected": False, "lacking": needed}
        record({"campaign": plan.campaign, "seed": plan.seed, **result})
    return bool(needed)


def run_in_store(plan: Plan, where: RunTarget, store: Path, *, repeat: bool = True) -> Result:
    directory = RunDirectory.in_store(store, plan.campaign, plan.seed)
    with share_of(plan.campaign) as tell:
        return execute(
            plan, backend=where.backend, subject=where.subject, directory=directory, progress=tell, repeat=repeat
        )


def print_result(outcome: Result, *, verbose: bool, remarks: Sequence[str] = ()) -> None:
    """Print the verdict, the `remarks` about it, and where the run is stored."""
    say(outcome_line(outcome))
    print_verdict(outcome.history, outcome.verdict, verbose=verbose)
    for line in remarks:
        say(line)
    if outcome.trace_hash is not None:
        say(f"trace hash: {outcome.trace_hash}")
    if outcome.drift is not None:
        say(outcome.drift.line())
    say(f"run: {outcome.path}")
    if outcome.unstored is not None:
        say(f"not stored: {outcome.unstored}", file=sys.stderr)
    if not outcome.as_expected and outcome.path is not None and is_replayable(outcome.path):
        say(f"more: {knhk('show', outcome.path)}", *pack_lines(outcome.path, outcome.verdict))


def pack_lines(run: Path, verdict: Verdict) -> list[str]:
    """Return the command that packs a failure; nothing if there is none, or if it is packed."""
    if not failing_anomalies(verdict) or not is_replayable(run) or (run / PACK).exists() or is_of_probe(run):
        return []
    return [f"for a bug report: {knhk('pack', run)}"]


def print_verdict(history: History, verdict: Verdict, *, verbose: bool, all_figures: bool = False) -> None:
    if verbose or all_figures:
        head, *counters = verdict_lines(verdict, all_figures=all_figures)
        fitted = fitted_lines(history.header.plan.get("fitted", ()))
        say(
            *fitted, head, *tested_lines(history, verdict), *counters, *exception_lines(history), *remedy_lines(verdict)
        )
    else:
        say(*summary_lines(history, verdict))
    print_ticks(verdict)


def record_result(outcome: Result, found: Smallest | None, **more: object) -> None:
    """Print the record of `--json`.  `found` is the smallest schedule of the failure."""
    smallest = found and {
        "anomaly": found.target,
        "steps": size(found.outcome.plan),
        "finished": found.finished,
        "run": found.path,
    }
    result = {"as_expected": outcome.as_expected, "trace_hash": outcome.trace_hash, "fitted": outcome.plan.fitted}
    record(
        {**run_record(outcome.history, outcome.verdict), **result, **more, "run": outcome.path, "smallest": smallest}
    )


def exit_code(outcome: Result) -> int:
    if outcome.as_expected:
        return EXIT_VALID if outcome.unstored is None else EXIT_BAD_INPUT
    return EXIT_UNKNOWN if outcome.verdict.validity == "unknown" else EXIT_INVALID


def is_of_probe(run: Path) -> bool:
    """Whether `run` is a probe of `check-subject`, or the smallest schedule of a probe."""
    run = run.resolve()
    return probes.is_probe(run.parent if run.name == SMALLEST else run)
