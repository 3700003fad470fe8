"""Draws long runs.  A sweep has time for only a few, so their shapes take turns from seed to seed."""

from __future__ import annotations

from msgspec.structs import replace

from faults.capability import Capability
from faults.kinds.reset import MOMENTS, RESET, ResetSpec
from faults.roles import size_of, targets_of
from faults.swarm import ROW_OF, Kind
from harness.fit.cluster.pace import time_factor
from harness.fit.draws.draw import Draw
from harness.fit.draws.load import with_load
from harness.plan.campaign import Campaign

SWARM = "swarm-long"
CALM_S = (125, 125, 310)
"""Periodic work often comes each minute, or each five.  These times do not follow the subject's round."""
CALM_REQUESTS = 300
REQUESTS, REQUESTS_S = (2000, 2000, 4000), 40
REPEATS, REPEAT_EVERY_S = (150, 150, 300), 0.4
REPEATED: tuple[Kind, ...] = ("kill", "power-loss", "partition", "one-way", "pause")
WITHOUT_RESTART: tuple[Kind, ...] = ("slow", "pause", "partition")
DIGESTS = 20


def long(swarm: Campaign, draw: Draw) -> Campaign:
    shapes = [_long_calm, _one_fault_again, _many_requests]
    has_connections = draw.subject.kind.has_adapter and _may_hit(RESET, draw)
    if has_connections and any(_may_hit(ROW_OF[kind], draw) for kind in WITHOUT_RESTART):
        shapes.insert(0, _many_resets)
    return shapes[draw.seed % len(shapes)](swarm, draw)


def _long_calm(swarm: Campaign, draw: Draw) -> Campaign:
    """The faults come last, when timers have run out and tables are full."""
    subject = draw.subject
    calm_s = _drawn_amount(CALM_S, draw) / time_factor(swarm, subject.round_s or subject.kind.round_s)
    return with_load(_after_calm(swarm, calm_s), draw, rate=CALM_REQUESTS / calm_s)


def _many_requests(swarm: Campaign, draw: Draw) -> Campaign:
    """Reads are few, because each may return all that was written."""
    swarm = _after_calm(swarm, REQUESTS_S)
    return with_load(swarm, draw, rate=_drawn_amount(REQUESTS, draw) / swarm.load_s, reads=0.1)


def _one_fault_again(swarm: Campaign, draw: Draw) -> Campaign:
    assert swarm.swarm is not None
    kinds = [kind for kind in REPEATED if _may_hit(ROW_OF[kind], draw)]
    kind = draw.random("repeated fault").choice(kinds or REPEATED)
    half_s = REPEAT_EVERY_S / 2
    faults = replace(swarm.swarm, kinds=(kind,), targets=("one",), gap_s=half_s, length_s=half_s, overlap=1)
    swarm = _longer(replace(swarm, swarm=faults), _drawn_amount(REPEATS, draw) * REPEAT_EVERY_S)
    return with_load(swarm, draw, rate=5)


def _many_resets(swarm: Campaign, draw: Draw) -> Campaign:
    """No restart follows, because it would give back what the resets have leaked."""
    assert swarm.swarm is not None
    times = _drawn_amount(REPEATS, draw)
    resets = ResetSpec(
        at=draw.random("repeated fault").choice(MOMENTS),
        start_s=swarm.swarm.start_s,
        duration_s=REPEAT_EVERY_S / 4,
        every_s=REPEAT_EVERY_S / 2,
        times=times,
        required=False,
    )
    swarm = replace(swarm, faults=(resets,), swarm=replace(swarm.swarm, kinds=WITHOUT_RESTART))
    return with_load(_after_calm(swarm, resets.last_end_s), draw, rate=20)


def _may_hit(row: Capability, draw: Draw) -> bool:
    roles = draw.subject.layout
    return draw.subject.may_get(row.name) and (not roles or bool(targets_of(row, roles, size_of(roles))))


def _drawn_amount(amounts: tuple[int, ...], draw: Draw) -> int:
    return draw.random("length").choice(amounts) if draw.is_cheap else min(amounts)


def _after_calm(swarm: Campaign, calm_s: float) -> Campaign:
    assert swarm.swarm is not None
    return _longer(replace(swarm, swarm=replace(swarm.swarm, start_s=calm_s)), calm_s)


def _longer(swarm: Campaign, more_s: float) -> Campaign:
    load_s = swarm.load_s + more_s
    return replace(swarm, load=replace(swarm.load, duration_s=load_s, digest_interval_ms=1000 * load_s / DIGESTS))
