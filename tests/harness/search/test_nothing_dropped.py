"""A sweep is not green because its time, or one seed that did not start, has dropped the runs that matter."""

import re
import time
from math import ceil
from pathlib import Path

import pytest

import knhk
from harness.cli.parser import main
from harness.fit.fit import SIMULATOR, RunTarget, plan_for
from harness.plan.campaign import parse_campaign
from harness.run.after_heal.observer import Observer
from harness.run.execution import execute
from harness.search.loops import loop, workers
from harness.search.scheduling.scheduler import next_campaign
from harness.search.search import search
from harness.search.seeds import seed
from harness.search.seeds.seed import SeedResult
from harness.search.work import CampaignProgress, Until, Work
from harness.subjects.subject import read_subject
from harness.support.errors import EXIT_BAD_INPUT, EXIT_INVALID, EXIT_UNKNOWN, EXIT_VALID, BadInput, NotReady
from tests.harness.aio.programs_here import a_program
from tests.harness.outcome.test_claims import to_test
from tests.harness.search.test_timed_sweep import TINY, WRONG

REAL = RunTarget("local")


@pytest.fixture(autouse=True)
def files(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("wrong.toml").write_text(TINY.replace("tiny", "wrong") + WRONG)
    monkeypatch.setattr(workers, "CLEAN_UP_S", 5)


def sweep_with_a_long_ending(monkeypatch, ending_s):
    """The grace ends as soon as the run is past its heal."""
    final_reads, past_heal = Observer.final_reads, loop.Loop._past_heal

    def slowly(observer):
        time.sleep(ending_s)
        return final_reads(observer)

    def ends_the_grace(self, batch_workers, left_s, goes_on=loop.Loop._should_continue):
        if past_heal(self, batch_workers):
            monkeypatch.setattr(loop, "GRACE_S", -1)
        return goes_on(self, batch_workers, left_s)

    monkeypatch.setattr(Observer, "final_reads", slowly)
    monkeypatch.setattr(loop, "GRACE_S", 60)
    monkeypatch.setattr(loop.Loop, "_should_continue", ends_the_grace)
    return main(["sweep", "wrong.toml", "--for", "0.1s", "--jobs", "1", "--store", "store"])


def test_a_run_that_is_past_its_heal_is_finished(monkeypatch):
    assert sweep_with_a_long_ending(monkeypatch, 2.5) == EXIT_INVALID


def test_such_a_run_that_does_not_end_is_named_and_kept(monkeypatch, capsys):
    monkeypatch.setattr(loop, "FINISH_S", 0)
    assert sweep_with_a_long_ending(monkeypatch, 60) == EXIT_UNKNOWN
    assert f"lost: wrong, seed 0: {loop.UNDECIDED}" in capsys.readouterr().out
    [history] = Path("store/wrong/unfinished").glob("*/history-so-far.jsonl")
    assert '"heal"' in history.read_text()


def takes_a_second(campaign, number, *_, **__):
    time.sleep(1)
    return SeedResult(number, "valid", True, [], 1.0, 20.0, [])


def test_a_plain_sweep_without_a_fault_is_unknown_and_says_how_long_it_needs(monkeypatch, capsys):
    monkeypatch.setattr("harness.search.known_bugs.replay_corpus.entry_files", lambda folder: [])
    monkeypatch.setattr(seed, "run_seed", takes_a_second)
    assert main(["sweep", "--for", "0.5s", "--jobs", "1", "--store", "store"]) == EXIT_UNKNOWN
    output = capsys.readouterr().out
    assert "no fault took effect in any run" in output
    minutes = int(re.search(r"at least --for (\d+)m", output)[1])
    opening = {run for claim in to_test(SIMULATOR).values() for run in claim.runs}
    assert (len(opening) - 1) * 20 / 60 <= minutes <= ceil(2 * len(opening) * 20 / 60)  # each run takes 20 s
    assert main(["sweep", "baseline", "--for", "0.5s", "--jobs", "1", "--store", "store"]) == EXIT_VALID


def test_a_campaign_of_the_opening_gets_another_seed_if_its_nodes_did_not_start(monkeypatch, capsys):
    tried = []

    def stand_in(campaign, number, *_, **__):
        tried.append((campaign.name, number))
        if len(tried) == 2:
            raise NotReady("node 0 is not ready", ["no leader"]).as_bad_input(campaign.name, "sim")
        is_valid = len(tried) < 5
        return SeedResult(number, "valid" if is_valid else "invalid", is_valid, [], 1.0, 0.001, [])

    monkeypatch.setattr(seed, "run_seed", stand_in)
    campaigns = [parse_campaign(TINY.replace("tiny", name) + "[fit]\nopening = true", source=name) for name in "abc"]
    work = Work(
        [CampaignProgress(campaign, REAL, iter(range(9)), 9, in_opening=True) for campaign in campaigns], inline=True
    )
    work.is_open_ended, work.totals.ledger.must_test_claims, work.choose_campaign = True, True, next_campaign
    list(search(work, Until(failure_ends="search")))
    assert tried[:4] == [("a", 0), ("b", 0), ("b", 1), ("c", 0)]
    assert work.totals.not_started == ["b seed 0: node 0 is not ready"] and not work.totals.lost


def searched(monkeypatch, failing, *, swarm, error=None, where=REAL):
    def stand_in(campaign, number, *_, **__):
        if number in failing:
            raise error or NotReady("node 0 is not ready", ["no leader"]).as_bad_input(campaign.name, "sim")
        return SeedResult(number, "valid", True, [], 1.0, 0.001, [])

    monkeypatch.setattr(seed, "run_seed", stand_in)
    campaign = parse_campaign(TINY + ("[swarm]" if swarm else ""), source="tiny")
    work = Work([CampaignProgress(campaign, where, iter(range(20)), 20)], 1)
    list(search(work, Until()))
    return work.totals


@pytest.mark.parametrize(("failing", "swarm"), [({2}, False), ({2, 11}, True), ({0, 1}, True)])
def test_only_the_seed_whose_nodes_do_not_start_is_left_out(monkeypatch, failing, swarm):
    totals = searched(monkeypatch, failing, swarm=swarm)
    assert (totals.exit_code, totals.seeds) == (EXIT_VALID, 20 - len(failing))
    assert totals.not_started == [f"tiny seed {number}: node 0 is not ready" for number in sorted(failing)]


def test_no_simulated_seed_is_left_out_because_its_nodes_do_not_start(monkeypatch):
    totals = searched(monkeypatch, {2}, swarm=True, where=SIMULATOR)
    assert (totals.exit_code, totals.seeds, len(totals.lost)) == (EXIT_UNKNOWN, 19, 1)


@pytest.mark.parametrize(
    ("failing", "swarm", "error", "runs"),
    [
        (range(20), True, None, 0),
        ({0}, False, None, 0),
        (range(3, 20), True, None, 3),
        ({2}, True, BadInput("tiny", "invariants", "is wrong"), 2),
    ],
    ids=["none starts", "a fixed campaign", "no more start", "another error"],
)
def test_other_failed_starts_end_the_campaign(monkeypatch, failing, swarm, error, runs):
    totals = searched(monkeypatch, failing, swarm=swarm, error=error)
    assert (totals.exit_code, totals.seeds) == (EXIT_BAD_INPUT, runs)


TIMES_ITS_SYNCS = """
import os, time

async def start(node):
    store = Store(node)
    for _ in range(10):
        assert store.sync() < 0.01, "a slow sync in the set-up"
    return store

class Store(set):
    def __init__(self, node):
        self.file = open(node.data / "log", "a")

    def sync(self):
        begun = time.monotonic()
        self.file.write("x")
        self.file.flush()
        os.fsync(self.file.fileno())
        return time.monotonic() - begun

    def add(self, key, value):
        self.sync()
        super().add((key, value))

    def read(self, key):
        return [value for name, value in self if name == key]
"""


def test_disks_are_slow_only_during_the_load(tmp_path):
    subject = read_subject(a_program(tmp_path, TIMES_ITS_SYNCS))
    tables = {"cluster": {"nodes": 1, "disk_sync_ms_max": 200}, "load": {"duration_s": 2}}
    campaign = knhk.campaign("x", workloads=[{"type": "gset", "rate": 5}], **tables)
    outcome = execute(plan_for(campaign, 0, RunTarget(subject=subject), source="x"), subject=subject, repeat=False)
    assert max(op.end_ns - op.start_ns for op in outcome.evidence.ops("add")) > 50e6
    assert max(op.end_ns - op.start_ns for op in outcome.evidence.recovery) < 10e6
