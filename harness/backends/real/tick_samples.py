"""Builds a node's timing histograms from its log and its OpenTelemetry spans.

The tick checker compares how long each *phase* of a node's work took with a budget.  A node can serve these histograms
(its *ticks*) on GET /ticks.  If it does not, `RealBackend` uses `TickSources` to build an answer of the same form.  So
checkers and reports need not know where the data came from.

The table `[ticks]` in the subject file names the phases that have a budget: the *claimed* phases.  A *field* is a named
value in a log line, or an attribute of a span or of a span's event.  A log line is JSON, or has `name=value` pairs.
Each of these gives one sample:

- A field PHASE.latency_ticks, as in the mesh's specification.  For example, `gossip.latency_ticks=5`.
- A field whose name is a claimed phase, and ends with a unit: _ticks, _ns, _us or _ms.  For example, `flush_us=25`.
- A span whose name is a claimed phase.  The specification's span mesh.gossip.round counts as the phase `gossip`.
- The events gossip.PHASE.start and gossip.PHASE.complete of one span, as in the specification.
"""

from __future__ import annotations

import asyncio
import base64
import gzip
import io
import re
import threading
import zlib
from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from math import isfinite
from typing import Any, NamedTuple

import msgspec

from checkers.cost.ticks import TICK_NS
from checkers.evidence.histograms import HIGHEST_NS, histogram_of
from harness.backends.real.collector import BODY_BYTES_MAX
from harness.backends.real.machines import Machines
from harness.backends.real.telemetry import attributes_of
from harness.backends.real.tick_reader import NAME_CHARS_MAX, PHASES_MAX

LATENCY_SUFFIX = ".latency_ticks"
UNIT_NS = {"ticks": TICK_NS, "ns": 1, "us": 1000, "ms": 1_000_000}
PHASE_OF_SPAN = {"mesh.gossip.round": "gossip"}
WRAPPERS = ("fields", "attributes")
"""The keys under which JSON loggers nest the fields of a line.  They are not part of a field's name."""
DEPTH_MAX = 8
"""Fields that are nested deeper in a JSON line are ignored."""
_HAS_UNIT = re.compile(rf"_(?:{'|'.join(UNIT_NS)})\b")
_PLAIN_FIELD = re.compile(r'(?<![\w.])([\w.]+)="?(\d+(?:\.\d+)?)(?![\w.])')
_COLOUR = re.compile(r"\x1b\[[\d;]*m")
_PHASE_EVENT = re.compile(r"gossip\.(\w+)\.(start|complete)")


class SpanEvent(NamedTuple):
    name: str
    at_ns: int
    fields: Mapping[str, Any]


class TracedSpan(NamedTuple):
    """The parts of an OpenTelemetry span that can give samples."""

    name: str
    took_ns: int
    fields: Mapping[str, Any]
    events: list[SpanEvent]


class TickSources:
    """Feeds the nodes' logs and exported spans into one `TickSamples` for each node.

    They are only read when a report is requested, so that parsing takes no CPU time from the nodes in between.
    """

    def __init__(self, machines: Machines, claimed: Collection[str]) -> None:
        self._machines = machines
        self._samples = [TickSamples(claimed) for _ in range(machines.plan.cluster.nodes)]
        self._unfinished_export = ""
        self._lock = threading.Lock()

    async def report(self, node: int) -> dict[str, Any]:
        """Return what the node would answer to GET /ticks."""
        return await asyncio.to_thread(self._read, node)

    def _read(self, node: int) -> dict[str, Any]:
        """Parse the new spans of all nodes and the new log lines of `node`.  Return the report of `node`."""
        with self._lock:
            *exports, self._unfinished_export = (self._unfinished_export + self._machines.new_exports()).split("\n")
            for line in exports:
                for exporter, span in spans_in_line(line):
                    if exporter < len(self._samples):  # higher numbers are extra instances that a fault has started
                        self._samples[exporter].take_span(span)
            self._samples[node].take_log(self._machines.new_output(node))
            return self._samples[node].report()


def spans_in_line(line: str) -> Iterator[tuple[int, TracedSpan]]:
    """Yield (node, span) for each span in one output line of `collector.py`.  A malformed line yields nothing."""
    from google.protobuf import json_format
    from google.protobuf.message import DecodeError
    from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest

    try:
        number, encoding, compressed = line.split()
        node = int(number)
        body = gzip.GzipFile(fileobj=io.BytesIO(base64.b64decode(compressed))).read(BODY_BYTES_MAX)
        if encoding == "json":
            request = json_format.Parse(body, ExportTraceServiceRequest(), ignore_unknown_fields=True)
        else:
            request = ExportTraceServiceRequest.FromString(body)
    except (ValueError, OSError, EOFError, zlib.error, DecodeError, json_format.ParseError):
        return
    for resource in request.resource_spans:
        for span in (span for scope in resource.scope_spans for span in scope.spans):
            events = [
                SpanEvent(event.name, event.time_unix_nano, attributes_of(event.attributes)) for event in span.events
            ]
            took_ns = span.end_time_unix_nano - span.start_time_unix_nano
            yield node, TracedSpan(span.name, took_ns, attributes_of(span.attributes), events)


class TickSamples:
    """The samples of one node, across its restarts.  `claimed` are the phases in the subject file.

    The methods are thread-safe.
    """

    def __init__(self, claimed: Collection[str]) -> None:
        self._claimed = claimed
        self._durations: defaultdict[str, Counter[int]] = defaultdict(Counter)
        self._other_names: set[str] = set()
        self._unfinished_line = ""
        self._lock = threading.Lock()

    def take_log(self, text: str) -> None:
        """Add the samples in the next piece of the log.  The piece may end inside a line."""
        with self._lock:
            *lines, self._unfinished_line = (self._unfinished_line + text).split("\n")
            for line in lines:
                line = _COLOUR.sub("", line)
                if _HAS_UNIT.search(line):
                    for name, value in _fields_of(line):
                        self._take_field(name, value)

    def take_span(self, span: TracedSpan) -> None:
        """Add the samples in a span.

        If the span has a field for its own phase, the span's duration is not used, because it includes other work.
        """
        fields = [*span.fields.items(), *(field for event in span.events for field in event.fields.items())]
        phase = span.name if span.name in self._claimed else PHASE_OF_SPAN.get(span.name)
        with self._lock:
            for name, value in fields:
                self._take_field(name, value)
            if phase is None:
                self._note_other_name(span.name)
            elif not any(name == phase + LATENCY_SUFFIX for name, _ in fields):
                self._add_sample(phase, span.took_ns)
            self._take_phase_events(span.events)

    def _take_phase_events(self, events: list[SpanEvent]) -> None:
        """Add a sample for each pair of a start event and a complete event."""
        starts: dict[str, int] = {}
        for event in events:
            if found := _PHASE_EVENT.fullmatch(event.name):
                phase, stage = found.groups()
                if stage == "start":
                    starts[phase] = event.at_ns
                elif phase in starts:
                    self._add_sample(phase, event.at_ns - starts.pop(phase))

    def _take_field(self, name: str, value: Any) -> None:
        """Add a sample if the field is the duration of a phase.  Of any other duration, only note the name."""
        unit = name.rpartition("_")[2]
        number = _parse_number(value)
        if "_" not in name or unit not in UNIT_NS or number is None:
            return
        if name in self._claimed:
            self._add_sample(name, number * UNIT_NS[unit])
        elif name.endswith(LATENCY_SUFFIX):
            self._add_sample(name.removesuffix(LATENCY_SUFFIX), number * TICK_NS)
        else:
            self._note_other_name(name)

    def _add_sample(self, phase: str, took_ns: float) -> None:
        """Count one duration.  The number of phases is limited, but claimed phases always have room."""
        has_room = len(self._durations) + len(self._claimed) < PHASES_MAX and len(phase) <= NAME_CHARS_MAX
        if took_ns >= 0 and (has_room or phase in self._durations or phase in self._claimed):
            self._durations[phase][int(min(took_ns, HIGHEST_NS))] += 1

    def _note_other_name(self, name: str) -> None:
        """Remember a timing that belongs to no phase.  The user may have meant it, and misspelled the phase."""
        if len(self._other_names) < PHASES_MAX:
            self._other_names.add(name[:NAME_CHARS_MAX])

    def report(self) -> dict[str, Any]:
        """Return all samples so far, in the form of `tick_reader.TicksResponse`."""
        with self._lock:
            phases = {
                phase: {"count": durations.total(), "histogram": histogram_of(durations).encode().decode()}
                for phase, durations in self._durations.items()
            }
            return {"tick_ns": TICK_NS, "phases": phases, "other_names": sorted(self._other_names)}


def _fields_of(line: str) -> Iterator[tuple[str, Any]]:
    """Return (name, value) for each field of a log line: from its JSON object if it has one, or from `name=value`."""
    with suppress(msgspec.DecodeError, UnicodeError, RecursionError):
        return _flatten(msgspec.json.decode(line[max(0, line.find("{")) :], type=dict[str, Any]))
    return iter(_PLAIN_FIELD.findall(line))


def _flatten(table: dict[str, Any], prefix: str = "", depth: int = 0) -> Iterator[tuple[str, Any]]:
    """Yield the fields of nested objects with dotted names.  For example, {"a": {"b": 1}} gives ("a.b", 1)."""
    for key, value in table.items():
        if not isinstance(value, dict):
            yield prefix + key, value
        elif depth < DEPTH_MAX:
            is_wrapper = not prefix and key.lower() in WRAPPERS
            yield from _flatten(value, "" if is_wrapper else f"{prefix}{key}.", depth + 1)


def _parse_number(value: Any) -> float | None:
    """Return the value as a finite number, or None.  Strings count too, because Rust's `tracing` quotes a u128."""
    if isinstance(value, bool) or not isinstance(value, int | float | str):
        return None
    try:
        number = float(value)
    except (ValueError, OverflowError):
        return None
    return number if isfinite(number) else None
