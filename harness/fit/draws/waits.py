"""Draws whether nodes of the simulated reference mesh wait for their peers during the load.

A wait sends frames of its own, which can repair what a bug has left undone.  So most runs have none.
"""

from __future__ import annotations

from msgspec.structs import replace

from faults.kinds.restore import Restore
from harness.fit.draws.draw import Draw
from harness.plan.campaign import Campaign
from harness.plan.plan import Plan, nodes_under

SWARM_SHARE = 0.4


def with_waits(plan: Plan, campaign: Campaign, draw: Draw) -> Plan:
    """A restored peer loses what it has shown, the hardest case for a wait.  So such a plan always has waits."""
    if not (draw.is_simulated_mesh and campaign.is_bundled):
        return plan
    is_drawn = campaign.is_swarm and draw.random("waits").random() < SWARM_SHARE
    return replace(plan, waits=is_drawn or bool(nodes_under(Restore, plan.faults)))
