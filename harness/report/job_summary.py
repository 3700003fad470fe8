"""summary.md, the job summary of a CI server.  It fits a screen: what has failed, the claims, and what ran.

The first page of the report has all the rest, so each list here ends after a few entries.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from checkers.words import clip
from harness.explain.schedule import folded
from harness.nightly.night_facts import full_machine
from harness.report.claims import claims_markdown
from harness.report.markdown import LINE_MAX, fenced, literal
from harness.report.nights import Compared, by_urgency, part_line, sign
from harness.report.overview import Failure, Overview, count, headline, seen, subjects_line
from harness.report.stored import STOPPED_EARLY

SUMMARY_BYTES_MAX = 1_000_000
"""GitHub takes a job summary of at most 1 MiB."""
LISTED_MAX = 3
SCHEDULE_LINES_MAX = 12
ACCEPTED_MAX = 600
MORE = "index.html in the report has all runs, campaigns and trends, and what was not tested."


def markdown(overview: Overview) -> str:
    lines = [f"## {literal(headline(overview))}", "", literal(subjects_line(overview)), ""]
    night = overview.night
    if night is not None:
        lines += [*_returned_bugs(night), *_warnings(night)]
    if overview.sweep is not None and overview.sweep.reasons:
        lines += [*_some(overview.sweep.reasons), ""]
    lines += _failures(overview)
    if overview.accepted:
        lines += [*(f"- {literal(line, width=ACCEPTED_MAX)}" for line in overview.accepted), ""]
    lines += claims_markdown(overview.claims)
    lines += _campaigns(overview) if night is None else _what_ran(night)
    lines += _some([f"unreadable: {line}" for line in overview.unreadable])
    ending = f"\n\n{MORE}\n"
    body = "\n".join(lines).encode()[: SUMMARY_BYTES_MAX - len(ending)]
    return body.decode(errors="ignore") + ending


def _returned_bugs(night: Compared) -> Iterator[str]:
    """The headline has named the first bug."""
    if not night.returned:
        return
    first, *others = night.returned
    yield from (f"The run of this bug is {literal(first.run)}. To reproduce it:", "", *fenced([first.command]), "")
    if others:
        yield from (*_some([f"also returned: {bug.bug}" for bug in others]), "")


def _warnings(night: Compared) -> Iterator[str]:
    if night.reasons:
        yield from (*_some(night.reasons), "")
    if warning := full_machine(night.load):
        yield from (f"**{warning}**", "")


def _failures(overview: Overview) -> Iterator[str]:
    """Explain the first failure, whose schedule is small.  Name the others."""
    if not overview.failures:
        return
    first, *others = overview.failures
    subject = overview.subjects[first.subject.identity]
    schedule = [clip(line, LINE_MAX) for line in first.schedule[:SCHEDULE_LINES_MAX]]
    if hidden := len(first.schedule) - len(schedule):
        schedule.append(f"... and {count(hidden, 'more line')}")
    yield from (f"### {literal(_title(first, overview))}", "", literal(f"{subject}: {first.message}"), "")
    yield from (*fenced([*schedule, first.repeat]), "")
    if first.shrinking_stopped:
        yield from (STOPPED_EARLY, "")
    if others:
        yield from (*_some([f"also {_title(failure, overview)}" for failure in others]), "")


def _title(failure: Failure, overview: Overview) -> str:
    of_subject = f" of {overview.subjects[failure.subject.identity]}" if len(overview.subjects) > 1 else ""
    return f"{failure.name} in {failure.runs[-1].campaign}{of_subject}{seen(failure, overview.night)}"


def _what_ran(night: Compared) -> Iterator[str]:
    """The parts that have failed or prove little, and those that count what was tested and what was not."""
    parts, _ = by_urgency(night.parts)
    failed = [part for part in parts if part.ok is False]
    counts = [part for part in parts if part.ok is not False and (part.name == "tested" or part.reasons)]
    partial = [part for part in parts if part.ok and part.partial]
    for group in (failed, counts, partial):
        yield from _some([f"{sign(part)} {part_line(part)}" for part in group])
    yield from _some([f"not seen tonight: {folded(name)}: {when}" for name, when in night.gone.items()])


def _campaigns(overview: Overview) -> Iterator[str]:
    for identity, subject in list(overview.subjects.items())[:LISTED_MAX]:
        tallies = [tally for tally in overview.campaigns if tally.subject.identity == identity]
        campaigns = count(len({tally.campaign for tally in tallies}), "campaign")
        passed, runs = sum(tally.passed for tally in tallies), sum(tally.judged for tally in tallies)
        line = f"{subject}: {passed} of {count(runs, 'run')} passed, in {campaigns}"
        if repeated := sum(tally.retried for tally in tallies):
            line += f"; retries: {repeated}"
        yield f"- {literal(line)}"


def _some(lines: Sequence[str]) -> list[str]:
    items = [f"- {literal(line)}" for line in lines[:LISTED_MAX]]
    if len(lines) > LISTED_MAX:
        items.append(f"- and {len(lines) - LISTED_MAX} more")
    return items
