"""Judges the logs of a file: the kafka workload of Jepsen or Maelstrom, or the export of a run.

An export has the actions of `checkers.values.log`, and is judged as its run was.  For the other form, see `kafka`.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from checkers.jepsen.attempts import Attempt
from checkers.jepsen.kafka.judge import kafka
from checkers.jepsen.kafka.steps import OF_CONSUMERS, WITH_STEPS, has_steps, place
from checkers.linear.model import Call, UnknownAction
from checkers.places import named
from checkers.values import log_entries
from checkers.values.log_entries import COMPACT, DELETE, POLL, READ, SEND, Log, Page, anomaly
from checkers.verdict import Anomaly, Unknown

IGNORED = ("debug-topic-partitions",)
OF_RUNS = (SEND, DELETE, COMPACT, POLL, READ)


def logs(calls: Sequence[Attempt]) -> Iterator[Anomaly | str]:
    """Yield the anomalies and notes.  Raises ValueError for a call of a wrong form, and Unknown."""
    in_jepsens_form = any(call.action in OF_CONSUMERS or has_steps(call) for call in calls)
    actions = (*WITH_STEPS, *OF_CONSUMERS) if in_jepsens_form else OF_RUNS
    for call in calls:
        if call.action not in actions and call.action not in IGNORED and not call.failed:
            raise UnknownAction(call, actions)
    return kafka(calls) if in_jepsens_form else _exported([call for call in calls if not call.failed])


def _log_of(calls: Sequence[Call]) -> Log:
    log = Log(calls)
    for call, complaint in log.malformed.values():
        raise ValueError(f"{named(call.line)}: {complaint}")
    return log


def _exported(calls: Sequence[Call]) -> Iterator[Anomaly | str]:
    log = _log_of([replace(call, process=place(call)) for call in calls])
    finals = [(call, page) for call, page in log.pages if call.final]
    found = log_entries.all_anomalies(log, finals)
    yield from found
    if not finals:
        raise Unknown("no read with `:final? true` succeeded, so a lost entry would not show")
    if not log.entries:
        raise Unknown("no entry was acknowledged or delivered")
    if not found:
        yield from _short_final_reads(log, finals)


def _short_final_reads(log: Log, finals: list[tuple[Call, Page]]) -> Iterator[Anomaly]:
    """Yield the first entry that a final read lacks at its end.  In a run, the checker `convergence` finds this."""
    first_start = min(call.start for call, _ in finals)
    due = [entry for entry in log.entries.values() if entry.call.end < first_start]
    if not due:
        return
    last = max(due, key=lambda entry: entry.offset)
    for call, page in finals:
        if page.compacted <= last.offset and all(offset < last.offset for offset, _ in page.entries):
            message = f"{last}, {last.source}, is absent from the final read on {call.process}"
            yield anomaly("lost-entry", message, last.offset, last.call, call)
