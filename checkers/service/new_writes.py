"""Finds the nodes that do not show the new writes of `recovery`.

The final reads are equal if a stuck node happens to have the last write of the load.  Only a new write shows that it
gets no more.  So after the new writes, the harness reads each node until all show them, or their time is over.

A node is behind if its last read lacks a new write, or if the last reads of the nodes differ.  A new write has a number
that no other write has, so a read shows the write if the number is in its result.

    sets, logs, transactions   must show each acknowledged write
    registers, owned keys      must show one of the writes
    counters                   must have grown by the acknowledged increments
    other types                must only be equal, because a new write need not change their value

Cannot see: an object whose final reads differ already, which other checkers report; a node that answers no read.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, NamedTuple

from checkers.evidence.differences import canonical, differences, grouped
from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.history import ObjectEntry
from checkers.types import type_named
from checkers.words import nodes_that, short

FIRST_VALUE = 900_000_000
"""The number of the first new write.  No client of the load writes such a number, and it fits into 32 bits."""
OWNED_KEYS = "owned-keys"
KEEP_ALL = ("log", "list-append", "rw-register")
"""Like sets, these show each new write.  A new transaction writes a key of its own."""
KEEP_ONE = ("register", "lwwregister", "mvregister", OWNED_KEYS)


class Lag(NamedTuple):
    """`reads` are the last reads of the nodes that are behind.  `waited_ns` is their time since the last new write."""

    object: str
    what: str
    write: Operation
    reads: list[Operation]
    waited_ns: int


def must_spread(entry: ObjectEntry) -> bool:
    """Whether the object's type promises that a write reaches each node."""
    return bool(entry.compared) or _bundled_type(entry) == OWNED_KEYS


def lags(evidence: Evidence) -> Iterator[Lag]:
    """Yield what the nodes lacked at their last reads, whether their time was over or not."""
    for entry in filter(must_spread, evidence.header.objects):
        ending = [op for op in evidence.ending if op.object == entry.name and op.node in evidence.header.core]
        finals = _last_reads([op for op in ending if op.final])
        if any(len(_values(entry, reads)) > 1 for reads in finals):
            continue
        writes, reads = _last_round(entry, [op for op in ending if not op.final])
        if not any(write.ok for write in writes):
            continue
        for same_reads in _last_reads(reads):
            if lag := _lag(evidence, entry, writes, same_reads):
                yield lag


def is_read(entry: ObjectEntry, op: Operation) -> bool:
    """Whether a request of the harness only reads."""
    if op.action == "txn" and _bundled_type(entry):
        return all(function == "r" for function, _, _ in op.value)
    return any(final.reads and final.action == op.action for final in entry.finals)


def _bundled_type(entry: ObjectEntry) -> str | None:
    """The bundled type whose meaning the object has.  A user's workload may have such a name, and another meaning."""
    if ":" not in entry.workload:
        return entry.type
    return OWNED_KEYS if entry.checker == "owned_keys" else None


def _last_round(entry: ObjectEntry, requests: list[Operation]) -> tuple[list[Operation], list[Operation]]:
    """Return all writes before the last read, and the reads that began after these writes had ended."""
    last_read = max((op.invoked_at for op in requests if is_read(entry, op)), default=0)
    writes = [op for op in requests if not is_read(entry, op) and op.invoked_at < last_read]
    written_at = max((write.completed_at for write in writes), default=0)
    return writes, [op for op in requests if is_read(entry, op) and op.invoked_at > written_at]


def _last_reads(reads: list[Operation]) -> list[list[Operation]]:
    """For each different request, the last ok read of each node."""
    last: dict[tuple[str, str], dict[int, Operation]] = {}
    for read in reads:
        if read.ok:
            last.setdefault((read.action, repr(read.value)), {})[read.node] = read
    return [[by_node[node] for node in sorted(by_node)] for by_node in last.values()]


def _values(entry: ObjectEntry, reads: list[Operation]) -> dict[str, list[int]]:
    return grouped({read.node: canonical(read.result, entry.type) for read in reads})


def _lag(evidence: Evidence, entry: ObjectEntry, writes: list[Operation], reads: list[Operation]) -> Lag | None:
    written_at = max(write.end_ns for write in writes)
    lacked = {read.node: write for read in reads if (write := _lacked(evidence, entry, writes, read))}
    if lacked:
        write = next(iter(lacked.values()))
        behind = [read for read in reads if read.node in lacked]
        what = f"{nodes_that(sorted(lacked), 'lacks', 'lack')} the new {write.action} {short(write.value)}"
        what += f" that node {write.node} has acknowledged"
        return Lag(entry.name, what, write, behind, max(read.start_ns for read in behind) - written_at)
    values = _values(entry, reads)
    if len(values) > 1:
        write = [write for write in writes if write.ok][-1]
        what = f"the reads differ after a new {write.action}: {differences(values)}"
        return Lag(entry.name, what, write, reads, min(read.start_ns for read in reads) - written_at)
    return None


def _lacked(evidence: Evidence, entry: ObjectEntry, writes: list[Operation], read: Operation) -> Operation | None:
    """Return an acknowledged write that the read must show, and does not."""
    bundled_type = _bundled_type(entry)
    if bundled_type is None:
        return None
    if len({write.action for write in writes}) > 1:  # after an operator's help, a remove may be among them
        return None
    acknowledged = [write for write in writes if write.ok]
    shows = type_named(bundled_type).shows
    if shows == "number":
        least = _least_count(evidence, entry, read.node, acknowledged)
        return acknowledged[-1] if least is not None and read.result < least else None
    if shows == "elements" or bundled_type in KEEP_ALL:
        return next((write for write in acknowledged if not _is_shown(write, read)), None)
    if bundled_type in KEEP_ONE and not _may_be_replaced(evidence, entry, read):
        return None if any(_is_shown(write, read) for write in writes) else acknowledged[-1]
    return None


def _numbers(value: Any) -> set[int]:
    """The numbers of new writes in a value.  Some types take them as strings."""
    if isinstance(value, list | dict):
        inner = value.values() if isinstance(value, dict) else value
        return {number for item in inner for number in _numbers(item)}
    if isinstance(value, str) and value.isdecimal() and len(value) == len(str(FIRST_VALUE)):
        value = int(value)
    return {value} if type(value) is int and value >= FIRST_VALUE else set()


def _is_shown(write: Operation, read: Operation) -> bool:
    """A transaction that reads other keys need not show the write."""
    if write.action != "txn":
        return _numbers(write.value) <= _numbers(read.result)
    [(_, written_key, value)] = write.value
    shown = (found for _, key, found in read.result if key == written_key)
    return all(found == value or (isinstance(found, list) and value in found) for found in shown)


def _least_count(evidence: Evidence, entry: ObjectEntry, node: int, increments: list[Operation]) -> int | None:
    """A decrement of the load that has timed out may take effect at any time."""
    finals = [op.result for op in evidence.ending if op.final and op.ok and (op.object, op.node) == (entry.name, node)]
    if not finals:
        return None
    pending = sum(op.value for op in evidence.ops("decrement", outcome="info", object=entry.name))
    return int(finals[-1] + sum(increment.value for increment in increments) - pending)


def _may_be_replaced(evidence: Evidence, entry: ObjectEntry, read: Operation) -> bool:
    """Whether a write of the load may win: it has timed out and comes late, or a skewed clock has dated it later."""
    may_use_clocks = entry.type == "lwwregister" or entry.checker == "transactions"
    if may_use_clocks and evidence.nodes_under("skew"):
        return True
    timed_out = evidence.ops(outcome="info", object=entry.name)
    finals = [op.result for op in evidence.ending if op.final and op.ok and op.object == entry.name]
    return read.result not in finals[-1:] and any(op.writes for op in timed_out)
