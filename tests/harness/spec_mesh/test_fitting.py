"""What `[quorum]`, `[ticks]` and `tolerates = ["byzantine"]` make of a subject's file, its plans and its claims."""

import pytest

from faults.kinds import kind_of
from harness.fit.fit import RunTarget, plan_for
from harness.fit.runnable.obstacles import plan_obstacles
from harness.outcome.attacks import STRATEGY, WRONG_KEY, describe_attacks, has_attack_on_signatures
from harness.plan.bundled import bundled
from harness.plan.campaign import read_campaign
from harness.subjects.subject import read_subject
from harness.support.errors import BadInput

PLAIN = 'name = "mesh"\ncommand = ["true", "{config}"]\ntypes = ["gset"]\ntransports = ["quic"]\n'
SIGNS = 'tolerates = ["byzantine"]\n'
LIES = SIGNS + 'offers = ["lies"]\n'
QUORUM, TICKS = "[quorum]\n", "[ticks]\ngossip = 900\n"


@pytest.fixture
def subject_with(tmp_path):
    def subject_with(keys):
        (tmp_path / "subject.toml").write_text(PLAIN + keys)
        return read_subject(tmp_path / "subject.toml")

    return subject_with


def plan_of(name, subject, backend="local", seed=0):
    return plan_for(read_campaign(bundled()[name]), seed, RunTarget(backend, subject), source=name)


def options_of(plan):
    return {check.name: check.options for check in plan.checks}


@pytest.mark.parametrize(
    ("keys", "place"),
    [
        ('[quorum]\nsize = "most"', "quorum.size"),
        ("[quorum]\ndetect_s = 0", "quorum.detect_s"),
        ("[quorum]\ndetect = 1", "quorum"),
        ("[ticks]\ngossip = -1", "ticks"),
        ("[ticks]\ngossip = {}", "ticks.gossip"),
        ("[ticks]\ngossip = { p75 = 4 }", "ticks"),
        ('[ticks]\nflush = "specification"', "ticks.flush"),
    ],
)
def test_a_wrong_key_is_named(subject_with, keys, place):
    with pytest.raises(BadInput) as refusal:
        subject_with(keys)
    assert refusal.value.place.startswith(place)


def test_each_form_of_a_budget_reaches_the_checker(subject_with):
    subject = subject_with('[ticks]\ngossip = 900\nmerge = { p99 = 5000 }\nvalidation = "specification"')
    budgets = {"gossip": {"p50": 900}, "merge": {"p99": 5000}, "validation": {"p50": 2, "p99": 2}}
    assert options_of(plan_of("ticks", subject))["ticks"]["own"] == budgets


@pytest.mark.parametrize(
    ("name", "keys", "backend", "reason"),
    [
        ("ticks", "", "local", "mesh has no [ticks] in its file, and the campaign is for the checker ticks"),
        ("ticks", TICKS, "sim", "takes no time, and the campaign is for the checker ticks"),
        ("quorum-sides", "", "local", "mesh has no [quorum], and the campaign is for the checker read_only"),
    ],
)
def test_a_campaign_is_skipped_aloud_without_the_checker_that_it_exists_for(subject_with, name, keys, backend, reason):
    assert plan_of(name, subject_with(keys), backend).unsuited.endswith(reason)


MAY_LOSE = {
    "acceptance": {"quorum", "accountability"},  # it judges the claims that the subject has
    "anything": {"quorum"},  # a swarm of all faults
    "bad-latency": {"partition"},  # these two exist for their faults
    "overlapping-partitions": {"partition"},
}


@pytest.mark.parametrize("backend", ["sim", "local"])
@pytest.mark.parametrize("keys", ["", LIES + QUORUM + TICKS], ids=["no claims", "all claims"])
def test_no_other_bundled_campaign_runs_without_a_checker_that_it_names(subject_with, keys, backend):
    subject = subject_with(keys)
    for name, file in bundled().items():
        campaign = read_campaign(file)
        if named := {check.name for check in campaign.checks}:
            plan = plan_for(campaign, 0, RunTarget(backend, subject), source=name, outline=True)
            lost = named - options_of(plan).keys() - MAY_LOSE.get(name, set())
            assert not lost or plan_obstacles(plan, backend, subject), name


@pytest.mark.parametrize(
    ("size", "quorum_of"), [("n - f", lambda n: n - (n - 1) // 3), ("majority", lambda n: n // 2 + 1)]
)
def test_some_sides_have_exactly_the_quorum_and_one_node_fewer(subject_with, size, quorum_of):
    plan = plan_of("quorum-sides", subject_with(f'[quorum]\nsize = "{size}"'))
    nodes = plan.cluster.nodes
    cuts = [planned.fault.entry()["links"] for planned in plan.faults]
    sides = {nodes - sum(source == node for source, _ in links) for node in range(nodes) for links in cuts}
    assert sides >= {quorum_of(nodes), quorum_of(nodes) - 1}


def test_the_quorum_is_judged_in_each_campaign(subject_with):
    plan = plan_of("halves", subject_with("[quorum]\ndetect_s = 2"))
    assert options_of(plan)["read_only"]["detect_s"] == 2


@pytest.mark.parametrize(
    ("keys", "backend", "signers", "checks"),
    [
        (LIES + QUORUM + TICKS, "local", {"signer", "wrong-key"}, {"read_only", "ticks"}),
        (SIGNS, "local", {"wrong-key"}, set()),
        (QUORUM, "local", set(), {"read_only"}),
        (TICKS, "local", set(), {"ticks"}),
        (SIGNS + QUORUM + TICKS, "sim", {"twins"}, {"read_only", "ticks"}),
    ],
)
def test_the_acceptance_test_has_the_claims_of_the_subject(subject_with, keys, backend, signers, checks):
    subject = subject_with(keys)
    plan = plan_of("acceptance", subject, backend)
    assert not plan.unsuited
    assert {kind_of(planned.fault) for planned in plan.faults} == {"link", "cut", *signers}
    assert {"read_only", "ticks"} & options_of(plan).keys() == checks
    assert "convergence" in options_of(plan)


@pytest.mark.parametrize(
    ("attacks", "words", "has_signatures"),
    [
        (["twins"], "twins", False),
        (["equivocation", "twins"], "equivocation, twins", False),
        ([WRONG_KEY, "twins"], "a wrong key, twins", True),
        ([STRATEGY + "forge", STRATEGY + "silent"], "2 of the mesh's strategies", True),
    ],
)
def test_the_row_of_the_byzantine_claim_says_what_was_tried(attacks, words, has_signatures):
    assert (describe_attacks(attacks), has_attack_on_signatures(attacks)) == (words, has_signatures)
