"""Telemetry: the mesh in memory against its schema, and real nodes that export to a receiver of OTLP/HTTP."""

import asyncio
import gzip
import json
import re
import socket
import subprocess
import sys
import threading
import time
import urllib.request
from contextlib import closing
from functools import partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from itertools import count
from pathlib import Path

import aiohttp
import pytest
from opentelemetry.exporter.otlp.proto.common.metrics_encoder import encode_metrics
from opentelemetry.exporter.otlp.proto.common.trace_encoder import encode_spans
from opentelemetry.proto.collector.metrics.v1.metrics_service_pb2 import ExportMetricsServiceRequest
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest
from prometheus_client.parser import text_string_to_metric_families

from checkers.compose import check
from checkers.history import History, NodeEvent
from harness.backends.real.telemetry import BODY_BYTES_MAX, TelemetryReceiver, metrics_in, spans_in
from harness.observers.mesh.header import telemetry_schema
from knhk_mesh.effects import Event, Send
from knhk_mesh.formats.commits import open_commit
from knhk_mesh.node import Node
from knhk_mesh.settings import TelemetryTable
from knhk_mesh.telemetry.export import FLUSH_SECONDS, Exporter
from knhk_mesh.telemetry.readings import Reader, metrics
from tests.checkers.histories import header
from tests.mesh_shell import Shell
from tests.node_process import ROOT
from tests.node_process import Node as Process
from tests.waiting import PATIENCE_S

COUNT = 4


class Exporting(Shell):
    """A shell whose nodes export to memory; `history` has what they told and what they exported."""

    def __init__(self) -> None:
        self.now = 0
        self.passed = count()
        table = TelemetryTable(export="memory")
        self.exporters = [
            Exporter(table, agent=f"{number:02x}", region="", topology="random", ticks=self.ticks)
            for number in range(COUNT)
        ]
        self.history: list[NodeEvent] = []
        super().__init__(COUNT, roster=True)
        for node, exporter in zip(self.nodes, self.exporters, strict=True):
            exporter.start(partial(self._read, Reader(node, exporter.tally)))

    def ticks(self) -> int:
        """Each reading is a little later than the one before."""
        return self.now + next(self.passed)

    def _read(self, reader: Reader):
        return reader.read(self.now)

    def boot(self, number: int, seed: int = 0) -> Node:
        tally = self.exporters[number].tally
        made = super().boot(number, seed)
        opener = partial(open_commit, verify=tally.verify)
        node = Node(
            made.config,
            made.replica._signer,
            random=made._random,
            ticks=self.ticks,
            phases=tally.phases,
            opener=opener,
        )
        receive = node.receive

        def received(now, peer, frame):
            tally.received(len(frame))
            return receive(now, peer, frame)

        node.receive = received
        return node

    def take(self, number: int, effects) -> list:
        tally = self.exporters[number].tally
        tally.at = self.now
        for effect in effects:
            if isinstance(effect, Send):
                tally.sent(len(effect.frame))
            elif isinstance(effect, Event):
                tally.told(effect, self.nodes[number].gossip.rounds if hasattr(self, "nodes") else 0)
                self.tell(number, effect.name, effect.data)
        return super().take(number, effects)

    def tell(self, number: int, name: str, data: dict) -> None:
        self.history.append(NodeEvent(node=number, name=name, monotonic=self.now, wall=0, t=self.now, data=data))

    def export(self) -> None:
        """Everything goes the way of real exports, through the official messages."""
        for number, exporter in enumerate(self.exporters):
            exporter.tally.end()
            for read, encoded in (
                (metrics_in, encode_metrics(exporter.reader.get_metrics_data())),
                (spans_in, encode_spans(exporter.spans.get_finished_spans())),
            ):
                for _, data in read(encoded.SerializeToString()):
                    self.tell(number, "telemetry", data)

    def judge(self):
        made = header(nodes=COUNT, checks=["telemetry"])
        made.telemetry.update(telemetry_schema())
        return check(History(made, self.history)).results[0]


def connected(source: int, target: int) -> bool:
    return False


def cut_off(source: int, target: int) -> bool:
    return 0 in (source, target)


def test_the_unchanged_mesh_exports_what_the_schema_says() -> None:
    shell = Exporting()
    shell.settle_down()
    for element in range(30):
        shell.add(element % COUNT, element)
        lose = cut_off if 10 <= element < 20 else connected
        shell.round(lose=lose)
        shell.pulse(lose=lose)
    shell.settle_down()
    for _ in range(12):
        shell.round()
    shell.export()
    assert [one["to"] for one in shell.told(0, "state")].count("partitioned") == 1
    found = shell.judge()
    assert found.validity == "valid", found
    for span in shell.exporters[1].spans.get_finished_spans():
        assert all(span.start_time <= event.timestamp <= span.end_time for event in span.events), span.to_json()


def test_every_metric_that_is_always_there_is_required_in_the_schema() -> None:
    shell = Exporting()
    always = {
        one["metric_name"] for one in telemetry_schema()["groups"] if one.get("metric_requirement_level") == "required"
    }
    assert (
        always - {"mesh.gossip.latency"}
        <= set(Reader(shell.nodes[0], shell.exporters[0].tally).read(0))
        <= set(metrics())
    )


class Collector:
    """Takes in OTLP/HTTP, and knows nothing but the official messages."""

    def __init__(self) -> None:
        self.metrics: list[ExportMetricsServiceRequest] = []
        self.spans: list[ExportTraceServiceRequest] = []
        taken = {
            "/v1/metrics": (ExportMetricsServiceRequest, self.metrics),
            "/v1/traces": (ExportTraceServiceRequest, self.spans),
        }

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                kind, found = taken[self.path]
                found.append(kind.FromString(self.rfile.read(int(self.headers["Content-Length"]))))
                self.send_response(200)
                self.end_headers()

            def log_message(self, *_) -> None:
                pass

        self.server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server.server_port}"
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def close(self) -> None:
        self.server.shutdown()
        self.server.server_close()


@pytest.fixture
def collector():
    made = Collector()
    yield made
    made.close()


@pytest.fixture
def node(tmp_path: Path):
    made = Process(tmp_path / "home")
    yield made
    made.end()


def configure(node: Process, **table: object) -> None:
    with node.config.open("a") as file:
        file.write("\n[telemetry]\n" + "".join(f"{key} = {json.dumps(value)}\n" for key, value in table.items()))


@pytest.mark.real_nodes
def test_a_running_node_exports_official_messages_and_the_rest_when_it_ends(
    node: Process, collector: Collector
) -> None:
    configure(node, endpoint=collector.url, interval_ms=200)
    node.start()
    until = time.monotonic() + PATIENCE_S
    while not (collector.metrics and collector.spans):
        assert time.monotonic() < until
        time.sleep(0.02)
    assert (
        node.call(
            "POST", "/operations", {"operations": [{"object": "s", "type": "gset", "action": "add", "value": 1}]}
        )[0]
        == 200
    )
    assert node.stop() == 0
    [resource] = collector.metrics[-1].resource_metrics
    assert {one.key: one.value.string_value for one in resource.resource.attributes}["mesh.node_id"] == node.agent
    found = {one.name: one for scope in resource.scope_metrics for one in scope.metrics}
    commits = [
        one
        for one in found["mesh.message.validated"].sum.data_points
        if one.attributes[0].value.string_value == "commit"
    ]
    assert [one.as_double or one.as_int for one in commits] == [1], "the last export has the last write"
    names = {
        span.name
        for one in collector.spans
        for found in one.resource_spans
        for scope in found.scope_spans
        for span in scope.spans
    }
    assert "mesh.gossip.round" in names


@pytest.mark.real_nodes
def test_a_collector_that_never_answers_holds_up_the_end_of_a_node_for_a_bounded_time(node: Process) -> None:
    with closing(socket.create_server(("127.0.0.1", 0))) as silent:
        configure(node, endpoint=f"http://127.0.0.1:{silent.getsockname()[1]}", interval_ms=100)
        node.start()
        asked = time.monotonic()
        assert node.stop() == 0
        assert time.monotonic() - asked < FLUSH_SECONDS + 5


@pytest.mark.real_nodes
def test_a_scrape_gets_the_metrics_as_prometheus_text(node: Process) -> None:
    node.start()
    url = f"http://127.0.0.1:{node.port}/metrics"
    request = urllib.request.Request(url, headers={"Authorization": f"Bearer {node.token}"})
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=PATIENCE_S) as answer:
        found = {one.name: one for one in text_string_to_metric_families(answer.read().decode())}
    assert found["mesh_peer_count"].samples[0].value == 0 and found["mesh_gossip_round"].type == "counter"
    assert found["mesh_message_validated"].samples[0].labels == {"validation_type": "frame"}


def test_without_a_table_no_sdk_is_imported() -> None:
    program = "import sys, knhk_mesh.process.serve; sys.exit(any('opentelemetry' in name for name in sys.modules))"
    assert subprocess.run([sys.executable, "-c", program], cwd=ROOT, check=False).returncode == 0


@pytest.mark.parametrize(
    ("table", "said"),
    [
        ({"endpoint": "collector:4318"}, "telemetry.endpoint: collector:4318 is no URL"),
        ({"export": "file"}, "telemetry.export"),
        ({"interval_ms": 1}, "telemetry.interval_ms"),
        ({"headers": "x"}, "telemetry"),
    ],
)
def test_a_wrong_table_is_one_line(node: Process, table: dict, said: str) -> None:
    configure(node, **table)
    code, error = node.run()
    assert code == 64 and said in error and error.count("\n") == 1


def test_the_receiver_of_the_harness_refuses_what_is_too_much_or_no_message() -> None:
    heard: list[tuple] = []

    async def send() -> list[int]:
        receiver = TelemetryReceiver(lambda *told: heard.append(told))
        url = await receiver.start()
        bodies = [ExportTraceServiceRequest().SerializeToString(), b"\xff" * 9, bytes(BODY_BYTES_MAX + 1)]
        try:
            async with aiohttp.ClientSession(trust_env=False) as session:
                answers = [await session.post(f"{url}/ab/v1/traces", data=body) for body in bodies]
                return [answer.status for answer in answers]
        finally:
            await receiver.stop()

    assert asyncio.run(send()) == [200, 400, 413]
    assert heard == []


def test_the_receiver_takes_gzip_within_its_limit() -> None:
    heard: list[tuple] = []
    message = ExportTraceServiceRequest()
    message.resource_spans.add().scope_spans.add().spans.add(name="merge")
    packed, large = gzip.compress(message.SerializeToString()), gzip.compress(bytes(BODY_BYTES_MAX + 1))
    exports = [("gzip", packed), ("gzip", packed[:-5]), ("gzip", b"plain"), ("gzip", large), ("br", packed)]

    async def send() -> list[int]:
        receiver = TelemetryReceiver(lambda *event: heard.append(event))
        url = f"{await receiver.start()}/ab/v1/traces"
        try:
            async with aiohttp.ClientSession(trust_env=False) as session:
                return [
                    (await session.post(url, data=body, headers={"Content-Encoding": coding})).status
                    for coding, body in exports
                ]
        finally:
            await receiver.stop()

    assert asyncio.run(send()) == [200, 400, 400, 413, 415]
    assert [data["spans"][0]["name"] for *_, data in heard] == ["merge"]


def test_the_receiver_takes_no_export_without_its_secret() -> None:
    async def send() -> list[int]:
        receiver = TelemetryReceiver(lambda *event: None)
        url = await receiver.start()
        address = url.rpartition("/")[0]
        try:
            async with aiohttp.ClientSession(trust_env=False) as session:
                bases = (url, address, f"{address}/wrong")
                return [(await session.post(f"{base}/ab/v1/traces")).status for base in bases]
        finally:
            await receiver.stop()

    assert asyncio.run(send()) == [200, 404, 404]


def test_the_dashboard_shows_metrics_that_there_are() -> None:
    page = (ROOT / "compose" / "prometheus" / "consoles" / "mesh.html").read_text()
    shown = {name.removesuffix("_total") for name in re.findall(r"mesh_[a-z_]+", page)}
    assert shown and shown <= {name.replace(".", "_") for name in metrics()}
