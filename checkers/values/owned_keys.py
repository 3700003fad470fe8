"""Owned keys: by the deadline, each core node reads what a key's owner wrote last.

    `missing-key`    a final read finds nothing, although the key was set
    `stale-key`      a final read has a value that the owner has replaced
    `undeleted-key`  a final read has a value, although the key was deleted
    `diverged-key`   the writes allow several values, and the final reads differ
    `phantom-value`  any read has a value that no client had set for this key, or that was refused

A write with an unknown outcome may take effect at any later time, or never.  An owner that stops may forget its keys,
unless they are `durable` and its disk stays.  Any earlier value, or none, is then right until the next set.  Keys of a
node that is Byzantine or has left are judged only for `phantom-value`.

Cannot see: stale reads before the final ones, a lost write that a later one replaces, and keys that no client knows.

For maintainers: Complexity: O(n log n) for n operations.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from operator import attrgetter

from checkers.checker import Checker, Options
from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.evidence.spans import FOREVER, Span
from checkers.traits import Property, Traits
from checkers.verdict import Anomaly, CheckResult, Doubt, Reason, no_final_read, result
from checkers.words import counted, nodes_that, short

NAME = "owned_keys"
TYPE = "owned-keys"
REASONS_SHOWN = 5


class KeyOptions(Options, frozen=True, kw_only=True):
    """With `durable`, an acknowledged write must survive the restart of its owner."""

    durable: bool = False


def check(evidence: Evidence, options: KeyOptions) -> CheckResult:
    """Unknown if a final read is missing or came too early, or if no set was acknowledged."""
    core = set(evidence.header.core)
    losses = _losses(evidence, options.durable)
    keys = [entry.name for entry in evidence.header.objects if entry.workload == TYPE or entry.checker == NAME]
    anomalies: list[Anomaly] = []
    unknown: list[Reason] = []
    judged = only_compared = 0
    has_acknowledged_set = False
    for key in keys:
        reads, writes = _reads_and_writes(evidence, key)
        finals = {read.node: read for read in reads if read.final and read.node in core}
        if absent := evidence.unread(key, finals):
            unknown.append(no_final_read(key, absent))
        if phantom := next(_phantoms(reads, writes), None):
            anomalies.append(phantom)
            continue
        writers = {write.node for write in writes}
        if not writers or not writers <= core:
            continue
        if len(writers) > 1:
            unknown.append(f"{key}: nodes {sorted(writers)} wrote it, but a key has one owner")
            continue
        (owner,) = writers
        last = _last_binding(writes, losses[owner])
        judged += 1
        if last is None:
            only_compared += 1
        has_acknowledged_set |= any(write.ok and write.action == "set" for write in writes)
        final_reads = [finals[node] for node in sorted(finals)]
        for anomaly in _wrong_ends(key, final_reads, writes, last):
            if doubt := _too_early(evidence, anomaly, min(read.start_ns for read in final_reads)):
                unknown.append(doubt)
            else:
                anomalies.append(anomaly)
    if not has_acknowledged_set:
        unknown.append("no node acknowledged a set")
    notes = []
    if only_compared:
        notes.append(f"{only_compared} of {counted(judged, 'key')} had only to be equal: no write was sure to last")
    figures = {"keys": judged, "keys_only_compared": only_compared}
    return result(NAME, anomalies, unknown=unknown[:REASONS_SHOWN], notes=notes, figures=figures)


def _reads_and_writes(evidence: Evidence, key: str) -> tuple[list[Operation], list[Operation]]:
    """Return the reads that correct nodes have answered, and the writes that may have taken effect."""
    reads = [read for read in evidence.ops("read", outcome="ok", object=key) if read.node in evidence.correct]
    writes = [op for op in evidence.ops(object=key) if op.action in ("set", "delete") and op.outcome != "fail"]
    return reads, writes


def _losses(evidence: Evidence, durable: bool) -> dict[int, list[int]]:
    """Return the times by which each node may have forgotten its keys."""
    losses: dict[int, list[int]] = defaultdict(list)
    for wipe in evidence.wipes.told:
        losses[wipe.node].append(wipe.until)
    if durable:
        return losses
    ends = {event.fault: event.t for _, event in evidence.outages if event.stage in ("lifted", "skipped")}
    for _, event in evidence.outages:
        for node in evidence.possible_kills.get(event.fault, ()) if event.stage == "injected" else ():
            losses[node].append(ends.get(event.fault, FOREVER))
    for crash in evidence.told("crashed"):
        losses[crash.node].append(crash.t)
    return losses


def _last_binding(writes: list[Operation], losses: list[int]) -> Operation | None:
    """Return the last write that the owner has acknowledged and cannot have forgotten."""
    since = max(losses, default=-FOREVER)
    kept = [write for write in writes if write.ok and write.start_ns > since]
    if any(write.action == "set" and write.start_ns <= since for write in writes):
        # The delete of a forgotten key may do nothing, and a peer may then bring the key back.
        known = min((write.completed_at for write in kept if write.action == "set"), default=FOREVER)
        kept = [write for write in kept if write.action == "set" or write.invoked_at > known]
    return max(kept, key=attrgetter("invoked_at"), default=None)


def _phantoms(reads: list[Operation], writes: list[Operation]) -> Iterator[Anomaly]:
    first = {repr(write.value): write.invoked_at for write in sorted(writes, key=lambda write: -write.invoked_at)}
    for read in reads:
        if read.result is not None and first.get(repr(read.result), FOREVER) > read.completed_at:
            message = f"{read.object}: node {read.node} reads {short(read.result)}, which was never set"
            yield Anomaly("phantom-value", message, [read.number], {"key": read.object, "nodes": [read.node]})


def _wrong_ends(key: str, finals: list[Operation], writes: list[Operation], last: Operation | None) -> list[Anomaly]:
    groups: dict[str, list[Operation]] = defaultdict(list)
    for read in finals:
        groups[repr(read.result)].append(read)
    found = []
    if last is not None:
        allowed = [write.value for write in writes if not write.ok or write.completed_at > last.invoked_at]
        wrote = f"set it to {short(last.value)}" if last.action == "set" else "deleted it"
        for reads in (reads for reads in groups.values() if reads[0].result not in allowed):
            value = reads[0].result
            name = "missing-key" if value is None else "stale-key" if last.action == "set" else "undeleted-key"
            sources = [write.number for write in writes if value is not None and write.value == value]
            message = f"{key}: node {last.node} {wrote}, but {_end_with(reads)}"
            data = {"key": key, "nodes": [read.node for read in reads]}
            found.append(Anomaly(name, message, [*sources[-1:], last.number, reads[0].number], data))
    if found or len(groups) < 2:
        return found
    values = [read.result for read in finals]
    lines = [write.number for write in writes if write.action == "set" and write.value in values]
    message = f"{key}: {'; '.join(map(_end_with, groups.values()))}"
    return [Anomaly("diverged-key", message, [*lines, *(reads[0].number for reads in groups.values())], {"key": key})]


def _end_with(reads: list[Operation]) -> str:
    subject, value = nodes_that([read.node for read in reads], "ends", "end"), reads[0].result
    return f"{subject} without it" if value is None else f"{subject} with {short(value)}"


def _too_early(evidence: Evidence, anomaly: Anomaly, read_at: int) -> str | Doubt | None:
    """Return a reason for unknown if the nodes have not had their time."""
    healed = FOREVER if evidence.healed is None else evidence.healed
    if read_at - healed < evidence.header.deadline.total_ns:
        return f"{anomaly.message}; but the deadline was not over"
    starvation = evidence.starvation(Span(healed, read_at))
    return starvation.about(anomaly.message) if starvation else None


CHECKER = Checker(
    name=NAME,
    check=check,
    anomalies=("missing-key", "stale-key", "undeleted-key", "diverged-key", "phantom-value"),
    options=KeyOptions,
    usual=lambda run: False,  # a workload names it
    traits=Traits(judges=Property.LIVENESS),
)
