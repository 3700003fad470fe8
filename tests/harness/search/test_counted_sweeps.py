"""`sweep --runs` makes the same runs with any jobs, at any speed, and in any shards."""

import random
import time
from collections import Counter
from itertools import islice
from pathlib import Path
from zlib import crc32

import pytest

from harness.cli.parser import main
from harness.fit.fit import plan_for
from harness.outcome.seed_result import SeedResult
from harness.plan.campaign import read_campaign
from harness.run.records.store import read_verdict
from harness.run.target import where_to
from harness.search.loops import loop
from harness.search.scheduling.shard import Shard
from harness.search.seeds.seed import run_seed
from harness.shrink import tries
from harness.shrink.smallest import find_smallest
from harness.support.errors import EXIT_BAD_INPUT, EXIT_INVALID, EXIT_UNKNOWN, EXIT_VALID
from tests.harness.search.one_set import traces_in, write_project
from tests.harness.search.test_timed_sweep import TINY

WORK_S = {"cheap": 0.01, "costly": 0.1}


def at_any_speed(campaign, seed, *_, **__):
    """Its work is that of its seed, but its time and the order of the ends are chance."""
    time.sleep(random.Random().random() / 500)
    work_s = WORK_S[campaign.name] * (0.8 + crc32(bytes([seed % 256])) % 5 / 10)
    return SeedResult(seed, "valid", True, [], 1.0, random.Random().random(), [], work_s=work_s, trace_hash=str(seed))


@pytest.fixture
def sweep(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("harness.search.seeds.seed.run_seed", at_any_speed)
    for name in WORK_S:
        Path(f"{name}.toml").write_text(TINY.replace("tiny", name))
    return lambda options: main(["sweep", "cheap.toml", "costly.toml", *options.split()])


def test_jobs_shards_and_an_earlier_sweep_do_not_change_the_runs(sweep):
    assert sweep("--runs 220 --jobs 1 --store one") == sweep("--runs 220 --jobs 5 --store five") == EXIT_VALID
    for number in (1, 2, 3):
        assert sweep(f"--runs 220 --jobs {number} --shard {number}/3 --store shard{number}") == EXIT_VALID
    runs = traces_in("one")
    assert len(set(runs)) == 220 and runs == traces_in("five") == traces_in("shard1", "shard2", "shard3")
    assert sweep("--runs 100 --store one") == EXIT_VALID
    assert set(traces_in("one")) == set(runs)


@pytest.mark.parametrize("limit", ["--runs 330", "--for 1s"])
def test_campaigns_share_the_counted_work_and_not_the_time(sweep, limit):
    assert sweep(f"{limit} --jobs 1") == EXIT_VALID
    runs = Counter(campaign for campaign, _, _ in traces_in("store"))
    assert runs.total() < 100 or runs["cheap"] > 3 * runs["costly"]
    assert "--for" in limit or runs.total() == 330


@pytest.mark.parametrize("limit", ["--seeds 5-24", "--for 0.3s"])
def test_no_two_shards_have_the_same_seed(sweep, monkeypatch, limit):
    monkeypatch.setattr("harness.search.seeds.seed.run_seed", run_seed)
    for number in (1, 2):
        sweep(f"{limit} --shard {number}/2 --store shard{number}")
    first, second = traces_in("shard1"), traces_in("shard2")
    assert first and second and set(first).isdisjoint(second)


def test_the_blocks_of_all_shards_have_each_seed_once():
    seeds = [seed for number in (1, 2, 3) for seed in islice(Shard(number, 3).own_seeds(70), 200)]
    assert sorted(seeds)[:400] == list(range(70, 470))
    assert sum(Shard(number, 3).share_of(10) for number in (1, 2, 3)) == 10


@pytest.mark.parametrize("options", ["--runs 5 --for 1s", "--runs 0", "--shard 0/3", "--shard 4/3", "--shard 2"])
def test_bad_options_are_refused(sweep, options):
    assert sweep(options) == EXIT_BAD_INPUT


def test_a_run_that_hangs_makes_the_sweep_unknown_and_the_others_count(sweep, monkeypatch, capsys):
    def hangs_once(campaign, seed, *_, **__):
        time.sleep(600 if (campaign.name, seed) == ("costly", 1) else 0)
        return at_any_speed(campaign, seed)

    monkeypatch.setattr("harness.search.seeds.seed.run_seed", hangs_once)
    monkeypatch.setattr(loop, "HANG_S", 2.0)
    monkeypatch.setattr(loop, "LATE_S", 1.0)
    assert sweep("--runs 40 --jobs 2") == EXIT_UNKNOWN
    assert "costly, seed 1: a run seems to hang" in capsys.readouterr().out and len(traces_in("store")) > 2


def test_the_first_failure_of_the_list_is_the_one_that_stays(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(write_project(tmp_path, "LOSES = True"))
    Path("d.toml").write_text(Path("c.toml").read_text().replace('"c"', '"d"'))
    endings = []
    for jobs in "13":
        assert (
            main(["sweep", "c.toml", "d.toml", "--runs", "9", "--until-caught", "--jobs", jobs, "--store", jobs])
            == EXIT_INVALID
        )
        (run,) = Path(jobs).glob("*/2*")
        assert run.parent.name == "c" and read_verdict(run / "smallest").validity == "invalid"
        endings.append([line for line in capsys.readouterr().out.splitlines() if "knhk " not in line])
    assert "result: 1 of 1 run failed; distinct failures: 1" in endings[0] and endings[0] == endings[1]


def test_a_shrink_stops_at_the_same_place_with_any_jobs_and_any_cpu(tmp_path, monkeypatch):
    monkeypatch.chdir(write_project(tmp_path, "LOSES = True"))
    where = where_to("sim", Path("subject.toml"))
    plan = plan_for(read_campaign(Path("c.toml")), 0, where, source="c")
    monkeypatch.setattr(tries, "SIDE_BY_SIDE_S", 0.0)

    def shrunk(jobs):
        found = find_smallest(plan, ["durability/stuck"], where=where, budget_s=0.08, longest_s=0, jobs=jobs)
        return found.outcome.plan, found.runs, found.finished

    alone = shrunk(1)
    assert alone[1] > 2 and not alone[2]
    monkeypatch.setattr(tries, "processor_time", lambda: 100 * time.monotonic())
    assert shrunk(3) == alone
