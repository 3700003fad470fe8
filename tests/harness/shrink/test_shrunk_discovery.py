"""A smallest schedule with seeds is one that a correct system passes."""

from pathlib import Path

from harness.explain.render import failing_anomalies
from harness.fit.fit import SIMULATOR, plan_for
from harness.plan.bundled import campaign_file
from harness.plan.campaign import read_campaign
from harness.run.execution import execute
from harness.shrink.shrink import Shrinker
from knhk_mesh.discovery.exchange import Discovery

LOST_MEMBER = "membership/lost-member"


def test_the_seed_does_not_leave_before_the_nodes_have_met(monkeypatch):
    plan = plan_for(read_campaign(campaign_file(Path("seeds-down"))), 0, SIMULATOR, source="x")
    with monkeypatch.context() as forgetful:
        forgetful.setattr(Discovery, "recover", lambda self, records: None)
        shrinker = Shrinker(plan, LOST_MEMBER)
        list(shrinker.steps())
        assert LOST_MEMBER in failing_anomalies(execute(shrinker.plan).verdict)
    assert len(shrinker.plan.operations) < len(plan.operations)
    assert execute(shrinker.plan).verdict.validity == "valid"
