import json
import sys
from importlib import import_module
from pathlib import Path

import pytest


@pytest.fixture
def compare(monkeypatch):
    monkeypatch.syspath_prepend(Path(__file__).parent)
    yield import_module("compare")
    del sys.modules["compare"], sys.modules["choice"]


@pytest.mark.parametrize(
    ("real", "simulated", "listed", "is_green"),
    [
        ("passes", "passes", "other", True),
        ("passes", "fails", "other", False),
        ("passes", "is skipped", "other", False),
        ("passes", "ends the run", "net.Test*", True),
        ("fails", "hangs", "other", True),
    ],
)
def test_only_an_unlisted_difference_is_red(compare, real, simulated, listed, is_green):
    def results(outcome):
        return {"net.Control": compare.Result("passes"), "net.TestIt": compare.Result(outcome)}

    assert compare.report(results(real), results(simulated), {listed: "A reason."}) is is_green


def test_a_new_run_takes_the_tests_after_one_that_ends_the_run(compare, tmp_path):
    def runner(command, directory):
        job = json.loads(Path(command[-1]).read_text())
        first = job["tests"][0]
        Path(job["results"]).write_text(json.dumps([first, None if first == "spins" else "passes", ""]))
        return "a loop"

    results = compare.results_of(compare.Suite("python", ["spins", "next"], {}), runner, tmp_path)
    assert results == {"spins": ("ends the run", "a loop"), "next": ("passes", "")}


def test_each_listed_difference_has_a_reason(compare):
    assert all(compare.read_reasons(compare.DIFFERENCES).values())
