"""A node lags until it needs a snapshot, and the run says whether it got one."""

import shutil

import pytest

from checkers.exposure.snapshots import NO_SNAPSHOT
from harness.backends.snapshot_signs import FileWatch
from harness.fit.fit import RunTarget, plan_for
from harness.plan.bundled import bundled
from harness.plan.campaign import campaign_from, read_campaign
from harness.run.execution import execute
from harness.search.seeds.result_builder import seed_result
from harness.search.summary.coverage import Coverage
from harness.subjects.subject import read_subject
from harness.support.errors import BadInput
from tests.harness.run.led_runs import planned, result_of
from tests.harness.search.test_swarms import EXAMPLES, example

LAG = {"fault": "lag", "start_s": 0.5, "duration_s": 2}
SNAPSHOT = b"the state of all registers " * 200
INSTALL = "    def install_snapshot(self, index, term, snapshot):\n"
KEEPS_A_LONGER_LOG = INSTALL + "        if self.last_index > index:\n            return\n"


def run_raft(lag, subject, **more):
    tables = {"name": "x", "shows": "-", "cluster": {"nodes": 3}, "load": {"duration_s": 2.6}, **more}
    tables |= {"workloads": [{"type": "register", "objects": 2, "rate": 5}], "faults": [{**LAG, "leader": True, **lag}]}
    return execute(
        plan_for(campaign_from(tables, source="x"), 0, RunTarget("sim", subject), source="x"), subject=subject
    )


def raft_with(directory, old, new):
    source = (EXAMPLES / "raft/raft.py").read_text()
    assert source.count(old) == 1
    module = f"raft_{directory.name}"
    (directory / f"{module}.py").write_text(source.replace(old, new))
    keys = f'name = "raft"\npython = "{module}:Node"\ntypes = ["register"]\noffers = ["leader"]'
    (directory / "subject.toml").write_text(keys)
    return read_subject(directory / "subject.toml")


def test_the_writes_go_to_the_others_and_the_tail_to_the_lagging_node():
    plan = planned({**LAG, "nodes": [2], "writes": 40, "tail": 12})
    tail, writes = ([op for op in plan.operations if op.client.startswith(name)] for name in ("w1", "w2"))
    assert len({op.client for op in tail}) == len(tail) == 12
    assert all(op.node == 2 and 0.5e9 < op.at_ns < 0.6e9 for op in tail)
    assert len(writes) == pytest.approx(40, abs=6)
    assert all(op.node != 2 and 1e9 < op.at_ns < 2.5e9 for op in writes)
    assert len({op.value for op in tail + writes}) == len(tail + writes)


@pytest.mark.parametrize(
    ("fields", "place"),
    [
        ({"pick": 1, "tail": 5, "by": "kill"}, "tail"),
        ({"leader": True, "nodes": [1], "tail": 5}, "tail"),
        ({"pick": 2}, "nodes"),
    ],
)
def test_an_impossible_lag_is_refused(fields, place):
    with pytest.raises(BadInput, match=rf"faults\[0\]\.{place}"):
        planned({**LAG, **fields})


def test_without_a_leader_a_drawn_node_lags():
    plan = plan_for(read_campaign(bundled()["swarm-lag"]), 1, example("raft", offers=()), source="x")
    assert any(fault.id == "lag-0" for fault in plan.faults)
    assert not any(step.leader for step in (*plan.faults, *plan.operations))


@pytest.mark.parametrize("by", ["partition", "kill"])
@pytest.mark.parametrize(("threshold", "is_sent"), [(8, True), (10_000, False)])
def test_the_bytes_of_a_run_show_whether_a_snapshot_was_sent(tmp_path, by, threshold, is_sent):
    subject = raft_with(tmp_path, "\nclass Entry(", f"\nSNAPSHOT_EVERY = {threshold}\nclass Entry(")
    run = run_raft({"nodes": [1], "by": by}, subject)
    assert run.verdict.validity == "valid"
    assert (NO_SNAPSHOT in result_of(run, "exposure").notes) != is_sent
    coverage = Coverage()
    coverage.add("x", RunTarget("sim", subject), seed_result(run, None, []))
    assert (coverage.lag_runs, coverage.snapshot_runs) == (1, is_sent)


@pytest.mark.parametrize(
    ("install", "tail", "validity"),
    [(INSTALL, 60, "valid"), (KEEPS_A_LONGER_LOG, 0, "valid"), (KEEPS_A_LONGER_LOG, 60, "invalid")],
    ids=["correct", "no-tail", "tail"],
)
def test_only_a_run_with_a_tail_shows_a_deposed_leader_that_refuses_snapshots(tmp_path, install, tail, validity):
    """On fast links, the refused snapshots would be a storm that takes half a minute to simulate."""
    subject = raft_with(tmp_path, INSTALL, install)
    lag = {"writes": 25, "tail": tail, "start_s": 0.8, "duration_s": 1.7}
    run = run_raft(lag, subject, cluster={"nodes": 3, "deadline_s": 2}, network={"latency_ms": 20})
    assert run.verdict.validity == validity


@pytest.fixture
def disks(tmp_path):
    directories = {node: tmp_path / f"data{node}" for node in range(3)}
    for data in directories.values():
        data.mkdir()
        (data / "db").write_bytes(bytes(5000))
    return directories


def replace_db(data):
    (data / "new").write_bytes(data.name.encode() * 1000)
    (data / "new").rename(data / "db")


def test_a_copy_of_a_peers_new_file_is_a_sign_and_an_own_snapshot_is_none(disks):
    watch = FileWatch(0, disks)
    (disks[1] / "snap.9").write_bytes(SNAPSHOT)
    (disks[0] / "snap.8").write_bytes(SNAPSHOT[::-1])
    for data in disks.values():
        (data / "preallocated").write_bytes(bytes(1000))
    assert watch.sign() == ""
    shutil.copy(disks[1] / "snap.9", disks[0] / "received")
    assert "received" in watch.sign()


def test_a_replaced_file_is_a_sign_unless_peers_replace_it_too(disks):
    watch = FileWatch(0, disks)
    replace_db(disks[0])
    assert "db" in watch.sign()
    replace_db(disks[2])
    assert watch.sign() == ""
