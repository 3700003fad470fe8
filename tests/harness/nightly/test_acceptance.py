"""A nightly run begins with the acceptance test, over each transport that fits into its time, and stores it whole.

Here the simulator stands in for processes, and a tiny campaign for the acceptance test.
"""

from pathlib import Path

import pytest

from harness.backends.registry import BACKENDS
from harness.cli.parser import main
from harness.embedded_mesh.places import SUBJECT
from harness.nightly import acceptance, night, night_sweeps, stored_nights
from harness.nightly.record import NIGHTS, Night, Part
from harness.plan.bundled import bundled
from harness.plan.campaign import read_campaign
from harness.plan.reading import append_line
from harness.plan.stored_plan import read_plan
from harness.report.nights import nights_until, sign
from harness.run.records.store import HISTORY, PLAN, VERDICT
from harness.search import timed_sweep
from harness.search.seeds import result_builder
from harness.search.summary.coverage import Coverage
from harness.search.work import CampaignProgress
from harness.support.errors import EXIT_BAD_INPUT
from tests.faults.relays import needs_toxiproxy
from tests.harness.nightly.totals import totals_with

TINY = """
name = "acceptance"
shows = "Nothing is lost."
cluster = { nodes = 3, transports = ["tcp", "quic"] }
load.duration_s = 0.2
workloads = [{ type = "gset", rate = 200 }]
"""
WRONG = 'expect = { validity = "invalid", anomalies = ["diverged"] }'
RUN_S = 0.2 + acceptance.OVERHEAD_S
ROOT = Path(__file__).resolve().parents[3]


@pytest.fixture
def sweeps(monkeypatch):
    """The backends and the seconds of each sweep, which runs nothing.  The machine has no Docker engine."""
    begun = []

    def sweep_for(seconds, options, **_):
        if options.campaigns[0][1].subject.file != SUBJECT:  # test_public_mesh.py is about that sweep
            begun.append(({where.backend for _, where in options.campaigns}, seconds))
        return totals_with("baseline")

    docker = BACKENDS["docker"]._replace(setup_obstacle=lambda subject: "docker: no engine")
    monkeypatch.setitem(BACKENDS, "docker", docker)
    monkeypatch.setattr(acceptance, "PLACES", {"docker": "in containers", "sim": "simulated"})
    monkeypatch.setattr(night, "bundled", lambda: {"baseline": bundled()["baseline"]})
    monkeypatch.setattr(night, "REAL", ("baseline",))
    monkeypatch.setattr(night_sweeps, "sweep_for", sweep_for)
    monkeypatch.setattr(night_sweeps, "begin_laws", lambda *_: None)
    monkeypatch.setattr(night, "_canary", lambda: Part("canary", True, ""))
    monkeypatch.setattr("harness.search.known_bugs.replay_corpus.entry_files", lambda folder: [])
    return begun


@pytest.fixture
def nightly(tmp_path, monkeypatch, sweeps):
    names = iter(f"2026010{day}T010000Z" for day in range(1, 9))
    monkeypatch.setattr(stored_nights, "name_for_now", lambda: next(names))
    monkeypatch.setattr(acceptance, "campaign_file", lambda _: tmp_path / "tiny.toml")

    def nightly(campaign=TINY, seconds=5 * RUN_S, subject=None, **options):
        (tmp_path / "tiny.toml").write_text(campaign)
        store, record = night.run_night(tmp_path / "nights", seconds=seconds, subject=subject, jobs=1, **options)
        return store, record, [part for part in record.parts if part.name.startswith("the acceptance test")]

    return nightly


def test_valid_runs_are_stored_whole_and_the_night_says_why_they_had_no_containers(nightly):
    store, record, parts = nightly()
    runs = sorted(store.glob("acceptance/*-0"))
    assert [read_plan(run / PLAN).cluster.transport for run in runs] == ["tcp", "quic"]
    assert all((run / HISTORY).is_file() and (run / VERDICT).is_file() for run in runs)
    assert [(sign(part), part.said) for part in parts] == [("◐", "valid, simulated; not in containers: no engine")] * 2
    assert not record.red


def test_a_run_that_misses_the_specification_is_not_called_just_valid(nightly, monkeypatch):
    monkeypatch.setattr(result_builder, "main_figures", lambda verdict: {"specification_exceeded_by": 436.0})
    _, record, parts = nightly()
    assert parts[0].said.startswith("valid, but at 436 times") and not record.red


@pytest.mark.parametrize(("runs_that_fit", "oks"), [(0, [None, None]), (1, [True, None]), (2, [True, True])])
def test_the_acceptance_test_takes_at_most_half_of_the_time(nightly, runs_that_fit, oks):
    _, _, parts = nightly(seconds=2 * RUN_S * runs_that_fit + 1)
    assert [part.ok for part in parts] == oks


def test_a_failure_is_gone_only_after_both_transports_have_passed(nightly):
    _, failed, parts = nightly(TINY + WRONG)
    assert [part.ok for part in parts] == [False, False]
    assert list(failed.seen_in.values()) == [("acceptance", "sim")]
    _, short, _ = nightly(seconds=2 * RUN_S + 1)
    assert short.untested == failed.seen_in
    _, whole, _ = nightly()
    assert not whole.untested and not whole.red
    assert failed.next_seed < short.next_seed < whole.next_seed


@pytest.mark.parametrize(
    ("seconds", "spent_s", "real_s"), [(1000, 100, 175), (1000, 500, night_sweeps.AFTER_ACCEPTANCE_S), (30, 500, 0)]
)
@pytest.mark.linux("for the backend local")
def test_the_time_of_the_acceptance_test_counts_as_that_of_real_nodes(
    nightly, sweeps, monkeypatch, seconds, spent_s, real_s
):
    monkeypatch.setattr(night, "run_acceptance", lambda *_, **__: acceptance.AcceptanceResult(spent_s=spent_s))
    nightly(seconds=seconds)
    assert [backends for backends, _ in sweeps] == ([{"local"}, {"sim"}] if real_s else [{"sim"}])
    assert sum(for_s for backends, for_s in sweeps if backends == {"local"}) == pytest.approx(real_s, rel=0.1)


def test_the_subject_of_a_user_does_not_begin_with_the_acceptance_test(nightly):
    _, _, parts = nightly(subject=ROOT / "docs/examples/gossip-log/subject.toml")
    assert parts == []


@pytest.mark.parametrize("backend", ["sim", "local"])
def test_a_named_backend_is_the_only_one(nightly, sweeps, backend):
    nightly(seconds=1, backend=backend)
    assert [backends for backends, _ in sweeps] == [{backend}]


def test_a_named_backend_that_is_missing_is_refused(sweeps, tmp_path, capsys):
    assert main(["nightly", "--backend", "docker", "--nights", str(tmp_path)]) == EXIT_BAD_INPUT
    assert "--backend: docker: no engine" in capsys.readouterr().err


def test_the_bundled_acceptance_test_has_all_its_parts():
    campaign = read_campaign(bundled()[acceptance.ACCEPTANCE])
    assert {type(fault).__name__ for fault in campaign.faults} == {"LinkSpec", "ByzantineSpec", "CutSpec"}
    assert {check.name for check in campaign.checks} >= {"convergence", "quorum", "accountability", "ticks"}
    assert set(campaign.cluster.transports) == set(acceptance.LINKS)


def test_trends_and_open_failures_go_on_under_the_new_name(tmp_path):
    def stored(name, campaign):
        figure = f"convergence in ms: {campaign} on docker over TCP"
        failure = f"{campaign}: unknown, expected valid"
        places = {failure: (campaign, "docker")}
        facts = {
            "failures": [failure],
            "seen_in": places,
            "untested": places,
            "disturbed": [figure],
            "concluded": "failed",
        }
        return Night(name=name, subject="mesh", next_seed=1, parts=[], figures={figure: 7.0}, **facts)

    append_line(tmp_path / NIGHTS, stored("first", "the-order"))
    append_line(tmp_path / NIGHTS, stored("second", "acceptance"))
    assert nights_until(tmp_path / "second") == [stored("first", "acceptance"), stored("second", "acceptance")]


@needs_toxiproxy
def test_the_sweep_of_real_nodes_does_not_open_with_the_acceptance_test_again():
    real = night._choose_campaigns(night.Project(), None, Coverage(), jobs=1, only="local").real
    campaigns = [CampaignProgress(campaign, where, iter([0])) for campaign, where in real.campaigns]
    ledger = timed_sweep.ledger_before_runs(real)
    timed_sweep._mark_opening(campaigns, ledger, real)
    opens = {progress.campaign.name: progress.in_opening for progress in campaigns}
    assert opens[acceptance.ACCEPTANCE] is False and acceptance.ACCEPTANCE in ledger.claims["tick budgets"].runs
