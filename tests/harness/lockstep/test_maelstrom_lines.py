"""The campaign of a `maelstrom test` line finds what Maelstrom would find, and passes what it would pass."""

import sys
from pathlib import Path

import pytest

from harness.cli.parser import main
from harness.fit.fit import RunTarget, plan_for
from harness.plan.campaign import read_campaign
from harness.run.execution import execute
from harness.subjects.subject import read_subject
from tests.harness.lockstep.odd_subject import needs_virtual_time

pytestmark = needs_virtual_time
NODE = Path(__file__).with_name("single_node.py")
COUNTER = f"--bin {sys.executable} {Path(__file__).with_name('gossiping_counter.py')}"


@pytest.fixture
def anomalies(tmp_path, monkeypatch):
    def of_line(line):
        monkeypatch.chdir(tmp_path)
        project = tmp_path / str(len(list(tmp_path.iterdir())))
        assert main(["init", str(project), "--maelstrom", line]) == 0
        subject = read_subject(project / "subject.toml")
        plan = plan_for(
            read_campaign(project / "campaigns/maelstrom-test.toml"), 0, RunTarget("sim", subject), source="x"
        )
        verdict = execute(plan, subject=subject, repeat=False).verdict
        assert verdict.validity != "unknown"
        return {anomaly.name for result in verdict.results for anomaly in result.anomalies}

    return of_line


@pytest.mark.parametrize("offset", ["first", "last", "least", "greatest"])
def test_one_offset_for_all_keys_of_a_poll_is_found(anomalies, offset):
    line = f"maelstrom test -w kafka --node-count 1 --time-limit 20 --bin {sys.executable} -- -S {NODE} {offset}-offset"
    assert anomalies(line) & {"repeated-entry", "skipped-entry"}


def test_a_correct_log_passes_its_line(anomalies):
    assert not anomalies(
        f"maelstrom test -w kafka --node-count 1 --time-limit 20 --bin {sys.executable} -- -S {NODE} none"
    )


def test_a_counter_that_only_a_later_add_repairs_is_found(anomalies):
    """The variable also shows that a line's environment reaches the program."""
    line = f"maelstrom test -w g-counter --node-count 2 --time-limit 20 --nemesis partition {COUNTER}"
    assert anomalies(line)
    assert not anomalies(f"REPEATS=yes {line}")


def test_availability_counts_only_the_requests_that_were_sent(anomalies):
    line = f"maelstrom test -w g-counter --node-count 1 --time-limit 8 --rate 50 --availability total {COUNTER}"
    assert not anomalies(f"DELAY_S=0.1 {line}")
    assert anomalies(f"REFUSES_EVERY=100 {line}") == {"over-budget"}
