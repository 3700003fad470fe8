"""Unmodified servers in namespaces."""

import subprocess
import sys
import time
from pathlib import Path

import psutil
import pytest

import knhk
from harness.backends.local.leftovers import leftover_directories, remove_leftovers
from harness.backends.local.processes import started_at
from harness.explain.render import failing_anomalies
from harness.run.records.store import read_verdict
from harness.run.target import where_to
from harness.search.known_bugs.corpus import CorpusEntry, retest, retest_lines
from harness.support.errors import BadInput
from tests.further_cases import nightly
from tests.harness.backends.test_real_churn import anomalies, proofs
from tests.harness.namespaces.servers_here import a_server, needs_namespaces, run

pytestmark = needs_namespaces
CUT = '{ fault = "cut", groups = [[0], [1, 2]], start_s = 0.2 },'
STRANGER = '{ fault = "stranger", nodes = [2], start_s = 0.3, duration_s = 0.5 },'


@pytest.mark.smoke
def test_each_fault_hits_a_correct_server_and_harms_nothing(tmp_path):
    faults = """
    { fault = "cut", links = [[0, 1]], start_s = 0.1 },
    { fault = "link", latency_ms = 20, loss = 0.2, duplicate = 0.2, reorder = 0.5 },
    { fault = "pause", nodes = [0], start_s = 0.2, duration_s = 0.3 },
    { fault = "kill", disk = "wipe", nodes = [0], start_s = 1.5, duration_s = 0.2 },
    { fault = "restore", nodes = [1], start_s = 0.2, duration_s = 1.0 },
    { fault = "join", nodes = [3], start_s = 0.5 },
    { fault = "leave", nodes = [4], start_s = 2.0 },
    """
    result = run(a_server(tmp_path), faults + STRANGER, nodes=5, seconds=3)
    found = proofs(result)
    assert len(found) == 8 and all(proof["bites"] for proof in found.values()), found
    assert found["link"].keys() >= {"delayed", "dropped", "duplicated", "reordered"}
    assert not anomalies(result)
    exposure = next(checked for checked in result.verdict.results if "bites" in checked.figures)
    assert exposure.figures["packets_lost_by_switch"] == 0


@pytest.mark.parametrize(
    ("options", "fault", "effect"),
    [
        ("repeats = false", CUT, "dropped"),
        ("trusts = true", STRANGER, "bytes"),
        ("", '{ fault = "link", alter = 0.5 }', "altered"),
        pytest.param(
            f'cluster = "{"x" * 900}"', CUT + '{ fault = "small-frames", bytes = 1024 }', "dropped", id="large"
        ),
    ],
)
def test_a_planted_bug_shows_under_its_fault(tmp_path, options, fault, effect):
    result = run(a_server(tmp_path, toml=f"[options]\n{options}"), fault, deadline_s=0.1, seconds=2)
    assert all(proof[effect] for proof in proofs(result).values())
    assert result.verdict.validity == "invalid" or result.verdict.load == "outside"


def test_a_twin_talks_with_its_side_from_the_nodes_address(tmp_path):
    result = run(a_server(tmp_path), '{ fault = "twins", nodes = [0], start_s = 0.2 }', nodes=4, seconds=2.5)
    assert proofs(result)["twins"]["bytes"] > 0 and not anomalies(result)


def test_a_twin_goes_through_scenes_and_all_links_are_open_afterwards(tmp_path):
    twins = '{ fault = "twins", nodes = [0], start_s = 0.2, duration_s = 2.5, scene_s = 0.2 }'
    result = run(a_server(tmp_path), twins, nodes=4, seconds=3)
    assert proofs(result)["twins"]["bytes"] > 0 and not anomalies(result)


def test_an_idle_link_leaves_the_fault_proven(tmp_path):
    ring = 'files = lambda node: {"conf.json": json.dumps({"cluster": "", "peers": [node.nodes[node.number - 1].ip]})}'
    result = run(a_server(tmp_path, code=ring), '{ fault = "cut", links = [[0, 1]] }')
    assert proofs(result)["cut"] == {"bites": 0, "links": 1, "idle": 1}
    assert result.verdict.validity == "valid"


@pytest.mark.smoke
def test_a_node_that_does_not_start_shows_the_end_of_its_log(tmp_path):
    script = "cut -f1,2,3 /proc/net/route; echo bad flag; exit 3"
    with pytest.raises(BadInput, match=r"ended while starting \(exit 3\): bad flag") as raised:
        run(a_server(tmp_path, code=f"command = lambda node: ['sh', '-c', {script!r}]"), nodes=1)
    _, *routes, last = (note.split()[1:] for note in raised.value.__notes__)
    assert last == ["bad", "flag"]
    assert routes == [["eth0", "00004D0A", "00000000"], ["eth0", "000000E0", "00000000"]], "no way out"


@pytest.mark.parametrize(
    ("code", "said"),
    [
        ("import not_there", r"adapter.py cannot be imported: ModuleNotFoundError.*\(adapter.py:2\)"),
        ("command = lambda node: 'no-such-server -v'", "the program no-such-server is not on PATH"),
        ("files = lambda node: {'../x': ''}", "must lie in node.data"),
        ("class Client(Client):\n def read(self): ...", r"Client.read\('gset0'\) cannot be called: too many"),
        ("class Client(Client):\n def read(self, key): return [b'1']", "the result of read is not JSON: b'1'"),
        *nightly(
            ("del Client", "needs a class Client"),
            ("command = lambda node: None", "command returned None"),
            ("class Client(Client):\n def read(self, key): return 5", "read returned 5, but a set is a list"),
        ),
    ],
)
def test_a_wrong_adapter_gets_one_line_and_no_verdict(tmp_path, code, said):
    with pytest.raises(BadInput, match=said):
        run(a_server(tmp_path, code=code), nodes=1)


def until(condition):
    end = time.monotonic() + 60
    while not (found := condition()):
        assert time.monotonic() < end
        time.sleep(0.05)
    return found


def test_a_killed_harness_leaves_no_process_not_even_a_stopped_daemon(tmp_path):
    subject = a_server(tmp_path, code="command = lambda node: ['sh', '-c', 'env -i setsid sleep 600 &']")
    command = [sys.executable, "-m", "harness", "run", "baseline", "--subject", subject.file, "--store", tmp_path]
    with subprocess.Popen(command) as harness:
        try:
            family = psutil.Process(harness.pid)
            until(lambda: [p for p in family.children(True) if name_of(p) == "sleep"])[0].suspend()
            children = family.children(True)
        finally:
            harness.kill()
    until(lambda: not any(started_at(child.pid) for child in children))
    remove_leftovers()
    assert not [path for path in leftover_directories() if f"-{harness.pid}-" in path.name]


def name_of(process):
    try:
        return process.name()
    except psutil.Error:
        return ""


def test_a_failure_of_servers_is_shrunk_on_servers(tmp_path):
    code = "class Client(Client):\n def read(self, key): return super().read(key) | {-1}"
    faults = [{"fault": "pause", "nodes": [0], "duration_s": 0.01}]
    tables = {"load": {"duration_s": 0.1}, "workloads": [{"type": "gset"}], "faults": faults}
    tables["cluster"] = {"nodes": 1, "deadline_s": 1}
    failed = knhk.run(knhk.campaign("x", **tables), subject=a_server(tmp_path, code=code).file, store=tmp_path)
    small = knhk.shrink(failed, seconds=600)
    assert (small.plan.operations, small.plan.faults, small.verdict.validity) == ((), (), "invalid")
    assert small.history.header.backend == "local" and (small.path / "history.jsonl").is_file()

    entry = CorpusEntry("invents -1", failing_anomalies(small.verdict), small.plan, backend="local")
    lines = retest_lines(entry, retest(entry, where_to("local", tmp_path / "subject.toml")), tmp_path / "again")
    assert read_verdict(Path(lines[-1].removeprefix("run: "))).validity == "invalid", "a real relapse is stored"
