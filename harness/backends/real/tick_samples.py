"""Finds the times of a program's phases in what it has anyway: its log, and its OpenTelemetry spans.

A *field* is a value with a name in a line of the log, or an attribute of a span or of a span's event.  A line is JSON,
or has `name=value`.  These give a sample:

    a field PHASE.latency_ticks, as in the specification
    a field whose whole name is a claimed phase, and ends with its unit: _ticks, _ns, _us or _ms
    a span whose name is a claimed phase.  The specification's span mesh.gossip.round is the phase `gossip`
    the events gossip.PHASE.start and gossip.PHASE.complete of one span, as in the specification

The result has the form of a node's answer to GET /ticks, so checkers and reports need not know where it came from.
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
"""Loggers put the fields of a line into an object with such a name.  It is no part of a field's name."""
DEPTH_MAX = 8
_HAS_UNIT = re.compile(rf"_(?:{'|'.join(UNIT_NS)})\b")
_PLAIN_FIELD = re.compile(r'(?<![\w.])([\w.]+)="?(\d+(?:\.\d+)?)(?![\w.])')
_COLOUR = re.compile(r"\x1b\[[\d;]*m")
_PHASE_EVENT = re.compile(r"gossip\.(\w+)\.(start|complete)")


class SpanEvent(NamedTuple):
    name: str
    at_ns: int
    fields: Mapping[str, Any]


class TracedSpan(NamedTuple):
    name: str
    took_ns: int
    fields: Mapping[str, Any]
    events: list[SpanEvent]


class TickSources:
    """The logs are read only when a node's ticks are asked for, so the load has the machine in between."""

    def __init__(self, machines: Machines, claimed: Collection[str]) -> None:
        self._machines = machines
        self._samples = [TickSamples(claimed) for _ in range(machines.plan.cluster.nodes)]
        self._unfinished_export = ""
        self._reading = threading.Lock()

    async def report(self, node: int) -> dict[str, Any]:
        """Return what the node would answer to GET /ticks."""
        return await asyncio.to_thread(self._read, node)

    def _read(self, node: int) -> dict[str, Any]:
        with self._reading:
            *exports, self._unfinished_export = (self._unfinished_export + self._machines.new_exports()).split("\n")
            for line in exports:
                for exporter, span in spans_in_line(line):
                    if exporter < len(self._samples):  # the others are twins and impostors
                        self._samples[exporter].take_span(span)
            self._samples[node].take_log(self._machines.new_output(node))
            return self._samples[node].report()


def spans_in_line(line: str) -> Iterator[tuple[int, TracedSpan]]:
    """Yield the node and each span of one line of the `collector`.  A broken export has none."""
    from google.protobuf import json_format
    from google.protobuf.message import DecodeError
    from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest

    try:
        number, form, packed = line.split()
        node = int(number)
        body = gzip.GzipFile(fileobj=io.BytesIO(base64.b64decode(packed))).read(BODY_BYTES_MAX)
        if form == "json":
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
    """The samples of one node, of all its lives.  `claimed` are the phases in the subject's file.

    Any thread may call the methods.
    """

    def __init__(self, claimed: Collection[str]) -> None:
        self._claimed = claimed
        self._durations: defaultdict[str, Counter[int]] = defaultdict(Counter)
        self._other_names: set[str] = set()
        self._unfinished_line = ""
        self._lock = threading.Lock()

    def take_log(self, text: str) -> None:
        """Take the next piece of the log.  It may end inside a line."""
        with self._lock:
            *lines, self._unfinished_line = (self._unfinished_line + text).split("\n")
            for line in lines:
                line = _COLOUR.sub("", line)
                if _HAS_UNIT.search(line):
                    for name, value in _fields_of(line):
                        self._take_field(name, value)

    def take_span(self, span: TracedSpan) -> None:
        """If a span also has a field for its own phase, only that counts, because the span includes more work."""
        fields = [*span.fields.items(), *(field for event in span.events for field in event.fields.items())]
        phase = span.name if span.name in self._claimed else PHASE_OF_SPAN.get(span.name)
        with self._lock:
            for name, value in fields:
                self._take_field(name, value)
            if phase is None:
                self._note_name(span.name)
            elif not any(name == phase + LATENCY_SUFFIX for name, _ in fields):
                self._add(phase, span.took_ns)
            self._take_phase_events(span.events)

    def _take_phase_events(self, events: list[SpanEvent]) -> None:
        starts: dict[str, int] = {}
        for event in events:
            if found := _PHASE_EVENT.fullmatch(event.name):
                phase, stage = found.groups()
                if stage == "start":
                    starts[phase] = event.at_ns
                elif phase in starts:
                    self._add(phase, event.at_ns - starts.pop(phase))

    def _take_field(self, name: str, value: Any) -> None:
        unit = name.rpartition("_")[2]
        number = _number(value)
        if "_" not in name or unit not in UNIT_NS or number is None:
            return
        if name in self._claimed:
            self._add(name, number * UNIT_NS[unit])
        elif name.endswith(LATENCY_SUFFIX):
            self._add(name.removesuffix(LATENCY_SUFFIX), number * TICK_NS)
        else:
            self._note_name(name)

    def _add(self, phase: str, took_ns: float) -> None:
        has_room = len(self._durations) + len(self._claimed) < PHASES_MAX and len(phase) <= NAME_CHARS_MAX
        if took_ns >= 0 and (has_room or phase in self._durations or phase in self._claimed):
            self._durations[phase][int(min(took_ns, HIGHEST_NS))] += 1

    def _note_name(self, name: str) -> None:
        if len(self._other_names) < PHASES_MAX:
            self._other_names.add(name[:NAME_CHARS_MAX])

    def report(self) -> dict[str, Any]:
        """Return all samples so far, as `looks.ToldTicks` has them."""
        with self._lock:
            phases = {
                phase: {"count": durations.total(), "histogram": histogram_of(durations).encode().decode()}
                for phase, durations in self._durations.items()
            }
            return {"tick_ns": TICK_NS, "phases": phases, "other_names": sorted(self._other_names)}


def _fields_of(line: str) -> Iterator[tuple[str, Any]]:
    with suppress(msgspec.DecodeError, UnicodeError, RecursionError):
        return _flattened(msgspec.json.decode(line[max(0, line.find("{")) :], type=dict[str, Any]))
    return iter(_PLAIN_FIELD.findall(line))


def _flattened(table: dict[str, Any], prefix: str = "", depth: int = 0) -> Iterator[tuple[str, Any]]:
    for key, value in table.items():
        if not isinstance(value, dict):
            yield prefix + key, value
        elif depth < DEPTH_MAX:
            is_wrapper = not prefix and key.lower() in WRAPPERS
            yield from _flattened(value, "" if is_wrapper else f"{prefix}{key}.", depth + 1)


def _number(value: Any) -> float | None:
    """Rust's `tracing` writes a u128, as `as_nanos` returns it, as a string."""
    if isinstance(value, bool) or not isinstance(value, int | float | str):
        return None
    try:
        number = float(value)
    except (ValueError, OverflowError):
        return None
    return number if isfinite(number) else None
