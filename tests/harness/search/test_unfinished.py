"""An interrupted run keeps its logs and says how far it came, and no command takes it for a run."""

from pathlib import Path

import pytest

from checkers.history import Phase
from harness.cli.parser import main
from harness.run.records.recorder import Recorder
from harness.run.records.store import PLAN, RunDirectory, SeedsRun
from harness.search.seeds import unfinished
from harness.search.summary.results import SweepTotals
from harness.support.errors import EXIT_INTERRUPTED, EXIT_VALID
from tests.harness.namespaces.servers_here import needs_namespaces
from tests.harness.outcome.outcomes import ledger_with
from tests.harness.search.test_timed_sweep import TINY

ADAPTER = """
class Client(dict):
    async def add(self, key, element): self.setdefault(key, []).append(element)
    async def read(self, key): return list(self.get(key, []))

async def start(node):
    print("I have started")
    return Client()
"""
SWEEP = ["sweep", "tiny.toml", "--seeds", "0", "--jobs", "1", "--subject", "talker.toml", "--store", "store"]


@pytest.fixture(autouse=True)
def files(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("talker.py").write_text(ADAPTER)
    Path("talker.toml").write_text('name = "talker"\nadapter = "talker.py"\ntypes = ["gset"]\n')
    Path("tiny.toml").write_text(TINY.replace("nodes = 2", "nodes = 1"))


def interrupt_at_the_heal(monkeypatch):
    append = Recorder.append

    def interrupting(recorder, event):
        if isinstance(event, Phase) and event.phase == "heal":
            raise KeyboardInterrupt
        append(recorder, event)

    monkeypatch.setattr(Recorder, "append", interrupting)


def kept():
    return sorted(Path("store").glob("*/unfinished/*"))


@pytest.mark.parametrize("backend", ["sim", pytest.param("local", marks=needs_namespaces)])
def test_an_interrupted_run_keeps_its_logs_and_is_no_run(backend, monkeypatch, capsys):
    with monkeypatch.context() as patch:
        interrupt_at_the_heal(patch)
        assert main([*SWEEP, "--backend", backend]) == EXIT_INTERRUPTED
    [run] = kept()
    message = capsys.readouterr().err
    assert "unfinished: tiny seed 0 was in its load after" in message and f"its logs: {run}" in message
    assert ("it had simulated 0.2 virtual s" in message) == (backend == "sim")
    assert "I have started" in (run / "log.txt").read_text()
    if backend == "local":
        assert any("I have started" in log.read_text() for log in run.rglob("node.log"))

    assert SeedsRun(Path("store")).of("tiny") == set()
    assert main(["run", "tiny.toml", "--subject", "talker.toml", "--store", "store"]) == EXIT_VALID
    assert main(["check", "store"]) == EXIT_VALID
    assert main(["report", "store"]) == EXIT_VALID
    assert main(SWEEP) == EXIT_VALID
    output = capsys.readouterr()
    assert "1 histories, 1 as expected" in output.out and "unfinished" not in output.out + output.err
    assert not any("unfinished" in path.read_text() for path in Path("store").rglob("report.json"))


def test_the_logs_of_killed_workers_are_kept_up_to_a_limit():
    store, seeds = Path("store"), range(unfinished.KEPT_MAX + 2)
    for seed in seeds:
        run = RunDirectory.in_store(store, "tiny", seed).path
        (run / PLAN).touch()
        (run / "node.log").write_text(str(seed))
    unfinished.clean_up_abandoned_runs(store, "tiny", seeds)
    [line] = unfinished.prune_unfinished_runs(store, since="")
    assert "was killed" in line
    assert [int((run / "node.log").read_text()) for run in kept()] == list(seeds[2:])
    assert [path.name for path in (store / "tiny").iterdir()] == ["unfinished"]


def test_a_line_of_progress_does_not_look_like_the_summary():
    totals = SweepTotals(ledger_with(passed=20))
    assert "still running" in totals.progress() and "seeds:" not in totals.progress()


@pytest.mark.parametrize(("wall_s", "run_s", "is_slow"), [(29.0, 1.0, True), (0.5, 1.0, False), (29.0, 0.0, False)])
def test_a_simulated_run_that_is_slower_than_real_time_says_how_long_it_would_take(wall_s, run_s, is_slow):
    words = unfinished.RunProgress("tiny", 0, "load", wall_s, run_s, load_s=4.0, virtual=True).describe()
    assert ("at that pace the load takes 116 s" in words) == ("--backend local" in words) == is_slow
