"""What a seed draws beside its faults.  The idea is from TigerBeetle's VOPR, and from FoundationDB's drawn settings.

Many bugs need no further kind of fault, but a larger cluster, a longer run, a full buffer or two faults at once.

    size.py       large clusters with regions, and sizes that are not 3f + 1
    length.py     minutes of calm, thousands of requests, or one fault some hundred times
    pressure.py   large states, and more load than a slow disk or link can take
    standing.py   a fault that lasts while the others come and go
    settings.py   the limits and intervals of the reference mesh, and the choices for a subject's `options`
    waits.py      whether nodes of the reference mesh wait for their peers
    load.py       the load, on the subject's own types

The first three make a run ten times as costly.  So each has a bundled swarm of its own, to which a timed sweep gives a
fixed share of its time (`harness.search.scheduling.scheduler`).  All other swarms stay cheap.

`drawn_campaign` comes before fitting, and gives an ordinary campaign.  Its times are for rounds of half a second, and
none of its faults is required.  Each part has its own random stream, so a change to one leaves the others as they are.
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
    size.SWARM: size.large,
    length.SWARM: length.long,
    pressure.SWARM: pressure.under_pressure,
}


def is_costly(campaign: Campaign) -> bool:
    return campaign.is_bundled and campaign.name in COSTLY


def drawn_campaign(swarm: Campaign, draw: Draw) -> Campaign:
    """Return the run of a bundled swarm.  The values that its file leaves open are drawn already."""
    if why_impossible(swarm, draw):
        return swarm
    if is_costly(swarm):
        return with_all_reports(size.with_odd_size(COSTLY[swarm.name](swarm, draw), draw), draw)
    if swarm.walks_list:  # the list needs the same cluster for each seed, and no fault beside its own
        return with_all_reports(with_main_type(swarm, draw), draw)
    has_scenes = any(isinstance(spec, ScenesSpec) for spec in swarm.faults)
    if has_scenes and draw.is_cheap:  # a server keeps a single register, because each costs reads in each scene
        swarm = with_drawn_type(swarm, draw)
    swarm = size.with_odd_size(swarm, draw)
    needs_all_nodes = draws_catch_ups(draw.seed, draw.subject) if has_scenes else draws_a_claim(draw.seed)
    if not needs_all_nodes:
        swarm = with_standing_fault(swarm, draw)
    return with_all_reports(swarm, draw)


def why_impossible(campaign: Campaign, draw: Draw) -> str:
    """Return why the subject cannot have this class of runs, or ""."""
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
