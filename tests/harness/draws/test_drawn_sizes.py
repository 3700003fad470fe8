"""A seed draws the size, unless the file fixes it.  A subject may refuse a size, but is judged on one that it takes."""

import pytest

from harness.explain.schedule import schedule_lines
from harness.fit.fit import SIMULATOR, RunTarget
from harness.fit.runnable.obstacles import campaign_obstacles
from harness.search.seeds.seed import run_seed
from harness.subjects.subject import read_subject
from tests.further_cases import nightly
from tests.harness.draws.subjects import plans
from tests.harness.search.test_swarms import EXAMPLES, campaign

REPLICA = """
from hotstuff.replica import Replica

class Node(Replica):
    def __init__(self, config, records):
        super().__init__(config, records)
        {line}
"""


@pytest.fixture
def hotstuff(tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(EXAMPLES / "hotstuff")

    def with_line(line="pass", keys=""):
        (tmp_path / f"{tmp_path.name}.py").write_text(REPLICA.format(line=line))
        text = (EXAMPLES / "hotstuff/subject.toml").read_text()
        (tmp_path / "subject.toml").write_text(text.replace("hotstuff.replica:Replica", f"{tmp_path.name}:Node") + keys)
        return RunTarget("sim", read_subject(tmp_path / "subject.toml"))

    return with_line


def with_six_nodes(where):
    return [plan for plan in plans("swarm-twins", where, 80) if plan.cluster.nodes == 6][:3]


def test_large_clusters_exceed_their_fanout_and_some_have_regions():
    clusters = [plan.cluster for plan in plans("swarm-large", SIMULATOR, 30)]
    assert all(cluster.nodes > 2 * cluster.fanout for cluster in clusters)
    assert {len(set(cluster.regions)) for cluster in clusters} == {1, 2, 3}


def test_a_file_that_fixes_its_nodes_keeps_them(hotstuff):
    where = hotstuff(keys="nodes = 4")
    assert {plan.cluster.nodes for plan in plans("swarm-consensus", where, 40)} == {4}
    assert "fixes the number" in campaign_obstacles(campaign("swarm-large"), where, source="")[0]


@pytest.mark.nightly
@pytest.mark.parametrize(("line", "is_wrong"), [("self.quorum = 2 * self.f + 1", True), ("pass", False)])
def test_six_nodes_show_a_wrong_quorum(hotstuff, line, is_wrong):
    where = hotstuff(line)
    six = with_six_nodes(where)
    runs = (run_seed(campaign("swarm-twins"), plan.seed, where, None) for plan in six)
    assert any(run.anomalies for run in runs) == is_wrong
    assert "6 nodes" in schedule_lines(six[0])[0]


@pytest.mark.parametrize(
    ("line", "rule"),
    [("assert len(self.names) % 3 == 1", "size-refused"), *nightly(("self.quorum = 7", None))],
    ids=["refuses", "takes the size and is silent"],
)
def test_only_a_refusal_of_the_size_is_left_out(hotstuff, line, rule):
    where = hotstuff(line)
    run = run_seed(campaign("swarm-twins"), with_six_nodes(where)[0].seed, where, None)
    assert run.rule == rule
    assert rule or not run.as_expected
