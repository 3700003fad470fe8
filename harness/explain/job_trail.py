"""Follows the job of an anomaly through the services: its submissions, the messages and log lines with its id, the
faults that it met, and the reads that list its effects.

Only the simulator records messages.  An id in encrypted, compressed or encoded data is not found.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Sequence
from typing import NamedTuple

from checkers.evidence.evidence import Evidence
from checkers.evidence.spans import FOREVER, Span
from checkers.history import FaultEntry
from checkers.queue.job_effects import EFFECTS, Queue, queues_of
from checkers.verdict import Anomaly
from checkers.words import VALUE_SHOWN, clip, counted
from faults.middlebox.http_choice import HIT
from harness.backends.registry import has_virtual_time
from harness.backends.simulator.messages import Message, Messages
from harness.explain.event_choice import fault_lines
from harness.explain.event_words import EventWords
from harness.explain.timeline import CHARACTERS_SHOWN, Row, event_row, merged, message_row, row_lines
from harness.run.records.log import Line

SUBMISSIONS_SHOWN, FAULTS_SHOWN = 4, 4
ALIKE_SHOWN = 2
"""A message is shown twice before its repeats are folded, because the second one may be the bug."""


class Trail(NamedTuple):
    """`notes` say what the rows cannot show."""

    job: str
    rows: list[Row]
    notes: list[str]


def followed_job(evidence: Evidence, anomaly: Anomaly | None) -> str | None:
    """Return the id of the job that the anomaly is about.  The data of a user's checker may have a "job", too."""
    if anomaly is None or all(entry.name != anomaly.data.get("object") for entry in queues_of(evidence.header)):
        return None
    job = anomaly.data.get("job")
    return job if isinstance(job, str) else None


def trail_of(
    words: EventWords, anomaly: Anomaly, log: Sequence[Line], record: Messages | None, *, count: int
) -> Trail | None:
    """Return None unless the anomaly is about a job.  The trail has at most `count` messages and log lines."""
    job = followed_job(words.evidence, anomaly)
    if job is None:
        return None
    messages = messages_of(words.evidence, job, record)
    mention = re.compile(rf"{re.escape(job)}(?!\d)")
    logged = [(line, text) for line in log for text in line.texts if mention.search(text)]
    inside = [message_row(words, message, times=times) for message, times in folded(messages)]
    inside += [_log_row(words, line, text) for line, text in logged]
    inside.sort(key=lambda row: row.at_ns)

    lines = _operation_lines(words, anomaly, job)
    stays = [_Stay(words.operations[line].node, words.event(line).t) for line in lines if _is_write(words, line)]
    stays += [_Stay(line.node, words.begin_ns + line.at_ns) for line, _ in logged]
    stays += [_Stay(node, message.sent) for message in messages for node in (message.source, message.target)]
    faults = _faults_by_distance(words, anomaly, stays)
    lines.update(*faults[:FAULTS_SHOWN])
    lines.update(_http_errors(words.evidence, messages))
    events = [event_row(words, line, is_cited=line in anomaly.events, element=job) for line in sorted(lines)]

    notes = _blind_spots(words, record, has_messages=bool(messages), has_log_lines=bool(logged))
    if len(faults) > FAULTS_SHOWN:
        notes.append(f"not shown: {counted(len(faults) - FAULTS_SHOWN, 'fault')} further from the job")
    if len(inside) > count:
        notes.append(f"not shown: {len(inside) - count:,} of the job's messages and log lines")
        moments = [row.at_ns for row in (*events, inside[-1])]  # the job's last trace matters as much as an event
        nearest = sorted(range(len(inside)), key=lambda place: min(abs(inside[place].at_ns - at) for at in moments))
        inside = [inside[place] for place in sorted(nearest[:count])]
    return Trail(job, merged(events, inside), notes)


def trail_lines(trail: Trail) -> list[str]:
    title = f"the way of {clip(trail.job, VALUE_SHOWN)}; > marks the contradiction, → a message, | a line of a log:"
    return [title, *row_lines(trail.rows), *trail.notes]


def messages_of(evidence: Evidence, job: str, record: Messages | None) -> list[Message]:
    """Return the job's messages, without the replies that only bring the list of effects to a client of ours."""
    if record is None:
        return []
    reads = [op for op in (*evidence.operations, *evidence.recovery) if op.action == EFFECTS]
    reads = [op for op in reads if not op.ok or job in str(op.result)]
    asked: set[tuple[int, int]] = set()
    found = []
    for message in (message for message in record.messages if job in message.jobs):
        answers_the_job = (message.target, message.source) in asked
        asked.discard((message.target, message.source))
        if message.is_request:
            asked.add((message.source, message.target))
        elif message.is_reply and not answers_the_job:
            readers = (op.node for op in reads if op.start_ns <= message.sent <= op.end_ns)
            if message.target in readers:
                continue
        found.append(message)
    return found


def folded(messages: Sequence[Message]) -> list[tuple[Message, int]]:
    """Return the messages to show, each with the number of messages for which it stands."""
    keys = [(message.source, message.target, message.label, message.fate) for message in messages]
    total, seen = Counter(keys), Counter[object]()
    shown = []
    for message, key in zip(messages, keys, strict=True):
        seen[key] += 1
        if seen[key] < ALIKE_SHOWN:
            shown.append((message, 1))
        elif seen[key] == ALIKE_SHOWN:
            shown.append((message, total[key] - ALIKE_SHOWN + 1))
    return shown


def _log_row(words: EventWords, line: Line, text: str) -> Row:
    return Row(line.at_ns, "logged", f"{words.names.of(line.node)} | {clip(' '.join(text.split()), CHARACTERS_SHOWN)}")


def _operation_lines(words: EventWords, anomaly: Anomaly, id: str) -> set[int]:
    """Return the cited lines, and those of the job's submissions, of the first read with its effect, and the heal.

    If no read has an effect, the last final read shows how long the harness has waited for one.
    """
    lines = set(anomaly.events)
    queue = Queue(words.evidence, anomaly.data["object"])
    if job := queue.jobs.get(id):
        for op in job.submissions[:SUBMISSIONS_SHOWN]:
            lines.update((op.invoked_at, op.completed_at))
        if job.shown_by is not None:
            lines.add(job.shown_by.number)
        elif final_reads := [read for read in queue.reads if read.final]:
            lines.add(final_reads[-1].number)
    heal = words.evidence.begun("heal")
    if heal is not None and heal < max(lines, default=0):
        lines.add(heal)
    return lines


def _is_write(words: EventWords, line: int) -> bool:
    return line in words.operations and words.operations[line].writes


class _Stay(NamedTuple):
    """The job was seen on `node` at this time."""

    node: int
    at_ns: int


def _faults_by_distance(words: EventWords, anomaly: Anomaly, stays: Sequence[_Stay]) -> list[list[int]]:
    """Return the lines of each fault.  First come those that were in force on a node while the job was seen there.

    But the fault that follows the job's last trace comes before all, because the job may have moved on unseen.
    """
    entries = {entry.id: entry for entry in words.evidence.header.faults}
    faults = fault_lines(words, anomaly.events)

    def distance(id: str) -> tuple[bool, int]:
        first, *later = (words.event(line).t for line in faults[id])
        in_force = Span(first, max(later, default=FOREVER))
        hit = _nodes_of(entries[id])
        on_its_nodes = [stay for stay in stays if stay.node in hit]
        gaps = (max(0, in_force.begin - stay.at_ns, stay.at_ns - in_force.end) for stay in on_its_nodes or stays)
        return not on_its_nodes, min(gaps, default=0)

    last_seen_ns = max((stay.at_ns for stay in stays), default=0)
    following = next((id for id, lines in faults.items() if words.event(lines[0]).t >= last_seen_ns), None)
    return [faults[id] for id in sorted(faults, key=lambda id: (id != following, distance(id)))]


def _http_errors(evidence: Evidence, messages: Sequence[Message]) -> list[int]:
    """Return the lines of the first errors that a fault has given to a caller while its call for the job was open."""
    calls: dict[tuple[int, int], list[Span]] = {}
    for message in messages:
        if message.is_request:
            calls.setdefault((message.source, message.target), []).append(Span(message.sent, message.arrived or 0))
        elif spans := calls.get((message.target, message.source)):
            spans[-1] = Span(spans[-1].begin, message.arrived or message.sent)
    lines = []
    for hit in evidence.told(HIT):
        if any(begin <= hit.t <= end for begin, end in calls.get((hit.node, hit.data["server"]), ())):
            lines.append(hit.number)
    return lines[:FAULTS_SHOWN]


def _nodes_of(fault: FaultEntry) -> set[int]:
    return {*fault.nodes, *(node for link in fault.links for node in link)}


def _blind_spots(words: EventWords, record: Messages | None, *, has_messages: bool, has_log_lines: bool) -> list[str]:
    notes = []
    if record is None and has_virtual_time(words.evidence.header.backend):
        notes.append("this run has no record of its messages; replay it to get one")
    elif record is not None and record.full_at is not None:
        notes.append(f"messages were recorded only for the first {(record.full_at - words.begin_ns) / 1e9:.1f} s")
    elif record is not None and not has_messages:
        notes.append("no message between the nodes has the id as plain text")
    if not has_log_lines and not has_messages:
        notes.append("no log line has the id; let each service log the ids of its jobs")
    return notes
