"""Equal outcomes give one result in `sweep`, `campaigns`, `nightly` and pytest."""

from pathlib import Path
from xml.etree import ElementTree

import pytest

from harness.cli import search_commands
from harness.cli.parser import main
from harness.nightly import night
from harness.outcome.seed_result import left_out
from harness.search import all_campaigns, sweep
from harness.search.failures.triage import ShrinkResult
from harness.subjects.claims import claims_of
from tests.harness.aio.programs_here import a_program, starting_with
from tests.harness.outcome.outcomes import run
from tests.harness.search.test_timed_sweep import TINY

SEEDS = {
    "valid": (0, lambda seed, claims: run("valid", seed, claims_tested=claims, claims_under_resets=claims)),
    "invalid": (1, lambda seed, claims: run("invalid", seed)),
    "unknown": (2, lambda seed, claims: run("unknown", seed)),
    "without an effect": (2, lambda seed, claims: run("valid", seed, faults=(0, 1), claims_tested=claims)),
    "left out": (2, lambda seed, claims: left_out(seed, "too-few-answers", ["idle"])),
    "left out without a limit": (2, lambda seed, claims: left_out(seed, "service-may-stop", ["they waited"])),
}


@pytest.fixture
def project(tmp_path, monkeypatch):
    """A project with one campaign, and without the bundled ones."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    monkeypatch.delenv("PYTEST_ADDOPTS", raising=False)
    a_program(tmp_path, starting_with("pass"))
    Path("pyproject.toml").write_text('[tool.knhk]\nsubject = "subject.toml"\n')
    Path("campaigns").mkdir()
    Path("campaigns/tiny.toml").write_text(TINY)
    monkeypatch.setattr("harness.project.bundled", dict)
    monkeypatch.setattr(night, "bundled", dict)
    monkeypatch.setattr(night, "_canary", lambda: night.Part("canary", True, ""))
    monkeypatch.setattr("harness.search.failures.triage.store_and_shrink", keeps_nothing)
    for module in (sweep, all_campaigns, search_commands):  # a module that is first imported here would keep the stub
        monkeypatch.setattr(module, "explain", explains_nothing)


def keeps_nothing(*_):
    return ShrinkResult("a fingerprint", "nowhere", 0.0)


def explains_nothing(*_, **__):
    return ["repeat it: -"]


def seeds_end_as(monkeypatch, result_of):
    def run_seed(campaign, seed, where, *_, **__):
        return result_of(campaign, seed, [claim.name for claim in claims_of(where.subject)])

    monkeypatch.setattr("harness.search.seeds.seed.run_seed", run_seed)


def by_pytest(*arguments):
    return int(pytest.main(["-q", "-p", "knhk_pytest", "-p", "no:faulthandler", "--capture", "sys", *arguments]))


@pytest.mark.parametrize("name", SEEDS)
def test_equal_outcomes_give_one_result(name, project, monkeypatch):
    code, result_of = SEEDS[name]
    seeds_end_as(monkeypatch, lambda campaign, seed, claims: result_of(seed, claims))
    codes = {
        "sweep": main(["sweep", "--seeds", "0-4"]),
        "timed sweep": main(["sweep", "--for", "0.01s", "--jobs", "1"]),
        "campaigns": main(["campaigns", "--real", ""]),
        "nightly": main(["nightly", "--for", "0.01s", "--jobs", "1", "--backend", "sim"]),
    }
    assert codes == dict.fromkeys(codes, code)
    assert by_pytest() == min(code, 1)


@pytest.mark.parametrize(("idle", "code"), [({1}, 0), ({0, 1}, 2), ({0, 1, 2}, 2)])
def test_a_named_campaign_is_judged_by_all_its_seeds_beside_one_that_passes(idle, code, project, monkeypatch):
    def result_of(campaign, seed, claims):
        is_idle = campaign.name == "swarm" and seed in idle
        return left_out(seed, "too-few-answers", ["idle"]) if is_idle else run("valid", seed)

    seeds_end_as(monkeypatch, result_of)
    Path("campaigns/swarm.toml").write_text(TINY.replace("tiny", "swarm"))
    named = ["campaigns/swarm.toml", "campaigns/tiny.toml"]
    assert main(["sweep", *named, "--seeds", "0-2", "--junit", "sweep.xml"]) == code
    assert by_pytest(*named, "--knhk-seeds", "3", "--junitxml", "pytest.xml") == min(code, 1)
    for file, tag in (("sweep.xml", "error"), ("pytest.xml", "failure")):
        red = [case for case in ElementTree.parse(file).iter("testcase") if case.find(tag) is not None]
        assert ["swarm" in f"{case.get('classname')} {case.get('name')}" for case in red] == [True] * bool(code)


def test_a_sweep_that_cannot_start_removes_an_old_junit_file_and_no_other(project):
    Path("old.xml").write_text("<testsuites/>")
    Path("notes.txt").write_text("mine")
    for file in ("old.xml", "notes.txt"):
        assert main(["sweep", "--for", "soon", "--junit", file]) == 64
    assert not Path("old.xml").exists() and Path("notes.txt").exists()
