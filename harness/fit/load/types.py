"""Puts the load of a bundled campaign on another type of object."""

from __future__ import annotations

from msgspec.structs import replace

from harness.plan.campaign import Campaign, WorkloadSpec
from harness.plan.custom import workload_named
from harness.plan.workloads import WORKLOADS
from harness.plan.workloads.workload import Workload

REMOVES = 0.3
"""The share of removes if a type with removes stands in for a type without."""
LARGE_REGISTERS, LARGE_REGISTER_BYTES = 24, 8000
"""These stand in for a set of large values.  They are few, because each is read within the deadline."""
LARGE_KEY_BYTES = 16_000
"""If owned keys stand in for a set of large values.  A few of an owner's keys then fill the largest datagram."""
KEYS_PER_NODE = 12
"""If owned keys stand in for a type.  Some of so many are not written again after a fault, which would hide a loss."""
TURNS_RATE = 60.0
"""If a lock stands in for a type, each node has one client.  Many slow ones would each hold it for most of the run."""
SESSION_KEYS, SESSION_RATE, SESSION_READS = 6, 60.0, 0.7
"""If a type with sessions stands in.  A client must read an effect, and then its cause under another key, while the
cause is still on its way.  So each node has one busy client that mostly reads.  Slow clients would see little."""
STEP_READS = 0.5
"""The share of reads among the steps of transactions.  A fractured read needs two writes as much as two reads."""
SESSION_OPERATIONS = 1000
"""A long campaign gets no more operations than these, unless it was written with more."""
BACKGROUND_RATE, BACKGROUND_OPERATIONS, BACKGROUND_READS = 20.0, 150, 0.2
"""The limits if workers do the writes later.  A worker may do one job a second, and the run must wait for them all."""


def as_type(spec: WorkloadSpec, name: str, workload: Workload, *, load_s: float) -> WorkloadSpec:
    """Return the load of `spec` for the type `name`, which `workload` describes.  The load lasts `load_s`."""
    if spec.value_bytes and (workload.linearizable or workload.sessions):
        spec = replace(spec, objects=LARGE_REGISTERS, value_bytes=max(spec.value_bytes, LARGE_REGISTER_BYTES))
    elif name not in WORKLOADS:
        spec = replace(spec, objects=_objects(workload))
    if spec.value_bytes and workload.owned:
        spec = replace(spec, value_bytes=max(spec.value_bytes, LARGE_KEY_BYTES))
    if workload.turn:
        spec = replace(spec, clients=None, rate=max(spec.rate, TURNS_RATE))
    is_light = spec.rate <= SESSION_RATE and not (spec.closed or spec.value_bytes)  # a heavy load is a campaign's point
    if workload.sessions and is_light:
        rate = max(spec.rate, min(SESSION_RATE, SESSION_OPERATIONS / load_s))
        reads = STEP_READS if workload.nameless else SESSION_READS
        spec = replace(spec, clients=None, rate=rate, reads=max(spec.reads, reads))
    if workload.background:
        rate = min(spec.rate, BACKGROUND_RATE)
        only_reads = spec.reads == 1
        spec = replace(spec, rate=rate, reads=spec.reads if only_reads else min(spec.reads, BACKGROUND_READS))
    removes = 0.0
    if workload.removes:
        removes = spec.removes or min(REMOVES, (1 - spec.reads) / 2)
    return replace(spec, type=name, removes=removes, keys=spec.keys if workload.draws_keys else None)


def with_bearable_load(campaign: Campaign) -> Campaign:
    """Let the workloads whose writes are done in the background share BACKGROUND_OPERATIONS."""
    background = [spec for spec in campaign.workloads if workload_named(spec.type).background]
    operations = sum(spec.rate for spec in background) * (campaign.load_s - campaign.load.quiet_s)
    if operations <= BACKGROUND_OPERATIONS:
        return campaign
    share = BACKGROUND_OPERATIONS / operations
    slower = (replace(spec, rate=spec.rate * share) if spec in background else spec for spec in campaign.workloads)
    return replace(campaign, workloads=tuple(slower))


def _objects(workload: Workload) -> int:
    if workload.owned:
        return KEYS_PER_NODE
    if workload.drains:
        return 2  # the load takes nothing out of the second, so no timeout can excuse a loss there
    if workload.sessions and not workload.nameless:  # a transaction names its own keys
        return SESSION_KEYS
    return 1
