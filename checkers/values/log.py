"""Logs: each entry has one offset, and a poll delivers all entries from its cursor to the last one that it returns.

    `lost-entry`          an entry was acknowledged or delivered, and no final read has it or says that it is compacted
    `offset-conflict`     an offset has two values
    `repeated-entry`      a value has two offsets, or a poll returns an offset twice or one before its cursor
    `skipped-entry`       a poll passes over an entry, and does not say that it is compacted
    `reordered-entry`     the offsets of a poll go down, or a write has a lower offset than one that ended before it
                          began
    `phantom-entry`       a poll has an entry that no client had written, or that was refused
    `uncommitted-offset`  `committed` returns an offset beyond an entry that no `commit` had covered

Only a Maelstrom program gets `commit` and `committed`.  As in Maelstrom, its writes to different nodes need not get
their offsets in the order of time.

Offsets may have gaps, so only an entry that some answer shows can be skipped.  A poll may be stale, and may end early.

Cannot see: an entry that is lost and compacted before a poll passes its offset, a compaction that no client asked for,
and a poll that stays behind while others go on.

For maintainers: `send` appends a unique value and `delete` appends None; both return the offset.  `poll` and `read`
return [[offset, value], ...], or {"compacted": X, "entries": [...]} if the entries before offset X are gone.
Complexity: O(n log n) for n delivered entries.
"""

from __future__ import annotations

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
    all_anomalies,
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
    found = all_anomalies(log, list(finals.values()), refused, by_process=has_commits)
    if has_commits:
        found += uncommitted(log, [_call(op) for op in operations if op.outcome != "fail"])
    anomalies = [
        replace(anomaly, message=f"{name}: {anomaly.message}", data={"key": name, **anomaly.data}) for anomaly in found
    ]
    return anomalies, unknown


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
        "uncommitted-offset",
    ),
    usual=lambda run: False,  # a workload names it
    needs_all_data=True,
    traits=Traits(under_any_fault=True),
)
