"""Draws everything but the short faults of a bundled swarm: the cluster size, the length, the load and the settings.

A *swarm* is a campaign whose faults differ from seed to seed.  Many bugs need no new kind of fault, but a larger
cluster, a longer run, a full buffer, or two faults at once.  So the seed varies those, too.  The idea is from
TigerBeetle's VOPR, and from FoundationDB's randomized settings.

    size.py       large clusters with regions, and sizes that are not 3f + 1
    length.py     minutes without faults, thousands of requests, or the same fault hundreds of times
    pressure.py   large states, and more load than a slow disk or link can take
    standing.py   a fault that lasts while the short faults come and go
    load.py       the data type of the load
    settings.py   the limits and intervals of the reference mesh, and the choices for a subject's `options`
    draw.py       `Draw`, the input of all these modules

The first three make a run about ten times as costly.  So each has its own bundled swarm, to which a timed sweep gives a
fixed share of its time (`harness.search.scheduling.time_shares`).  All other swarms stay cheap.

`plan_for` calls `drawn_campaign` before fitting.  The result is an ordinary campaign, in which no added fault is
required.  Its times assume a subject that elects a leader in half a second, and fitting scales them.  Each choice has
its own random stream, so a change to one choice leaves the others as they are.
"""

from __future__ import annotations

from collections.abc import Callable

from faults.kinds.scenes import ScenesSpec
from harness.fit.draws import length, pressure, size
from harness.fit.draws.draw import Draw
from harness.fit.draws.load import with_drawn_type, with_main_type
from harness.fit.draws.settings import with_all_reports
from harness.fit.draws.standing import with_standing_fault
from harness.fit.faults.claimed_faults import draws_a_claim
from harness.fit.faults.scenes import draws_catch_ups
from harness.plan.campaign import Campaign

COSTLY: dict[str, Callable[[Campaign, Draw], Campaign]] = {
    size.SWARM: size.draw_large_run,
    length.SWARM: length.draw_long_run,
    pressure.SWARM: pressure.draw_pressure_run,
}
"""The name of each costly swarm, with the function that draws its run."""


def is_costly(campaign: Campaign) -> bool:
    """Return whether the campaign is one of the large, long or high-pressure swarms."""
    return campaign.is_bundled and campaign.name in COSTLY


def drawn_campaign(swarm: Campaign, draw: Draw) -> Campaign:
    """Return the campaign that this seed makes of a bundled swarm.  The ranges in its file must be resolved already."""
    if why_impossible(swarm, draw):
        return swarm
    if is_costly(swarm):
        swarm = COSTLY[swarm.name](swarm, draw)
        swarm = size.with_odd_size(swarm, draw)
        return with_all_reports(swarm, draw)
    if swarm.walks_list:  # the list of partial faults needs the same cluster for each seed, and no other faults
        return with_all_reports(with_main_type(swarm, draw), draw)
    has_scenes = any(isinstance(spec, ScenesSpec) for spec in swarm.faults)
    if has_scenes and draw.is_cheap:  # a server keeps its single register, because each scene reads every object
        swarm = with_drawn_type(swarm, draw)
    swarm = size.with_odd_size(swarm, draw)
    # Some seeds already take a node away: with scenes in which it falls behind and catches up, or with a fault that the
    # subject claims to survive, such as a lost disk.  The other nodes must then stay healthy.
    needs_all_nodes = draws_catch_ups(draw.seed, draw.subject) if has_scenes else draws_a_claim(draw.seed)
    if not needs_all_nodes:
        swarm = with_standing_fault(swarm, draw)
    return with_all_reports(swarm, draw)


def why_impossible(campaign: Campaign, draw: Draw) -> str:
    """Return why this costly swarm cannot run with the subject and the backend.  Return "" for any other case."""
    if not is_costly(campaign):
        return ""
    subject = draw.subject
    if not draw.is_simulated:
        return "the campaign needs the sim backend: real nodes would take minutes, or fill the machine"
    if campaign.name == size.SWARM and subject.layout:
        return f"the file of {subject.name} fixes the number of nodes, and the campaign needs more"
    if campaign.name == pressure.SWARM and (not subject.types or subject.test_commands):
        return f"{subject.name} has no types whose load the campaign could raise"
    return ""
