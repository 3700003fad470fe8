"""Toxiproxy's toxics on a named port of an unmodified server."""

import shutil
from pathlib import Path

import pytest

import knhk
from harness.backends.namespaces.proxies import missing_tool
from harness.explain.summary import summary_lines
from harness.fit.fit import RunTarget
from harness.fit.runnable.obstacles import fault_support
from harness.subjects.subject import REFERENCE
from harness.support.errors import BadInput
from tests.harness.backends.test_real_churn import anomalies, proofs
from tests.harness.namespaces.servers_here import a_server, needs_namespaces, run

CODE = f"command = lambda node: [sys.executable, '-I', '-S', {str(Path(__file__).with_name('streaming_set.py'))!r}]"
SLICER = '{ fault = "toxic", port = "peer", type = "slicer", attributes = { average_size = 4, delay = 10000 } },'


def streaming(directory, one_read="false"):
    toml = f"ports = {{ peer = 701, unused = 702 }}\noptions = {{ one_read = {one_read} }}"
    subject = a_server(directory, toml=toml, code=CODE)
    if reason := missing_tool():
        pytest.skip(reason)
    return subject


@needs_namespaces
def test_a_slicer_finds_the_server_that_takes_one_read_for_a_message(tmp_path):
    result = run(streaming(tmp_path, "true"), SLICER, nodes=2, deadline_s=0.1)
    assert proofs(result)["toxic"]["bites"] == 2
    assert result.verdict.validity == "invalid" or result.verdict.load == "outside"


@needs_namespaces
def test_toxics_harm_no_correct_server_and_only_traffic_proves_them(tmp_path):
    patience = {"deadline_s": 60, "operation_timeout_ms": 30_000}
    cluster = knhk.Cluster(2, subject=streaming(tmp_path).file, backend="local", store=tmp_path / "store", **patience)
    try:
        cluster.fault("toxic", port="peer", type="slicer", attributes={"average_size": 4, "delay": 10000})
        cluster.fault("toxic", port="peer", type="latency", stream="downstream", attributes={"latency": 5})
        cluster.fault("toxic", port="peer", type="slow_close", stream="downstream", attributes={"delay": 5})
        cluster.fault("toxic", port="unused", type="timeout")
        # A server takes one connection at a time.  So when it has the second element, it has closed the first one's.
        for element, node in enumerate([0, 1, 0, 1]):
            cluster[node].invoke("add", element)
        cluster.converge()
    finally:
        result = cluster.close()
    exposure = next(checked for checked in result.verdict.results if "bites" in checked.figures)
    assert list(exposure.figures["bites"].values()) == [2, 2, 2, 0]
    assert not anomalies(result) and result.verdict.validity == "unknown"


def forwarding(directory, half_closes, start_s=60):
    if reason := missing_tool():
        pytest.skip(reason)
    shutil.copy(Path(__file__).with_name("forwarding_set.py"), directory)
    toml = f'start_s = {start_s}\nports.peer = 701\noptions.half_closes = "{half_closes}"'
    subject = a_server(directory, toml=toml)
    (directory / "adapter.py").write_text("from forwarding_set import Client, command")
    return subject


@needs_namespaces
def test_a_start_that_fails_through_a_half_close_names_this_cause(tmp_path):
    with pytest.raises(BadInput, match='node 1 half-closes its connections to the port "peer"'):
        run(forwarding(tmp_path, "read", start_s=8), SLICER, nodes=2)


@needs_namespaces
@pytest.mark.parametrize(("half_closes", "is_named"), [("add", True), ("never", False)])
def test_a_run_names_half_closes_only_if_they_have_lost_replies(tmp_path, half_closes, is_named):
    resets = '{ fault = "toxic", port = "peer", type = "reset_peer", start_s = 1 }'
    result = run(forwarding(tmp_path, half_closes), resets, nodes=2, deadline_s=1)
    assert any("half-closes" in line for line in summary_lines(result.history, result.verdict)) == is_named


@pytest.mark.parametrize("backend", ["sim", "local", "docker"])
def test_other_subjects_are_told_what_toxics_need(backend):
    assert "toxics need an adapter with [ports]" in fault_support(RunTarget(backend, REFERENCE))["toxic"]


@pytest.mark.parametrize(
    ("ports", "fields", "said"),
    [
        ("peer = 1", 'type = "slice"', 'unknown toxic "slice"; one of latency'),
        ("peer = 1", 'type = "slicer"', "needs average_size above 0"),
        ("peer = 1", 'type = "timeout", attributes = { rate = 1 }', "has only timeout"),
        ("peer = 1", 'type = "timeout", attributes = { timeout = -1 }', "is not in 0"),
        ("raft = 1", 'type = "timeout"', 'has no "peer", which a toxic names; it has raft'),
        ("peer = 61000", 'type = "timeout"', "ports"),
        ("peer = 1, raft = 1", 'type = "timeout"', "two names"),
    ],
)
def test_bad_input_gets_one_line(tmp_path, ports, fields, said):
    with pytest.raises(BadInput, match=said):
        run(a_server(tmp_path, toml=f"ports = {{ {ports} }}"), f'{{ fault = "toxic", port = "peer", {fields} }}')
