"""A dense campaign of the reference mesh runs in slow motion on few cores, and tests as much as before."""

import pytest

from harness.fit.fit import RunTarget, plan_for
from harness.plan.bundled import bundled
from harness.plan.campaign import read_campaign
from harness.subjects.subject import REFERENCE


@pytest.fixture
def plan_on(monkeypatch):
    def plan(name, backend, transport, cores):
        monkeypatch.setattr("harness.fit.fit.usable_cores", lambda: cores)
        return plan_for(read_campaign(bundled()[name]), 0, RunTarget(backend, REFERENCE, transport), source=name)

    return plan


def test_slow_motion_keeps_the_rounds_the_faults_and_the_checks(plan_on):
    slow, usual = (plan_on("liars-mixed", "local", "quic", cores) for cores in (2, 8))
    factor = slow.load_ns / usual.load_ns
    assert factor > 1.5 and slow.fitted and not usual.fitted
    assert slow.cluster.gossip_interval_ns == factor * usual.cluster.gossip_interval_ns
    assert [fault.start.at_ns for fault in slow.faults] == [factor * fault.start.at_ns for fault in usual.faults]
    assert len(slow.operations) == pytest.approx(len(usual.operations), rel=0.05)
    assert slow.checks == usual.checks


@pytest.mark.parametrize(
    "run", [("liars-mixed", "sim", None), ("acceptance", "local", "quic"), ("forgers", "local", "tcp")]
)
def test_the_simulator_and_campaigns_that_fit_keep_their_times(plan_on, run):
    assert plan_on(*run, cores=2) == plan_on(*run, cores=64)
