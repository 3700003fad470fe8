"""Every property gets a turn in a night, and the summary says how far each came."""

import time
from pathlib import Path

import pytest

from harness.nightly import night_laws
from harness.nightly.night_laws import LAWS_SAID, Turn, begin_laws, end_laws
from tests.conftest import NIGHTLY_EXAMPLES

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


@pytest.fixture
def night(tmp_path, monkeypatch):
    """Runs two properties that end with the given lines, until they are done or one hangs."""
    monkeypatch.setattr(night_laws, "ROOT", tmp_path)
    monkeypatch.setattr(night_laws, "ROUNDS", (3, 20))
    monkeypatch.setattr(night_laws, "ENDING_S", 120)

    def run(*lines, seconds=600, files=None):
        (tmp_path / "tests").mkdir()
        (tmp_path / "tests" / "test_x.py").write_text(TWO_PROPERTIES + "".join(f"    {line}\n" for line in lines))
        for name, text in (files or {}).items():
            (tmp_path / "tests" / name).write_text(text)
        laws = begin_laws(tmp_path, seconds)
        while time.monotonic() < laws.until and laws.process.poll() is None and not (tmp_path / "hangs").exists():
            time.sleep(0.02)
        ok, words, details = end_laws(laws)
        assert details == LAWS_SAID and not Path(laws.scratch.name).exists()
        return ok, words

    return run


def test_a_long_night_runs_all_rounds(night, tmp_path):
    assert night() == (True, "2 of 2 properties held: 2 with up to 20 examples")
    assert len((tmp_path / "a").read_text()) == 3 + 20


def test_the_shortest_night_gives_each_property_a_turn(night):
    ended = night("if settings().max_examples > 3: hang()", seconds=0)
    assert ended == (True, "2 of 2 properties held: 2 with up to 3 examples")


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
        ("test_x.py", "def test(): pass", "found no Hypothesis test in tests/"),
        ("conftest.py", "import absent", "ended with exit code 4: ModuleNotFoundError: No module named 'absent'"),
    ],
)
def test_a_night_without_properties_says_why_in_one_line(night, name, text, reason):
    ok, words = night(files={name: text})
    assert ok is False and words.startswith(f"no property was tried: pytest {reason}") and "\n" not in words


@pytest.mark.parametrize(("line", "reason"), [("(", "tests/test_x.py: SyntaxError"), ("os._exit(9)", "exit code 9")])
def test_tests_that_cannot_run_fail_the_night(night, line, reason):
    ok, words = night(line)
    assert ok is False and reason in words


def test_a_property_without_a_turn_is_not_counted_as_held():
    results = [Turn(test, "collected", 5) for test in "abc"] + [Turn("a", "passed", 5), Turn("b", "skipped", 5)]
    words = "1 of 3 properties held: 1 with up to 5 examples; 1 had no full turn; 1 skipped"
    assert night_laws._summary(results, None) == (None, words)
    assert night_laws._summary([], None) == (None, "no property was tried")


def test_an_installed_harness_leaves_them_out(tmp_path, monkeypatch):
    monkeypatch.setattr(night_laws, "in_checkout", lambda: False)
    assert end_laws(begin_laws(tmp_path, 1))[0] is None


def test_the_last_round_is_the_nightly_profile():
    assert night_laws.ROUNDS[-1] == NIGHTLY_EXAMPLES
