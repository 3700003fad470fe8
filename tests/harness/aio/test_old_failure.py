"""A stored failure that a correction of the simulator has removed does not count as fixed.

old_failure/ has a smallest schedule from the time when a pool with one worker lost the order of its jobs.
"""

import shutil
from pathlib import Path

import msgspec
import pytest

from harness.cli.parser import main
from harness.explain.schedule import fingerprint
from harness.nightly import night
from harness.plan.stored_plan import read_plan
from harness.run.execution import execute
from harness.run.records.store import VERDICT, RunDirectory, read_verdict
from harness.run.target import MAY_DIFFER, NOT_FIXED, where_to
from harness.search.known_bugs import corpus
from harness.search.known_bugs.accepted import AcceptedBugs

SAMPLE = Path(__file__).with_name("old_failure")
SUBJECT, PLAN = SAMPLE / "subject.toml", read_plan(SAMPLE / "plan.json")
ENTRY = corpus.CorpusEntry("A write is lost.", ["durability/lost-write"], PLAN, str(SUBJECT))


def test_a_replay_says_so(tmp_path, capsys):
    code = main(["replay", str(SAMPLE), "--subject", str(SUBJECT), "--store", str(tmp_path)])
    assert code in (0, 2)  # unknown if this version of Python's pool answers only after the kill
    output = capsys.readouterr().out
    assert MAY_DIFFER in output and f"durability/lost-write {NOT_FIXED}" in output


@pytest.mark.parametrize(
    ("corrections", "doubts"), [((), [False, False]), (("disks",), [True, False]), (("all",), [True, True])]
)
def test_a_pass_is_in_doubt_if_the_simulator_was_corrected_for_that_subject(corrections, doubts):
    entry = msgspec.structs.replace(ENTRY, plan=msgspec.structs.replace(PLAN, corrections=corrections))
    assert [bool(corpus.caveat(entry, where_to("sim", subject))) for subject in (SUBJECT, None)] == doubts


def test_a_run_of_an_old_plan_is_a_run_of_today():
    assert PLAN.corrections == ("all",)
    assert execute(PLAN, subject=where_to("sim", SUBJECT).subject).plan.corrections == ()


def test_an_accepted_bug_is_not_called_gone():
    accepted = AcceptedBugs({"kept.json": msgspec.structs.replace(ENTRY, accepted="It is rare.")})
    assert accepted.retest("kept.json", where_to("sim", SUBJECT)).state == "unknown"


@pytest.fixture
def nights(tmp_path, monkeypatch):
    """A project whose corpus has the failure, and whose last nightly run has found it."""
    monkeypatch.chdir(tmp_path)
    Path("pyproject.toml").write_text('[tool.knhk]\ncorpus = "bugs"\n')
    Path("bugs").mkdir()
    Path("bugs/kept.json").write_bytes(msgspec.json.encode(ENTRY))
    failure, name = fingerprint(PLAN, read_verdict(SAMPLE)), "20260101T010000Z"
    run = RunDirectory(Path("nights", name, "outage/run-0"))
    execute(PLAN, subject=where_to("sim", SUBJECT).subject, directory=run)  # the sample has no history
    for file in (VERDICT, "plan.json"):
        shutil.copy(SAMPLE / file, run.path)
    last = night.Night(name=name, subject="program", next_seed=1, failures=[failure], parts=[], figures={})
    Path("nights", night.NIGHTS).write_bytes(msgspec.json.encode(last) + b"\n")
    monkeypatch.setattr(night, "bundled", dict)
    monkeypatch.setattr(night, "BACKENDS", {"sim": night.BACKENDS["sim"]})
    monkeypatch.setattr(night, "_canary", lambda: night.Part("canary", True, ""))
    return tmp_path / "nights"


def test_a_nightly_run_says_so_in_the_terminal_and_on_its_page(nights, capsys):
    main(["nightly", "--for", "1s", "--jobs", "1", "--subject", str(SUBJECT), "--nights", str(nights)])
    report = nights / "latest/report"
    for text in (capsys.readouterr().out, (report / "index.html").read_text()):
        assert f"kept: the bug {NOT_FIXED}" in text and f"run-0) {NOT_FIXED}" in text
    summary = (report / "summary.md").read_text()
    assert "◐ known bugs" in summary and "gone" not in summary and Path("bugs/kept.json").exists()
