"""Every property gets a turn in a night, and the summary says how far each came."""

import re
import time
from pathlib import Path

import pytest

from harness.nightly import night_laws
from harness.nightly.night_laws import CRDT_TESTS, LAWS_SAID, Turn, begin_laws, end_laws, read_properties
from harness.nightly.night_ledger import add_laws
from harness.nightly.record import Night, Properties
from harness.outcome.conclusion import conclude
from harness.outcome.ledger import Ledger
from harness.report.job_summary import markdown
from harness.report.nights import compare_last
from harness.report.overview import Overview
from harness.support.places import ROOT
from tests.conftest import NIGHTLY_EXAMPLES
from tests.further_cases import nightly

TWO_PROPERTIES = """
import os, pathlib, time, pytest
from hypothesis import HealthCheck, Phase, given, settings, strategies

def hang():
    pathlib.Path("hangs").touch()
    time.sleep(300)

def test_no_property():
    assert False

@pytest.mark.parametrize("name", "ab")
@settings(deadline=None, suppress_health_check=list(HealthCheck))
@given(number=strategies.integers(min_value=0))
def test(name, number):
    with open(name, "a") as file:
        file.write(".")
"""
CRDT_FILE = "knhk_mesh/crdt/test_c.py"
CRDT_PROPERTIES = """
import os, pytest
from hypothesis import given, settings, strategies

@pytest.mark.parametrize("name", "pqrs")
@settings(deadline=None)
@given(flag=strategies.booleans())
def test(name, flag):
    with open("turns", "a") as file:
        file.write(name)
"""


def crdt_test(name):
    return f"tests/{CRDT_FILE}::test[{name}]"


@pytest.fixture
def night(tmp_path, monkeypatch):
    """Runs two properties that end with the given lines, until they are done or one hangs."""
    monkeypatch.setattr(night_laws, "ROOT", tmp_path)
    monkeypatch.setattr(night_laws, "ROUNDS", (3, 20))
    monkeypatch.setattr(night_laws, "ENDING_S", 120)
    # Without its cache, Hypothesis parses all imported modules of the harness for their constants.
    monkeypatch.setenv("HYPOTHESIS_STORAGE_DIRECTORY", str(tmp_path.parent / "hypothesis"))

    def run(*lines, seconds=600, files=None, earlier=None):
        (tmp_path / "tests").mkdir()
        (tmp_path / "tests" / "test_x.py").write_text(TWO_PROPERTIES + "".join(f"    {line}\n" for line in lines))
        for name, text in (files or {}).items():
            (tmp_path / "tests" / name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / "tests" / name).write_text(text)
        laws = begin_laws(tmp_path, seconds, earlier)
        while time.monotonic() < laws.until and laws.process.poll() is None and not (tmp_path / "hangs").exists():
            time.sleep(0.02)
        ok, words, details = end_laws(laws)
        assert details == LAWS_SAID and not Path(laws.scratch.name).exists()
        return ok, words

    return run


def test_the_shortest_night_gives_each_property_a_turn(night):
    ended = night("if settings().max_examples > 3: hang()", seconds=0)
    assert ended == (True, "2 of 2 properties held, in 6 examples")


def test_a_failure_counts_although_the_night_ends_while_it_is_shrunk(night, tmp_path):
    ok, words = night("if Phase.shrink in settings().phases: hang()", "assert name == 'a'")
    assert (ok, words.partition("; ")[2]) == (False, "1 FAILED: tests/test_x.py::test[b]")
    assert (tmp_path / "hangs").exists() and "number=0" in (tmp_path / LAWS_SAID).read_text()


@pytest.mark.parametrize(
    ("name", "text", "reason"),
    [
        (
            "test_y.py",
            "from os import Vigil",
            "cannot collect tests/test_y.py: ImportError: cannot import name 'Vigil'",
        ),
        ("conftest.py", "import absent", "ended with exit code 4: ModuleNotFoundError: No module named 'absent'"),
        *nightly(("test_x.py", "def test(): pass", "found no Hypothesis test in tests/")),
    ],
)
def test_a_night_without_properties_says_why_in_one_line(night, name, text, reason):
    ok, words = night(files={name: text})
    assert ok is False and words.startswith(f"no property was tried: pytest {reason}") and "\n" not in words


@pytest.mark.parametrize(
    ("line", "reason"), [("os._exit(9)", "exit code 9"), *nightly(("(", "tests/test_x.py: SyntaxError"))]
)
def test_tests_that_cannot_run_fail_the_night(night, line, reason):
    ok, words = night(line)
    assert ok is False and reason in words


def test_a_property_without_a_turn_is_not_counted_as_held():
    results = [Turn(test, "collected", 5) for test in "abc"]
    results += [Turn("a", "passed", 5, tried=4), Turn("b", "skipped", 5)]
    words = "1 of 3 properties held, in 4 examples; 1 had no full turn; 1 skipped"
    assert night_laws._summary(results, None) == (None, words)
    assert night_laws._summary([], None) == (None, "no property was tried")


def test_the_crdts_are_a_round_ahead_and_the_fewest_examples_go_first(night, tmp_path):
    earlier = {crdt_test("p"): 900, crdt_test("q"): 30, crdt_test("s"): 500}
    log_turn = "with open('turns', 'a') as file: file.write('.')"
    ok, words = night(log_turn, files={CRDT_FILE: CRDT_PROPERTIES}, earlier=earlier)
    assert (tmp_path / "turns").read_text() == "rrqqsspp" * 2 + "." * 46
    properties = read_properties(tmp_path, ok=ok)
    assert properties.crdt == dict.fromkeys(map(crdt_test, "pqrs"), 4)  # a flag has two values, in each of two rounds
    assert list(properties.others.values()) == [23, 23]
    assert (ok, words) == (True, "6 of 6 properties held, in 62 examples")


@pytest.mark.parametrize(
    ("in_crdts", "in_others", "failed", "broke_off"),
    [
        ("assert name != 'q'", "pass", "q", False),
        ("pass", "assert False", "", False),
        *nightly(("os._exit(9)", "pass", "", True)),
    ],
)
def test_only_their_own_failure_counts_against_the_crdts(night, tmp_path, in_crdts, in_others, failed, broke_off):
    ok, _ = night(in_others, files={CRDT_FILE: f"{CRDT_PROPERTIES}    {in_crdts}\n"})
    properties = read_properties(tmp_path, ok=ok)
    assert (ok, properties.failed, properties.broke_off) == (False, list(map(crdt_test, failed)), broke_off)


def test_the_crdts_alone_do_not_pass_for_all_properties():
    ok, words = night_laws._summary([Turn(crdt_test("p"), "passed", 5, tried=5)], None)
    assert ok is None and "before the others began" in words


def test_the_pipeline_finds_a_property_that_held():
    pattern = re.search(r"grep -E '(CRDT laws .*?)'", (ROOT / ".ci" / "commands").read_text())[1]
    for examples, is_found in ((5, True), (0, False)):
        ledger = Ledger()
        add_laws(ledger, Properties(crdt={"a": examples}))
        night = Night(
            name="20260101T010000Z",
            subject="mesh",
            next_seed=0,
            failures=[],
            parts=[],
            figures={},
            claims=conclude(ledger).claims,
        )
        summary = markdown(Overview([], [], [], [], compare_last([night])))
        assert bool(re.search(pattern, summary)) == is_found


def test_the_properties_of_the_crdts_are_where_the_night_looks():
    assert (ROOT / CRDT_TESTS / "test_crdt_laws.py").is_file()


def test_an_installed_harness_leaves_them_out(tmp_path, monkeypatch):
    monkeypatch.setattr(night_laws, "in_checkout", lambda: False)
    assert end_laws(begin_laws(tmp_path, 1))[0] is None


def test_the_last_round_is_the_nightly_profile():
    assert night_laws.ROUNDS[-1] == NIGHTLY_EXAMPLES
