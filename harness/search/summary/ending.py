"""Builds the last lines that `knhk sweep` and `knhk campaigns` print.

`ending_lines` returns them in this order:

1. The result, which is passed, failed or unknown, with its reasons, and the state of the known bugs.
2. The state of each claim of the subject.
3. What was tested.
4. Problems of the search itself, such as failures that it had no time to shrink.
5. Advice on how to test more.
6. The *omissions*: what was skipped or retried.  They are one line of counts, unless the user has given --verbose.

The nightly run, `knhk join` and the pytest plugin reuse single parts.  The *opening* that some lines mention is the
first part of a timed sweep, which has a short run for each claim.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from pathlib import Path

from checkers.words import counted
from harness.fit.runnable.improvements import Improvement
from harness.outcome.conclusion import conclude
from harness.outcome.ledger import Ledger
from harness.outcome.words import accepted_lines, claim_lines, reason_lines, result_line
from harness.search.summary.coverage import Omission, abbreviate_names
from harness.search.summary.results import NO_RUN_ENDED, SEEDS_SHOWN, SweepTotals, reached_line
from harness.search.timed_sweep import for_option, runs_option
from harness.shrink.smallest import knhk, knhk_program

ADVICE_SHOWN = 2
"""The maximum number of suggestions that would let more campaigns run."""
NOT_COMPARED_SHOWN = 3
"""The maximum number of failed runs that are listed as "not compared yet" without --verbose."""
TIME_FACTOR_MAX = 10
"""The suggested sweep is at most this many times as long as this one, because a few runs allow no good estimate."""


def ending_lines(
    totals: SweepTotals, improvements: Sequence[Improvement], *, store: Path | None, verbose: bool
) -> list[str]:
    """Return the summary of a search.  It names whatever decides the exit code, even without `verbose`.

    `improvements` are changes to the setup that would test more.  With a `store`, the last line has the command that
    writes its report.
    """
    report_command = knhk("report", store) if store is not None else ""
    coverage = totals.coverage
    conclusion = conclude(totals.ledger)
    headline = result_line(totals.ledger, conclusion, distinct_failures=totals.distinct_failures)
    if conclusion.result == "passed" and totals.opening_left:
        headline += ", but the opening did not end"
    lines = [headline, *reason_lines(conclusion), *totals.known, *accepted_lines(totals.ledger)]
    if totals.ledger.accepted and totals.has_failure:
        accept = f"`{knhk_program()} keep RUN --accept REASON`"
        lines.append(f"the failed runs were not shown to be an accepted bug. If one of them is, add it with {accept}")
    lines += claim_lines(conclusion.claims)
    lines += [finding.line for finding in coverage.findings()]
    if conclusion.result == "passed" and totals.ledger.must_test_claims:
        lines.append(f"the most in one run: {totals.extent.words}")
    lines += problem_lines(totals)
    lines += shard_lines(totals.ledger)
    lines += _not_compared_lines(totals, verbose=verbose)
    lines += advice_lines(improvements, _advice_to_sweep_longer(totals))
    if verbose:
        lines += [*coverage.details(omissions(totals)), *_statistics_lines(totals)]
    elif left_out := coverage.left_out(omissions(totals), report=report_command):
        return [*lines, left_out.line]  # this line already has the report's command
    if report_command:
        lines.append(f"report: {report_command}")
    return lines


def shard_lines(ledger: Ledger) -> list[str]:
    """Return the reminder that one shard alone has no complete result, or nothing if the search is not sharded."""
    if not ledger.shard:
        return []
    return [
        f"this is only shard {ledger.shard}: `{knhk_program()} join` on all stores says whether each claim was tested"
    ]


def advice_lines(improvements: Sequence[Improvement], more_time: str = "") -> list[str]:
    """Return the section "to test more".  `more_time` is the advice to sweep for longer, if there is any.

    An improvement that enables no further campaign names a gap in the runs that were made, and is always shown.  Of
    the other suggestions, only the first ADVICE_SHOWN are.
    """
    gaps = []
    suggestions = [more_time] if more_time else []
    for advice, campaigns in improvements:
        if campaigns:
            suggestions.append(f"{advice}: at least {counted(len(campaigns), 'more campaign')} can then run")
        else:
            gaps.append(advice)
    shown = [*gaps, *suggestions[:ADVICE_SHOWN]]
    if not shown:
        return []
    return ["to test more:", *(f"  {line}" for line in shown)]


def omissions(totals: SweepTotals) -> list[Omission]:
    """Return `omissions_of` the ledger, and the batches that were abandoned or retried.  `Coverage` knows the rest."""
    result = omissions_of(totals.ledger)
    if totals.abandoned and not _unfinished_runs_are_a_problem(totals):
        result.append(Omission(counted(len(totals.abandoned), "unfinished run"), _unfinished_lines(totals)))
    if totals.retried_batches:
        line = f"batches retried, because their worker died: {totals.retried_batches}"
        result.append(Omission(f"the seeds of {counted(totals.retried_batches, 'dead worker')}", [line], retried=True))
    return result


def omissions_of(ledger: Ledger) -> list[Omission]:
    """Return the campaigns that the search did not get to, and the seeds that it has skipped."""
    result = []
    if not_reached := _campaigns_not_reached(ledger):
        if ledger.ended_by_failure:
            why = "that had not run before the failure"
        elif ledger.counts_runs:
            why = "that did not fit into the runs"
        else:
            why = "that did not fit into the time"
        line = f"campaigns {why}: {', '.join(not_reached)}"
        result.append(Omission(f"{counted(len(not_reached), 'campaign')} {why}", [line]))
    lines = []
    skipped_seeds = 0
    for name, campaign in ledger.campaigns.items():
        for rule, seeds in campaign.left_out.items():
            if rule != "time-over":  # those are reported as unfinished runs
                lines.append(f"left out {counted(seeds, 'seed')} of {name}: {campaign.details[rule]}")
                skipped_seeds += seeds
    if lines:
        result.append(Omission(counted(skipped_seeds, "skipped seed"), lines))
    return result


def problem_lines(totals: SweepTotals) -> Iterator[str]:
    """Yield the problems of the search itself: unused Dask workers, unshrunk failures, and runs without a verdict."""
    yield from totals.refused_workers[:SEEDS_SHOWN]
    if len(totals.refused_workers) > SEEDS_SHOWN:
        yield f"and {len(totals.refused_workers) - SEEDS_SHOWN} more workers were not used"
    for run in totals.unshrunk:
        yield f"failed, but not shrunk to the end: {run}"
        if anomaly := totals.unshrunk_anomalies.get(run):
            directory = totals.kept_whole.get(run)
            yield f"  {anomaly}: {knhk('show', Path(directory)) if directory else 'not stored'}"
    for seed in totals.not_started[:SEEDS_SHOWN]:
        yield f"left out, because its nodes did not start: {seed}"
    if _unfinished_runs_are_a_problem(totals):
        yield from _unfinished_lines(totals)
    if totals.abandoned and not totals.seeds:
        yield NO_RUN_ENDED


def not_compared_words(totals: SweepTotals) -> str:
    """Return a line that counts the failed runs which are not yet known to be duplicates of others, or ""."""
    if not totals.not_compared:
        return ""
    line = f"not compared yet: {counted(len(totals.not_compared), 'failed run')}, in which further bugs may be"
    if totals.beyond_limit:
        line += f"; {totals.beyond_limit} more did not fit into the store's limit"
    return line


def _not_compared_lines(totals: SweepTotals, *, verbose: bool) -> list[str]:
    if not totals.not_compared:
        return []
    runs = [f"  {name}: {directory or 'not stored'}" for name, directory in totals.not_compared.items()]
    if len(runs) > NOT_COMPARED_SHOWN and not verbose:
        runs[NOT_COMPARED_SHOWN:] = [f"  and {len(runs) - NOT_COMPARED_SHOWN} more, which the report lists"]
    return [not_compared_words(totals), *runs]


def _unfinished_runs_are_a_problem(totals: SweepTotals) -> bool:
    """Return whether the user will want the logs of unfinished runs.  Normally the time limit has just cut them off."""
    return totals.interrupted or bool(totals.lost) or not totals.seeds


def _unfinished_lines(totals: SweepTotals) -> list[str]:
    return [*(f"abandoned, because {totals.why_abandoned}: {job}" for job in totals.abandoned), *totals.unfinished]


def _statistics_lines(totals: SweepTotals) -> Iterator[str]:
    yield totals.state()
    if totals.opening_ended_s is not None:
        yield f"the opening ended after {totals.opening_ended_s:.0f} s"
    if totals.max_clusters > 1:
        yield f"clusters at once on one machine: up to {totals.max_clusters}"
    if totals.situations:
        yield reached_line(totals.situations)


def _campaigns_not_reached(ledger: Ledger) -> list[str]:
    """Return the runnable campaigns that had no run, unless the sweep was stopped, or is only one shard."""
    return [] if ledger.stopped or ledger.shard else ledger.unstarted_campaigns


def _advice_to_sweep_longer(totals: SweepTotals) -> str:
    """Return the advice to raise `--for` or `--runs`, or "" if that is not the user's next step."""
    if totals.ledger.stopped or totals.interrupted or totals.has_failure or totals.returned:
        return ""
    if not totals.seeds:  # without a run, there is nothing to base an estimate on
        return ""
    resource = "time" if totals.runs_asked is None else "runs"
    if totals.opening_left:
        missing = abbreviate_names(list(totals.opening_left))
        reason = f"the opening did not end, so {missing} had no run"
        return f"give it more {resource}, at least {totals.ledger.more_time}: {reason}"
    not_reached = _campaigns_not_reached(totals.ledger)
    if not not_reached:
        return ""
    campaigns_run = max(1, totals.campaigns - len(not_reached))
    factor = min(max(2.0, totals.campaigns / campaigns_run), TIME_FACTOR_MAX)
    if totals.runs_asked is None:
        option = for_option(totals.spent_before_s + factor * (totals.ended - totals.begun))
    else:
        option = runs_option(factor * totals.runs_asked)
    return f"give it more {resource}, such as {option}: {len(not_reached)} of {totals.campaigns} campaigns had no run"
