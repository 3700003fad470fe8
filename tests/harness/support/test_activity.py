"""Long work says what it is doing although it reports nothing itself, and stderr is no terminal."""

import threading

import pytest

from harness.cli.parser import main
from harness.run import execution
from harness.run.runner import Runner
from harness.support import activity
from harness.support.activity import doing
from harness.support.progress import share_of, state_of
from tests.waiting import wait_for


@pytest.fixture
def lines(monkeypatch) -> list[str]:
    said: list[str] = []
    monkeypatch.setattr(activity, "FIRST_LINE_S", 0.0)
    monkeypatch.setattr(activity, "LINE_EVERY_S", 0.002)
    monkeypatch.setattr(activity, "say", lambda line, file: said.append(line.rpartition(" (")[0]))
    return said


def test_a_line_has_the_outermost_and_the_innermost_activity(lines):
    with share_of("shrinking"), doing("a run"), doing(lambda: "starting the nodes"):
        wait_for(lambda: "shrinking: starting the nodes" in lines)
    assert "activity" not in [thread.name for thread in threading.enumerate()]


def test_short_work_says_nothing(lines, monkeypatch):
    monkeypatch.setattr(activity, "FIRST_LINE_S", 60.0)
    with doing("a run"):
        pass
    assert not lines


def test_a_sweep_has_only_its_own_lines(lines):
    with state_of("sweep"), doing("a run"):
        assert "activity" not in [thread.name for thread in threading.enumerate()]


def test_a_run_names_its_stages(lines, monkeypatch, tmp_path):
    def slowly(function, words):
        def call(*arguments, **options):
            wait_for(lambda: any(line.startswith(f"own: {words}") for line in lines))
            return function(*arguments, **options)

        return call

    monkeypatch.setattr(Runner, "start", slowly(Runner.start, "starting the nodes"))
    monkeypatch.setattr(Runner, "observer", slowly(Runner.observer, "the load"))
    monkeypatch.setattr(execution, "check", slowly(execution.check, "judging the history"))
    campaign = tmp_path / "own.toml"
    campaign.write_text('name = "own"\nshows = "y"\nload.duration_s = 0.2\nworkloads = [{ type = "gset" }]\n')
    assert main(["run", str(campaign), "--store", str(tmp_path)]) == 0
