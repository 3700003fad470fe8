"""`long-outage` keeps each role away in turn, early in a simulated sweep."""

from faults.kinds import kind_of
from harness.fit.fit import RunTarget, plan_for
from harness.plan.bundled import bundled
from harness.plan.campaign import read_campaign
from harness.subjects.subject import read_subject
from tests.harness.search.test_turns import progress_of, turns

ROLES = """\
roles.api = { faults = ["partition"] }
roles.worker = { nodes = 2, load = false, faults = ["kill"] }
roles.database = { load = false }
"""


def shop(folder, roles=ROLES, backend="sim"):
    (folder / "shop.py").write_text("async def start(node): ...\n")
    (folder / "subject.toml").write_text(f'name = "shop"\nadapter = "shop.py"\ntypes = ["gset"]\n{roles}')
    return RunTarget(backend, read_subject(folder / "subject.toml"))


def outage(where, seed):
    return plan_for(read_campaign(bundled()["long-outage"]), seed, where, source="long-outage")


def test_the_seeds_keep_each_role_away_by_the_faults_that_it_allows(tmp_path):
    faults = [outage(shop(tmp_path), seed).faults[0].fault for seed in range(4)]
    assert list(map(kind_of, faults)) == ["kill", "kill", "cut", "cut"]
    assert [fault.nodes for fault in faults[:2]] == [(3,), (1, 2)]
    assert all(3 in link for link in faults[2].links)
    assert all(0 in link for link in faults[3].links)


def test_a_caller_that_doubles_its_pauses_has_time_to_try_again(tmp_path):
    plan = outage(shop(tmp_path), 0)
    assert plan.deadline.total_ns > plan.faults[0].duration_ns


def test_equal_nodes_get_no_long_outage(tmp_path):
    assert outage(shop(tmp_path, "nodes = 3"), 0).unsuited


def test_only_a_simulated_sweep_has_the_outages_before_cheaper_campaigns(tmp_path):
    names = ["opening-race", "halves", "long-outage"]
    assert turns(progress_of(names, shop(tmp_path)), 5) == ["opening-race", *["long-outage"] * 3, "halves"]
    assert turns(progress_of(names, shop(tmp_path, backend="local")), 2) == ["opening-race", "halves"]
