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


def test_a_high_rate_leaves_a_reserve_of_cpu_time(plan_on):
    """At 208 operations a second, this campaign takes 1.7 cores.  Two thirds of two cores allow 165."""
    plan = plan_on("healthy-again", "docker", "tcp", cores=2)
    assert 130 < len(plan.operations) / (plan.load_ns / 1e9) < 165


@pytest.mark.parametrize(
    "run",
    [
        ("liars-mixed", "sim", None),
        ("acceptance", "local", "quic"),
        ("forgers", "local", "tcp"),
        ("opening-race", "local", "quic"),  # a high rate, but its clients wait for their answers
    ],
)
def test_the_simulator_and_campaigns_that_fit_keep_their_times(plan_on, run):
    assert plan_on(*run, cores=2) == plan_on(*run, cores=64)
