"""A subject that claims a weak model gets its load and its checker.  The example's planted bugs are found."""

import shutil
from pathlib import Path

import pytest
from msgspec.structs import replace

import knhk
from harness.cli.parser import main
from harness.fit.fit import RunTarget, plan_for
from harness.fit.runnable.obstacles import plan_obstacles
from harness.plan.bundled import bundled
from harness.plan.campaign import campaign_from, read_campaign
from harness.report.cycle import finding
from harness.run.execution import execute
from harness.subjects.subject import read_subject
from harness.support.errors import BadInput
from tests.further_cases import nightly

EXAMPLE = Path(__file__).parents[3] / "docs/examples/causal-store"
HOSTS = Path(__file__).with_name("causal_hosts.py")
SLOW_LINK = {"fault": "link", "links": [[0, 2], [0, 3], [1, 3]], "latency_ms": 300, "start_s": 0.1}
STORE = 'python = "causal_store:Node"'


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    """One folder for all tests, because a process imports each module only once."""
    folder = tmp_path_factory.mktemp("causal")
    shutil.copytree(EXAMPLE, folder, dirs_exist_ok=True)
    shutil.copy(HOSTS, folder / "store_hosts.py")  # other tests put the folder of the original on sys.path
    return folder


@pytest.fixture
def subject(folder):
    def where(*lines, type="register", consistency="causal"):
        file = folder / "written.toml"
        file.write_text("\n".join(['name = "store"', f'types = ["{type}"]', f'consistency = "{consistency}"', *lines]))
        return RunTarget("sim", read_subject(file))

    return where


def planned(name, where, seed=0):
    return plan_for(read_campaign(bundled()[name]), seed, where, source=name)


def own_plan(where, *faults):
    tables = {
        "name": "own",
        "shows": "The claim holds.",
        "cluster": {"nodes": 4},
        "load": {"duration_s": 1},
        "workloads": [{"type": "register", "rate": 400, "reads": 0.5, "objects": 4}],
        "faults": list(faults),
    }
    return plan_for(campaign_from(tables, source="own"), 0, where, source="own")


def run(plan, where):
    return execute(plan, subject=where.subject, repeat=False)


def found(result):
    return {anomaly.name for check in result.verdict.results for anomaly in check.anomalies}


def nodes_per_client(plan):
    nodes = {}
    for operation in plan.operations:
        nodes.setdefault(operation.client, set()).add(operation.node)
    return max(map(len, nodes.values()))


@pytest.mark.parametrize(
    ("bug", "seed", "anomaly"),
    [
        ("no-causes", 13, "writes-follow-reads"),
        *nightly(("wall-clock", 2, "read-your-writes"), ("shows-early", 7, "monotonic-reads")),
    ],
)
def test_the_swarm_finds_each_planted_bug_and_passes_the_correct_store(folder, bug, seed, anomaly):
    broken = RunTarget("sim", read_subject(folder / f"{bug}.toml"))
    correct = RunTarget("sim", read_subject(folder / "subject.toml"))
    assert anomaly in found(run(planned("swarm-gossip", broken, seed), broken))
    assert run(planned("swarm-gossip", correct, seed), correct).verdict.validity == "valid"


def test_an_export_shows_the_same_violation(folder, tmp_path, capsys):
    result = knhk.run("swarm-gossip", seed=13, subject=folder / "no-causes.toml", store=tmp_path)
    capsys.readouterr()
    assert main(["export", str(result.path)]) == 0
    (tmp_path / "history.edn").write_text(capsys.readouterr().out)
    checked = knhk.check(tmp_path / "history.edn", "rw-register", consistency_models="causal")
    assert "writes-follow-reads" in {anomaly.name for anomaly in checked.anomalies}


def test_the_picture_names_the_node_of_each_step(subject):
    broken = subject('python = "causal_store:NoCauses"')
    result = run(own_plan(broken, SLOW_LINK), broken)
    anomaly = next(anomaly for check in result.verdict.results for anomaly in check.anomalies)
    nodes = {op.completed_at: op.node for op in result.evidence.operations}
    for step in anomaly.data["cycle"]["transactions"]:
        assert f"line {step['line']}, process {step['process']} on node {nodes[step['line']]}" in finding(anomaly)


def test_the_claim_decides_the_load_the_checker_and_the_campaigns(subject):
    weak, strong = subject(STORE), subject(STORE, consistency="serializable")
    plan = planned("register", weak)
    assert {operation.action for operation in plan.operations} == {"read", "write"}
    assert {check.name: check.options for check in plan.checks}["transactions"] == {"consistency": "causal"}
    assert "linearizable" not in {check.name for check in plan.checks} and "causal" in plan.shows
    assert "linearizable" in {check.name for check in planned("register", strong).checks}
    for where, suited, unsuited in ((weak, "gossip", "consensus"), (strong, "consensus", "gossip")):
        assert not plan_obstacles(planned(f"swarm-{suited}", where), "sim", where.subject)
        assert plan_obstacles(planned(f"swarm-{unsuited}", where), "sim", where.subject)


@pytest.mark.parametrize(
    ("consistency", "needs_majority"),
    [("read-atomic", False), ("read-committed,causal", False), ("read-committed", True), ("causal,serializable", True)],
)
def test_only_a_weak_claim_needs_no_majority(subject, consistency, needs_majority):
    assert subject(STORE, type="list-append", consistency=consistency).subject.needs_majority == needs_majority


def test_a_weak_claim_that_nothing_would_judge_is_refused(subject):
    with pytest.raises(BadInput, match="consistency: causal is judged only for register"):
        subject(STORE, type="lwwregister")


def test_clients_stay_unless_the_subject_lets_them_move(subject):
    assert nodes_per_client(planned("swarm-gossip", subject(STORE))) == 1
    assert nodes_per_client(own_plan(subject(STORE))) == 1
    moving = subject(STORE, 'route = "move"')
    assert "read-your-writes" in found(run(planned("swarm-gossip", moving, 1), moving))


@pytest.mark.parametrize(("route", "validity"), [("", "valid"), ('route = "move"', "invalid")])
def test_a_script_has_a_session_on_each_node(subject, tmp_path, route, validity):
    with knhk.Cluster(3, subject=subject(STORE, route).subject.file, store=tmp_path) as cluster:
        with cluster.partition([0], [1, 2]):
            cluster[0].invoke("write", 1)
            assert cluster[1].invoke("read") is None
        cluster.close()
    assert cluster.result.verdict.validity == validity


@pytest.mark.parametrize(("line", "disk"), [("", "wipe"), ("durable = false", "keep")])
def test_an_anomaly_from_before_a_loss_of_data_still_counts(subject, line, disk):
    kill = {"fault": "kill", "nodes": [0], "disk": disk, "start_s": 0.8, "duration_s": 0.05}
    broken = subject('python = "causal_store:NoCauses"', line)
    assert "writes-follow-reads" in found(run(own_plan(broken, SLOW_LINK, kill), broken))


def test_a_node_that_leaves_may_take_its_writes_along(subject):
    cut = {"fault": "link", "links": [[0, 1], [0, 2], [0, 3]], "loss": 1.0, "start_s": 0.1}
    leave = {"fault": "leave", "nodes": [0], "start_s": 0.5}
    correct = subject(STORE)
    plan = own_plan(correct, cut, leave)
    only_node_0_writes = tuple(op for op in plan.operations if op.node == 0 or op.action == "read")
    result = run(replace(plan, operations=only_node_0_writes), correct)
    assert any(
        op.node == 0 and op.action == "write" and op.ok and op.start_ns > 2e8 for op in result.evidence.operations
    )
    assert result.verdict.validity == "valid"


def test_a_lost_disk_excuses_what_follows(subject, tmp_path):
    with knhk.Cluster(4, subject=subject(STORE).subject.file, store=tmp_path) as cluster:
        cluster[1].invoke("write", 1)
        cluster[1].invoke("read")
        with cluster.partition([0], [1, 2, 3]):
            cluster[0].invoke("write", 2)
            cluster.kill(0, disk="wipe").stop()
            assert cluster[0].invoke("read") is None
        cluster.close()
    judged = next(check for check in cluster.result.verdict.results if check.checker == "transactions")
    assert judged.validity == "valid" and judged.notes[0].startswith("excused: ")


@pytest.mark.parametrize(
    ("type", "consistency", "anomaly"),
    [("rw-register", "read-atomic", "fractured-read"), *nightly(("list-append", "causal", "G0"))],
)
def test_transactions_must_show_as_a_whole(subject, type, consistency, anomaly):
    correct = subject('python = "store_hosts:Transactions"', type=type, consistency=consistency)
    assert run(planned("swarm-gossip", correct, 5), correct).verdict.validity == "valid"
    broken = subject('python = "store_hosts:Fractured"', type=type, consistency=consistency)
    assert anomaly in found(run(planned("swarm-gossip", broken, 5), broken))


@pytest.mark.parametrize(("store", "validity"), [("Node", "valid"), ("NoCauses", "invalid")])
def test_an_asyncio_program(subject, store, validity):
    where = subject('adapter = "store_hosts.py"', f'options = {{ store = "{store}" }}')
    assert run(own_plan(where, SLOW_LINK), where).verdict.validity == validity


def test_a_long_campaign_keeps_its_light_load(subject):
    assert len(planned("long-absence", subject(STORE)).operations) < 5000
