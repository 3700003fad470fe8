"""Receives the OpenTelemetry metrics and traces that nodes export over OTLP/HTTP.

If a campaign observes telemetry, `RealBackend` starts a `TelemetryReceiver`, and puts its URL into each node's
configuration.  Each export is summarised as plain data, and goes into the history as a `telemetry` event.  Checkers can
then see what the nodes export.

A *resource* is OTLP's word for the source of telemetry, which here is a node.  One export may have several.
"""

from __future__ import annotations

import gzip
import io
import secrets
import time
import zlib
from base64 import b64encode
from collections import Counter
from collections.abc import Callable, Iterable
from math import isfinite
from typing import Any

from aiohttp import web

BODY_BYTES_MAX = 4 * 1024 * 1024
"""The maximum size of an export, both as it is sent and after decompression."""
EXPORTS_MAX = 100_000
"""The maximum number of exports of all nodes together.  Later ones are refused."""
VALUE_DEPTH_MAX = 8
"""Lists and maps in an attribute are truncated at this depth, because a history limits the depth of its events."""
LOCALHOST = "127.0.0.1"

OnExport = Callable[[str, int, int, dict[str, Any]], None]
"""Called for each exported resource with (the node's id from the URL, monotonic ns, Unix ns, the event's data)."""


class TelemetryReceiver:
    """An HTTP server on loopback for the nodes' telemetry.  A node exports to URL/AGENT_ID, with the URL from `start`.

    The path of that URL is a secret, so other users of the machine cannot add telemetry to a run.
    """

    def __init__(self, on_export: OnExport) -> None:
        self._on_export = on_export
        self._exports = 0
        self._path = f"/{secrets.token_hex(16)}"
        application = web.Application(client_max_size=BODY_BYTES_MAX)
        application.add_routes([web.post(self._path + "/{agent}/v1/{signal:metrics|traces}", self._handle_export)])
        self._runner = web.AppRunner(application, access_log=None, auto_decompress=False, shutdown_timeout=1.0)

    async def start(self) -> str:
        """Start to listen, and return the URL for the exports of nodes, without an agent id."""
        await self._runner.setup()
        await web.TCPSite(self._runner, LOCALHOST, 0).start()
        return f"http://{LOCALHOST}:{self._runner.addresses[0][1]}{self._path}"

    async def stop(self) -> None:
        await self._runner.cleanup()

    async def _handle_export(self, request: web.Request) -> web.Response:
        from google.protobuf.message import DecodeError

        self._exports += 1
        if self._exports > EXPORTS_MAX:
            return web.Response(status=400, text="too many exports")
        parse = metrics_in if request.match_info["signal"] == "metrics" else spans_in
        try:
            resources = parse(await _read_body(request))
        except DecodeError as error:
            return web.Response(status=400, text=str(error))
        now, wall = time.monotonic_ns(), time.time_ns()
        for at, data in resources:
            event_wall = at or wall  # without a time of its own, the event gets its time of arrival
            self._on_export(request.match_info["agent"], now - wall + event_wall, event_wall, data)
        return web.Response(content_type="application/x-protobuf")


async def _read_body(request: web.Request) -> bytes:
    """Return the decompressed body.  Raises the HTTP error for a body that is too large or cannot be decompressed."""
    coding = request.headers.get("Content-Encoding", "").strip().lower()
    if coding not in ("", "identity", "gzip"):
        raise web.HTTPUnsupportedMediaType(text="Content-Encoding: must be gzip or identity")
    body = await request.read()
    if coding == "gzip":
        try:
            body = gzip.GzipFile(fileobj=io.BytesIO(body)).read(BODY_BYTES_MAX + 1)
        except (OSError, EOFError, zlib.error) as error:
            raise web.HTTPBadRequest(text=f"the body is not gzip: {error}") from None
        if len(body) > BODY_BYTES_MAX:
            raise web.HTTPRequestEntityTooLarge(BODY_BYTES_MAX, len(body))
    return body


def metrics_in(body: bytes) -> list[tuple[int, dict[str, Any]]]:
    """Parse an ExportMetricsServiceRequest.  Return (Unix ns of the newest value, event data) for each resource.

    Raises DecodeError.
    """
    from opentelemetry.proto.collector.metrics.v1.metrics_service_pb2 import ExportMetricsServiceRequest

    resources = []
    for resource in ExportMetricsServiceRequest.FromString(body).resource_metrics:
        metrics: dict[str, list[dict[str, Any]]] = {}
        at = since = 0
        for metric in (metric for scope in resource.scope_metrics for metric in scope.metrics):
            kind = metric.WhichOneof("data")
            points = getattr(metric, kind).data_points if kind else []
            metrics[metric.name] = [
                {"attributes": attributes_of(point.attributes), "value": _point_value(point)} for point in points
            ]
            for point in points:
                at, since = max(at, point.time_unix_nano), max(since, point.start_time_unix_nano)
        resources.append(
            (at, {"resource": attributes_of(resource.resource.attributes), "for_ns": at - since, "metrics": metrics})
        )
    return resources


def spans_in(body: bytes) -> list[tuple[int, dict[str, Any]]]:
    """Parse an ExportTraceServiceRequest.  Return (0, event data) for each resource.  Raises DecodeError.

    The 0 says that the event has no time of its own.  Spans that have the same name, attribute keys and event names
    become one entry with a count.
    """
    from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest

    resources = []
    for resource in ExportTraceServiceRequest.FromString(body).resource_spans:
        counts = Counter(
            (
                span.name,
                _sorted_names(pair.key for pair in span.attributes),
                _sorted_names(event.name for event in span.events),
            )
            for scope in resource.scope_spans
            for span in scope.spans
        )
        spans = [
            {"name": name, "attributes": attributes, "events": events, "count": count}
            for (name, attributes, events), count in counts.items()
        ]
        resources.append((0, {"resource": attributes_of(resource.resource.attributes), "spans": spans}))
    return resources


def _point_value(point: Any) -> Any:
    """Return the value of a metric's data point.  For a histogram, return the number of its samples."""
    return getattr(point, point.WhichOneof("value") or "as_int") if hasattr(point, "as_int") else point.count


def attributes_of(attributes: Iterable[Any], depth: int = 0) -> dict[str, Any]:
    """Convert a list of OTLP key-value pairs into a dict."""
    return {pair.key: _any_value(pair.value, depth) for pair in attributes}


def _any_value(value: Any, depth: int) -> Any:
    """Convert an `AnyValue` to what a history can store.  Bytes become base64, as in OTLP's JSON."""
    kind = value.WhichOneof("value")
    if kind is None:
        return ""
    if depth >= VALUE_DEPTH_MAX:
        return "..."
    if kind == "array_value":
        return [_any_value(element, depth + 1) for element in value.array_value.values]
    if kind == "kvlist_value":
        return attributes_of(value.kvlist_value.values, depth + 1)
    if kind == "bytes_value":
        return b64encode(value.bytes_value).decode()
    if kind == "double_value" and not isfinite(value.double_value):
        return str(value.double_value)
    return getattr(value, kind)


def _sorted_names(names: Iterable[str]) -> tuple[str, ...]:
    return tuple(sorted(set(names)))
