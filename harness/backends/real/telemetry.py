"""Turns the metrics and traces that nodes export over OTLP/HTTP into `telemetry` events."""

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
"""The limit of an export, both as it is sent and after decompression."""
EXPORTS_MAX = 100_000
"""The most exports of all nodes together.  Later ones are refused."""
VALUE_DEPTH_MAX = 8
"""Lists and maps in an attribute are cut below this depth, because a history limits the depth of its events."""
LOCALHOST = "127.0.0.1"

OnExport = Callable[[str, int, int, dict[str, Any]], None]
"""Called for each export with (agent id in its URL, monotonic ns, Unix ns, data of the event)."""


class TelemetryReceiver:
    """Receives the telemetry of nodes on loopback.  Each node exports to the URL of `start`, "/" and its agent id.

    The path of that URL is a secret, so other users of the machine cannot add telemetry to a run.
    """

    def __init__(self, heard: OnExport) -> None:
        self._heard = heard
        self._exports = 0
        self._path = f"/{secrets.token_hex(16)}"
        application = web.Application(client_max_size=BODY_BYTES_MAX)
        application.add_routes([web.post(self._path + "/{agent}/v1/{signal:metrics|traces}", self._take)])
        self._runner = web.AppRunner(application, access_log=None, auto_decompress=False, shutdown_timeout=1.0)

    async def start(self) -> str:
        """Start to listen, and return the URL for the exports of nodes, without an agent id."""
        await self._runner.setup()
        await web.TCPSite(self._runner, LOCALHOST, 0).start()
        return f"http://{LOCALHOST}:{self._runner.addresses[0][1]}{self._path}"

    async def stop(self) -> None:
        await self._runner.cleanup()

    async def _take(self, request: web.Request) -> web.Response:
        from google.protobuf.message import DecodeError

        self._exports += 1
        if self._exports > EXPORTS_MAX:
            return web.Response(status=400, text="too many exports")
        read = metrics_in if request.match_info["signal"] == "metrics" else spans_in
        try:
            told = read(await _body(request))
        except DecodeError as error:
            return web.Response(status=400, text=str(error))
        now, wall = time.monotonic_ns(), time.time_ns()
        for at, data in told:
            self._heard(request.match_info["agent"], now - wall + (at or wall), at or wall, data)
        return web.Response(content_type="application/x-protobuf")


async def _body(request: web.Request) -> bytes:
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
    """Return (Unix ns of the newest value, data) for each resource in an ExportMetricsServiceRequest.

    Raises DecodeError.
    """
    from opentelemetry.proto.collector.metrics.v1.metrics_service_pb2 import ExportMetricsServiceRequest

    found = []
    for resource in ExportMetricsServiceRequest.FromString(body).resource_metrics:
        metrics: dict[str, list[dict[str, Any]]] = {}
        at = since = 0
        for metric in (one for scope in resource.scope_metrics for one in scope.metrics):
            kind = metric.WhichOneof("data")
            points = getattr(metric, kind).data_points if kind else []
            metrics[metric.name] = [
                {"attributes": attributes_of(one.attributes), "value": _value(one)} for one in points
            ]
            for point in points:
                at, since = max(at, point.time_unix_nano), max(since, point.start_time_unix_nano)
        found.append(
            (at, {"resource": attributes_of(resource.resource.attributes), "for_ns": at - since, "metrics": metrics})
        )
    return found


def spans_in(body: bytes) -> list[tuple[int, dict[str, Any]]]:
    """Return (0, data) for each resource in an ExportTraceServiceRequest.  Raises DecodeError.

    The 0 means that the time of arrival counts.  Spans with the same names are only counted.
    """
    from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest

    found = []
    for resource in ExportTraceServiceRequest.FromString(body).resource_spans:
        alike = Counter(
            (span.name, _names(one.key for one in span.attributes), _names(one.name for one in span.events))
            for scope in resource.scope_spans
            for span in scope.spans
        )
        spans = [
            {"name": name, "attributes": attributes, "events": events, "count": count}
            for (name, attributes, events), count in alike.items()
        ]
        found.append((0, {"resource": attributes_of(resource.resource.attributes), "spans": spans}))
    return found


def _value(point: Any) -> Any:
    """Return a point's value.  For a histogram, this is the number of its values."""
    return getattr(point, point.WhichOneof("value") or "as_int") if hasattr(point, "as_int") else point.count


def attributes_of(attributes: Iterable[Any], depth: int = 0) -> dict[str, Any]:
    return {one.key: _any_value(one.value, depth) for one in attributes}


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


def _names(names: Iterable[str]) -> tuple[str, ...]:
    return tuple(sorted(set(names)))
