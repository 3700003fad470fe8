"""Scripted runs: the manual's tests, each fault, and the plan that a script leaves."""

import re
from pathlib import Path

import pytest

import knhk
from harness.backends.registry import BACKENDS
from harness.cli.parser import main
from harness.subjects.subject import REFERENCE
from harness.support.places import ROOT

BLOCKS = re.findall(r"```python\n(.*?)```", (ROOT / "docs/reference/api.md").read_text(), re.S)
WITH_REDIS = "".join(file.read_text() for file in (ROOT / "docs/examples/redis-client").glob("*.py"))
MANUAL = [code for code in BLOCKS if code not in WITH_REDIS]  # `make examples` runs the other blocks


def run_pytest(code, *options):
    Path("test_mine.py").write_text(code)
    return pytest.main(["-p", "knhk_pytest", "-p", "no:faulthandler", "--capture=sys", "-rs", "test_mine.py", *options])


def project(change=""):
    assert main(["init"]) == 0
    Path("my_mesh.py").write_text(f"{Path('my_mesh.py').read_text()}\n{change}\n")


@pytest.mark.parametrize("code", MANUAL, ids=range(len(MANUAL)))
def test_the_manual_passes(code):
    assert run_pytest(code) == 0


@pytest.mark.smoke
@pytest.mark.parametrize("backend", ["local", pytest.param("docker", marks=pytest.mark.containers)])
def test_the_first_test_passes_on_real_nodes(backend, capsys):
    if problem := BACKENDS[backend].setup_obstacle(REFERENCE):
        pytest.skip(problem)
    patient = MANUAL[0].replace("nodes=4", "nodes=4, deadline_s=60, operation_timeout_ms=30_000")  # for a busy machine
    if backend == "local":  # each node costs the start of a Python, and one on each side shows the same
        patient = patient.replace("nodes=4", "nodes=2").replace("[0, 1], [2, 3]", "[0], [1]").replace("[3]", "[1]")
    assert run_pytest(patient, "--knhk-backend", backend) == 0
    assert f"1 run on {backend}" in capsys.readouterr().out


def test_the_first_test_fails_without_gossip_and_its_run_shrinks(capsys):
    project("Node.timer = lambda *_: None")
    assert run_pytest(MANUAL[0]) == 1
    assert "did not converge" in capsys.readouterr().out
    small = knhk.shrink("store/test_a_write_survives_a_partition/latest").plan
    assert ([op.action for op in small.operations], small.faults) == (["add"], ())
    assert main(["report"]) == 0 and '"unreadable":[]' in Path("store/report/report.json").read_text()


def test_a_test_without_check_is_checked_and_an_impossible_fault_skips(capsys):
    project("Node.timer = lambda *_: None")
    code = "def test_a(knhk_cluster): knhk_cluster()[0].invoke('add', 1)\n"
    assert run_pytest(code + "def test_b(knhk_cluster): knhk_cluster().link(corrupt=0.5)") == 1
    printed = capsys.readouterr().out
    assert "1 failed, 1 skipped" in printed and "smallest schedule" in printed and "no corruption faults" in printed


@pytest.mark.parametrize(
    "fault",
    [
        lambda cluster: cluster.partition([0]),
        lambda cluster: cluster.partition(shape="halves", duration_s=0.5),
        lambda cluster: cluster.link(latency_ms=30, loss=0.1),
        lambda cluster: cluster.kill(1, disk="torn"),
        lambda cluster: cluster.pause(1),
        lambda cluster: cluster.disconnect(1),
        lambda cluster: cluster.skew(1, offset_ms=-5000),
        lambda cluster: cluster.byzantine(3, strategy="forge"),
    ],
)
def test_each_fault_takes_effect_under_a_workload_and_replays(fault):
    with knhk.Cluster(byzantine=[3]) as cluster, cluster.workload("orset", removes=0.2, rate=40):
        cluster.sleep(0.3)
        with fault(cluster):
            cluster.sleep(1)
    result = cluster.result
    assert len(result.plan.operations) > 30 and main(["check", str(result.path)]) == 0
    again = knhk.replay(result)
    assert (again.verdict.validity, again.trace_hash) == ("valid", result.trace_hash)


def test_failed_operations_say_whether_they_may_have_an_effect():
    with knhk.Cluster() as cluster:
        for fault, outcome in ((cluster.kill, "fail"), (cluster.pause, "info")):
            with fault(0), pytest.raises(knhk.OperationFailed) as raised:
                cluster[0].invoke("add", 1, type="gset")
            assert raised.value.outcome == outcome


def test_a_roster_and_stable_writes():
    with knhk.Cluster(roster=True) as cluster:
        cluster.sleep(2)
        cluster[0].invoke("add", 1, type="gset", level="stable")
        assert cluster[3].invoke("read", type="gset", level="quorum") == [1]
        with pytest.raises(knhk.BadInput, match="more than f"):
            cluster.kill(0, 1, disk="wipe")
        with cluster.partition([0, 1]):
            cluster.sleep(2)


def test_a_fault_without_an_effect_is_unknown():
    cluster = knhk.Cluster(nodes=2)
    with cluster.kill(0, 1), cluster.partition([0]):
        pass
    with pytest.raises(knhk.CheckFailed, match="no node sent a packet"):
        cluster.check()
    with pytest.raises(knhk.BadInput, match="has ended"):
        cluster.sleep(1)


@pytest.mark.parametrize(
    ("step", "message"),
    [
        (lambda cluster: cluster[0].invoke("add", 1), "type: is needed"),
        (lambda cluster: cluster[0].invoke("pop", type="gset"), 'no action "pop"; one of add, read'),
        (lambda cluster: cluster[0].invoke("add", b"", type="gset"), "not JSON"),
        (lambda cluster: cluster.partition([0], [9]), "partition: groups: no node 9"),
        (lambda cluster: cluster.link(latency=1), "latency: unknown key"),
        (lambda cluster: cluster.byzantine(1, strategy="forge"), "byzantine=[1]"),
        (lambda cluster: (cluster.kill(0), cluster.kill(0)), "dead already"),
        (lambda cluster: cluster.sleep(float("inf")), "limit of 3600 s"),
    ],
)
def test_a_wrong_step_is_one_line_and_the_run_goes_on(step, message):
    with knhk.Cluster() as cluster, pytest.raises(knhk.BadInput, match=re.escape(message)):
        step(cluster)
