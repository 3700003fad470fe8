"""`partial-faults` finds the bugs that need a partial fault, and a sweep says how far it has come in the list."""

import re
from collections import Counter
from itertools import count, islice

import msgspec
import pytest
from msgspec.structs import replace

from faults.kinds.kill import Kill
from faults.partial.runs import list_of
from harness.cli.parser import main
from harness.fit.fit import RunTarget, plan_for
from harness.fit.runnable.obstacles import plan_obstacles
from harness.outcome.partial_faults import coverage_of_run
from harness.plan.bundled import bundled_file
from harness.plan.campaign import read_campaign
from harness.plan.check import check_plan
from harness.plan.plan import Plan, encode_plan
from harness.run.execution import execute
from harness.search.scheduling.partial_fault_seeds import PartialFaultSeeds
from harness.search.scheduling.scheduler import next_campaign
from harness.search.scheduling.shard import Shard
from harness.search.seeds.seed import run_seed
from harness.subjects.subject import read_subject
from harness.support.errors import EXIT_VALID
from tests.harness.fit.test_role_turns import shop
from tests.harness.search.one_set import traces_in
from tests.harness.search.test_turns import end_a_run, example, progress_of
from tests.scoreboard.bugs import chain_with

CAMPAIGN = read_campaign(bundled_file("partial-faults"))


def chain(folder, bug="correct"):
    return RunTarget(subject=read_subject(chain_with(bug, folder / bug)))


def plan_of(where, seed):
    return plan_for(CAMPAIGN, seed, where, source="partial-faults")


def seeds_with(where, is_wanted):
    listed = list_of(plan_of(where, 0).listed.cluster)
    return (seed for seed in count() if any(is_wanted(listed.cases[n]) for n in listed.run_of(seed).numbers))


@pytest.mark.parametrize(
    ("bug", "is_needed"),
    [
        ("duplicate-ack", lambda case: case.further is None),
        ("wall-clock-lease", lambda case: case.further and case.further.kind == "clock-back" and case.further.node < 3),
        ("partial-snapshot", lambda case: case.returning in (0, 1, 2) and case.further.node == case.returning),
    ],
    ids=["silence", "pair", "catch-up"],
)
def test_a_planted_bug_is_found_and_the_correct_store_passes_the_same_seed(tmp_path, bug, is_needed):
    faulty = chain(tmp_path, bug)
    runs = (run_seed(CAMPAIGN, seed, faulty, None) for seed in islice(seeds_with(faulty, is_needed), 12))
    failed = next(run for run in runs if run.validity == "invalid")
    assert run_seed(CAMPAIGN, failed.seed, chain(tmp_path), None).as_expected


@pytest.mark.parametrize("name", ["raft", "queue", "causal-store", "gossip-log", "hotstuff", None])
def test_each_plan_can_be_stored_and_run(name):
    where = example(name) if name else RunTarget()
    for seed in (0, 11, 12, 40):
        plan = plan_of(where, seed)
        check_plan(plan, "plan")
        assert plan.faults and not plan_obstacles(plan, "sim", where.subject)
        assert msgspec.json.decode(encode_plan(plan), type=Plan) == plan


def test_some_cases_get_one_write_and_then_only_reads_of_it_on_each_node():
    silent = 0
    for seed in range(5):
        plan = plan_of(example("raft"), seed)
        for planned in plan.faults:
            begin_ns, end_ns = planned.start.at_ns, planned.start.at_ns + planned.duration_ns
            during = [op for op in plan.operations if begin_ns <= op.at_ns < end_ns]
            if sum(op.action != "read" for op in during) == 1:
                silent += 1
                assert len({op.object for op in during}) == 1 and {op.node for op in during} == {0, 1, 2}
    assert silent >= 3


def test_the_faults_of_a_case_count_from_the_same_leader():
    where = example("raft", offers=("leader",))
    seed = next(seeds_with(where, lambda case: case.returning == 0 and case.further.node == 0))
    run = execute(plan_of(where, seed), backend="sim", subject=where.subject)
    kills = {planned.id for planned in run.plan.faults if isinstance(planned.fault, Kill)}
    hit = [event.entry.nodes for _, event in run.evidence.faults if event.entry and event.fault in kills]
    assert len(hit) == 3 and len(set(map(tuple, hit))) == 1  # although another node leads after the first kill


def test_a_case_counts_only_if_each_of_its_faults_took_effect_in_a_run_with_a_verdict():
    where = example("quorum-register")
    plan = plan_of(where, next(seeds_with(where, lambda case: case.group == "pair")))
    hits = {planned.id: 1 for planned in plan.faults} | {plan.listed.cases[0].faults[1]: 0}
    words = coverage_of_run(plan, hits, has_verdict=True).words(None)
    assert re.search(r"^0 of 6 links cut alone, .* 3 of \d+ pairs, .*; 1 more tried without effect; earlier", words)
    assert not coverage_of_run(plan, hits, has_verdict=False).taken_effect


def test_a_run_shows_which_roles_talk(tmp_path):
    assert run_seed(CAMPAIGN, 0, chain(tmp_path), None).talking_roles == [("master", "replica"), ("replica", "replica")]


def test_a_walk_leaves_out_the_roles_that_do_not_talk(tmp_path):
    walk = PartialFaultSeeds.of(CAMPAIGN, shop(tmp_path), 0)
    assert list(islice(walk.seeds(), 20)) == list(range(20))
    talking = {("api", "database"), ("database", "worker")}
    walk.learn(talking)
    wanted = [seed for seed in range(walk.cases.length) if walk.cases.run_of(seed).needs <= talking]
    assert list(islice(walk.seeds(), len(wanted))) == wanted and len(wanted) < walk.cases.length


def test_a_walk_begins_with_a_pass_unless_it_resumes_and_shards_take_turns():
    where = example("raft")
    walk = PartialFaultSeeds.of(CAMPAIGN, where, 1000)
    assert walk.first_seed % walk.cases.length == 0 and 1000 <= walk.first_seed < 1000 + walk.cases.length
    assert next(PartialFaultSeeds.of(CAMPAIGN, where, 1000, resumed_at=7).seeds()) == 7
    of_shards = [seed for number in (1, 2, 3) for seed in islice(walk.seeds(Shard(number, 3)), 4)]
    assert sorted(of_shards) == list(range(walk.first_seed, walk.first_seed + 12))


def test_a_second_sweep_goes_on_in_the_list(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    assert main(["sweep", "partial-faults", "--runs", "5", "--jobs", "1"]) == EXIT_VALID
    assert "partial faults: 6 of 6 links cut alone, 12 of 12 other single faults, 0 of" in capsys.readouterr().out
    assert main(["sweep", "partial-faults", "--for", "1s", "--jobs", "1"]) == EXIT_VALID
    seeds = sorted(seed for _, seed, _ in traces_in("store"))
    assert seeds == list(range(len(seeds)))


def test_a_subject_with_roles_gives_the_list_most_of_the_swarms_time(tmp_path):
    def shares(where):
        campaigns = progress_of(["partial-faults", "swarm-ambush", "swarm-scenes", "swarm-consensus"], where)
        for progress in campaigns:
            progress.partial_fault_seeds = PartialFaultSeeds.of(progress.campaign, where, 0)
        for _ in range(100):
            end_a_run(next_campaign(campaigns), 1.0)
        return Counter({progress.name: progress.seeds_begun for progress in campaigns})

    assert shares(chain(tmp_path))["partial-faults"] > 50
    assert shares(example("raft")).most_common(1)[0][0] == "swarm-ambush"


def test_a_subject_without_links_is_skipped():
    where = example("raft")
    assert plan_of(replace(where, subject=replace(where.subject, networked=False)), 0).unsuited
