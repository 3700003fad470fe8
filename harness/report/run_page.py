"""The page of one run: first its smallest schedule, then what else the checkers found, then all measurements."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any
from urllib.parse import quote

from checkers.evidence.evidence import Evidence
from checkers.history import History
from checkers.names import NO_NAMES, NodeNames, names_in
from checkers.service import latency
from checkers.values import set_full
from checkers.verdict import Anomaly, CheckResult, Verdict
from harness.explain.figures import outcome_words
from harness.explain.program_log import exceptions_of, traceback_lines
from harness.explain.render import LOST, LOST_WRITE, is_repeated
from harness.explain.summary import hits_on_subject
from harness.explain.ticks_table import reservation
from harness.explain.undone_words import on_nodes, undone_by_fault
from harness.explain.untested import untested
from harness.report.charts import chart_data
from harness.report.cycle import finding
from harness.report.diagram import diagram
from harness.report.html import Markup, asset, command, data, lines, page, table, tag, validity
from harness.report.intervals import fault_spans, intervals
from harness.report.latency import run_section
from harness.report.latency_plot import latency_plot
from harness.report.log_section import between_the_events, way_of_the_job, whole_log
from harness.report.overview import count, repeated
from harness.report.stored import (
    STOPPED_EARLY,
    StoredRun,
    explaining_first,
    first_anomaly,
    unknown_notes,
)
from harness.report.ticks import ticks_of, ticks_section
from harness.run.records.figures import transport_of
from harness.run.records.log import log_lines
from harness.run.records.store import HISTORY, LOG, NODES, PLAN, VERDICT, read_messages
from harness.shrink.smallest import knhk
from harness.support.errors import BadInput

HERE = Path()
"""A run with this path is in no store, and its page lies beside its files, as in the folder of `pack`."""
EXAMPLES = 5
HIT_KEYS = ("bites", "bit", "of")
LOG_BYTES = 8_000
RELAYS = {"tcp": "Toxiproxy", "quic": "the UDP relay"}
POINTS_MIN = 5
"""Charts of fewer operations say nothing."""


def run_page(run: StoredRun) -> str:
    title = f"{run.plan.campaign}, seed {run.plan.seed}"
    expected = ", as expected" if run.as_expected and run.verdict.validity != "valid" else ""
    if not run.as_expected and run.plan.expect.validity != "valid":
        expected = f", but the campaign expects {', '.join(run.plan.expect.anomalies) or run.plan.expect.validity}"
    anomaly = first_anomaly(run)
    if anomaly is not None and anomaly.name in latency.CHECKER.anomalies:
        anomaly = None  # it is about the whole load, so the charts mark no requests, and begin with the whole run
    return page(
        f"{title}: {run.verdict.validity}{reservation(run.verdict)}",
        tag("nav", tag("a", "All runs", href="index.html")) if run.path != HERE else None,
        tag("h1", f"{title}: ", validity(run.verdict.validity), expected or reservation(run.verdict)),
        tag("p", tag("strong", "Claim under test: "), run.plan.shows) if run.plan.shows else None,
        *_circumstances(run),
        *_schedule(run),
        *_unknown(run),
        *_untested(run),
        *_anomalies(run),
        *_program(run),
        *(_charts(run.evidence, anomaly) if run.evidence is not None else ()),
        *(run_section(run.evidence) if run.evidence is not None else ()),
        *_checkers(run),
        *(_faults_and_versions(run.evidence, run.verdict) if run.evidence is not None else ()),
        *_files(run.path),
        scripts=("uPlot.iife.min.js", "charts.js") if run.evidence is not None else (),
        styles=("uPlot.min.css",),
    )


def _circumstances(run: StoredRun) -> Iterator[Markup]:
    name, file = run.subject.identity
    subject = f"{name} ({file})" if file else name
    when = f", {run.when}" if run.when != "unknown" else ""
    yield tag("p", f"Subject: {subject}. On {run.backend}{_links(run)}{when}", class_="soft")
    if run.retried is not None:
        yield tag("p", f"{repeated(run.retried).capitalize()}.")
    if run.plan.fitted:
        changes = tag("ul", *(tag("li", change) for change in run.plan.fitted))
        yield tag("details", tag("summary", "The campaign was fitted to the subject and the backend"), changes)


def _links(run: StoredRun) -> str:
    """Name the transport between the nodes, and the relay that brings about the faults of links."""
    transport = transport_of(run.plan, run.backend, run.subject) if run.evidence is not None else ""
    if not transport:
        return ""
    relay = f" through {RELAYS[transport]}" if run.plan.cluster.wiring == "relayed" else ""
    return f", over {transport.upper()}{relay}"


def _schedule(run: StoredRun) -> Iterator[Markup]:
    shown = run.smallest or run
    first = first_anomaly(shown)
    if first is None or shown.evidence is None:
        return
    yield tag("h2", "The smallest schedule that shows it" if run.is_shrunk else "The events that contradict each other")
    names = names_in(shown.evidence.header)
    yield finding(first, names)
    if first.name == "not-linearizable" and "calls" in first.data:
        yield intervals(first, fault_spans(shown.evidence), names)
    try:
        messages = read_messages(shown.path)
    except BadInput as error:  # the verdict does not depend on this file
        messages = None
        yield tag("p", f"No messages are drawn: {error}", class_="soft")
    if way := list(way_of_the_job(_history(shown.evidence), first, messages)):
        yield from way
        yield tag("h3", "The same by node")
    yield latency_plot(shown.evidence, first) or diagram(shown.evidence, first, messages)
    yield tag("p", "Reproduce it:")
    yield command(run.repeat)
    if run.schedule:
        yield tag("details", tag("summary", "The schedule in words"), lines(run.schedule))
    if run.shrinking_stopped:
        yield tag("p", STOPPED_EARLY)
    if not run.is_shrunk:
        yield tag("p", "Search for a smaller schedule:")
        yield command(knhk("shrink", run.path))
    yield from between_the_events(_history(shown.evidence), first, messages, _address(run.path, shown.path / LOG))


def _history(evidence: Evidence) -> History:
    return History(evidence.header, evidence.events)


def _program(run: StoredRun) -> Iterator[Markup]:
    """The exceptions and the log of the nodes' programs."""
    if run.evidence is not None and (raised := exceptions_of(_history(run.evidence))):
        yield tag("h2", "Unhandled exceptions" if all(found.kind == "exception" for found in raised) else "Stacks")
        for found in raised:
            yield tag("p", traceback_lines(found)[0])
            yield lines(found.traceback)
    schedule = "the partly shrunk schedule" if run.shrinking_stopped else "the smallest schedule"
    for title, shown in ((schedule, run.smallest), ("the whole run", run)):
        if shown is not None and shown.evidence is not None and (log := log_lines(_history(shown.evidence))):
            yield whole_log(f"The program's log of {title}", log, _address(run.path, shown.path / LOG))


def _unknown(run: StoredRun) -> Iterator[Markup]:
    if run.verdict.validity == "unknown":
        yield tag("h2", "Why the verdict is unknown")
        yield tag("ul", *(tag("li", one) for one in unknown_notes(run.verdict)))


def _untested(run: StoredRun) -> Iterator[Markup]:
    if notes := untested(run.verdict):
        yield tag("h2", "Not tested")
        yield tag("ul", *(tag("li", note) for note in notes))


def _anomalies(run: StoredRun) -> Iterator[Markup]:
    """List the anomalies by name.  Only the first name is unfolded, because the others are often its consequences."""
    results = explaining_first(run.verdict)
    if results:
        yield tag("h2", "What the checkers found in the whole run")
        yield tag("p", f"Lines are those of {HISTORY}. To see line N:")
        yield command(f"{knhk('show', run.path)} --event N")
    for result in results:
        counts = result.figures.get("anomalies", {})
        for name in dict.fromkeys(one.name for one in result.anomalies):
            if is_repeated(run.verdict, name):
                continue
            also = (
                f" ({set_full.NAME} calls it {LOST})" if name == LOST_WRITE and is_repeated(run.verdict, LOST) else ""
            )
            some = [one for one in result.anomalies if one.name == name]
            found = count(counts.get(name, len(some)), "time")
            yield tag(
                "details",
                tag("summary", tag("strong", name), f", {found}, found by {result.checker}{also}"),
                *_examples(some, names_in(run.evidence.header) if run.evidence is not None else NO_NAMES),
                open="" if some[0] is results[0].anomalies[0] else None,
            )


def _examples(anomalies: Sequence[Anomaly], names: NodeNames) -> Iterator[Markup]:
    def said(one: Anomaly) -> Markup:
        events = "line " if len(one.events) == 1 else "lines "
        events += ", ".join(map(str, one.events[:EXAMPLES]))
        return tag("li", one.message, tag("span", f" ({events})", class_="soft") if one.events else None)

    if "cycle" in anomalies[0].data:
        yield finding(anomalies[0], names)
    yield tag("ul", *map(said, anomalies[:EXAMPLES]))
    if len(anomalies) > EXAMPLES:
        yield tag("details", tag("summary", "More examples"), tag("ul", *map(said, anomalies[EXAMPLES:])))


def _charts(evidence: Evidence, anomaly: Anomaly | None) -> Iterator[Markup]:
    """The elements into which `assets/charts.js` draws the timeline and the charts, and the data for them."""
    numbers = chart_data(evidence, anomaly)
    buttons = {"whole": "Whole run", "in": "Zoom in", "out": "Zoom out", "left": "Earlier", "right": "Later"}
    if anomaly is not None:
        buttons = {"near": "The contradiction", **buttons}
    charts = {
        "latency": "Latency of each operation",
        "throughput": "Operations per second",
        "percentiles": "Latency by percentile",
    }
    yield tag("h2", "Timeline")
    yield tag(
        "p",
        "Writes stand above the line of their node, and reads below it. A T is an operation that was refused or had no "
        "answer. Click an operation to read it, or use the arrow keys. Select a part to zoom.",
        f" One of {numbers['every']} acknowledged operations is drawn." if numbers["every"] > 1 else None,
        class_="soft",
    )
    yield tag(
        "div",
        *(tag("button", words, id=name, type="button") for name, words in buttons.items()),
        tag("input", id="filter", type="search", placeholder="Filter: add 7, refused, a node", aria_label="Filter"),
        class_="tools",
    )
    yield tag("div", id="timeline", tabindex="0", role="group", aria_label="Operations by node")
    yield tag("output", id="chosen")
    if len(numbers["operations"]) >= POINTS_MIN:
        sections = [tag("section", tag("h3", title), tag("div", id=name)) for name, title in charts.items()]
        yield tag("div", *sections, class_="charts")
    yield data("run", numbers)
    yield Markup(f"<!-- uPlot: {asset('uPlot.LICENSE')} -->")


def _checkers(run: StoredRun) -> Iterator[Markup]:
    results = run.verdict.results
    for result in results:
        after, allowed = result.figures.get("converged_after_ms"), result.figures.get("deadline_ms")
        if after is not None and allowed is not None:
            yield tag("h2", "Convergence after the heal")
            meter = tag("meter", value=after, max=allowed, aria_label="Share of the allowed time")
            yield tag("p", meter, f" {after:.0f} ms of the {allowed:.0f} ms that are allowed")
    if measured := ticks_of(run):
        yield tag("h2", "Ticks of 250 ns against their budgets")
        yield from ticks_section(measured)
    yield tag("h2", "Checkers")
    rows = [[one.checker, validity(one.validity), _notes([outcome_words(one), *one.notes])] for one in results]
    yield table(["checker", "verdict", "what it found"], rows)
    counters = table(["checker", "counters"], [[one.checker, _figures(one)] for one in results])
    yield tag("details", tag("summary", "All counters"), counters)


def _notes(texts: Sequence[str]) -> Markup:
    return tag("div", *(tag("div", one) for one in texts), class_="notes")


def _figures(result: CheckResult) -> str:
    def said(value: Any) -> str:
        return f"{value:.4g}" if isinstance(value, float) else str(value)

    return ", ".join(f"{k} {said(v)}" for k, v in result.figures.items() if isinstance(v, int | float | str))


def _faults_and_versions(evidence: Evidence, verdict: Verdict) -> Iterator[Markup]:
    if evidence.header.faults:
        yield tag("h2", "The proof for each fault")
        yield table(["fault", "in force", "how its effect was seen"], list(_proofs(evidence, hits_on_subject(verdict))))
    yield tag("h2", "Machine and versions")
    yield table(["part", "version"], list(evidence.header.versions.items()))


def _proofs(evidence: Evidence, hits: Mapping[str, int]) -> Iterator[list[str]]:
    names = names_in(evidence.header)
    undone = undone_by_fault(evidence)
    for entry in evidence.header.faults:
        events = [one.event for one in evidence.faults if one.event.fault == entry.id]
        when = ", ".join(f"{one.stage} {one.t / 1e9:.3f} s" for one in events)
        seen = [names.in_text(words) for one in events for words in _seen(one.evidence)]
        notes = [names.in_error(one.note) for one in events if one.note and one.note != entry.what]
        if hits.get(entry.id) == 0 and any(one.evidence.get("bites") for one in events):
            seen.insert(0, "no effect on the subject")
        if entry.id in undone:
            notes.append(names.in_text(on_nodes(undone[entry.id])))
        yield [names.in_text(entry.what), when or "never", ", ".join([*seen, *notes]) or "not seen"]


def _seen(evidence: Mapping[str, object]) -> Iterator[str]:
    """The evidence of a fault.  The history's keys `bites`, `bit` and `of` count its effects and its targets."""
    if isinstance(hits := evidence.get("bites"), int):
        targets = f" on {evidence['bit']} of {evidence['of']} targets" if {"bit", "of"} <= evidence.keys() else ""
        yield count(hits, "effect") + targets
    yield from (f"{key.replace('_', ' ')} {value}" for key, value in evidence.items() if key not in HIT_KEYS)


def _address(run: Path, file: Path) -> str:
    """Return the link from a page to a file of the run."""
    if run == HERE:
        return quote(file.as_posix())
    return quote(f"../{file.relative_to(run.parent.parent).as_posix()}")


def _files(run: Path) -> Iterator[Markup]:
    """Links to the run's files, and the ends of the nodes' logs."""
    yield tag("h2", "Files")

    def link(words: str, path: Path) -> Markup:
        return tag("a", words, href=_address(run, path))

    links = [link(name, run / name) for name in (PLAN, HISTORY, VERDICT, LOG) if (run / name).is_file()]
    yield tag("p", *(part for one in links for part in (one, " ")))
    for log in sorted((run / NODES).rglob("*.log")):
        with log.open("rb") as stream:
            stream.seek(max(0, log.stat().st_size - LOG_BYTES))
            end = stream.read().decode(errors="replace").splitlines()
        if end:
            name = str(log.relative_to(run / NODES))
            yield tag("details", tag("summary", name), lines(end), link("The whole log", log))
