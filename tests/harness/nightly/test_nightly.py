"""A night is red if something failed, or if it could not have found it; its report compares it with earlier nights."""

import json
import re
import time
from pathlib import Path
from shutil import rmtree

import pytest

from harness.backends.registry import BACKENDS
from harness.cli.parser import main
from harness.diagnose import canary
from harness.diagnose.canary import Node
from harness.fit.fit import RunTarget, plan_for
from harness.nightly import night, night_sweeps, stored_nights
from harness.nightly.night import NIGHTS, Night
from harness.nightly.night_laws import CRDT_TESTS, TURNS, Turn
from harness.nightly.night_words import night_lines
from harness.nightly.outside_load import ProcessorTime
from harness.node import Answer, Persist
from harness.outcome.ledger import Ledger
from harness.plan.bundled import bundled_file
from harness.plan.campaign import parse_campaign
from harness.plan.reading import append_line, read_lines
from harness.report.nights import compare_last, sign
from harness.run.execution import execute
from harness.run.records.store import RETRIED, RunDirectory, SeedsRun
from harness.run.target import where_to
from harness.search import timed_sweep
from harness.search.failures.stored_failures import read_failure
from harness.search.known_bugs.known_failures import Findings
from harness.search.known_bugs.replay_stored import _record_reproduced
from harness.search.seeds.seed import run_seed
from harness.search.seeds.skipped_runs import SKIPPED
from harness.search.summary.coverage import Coverage
from harness.support.errors import EXIT_BAD_INPUT, EXIT_INTERRUPTED, EXIT_INVALID, EXIT_UNKNOWN, EXIT_VALID
from tests.harness.nightly.totals import VALID_RUN, totals_with
from tests.harness.report.test_report import text_of
from tests.harness.search import test_timed_sweep
from tests.harness.search.test_timed_sweep import WRONG

ROOT = Path(__file__).resolve().parents[3]
TINY = test_timed_sweep.TINY + 'faults = [{ fault = "pause", nodes = [0], start_s = 0.05, duration_s = 0.05 }]\n'
"""Without a fault that takes effect, no night is green."""


@pytest.fixture
def nightly(tmp_path, monkeypatch):
    """A short night with one small campaign, without its slow parts.  It is not asked to test the mesh's claims."""
    monkeypatch.setattr(timed_sweep, "claims_to_test", lambda *_: {})
    names = iter(f"2026010{day}T010000Z" for day in range(1, 9))
    monkeypatch.setattr(night, "bundled", lambda: {"tiny": tmp_path / "tiny.toml"})
    monkeypatch.setattr(night, "REAL", ())
    monkeypatch.setattr("harness.search.known_bugs.replay_corpus.entry_files", lambda folder: [])
    docker = BACKENDS["docker"]._replace(setup_obstacle=lambda subject: "no engine")
    monkeypatch.setitem(BACKENDS, "docker", docker)
    monkeypatch.setattr(night_sweeps, "begin_laws", lambda *_: None)
    monkeypatch.setattr(stored_nights, "name_for_now", lambda: next(names))

    def nightly(campaign, *options, caught_by="durability/lost-write"):
        monkeypatch.setattr(canary, "found", lambda: [caught_by] if caught_by else [])
        (tmp_path / "tiny.toml").write_text(campaign)
        return main(["nightly", "--for", "1s", "--jobs", "1", "--nights", str(tmp_path / "nights"), *options])

    return nightly


def test_the_report_says_what_is_new_what_is_gone_and_what_comes_and_goes(nightly, tmp_path):
    report = tmp_path / "nights" / "latest" / "report"

    def said():
        summary = (report / "summary.md").read_text()
        assert "uPlot" not in summary
        return summary, re.sub(r"<[^>]*>", "", (report / "index.html").read_text())

    assert nightly(TINY + WRONG) == EXIT_INVALID
    assert all("in tiny: new" in text and "✗ Nightly run of 2026-01-01: 1 distinct failure" in text for text in said())
    assert all(text.index("in tiny: new") < text.index("✗ simulator") < text.index("✓ tested") for text in said())
    assert all("1 of 1 campaigns ran" in text for text in said())
    assert re.search(r"✗ \d+ failed", said()[1])
    assert nightly(TINY) == EXIT_VALID
    assert all("gone ●○" in text and "✓ Nightly run of 2026-01-02: no failure" in text for text in said())
    lines = (tmp_path / "nights" / NIGHTS).read_text().splitlines()
    other = lines[0].replace("knhk_mesh", "another mesh").replace("20260101", "20260107")
    (tmp_path / "nights" / NIGHTS).write_text("\n".join([*lines, other, ""]))
    assert nightly(TINY + WRONG) == EXIT_INVALID
    assert all("comes and goes: in 2 of 3 nightly runs ●○●" in text for text in said())
    nights = [one for one in read_lines(tmp_path / "nights" / NIGHTS, Night) if one.subject == "knhk_mesh"]
    assert [one.next_seed for one in nights] == sorted({one.next_seed for one in nights})
    assert nights[1].figures["expected verdicts, %"] == 100 and nights[2].figures["seeds a second, simulator"] > 0


def test_a_part_that_had_time_for_only_some_campaigns_gets_no_tick():
    part = night_sweeps.sweep_part("real nodes", totals_with("a", "b", unstarted_campaigns=["c", "d", "e"]))
    assert part.ok and sign(part) == "◐" and part.said.startswith("2 of 5 campaigns ran")


@pytest.mark.parametrize("interrupted", [False, True])
def test_real_nodes_run_before_all_other_work(nightly, monkeypatch, interrupted):
    begun = []

    def sweep_for(seconds, options, **_):
        begun.extend({where.backend for _, where in options.campaigns})
        return totals_with("tiny", interrupted=interrupted)

    monkeypatch.setattr(night, "REAL", ("baseline",))
    monkeypatch.setattr(night_sweeps, "sweep_for", sweep_for)
    monkeypatch.setattr(night_sweeps, "begin_laws", lambda *_: begun.append("laws"))
    assert nightly(TINY) == (EXIT_INTERRUPTED if interrupted else EXIT_VALID)
    assert begun == (["local", "laws"] if interrupted else ["local", "laws", "sim"])


@pytest.mark.parametrize("missing", ["campaign", pytest.param("store", marks=pytest.mark.nightly)])
def test_a_failure_that_was_not_tested_is_not_called_gone(nightly, tmp_path, missing):
    latest = tmp_path / "nights" / "latest"
    nightly(TINY + WRONG)
    if missing == "store":
        rmtree(latest.resolve())
    nightly(TINY.replace("tiny", "other") if missing == "campaign" else TINY)
    assert "expected invalid: not tested" in (latest / "report" / "summary.md").read_text()
    nightly(TINY)
    assert "expected invalid: gone ●○\n" in (latest / "report" / "summary.md").read_text()


def test_a_night_that_breaks_off_does_not_leave_the_last_report_as_its_own(nightly, tmp_path):
    assert nightly(TINY) == EXIT_VALID
    assert nightly("no campaign") == EXIT_BAD_INPUT
    assert [one.parent.name for one in tmp_path.glob("nights/*/report")] == ["20260101T010000Z"]


def test_the_report_counts_the_situations(nightly, tmp_path):
    nightly(TINY + 'requires.situations = ["one-victim"]')
    assert "a rare situation: one-victim 0" in (tmp_path / "nights/latest/report/index.html").read_text()


def test_a_night_without_a_campaign_that_fits_is_unknown(nightly, capsys):
    assert nightly(TINY + 'cluster.observe = ["telemetry"]') == EXIT_UNKNOWN
    assert "tested: nothing" in capsys.readouterr().out


def test_the_canary_is_found_only_with_its_bug(monkeypatch):
    assert "durability/lost-write" in night._canary().said

    def submit(self, _now, request):
        if request.action == "add":
            return [Persist(json.dumps(request.value).encode(), request)]
        return [Answer(request, self._elements)]

    def persisted(self, _now, request):
        if request is None:
            return []
        self._elements.add(request.value)
        return [Answer(request)]

    monkeypatch.setattr(Node, "submit", submit)
    monkeypatch.setattr(Node, "persisted", persisted)
    assert night._canary().ok is False  # without its bug


def test_a_failure_is_as_old_as_the_oldest_with_its_anomaly():
    def night_with(day, *failures):
        return Night(name=f"2026010{day}T010000Z", subject="s", next_seed=0, failures=[*failures], parts=[], figures={})

    old, other_steps = "durability/lost-write: add, kill", "durability/lost-write: add, cut, kill"
    crash, other_crash = "crashes/node-crashed (KeyError: a b.py:1)", "crashes/node-crashed (KeyError: a b.py:2)"
    tonight = compare_last([night_with(1, old, crash), night_with(2, other_steps, other_crash, "set_full/lost")])
    assert tonight.seen == {
        other_steps: "in each of the last 2 nightly runs ●●",
        other_crash: "new",
        "set_full/lost": "new",
    }
    assert tonight.gone == {crash: "gone ●○"}


def test_a_night_begins_at_its_seed_unless_the_last_one_came_further(nightly, tmp_path, capsys):
    for seed in ("5000", "7"):
        nightly(TINY, "--seed", seed)
    (line,) = [line for line in capsys.readouterr().out.splitlines() if line.startswith("no earlier nightly run")]
    assert "the seeds begin at 5000" in line
    first, second = read_lines(tmp_path / "nights" / NIGHTS, Night)
    assert 5000 < first.next_seed < second.next_seed


def test_a_night_goes_on_in_the_list_of_partial_faults(nightly, tmp_path, monkeypatch):
    monkeypatch.setattr(night, "bundled", lambda: {"partial-faults": bundled_file("partial-faults")})
    for _ in range(2):
        nightly(TINY, "--backend", "sim")
    nights = read_lines(tmp_path / "nights" / NIGHTS, Night)
    seeds = [seed for one in nights for seed in sorted(SeedsRun(tmp_path / "nights" / one.name).of("partial-faults"))]
    assert seeds == list(range(nights[1].next_listed_seeds["sim"])) and nights[0].next_listed_seeds["sim"] < len(seeds)


def test_a_night_that_would_find_nothing_is_red(nightly, tmp_path, capsys):
    assert nightly(TINY, caught_by=None) == EXIT_INVALID
    assert "planted bug was NOT found" in capsys.readouterr().out
    summary = (tmp_path / "nights" / "latest" / "report" / "summary.md").read_text()
    assert "✗ canary" in summary
    assert "– dockerleft out: no engine" in text_of(tmp_path / "nights/latest/report/index.html")


def test_a_campaign_that_fits_one_backend_is_not_skipped_for_the_reason_of_another(tmp_path):
    main(["init", str(tmp_path), "--template", "server"])
    coverage = night.Coverage()
    real, _, left_out = night._choose_campaigns(night.Project(), tmp_path / "subject.toml", coverage, jobs=1)
    assert all(campaign.name not in coverage.skipped for campaign, _ in real.campaigns)
    assert left_out and not any("--knhk" in part.said for part in left_out)


def test_many_reasons_for_skips_are_one_line_on_the_terminal(tmp_path):
    coverage = Coverage(runs={"sim": {"ran": 1}}, skipped={f"campaign-{n}": f"reason {min(n, 3)}" for n in range(12)})
    parts = [*night.coverage_parts(coverage, Ledger())[2:], night.Part("canary", True, "found")]
    record = Night(name="n", subject="s", next_seed=0, failures=[], parts=parts, figures={})
    skipped, other = night_lines(record, tmp_path)
    assert "12 campaigns" in skipped and other == "canary: found"


def test_a_canary_that_hangs_is_ended_and_red(monkeypatch):
    monkeypatch.setattr(night, "CANARY_S", 0.2)
    monkeypatch.setattr(canary, "found", lambda: time.sleep(60))
    part = night._canary()
    assert part.ok is False and "did not end in 0.2 s" in part.said


def test_the_terminal_the_title_and_the_table_have_one_number_of_runs(nightly, tmp_path, capsys, monkeypatch):
    """The store also has a repeated try, a skipped seed, and the replay of an earlier failure."""

    def replay_stored(known, stores):
        campaign, where = parse_campaign(TINY.encode(), source="tiny"), where_to("sim", None)
        repeated, skipped = (run_seed(campaign, 901 + n, where, known.store, keep_all=True).kept for n in range(2))
        Path(repeated, RETRIED).write_text('{"number": 1, "reason": "outside-load"}')
        Path(skipped, SKIPPED).write_text("too few operations succeeded")
        replay = RunDirectory.in_store(known.store, "tiny", 900)
        outcome = execute(plan_for(campaign, 900, where, source="tiny"), directory=replay)
        _record_reproduced(known, read_failure(replay.path), outcome, where)
        return Findings("earlier failures", "failed", ["1 run failed again"])

    nightly(TINY)
    capsys.readouterr()
    monkeypatch.setattr(night, "replay_stored", replay_stored)
    nightly(TINY)
    runs = read_lines(tmp_path / "nights" / NIGHTS, Night)[-1].runs
    report = tmp_path / "nights" / "latest" / "report"
    tallies = json.loads((report / "report.json").read_text())["campaigns"]
    assert sum(tally["runs"] - tally["retried"] for tally in tallies) == runs
    terminal = capsys.readouterr().out
    assert f" in {runs} runs on sim" in terminal
    assert f"seeds: {runs - 1}," in terminal and "earlier failures: 1 run" in terminal
    assert (report / "summary.md").read_text().count(f"failure in {runs} runs") == 1


def test_a_large_campaign_without_a_run_is_named(nightly, tmp_path, monkeypatch):
    totals = totals_with("tiny", unstarted_campaigns=["long-calm"])
    monkeypatch.setattr(night_sweeps, "sweep_for", lambda *_, **__: totals)
    nightly(TINY)
    (record,) = read_lines(tmp_path / "nights" / NIGHTS, Night)
    reasons = [reason for part in record.parts for reason in part.reasons]
    assert "campaigns that did not fit into the time: long-calm" in reasons


def test_a_fault_that_one_transport_allows_is_not_called_impossible():
    coverage = Coverage()
    night._choose_campaigns(night.Project(), None, coverage, jobs=1, only="local")
    coverage.add("acceptance", RunTarget("local", transport="tcp"), VALID_RUN)
    assert coverage.impossible["corruption"] is None


def test_the_examples_of_earlier_nights_reach_the_next_one(nightly, tmp_path, monkeypatch):
    law, given = f"{CRDT_TESTS}test_x.py::test", []

    def begin_laws(store, seconds, earlier):
        given.append(dict(earlier))
        append_line(store / TURNS, Turn(law, "passed", 25, tried=20))
        return "running"

    monkeypatch.setattr(night_sweeps, "begin_laws", begin_laws)
    monkeypatch.setattr(night_sweeps, "end_laws", lambda _: (None, "some had no turn", ""))
    for _ in range(3):
        nightly(TINY)
    assert given == [{}, {law: 20}, {law: 40}]
    summary = (tmp_path / "nights/latest/report/summary.md").read_text()
    assert "| CRDT laws | ✓ held |" in summary and "◐ laws: some had no turn" in summary


def test_load_beside_the_simulator_keeps_its_rate_out_of_the_trends(nightly, tmp_path, monkeypatch):
    def look(meter):
        meter.spent = ProcessorTime(total_s=100, idle_s=0, own_s=40)

    monkeypatch.setattr(night_sweeps.LoadMeter, "look", look)
    nightly(TINY)
    (record,) = read_lines(tmp_path / "nights" / NIGHTS, Night)
    assert (record.load.beside_simulator, record.disturbed) == (0.6, ["seeds a second, simulator"])
