"""A program that waits for ever on a dead connection is found.  One with a time-out or with keepalive passes."""

from pathlib import Path

import pytest

from harness.fit.fit import RunTarget, plan_for
from harness.plan.bundled import bundled_file
from harness.plan.campaign import read_campaign
from harness.run.execution import execute
from harness.subjects.subject import read_subject
from tests.harness.namespaces.servers_here import needs_namespaces, run

KEEPALIVE = pytest.param("keepalive", "valid", marks=pytest.mark.linux("for TCP_KEEPIDLE"))


def subject_of(directory, guard):
    adapter = Path(__file__).with_name("waiting_adapter.py")
    text = f'name = "store"\nadapter = "{adapter}"\ntypes = ["gset"]\ndurable = false\noptions.guard = {guard!r}\n'
    (directory / "subject.toml").write_text(f'{text}tolerates = ["dead-connections"]')
    return read_subject(directory / "subject.toml")


def deaths(outcome):
    return sum(event.evidence.get("bites", 0) for _, event in outcome.evidence.faults)


@pytest.mark.parametrize(("guard", "validity"), [("none", "invalid"), (60.0, "valid"), KEEPALIVE])
def test_the_opening(tmp_path, guard, validity):
    subject = subject_of(tmp_path, guard)
    campaign = read_campaign(bundled_file("opening-dead-connections"))
    outcome = execute(plan_for(campaign, 0, RunTarget("sim", subject), source="opening"), subject=subject)
    assert deaths(outcome) >= 2
    assert outcome.verdict.validity == validity


@pytest.mark.parametrize("backend", ["sim", pytest.param("local", marks=needs_namespaces)])
@pytest.mark.parametrize(("guard", "at"), [(0.2, "reply"), ("none", "data")], ids=["time-out", "retransmission"])
def test_a_program_that_notices_goes_on_with_a_new_connection(tmp_path, backend, guard, at):
    link = [0, 1] if at == "reply" else [1, 0]
    fault = f'{{ fault = "dead-connection", at = "{at}", links = [{link}], start_s = 0.2 }}'
    outcome = run(subject_of(tmp_path, guard), fault, nodes=2, seconds=1, backend=backend)
    assert (deaths(outcome), outcome.verdict.validity) == (1, "valid")
