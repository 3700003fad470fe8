"""The subject's file decides what is claimed, the opening tests each claim, and what is not claimed cannot be red."""

import json
from collections import Counter
from pathlib import Path
from typing import get_args

import pytest
from msgspec.structs import replace

from faults.kinds import kind_of
from harness.cli.parser import main
from harness.fit.fit import RunTarget, plan_for
from harness.fit.runnable.obstacles import campaign_obstacles, runnable_campaigns
from harness.outcome.conclusion import conclude
from harness.outcome.evidence import facts_of_plan
from harness.outcome.outcome import Judged
from harness.outcome.testable import claims_to_test
from harness.plan.bundled import bundled
from harness.plan.campaign import read_campaign
from harness.search.seeds.seed import run_seed
from harness.subjects.claims import GUARANTEE, TABLE, claims_of
from harness.subjects.subject import REFERENCE, Tolerated, read_subject
from tests.further_cases import nightly
from tests.harness.aio.programs_here import a_program
from tests.harness.outcome.outcomes import ledger_with
from tests.harness.search.test_swarms import EXAMPLES, campaign, example

STORE = Path(__file__).with_name("stores.py")
IDS = """
from uuid import uuid4

class Ids:
    def generate(self, *_):
        return uuid4().hex

async def start(node):
    return Ids()
"""
IN_SQLITE = """
import sqlite3

class Sets:
    def add(self, key, value):
        self.db.execute("insert into sets values (?, ?)", (key, value))

    def read(self, key):
        return [value for value, in self.db.execute("select value from sets where key = ?", (key,))]

async def start(node):
    sets = Sets()
    sets.db = sqlite3.connect(node.data / "sets.db", isolation_level=None)
    sets.db.execute("pragma synchronous = off")  # its real syncs would take most of the test's time
    sets.db.execute("create table if not exists sets (key, value)")
    return sets
"""
WITHOUT_STATE = "durable = false\nnetworked = false"
ALWAYS = ["linearizability of register", "durability", "recovery"]


@pytest.fixture
def store(tmp_path):
    def where(keys="", bug="", type="register"):
        (tmp_path / "store.py").write_text(STORE.read_text())
        file = tmp_path / "subject.toml"
        file.write_text(f'name = "store"\nadapter = "store.py"\ntypes = ["{type}"]\noptions.bug = "{bug}"\n{keys}')
        return RunTarget("sim", read_subject(file))

    return where


def names(subject):
    return [claim.name for claim in claims_of(subject) if claim.runs]


def to_test(where):
    short_runs = {run for claim in claims_of(where.subject) for run in claim.runs}
    runnable, others = runnable_campaigns([bundled()[name] for name in short_runs], where)
    return claims_to_test(where, {found.name: found for found, _ in runnable}, dict(others))


@pytest.mark.parametrize(
    ("keys", "further"),
    [
        ("majority = false", []),
        ("", ["failover"]),
        ("nodes = 1", []),
        ('majority = false\ntolerates = ["leaves"]', ["leaves"]),
        ('majority = false\ntolerates = ["lost-disks"]', ["leaves", "lost-disks"]),
        ('majority = false\noffers = ["members", "clock"]', ["membership", "leaves", "skew"]),
        ('majority = false\noffers = ["member-changes"]', ["member changes", "leaves"]),
        ('offers = ["leader"]\ndata_files = ["copies"]', ["failover", "leader changes", "damaged files"]),
        ('majority = false\nprevious = "subject.toml"\ninvariants = ["store:holds"]', ["invariants", "upgrades"]),
    ],
)
def test_the_file_gives_the_claims(store, keys, further):
    assert names(store(keys).subject) == [*ALWAYS, *further]


def test_the_reference_mesh_keeps_its_claims():
    assert {"convergence", "quorum safety", "tick budgets", "byzantine"} < set(names(REFERENCE))


@pytest.mark.parametrize("word", get_args(Tolerated))
def test_each_word_of_tolerates_is_a_claim_that_the_simulator_can_test(store, word):
    type = "job-queue" if word == "resends" else "register"
    claim = to_test(store(f'nodes = 4\noffers = ["member-changes"]\ntolerates = ["{word}"]', type=type))[word]
    assert claim.runs and not claim.obstacle


def test_a_single_node_owes_no_test_of_the_words_that_init_writes(store):
    claims = to_test(store('nodes = 1\ntolerates = ["http-errors", "dns"]'))
    assert claims["http-errors"].obstacle
    assert not any(claim.is_owed for claim in claims.values())


def test_the_table_and_the_campaigns_of_the_opening_agree():
    in_table = {run for claim in (GUARANTEE, *(row.claim for row in TABLE)) for run in claim.runs}
    assert {name for name in bundled() if campaign(name).fit.opening} <= in_table <= set(bundled())


def test_a_word_of_tolerates_is_owed_and_an_implied_claim_whose_fault_no_role_gets_is_not(store):
    of_server = to_test(example("etcd", tolerates=("strangers",)))["strangers"]
    assert "stranger" in of_server.obstacle and of_server.is_owed
    forbidden = to_test(store('tolerates = ["lost-disks"]\n[roles.db]\nnodes = 3\nfaults = ["partition"]'))
    assert forbidden["lost-disks"].is_owed
    assert forbidden["durability"].obstacle and not forbidden["durability"].is_owed


@pytest.mark.parametrize(
    ("keys", "bug", "validity", "tested", "broken"),
    [
        ("majority = true", "", "valid", True, False),
        ("majority = true", "waits-for-all", "invalid", False, True),
        ('majority = true\noffers = ["leader"]', "one-home", "invalid", False, True),
        ("", "waits-for-all", "valid", False, True),
        *nightly(
            ("majority = true", "writes-to-all", "invalid", False, True),
            ('majority = true\noffers = ["leader"]', "asks-the-first", "invalid", False, True),
            ("", "", "valid", True, False),
        ),
    ],
)
def test_a_missing_failover_is_invalid_only_if_the_file_claims_it(store, keys, bug, validity, tested, broken):
    result = run_seed(campaign("opening-failover"), 0, store(keys, bug), None)
    assert result.validity == validity
    assert ("failover" in result.claims_tested, "failover" in result.claims_broken) == (tested, broken)
    if validity == "invalid":
        assert result.anomalies == ["failover/no-failover"] and "majority = true" in " ".join(result.summary)


@pytest.mark.parametrize(("name", "types"), [("raft", "register"), ("raft", "log"), ("queue", "queue")])
def test_correct_examples_fail_over(name, types):
    file = EXAMPLES / name / ("log.toml" if types == "log" else "subject.toml")
    where = RunTarget("sim", replace(read_subject(file), majority=True))
    assert "failover" in run_seed(campaign("opening-failover"), 0, where, None).claims_tested


def test_without_a_leader_three_seeds_in_a_row_have_each_node_away(store):
    plans = [plan_for(campaign("opening-failover"), seed, store("nodes = 3"), source="-") for seed in (7, 8, 9)]
    assert sorted(plan.faults[0].fault.nodes for plan in plans) == [(0,), (1,), (2,)]


@pytest.mark.parametrize("name", ["opening-failover", "opening-leave"])
def test_any_leader_gets_the_needed_writes_before_it_goes_away(store, name):
    """Followers may refuse each write, and the load may end before they have elected another leader."""
    where = store('majority = true\ntolerates = ["leaves"]')
    for seed in range(20):
        plan = plan_for(campaign(name), seed, where, source=name)
        before = [op for op in plan.operations if op.at_ns < plan.faults[0].start.at_ns]
        writes = Counter(op.node for op in before if op.action != "read")
        assert min(writes[node] for node in plan.core) >= 3


def test_a_node_leaves_for_good_only_if_the_file_says_so(store):
    for name in ("leaves", "opening-leave"):
        [obstacle] = campaign_obstacles(campaign(name), store("majority = false", "one-home"), source=name)
        assert '"leaves"' in obstacle
    claiming = 'majority = false\ntolerates = ["leaves"]'
    assert "leaves" in run_seed(campaign("opening-leave"), 0, store(claiming), None).claims_tested
    assert "leaves" in run_seed(campaign("opening-leave"), 0, store(claiming, "waits-for-all"), None).claims_broken


@pytest.mark.parametrize(("keys", "is_red"), [("", False), ("nodes = 1", True)])
def test_a_cluster_of_one_must_serve_again_only_if_the_file_asks_for_it(store, keys, is_red):
    result = run_seed(campaign("opening-single-node"), 0, store(keys, "waits-for-a-peer"), None)
    assert (result.validity == "invalid") == is_red


@pytest.mark.parametrize("name", ["disk-errors", "crash"])
def test_a_subject_that_claims_no_durability_need_not_use_its_disk(name, tmp_path):
    program = a_program(tmp_path, IDS, type="unique-ids", toml=WITHOUT_STATE)
    assert run_seed(campaign(name), 0, RunTarget("sim", read_subject(program)), None).validity == "valid"


def test_the_simulator_cannot_test_the_durability_of_files_that_native_code_writes(tmp_path):
    where = RunTarget("sim", read_subject(a_program(tmp_path, IN_SQLITE, toml="nodes = 1")))
    runs = [Judged(name, run_seed(campaign(name), 0, where, None)) for name in ("opening-power-loss", "opening-resets")]
    ledger = ledger_with(*runs, claims=to_test(where), must_test_claims=True)
    conclusion = conclude(ledger)
    [durability] = [row for row in conclusion.claims if row.name == "durability"]
    assert (conclusion.result, durability.state) == ("unknown", "not tested") and "sqlite3" in durability.detail


def test_a_kill_that_waits_for_a_write_of_native_code_is_impossible_and_fails_no_sweep(tmp_path):
    where = RunTarget("sim", read_subject(a_program(tmp_path, IN_SQLITE, toml="nodes = 1")))
    [reason] = run_seed(campaign("crash"), 0, where, None).lacking
    assert "does not see each write" in reason


@pytest.mark.parametrize(("type", "keys"), [("queue", ""), ("job-queue", ""), ("register", 'consistency = "causal"')])
def test_a_load_of_only_reads_is_left_out_for_a_type_whose_checker_needs_writes(store, type, keys):
    long_calm = read_campaign(Path(__file__).parents[3] / "harness/campaigns/large/long-calm.toml")
    [reason] = run_seed(long_calm, 2, store(keys, type=type), None).lacking
    assert "has no gset" in reason


def test_a_node_that_has_lost_its_disk_takes_writes_before_it_hears_of_its_peers(store):
    plan = plan_for(campaign("opening-lost-disk"), 0, store('tolerates = ["lost-disks"]'), source="-")
    wipe, _, partition, _ = plan.faults
    alone = range(wipe.start.at_ns + wipe.duration_ns, partition.start.at_ns + partition.duration_ns)
    assert any(op.at_ns in alone and op.node == 1 and op.action != "read" for op in plan.operations)


def test_the_swarms_draw_each_claimed_fault():
    where = example("async-set", majority=True, data_files=("*",), tolerates=get_args(Tolerated))
    swarm = campaign("swarm-consensus")
    plans = [plan_for(swarm, seed, where, source="-", outline=True) for seed in range(200)]
    facts = [facts_of_plan(plan, simulated=True) for plan in plans]
    for claim in claims_of(where.subject):
        assert not claim.in_swarms or any(found.satisfy(claim.needs) for found in facts), claim.name


def test_the_swarms_draw_no_fault_that_is_not_claimed(store):
    swarm, where = campaign("swarm-consensus"), store()
    plans = [plan_for(swarm, seed, where, source="-", outline=True) for seed in range(30)]
    kinds = {kind_of(planned.fault) for plan in plans for planned in plan.faults}
    assert kinds.isdisjoint({"failover", "leave", "restore", "twins", "upgrade", "stranger"})


def swept(where, seconds, tmp_path, capsys, *options):
    arguments = ["--for", seconds, "--jobs", "1", "--json", "--store", str(tmp_path / "store"), *options]
    code = main(["sweep", "--subject", str(where.subject.file), *arguments])
    return code, {row["name"]: row for row in json.loads(capsys.readouterr().out)["claims"]}


def test_a_sweep_that_ends_before_a_claim_is_unknown_and_names_the_time(store, tmp_path, capsys):
    code, rows = swept(store('tolerates = ["byzantine"]'), "0.001s", tmp_path, capsys)
    assert code == 2 and rows["byzantine"]["state"] == "not tested" and "--for" in rows["byzantine"]["advice"]


def test_a_sweep_finds_that_a_store_does_not_tolerate_what_it_claims(store, tmp_path, capsys, without_shrinking):
    where = store('majority = false\ntolerates = ["leaves"]', "waits-for-all")
    code, rows = swept(where, "5m", tmp_path, capsys, "--until-caught")
    assert code == 1 and rows["leaves"]["state"] == "broken"


def test_a_users_copy_of_a_swarm_draws_no_further_faults(tmp_path):
    copy = tmp_path / "mine.toml"
    copy.write_text(bundled()["swarm-gossip"].read_text() + "enabled = true\n")
    plans = [plan_for(read_campaign(copy), seed, RunTarget(), source="-", outline=True) for seed in range(30)]
    assert {kind_of(planned.fault) for plan in plans for planned in plan.faults}.isdisjoint({"leave", "restore"})
