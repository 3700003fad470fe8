"""The page of a nightly run shows what the runs have measured."""

import json
from collections import Counter

import msgspec
import pytest

from checkers.verdict import Verdict
from harness.cli.parser import main
from harness.explain.summary import summary_lines
from harness.plan.plan import encode_plan
from harness.report.measurements import counted_sample, measurements, stored_sample
from harness.report.nights import TRENDS_SHOWN
from harness.report.run_page import run_page
from harness.report.stored import read_run
from harness.report.ticks import NINES_STEP, percentile_curve
from harness.report.write import write_report
from harness.run.records.store import HISTORY, PLAN, VERDICT, Counted, count_run
from harness.search.recheck import stored_history
from tests.checkers.cost.test_ticks import TICK, Mesh
from tests.harness.report.test_report import HOSTILE, text_of

NIGHT = "20260101T000000Z"
CERTIFIED = {"certificates": 40, "stable_writes": 38, "quorum_reads": 9}


def counted(figures, *, campaign="c", backend="sim", transport="", **more):
    return Counted(
        campaign=campaign, backend=backend, transport=transport, seed=0, virtual_s=1, figures=figures, **more
    )


def answers(*runs, stored=()):
    samples = [*map(counted_sample, runs), *(stored_sample(run, "run.html") for run in stored)]
    return {measurement.name: measurement for measurement in measurements(samples)}


@pytest.fixture(scope="module")
def simulated(tmp_path_factory):
    store = tmp_path_factory.mktemp("measurements")
    assert main(["run", "baseline", "--store", str(store)]) == 0
    return read_run((store / "baseline" / "latest").resolve())


def real_run(simulated, store, *, transport="tcp", phase="merge", ticks=1308):
    """Store the run as one on processes, whose nodes took `ticks` for a phase.  The floor is 1,330."""
    mesh = Mesh(floor={phase: {"verify": 7}})
    mesh.work(phase, ticks=ticks)
    mesh.look(5)
    result = mesh.judge()
    path = store / "baseline" / f"20260101T000000.000000Z-{len(transport)}"
    path.mkdir(parents=True)
    cluster = msgspec.structs.replace(simulated.plan.cluster, transport=transport)
    (path / PLAN).write_bytes(encode_plan(msgspec.structs.replace(simulated.plan, cluster=cluster)))
    (path / VERDICT).write_bytes(msgspec.json.encode(Verdict(result.validity, [result])))
    header = msgspec.structs.replace(mesh.entry, backend="local")
    (path / HISTORY).write_bytes(msgspec.json.Encoder().encode_lines([header, *mesh.events]))
    return path


def nightly_store(tmp_path, figures=None):
    night = {"name": NIGHT, "subject": "mesh", "next_seed": 0, "failures": [], "parts": [], "figures": figures or {}}
    (tmp_path / "nights.jsonl").write_text(json.dumps(night))
    (tmp_path / NIGHT).mkdir()
    return tmp_path / NIGHT


def test_convergence_names_the_run_that_came_closest_to_its_own_deadline():
    slow = counted({"converged_after_ms": 900, "deadline_ms": 9000}, campaign="slow")
    close = counted({"converged_after_ms": 400, "deadline_ms": 500}, campaign="close")
    measured = answers(slow, close)["Convergence"]
    assert "close on sim" in measured.summary and "400 ms" in measured.summary
    assert [(row.setting, row.cells[-1]) for row in measured.rows] == [
        ("close on sim", "80 %"),
        ("slow on sim", "10 %"),
    ]


def test_quorum_adds_up_the_certificates_and_proofs_of_counted_runs():
    attacked = counted(CERTIFIED | {"byzantine_nodes": 2, "nodes_proven": 1}, campaign="swarm")
    measured = answers(counted(CERTIFIED), attacked, attacked, counted({}))["Quorum"]
    assert "checked: 120," in measured.summary and "2 of them" in measured.summary
    assert measured.rows[0].cells == ["2", "76", "18", "80", "4", "2"]


@pytest.mark.parametrize(
    "run", [counted({}), counted({"converged_after_ms": 9}, transport=None, fingerprint="late")], ids=["none", "failed"]
)
def test_a_run_without_valid_figures_gives_no_measurement(run):
    assert not any(measurement.rows or measurement.summary for measurement in answers(run).values())


def test_the_curve_has_the_percentiles_that_its_samples_support():
    curve = percentile_curve(Counter({ticks * TICK: 1 for ticks in range(1, 1001)}))
    assert [curve[round(nines / NINES_STEP)] for nines in (0, 1, 2)] == [1, 900, 990] and curve[-1] == 999


def test_the_page_has_the_measurements_with_a_plot_for_each_transport(simulated, tmp_path):
    store = nightly_store(tmp_path)
    for transport in ("tcp", "quic"):
        real_run(simulated, store, transport=transport)
    count_run(store, counted(CERTIFIED | {"converged_after_ms": 5, "deadline_ms": 50}, campaign=HOSTILE))
    index = write_report(store)
    text = text_of(index)
    assert text.index("Measurements") < text.index("What ran") and HOSTILE in text
    assert "baseline on local over TCP" in text and "baseline on local over QUIC" in text
    assert index.read_text().count("Ticks of merge by percentile") == 2
    assert not any(word in text for word in ("kept", "Kept", "not tested", "budgets held"))  # only claims judge


def test_a_subject_without_roster_and_ticks_has_no_such_figures_and_many_trends_are_folded(tmp_path):
    store = nightly_store(tmp_path, {f"figure {number}": 1 for number in range(TRENDS_SHOWN + 2)})
    count_run(store, counted({"converged_after_ms": 5, "deadline_ms": 0}, backend="local"))
    text = text_of(write_report(store))
    assert (text.count("Quorum"), text.count("Ticks"), text.count("Convergence")) == (0, 0, 1)
    assert "2 more trends" in text


@pytest.mark.parametrize(("ticks", "reserved"), [(1308, True), (3, False)])
def test_a_valid_run_that_misses_the_specification_says_so_at_once(simulated, tmp_path, ticks, reserved):
    run = read_run(real_run(simulated, tmp_path, ticks=ticks))
    but = ", but merge takes 436 times the ticks of the specification" if reserved else ""
    assert summary_lines(stored_history(run.path / HISTORY), run.verdict)[0] == f"verdict: valid{but}"
    page = run_page(run)
    assert f"valid</span>{but}</h1>" in page and "The floor is" in page
    assert ("valid by floor" in page) == reserved


def test_a_page_names_the_transport_only_if_the_nodes_used_it(simulated, tmp_path):
    run = read_run(real_run(simulated, tmp_path))
    assert "On local, over TCP through Toxiproxy" in run_page(run)
    recovery = msgspec.structs.replace(run.plan.recovery, operator=True)
    server = run._replace(plan=msgspec.structs.replace(run.plan, recovery=recovery))
    assert "TCP" not in run_page(server) and "QUIC" not in run_page(simulated)


def test_the_name_of_a_phase_stays_text(simulated, tmp_path):
    assert HOSTILE not in run_page(read_run(real_run(simulated, tmp_path, phase=HOSTILE)))
