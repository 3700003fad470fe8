"""Draws the runs of the bundled campaign `swarm-long`, which looks for bugs that take time to build up.

A *swarm* has a few seconds of short, random faults (its table `swarm.swarm`).  This module extends it in one of four
ways:

- minutes without faults come first, so that timers expire and periodic jobs run;
- thousands of requests come first, so that logs and tables grow;
- one kind of fault repeats hundreds of times, so that small leaks add up;
- hundreds of connection resets come first, for a subject with an adapter.

A sweep has time for only a few such runs.  So consecutive seeds cycle through the variants, instead of drawing one.
Where a constant is a tuple of amounts, the seed picks one of them, and a subject that does not run in our Python
process gets the smallest, because it costs much more.
"""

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
"""The time without faults.  Periodic jobs often run every minute, or every five minutes."""
CALM_REQUESTS = 300
"""The number of requests during that time."""
REQUEST_COUNTS = (2000, 2000, 4000)
"""The total number of requests in a run with many requests."""
REQUESTS_S = 40
"""The time without faults that is added to the start of a run with many requests."""
REPEAT_COUNTS = (150, 150, 300)
"""How often a repeated fault or connection reset occurs."""
REPEAT_EVERY_S = 0.4
REPEATABLE_KINDS: tuple[Kind, ...] = ("kill", "power-loss", "partition", "one-way", "pause")
WITHOUT_RESTART: tuple[Kind, ...] = ("slow", "pause", "partition")
"""The kinds of fault that let every process keep its memory."""
DIGEST_SAMPLES = 20
"""How often a run samples the nodes' state digests, however long it is."""


def draw_long_run(swarm: Campaign, draw: Draw) -> Campaign:
    """Return the swarm, extended by the variant that this seed selects."""
    variants = [_long_calm, _repeated_fault, _many_requests]
    has_connections = draw.subject.kind.has_adapter and _may_hit(RESET, draw)
    if has_connections and any(_may_hit(ROW_OF[kind], draw) for kind in WITHOUT_RESTART):
        variants.insert(0, _many_resets)
    return variants[draw.seed % len(variants)](swarm, draw)


def _long_calm(swarm: Campaign, draw: Draw) -> Campaign:
    """Put minutes without faults first.  The faults then meet expired timers and full tables."""
    subject = draw.subject
    # Fitting later scales all times by this factor.  Dividing cancels that, because periodic jobs follow the clock.
    factor = time_factor(swarm, subject.round_s or subject.kind.round_s)
    calm_s = _drawn_amount(CALM_S, draw) / factor
    return with_load(_after_calm(swarm, calm_s), draw, rate=CALM_REQUESTS / calm_s)


def _many_requests(swarm: Campaign, draw: Draw) -> Campaign:
    """Send thousands of requests.  Few are reads, because each read may return all that was written."""
    swarm = _after_calm(swarm, REQUESTS_S)
    return with_load(swarm, draw, rate=_drawn_amount(REQUEST_COUNTS, draw) / swarm.load_s, reads=0.1)


def _repeated_fault(swarm: Campaign, draw: Draw) -> Campaign:
    """Repeat one kind of fault hundreds of times, on one node at a time."""
    assert swarm.swarm is not None
    kinds = [kind for kind in REPEATABLE_KINDS if _may_hit(ROW_OF[kind], draw)]
    kind = draw.random("repeated fault").choice(kinds or REPEATABLE_KINDS)
    half_s = REPEAT_EVERY_S / 2
    faults = replace(swarm.swarm, kinds=(kind,), targets=("one",), gap_s=half_s, length_s=half_s, overlap=1)
    swarm = _lengthened(replace(swarm, swarm=faults), _drawn_amount(REPEAT_COUNTS, draw) * REPEAT_EVERY_S)
    return with_load(swarm, draw, rate=5)


def _many_resets(swarm: Campaign, draw: Draw) -> Campaign:
    """Put hundreds of connection resets first.  No restart follows, because it would free what they leaked."""
    assert swarm.swarm is not None
    times = _drawn_amount(REPEAT_COUNTS, draw)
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


def _may_hit(capability: Capability, draw: Draw) -> bool:
    """Return whether the subject may get this fault, and has a role that allows it."""
    roles = draw.subject.layout
    return draw.subject.may_get(capability.name) and (not roles or bool(targets_of(capability, roles, size_of(roles))))


def _drawn_amount(amounts: tuple[int, ...], draw: Draw) -> int:
    return draw.random("length").choice(amounts) if draw.is_cheap else min(amounts)


def _after_calm(swarm: Campaign, calm_s: float) -> Campaign:
    """Return the swarm with `calm_s` more load, and with its first short fault at that time."""
    assert swarm.swarm is not None
    return _lengthened(replace(swarm, swarm=replace(swarm.swarm, start_s=calm_s)), calm_s)


def _lengthened(swarm: Campaign, extra_s: float) -> Campaign:
    load_s = swarm.load_s + extra_s
    return replace(
        swarm, load=replace(swarm.load, duration_s=load_s, digest_interval_ms=1000 * load_s / DIGEST_SAMPLES)
    )
