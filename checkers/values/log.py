"""Logs: each entry has one offset, and a poll delivers all entries from its cursor to the last one that it returns.

    `lost-entry`          an entry was acknowledged or delivered, and no final read has it or says that it is compacted
    `offset-conflict`     an offset has two values
    `repeated-entry`      a value has two offsets, or a poll returns an offset twice or one before its cursor
    `skipped-entry`       a poll passes over an entry, and does not say that it is compacted
    `reordered-entry`     the offsets of a poll go down, or a write has a lower offset than one that ended before it
                          began
    `phantom-entry`       a poll has an entry that no client had written, or that was refused
    `stalled-poll`        after the heal, the polls of a node return nothing for a whole deadline, although its final
                          read has an entry at their cursor
    `uncommitted-offset`  `committed` returns an offset beyond an entry that no `commit` had covered

Only a Maelstrom program gets `commit` and `committed`.  As in Maelstrom, its writes to different nodes need not get
their offsets in the order of time.

Offsets may have gaps, so only an entry that some answer shows can be skipped.  A poll may be stale, and may end early.
A log may drop old entries by itself.  But its newest entry is lost, unless a client or an operator has asked for that.

Cannot see: an old entry that is lost and compacted before a poll passes its offset.

For maintainers: `send` appends a unique value and `delete` appends None; both return the offset.  `poll` and `read`
return [[offset, value], ...], or {"compacted": X, "entries": [...]} if the entries before offset X are gone.
Complexity: O(n log n) for n delivered entries.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import takewhile
from math import inf

from msgspec.structs import replace

from checkers.calls import ANY, Call
from checkers.checker import Checker, Options
from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.traits import Traits
from checkers.values.log_entries import (
    COMMIT,
    COMMITTED,
    COMPACT,
    DELETE,
    POLL,
    SEND,
    Log,
    Page,
    all_anomalies,
    anomaly,
    cursor_of,
    uncommitted,
)
from checkers.verdict import (
    Anomaly,
    CheckResult,
    Reason,
    actions_not_tested,
    no_final_read,
    result,
)

NAME = TYPE = "log"
WITH_COMMITS = "maelstrom-log"
"""The workload of a Maelstrom program."""
REASONS_SHOWN = 5
EMPTY_POLLS_MAX = 20
"""If so many polls return nothing although an entry waits, and no poll returns one, the polls have tested nothing."""


def check(evidence: Evidence, _options: Options) -> CheckResult:
    """Unknown if an answer has a wrong form, if a final read is missing, or if the polls deliver nothing."""
    logs = _operations_by_log(evidence)
    anomalies: list[Anomaly] = []
    unknown: list[Reason] = []
    figures = dict.fromkeys(("entries", "entries_polled", "polls_compacted"), 0)
    polls_after_a_write = 0
    for name, operations in logs.items():
        log = Log([_call(op) for op in operations if op.outcome != "fail"])
        its_anomalies, its_reasons = _judge(evidence, name, log, operations)
        anomalies += its_anomalies
        unknown += its_reasons
        polls = [(call, page) for call, page in log.pages if call.action == POLL]
        figures["entries"] += len(log.entries)
        figures["entries_polled"] += sum(len(page.entries) for _, page in polls)
        figures["polls_compacted"] += sum(page.compacted > cursor_of(call) for call, page in polls)
        first_write_end = min((entry.call.end for entry in log.entries.values()), default=inf)
        polls_after_a_write += sum(call.start > first_write_end for call, _ in polls)
    if polls_after_a_write >= EMPTY_POLLS_MAX and not figures["entries_polled"]:
        unknown.append(f"{polls_after_a_write} polls came after a write, and none returned an entry")
    notes = []
    if untested := _never_succeeded(logs):
        notes.append(actions_not_tested("never succeeded", untested))
    return result(NAME, anomalies, unknown=unknown[:REASONS_SHOWN], notes=notes, figures=figures)


def _operations_by_log(evidence: Evidence) -> dict[str, list[Operation]]:
    """A Byzantine node's answers prove nothing, but the writes that it was given may take effect."""
    logs: dict[str, list[Operation]] = {
        entry.name: [] for entry in evidence.header.objects if entry.workload == TYPE or entry.checker == NAME
    }
    for op in evidence.ops():
        if op.object in logs and (op.node in evidence.correct or op.action in (SEND, DELETE)):
            logs[op.object].append(op)
    return logs


def _judge(evidence: Evidence, name: str, log: Log, operations: list[Operation]) -> tuple[list[Anomaly], list[Reason]]:
    """Return the anomalies of one log, and the reasons why it is unknown."""
    unknown: list[Reason] = [f"{name}: {complaint}" for _, complaint in log.malformed.values()]
    node_of = {op.number: op.node for op in operations if op.final and op.node in evidence.header.core}
    finals = {node_of[call.line]: (call, page) for call, page in log.pages if call.line in node_of}
    if absent := evidence.unread(name, finals):
        unknown.append(no_final_read(name, absent))
    refused = [_call(op) for op in operations if op.action == SEND and op.outcome == "fail"]
    # An entry that only some final reads lack is left to `convergence`.
    has_commits = any(entry.name == name and entry.workload == WITH_COMMITS for entry in evidence.header.objects)
    limit = _compaction_limit(evidence, log)
    reads = [(call, replace(page, compacted=min(page.compacted, limit))) for call, page in finals.values()]
    found = all_anomalies(log, reads, refused, by_process=has_commits)
    for node, (call, page) in finals.items():
        polls = [op for op in operations if op.action == POLL and op.node == node and op.invoked_at > call.end]
        found += _stalled_polls(call, page, polls, evidence.header.deadline.total_ns)
    if has_commits:
        found += uncommitted(log, [_call(op) for op in operations if op.outcome != "fail"])
    anomalies = [replace(own, message=f"{name}: {own.message}", data={"key": name, **own.data}) for own in found]
    return anomalies, unknown


def _compaction_limit(evidence: Evidence, log: Log) -> int:
    """Return the greatest offset before which the log may have dropped all entries.

    The compactions of all logs count, because logs may share their offsets, as the keys of etcd do.
    """
    newest = max((entry.offset for entry in log.entries.values()), default=0)
    if any(fault.fault == "operator" for fault in evidence.header.faults):
        return newest + 1
    asked: list[int] = [op.value for op in evidence.ops(COMPACT) if op.outcome != "fail"]
    return max([newest, *asked])


def _stalled_polls(read: Call, page: Page, later_polls: list[Operation], deadline_ns: int) -> Iterator[Anomaly]:
    """Yield an anomaly if a node has not delivered the last entry of its final `read` within the deadline."""
    if not page.entries:
        return
    offset = page.entries[-1][0]
    polls = [op for op in later_polls if op.value == offset]
    empty = list(takewhile(lambda op: op.ok and op.result == [], polls))
    if len(empty) > 1 and empty[-1].start_ns - empty[0].end_ns >= deadline_ns:
        message = f"a read on {read.process} has offset {offset}, but {len(empty)} polls from there returned nothing"
        yield anomaly("stalled-poll", message, offset, read, _call(empty[0]), _call(empty[-1]))


def _never_succeeded(logs: dict[str, list[Operation]]) -> list[str]:
    tried = [
        op for operations in logs.values() for op in operations if op.action in (DELETE, COMPACT, COMMIT, COMMITTED)
    ]
    return sorted({op.action for op in tried} - {op.action for op in tried if op.ok})


def _call(op: Operation) -> Call:
    answer, end = (op.result, op.completed_at) if op.ok else (ANY, inf)
    return Call(op.action, op.value, answer, op.invoked_at, end, process=f"node {op.node}", line=op.number)


CHECKER = Checker(
    name=NAME,
    check=check,
    anomalies=(
        *("lost-entry", "offset-conflict", "repeated-entry", "skipped-entry", "reordered-entry", "phantom-entry"),
        *("stalled-poll", "uncommitted-offset"),
    ),
    usual=lambda run: False,  # a workload names it
    needs_all_data=True,
    traits=Traits(under_any_fault=True),
)
