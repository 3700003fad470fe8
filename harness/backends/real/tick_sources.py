"""Collects the samples for a subject's `[ticks]` from the logs and the spans of its real nodes."""

from __future__ import annotations

import asyncio
import base64
import gzip
import io
import threading
import zlib
from collections.abc import Collection, Iterator
from typing import Any

from harness.backends.real.collector import BODY_BYTES_MAX
from harness.backends.real.machines import Machines
from harness.backends.real.telemetry import attributes_of
from harness.backends.real.tick_samples import SpanEvent, TickSamples, TracedSpan


class TickSources:
    """The logs are read only when a node's ticks are asked for, so the load has the machine in between."""

    def __init__(self, machines: Machines, claimed: Collection[str]) -> None:
        self._machines = machines
        self._samples = [TickSamples(claimed) for _ in range(machines.plan.cluster.nodes)]
        self._unfinished_export = ""
        self._reading = threading.Lock()

    async def told(self, node: int) -> dict[str, Any]:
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
            return self._samples[node].told()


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
