"""Explains what a run has found to a person who has not read the code: `show`.

If the run has a smallest schedule, that is explained, because it has only the events that matter.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence

import msgspec

from checkers.deadline import deadline_notes
from checkers.history import FIRST_LINE, Element, History
from checkers.verdict import Anomaly, CheckResult, Verdict
from checkers.words import clip, counted, nodes
from harness.backends.simulator.messages import Messages
from harness.explain.copies import repeated_element
from harness.explain.event_choice import around, fault_lines
from harness.explain.event_words import ID_SHOWN, EventWords
from harness.explain.figures import rule
from harness.explain.hints import hint_lines
from harness.explain.job_trail import trail_lines, trail_of
from harness.explain.maelstrom_words import LOST, anomaly_text
from harness.explain.program_log import exception_lines, relevant_lines
from harness.explain.remedy import remedy_lines
from harness.explain.render import is_repeated
from harness.explain.schedule import EVENTS_SHOWN, schedule_lines, size, targets
from harness.explain.timeline import Row, event_row, event_rows, log_rows, merged, message_rows, row_lines, share_of_log
from harness.plan.plan import Plan
from harness.plan.stored_plan import plan_in_header
from harness.run.records.log import read_log
from harness.support.errors import BadInput

LOG_ROWS, MESSAGE_ROWS, TRAIL_ROWS = 24, 6, 40
NEIGHBOURS = 5
SENDERS_SHOWN = 5


def explanation(
    history: History, verdict: Verdict, *, messages: Messages | None = None, is_smallest: bool = False
) -> Iterator[str]:
    """Yield lines that explain a run: its schedule, then the first anomaly of each name with what led to it.

    At the end come the checkers with an unknown result, and their reasons.  `is_smallest` says that the run is the
    result of shrinking, and that nothing marks the search as unfinished.
    """
    words = EventWords(history)
    found: dict[str, tuple[CheckResult, Anomaly]] = {}
    for result in verdict.results:
        for anomaly in result.anomalies:  # in the checker's order, which has a cause before its consequences
            found.setdefault(f"{result.checker}/{anomaly.name}", (result, anomaly))
    found = {name: pair for name, pair in found.items() if not is_repeated(verdict, pair[1].name)}
    if history.header.plan:
        cited = [line for name in targets(list(found), verdict)[:1] for line in found[name][1].events]
        yield from _schedule(plan_in_header(history.header.plan), words, is_smallest, cited, messages)
    if messages is not None:
        yield _traffic(words, messages)
    log = read_log(history)
    explained: dict[tuple[int, ...], str] = {}
    for name in targets(list(found), verdict):
        result, anomaly = found[name]
        count = result.figures.get("anomalies", {}).get(anomaly.name, 1)
        times = f" ({count} times, this is the first)" if count > 1 else ""
        yield from ("", f"{anomaly.name}{times}: {clip(anomaly_text(history.header, anomaly.message), 2000)}")
        if advice := anomaly.data.get("advice"):
            yield f"  {advice}."
        if demanded := rule(result.checker):
            yield f"  the rule of {result.checker}: {demanded}."
        same = explained.setdefault(tuple(around(words, anomaly.events)), anomaly.name)
        if trail := trail_of(words, anomaly, log, messages, count=TRAIL_ROWS):
            yield from (f"  {line}" for line in trail_lines(trail))
            if len(explained) == 1:
                yield from (f"  {line}" for line in relevant_lines(history, anomaly))
        elif len(explained) == 1 and same == anomaly.name:  # only the first anomaly gets log lines and messages
            logged = log_rows(words, log, anomaly.events, LOG_ROWS)
            inside = [*logged, *message_rows(words, messages, anomaly.events, MESSAGE_ROWS, repeated_element(anomaly))]
            yield from _what_happened(words, anomaly.events, anomaly.data.get("element"), inside)
            if logged:
                yield f"  {share_of_log(logged, log)}"
        elif same == anomaly.name or not anomaly.events:
            yield from _what_happened(words, anomaly.events, anomaly.data.get("element"))
        else:
            yield f"  the events are those of {same}; this anomaly cites {clip(str(anomaly.events)[1:-1], 80)}"
    yield from hint_lines(words.evidence, verdict)
    yield from exception_lines(history)
    for one in verdict.results:
        if one.validity == "unknown":
            head = f"{one.checker} is unknown:"
            if found:
                what = "the run" if one.checker == "run" else one.checker
                head = f"there may be more anomalies, because {what} could not be judged in full:"
            yield from ("", head, *(f"  {note}" for note in one.notes))
    for note in deadline_notes(words.evidence, verdict.results):
        if note in verdict.notes:  # a longer wait may have replaced it
            yield f"note: {note}"
    if verdict.validity == "unknown" and verdict.notes:  # the clients' most frequent error is often the cause
        yield from ("", *(f"note: {clip(note, 2000)}" for note in verdict.notes))
    if remedy := remedy_lines(verdict):
        yield from ("", *remedy)


def _schedule(
    plan: Plan, words: EventWords, is_smallest: bool, cited: Sequence[int], messages: Messages | None
) -> Iterator[str]:
    hint = "already shrunk" if is_smallest else "knhk shrink searches for the steps that matter"
    hint = f" ({hint})" if size(plan) > EVENTS_SHOWN else ""
    yield f"the schedule, on {counted(plan.cluster.nodes, 'node')}{hint}:"
    yield from schedule_lines(plan, words, cited=cited, messages=messages)


def _traffic(words: EventWords, record: Messages) -> str:
    """Return how many messages were lost, and how many each node sent after the heal.  A silent node stands out."""
    lost = sum(message.fate in LOST for message in record.messages)
    between = "nodes and services" if record.services else "nodes"
    text = f"messages between {between}: {len(record.messages):,} sent, {lost:,} of them lost"
    healed = next((phase.t for _, phase in words.evidence.phases if phase.phase == "heal"), None)
    if record.full_at is not None:
        return f"{text}; the record was full at {record.full_at / 1e9:.3f} s"
    if healed is None:
        return f"{text}; the run ended before its heal"
    sent = Counter(message.source for message in record.messages if message.sent >= healed)
    fewest = sorted((node.index for node in words.evidence.header.nodes), key=sent.__getitem__)[:SENDERS_SHOWN]
    others = ", and the others no fewer" if len(words.evidence.header.nodes) > SENDERS_SHOWN else ""
    return f"{text}; after the heal, " + ", ".join(f"node {node} sent {sent[node]:,}" for node in fewest) + others


def _what_happened(
    words: EventWords, cited: list[int], element: Element | None, inside: Sequence[Row] = ()
) -> Iterator[str]:
    """`inside` are the log lines and messages to put between the events."""
    if cited:
        last = max(cited)
        yield f"  found at {_at(words, last)}; faults in force then: {words.names.in_text(_in_force(words, last))}"
        yield f"  the nodes then: {words.names.in_text(_states(words, last))}"
        yield from _spread(words, cited)
    legend = ["  what happened, by line of history.jsonl and time"]
    if cited:
        legend.append("> marks the contradiction")
    if any(row.kind == "logged" for row in inside):
        legend.append("| a line of a node's log")
    yield "; ".join(legend) + ":"
    yield from (f"  {line}" for line in row_lines(merged(event_rows(words, cited, element), inside)))
    lines = around(words, cited)
    if left_out := [fault for fault in fault_lines(words, cited).values() if fault[0] not in lines]:
        yield f"  not shown here: {counted(len(left_out), 'other fault')}"


def _at(words: EventWords, line: int) -> str:
    seconds = words.seconds(line)
    return f"{seconds:.{5 if seconds < 0.1 else 3}f} s"


def _in_force(words: EventWords, line: int) -> str:
    begun: dict[str, None] = {}
    ended = ""
    for number, event in words.evidence.faults:
        if number > line:
            break
        if event.stage == "injected":
            begun[event.fault] = None
        elif event.stage == "lifted" and event.fault in words.lasting:
            continue
        elif event.stage in ("lifted", "skipped") and event.fault in begun:
            del begun[event.fault]
            ended = f"none; the last, {words.fault(event.fault)}, ended at {_at(words, number)}"
    return ", ".join(map(words.fault, begun)) or ended or "none"


def _states(words: EventWords, line: int) -> str:
    states = {one.index: "Byzantine" if one.byzantine else "running" for one in words.evidence.header.nodes}
    for one in words.evidence.told("state", "crashed", "started"):
        if one.number <= line and states[one.node] != "Byzantine":
            states[one.node] = one.data["to"] if one.name == "state" else {"started": "running"}.get(one.name, one.name)
    for entry in words.evidence.header.faults:
        stages = [event.stage for number, event in words.evidence.faults if event.fault == entry.id and number <= line]
        if entry.effects.for_good and stages and "skipped" not in stages:
            states.update(dict.fromkeys(entry.nodes, "gone"))
        elif stages and stages[-1] in ("injected", "observed") and entry.effects.stops:
            states.update(dict.fromkeys(entry.nodes, entry.effects.process))
    said = {state: [node for node, one in states.items() if one == state] for state in states.values()}
    return "; ".join(f"{nodes(members)} {state}" for state, members in said.items())


def _spread(words: EventWords, cited: Iterable[int]) -> Iterator[str]:
    """Yield a line for each write in the lines `cited`: which nodes have accepted its commit, and when."""
    everyone = {one.index for one in words.evidence.header.nodes if not one.byzantine}
    for line in cited:
        operation = words.operations.get(line)
        commit = operation.complete.commit if operation is not None and operation.writes else None
        if operation is None or commit is None:
            continue
        reached = {operation.node: line}
        for one in words.evidence.told("accepted"):
            if commit in one.data["ids"]:
                reached.setdefault(one.node, one.number)
        when = [f"node {node} at {_at(words, number)}" for node, number in reached.items()]
        never = everyone - reached.keys()
        said = f"  commit {commit[:ID_SHOWN]} came to {', '.join(when)}"
        yield f"{said}, and never to {nodes(never)}" if never else said


def event_lines(history: History, line: int) -> list[str]:
    """Return the event in `line` in full, between its neighbours in words.  Raises BadInput."""
    last = len(history.events) + FIRST_LINE - 1
    if not FIRST_LINE <= line <= last:
        raise BadInput("--event", "", f"{line} is no line of an event; they are {FIRST_LINE} to {last}")
    words = EventWords(history)
    near = range(max(FIRST_LINE, line - NEIGHBOURS), min(last, line + NEIGHBOURS) + 1)
    said = row_lines([event_row(words, number, is_cited=number == line) for number in near])
    whole = msgspec.json.format(msgspec.json.encode(words.event(line)), indent=2).decode()
    return [*said, "", *whole.splitlines()]
