"""The values in the manual's list of fields are the defaults of the code."""

import json
import re
import tomllib
from pathlib import Path

import msgspec

from checkers.exposure.situations import SITUATIONS
from faults.swarm import Swarm
from harness.plan.campaign import Campaign, parse_campaign
from harness.plan.compiler import compile_campaign

MANUAL = (Path(__file__).parents[2] / "docs" / "reference/campaigns.md").read_text()
GUIDE = (Path(__file__).parents[2] / "docs" / "guides/campaigns.md").read_text()
TRANSACTIONS = (Path(__file__).parents[2] / "docs" / "guides/transactions.md").read_text()
MESH = (Path(__file__).parents[2] / "docs" / "reference/mesh-campaigns.md").read_text()
FIELDS = [
    page.partition(heading)[2].split("```toml\n")[1].split("```")[0]
    for page, heading in [
        (MANUAL, "## Fields"),
        (MESH, "## Keys of a campaign"),
        (TRANSACTIONS, "## Choose the workload"),
    ]
]
LEAST = parse_campaign(b'name = "a"\nshows = "b"\n[[workloads]]\ntype = "orset"', source="least")


def leaves(table, place=""):
    for key, value in table.items():
        if isinstance(value, dict) or key == "workloads":
            yield from leaves(value[0] if key == "workloads" else value, f"{place}{key}.")
        elif key not in ("checks", "faults", "swarm", "has_no_type", *Campaign.NOT_KEYS):
            yield place + key, value


def fields(samples):
    return {place: value for sample in samples for place, value in leaves(tomllib.loads(sample))}


def test_the_guide_begins_with_a_whole_campaign():
    campaign = parse_campaign(GUIDE.split("```toml\n")[1].split("```")[0].encode(), source="docs")
    plan = compile_campaign(campaign, 0, source="docs")
    assert plan.operations and len(plan.faults) == 2


def test_every_field_is_shown_with_its_default_unless_its_comment_says_otherwise():
    defaults = dict(leaves(json.loads(msgspec.json.encode(LEAST))))
    assert fields(FIELDS).keys() == defaults.keys()
    shown = fields(re.sub(r"(?m)^\w.*#.*\b(default|required)\b.*$", "", sample) for sample in FIELDS)
    assert "workloads.removes" in shown and shown == {place: defaults[place] for place in shown}


def test_each_situation_has_a_row():
    section = MESH.partition("## Situations")[2].partition("\n#")[0]
    assert re.findall(r"^\| `(.*?)`", section, re.M) == list(SITUATIONS)


def test_the_swarm_is_shown_with_its_defaults():
    shown = tomllib.loads("[swarm]" + MANUAL.split("```toml\n[swarm]")[1].split("```")[0])
    assert shown["swarm"] == json.loads(msgspec.json.encode(Swarm()))


def test_the_defaults_in_the_comments():
    plan = compile_campaign(LEAST, 0, source="least")
    assert (plan.cluster.faulty, plan.cluster.fanout, plan.core, plan.load_ns) == (1, 3, (0, 1, 2, 3), 8e9)
    assert [entry.name for entry in plan.objects] == ["orset0", "orset0-2", "orset0-3"]
    assert len({op.client for op in plan.operations if op.client.startswith("w")}) == 4
    assert not any(plan.cluster.regions) and not plan.cluster.network.between
