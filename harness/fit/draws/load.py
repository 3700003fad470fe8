"""Draws the load of a swarm from the subject's own types."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from msgspec.structs import replace

from harness.fit.draws.draw import Draw
from harness.fit.load.types import as_type, with_bearable_load
from harness.plan.campaign import Campaign, CheckSpec
from harness.plan.workloads import WORKLOADS
from harness.subjects.subject import why_no_roster

ROSTER_SHARE = 0.8
REGISTER_SHARE = 0.7
VOTERS_MIN = 4
RAISED_REQUESTS_MAX = 1500
"""A lock gets a higher rate than other types, but not for minutes."""


def with_load(swarm: Campaign, draw: Draw, **fields: Any) -> Campaign:
    """As `with_drawn_type`.  Most runs of a subject with a roster also have stable writes and quorum reads."""
    swarm = with_drawn_type(swarm, draw, **fields)
    can_vote = swarm.workloads[0].type in WORKLOADS and not why_no_roster(draw.subject)
    return _with_roster(swarm) if can_vote and draw.random("roster").random() < ROSTER_SHARE else swarm


def with_main_type(swarm: Campaign, draw: Draw) -> Campaign:
    """As `with_drawn_type`.  Most runs load a register if the subject has one, because each stale read of it shows."""
    registers = [name for name, workload in draw.subject.workloads.items() if workload.linearizable and workload.grows]
    loads_register = draw.random("main type").random() < REGISTER_SHARE
    return with_drawn_type(swarm, draw, among=registers if loads_register else ())


def with_drawn_type(swarm: Campaign, draw: Draw, *, among: Sequence[str] = (), **fields: Any) -> Campaign:
    """Give the swarm's workload these fields and a drawn type.  `value_bytes` holds only if a type can have it."""
    subject, random = draw.subject, draw.random("load")
    if not subject.types:
        return swarm
    workloads = subject.workloads
    wanted = replace(swarm.workloads[0], **fields)
    takes_long_strings = "long-strings" in subject.takes
    growing = [
        name for name, workload in workloads.items() if workload.grows and (takes_long_strings or workload.owned)
    ]
    if wanted.value_bytes and growing:
        name = random.choice(growing)
    else:
        name, wanted = random.choice(among or subject.types), replace(wanted, value_bytes=None)
    workload = workloads[name]
    spec = replace(as_type(wanted, name, workload, load_s=swarm.load_s), value_bytes=wanted.value_bytes)
    spec = replace(spec, rate=min(spec.rate, max(wanted.rate, RAISED_REQUESTS_MAX / swarm.load_s)))
    if workload.linearizable and workload.grows:  # on a single register, each write would hide the last one
        spec = replace(spec, objects=wanted.objects)
    return with_bearable_load(replace(swarm, workloads=(spec,), fit=replace(swarm.fit, keep_types=(name,))))


def _with_roster(swarm: Campaign) -> Campaign:
    """The faults may leave no quorum.  Such a run is no evidence for quorum safety, but it is not unknown."""
    return replace(
        swarm,
        cluster=replace(swarm.cluster, roster=True, nodes=max(swarm.cluster.nodes, VOTERS_MIN)),
        workloads=tuple(replace(spec, stable=0.5, quorum=0.5) for spec in swarm.workloads),
        checks=(*swarm.checks, CheckSpec(name="quorum", options={"stable_min": 0, "quorum_reads_min": 0})),
    )
