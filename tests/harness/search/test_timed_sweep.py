"""A sweep for a time runs new seeds, keeps one failure of each kind, and outlives interruptions and dead workers."""

import os
import re
import signal
import time
from shutil import rmtree

import pytest

from harness.cli.parser import main
from harness.fit.fit import SIMULATOR
from harness.plan.campaign import parse_campaign
from harness.plan.reading import read_lines
from harness.run.records.store import COUNTED, HISTORY, VERDICT, Counted, count_run
from harness.search import timed_sweep
from harness.search.loops import loop
from harness.search.seeds.seed import run_batch
from harness.search.timed_sweep import SweepOptions, SweepTotals
from harness.support.errors import EXIT_BAD_INPUT, EXIT_INTERRUPTED, EXIT_INVALID, EXIT_UNKNOWN, EXIT_VALID
from tests.harness.subjects.test_own_mesh import NODE

TINY = """
name = "tiny"
shows = "Nothing."
cluster.nodes = 2
load.duration_s = 0.2
workloads = [{ type = "gset", rate = 200 }]
"""
WRONG = 'expect = { validity = "invalid", anomalies = ["diverged"] }\n'


@pytest.fixture
def sweep(tmp_path):
    """Sweep a campaign for a short time; the store is "store" in the same directory."""

    def sweep(campaign=TINY, *more, seconds=0.3):
        (tmp_path / "tiny.toml").write_text(campaign)
        arguments = ["--for", f"{seconds}s", "--jobs", "1", "--store", str(tmp_path / "store"), *more]
        return main(["sweep", str(tmp_path / "tiny.toml"), *arguments])

    return sweep


def counted(tmp_path):
    return read_lines(tmp_path / "store" / COUNTED, Counted)


def test_an_interrupted_sweep_goes_on_with_the_next_seeds(sweep, tmp_path, monkeypatch, capsys):
    progress = SweepTotals.progress

    def interrupted(self):
        if self.seeds and not self.interrupted:
            raise KeyboardInterrupt
        return progress(self)

    with monkeypatch.context() as patch:
        patch.setattr(SweepTotals, "progress", interrupted)
        assert sweep() == EXIT_INTERRUPTED
    first = len(counted(tmp_path))
    assert first and f"result: interrupted after {first} run" in capsys.readouterr().out
    assert sweep() == EXIT_VALID
    seeds = [one.seed for one in counted(tmp_path)]
    assert len(seeds) > first and sorted(seeds) == list(range(len(seeds)))


def test_each_campaign_goes_on_after_its_own_seeds(tmp_path):
    count_run(tmp_path, Counted(campaign="first", backend="sim", seed=0, virtual_s=1.0))
    campaigns = [(parse_campaign(TINY.replace("tiny", name), source=name), SIMULATOR) for name in ("first", "second")]
    timed_sweep.sweep_for(0.001, SweepOptions(campaigns, jobs=2), store=tmp_path)
    runs = read_lines(tmp_path / COUNTED, Counted)
    assert sorted((run.campaign, run.seed) for run in runs) == [("first", 0), ("first", 1), ("second", 0)]


@pytest.mark.parametrize("keep_all", [True, False])
def test_the_run_that_comes_first_in_real_time_is_kept_like_the_others(tmp_path, keep_all):
    first, other = ((parse_campaign(TINY.replace("tiny", name), source=name), SIMULATOR) for name in ("first", "other"))
    timed_sweep.sweep_for(0.001, SweepOptions([other], one_run_first=[first]), store=tmp_path, keep_all=keep_all)
    assert (tmp_path / "first/latest" / HISTORY).exists() == keep_all


def test_a_sweep_without_a_failure_leads_with_its_result(sweep, capsys):
    assert sweep() == EXIT_VALID
    assert re.fullmatch(r"result: no failure in \d+ runs?", capsys.readouterr().out.strip().splitlines()[0])


def test_a_crash_is_known_by_its_exception(sweep, tmp_path, capsys):
    (tmp_path / "divides.py").write_text(NODE.replace("def start(self, now): pass", "def start(self, now): 1 / 0"))
    (tmp_path / "subject.toml").write_text('name = "mine"\npython = "divides:Node"\ntypes = ["gset"]\n')
    assert sweep(TINY, "--subject", str(tmp_path / "subject.toml")) == EXIT_INVALID
    assert re.search(r"crashes/node-crashed \(.*ZeroDivisionError", capsys.readouterr().out)


def test_of_equal_failures_one_is_kept_and_the_others_are_counted(sweep, tmp_path, capsys):
    store = tmp_path / "store"
    seconds = 0.3
    while not counted(tmp_path):  # a busy machine needs longer for a second seed
        rmtree(store, ignore_errors=True)
        assert sweep(TINY + WRONG, seconds=seconds) == EXIT_INVALID
        assert "distinct failures: 1" in capsys.readouterr().out
        seconds *= 3
    assert len(list(store.glob(f"tiny/*-*/{HISTORY}"))) == 1 and (store / "tiny" / "latest" / HISTORY).is_file()
    assert {one.fingerprint for one in counted(tmp_path)} == {"tiny: valid, expected invalid"}
    assert main(["report", str(store)]) == EXIT_VALID
    assert f"Seen {len(counted(tmp_path)) + 1} times" in (store / "report" / "index.html").read_text()


def interrupts_and_cleans_up_slowly(store, **_):
    try:
        time.sleep(0.2)
        os.kill(os.getppid(), signal.SIGINT)
        time.sleep(60)
    finally:
        time.sleep(0.3)
        store.with_name("cleaned").touch()


def test_an_interrupted_sweep_waits_for_its_workers_and_names_what_has_failed(sweep, tmp_path, monkeypatch, capsys):
    monkeypatch.setattr("harness.search.failures.triage.store_and_shrink", interrupts_and_cleans_up_slowly)
    assert sweep(TINY + WRONG) == EXIT_INTERRUPTED
    assert (tmp_path / "cleaned").exists()
    assert "failed, but not shrunk to the end: tiny seed 0" in capsys.readouterr().out


def dies_once(*arguments, **options):
    marker = options["campaign"].shows
    if not os.path.exists(marker):  # noqa: PTH110
        open(marker, "w").close()  # noqa: PTH123
        os.kill(os.getpid(), signal.SIGKILL)
    return run_batch(*arguments, **options)


def dies(*_arguments, **_options):
    os.kill(os.getpid(), signal.SIGKILL)


def test_a_batch_whose_worker_dies_runs_again(sweep, tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(loop, "run_batch", dies_once)
    assert sweep(TINY.replace("Nothing.", str(tmp_path / "marker"))) == EXIT_VALID
    seeds = [one.seed for one in counted(tmp_path)]
    assert seeds[0] == 0 and (tmp_path / "marker").exists()
    monkeypatch.setattr(loop, "run_batch", dies)
    assert sweep() == EXIT_UNKNOWN
    assert "failed 3 times" in capsys.readouterr().out


def test_all_histories_are_kept_and_judged_again(sweep, tmp_path, capsys):
    store = tmp_path / "store"
    verdicts = []
    while len(verdicts) < 2:  # a busy machine needs longer
        assert sweep(TINY, "--keep-all") == EXIT_VALID
        verdicts = list(store.glob(f"tiny/*-*/{VERDICT}"))
    assert not counted(tmp_path)
    capsys.readouterr()
    assert main(["check", str(store)]) == EXIT_VALID
    assert capsys.readouterr().out == f"{len(verdicts)} histories, {len(verdicts)} as expected\n"
    first, second, *_ = (one.with_name(HISTORY) for one in verdicts)
    first.write_text("".join(first.read_text().splitlines(keepends=True)[:-20]))
    second.write_text("{}\n")
    assert main(["check", str(store)]) == EXIT_UNKNOWN
    *lines, last = capsys.readouterr().out.splitlines()
    assert f"{first.parent}: unknown (was valid)" in lines and "2 unknown" in last
    assert any(line.startswith(f"{second.parent}: ") and "campaign" in line for line in lines)


@pytest.mark.parametrize("options", [[], ["--keep-all"]])
def test_a_run_that_cannot_be_stored_is_no_success(sweep, tmp_path, capsys, options):
    (tmp_path / "store").write_text("")
    assert sweep(TINY, *options) == EXIT_BAD_INPUT
    output = capsys.readouterr()
    assert "result: unknown" in output.out and "not stored: " in output.err


def test_dask_runs_the_same_batches(sweep, tmp_path):
    distributed = pytest.importorskip("distributed")
    options = {"n_workers": 1, "threads_per_worker": 1, "dashboard_address": "127.0.0.1:0"}
    with distributed.LocalCluster(**options) as cluster:
        assert sweep(TINY, "--dask", cluster.scheduler_address) == EXIT_VALID
    seeds = [one.seed for one in counted(tmp_path)]
    assert seeds and sorted(seeds) == list(range(len(seeds)))
    assert sweep(TINY, "--dask", "127.0.0.1:1", "--keep-all") == EXIT_BAD_INPUT
