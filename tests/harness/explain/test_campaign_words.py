"""`knhk list` states a subject's guarantee once, and keeps what a user has written."""

from pathlib import Path

import pytest
from msgspec.structs import replace

from harness.explain.campaign_words import OWN, TOPICS, campaign_lines
from harness.fit.checks.guarantee import describe_guarantee
from harness.fit.fit import RunTarget, plan_for
from harness.plan.bundled import bundled, large
from harness.plan.campaign import read_campaign
from harness.subjects.subject import read_subject

SUBJECT = read_subject(Path(__file__).resolve().parents[3] / "docs/examples/async-set/subject.toml")
WHERE = RunTarget("sim", SUBJECT)


def test_the_guarantee_stands_once_and_each_campaign_says_what_it_does():
    campaigns = [read_campaign(bundled()[name]) for name in ("baseline", "halves", "kills", "swarm-gossip")]
    first, _, *lines = campaign_lines(campaigns, WHERE)
    rows = [line for line in lines if line and not line.endswith(":")]
    assert first.startswith(describe_guarantee(SUBJECT, SUBJECT.types))
    baseline, halves, kills, swarm = rows
    assert "no fault" in baseline and "partition (halves)" in halves and "kill" in kills and "seed" in swarm
    assert not any(SUBJECT.name in row for row in rows)


@pytest.mark.parametrize("name", ["mine", "halves"])
def test_the_sentence_of_a_user_stays(name):
    mine = replace(read_campaign(bundled()["halves"]), name=name, shows="No order is lost.")
    mine = replace(mine, fit=replace(mine.fit, shows=""))
    assert campaign_lines([mine], WHERE)[-1].split(maxsplit=1) == [name, "No order is lost."]
    assert plan_for(mine, 0, WHERE, source=name).shows == "No order is lost."


def test_own_campaigns_come_first_and_the_others_by_topic(tmp_path):
    (tmp_path / "zoo.toml").write_text('name = "zoo"\nshows = "Mine."\nworkloads = [{ type = "gset" }]')
    paths = [bundled()["opening-partition"], bundled()["kills"], bundled()["halves"], tmp_path / "zoo.toml"]
    lines = campaign_lines([read_campaign(path) for path in paths], WHERE)
    headings = [line.removesuffix(":") for line in lines if line.endswith(":")]
    assert headings == [OWN, TOPICS["network"], TOPICS["crashes"], TOPICS["opening"]]
    assert lines[lines.index(f"{OWN}:") + 1].split() == ["zoo", "Mine."]


def test_each_folder_of_campaigns_has_a_heading():
    assert {path.parent.name for path in (bundled() | large()).values()} == TOPICS.keys()
