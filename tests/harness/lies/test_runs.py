"""Whole runs in which a node lies: they find what a variant does not check, and never blame the correct store."""

import pytest
from msgspec.structs import replace

from faults.kinds.lie import Lie
from harness.explain.event_words import EventWords
from harness.explain.render import failing_anomalies
from harness.explain.schedule import schedule_lines
from harness.explain.summary import summary_lines
from harness.fit.availability.service_stops import why_service_may_stop
from harness.outcome.rules import RULES, Attempt, rule_for
from harness.plan.campaign import parse_campaign
from harness.plan.plan import byzantine_seats, encode_plan
from harness.plan.stored_plan import read_plan
from harness.report.diagram import diagram
from harness.run.records.store import read_messages
from harness.shrink.frozen import frozen, is_reactive
from harness.shrink.simpler import without_last_node
from harness.shrink.smallest import anomaly_of, find_smallest
from harness.support.errors import BadInput
from tests.further_cases import nightly
from tests.harness.lies.subjects import FORGED_VOTES, MAELSTROM, MAELSTROM_AT_NIGHT, lies_in, plan_of, qbft, run

FORK = "decisions/fork"
UNDER_OTHER_FAULTS = """
name = "under-other-faults"
shows = "The liar's own node gets other faults."
cluster = { nodes = 4 }
load = { duration_s = 2.5 }
workloads = [{ type = "register", objects = 1, rate = 10, clients = 10 }]
faults = [
    { fault = "liar", nodes = [3], round_s = 0.1 },
    { fault = "pause", nodes = [3], start_s = 0.3, duration_s = 0.3 },
    { fault = "kill", nodes = [3], start_s = 0.8, duration_s = 0.1 },
    { fault = "twins", nodes = [3], start_s = 1.2, duration_s = 0.4, required = false },
]
"""
NO_QUORUM = """
name = "no-quorum"
shows = "No side can serve."
cluster = { nodes = NODES }
load = { duration_s = 1 }
workloads = [{ type = "register", rate = 10, clients = 10 }]
faults = [{ fault = "partition", groups = GROUPS }]
fit = { enabled = true }
"""


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    """A process imports the class only once, so all tests share its directory."""
    return tmp_path_factory.mktemp("qbft")


@pytest.mark.parametrize(
    "form",
    [pytest.param("class", marks=pytest.mark.smoke), "udp", "length", MAELSTROM, *nightly("lines", "compressed")],
)
def test_forged_votes_fork_the_store_that_trusts_them_and_no_other(home, form):
    trusting = qbft(home, "TrustsVotes", form)
    assert FORK in failing_anomalies(run(plan_of(FORGED_VOTES, trusting), trusting).verdict)
    correct = qbft(home, "Node", form)
    result = run(plan_of(FORGED_VOTES, correct), correct)
    assert result.verdict.validity == "valid" and [lie[1:3] for lie in lies_in(result)] == [(3, 0)]


@pytest.mark.parametrize(
    ("variant", "campaign", "seed"),
    [
        ("TrustsVotes", "swarm-liars", 0),
        ("TrustsLocks", "swarm-coups", 7),
        *nightly(
            ("SmallQuorum", "swarm-liars", 0),
            ("CountsCopies", "swarm-liars", 0),
            ("RunsRequestsAgain", "swarm-liars", 2),
            ("RepeatedSeals", "swarm-liars", 2),
            ("IgnoresLocks", "swarm-coups", 13),
        ),
    ],
)
def test_a_swarm_finds_the_missing_check_with_a_plan_that_the_correct_store_survives(home, variant, campaign, seed):
    """The search begins with a seed that is known to find the bug, and goes on if a change of the liar has moved it."""
    where = qbft(home, variant)
    plans = (plan_of(campaign, where, later) for later in range(seed, seed + 40))
    failed = next(plan for plan in plans if run(plan, where).verdict.validity == "invalid")
    assert run(failed, qbft(home)).verdict.validity == "valid"


@pytest.mark.parametrize(
    ("form", "campaign"),
    [
        ("class", "opening-liar"),
        pytest.param("maelstrom", "opening-liar", marks=[*MAELSTROM.marks, pytest.mark.nightly]),
        *nightly(("class", "swarm-coups"), ("length", "opening-liar")),
    ],
)
def test_the_drawn_lies_become_steps_of_a_plan_with_the_same_run(home, form, campaign):
    where = qbft(home, form=form)
    plan = plan_of(campaign, where, seed=1)
    drawn = run(plan, where)
    (home / "plan.json").write_bytes(encode_plan(frozen(plan, drawn.history)))
    fixed = read_plan(home / "plan.json")
    assert not is_reactive(fixed) and byzantine_seats(fixed) == byzantine_seats(plan)
    assert len(lies_in(drawn)) > 10 and lies_in(run(fixed, where)) == lies_in(drawn)
    assert run(plan, where).trace_hash == drawn.trace_hash


def test_a_failure_shrinks_to_one_lie_that_the_schedule_says_and_the_diagram_marks(home, tmp_path):
    where = qbft(home, "TrustsVotes")
    smallest = find_smallest(plan_of("opening-liar", where, seed=8), [FORK], where=where, beside=tmp_path)
    plan, result = smallest.outcome.plan, smallest.outcome
    (lie,) = [planned.fault for planned in plan.faults if isinstance(planned.fault, Lie)]
    (line,) = [line for line in schedule_lines(plan, EventWords(result.history)) if " tells " in line]
    assert f"node {lie.node} tells node" in line and "and signs that" in line
    picture = str(diagram(result.evidence, anomaly_of(smallest), read_messages(tmp_path / "smallest")))
    assert 'class="lies"' in picture and 'class="arrow false"' in picture


def test_the_shrinker_keeps_enough_nodes_for_the_liar(home):
    plan = plan_of(FORGED_VOTES.replace("node = 3", "node = 1"), qbft(home))
    assert without_last_node(replace(plan, operations=())) is None


@pytest.mark.parametrize(
    ("tolerates", "groups", "is_left_out"),
    [
        (["byzantine"], [[0, 1, 2, 3], [4, 5, 6]], True),
        ([], [[0, 1, 2, 3], [4, 5, 6]], False),  # a majority stays, and should have served
        ([], [[0, 1], [2, 3]], True),
    ],
)
def test_bundled_partitions_may_leave_a_quorum_no_time_to_serve(home, tolerates, groups, is_left_out):
    where = qbft(home, tolerates=tolerates)
    campaign = NO_QUORUM.replace("NODES", str(sum(map(len, groups)))).replace("GROUPS", str(groups))
    result = run(plan_of(campaign, where), where)
    ours = replace(parse_campaign(campaign.encode(), source=""), is_bundled=True)
    may_stop = why_service_may_stop(result.plan, where.subject, campaign=ours)
    rule, _ = rule_for(Attempt(ours, where.subject, result, may_stop)) or (None, "")
    assert result.verdict.validity == "unknown" and (rule is RULES["too-few-answers"]) == is_left_out


@pytest.mark.parametrize("form", ["class", *nightly("length"), MAELSTROM_AT_NIGHT])
def test_a_liar_goes_on_after_a_pause_a_kill_and_twins(home, form):
    where = qbft(home, form=form, tolerates=["byzantine", "kills"])
    result = run(plan_of(UNDER_OTHER_FAULTS, where), where)
    assert result.verdict.validity == "valid" and lies_in(result)[-1][0] > 1.7e9


def test_at_most_f_nodes_lie(home):
    two = FORGED_VOTES + '[[faults]]\nfault = "liar"\nnodes = [2]'
    with pytest.raises(BadInput, match="make 2 Byzantine, the claim rests on at most 1"):
        plan_of(two, qbft(home))


def test_two_of_seven_nodes_lie_with_both_keys(home):
    where = qbft(home)
    plan = next(plan for seed in range(99) if (plan := plan_of("swarm-liars", where, seed)).cluster.nodes == 7)
    result = run(replace(plan, operations=plan.operations[:12]), where)
    assert result.verdict.validity == "valid"
    assert {node for _, node, _, _ in lies_in(result)} == set(byzantine_seats(plan)) and len(byzantine_seats(plan)) == 2


@pytest.mark.parametrize(
    ("subject", "cause"),
    [
        (["wrong_hooks:Raises"], "raised KeyError: 'no such field' (wrong_hooks.py:"),
        (["wrong_hooks:ReturnsNothing"], "returned null, and not a dictionary"),
        (["wrong_hooks:Hangs"], "the hook sign"),
        (["wrong_hooks:SignsNothing"], "sign does not renew the signature"),
        (["wrong_hooks:Binary"], "give the subject the hooks decode and encode"),
        pytest.param(["Node", "maelstrom", "refuses"], "failed: error 10", marks=MAELSTROM.marks),
        pytest.param(
            ["Node", "maelstrom", "ignores"], "got no answer within 2 s", marks=[*MAELSTROM.marks, pytest.mark.nightly]
        ),
        pytest.param(["Node", "maelstrom", "exits"], "the program ended at the request sign", marks=MAELSTROM.marks),
        *nightly((["wrong_hooks:OtherKey"], "and peers do not accept them")),
    ],
)
def test_an_error_in_a_hook_makes_the_run_unknown(home, subject, cause):
    where = qbft(home, *subject)
    result = run(plan_of("opening-liar", where), where)
    assert result.verdict.validity == "unknown"
    assert cause in " ".join(" ".join(summary_lines(result.history, result.verdict)).split())
