from dataclasses import replace

import pytest

from harness.backends.real.own_load import Usage
from harness.backends.real.starvation import CpuTimes
from harness.nightly import outside_load
from harness.nightly.outside_load import LoadMeter, ProcessorTime, outside_share
from harness.nightly.trends import night_figures
from harness.run.records.figures import BUSY_SHARE
from harness.run.records.store import Counted, count_run
from tests.harness.nightly.totals import totals_with


def count(store, campaign, backend, transport, converged_after_ms, *, full=0.0, **more):
    figures = {"converged_after_ms": converged_after_ms, "deadline_ms": 5000, BUSY_SHARE: full}
    run = Counted(campaign=campaign, backend=backend, transport=transport, seed=0, virtual_s=1, figures=figures, **more)
    count_run(store, run)


def test_a_trend_has_only_passed_runs_of_one_campaign_backend_and_transport(tmp_path):
    for after_ms in (10, 20, 90):
        count(tmp_path, "halves", "sim", "", after_ms)
    count(tmp_path, "halves", "sim", "", 4000, fingerprint="lost")
    count(tmp_path, "kills", "sim", "", 100)
    count(tmp_path, "halves", "local", "quic", 200)
    count(tmp_path, "halves", "local", "tcp", 300)
    count(tmp_path, "halves", "docker", "tcp", 400)
    assert list(night_figures(tmp_path, {}).values.items())[1:] == [
        ("convergence in ms: halves on docker over TCP", 400),
        ("convergence in ms: halves on local over QUIC", 200),
        ("convergence in ms: halves on local over TCP", 300),
        ("convergence in ms: halves on sim", 20),
        ("convergence in ms: kills on sim", 100),
    ]


def test_a_run_on_a_full_machine_gives_way_to_quiet_ones_or_is_called_disturbed(tmp_path):
    count(tmp_path, "halves", "local", "", 200, full=0.1)
    count(tmp_path, "halves", "local", "", 900, full=0.8)
    count(tmp_path, "kills", "local", "", 700, full=0.8)
    figures = night_figures(tmp_path, {})
    assert figures.values["convergence in ms: halves on local"] == 200
    assert figures.disturbed == ["convergence in ms: kills on local"]


@pytest.mark.parametrize(
    ("full_runs", "beside_simulator", "sweeps"), [(0, 0.1, []), (3, 0.1, ["real nodes"]), (0, 0.5, ["simulator"])]
)
def test_the_rate_of_a_sweep_is_disturbed_by_the_load_during_that_sweep(tmp_path, full_runs, beside_simulator, sweeps):
    totals = {"real nodes": replace(totals_with("a"), real_runs=4, full_runs=full_runs), "simulator": totals_with("a")}
    figures = night_figures(tmp_path, totals, beside_simulator=beside_simulator)
    assert figures.disturbed == [f"seeds a second, {sweep}" for sweep in sweeps]


@pytest.mark.parametrize(("idle_s", "own_s", "share"), [(0, 100, 0), (0, 40, 0.6), (30, 20, 0)])
def test_other_programs_count_only_if_they_fill_the_machine(idle_s, own_s, share):
    assert outside_share(ProcessorTime(100, idle_s, own_s)) == share


def test_the_work_of_a_process_that_nobody_inherits_stays_our_own(monkeypatch):
    """A fork server works for 99 % of the time, and is then killed."""
    machine = iter(CpuTimes(idle=0, total=100 * seconds) for seconds in (0, 100_000, 101_000))
    harness = {1: Usage(0, 0, {})}
    processes = iter([harness, harness | {2: Usage(1, 99_000 * 10**9, {})}, harness])
    monkeypatch.setattr(outside_load, "read_cpu_times", lambda processors: next(machine))
    monkeypatch.setattr(outside_load, "_own_processes", lambda: next(processes))
    meter = LoadMeter()
    for _ in range(3):
        meter.look()
    assert outside_share(meter.spent) == 0.02
