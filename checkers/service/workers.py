"""Judges the turns in which each worker is alone with new work.  `recovery` reports the result.

`harness.run.after_heal.worker_turns` has the turns.  Each lies between the events `alone` and `alone-ended` of its
worker.  The worker has worked if each object shows new work:

    a linearizable type, or one without reads   the acknowledgement is enough
    a queue                                     a message of the turn comes out
    reads that show the numbers of new writes   a read has a number of this turn.  Any one is enough, because a paused
                                                worker may have been given the others
    any other reads                             an answer has changed

    `stuck-worker`   a worker has not worked in its last turn, which was long enough for a standby to take over
    `late-worker`    it has worked only later than that

Unknown: the machine had no idle CPU for half of that turn.

Cannot see: a stuck worker that the turn of another one has restarted; a write that no read shows.  A note names these.
Where a changed answer is the only sign, earlier work that shows late counts for the worker that is alone.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from checkers.deadline import advised_deadline_s, deadline_advice
from checkers.evidence.differences import canonical
from checkers.evidence.evidence import Evidence, Told
from checkers.evidence.operations import Operation
from checkers.evidence.spans import Span
from checkers.history import FIRST_LINE, History, ObjectEntry
from checkers.service.errors import frequent_errors
from checkers.service.new_writes import is_read, numbers_of, shows_numbers
from checkers.types import type_named
from checkers.verdict import Anomaly, Note, Reason, not_tested
from checkers.words import counted, nodes_that

STUCK_WORKER, LATE_WORKER = "stuck-worker", "late-worker"
ALONE, OVERTIME, ALONE_ENDED, NEVER_ALONE = "alone", "still-alone", "alone-ended", "never-alone"
"""The events of a worker.  Their data:

    alone         {away: {means: nodes}, is_last, objects, by_answer}.  Only the last turn of a worker can
                  blame it.  For the objects in `by_answer`, an acknowledgement shows the work
    still-alone   {}: the time of its last turn is over, and it has not worked
    alone-ended   {error}, if the other workers could not be kept away or brought back
    never-alone   {why}
"""
CHECK = f"recovery/{STUCK_WORKER}"
"""What a claim calls this part of `recovery`."""
TESTED = "workers_tested"
"""The figure that counts the workers that have worked alone.  It is missing unless each role of workers has one."""
_AWAY = {"pause": "paused", "partition": "cut off", "kill": "down"}


class Turn(NamedTuple):
    begin: Told
    requests: list[Operation]
    error: str
    is_overtime: bool


class Findings(NamedTuple):
    anomalies: list[Anomaly]
    unknown: list[Reason]
    notes: list[Note]
    figures: dict[str, int]


def before_turns(evidence: Evidence) -> Evidence:
    """Return the evidence without the turns, in which requests may rightly fail."""
    first = next(iter(evidence.told(ALONE)), None) if _roles(evidence) else None
    if first is None:
        return evidence
    return Evidence(History(evidence.header, evidence.events[: first.number - FIRST_LINE]))


def turns(evidence: Evidence) -> Iterator[Turn]:
    """The last turn may still go on."""
    ends = iter(evidence.told(ALONE_ENDED))
    for begin in evidence.told(ALONE):
        end = next(ends, None)
        since = (op for op in evidence.ending if op.invoked_at > begin.number)
        requests = [op for op in since if end is None or op.number < end.number]
        is_overtime = begin.data["is_last"] and any(event.node == begin.node for event in evidence.told(OVERTIME))
        yield Turn(begin, requests, end.data["error"] if end else "", is_overtime)


def undone(evidence: Evidence, turn: Turn) -> list[ObjectEntry]:
    """Return the objects on which the turn shows no new work."""
    entries = (entry for entry in evidence.header.objects if entry.name in turn.begin.data["objects"])
    return [entry for entry in entries if not _has_worked(evidence, entry, turn)]


def numbers_shown(evidence: Evidence, turn: Turn) -> set[int]:
    """Return the numbers of all new writes that the turn's reads show, also of those from before the turn."""
    entries = (entry for entry in evidence.header.objects if entry.name in turn.begin.data["objects"])
    looks = (op for entry in entries for op in _on(entry, turn.requests) if op.ok and _is_look(entry, op))
    return numbers_of([_values(op, op.result) for op in looks]) & numbers_of([op.value for op in evidence.recovery])


def judge_workers(evidence: Evidence) -> Findings:
    found = Findings([], [], [], {})
    roles = _roles(evidence)
    if not roles:
        return found
    worked = set()
    crashed = {crash.node for crash in evidence.crashes}
    for turn in turns(evidence):
        worker, waiting = turn.begin.node, undone(evidence, turn)
        if turn.error:
            found.unknown.append(f"node {worker} could not be left alone: {turn.error}")
        elif not waiting and not turn.is_overtime:
            worked.add(worker)
        elif not waiting:
            found.anomalies.append(_late(turn))
        elif turn.begin.data["is_last"] and not crashed:
            _blame(evidence, turn, waiting, found)
    for event in evidence.told(NEVER_ALONE):
        found.notes.append(not_tested(f"node {event.node} was not left alone with new work: {event.data['why']}"))
    if all(map(worked.intersection, roles)):
        found.figures[TESTED] = len(worked)
    return found


def away_words(away: dict[str, list[int]]) -> str:
    """Return a clause such as "node 3 was paused"."""
    clauses = [f"{nodes_that(nodes, 'was', 'were')} {_AWAY[means]}" for means, nodes in away.items()]
    return " and ".join(clauses) or "its role had no other node"


def _roles(evidence: Evidence) -> list[list[int]]:
    return [role["nodes"] for role in evidence.header.plan.get("roles", ()) if role.get("workers")]


def _on(entry: ObjectEntry, requests: Sequence[Operation]) -> list[Operation]:
    """A new object, such as a new lock, is named after the entry."""
    return [op for op in requests if entry.name in (op.object, op.object.rpartition("-")[0])]


def _is_look(entry: ObjectEntry, op: Operation) -> bool:
    """Whether the request looks for work that is done.  A dequeue does, although it is no read."""
    return is_read(entry, op) or any(final.action == op.action for final in entry.finals if op.action != "txn")


def _has_worked(evidence: Evidence, entry: ObjectEntry, turn: Turn) -> bool:
    requests = _on(entry, turn.requests)
    writes = [op for op in requests if not _is_look(entry, op)]
    if entry.name in turn.begin.data["by_answer"]:
        return any(op.ok for op in writes)
    looks = [op for op in requests if op.ok and _is_look(entry, op)]
    shown = numbers_of([_values(op, op.result) for op in looks])
    ever_written = numbers_of([op.value for op in _on(entry, evidence.recovery) if not _is_look(entry, op)])
    if shows_numbers(entry) or shown & ever_written:
        return not shown.isdisjoint(numbers_of([_values(op, op.value) for op in writes]))
    return _has_changed(entry, looks)


def _values(op: Operation, value: object) -> object:
    """A transaction's result repeats its keys, which may be new numbers, too."""
    if op.action == "txn" and isinstance(value, list):
        return [step[-1] for step in value if isinstance(step, list) and step]
    return value


def _has_changed(entry: ObjectEntry, looks: Sequence[Operation]) -> bool:
    answers = {(op.node, op.action, repr(op.value), canonical(op.result, entry.type)) for op in looks}
    return len(answers) > len({answer[:-1] for answer in answers})


def _blame(evidence: Evidence, turn: Turn, waiting: list[ObjectEntry], found: Findings) -> None:
    worker = turn.begin.node
    entry = next((entry for entry in waiting if _must_show_work(evidence, entry, turn)), None)
    if entry is None:
        found.notes.append(not_tested(f"node {worker} was alone, but no read of {waiting[0].name} shows new work"))
        return
    requests = _on(entry, turn.requests)
    writes = [op for op in requests if not _is_look(entry, op)]
    accepted = [op for op in writes if op.ok]
    waited = Span(turn.begin.event.t, requests[-1].end_ns)
    message = (
        f"node {worker} did no new work in the {(waited.end - waited.begin) / 1e9:.0f} s in which "
        f"{away_words(turn.begin.data['away'])}: "
    )
    if accepted:
        message += f"{entry.name} shows none of {counted(len(accepted), 'acknowledged write')}"
    else:
        message += f"no write to {entry.name} succeeded; clients got {frequent_errors(writes)}"
    if busy := evidence.starvation(waited):  # prompt answers of other nodes do not show that the worker had a CPU
        found.unknown.append(busy.about(message))
        return
    last_look = next((op for op in reversed(requests) if _is_look(entry, op)), requests[-1])
    events = sorted({turn.begin.number, (accepted or writes)[0].number, last_look.number})
    found.anomalies.append(Anomaly(STUCK_WORKER, message, events, {"object": entry.name, "nodes": [worker]}))


def _must_show_work(evidence: Evidence, entry: ObjectEntry, turn: Turn) -> bool:
    """A write need not change a flag, or what a user's workload reads.  But it must if it did for another worker."""
    writes = [op for op in _on(entry, turn.requests) if not _is_look(entry, op)]
    if not writes:
        return False
    if shows_numbers(entry) or type_named(entry.type).shows == "number" or not any(op.ok for op in writes):
        return True
    return any(_has_worked(evidence, entry, other) for other in turns(evidence))


def _late(turn: Turn) -> Anomaly:
    worker, last = turn.begin.node, turn.requests[-1]
    took_ns = last.end_ns - turn.begin.event.t
    message = (
        f"node {worker} did new work only after {took_ns / 1e9:.0f} s in which "
        f"{away_words(turn.begin.data['away'])}; {deadline_advice(took_ns)}"
    )
    data = {"nodes": [worker], "deadline_s": advised_deadline_s(took_ns)}
    return Anomaly(LATE_WORKER, message, [turn.begin.number, last.number], data)
