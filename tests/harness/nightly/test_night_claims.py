"""A nightly run answers for each claim of its subject, alike on the terminal, in the summary and on the page."""

import json
import re
import shlex
from pathlib import Path
from shutil import copy
from typing import NamedTuple
from xml.etree import ElementTree

import pytest
from msgspec.structs import replace

from harness.cli.parser import main
from harness.diagnose import canary
from harness.nightly import night, night_sweeps, stored_nights
from harness.nightly.acceptance import AcceptanceResult
from harness.nightly.record import Part
from harness.outcome.conclusion import conclude
from harness.outcome.ledger import ExpectedClaim, Ledger
from harness.outcome.outcome import Judged
from harness.search.summary.coverage import Coverage
from harness.search.timed_sweep import ledger_before_runs
from harness.support.errors import EXIT_BAD_INPUT, EXIT_INVALID, EXIT_UNKNOWN, EXIT_VALID
from tests.harness.nightly.totals import VALID_RUN, totals_with
from tests.harness.report.test_report import text_of

ROOT = Path(__file__).resolve().parents[3]
REGISTER = ("--subject", str(ROOT / "docs/examples/quorum-register/subject.toml"))
LINEARIZABILITY = "linearizability of register"
LATEST = Path("store/nights/latest")


class Output(NamedTuple):
    code: int
    terminal: str
    summary: str
    page: str
    junit_problems: set[str]

    @property
    def texts(self):
        return self.terminal, self.summary, self.page

    @property
    def claims(self):
        """The state of each claim in the summary's table."""
        return dict(re.findall(r"^\| (.+?) \| \S (held|broken|not tested) \|", self.summary, re.M))


@pytest.fixture
def nightly(tmp_path, monkeypatch, capsys):
    """Run a night in the simulator, without its canary and its laws."""
    monkeypatch.chdir(tmp_path)
    names = iter(f"2026010{day}T010000Z" for day in range(1, 9))
    monkeypatch.setattr(stored_nights, "name_for_now", lambda: next(names))
    monkeypatch.setattr(night, "_canary", lambda: Part("canary", True, "found"))
    monkeypatch.setattr(night_sweeps, "begin_laws", lambda *_: None)

    def nightly(*options):
        capsys.readouterr()
        code = main(["nightly", "--for", "1s", "--jobs", "1", "--backend", "sim", "--junit", "junit.xml", *options])
        problems = {element.tag for element in ElementTree.parse("junit.xml").iter()} & {"failure", "error"}
        summary = (LATEST / "report/summary.md").read_text()
        return Output(code, capsys.readouterr().out, summary, text_of(LATEST / "report/index.html"), problems)

    return nightly


def pretend_sweeps(monkeypatch, *, but=""):
    """Let each sweep run nothing.  It reports a valid run of each claim's short runs, except for the claim `but`."""

    def sweep_for(seconds, options, **_):
        totals = totals_with()
        totals.ledger.merge(ledger_before_runs(options))
        where = options.campaigns[0][1]
        without_time = totals.ledger.claims[but].runs if but else []
        for name, claim in totals.ledger.claims.items():
            for campaign in set(claim.runs).difference(without_time):
                run = replace(VALID_RUN, claims_tested=[name])
                totals.ledger.add(Judged(campaign, run))
                totals.coverage.add(campaign, where, run)
        return totals

    monkeypatch.setattr(night_sweeps, "sweep_for", sweep_for)


def test_a_register_has_only_its_own_claims_and_the_same_counts_everywhere(nightly, monkeypatch):
    pretend_sweeps(monkeypatch)
    output = nightly(*REGISTER)
    assert (output.code, output.junit_problems) == (EXIT_VALID, set())
    assert output.claims[LINEARIZABILITY] == "held"
    assert re.findall(r"^  (?:held|not tested) +(.+?)  ", output.terminal, re.M) == list(output.claims)
    assert all(f"{name}✓ held" in output.page for name, state in output.claims.items() if state == "held")
    for text in (output.terminal, output.summary, output.page.partition("What ran")[0]):
        assert not re.search(r"\b(quorums?(?!-register)|ticks?|laws)\b", text, re.I)
    assert "laws:" not in output.page and "– laws" not in output.page

    chosen = night._choose_campaigns(night.Project(), Path(REGISTER[1]), Coverage(), jobs=1, only="sim").simulated
    ran, runs = re.search(r"(\d+) campaigns in (\d+) runs", output.terminal).groups()
    late = len(chosen.campaigns) - int(ran)
    counts = (
        f"{len(chosen.obstacles)} campaigns that cannot apply here, {late} campaigns that did not fit into the time"
    )
    assert all(counts in text and f"{ran} campaigns in {runs} runs" in text for text in output.texts)
    assert all(f"no failure in {runs} runs" in text for text in (output.summary, output.page))


def test_the_reference_mesh_keeps_its_four_promises(nightly, monkeypatch):
    pretend_sweeps(monkeypatch)
    monkeypatch.setattr("harness.search.known_bugs.replay_corpus.entry_files", lambda folder: [])
    output = nightly()
    assert any(name.startswith("convergence") for name in output.claims)
    assert {"quorum safety", "tick budgets", "CRDT laws"} <= output.claims.keys()
    assert all(name in text for name in output.claims for text in output.texts)


def test_an_untested_claim_makes_the_night_unknown_and_names_the_time(nightly, monkeypatch):
    pretend_sweeps(monkeypatch, but="durability")
    output = nightly(*REGISTER)
    assert (output.code, output.junit_problems) == (EXIT_UNKNOWN, {"error"})
    assert output.claims["durability"] == "not tested" and "the nightly run is unknown" in output.terminal
    assert all("that needs --for 10s" in text for text in output.texts)
    assert re.match(r"## \? .* but not tested: durability\n", output.summary)


@pytest.mark.parametrize(("tested_by", "result"), [("simulator", "passed"), ("real nodes", "passed"), ("", "unknown")])
@pytest.mark.parametrize("obstacle_of_other", ["", "it lacks the fault"])
def test_one_sweep_that_tests_a_claim_is_enough(tmp_path, tested_by, result, obstacle_of_other):
    sweeps = night_sweeps.NightSweeps(tmp_path, 0, AcceptanceResult(), Coverage(), 0.0, 0.0, on_dask=False)
    for name in ("real nodes", "simulator"):
        totals = sweeps.by_name[name] = totals_with("baseline")
        obstacle = obstacle_of_other if tested_by not in (name, "") else ""
        totals.ledger.expect_claims({"skew": ExpectedClaim(says="", runs=["opening-skew"], obstacle=obstacle)})
        if name == tested_by:
            totals.ledger.add(Judged("opening-skew", replace(VALID_RUN, claims_tested=["skew"])))
    ledger = Ledger(must_test_claims=True)
    sweeps.add_to(ledger, 60)
    assert conclude(ledger).result == result


@pytest.fixture
def lost_write(nightly, tmp_path, monkeypatch):
    """A project whose subject acknowledges too early, with a failed run.  Its nightly runs try no new seeds."""
    module = tmp_path.name  # a process imports only one module of each name
    copy(canary.__file__, f"{module}.py")
    Path("subject.toml").write_text(f'name = "early"\npython = "{module}:Node"\ntypes = ["gset"]\n')
    Path("pyproject.toml").write_text('[tool.knhk]\nsubject = "subject.toml"\ncorpus = "corpus"\n')
    Path("canary.toml").write_bytes(canary.CAMPAIGN)
    assert main(["run", "canary.toml", "--seed", "0"]) == EXIT_INVALID
    pretend_sweeps(monkeypatch)
    return Path("store/canary/latest").resolve()


def test_a_returned_bug_is_the_headline_with_a_command_that_repeats_it(nightly, lost_write, capsys):
    assert main(["keep", str(lost_write), "An add is lost"]) == EXIT_VALID
    output = nightly()
    assert (output.code, output.junit_problems) == (EXIT_INVALID, {"failure"})
    assert output.claims["durability"] == "broken"
    headline = "a known bug has returned: An add is lost"
    assert output.terminal.index(headline) < output.terminal.index("tested: ")
    assert headline in output.summary.splitlines()[0]
    assert headline in re.search("<h1>(.*?)</h1>", (LATEST / "report/index.html").read_text())[1]
    (bug,) = json.loads((LATEST / "report/report.json").read_text())["night"]["returned"]
    assert all(bug["run"] in text and bug["command"] in text for text in output.texts)
    assert main(shlex.split(bug["command"])[1:]) == EXIT_INVALID and "lost-write" in capsys.readouterr().out
    assert main(["report", str(LATEST)]) == EXIT_VALID


def test_a_failure_of_the_last_night_that_shows_again_breaks_its_claim(nightly, lost_write):
    assert main(["shrink", str(lost_write)]) != EXIT_BAD_INPUT
    assert nightly().code == EXIT_VALID
    lost_write.parent.rename(LATEST / "canary")
    output = nightly()
    assert (output.code, output.claims["durability"]) == (EXIT_INVALID, "broken")


@pytest.mark.parametrize(
    ("settings", "options", "nights"),
    [
        ('[tool.knhk]\nsubjekt = "a.toml"', [], "store/nights"),
        ("[tool.knhk", [], "store/nights"),
        ('[tool.knhk]\nstore = "results"\nsubject =', [], "results/nights"),
        ("", ["--four", "1s"], "store/nights"),
        ("", ["--for", "soon", "--nights", "mine"], "mine"),
        ("", ["--for", "soon", "--night", "mine"], "mine"),
        ("", ["--subject", "missing.toml"], "store/nights"),
        ('[tool.knhk]\nsubject = "missing.toml"', [], "store/nights"),
        ('[tool.knhk]\nstore = "results"', ["--four", "1s"], "results/nights"),
        ('[tool.knhk]\nstore = "results"\nsubjekt = "a.toml"', [], "results/nights"),
    ],
)
def test_a_night_that_cannot_start_leaves_no_old_result(tmp_path, monkeypatch, settings, options, nights):
    monkeypatch.chdir(tmp_path)
    Path("pyproject.toml").write_text(settings)
    old, latest = Path(nights, "20260101T010000Z"), Path(nights, "latest")
    old.mkdir(parents=True)
    latest.symlink_to(old.name)
    Path("junit.xml").write_text("<testsuites/>")
    assert main(["nightly", "--junit", "junit.xml", "--help"]) == EXIT_VALID and latest.exists()
    assert main(["nightly", "--junit", "junit.xml", *options]) == EXIT_BAD_INPUT
    assert old.is_dir() and not latest.exists() and not Path("junit.xml").exists()
