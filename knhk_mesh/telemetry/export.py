"""Exports a node's metrics and spans with the OpenTelemetry SDK.

Settings that the configuration does not have come from the SDK's environment variables: the collector
(OTEL_EXPORTER_OTLP_ENDPOINT), the interval (OTEL_METRIC_EXPORT_INTERVAL), the share of rounds that become spans
(OTEL_TRACES_SAMPLER).  The SDK exports in its own threads.  Metrics are read in the node's thread.
"""

from __future__ import annotations

import asyncio
import threading
import time
from collections.abc import Callable, Iterable
from concurrent.futures import TimeoutError as NotInTime

from opentelemetry.sdk.metrics import MeterProvider
from opentelemetry.sdk.metrics.export import (
    AggregationTemporality,
    ConsoleMetricExporter,
    Gauge,
    InMemoryMetricReader,
    Metric,
    MetricExporter,
    MetricProducer,
    MetricReader,
    NumberDataPoint,
    PeriodicExportingMetricReader,
    ScopeMetrics,
    Sum,
)
from opentelemetry.sdk.resources import Resource
from opentelemetry.sdk.trace import SpanProcessor, TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor, ConsoleSpanExporter, SimpleSpanProcessor, SpanExporter
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from opentelemetry.sdk.util.instrumentation import InstrumentationScope

from knhk_mesh.settings import TelemetryTable
from knhk_mesh.telemetry.readings import Readings, metric
from knhk_mesh.telemetry.spans import TracingTally
from knhk_mesh.telemetry.ticks import TickSource

SCOPE = InstrumentationScope("knhk_mesh")
FLUSH_SECONDS = 3.0
"""The longest time by which telemetry may delay the end of a node."""
REQUEST_SECONDS = 2.0
READ_SECONDS = 1.0

Read = Callable[[], Readings]


class Exporter:
    """Exports a node's spans and metrics with OpenTelemetry.

    The node must use `tally`, which makes the spans.  Metrics are exported after `start`.
    """

    def __init__(
        self,
        table: TelemetryTable,
        *,
        agent: str,
        region: str,
        topology: str,
        ticks: TickSource = time.perf_counter_ns,
    ) -> None:
        self._table = table
        self._resource = Resource.create({"service.name": "knhk_mesh", "mesh.node_id": agent, "mesh.region": region})
        self.spans = InMemorySpanExporter()
        self.reader: MetricReader | None = None
        self._meters: MeterProvider | None = None
        self._tracers = TracerProvider(resource=self._resource, shutdown_on_exit=False)
        self._tracers.add_span_processor(self._span_processor())
        offset = time.time_ns() - ticks()
        self._unix: TickSource = lambda: ticks() + offset
        self._started = self._unix()
        self.tally = TracingTally(self._tracers.get_tracer(SCOPE.name), ticks, unix_offset_ns=offset, topology=topology)

    def start(self, read: Read) -> None:
        """Start to export the metrics that `read` returns.

        `read` is called in the thread of the running loop, except if the configuration exports to "memory".
        """
        read = read if self._table.export == "memory" else _on_loop(read)
        self.reader = self._metric_reader(_Producer(read, self._unix, self._started))
        self._meters = MeterProvider([self.reader], resource=self._resource, shutdown_on_exit=False)

    async def stop(self) -> None:
        """Export the remaining data, for at most FLUSH_SECONDS.  Call it after the node has ended."""
        self.tally.end()
        flushing = threading.Thread(target=self._flush, daemon=True)
        flushing.start()
        until = time.monotonic() + FLUSH_SECONDS
        while flushing.is_alive() and time.monotonic() < until:
            await asyncio.sleep(0.01)

    def _flush(self) -> None:
        if self._meters is not None:
            self._meters.shutdown()
        self._tracers.shutdown()

    def _span_processor(self) -> SpanProcessor:
        if self._table.export == "memory":
            return SimpleSpanProcessor(self.spans)
        exporter: SpanExporter = ConsoleSpanExporter()
        if self._table.export == "otlp":
            from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter

            exporter = OTLPSpanExporter(endpoint=self._endpoint("traces"), timeout=REQUEST_SECONDS)
        return BatchSpanProcessor(exporter, schedule_delay_millis=self._table.interval_ms)

    def _metric_reader(self, producer: MetricProducer) -> MetricReader:
        if self._table.export == "memory":
            return InMemoryMetricReader(metric_producers=[producer])
        exporter: MetricExporter = ConsoleMetricExporter()
        if self._table.export == "otlp":
            from opentelemetry.exporter.otlp.proto.http.metric_exporter import OTLPMetricExporter

            exporter = OTLPMetricExporter(endpoint=self._endpoint("metrics"), timeout=REQUEST_SECONDS)
        return PeriodicExportingMetricReader(exporter, self._table.interval_ms, metric_producers=[producer])

    def _endpoint(self, signal: str) -> str | None:
        """The collector's URL for "traces" or "metrics".

        None if the configuration has no endpoint.  The SDK then uses its environment variable.
        """
        base = self._table.endpoint
        return f"{base.rstrip('/')}/v1/{signal}" if base else None


class _Producer(MetricProducer):
    """Converts readings to the SDK's metrics.  `unix` returns the time in ns.  The counts began at `started`."""

    def __init__(self, read: Read, unix: TickSource, started: int) -> None:
        self._read = read
        self._unix = unix
        self._started = started

    def produce(self, timeout_millis: float = 10_000) -> Iterable[ScopeMetrics]:
        """Every metric that has a value."""
        readings, now = self._read(), self._unix()
        yield ScopeMetrics(SCOPE, [self._metric(name, values, now) for name, values in readings.items()], "")

    def _metric(self, name: str, values: list[tuple[dict[str, str], float]], now: int) -> Metric:
        schema = metric(name)
        points = [NumberDataPoint(attributes, self._started, now, value) for attributes, value in values]
        counts = schema.instrument == "counter"
        data = Sum(points, AggregationTemporality.CUMULATIVE, is_monotonic=True) if counts else Gauge(points)
        return Metric(name, schema.brief, schema.unit, data)


def _on_loop(read: Read) -> Read:
    """A function that calls `read` in the thread of the running loop.  It returns no metrics if that takes too long."""
    loop = asyncio.get_running_loop()

    async def reading() -> Readings:
        return read()

    def called() -> Readings:
        waiting = asyncio.run_coroutine_threadsafe(reading(), loop)
        try:
            return waiting.result(READ_SECONDS)
        except NotInTime:
            waiting.cancel()
            return {}

    return called
