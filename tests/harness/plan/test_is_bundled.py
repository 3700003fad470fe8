"""A campaign is ours because of where its file lies, and no key changes that."""

import pickle

import pytest
from msgspec.structs import replace

from harness.fit.fit import RunTarget, plan_for
from harness.plan.bundled import bundled
from harness.plan.campaign import campaign_from, read_campaign
from harness.subjects.subject import REFERENCE
from harness.support.errors import BadInput

ONE_AWAY = {
    "name": "one-away",
    "shows": "-",
    "workloads": [{"type": "gset"}],
    "faults": [{"fault": "failover", "nodes": [0], "by": "kill", "start_s": 2}],
    "fit": {"enabled": True},
}


def test_a_bundled_campaign_stays_ours_when_it_is_drawn_or_sent_to_a_worker():
    swarm = pickle.loads(pickle.dumps(read_campaign(bundled()["swarm-gossip"])))
    assert swarm.is_bundled and swarm.drawn(3, "-")[0].is_bundled


def test_a_copy_that_fits_itself_is_not_ours(tmp_path):
    copy = tmp_path / "mine.toml"
    copy.write_text(bundled()["swarm-gossip"].read_text() + "enabled = true\n")
    mine = read_campaign(copy)
    assert mine.fit.enabled and not mine.is_bundled and not mine.drawn(3, "-")[0].is_bundled


@pytest.mark.parametrize("key", [{"is_bundled": True}, {"one_of": [{}, {"is_bundled": True}]}])
def test_no_file_can_say_that_it_is_ours(key):
    with pytest.raises(BadInput, match="is_bundled: unknown key"):
        campaign_from(ONE_AWAY | key, source="mine.toml")


@pytest.mark.parametrize("is_bundled", [False, True])
def test_only_a_users_campaign_demands_a_failover_that_the_file_does_not_claim(is_bundled):
    campaign = replace(campaign_from(ONE_AWAY, source="-"), is_bundled=is_bundled)
    plan = plan_for(campaign, 0, RunTarget("sim", REFERENCE), source="-", outline=True)
    assert [check.options["claimed"] for check in plan.checks if check.name == "failover"] == [not is_bundled]
