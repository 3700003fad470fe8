"""Shrinking finds the few events that matter, and what it leaves is a plan like any other."""

from pathlib import Path

import pytest

from harness.cli.parser import main
from harness.explain.render import failing_anomalies
from harness.explain.schedule import fingerprint, size, targets
from harness.plan.bundled import bundled
from harness.plan.campaign import read_campaign
from harness.plan.compiler import compile_campaign
from harness.plan.stored_plan import read_plan
from harness.run.execution import execute
from harness.search import sweep
from harness.search.seeds.seed import SeedResult
from harness.shrink.shrink import Shrinker
from harness.shrink.smallest import SMALLEST
from knhk_mesh.crdt.lwwregister import LWWRegister

ANOMALY = "visibility/wrong-value"


@pytest.fixture
def last_to_arrive_wins(monkeypatch):
    """The planted bug `register_takes_the_last_to_arrive`."""
    monkeypatch.setattr(LWWRegister, "_take", lambda self, write: setattr(self, "_last", write))


def plan_of(path, seed=0):
    return compile_campaign(read_campaign(Path(path)), seed, source="registers.toml")


def shrunk(plan, anomaly, **more):
    shrinker = Shrinker(plan, anomaly, **more)
    sizes = list(shrinker.steps())
    assert sizes == sorted(sizes, reverse=True)
    return shrinker


@pytest.mark.smoke
def test_a_few_events_are_left_and_show_the_same(last_to_arrive_wins, registers):
    plan = plan_of(registers)
    small = shrunk(plan, ANOMALY).plan
    assert size(small) <= 4 < size(plan) and small.cluster.nodes <= plan.cluster.nodes
    assert failing_anomalies(execute(small).verdict) == [ANOMALY]


def test_runs_with_one_cause_have_one_fingerprint(last_to_arrive_wins, registers):
    plans = [shrunk(plan_of(registers, seed), ANOMALY).plan for seed in range(2)]
    found = {fingerprint(plan, execute(plan).verdict) for plan in plans}
    assert len(found) == 1


def test_without_time_the_plan_stays_as_it_is(registers):
    plan = plan_of(registers)
    assert size(shrunk(plan, "durability/lost-write", budget_s=0).plan) == size(plan)


def test_what_shrinks_well_comes_first():
    assert targets(["convergence/diverged", "durability/lost-write"])[0] == "durability/lost-write"


def test_a_failing_run_ends_with_its_smallest_schedule(last_to_arrive_wins, registers, tmp_path, capsys):
    store = tmp_path / "store"
    assert main(["run", registers, "--store", str(store)]) == 1
    first, second = capsys.readouterr().out.split("\n\n")
    assert "invalid (expected valid)" in first and second.startswith(f"smallest schedule that shows {ANOMALY}")
    run = (store / "registers" / "latest").resolve()
    assert main(["shrink", str(run)]) == 0
    said = capsys.readouterr().out
    assert "to lwwregister0" in said and f"knhk replay {run / SMALLEST}" in said
    read_plan(run / SMALLEST / "plan.json")
    assert main(["replay", str(run / SMALLEST), "--store", str(store)]) == 1


def test_a_run_without_an_anomaly_has_nothing_to_shrink(tmp_path, capsys):
    assert main(["run", "baseline", "--store", str(tmp_path)]) == 0
    assert main(["shrink", str(tmp_path / "baseline" / "latest")]) == 64
    assert "found no anomaly" in capsys.readouterr().err


def test_a_sweep_shrinks_the_first_run_with_an_anomaly(monkeypatch):
    found = [([], "unknown"), ([ANOMALY], "invalid")]
    runs = [SeedResult(seed, validity, False, names, 0, 0, []) for seed, (names, validity) in enumerate(found)]
    monkeypatch.setattr("harness.search.seeds.seed.run_seed", lambda _, seed, *given, **more: runs[seed])
    monkeypatch.setattr(sweep, "explain", lambda _path, result, *_: [f"seed {result.seed}"])
    assert sweep.sweep_campaign(bundled()["baseline"], seeds=range(2), shrink_s=1).smallest == ["seed 1"]


def test_an_interrupted_search_keeps_what_it_has(last_to_arrive_wins, registers, monkeypatch, tmp_path, capsys):
    steps = Shrinker.steps

    def interrupted(self):
        for done, left in enumerate(steps(self)):
            yield left
            if done == 3:
                raise KeyboardInterrupt

    monkeypatch.setattr(Shrinker, "steps", interrupted)
    assert main(["run", registers, "--store", str(tmp_path)]) == 1
    output = capsys.readouterr().out
    assert "shrinking stopped early" in output and "smallest schedule" not in output


def test_the_sizes_of_planted_bugs_are_a_table(capfd):
    assert main(["mutants", "--shrink", "reads_from_a_cache"]) == 0
    said = capfd.readouterr().out
    assert "reads_from_a_cache  visibility/" in said and "1 of 1 bugs show in at most 10 events" in said
    assert main(["mutants", "--shrink", "--backend", "local"]) == 64
