"""Each kind of value in OTLP becomes data that a history can store."""

import json

import msgspec
import pytest
from opentelemetry.proto.collector.metrics.v1.metrics_service_pb2 import ExportMetricsServiceRequest
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest

from harness.backends.real.telemetry import metrics_in, spans_in


def list_of(*values):
    return {"array_value": {"values": values}}


def nested(depth):
    return list_of(nested(depth - 1)) if depth else {"int_value": 1}


def stored_metrics(attributes=(), **metric):
    resource = {"resource": {"attributes": attributes}, "scope_metrics": [{"metrics": [{"name": "m", **metric}]}]}
    ((_, data),) = metrics_in(ExportMetricsServiceRequest(resource_metrics=[resource]).SerializeToString())
    return json.loads(msgspec.json.encode(data))


@pytest.mark.parametrize(
    ("value", "expected"),
    [
        ({}, ""),
        ({"string_value": "é"}, "é"),
        ({"bool_value": False}, False),
        ({"int_value": -(2**63)}, -(2**63)),
        ({"double_value": 0.5}, 0.5),
        ({"double_value": float("nan")}, "nan"),
        ({"bytes_value": b"\xff"}, "/w=="),
        (list_of({"string_value": "run"}, list_of()), ["run", []]),
        ({"kvlist_value": {"values": [{"key": "a", "value": nested(1)}]}}, {"a": [1]}),
        (nested(30), [[[[[[[["..."]]]]]]]]),
    ],
)
def test_an_attribute_of_a_resource_or_a_point(value, expected):
    attributes = [{"key": "k", "value": value}]
    data = stored_metrics(attributes, gauge={"data_points": [{"attributes": attributes}]})
    traces = ExportTraceServiceRequest(resource_spans=[{"resource": {"attributes": attributes}}])
    ((_, of_spans),) = spans_in(traces.SerializeToString())
    assert data["resource"] == data["metrics"]["m"][0]["attributes"] == of_spans["resource"] == {"k": expected}


@pytest.mark.parametrize(
    ("kind", "field"),
    [
        ("gauge", "as_double"),
        ("sum", "as_int"),
        ("histogram", "count"),
        ("exponential_histogram", "count"),
        ("summary", "count"),
    ],
)
def test_each_kind_of_metric(kind, field):
    assert stored_metrics(**{kind: {"data_points": [{field: 3}]}})["metrics"]["m"][0]["value"] == 3
