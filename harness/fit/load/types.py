"""Moves a workload of a bundled campaign to another data type.

A campaign may load a set, while the subject has only a lock or a queue.  Changing the name of the type is not enough,
because each type needs its own number of objects, rate and mix of actions to expose bugs.  `as_type` sets these.  Its
callers are `Fitting`, which replaces the types that a subject lacks, and the steps that choose types themselves.

The rules depend on these properties of the new type's `Workload`:

    owned        each key is written by only one node, its owner
    turn         a client takes the object and gives it back, as with a lock
    sessions     the checker judges what each client sees over time
    nameless     a request names no object, as a transaction names its own keys
    drains       the final reads empty the object, as with a queue
    background   a write is only accepted, and a worker carries it out later
"""

from __future__ import annotations

from msgspec.structs import replace

from harness.plan.campaign import Campaign, WorkloadSpec
from harness.plan.custom import workload_named
from harness.plan.workloads import WORKLOADS
from harness.plan.workloads.workload import Workload

REMOVES_SHARE = 0.3
"""The largest share of removes that a workload gains if its new type has removes."""
LARGE_REGISTERS = 24
"""How many registers replace a set of large values.  They are few, because each must be read within the deadline."""
LARGE_REGISTER_BYTES = 8000
LARGE_KEY_BYTES = 16_000
"""The size of a large value on an owned key.  A few keys of one owner then fill the largest datagram."""
KEYS_PER_NODE = 12
"""The number of owned keys.  With this many, some are not overwritten after a fault, so a loss stays visible."""
LOCK_RATE = 60.0
"""The lowest rate for a lock, which gets one client per node.  Many slow clients would each hold it too long."""
SESSION_KEYS = 6
SESSION_RATE = 60.0
SESSION_READS = 0.7
"""The share of reads for a type with sessions.

To see an anomaly, a client must read an effect, and then its cause under another key, while the cause is still in
flight.  So each node has one busy client that mostly reads.
"""
TRANSACTION_READS = 0.5
"""The share of reads within transactions.  A fractured read needs two writes as much as it needs two reads."""
SESSION_OPERATIONS = 1000
"""In a long campaign, the rate for sessions is raised only up to this total of operations."""
BACKGROUND_OPERATIONS = 150
"""The most operations on types with background jobs.  A worker may do one job a second, and the run waits for all."""
BACKGROUND_RATE = 20.0
BACKGROUND_READS = 0.2
"""The largest share of reads for such a type."""


def as_type(spec: WorkloadSpec, name: str, workload: Workload, *, load_s: float) -> WorkloadSpec:
    """Return `spec` adapted to the type `name`, which `workload` describes.  `load_s` is the length of the load."""
    if spec.value_bytes and (workload.linearizable or workload.sessions):
        spec = replace(spec, objects=LARGE_REGISTERS, value_bytes=max(spec.value_bytes, LARGE_REGISTER_BYTES))
    elif name not in WORKLOADS:  # the reference mesh's own types keep the campaign's number of objects
        spec = replace(spec, objects=_object_count(workload))
    if spec.value_bytes and workload.owned:
        spec = replace(spec, value_bytes=max(spec.value_bytes, LARGE_KEY_BYTES))
    if workload.turn:
        spec = replace(spec, clients=None, rate=max(spec.rate, LOCK_RATE))
    is_light = spec.rate <= SESSION_RATE and not (spec.closed or spec.value_bytes)
    if workload.sessions and is_light:  # a heavy load is the purpose of its campaign, so it stays
        rate = max(spec.rate, min(SESSION_RATE, SESSION_OPERATIONS / load_s))
        reads = TRANSACTION_READS if workload.nameless else SESSION_READS
        spec = replace(spec, clients=None, rate=rate, reads=max(spec.reads, reads))
    if workload.background:
        rate = min(spec.rate, BACKGROUND_RATE)
        only_reads = spec.reads == 1
        spec = replace(spec, rate=rate, reads=spec.reads if only_reads else min(spec.reads, BACKGROUND_READS))
    removes = 0.0
    if workload.removes:
        removes = spec.removes or min(REMOVES_SHARE, (1 - spec.reads) / 2)
    return replace(spec, type=name, removes=removes, keys=spec.keys if workload.draws_keys else None)


def with_capped_background_load(campaign: Campaign) -> Campaign:
    """Return the campaign with at most BACKGROUND_OPERATIONS operations on all types with background jobs."""
    background = [spec for spec in campaign.workloads if workload_named(spec.type).background]
    operations = sum(spec.rate for spec in background) * (campaign.load_s - campaign.load.quiet_s)
    if operations <= BACKGROUND_OPERATIONS:
        return campaign
    share = BACKGROUND_OPERATIONS / operations
    slower = (replace(spec, rate=spec.rate * share) if spec in background else spec for spec in campaign.workloads)
    return replace(campaign, workloads=tuple(slower))


def _object_count(workload: Workload) -> int:
    """Return how many objects a workload of this type gets."""
    if workload.owned:
        return KEYS_PER_NODE
    if workload.drains:
        # Two queues.  Clients never dequeue from the second, so no timed-out dequeue can explain a loss in it.
        return 2
    if workload.sessions and not workload.nameless:  # a transaction names its own keys
        return SESSION_KEYS
    return 1
