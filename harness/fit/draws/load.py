"""Draws the data type that a swarm loads, from the types that the subject has.

A bundled swarm (a campaign with random faults) has a single workload.  The other modules of `harness.fit.draws` call
these functions to move that workload to a drawn type, and to set its rate or its value size.  The drawn type goes into
`fit.keep_types`, so that fitting does not replace it afterwards.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from msgspec.structs import replace

from harness.fit.draws.draw import Draw
from harness.fit.load.types import as_type, with_capped_background_load
from harness.plan.campaign import Campaign, CheckSpec
from harness.plan.workloads import WORKLOADS
from harness.subjects.subject import why_no_roster

ROSTER_SHARE = 0.8
"""The share of runs with a *roster*, if the subject supports one.

A roster is a fixed list of voters.  A quorum of them must confirm each *stable write* and each *quorum read*.
"""
REGISTER_SHARE = 0.7
"""The share of runs in which `with_main_type` prefers a register."""
VOTERS_MIN = 4
RAISED_REQUESTS_MAX = 1500
"""`as_type` raises the rate for some types, such as locks.  In a long run, it may do so only up to this total."""


def with_load(swarm: Campaign, draw: Draw, **fields: Any) -> Campaign:
    """Call `with_drawn_type`.  In most runs, also add stable writes and quorum reads if the subject supports them."""
    swarm = with_drawn_type(swarm, draw, **fields)
    can_vote = swarm.workloads[0].type in WORKLOADS and not why_no_roster(draw.subject)
    if can_vote and draw.random("roster").random() < ROSTER_SHARE:
        return _with_roster(swarm)
    return swarm


def with_main_type(swarm: Campaign, draw: Draw) -> Campaign:
    """Call `with_drawn_type`, but prefer a register in most runs, because a register shows every stale read."""
    registers = [name for name, workload in draw.subject.workloads.items() if workload.linearizable and workload.grows]
    loads_register = draw.random("main type").random() < REGISTER_SHARE
    return with_drawn_type(swarm, draw, among=registers if loads_register else ())


def with_drawn_type(swarm: Campaign, draw: Draw, *, among: Sequence[str] = (), **fields: Any) -> Campaign:
    """Return the swarm with a drawn type for its workload, and with these `fields` of `WorkloadSpec`.

    The type is one of `among`, or any of the subject's types if `among` is empty.  A workload with large values
    (`value_bytes`) instead gets a type that can hold them.  If the subject has no such type, the values stay small.
    """
    subject, random = draw.subject, draw.random("load")
    if not subject.types:
        return swarm
    workloads = subject.workloads
    wanted = replace(swarm.workloads[0], **fields)
    takes_long_strings = "long-strings" in subject.takes
    types_for_large_values = [
        name for name, workload in workloads.items() if workload.grows and (takes_long_strings or workload.owned)
    ]
    if wanted.value_bytes and types_for_large_values:
        name = random.choice(types_for_large_values)
    else:
        name = random.choice(among or subject.types)
        wanted = replace(wanted, value_bytes=None)
    workload = workloads[name]
    spec = replace(as_type(wanted, name, workload, load_s=swarm.load_s), value_bytes=wanted.value_bytes)
    rate_max = max(wanted.rate, RAISED_REQUESTS_MAX / swarm.load_s)
    spec = replace(spec, rate=min(spec.rate, rate_max))
    if workload.linearizable and workload.grows:  # on a single register, each write would hide the last one
        spec = replace(spec, objects=wanted.objects)
    return with_capped_background_load(replace(swarm, workloads=(spec,), fit=replace(swarm.fit, keep_types=(name,))))


def _with_roster(swarm: Campaign) -> Campaign:
    """Add a roster of voters, stable writes, quorum reads and their checker.

    The random faults may leave no quorum, so the checker demands no minimum of successes.  A run without any is no
    evidence for quorum safety, but its verdict is not unknown.
    """
    return replace(
        swarm,
        cluster=replace(swarm.cluster, roster=True, nodes=max(swarm.cluster.nodes, VOTERS_MIN)),
        workloads=tuple(replace(spec, stable=0.5, quorum=0.5) for spec in swarm.workloads),
        checks=(*swarm.checks, CheckSpec(name="quorum", options={"stable_min": 0, "quorum_reads_min": 0})),
    )
