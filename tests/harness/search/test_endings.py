"""Commands with many runs end on time, outlive a campaign whose nodes do not start, and lose no failure."""

import os
import re
import signal
import time
from pathlib import Path

import pytest

from harness.cli.parser import main
from harness.nightly import night
from harness.nightly.night_sweeps import sweep_part
from harness.outcome.ledger import CampaignTally
from harness.run.records.store import VERDICT, RunDirectory
from harness.search import all_campaigns, timed_sweep
from harness.search.loops import loop, workers
from harness.search.seeds.seed import run_seed
from harness.search.summary.coverage import LEFT_OUT
from harness.support.errors import EXIT_BAD_INPUT, EXIT_INVALID, EXIT_UNKNOWN
from harness.workers.pool import worker_pool
from tests.further_cases import nightly
from tests.harness.search.test_timed_sweep import TINY, WRONG

ADAPTER = """
class Client(dict):
    async def add(self, key, element): self.setdefault(key, []).append(element)
    async def read(self, key): return list(self.get(key, []))

async def start(node):
    if node.peers:
        raise RuntimeError("no room for a peer")
    return Client()
"""


@pytest.fixture(autouse=True)
def files(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("lonely.py").write_text(ADAPTER)
    Path("lonely.toml").write_text('name = "lonely"\nadapter = "lonely.py"\ntypes = ["gset"]\n')
    Path("pair.toml").write_text(TINY.replace("tiny", "pair"))
    Path("single.toml").write_text(TINY.replace("tiny", "single").replace("nodes = 2", "nodes = 1"))
    Path("wrong.toml").write_text(TINY.replace("tiny", "wrong") + WRONG)
    set_grace(monkeypatch, 60)  # for a busy machine


def set_grace(monkeypatch, seconds):
    monkeypatch.setattr(loop, "GRACE_S", seconds)
    monkeypatch.setattr(all_campaigns, "GRACE_S", seconds)
    monkeypatch.setattr(workers, "CLEAN_UP_S", 0.3)


def fail_beside_idle_workers():
    with worker_pool(3) as pool:
        pool.submit(int).result()
        raise LookupError


def test_idle_workers_end_without_a_traceback(capfd):
    with pytest.raises(LookupError):
        fail_beside_idle_workers()
    assert capfd.readouterr().err == ""


@pytest.mark.parametrize(
    ("command", "code"),
    [
        (["sweep", "--seeds", "2"], EXIT_BAD_INPUT),
        (["sweep", "--for", "0.3s", "--jobs", "2"], EXIT_UNKNOWN),
        *nightly((["campaigns"], EXIT_BAD_INPUT), (["sweep", "--seeds", "2", "--jobs", "2"], EXIT_BAD_INPUT)),
    ],
)
def test_a_campaign_whose_nodes_do_not_start_does_not_stop_the_others(command, code, capsys):
    options = [*command[1:], "--subject", "lonely.toml", "--store", "store"]
    assert main([command[0], "pair.toml", "single.toml", *options]) == code
    output = capsys.readouterr().out
    assert "tested: lonely, 1 campaign" in output and "could not run: pair" in output
    assert "| RuntimeError: no room for a peer" in output
    assert main([command[0], "pair.toml", *options]) == code


def test_a_timed_sweep_gives_one_cause_for_all_campaigns_that_do_not_start(capsys):
    Path("other.toml").write_text(TINY.replace("tiny", "other"))
    main(["sweep", "pair.toml", "other.toml", "--for", "60s", "--jobs", "1", "--subject", "lonely.toml"])
    output = capsys.readouterr().out
    assert output.count("lost: ") == 1 and "could not run: other, pair" in output


def test_a_night_is_unknown_and_names_a_campaign_whose_nodes_do_not_start(monkeypatch, capsys):
    monkeypatch.setattr(night, "bundled", lambda: {name: Path(f"{name}.toml") for name in ("pair", "single")})
    monkeypatch.setattr(night, "BACKENDS", {"sim": night.BACKENDS["sim"]})
    monkeypatch.setattr(night, "_canary", lambda: night.Part("canary", True, ""))
    assert main(["nightly", "--for", "1s", "--jobs", "2", "--subject", "lonely.toml"]) == EXIT_UNKNOWN
    output = capsys.readouterr().out
    assert "the nightly run is unknown" in output and "simulator: 1 of 2 campaigns ran" in output
    assert re.search(r"lost: pair, seed 0: .*RuntimeError: no room for a peer", output)


def hangs(campaign, seed, where, store, **_):
    """Hang with a directory in the store, and ignore the request to end."""
    RunDirectory.in_store(store, campaign.name, seed)
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    Path("pid").write_text(str(os.getpid()))
    time.sleep(120)


@pytest.mark.parametrize("command", [["campaigns"], ["sweep", "--jobs", "1"], ["sweep", "--jobs", "2"]])
def test_a_run_that_hangs_is_abandoned_and_leaves_nothing(command, monkeypatch, capsys):
    set_grace(monkeypatch, 0.5)
    monkeypatch.setattr("harness.search.seeds.seed.run_seed", hangs)
    assert main([*command, "pair.toml", "--for", "0.1s", "--store", "store"]) == EXIT_UNKNOWN
    assert "abandoned, because the time was over: pair" in capsys.readouterr().out
    assert not Path("store/pair").exists()
    with pytest.raises(ProcessLookupError):
        os.kill(int(Path("pid").read_text()), 0)


def test_a_failure_outlives_a_hang_in_its_batch_and_in_its_search(monkeypatch, capsys):
    take = timed_sweep._TimedSweepWork.record_run
    monkeypatch.setattr(
        timed_sweep._TimedSweepWork, "record_run", lambda *given: (take(*given), set_grace(monkeypatch, 0.5))
    )
    monkeypatch.setattr("harness.search.work.islice", lambda seeds, size: range(2))
    monkeypatch.setattr(
        "harness.search.seeds.seed.run_seed", lambda *given, **more: (hangs if given[1] else run_seed)(*given, **more)
    )
    monkeypatch.setattr("harness.search.failures.triage.find_smallest", lambda *_, **__: time.sleep(120))
    assert main(["sweep", "wrong.toml", "--for", "0.1s", "--jobs", "1", "--store", "store"]) == EXIT_INVALID
    output = capsys.readouterr().out
    assert "failed, but not shrunk to the end: wrong seed 0" in output and "the whole schedule, not shrunk" in output
    assert "1 unfinished run" in output
    assert "abandoned, because the time was over: wrong, seed 1" in Path("store", LEFT_OUT).read_text()
    assert Path("store/wrong/latest", VERDICT).is_file()


def test_a_failure_without_a_fingerprint_makes_the_night_red():
    totals = timed_sweep.SweepTotals(unshrunk=["wrong seed 0"])
    totals.ledger.campaigns["wrong"] = CampaignTally(passed=4, failed=1)
    assert sweep_part("simulator", totals).ok is False and totals.exit_code == EXIT_INVALID


def test_a_sweep_on_a_cluster_without_workers_is_unknown(capsys):
    distributed = pytest.importorskip("distributed")
    with distributed.LocalCluster(n_workers=0, dashboard_address="127.0.0.1:0") as cluster:
        assert main(["sweep", "pair.toml", "--for", "0.2s", "--dask", cluster.scheduler_address]) == EXIT_UNKNOWN
    assert "has no worker" in capsys.readouterr().out
