"""A sweep sizes the load by what an operation has cost."""

import pytest

from harness.fit.fit import RunTarget, plan_for
from harness.fit.load.affordable import RATE_MIN, slowdown_of_commands, with_affordable_load
from harness.plan.bundled import bundled_file
from harness.plan.campaign import read_campaign
from harness.subjects.subject import read_subject
from tests.harness.lockstep.test_server_runs import tiny_subject


def bundled(name):
    return read_campaign(bundled_file(name))


def test_a_costly_server_gets_fewer_operations_and_the_same_faults(tmp_path):
    subject = read_subject(tiny_subject(tmp_path, "correct"))
    usual, cheap, costly, very_costly = (
        plan_for(bundled("kills"), 1, RunTarget("sim", subject, operation_s=cost_s), source="kills")
        for cost_s in (0, 0.0001, 0.005, 10)
    )
    assert cheap == usual
    assert costly.faults == usual.faults
    assert len(costly.operations) == pytest.approx(30 * 14, rel=0.2)
    assert len(very_costly.operations) == pytest.approx(RATE_MIN * 14, rel=0.2)
    assert [note for note in costly.fitted if "each has cost 5 ms" in note]


@pytest.mark.parametrize("name", ["opening-partition", "opening-race"])
def test_the_opening_keeps_its_load(name):
    assert with_affordable_load(bundled(name), 10) is None
    assert slowdown_of_commands(bundled(name), 10) == 1


def test_test_commands_are_slowed_down_within_a_limit():
    assert [slowdown_of_commands(bundled("kills"), cost_s) for cost_s in (0, 0.01, 0.05, 10)] == pytest.approx(
        [1, 1, 2, 3]
    )
