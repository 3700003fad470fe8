"""The last lines of a search: its result, its claims, what it has tested, how to test more, and what it left out."""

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
NOT_COMPARED_SHOWN = 3
TIME_FACTOR_MAX = 10
"""The proposed time is at most so many times that of this sweep, because a few runs say little about the pace."""


def ending_lines(
    totals: SweepTotals, improvements: Sequence[Improvement], *, store: Path | None, verbose: bool
) -> list[str]:
    """Return the ending.  Whatever decides the exit code is named even without `verbose`."""
    report = knhk("report", store) if store is not None else ""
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
    if conclusion.result == "passed" and totals.must_test_claims:
        lines.append(f"the most in one run: {totals.extent.words}")
    lines += problem_lines(totals)
    lines += shard_lines(totals.ledger)
    lines += _not_compared_lines(totals, verbose=verbose)
    lines += advice_lines(improvements, _more_time(totals))
    if verbose:
        lines += [*coverage.details(omissions(totals)), *_figures(totals)]
    elif left_out := coverage.left_out(omissions(totals), report=report):
        return [*lines, left_out.line]
    if report:
        lines.append(f"report: {report}")
    return lines


def shard_lines(ledger: Ledger) -> list[str]:
    if not ledger.shard:
        return []
    return [
        f"this is only shard {ledger.shard}: `{knhk_program()} join` on all stores says whether each claim was tested"
    ]


def advice_lines(improvements: Sequence[Improvement], more_time: str = "") -> list[str]:
    """An improvement without campaigns names a gap in the runs that were made, so it is always shown."""
    gaps = []
    others = [more_time] if more_time else []
    for advice, campaigns in improvements:
        if campaigns:
            others.append(f"{advice}: at least {counted(len(campaigns), 'more campaign')} can then run")
        else:
            gaps.append(advice)
    shown = [*gaps, *others[:ADVICE_SHOWN]]
    if not shown:
        return []
    return ["to test more:", *(f"  {line}" for line in shown)]


def omissions(totals: SweepTotals) -> list[Omission]:
    """Return what the search itself has left out.  Its coverage knows the rest."""
    found = omissions_of(totals.ledger)
    if totals.abandoned and not _shows_unfinished(totals):
        found.append(Omission(counted(len(totals.abandoned), "unfinished run"), _unfinished(totals)))
    if totals.retried_batches:
        line = f"batches retried, because their worker died: {totals.retried_batches}"
        found.append(Omission(f"the seeds of {counted(totals.retried_batches, 'dead worker')}", [line], repeated=True))
    return found


def omissions_of(ledger: Ledger) -> list[Omission]:
    """Return the campaigns that had no turn, and the seeds that rules have left out."""
    found = []
    if late := _without_time(ledger):
        why = "that did not fit into the runs" if ledger.counts_runs else "that did not fit into the time"
        if ledger.ended_by_failure:
            why = "that had no turn before the failure"
        found.append(Omission(f"{counted(len(late), 'campaign')} {why}", [f"campaigns {why}: {', '.join(late)}"]))
    lines, all_seeds = [], 0
    for name, campaign in ledger.campaigns.items():
        for rule, seeds in campaign.left_out.items():
            if rule != "time-over":
                lines.append(f"left out {counted(seeds, 'seed')} of {name}: {campaign.details[rule]}")
                all_seeds += seeds
    if lines:
        found.append(Omission(counted(all_seeds, "skipped seed"), lines))
    return found


def problem_lines(totals: SweepTotals) -> Iterator[str]:
    if len(refused := totals.refused_workers) > SEEDS_SHOWN:
        refused = [*refused[:SEEDS_SHOWN], f"and {len(refused) - SEEDS_SHOWN} more workers were not used"]
    yield from refused
    for run in totals.unshrunk:
        yield f"failed, but not shrunk to the end: {run}"
        if anomaly := totals.unshrunk_anomalies.get(run):
            directory = totals.kept_whole.get(run)
            yield f"  {anomaly}: {knhk('show', Path(directory)) if directory else 'not stored'}"
    yield from (f"left out, because its nodes did not start: {seed}" for seed in totals.not_started[:SEEDS_SHOWN])
    if _shows_unfinished(totals):
        yield from _unfinished(totals)
    if totals.abandoned and not totals.seeds:
        yield NO_RUN_ENDED


def not_compared_words(totals: SweepTotals) -> str:
    """Return "" if each failed run was compared with the others."""
    if not totals.not_compared:
        return ""
    words = f"not compared yet: {counted(len(totals.not_compared), 'failed run')}, in which further bugs may be"
    if totals.beyond_limit:
        words += f"; {totals.beyond_limit} more did not fit into the store's limit"
    return words


def _not_compared_lines(totals: SweepTotals, *, verbose: bool) -> list[str]:
    if not totals.not_compared:
        return []
    runs = [f"  {name}: {directory or 'not stored'}" for name, directory in totals.not_compared.items()]
    if len(runs) > NOT_COMPARED_SHOWN and not verbose:
        runs[NOT_COMPARED_SHOWN:] = [f"  and {len(runs) - NOT_COMPARED_SHOWN} more, which the report lists"]
    return [not_compared_words(totals), *runs]


def _shows_unfinished(totals: SweepTotals) -> bool:
    """Whether a user looks for the logs of these runs.  Otherwise the end of the time has only cut them short."""
    return totals.interrupted or bool(totals.lost) or not totals.seeds


def _unfinished(totals: SweepTotals) -> list[str]:
    return [*(f"abandoned, because {totals.why_abandoned}: {job}" for job in totals.abandoned), *totals.unfinished]


def _figures(totals: SweepTotals) -> Iterator[str]:
    yield totals.state()
    if totals.opening_ended_s is not None:
        yield f"the opening ended after {totals.opening_ended_s:.0f} s"
    if totals.max_clusters > 1:
        yield f"clusters at once on one machine: up to {totals.max_clusters}"
    if totals.situations:
        yield reached_line(totals.situations)


def _without_time(ledger: Ledger) -> list[str]:
    return [] if ledger.stopped or ledger.shard else ledger.unstarted_campaigns


def _more_time(totals: SweepTotals) -> str:
    """Return the advice to sweep for longer, or "".  Without a run, nothing shows the pace."""
    if totals.stopped or totals.interrupted or totals.has_failure or totals.returned or not totals.seeds:
        return ""
    more = "time" if totals.runs_asked is None else "runs"
    if totals.opening_left:
        missing = abbreviate_names(list(totals.opening_left))
        return (
            f"give it more {more}, at least {totals.ledger.more_time}: the opening did not end, so {missing} had no run"
        )
    late = _without_time(totals.ledger)
    if not late:
        return ""
    campaigns_run = max(1, totals.campaigns - len(late))
    factor = min(max(2.0, totals.campaigns / campaigns_run), TIME_FACTOR_MAX)
    longer = for_option(totals.spent_before_s + factor * (totals.ended - totals.begun))
    if totals.runs_asked is not None:
        longer = runs_option(factor * totals.runs_asked)
    return f"give it more {more}, such as {longer}: {len(late)} of {totals.campaigns} campaigns had no run"
