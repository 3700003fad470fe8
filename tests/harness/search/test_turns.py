"""A timed sweep touches each claim first, and then lets swarms and the other campaigns take turns."""

import json
from functools import partial
from itertools import pairwise
from pathlib import Path

import pytest
from msgspec.structs import replace

from harness.cli.parser import main
from harness.fit.fit import RunTarget, plan_for
from harness.plan.bundled import bundled, large
from harness.plan.campaign import parse_campaign, read_campaign
from harness.plan.reading import read_lines
from harness.run.execution import execute
from harness.run.records.store import COUNTED, Counted
from harness.search.failures.triage import ShrinkResult
from harness.search.scheduling.opening import unfinished_opening
from harness.search.scheduling.redundant_campaigns import without_redundant
from harness.search.scheduling.scheduler import next_campaign
from harness.search.scheduling.time_shares import TIME_SHARES
from harness.search.search import search
from harness.search.seeds.result_builder import restart_time
from harness.search.seeds.seed import SeedResult, run_seed
from harness.search.summary.results import SweepTotals
from harness.search.timed_sweep import _TimedSweepWork, estimate_opening_s, for_option
from harness.search.work import CampaignProgress, Until
from harness.subjects.claims import TABLE
from harness.subjects.subject import read_subject
from tests.harness.outcome.test_claims import to_test
from tests.harness.search.test_timed_sweep import TINY
from tests.harness.search.test_triage import triage_in

EXAMPLES = Path(__file__).parents[3] / "docs" / "examples"
OPENING = ["opening-race", "opening-power-loss", "opening-latency", "opening-partition", "opening-leader"]


def example(name, backend="sim", **fields):
    return RunTarget(backend, replace(read_subject(EXAMPLES / name / "subject.toml"), **fields))


def progress_of(names, where):
    paths = {**bundled(), **large()}
    campaigns = [read_campaign(paths[name]) for name in sorted(names)]
    return [CampaignProgress(campaign, where, iter(()), in_opening=campaign.fit.opening) for campaign in campaigns]


def end_a_run(progress, seconds):
    progress.seeds_begun += 1
    progress.spent_s += seconds
    progress.first_run_work_s = progress.first_run_work_s or seconds
    progress.max_work_s = max(progress.max_work_s, seconds)
    progress.last_run = SeedResult(0, "valid", True, [], 0.0, seconds, [])


def turns(campaigns, count, seconds=1.0):
    """Return the names of the campaigns that one worker runs."""
    names = []
    for _ in range(count):
        progress = next_campaign(campaigns)
        end_a_run(progress, seconds)
        names.append(progress.campaign.name)
    return names


@pytest.mark.parametrize("where", [example("raft"), example("etcd", "local")], ids=["sim", "local"])
def test_the_opening_comes_first_and_begins_without_faults(where):
    order = turns(progress_of([*OPENING, "swarm-consensus", "halves", "lagging-follower"], where), 6)
    assert order[:2] == OPENING[:2] and set(order[:5]) == set(OPENING) and order[5] == "swarm-consensus"


def test_each_campaign_of_the_opening_runs_on_one_backend_before_any_runs_on_a_second():
    names = ["opening-race", "opening-partition", "opening-twins"]
    campaigns = [one for backend in ("local", "docker") for one in progress_of(names, example("naive-gset", backend))]
    for progress in campaigns:
        progress.in_opening = True
    order = turns(campaigns, 6)
    assert sorted(order[:3]) == sorted(order[3:]) == sorted(names)


def test_the_opening_of_a_lease_has_the_paused_holders_and_that_of_the_mesh_the_byzantine_nodes():
    def opening(where):
        return {run for claim in to_test(where).values() for run in claim.runs}

    of_lease = {*OPENING, "opening-single-node", "opening-start", "opening-failover", "opening-skew", "lease"}
    assert opening(example("raft", types=("lease",))) == of_lease
    byzantine = {"acceptance", "flawed-commits", "flawed-frames", "flawed-records", "behind", "opening-twins"}
    byzantine.add("greedy-peers")
    assert byzantine < opening(RunTarget()) and "opening-leader" not in opening(RunTarget())


def test_a_short_run_gets_more_seeds_while_its_claim_has_no_evidence():
    partition, _ = campaigns = progress_of(["opening-partition", "swarm-consensus"], example("raft"))
    partition.lacks_evidence = True
    assert turns(campaigns, 4) == [*["opening-partition"] * 3, "swarm-consensus"]


@pytest.mark.parametrize(
    ("name", "seconds", "seeds"),
    [("start", 0.01, 20), ("start", 0.5, 4), ("start", 9, 1), ("failover", 0.01, 5), ("partition", 0.01, 1)],
)
def test_starts_and_rare_faults_get_more_seeds_if_they_are_cheap_but_the_swarms_do_not_wait(name, seconds, seeds):
    order = turns(progress_of([f"opening-{name}", "swarm-consensus", "halves"], example("raft")), 300, seconds)
    assert order[1] == "swarm-consensus"
    second_of_halves = order.index("halves", order.index("halves") + 1)
    assert order[:second_of_halves].count(f"opening-{name}") == seeds


def test_each_class_of_cost_gets_its_share_and_a_short_sweep_has_no_long_run():
    costly = ["swarm-large", "swarm-long", "swarm-pressure"]
    campaigns = progress_of([*costly, "swarm-consensus", "opening-race"], example("raft"))
    assert set(turns(campaigns, 20)).isdisjoint(costly)
    while sum(progress.spent_s for progress in campaigns) < 3000:
        progress = next_campaign(campaigns)
        end_a_run(progress, 10.0 if progress.name in costly else 1.0)
    shares = {progress.name: progress.spent_s / 3000 for progress in campaigns if progress.name in costly}
    assert shares == pytest.approx({name: TIME_SHARES[name].share for name in costly}, abs=0.005)


def test_the_claim_on_memory_gets_a_run_while_cheaper_campaigns_still_wait():
    fixed = [name for name in bundled() if not name.startswith(("opening-", "swarm-", "long-"))][:30]
    order = turns(progress_of(["long-calm", "swarm-consensus", *fixed], example("raft")), 140, 1.0)
    assert "long-calm" in order and not set(order).issuperset(fixed)
    assert "long-calm" not in order[:100]


def test_only_listed_campaigns_leave_real_nodes_and_no_covered_one_is_needed_for_a_claim():
    paths = list(bundled().values())
    covered = {path.stem for path in set(paths).difference(without_redundant(paths, "sim"))}
    on_real_nodes = {path.stem for path in set(paths).difference(without_redundant(paths, "local"))}
    assert "kills" in covered and on_real_nodes == {"bridge", "isolate-one", "one-way"} < covered
    assert not any(row.claim.is_tested_by(name) for row in TABLE for name in covered)


@pytest.mark.parametrize(("seed", "has_agreed", "is_repeated"), [(0, False, True), (0, True, False), (40, True, True)])
def test_second_runs_become_rare(seed, has_agreed, is_repeated):
    run = run_seed(
        read_campaign(bundled()["restarts"]), seed, example("async-set"), None, seems_deterministic=has_agreed
    )
    assert run.was_repeated == is_repeated


def test_nothing_is_shrunk_before_the_opening_has_ended(tmp_path, monkeypatch):
    steps = tmp_path / "steps"
    monkeypatch.setattr("harness.search.seeds.seed.run_seed", partial(fails_at_first, steps))
    monkeypatch.setattr("harness.search.failures.triage.store_and_shrink", partial(shrinks, steps))
    campaigns = [
        CampaignProgress(c.campaign, c.where, iter([0]), 1, in_opening=True) for c in progress_of(OPENING, RunTarget())
    ]
    list(search(_TimedSweepWork(campaigns, store=tmp_path, triage=triage_in(tmp_path)), Until(60)))
    assert steps.read_text().split() == [*["run"] * len(OPENING), "shrink"]


def fails_at_first(steps, campaign, seed, *_, **__):
    is_valid = steps.exists()
    with steps.open("a") as file:
        file.write("run ")
    return SeedResult(seed, "valid" if is_valid else "invalid", is_valid, [], 0.0, 0.01, [])


def shrinks(steps, **_):
    with steps.open("a") as file:
        file.write("shrink ")
    return ShrinkResult("a fingerprint", str(steps.parent), 1.0)


def test_each_other_campaign_runs_once_between_the_swarms_and_the_cheap_ones_first():
    names = ["outages", "halves", "list-append", "swarm-consensus", "swarm-members", "opening-race"]
    gossip = replace(example("raft"), subject=replace(example("raft").subject, majority=False))
    order = turns(progress_of(names, gossip), 13)[1:]
    others = [name for name in order if not name.startswith("swarm")]
    assert others[:3] == ["halves", "outages", "list-append"] and len(others) == 4
    assert order.count("swarm-consensus") == order.count("swarm-members") == 4


def test_simulated_consensus_gives_the_swarms_nine_tenths_unless_the_user_has_campaigns():
    def others_among_twenty(where, *own):
        order = turns([*progress_of(["halves", "swarm-consensus"], where), *own], 20)
        return 20 - order.count("swarm-consensus")

    own = CampaignProgress(parse_campaign(TINY.encode(), source="tiny"), example("raft"), iter(()))
    assert others_among_twenty(example("raft")) == 2
    assert others_among_twenty(example("raft"), own) >= 6
    assert others_among_twenty(example("etcd", "local")) >= 6


def test_the_users_campaigns_and_on_real_nodes_the_first_ones_come_before_the_cheap_ones():
    where = example("etcd", "local")
    own = CampaignProgress(parse_campaign(TINY.encode(), source="tiny"), where, iter(()))
    own.campaign = replace(own.campaign, load=replace(own.campaign.load, duration_s=50))
    campaigns = [*progress_of(["halves", "lagging-follower"], where), own]
    assert turns(campaigns, 3) == ["tiny", "lagging-follower", "halves"]


def test_a_long_run_of_another_campaign_leaves_the_second_worker_to_the_swarms():
    halves, _, swarm = campaigns = progress_of(["halves", "kills", "swarm-gossip"], RunTarget())
    end_a_run(swarm, 100)
    assert next_campaign(campaigns) is not swarm
    halves.batches_running = 1
    assert next_campaign(campaigns) is swarm


def test_the_next_sweep_goes_on_with_what_has_no_run_in_the_store():
    campaigns = progress_of(OPENING, example("raft"))
    for progress in campaigns:
        progress.stored_runs = int(progress.campaign.name != "opening-leader")
    assert turns(campaigns, 2) == ["opening-leader", "opening-race"]


def test_an_unfinished_opening_names_what_is_untested_and_its_time():
    campaigns = progress_of(OPENING[:3], example("etcd", "local"))
    turns(campaigns, 1, seconds=10)  # 4 s of load, and 6 s to start and stop
    left = unfinished_opening(campaigns)
    assert left == {"opening-latency": 10, "opening-power-loss": 9.5}
    assert for_option(estimate_opening_s(SweepTotals(opening_left=left), 10)) == "--for 40s"
    turns(campaigns, 2)
    assert unfinished_opening(campaigns) == {}


def test_short_sweeps_into_one_store_finish_the_opening_from_the_given_seed(tmp_path, capsys):
    subject = EXAMPLES / "raft" / "subject.toml"
    words = ["sweep", *OPENING[:2], "--for", "0.001s", "--jobs", "1", "--seed", "1000", "--json"]
    for untested in reversed(OPENING[:2]):
        assert main([*words, "--subject", str(subject), "--store", str(tmp_path)]) == 2  # a named campaign had no run
        assert list(json.loads(capsys.readouterr().out)["opening_left"]) == [untested]
    runs = read_lines(tmp_path / COUNTED, Counted)
    assert [(run.campaign, run.seed) for run in runs] == [(name, 1000) for name in OPENING[:2]]


@pytest.mark.parametrize("name", OPENING)
def test_a_run_of_the_opening_loads_each_type(name):
    types = ("register", "gset", "queue", "list-append")
    plan = plan_for(read_campaign(bundled()[name]), 0, example("raft", types=types), source=name)
    assert {operation.type for operation in plan.operations if operation.closed} == set(types)


def test_a_simulated_opening_has_few_operations_and_the_last_are_just_before_the_power_loss():
    campaign = read_campaign(bundled()["opening-power-loss"])
    simulated, real = (plan_for(campaign, 0, example("raft", backend), source="-") for backend in ("sim", "local"))
    assert len(simulated.operations) < len(real.operations) / 6
    assert real.may_fill_machine and not simulated.may_fill_machine
    (power_loss,) = simulated.faults
    just_before = [op for op in simulated.operations if 0 < power_loss.start.at_ns - op.at_ns < 150_000_000]
    assert len(just_before) >= len(simulated.operations) / 5


def test_the_time_of_a_restart_is_measured_only_after_a_kill():
    where = example("raft")
    times = {}
    for name in ("opening-power-loss", "opening-partition"):
        plan = plan_for(read_campaign(bundled()[name]), 0, where, source=name)
        times[name] = restart_time(execute(plan, subject=where.subject).evidence)
    assert times["opening-partition"] is None
    assert 0.1 < times["opening-power-loss"] < 3  # an election


@pytest.mark.parametrize(("restart_s", "factor"), [(0.5, 1), (3, 3), (100, 60 / 14)])
def test_a_swarm_on_real_nodes_slows_down_with_the_restarts_and_its_clients_do_not(restart_s, factor):
    campaign, where = read_campaign(bundled()["swarm-consensus"]), example("raft", "local", round_s=1)
    usual = plan_for(campaign, 1, where, source="-")
    slower = plan_for(campaign, 1, replace(where, restart_s=restart_s), source="-")
    assert slower.load_ns == pytest.approx(factor * usual.load_ns)
    assert slower.faults[-1].start.at_ns == pytest.approx(factor * usual.faults[-1].start.at_ns)
    assert len(slower.operations) == pytest.approx(factor * len(usual.operations), rel=0.1)


@pytest.mark.parametrize(
    ("name", "restart_s", "load_s"), [("flawed-commits", 0.2, 5), ("flawed-commits", 1, 20), ("opening-race", 3, None)]
)
def test_slow_restarts_lengthen_a_load_of_which_a_share_must_succeed(name, restart_s, load_s, monkeypatch):
    monkeypatch.setattr("harness.fit.fit.usable_cores", lambda: 64)  # few cores would lengthen it further
    campaign, where = read_campaign(bundled()[name]), RunTarget("local")
    usual = plan_for(campaign, 1, where, source="-")
    longer = plan_for(campaign, 1, replace(where, restart_s=restart_s), source="-")
    assert longer.load_ns == (load_s * 10**9 if load_s else usual.load_ns) and longer.faults == usual.faults


def test_swarms_on_real_nodes_wait_for_the_time_of_a_restart_and_get_it(tmp_path):
    where = example("etcd", "local")
    halves, power_loss, swarm = campaigns = progress_of(["halves", "opening-power-loss", "swarm-consensus"], where)
    power_loss.seeds_begun = power_loss.batches_running = 1
    assert next_campaign(campaigns) is halves
    _TimedSweepWork(campaigns, triage=triage_in(tmp_path)).record_run(
        power_loss, SeedResult(0, "valid", True, [], 0.0, 9.0, [], restart_s=4.0)
    )
    assert (swarm.where.restart_s, halves.where.restart_s) == (4.0, 4.0)


@pytest.mark.parametrize(("peer_messages", "second", "repeats"), [(0, "pauses", False), (9, "opening-latency", True)])
def test_nodes_that_send_each_other_nothing_get_a_pause_and_no_second_partition(peer_messages, second, repeats):
    campaigns = progress_of(["opening-race", "opening-latency", "anything", "halves", "pauses"], RunTarget())
    order = []
    for _ in range(15):
        progress = next_campaign(campaigns)
        name = progress.campaign.name
        order.append(name)
        end_a_run(progress, 1.0)
        kinds = ["pause"] if name == "pauses" else []
        faults = (len(kinds), len(progress.campaign.faults))
        progress.last_run = replace(progress.last_run, peer_messages=peer_messages, kinds=kinds, faults=faults)
    assert order[:2] == ["opening-race", second]
    assert "halves" in order and (order.count("halves") > 1) == repeats


def test_the_pauses_come_before_cheaper_campaigns_because_the_opening_has_none():
    campaigns = progress_of(["anything", "early-power-cut", "halves", "pauses"], RunTarget())
    assert next_campaign(campaigns).campaign.name == "pauses"


@pytest.mark.parametrize(
    ("subject", "ranking"),
    [
        ("raft", ["swarm-ambush", "swarm-consensus", "swarm-crashes"]),
        ("etcd", ["swarm-crashes", "swarm-lag"]),
        ("etcd", ["swarm-consensus", "swarm-ambush"]),
    ],
)
def test_each_swarm_gets_more_time_where_it_finds_more(subject, ranking):
    order = turns(progress_of(ranking, example(subject)), 60)
    runs = [order.count(name) for name in ranking]
    assert all(more > 1.5 * fewer > 0 for more, fewer in pairwise(runs))
