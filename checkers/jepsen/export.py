"""Writes one of our runs as a history for Jepsen's tools."""

from __future__ import annotations

from collections.abc import Iterator
from operator import itemgetter
from typing import Any

from checkers.evidence.evidence import Evidence
from checkers.jepsen.edn import Keyword, dumps
from checkers.types import TYPES

_SIGNS = {"increment": 1, "decrement": -1}


def edn_lines(evidence: Evidence, object: str | None = None) -> Iterator[str]:
    """Yield one map for each event on `object`, or on all objects.  Several objects are independent keys."""
    events = sorted([*_operations(evidence, object), *_faults(evidence)], key=itemgetter(0))
    for index, (_, event) in enumerate(events):
        yield dumps({Keyword(name): value for name, value in {"index": index, **event}.items()})


def _operations(evidence: Evidence, object: str | None) -> Iterator[tuple[int, dict[str, Any]]]:
    entries = {entry.name: entry for entry in evidence.header.objects}
    keyed = object is None and len(entries) > 1
    processes: dict[tuple[str, int], int] = {}
    free_at: dict[tuple[str, int], float] = {}
    for op in sorted(evidence.ops(object=object), key=lambda op: op.invoked_at):
        lane = 0  # Jepsen allows a process one operation at a time, and a batch has several
        while free_at.get((op.process, lane), 0) > op.invoked_at:
            lane += 1
        free_at[op.process, lane] = float("inf") if op.outcome == "info" else op.completed_at
        entry = entries.get(op.object)
        crdt = entry is not None and entry.type in TYPES
        action, value = ("add", _SIGNS[op.action] * op.value) if crdt and op.action in _SIGNS else (op.action, op.value)
        reads = op.action in (entry.reads if entry else ("read",))
        result = op.result if op.ok and (reads or (op.result is not None and not crdt)) else value
        common = {"process": processes.setdefault((op.process, lane), len(processes)), "f": Keyword(action)}
        halves = [(op.invoked_at, op.start_ns, "invoke", value), (op.completed_at, op.end_ns, op.outcome, result)]
        for line, time, kind, shown in halves[: 1 + (op.completed_at > op.invoked_at)]:
            event = {"time": time, "type": Keyword(kind), **common, "value": [op.object, shown] if keyed else shown}
            error = {"error": op.complete.error} if kind in ("fail", "info") else {}
            yield line, {**event, "node": op.node, **error}


def _faults(evidence: Evidence) -> Iterator[tuple[int, dict[str, Any]]]:
    entries = {entry.id: entry for entry in evidence.header.faults}
    for line, event in evidence.faults:
        if event.stage != "observed":
            entry = entries[event.fault]
            action = Keyword(f"{'start' if event.stage == 'injected' else 'stop'}-{entry.fault}")
            fields = {"type": Keyword("info"), "process": Keyword("nemesis"), "f": action, "value": entry.what}
            yield from [(line, {"time": event.t, **fields})] * 2  # Jepsen's nemesis has an invocation and a completion
