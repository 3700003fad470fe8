"""A campaign may leave values open: each seed draws them, before anything else sees the campaign."""

import pytest

from harness.plan.campaign import parse_campaign, read_campaign
from harness.plan.compiler import compile_campaign
from harness.plan.plan import encode_plan
from harness.support.errors import BadInput

OPEN = """
name = "open"
shows = "Seeds draw."
[cluster]
nodes = { from = 4, to = 6 }
one_of = [{ roster = true }, { strategy = { one_of = ["random", "hybrid"] } }]
[network]
between = [{ source = "", target = "", latency_ms = 2 }]
[load]
duration_s = { from = 0.5, to = 0.6 }
[[workloads]]
type = { one_of = ["gset", "orset"] }
[[faults]]
chance = 0.5
fault = "cut"
shape = "halves"
[[faults]]
chance = 0.5
fault = "kill"
one_of = [{ disk = "keep", pick = 1 }, { disk = "wipe", nodes = [0] }]
[[one_of]]
[[one_of]]
network = { loss = 0.1, between = [{ source = "", target = "", latency_ms = 3 }] }
[[one_of.faults]]
fault = "pause"
pick = 2
"""


def plans(text, seeds):
    campaign = parse_campaign(text.encode(), source="open.toml")
    return [compile_campaign(campaign, seed, source="open.toml") for seed in seeds]


def test_seeds_draw_everything_that_is_open_and_nothing_else():
    found = plans(OPEN, range(40))
    assert {plan.cluster.nodes for plan in found} == {4, 5, 6}
    clusters = {(plan.cluster.roster, plan.cluster.strategy) for plan in found}
    assert clusters == {(True, "random"), (False, "random"), (False, "hybrid")}
    assert {plan.objects[0].type for plan in found} == {"gset", "orset"}
    assert all(5 * 10**8 <= plan.load_ns <= 6 * 10**8 for plan in found)
    faults = {tuple(sorted(one.what.split()[0] for one in plan.faults)) for plan in found}
    assert faults == {(), ("partition",), ("kill",), ("pause",), ("kill", "partition"), ("partition", "pause"),
                      ("kill", "pause"), ("kill", "partition", "pause")}  # fmt: skip


def test_equal_seeds_give_equal_plans():
    one, other = (b"".join(map(encode_plan, plans(OPEN, range(5)))) for _ in range(2))
    assert one == other


@pytest.mark.parametrize(
    ("written", "instead", "said"),
    [
        ("to = 6 }", "to = 1006 }", "cluster.nodes: must be at most 1000, not"),
        ("to = 6 }", "too = 6 }", "cluster.nodes: a range is"),
        ("from = 4", "from = 6", "cluster.nodes: a range is"),
        ('"hybrid"]', '"hybird"]', 'cluster.one_of[1].strategy: unknown value "hybird"; one of hybrid, nearest'),
        ("chance = 0.5", "chance = 5", "faults[0].chance: is a probability"),
        ("pick = 2", "pick = 2.5", "one_of[1].faults[0].pick: must be an integer, not a float"),
        ("loss = 0.1", "loss = 1.1", "one_of[1].network.loss: must be below 1, not"),
        ("latency_ms = 3", "latency_ms = -3", "one_of[1].network.between[0].latency_ms: must be at least 0, not"),
        ("pick = 2", "pick = 7", "one_of[1].faults[0].pick: 7 of "),
        ('"wipe", nodes', '"wipe", fault', "faults[1].one_of[1].fault: stands beside this one_of, too"),
        ('["gset", "orset"]', "[]", "workloads[0].type.one_of: is a list with one or more values"),
    ],
)
def test_a_mistake_is_one_line_with_its_place_in_the_file(written, instead, said, tmp_path):
    assert written in OPEN
    path = tmp_path / "open.toml"
    path.write_text(OPEN.replace(written, instead, 1))
    with pytest.raises(BadInput) as error:
        campaign = read_campaign(path)
        for seed in range(20):
            compile_campaign(campaign, seed, source="open")
    line = OPEN[: OPEN.index(written)].count("\n") + 1
    file, position, rest = str(error.value).split(": ", 2)
    assert file == "open.toml" and position.startswith(f"line {line} in [") and rest.startswith(said)
