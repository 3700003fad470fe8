"""The first page of the report: each distinct failure, then how often each campaign has passed on each backend."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

import msgspec

from harness.explain.schedule import folded
from harness.nightly.night_facts import full_machine
from harness.nightly.record import Part, ReturnedBug
from harness.report.claims import claims_section
from harness.report.html import SIGNS, Markup, asset, command, data, joined, lines, page, table, tag, validity
from harness.report.latency import campaigns_section
from harness.report.measurements_section import measurements_section
from harness.report.nights import LEGEND, TRENDS_SHOWN, Compared, Trend, by_urgency, part_line, sign
from harness.report.overview import (
    Failure,
    Overview,
    RunEntry,
    Tally,
    count,
    duration,
    headline,
    number,
    page_of,
    repeated,
    seen,
    subjects_line,
    tonight,
    untested_rows,
)
from harness.report.stored import STOPPED_EARLY


def index_page(overview: Overview) -> str:
    night, sweep = overview.night, overview.sweep
    charts = night is not None and len(night.times) > 1
    subjects = overview.subjects
    warning = full_machine(night.load) if night is not None else ""
    return page(
        headline(overview),
        tag("h1", headline(overview)),
        tag("p", subjects_line(overview), class_="soft"),
        tag("p", warning, class_="caution") if warning else None,
        *(_returned(bug, overview) for bug in (night.returned if night is not None else ())),
        *(tag("p", reason, class_="finding") for reason in (night.reasons if night is not None else ())),
        *(tag("p", reason, class_="finding") for reason in (sweep.reasons if sweep is not None else ())),
        *(_failure(one, subjects[one.subject.identity], night) for one in overview.failures),
        *(tag("p", line, class_="caution") for line in overview.accepted),
        *(tag("p", validity("unknown"), f": {one}", class_="finding") for one in overview.unreadable),
        *claims_section(overview.claims, "Claims" if sweep is None or sweep.is_joined else "Claims in the last sweep"),
        *measurements_section(overview.measurements, overview.ticks, night.commit_cost if night is not None else None),
        *(_parts(night) if night is not None else ()),
        *_untested(overview),
        *_repeated_tries(overview),
        *(_trends(night) if night is not None else ()),
        *campaigns_section(overview.latencies, subjects),
        tag("h2", "Campaigns"),
        table(
            ["subject", "campaign", "backend", "verdicts", "runs", "seeds", "virtual time"],
            [[subjects[one.subject.identity], *_tally(one)] for one in overview.campaigns],
            numbers=3,
        ),
        tag("details", tag("summary", count(len(overview.runs), "stored run")), _runs(overview.runs, subjects)),
        scripts=("uPlot.iife.min.js", "trends.js") if charts else (),
        styles=("uPlot.min.css",) if charts else (),
    )


def _returned(bug: ReturnedBug, overview: Overview) -> Markup:
    page = page_of(bug, overview)
    title = tag("a", bug.bug, href=page) if page else bug.bug
    return tag(
        "article",
        tag("h2", validity("invalid"), " A known bug has returned: ", title),
        tag("p", f"Its run: {bug.run}"),
        command(bug.command),
    )


def _parts(night: Compared) -> Iterator[Markup]:
    """The result of each part of the night, and the failures of the night before that this night has not seen."""
    parts, skipped = by_urgency(night.parts)
    yield tag("h2", "What ran")
    yield table(["part", "result"], map(_part, parts))
    yield tag("p", LEGEND, class_="soft")
    if skipped:
        reasons = tag("ul", *(tag("li", part_line(part)) for part in skipped))
        yield tag("details", tag("summary", f"Skipped campaigns, for {count(len(skipped), 'reason')}"), reasons)
    if night.gone:
        yield tag("h2", "Not seen in this run")
        yield tag("ul", *(tag("li", f"{folded(name)}: ", tag("strong", when)) for name, when in night.gone.items()))


def _part(part: Part) -> list[str]:
    color = {True: "unknown" if part.partial else "valid", False: "invalid", None: "soft"}[part.ok]
    if not part.said:  # a sentence without a topic, such as a line of a traceback
        return [tag("span", sign(part), class_=color), part.name]
    result = part.said
    if part.details:
        result = tag("a", part.said, href=f"../{part.details}")
    elif part.reasons:
        result = tag("details", tag("summary", part.said), tag("ul", *(tag("li", line) for line in part.reasons)))
    return [tag("span", f"{sign(part)} {part.name}", class_=color), result]


def _trends(night: Compared) -> Iterator[Markup]:
    shown, others = night.trends[:TRENDS_SHOWN], night.trends[TRENDS_SHOWN:]
    yield tag("h2", "Trends")
    charted = [trend for trend in shown if any(value is not None for value in trend.values)]
    if len(night.times) > 1:
        yield tag(
            "div",
            *(tag("section", tag("h3", one.name), tag("div")) for one in charted),
            id="trends",
            class_="charts",
        )
        yield data("nights", {"times": night.times, "trends": msgspec.to_builtins(charted)})
        yield Markup(f"<!-- uPlot: {asset('uPlot.LICENSE')} -->")
    yield _trend_table(shown)
    if others:
        yield tag("details", tag("summary", count(len(others), "more trend")), _trend_table(others))


def _trend_table(trends: Iterable[Trend]) -> Markup:
    rows = [[trend.name, tonight(trend), number(trend.before)] for trend in trends]
    return table(["figure", "this run", "median before"], rows, numbers=2)


def _untested(overview: Overview) -> Iterator[Markup]:
    rows = untested_rows(overview)
    if rows or overview.left_out:
        yield tag("h2", "Not tested")
    if rows:
        yield table(["subject", "what", "campaigns"], rows)
    for subject, reasons in overview.left_out.items():
        title = tag("summary", f"Faults and campaigns that the last search of {subject} left out")
        yield tag("details", title, tag("ul", *(tag("li", reason) for reason in reasons)))


def _repeated_tries(overview: Overview) -> Iterator[Markup]:
    tries = [run for run in overview.runs if run.retried is not None]
    if tries:
        yield tag("h2", f"Retries: {len(tries)}")
        yield _runs(tries, overview.subjects)


def _failure(one: Failure, subject: str, night: Compared | None) -> Markup:
    if one.not_compared:
        return _not_compared(one, subject)
    newest = max(one.runs, key=lambda run: run.when)
    campaigns = ", ".join(dict.fromkeys(run.campaign for run in one.runs))
    runs = len(one.runs) + one.alike
    when = f" at {newest.when}" if newest.when != "unknown" else ""
    times = "once" if runs == 1 else f"{runs} times since {min(run.when for run in one.runs)}"
    return tag(
        "article",
        tag(
            "h2",
            validity(one.validity),
            " ",
            tag("a", f"{one.name} in {campaigns}", href=newest.page),
            seen(one, night),
        ),
        tag("p", one.message),
        lines(one.schedule) if one.schedule else None,
        tag("p", STOPPED_EARLY, class_="soft") if one.shrinking_stopped else None,
        command(one.repeat),
        tag("p", f"Subject: {subject}. Seen {times}; last stored on {newest.backend}{when}", class_="soft"),
    )


def _not_compared(one: Failure, subject: str) -> Markup:
    links = (
        tag("li", tag("a", f"{run.campaign}, seed {run.seed}", href=run.page), f": {run.folder}") for run in one.runs
    )
    return tag(
        "article",
        tag("h2", validity(one.validity), f" {one.name} in {count(len(one.runs), 'more run')}{seen(one, None)}"),
        tag(
            "p",
            "These runs were not shrunk to the end, so each may show a further bug. A later sweep goes on with them.",
        ),
        tag("ul", *links),
        tag("p", f"Subject: {subject}", class_="soft"),
    )


def _tally(one: Tally) -> list[str]:
    failed = one.runs - one.passed - one.unknown - one.retried - one.accepted
    counts = {
        "failed": failed,
        "unknown": one.unknown,
        "accepted": one.accepted,
        "retried": one.retried,
        "passed": one.passed,
    }
    words = ", ".join(f"{runs} {outcome}" for outcome, runs in counts.items() if runs)
    color = "invalid" if failed else "valid" if one.passed == one.runs else "unknown"
    passed = tag("span", f"{SIGNS[color]} {words}", class_=color)
    return [one.campaign, one.backend, passed, str(one.judged), str(one.seeds), duration(one.virtual_s)]


def _runs(runs: Iterable[RunEntry], subjects: dict[tuple[str, str], str]) -> Markup:
    rows = [
        [
            tag("a", f"{one.campaign}, seed {one.seed}", href=one.page),
            subjects[one.subject.identity],
            joined(
                validity(one.validity),
                ", as expected" if one.as_expected and one.validity != "valid" else "",
                f"; {repeated(one.retried)}" if one.retried is not None else None,
                f"; skipped, because {one.skipped}" if one.skipped else None,
                f"; accepted in {one.accepted}" if one.accepted else None,
            ),
            one.backend,
            one.when,
        ]
        for one in runs
    ]
    return table(["run", "subject", "verdict", "backend", "began"], rows)
