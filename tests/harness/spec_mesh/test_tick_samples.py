"""Samples of ticks from logs as real loggers write them, and from spans as real exporters send them."""

import gzip
import json
import subprocess
import sys
import urllib.error
import urllib.request

import pytest
from opentelemetry.exporter.otlp.proto.http import Compression
from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor

from checkers.cost.ticks import TICK_NS
from checkers.cost.windows import decode
from harness.backends.real import collector
from harness.backends.real.tick_reader import PHASES_MAX
from harness.backends.real.tick_samples import TickSamples, spans_in_line


def ticks_of(samples):
    """Return the samples of each phase, in ticks."""
    phases = samples.report()["phases"].items()
    return {name: sorted(round(ns / TICK_NS) for ns in decode(told["histogram"]).elements()) for name, told in phases}


def from_log(*pieces, claimed=()):
    samples = TickSamples(claimed)
    for piece in pieces:
        samples.take_log(piece)
    return samples


LINES = {
    "Go's slog": '{"time":"2027-01-04T10:00:00Z","level":"INFO","msg":"round","gossip.latency_ticks":120}',
    "a group of slog": '{"msg":"round","gossip":{"peers":3,"latency_ticks":120}}',
    "tracing's JSON": '{"level":"INFO","fields":{"message":"round","gossip.latency_ticks":120},"target":"mesh"}',
    "a u128 of tracing": '{"fields":{"gossip.latency_ticks":"120"}}',
    "tracing's text": "10:00:00 INFO mesh: round \x1b[3mgossip.latency_ticks\x1b[0m\x1b[2m=\x1b[0m120 peers=3",
    "logfmt": 'level=info msg="round {1}" gossip.latency_ticks="120"',
    "JSON after a prefix": '2027/01/04 10:00:00 {"gossip.latency_ticks": 120.0}',
    "a line of Windows": '{"gossip.latency_ticks": 120}\r',
}


@pytest.mark.parametrize("line", LINES.values(), ids=LINES)
def test_a_field_of_the_specification_is_a_sample(line):
    assert ticks_of(from_log(line + "\n")) == {"gossip": [120]}


@pytest.mark.parametrize("value", ["true", "null", '"soon"', "-4", '"nan"', "[1]", "1e999"])
def test_what_is_no_time_is_no_sample(value):
    assert ticks_of(from_log(f'{{"gossip.latency_ticks": {value}}}\n')) == {}


def test_a_line_counts_once_when_it_is_whole():
    assert ticks_of(from_log("gossip.latency_ticks=1", "2", "0\ngossip.latency_ticks=9")) == {"gossip": [120]}


def test_a_claimed_field_has_its_own_unit_and_others_are_only_named():
    samples = from_log('{"flush_us": 25, "wait_ms": 3, "peers": 4}\n', claimed=["flush_us"])
    assert (ticks_of(samples), samples.report()["other_names"]) == ({"flush_us": [100]}, ["wait_ms"])


def test_endless_names_do_not_crowd_out_a_claimed_phase():
    names = "".join(f"p{number}.latency_ticks=1 q{number}_ms=1\n" for number in range(3 * PHASES_MAX))
    told = from_log(names, "gossip.latency_ticks=5\n", claimed=["gossip"]).report()
    assert "gossip" in told["phases"]
    assert len(told["phases"]) == len(told["other_names"]) == PHASES_MAX


@pytest.fixture
def exports():
    """The collector's URL, and a function that returns the samples of its next lines."""
    with subprocess.Popen([sys.executable, collector.__file__, "127.0.0.1"], stdout=subprocess.PIPE, text=True) as run:

        def received(lines, claimed=()):
            samples = TickSamples(claimed)
            for _ in range(lines):
                for node, span in spans_in_line(run.stdout.readline()):
                    assert node == 2
                    samples.take_span(span)
            return samples

        yield run.stdout.readline().strip(), received
        run.kill()


@pytest.mark.parametrize("compression", [Compression.NoCompression, Compression.Gzip])
def test_the_spans_of_the_specification_are_samples(exports, compression):
    url, received = exports
    provider = TracerProvider()
    provider.add_span_processor(SimpleSpanProcessor(OTLPSpanExporter(f"{url}/2/v1/traces", compression=compression)))
    tracer = provider.get_tracer("mesh")
    a_round = tracer.start_span("mesh.gossip.round", start_time=1000)
    a_round.add_event("gossip.push.start", timestamp=2000)
    a_round.add_event("gossip.push.complete", timestamp=2500)
    a_round.end(end_time=1000 + 80 * TICK_NS)
    tracer.start_span("mesh.gossip.round", attributes={"gossip.latency_ticks": 7}).end()
    tracer.start_span("db.commit", start_time=1).end(end_time=1 + 40 * TICK_NS)
    tracer.start_span("GET /status").end()
    provider.shutdown()
    samples = received(4, claimed=["db.commit"])
    assert ticks_of(samples) == {"gossip": [7, 80], "push": [2], "db.commit": [40]}
    assert samples.report()["other_names"] == ["GET /status"]


def post(url, body, **headers):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(urllib.request.Request(url, body, headers)) as answer:
        return answer.read()


def test_json_in_chunks_is_read_and_a_broken_export_is_passed_over(exports):
    url, received = exports
    span = {"traceId": "5b" * 16, "spanId": "ee" * 8, "name": "flush", "kind": 1}
    span |= {"startTimeUnixNano": "1000", "endTimeUnixNano": "3500"}
    body = json.dumps({"resourceSpans": [{"scopeSpans": [{"spans": [span]}]}]}).encode()
    post(f"{url}/2/v1/traces", gzip.compress(body)[:20], **{"Content-Encoding": "gzip"})
    assert post(f"{url}/2/v1/traces", iter([body[:9], body[9:]]), **{"Content-Type": "application/json"}) == b"{}"
    assert ticks_of(received(2, claimed=["flush"])) == {"flush": [10]}


def test_the_collector_takes_nothing_without_its_secret(exports):
    url, _ = exports
    with pytest.raises(urllib.error.HTTPError, match="404"):
        post(f"{url.rpartition('/')[0]}/2/v1/traces", b"")
