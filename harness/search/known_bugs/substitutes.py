"""Builds plans in which one kind of fault is replaced by another, at the same times and on the same nodes.

`find_cover` runs these plans when a bug is accepted, to learn which other faults show the same bug.  For example, if
the bug's plan partitions node 2 from the others, a *substitute* pauses node 2 at that time.

A substitute copies its settings from a *sample*: a fault that occurs in a plan of one of the subject's own campaigns.
So each substitute is a fault that the subject must tolerate.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from faults.descriptions import redescribed
from faults.grudges import groups
from faults.kinds import Fault
from faults.kinds.disk import Disk
from faults.kinds.kill import Kill
from faults.kinds.kind import LinksFault, NodesFault
from faults.kinds.restore import Restore
from faults.planned import At, PlannedFault
from harness.fit.fit import fault_kinds
from harness.plan.limits import MILLISECOND, SECOND
from harness.plan.plan import Plan
from harness.search.known_bugs.cover import without_kinds

SAMPLES_PER_KIND = 2
"""The maximum number of samples of one kind of fault, such as a short latency and a long one."""


class _Timing(NamedTuple):
    """How much sooner a substitute begins than the fault that it replaces, and how much longer it lasts."""

    sooner_ns: int
    longer_ns: int


TIMINGS = (_Timing(0, 0), _Timing(0, 3 * SECOND), _Timing(200 * MILLISECOND, 3 * SECOND))
"""Each sample is tried with each of these, because a kill acts at once, while a pause needs time to have an effect."""


def samples_by_kind(plans: Iterable[Plan]) -> dict[str, list[Fault]]:
    """Return a few faults with different settings for each kind of node fault or link fault in these plans."""
    samples: dict[str, list[Fault]] = {}
    for plan in plans:
        kinds_by_id = fault_kinds(plan)
        for planned in plan.faults:
            kinds, fault = kinds_by_id[planned.id], planned.fault
            if len(kinds) != 1 or not isinstance(fault, NodesFault | LinksFault):
                continue
            of_kind = samples.setdefault(kinds[0], [])
            if len(of_kind) < SAMPLES_PER_KIND and not any(_have_same_settings(fault, other) for other in of_kind):
                of_kind.append(fault)
    return samples


def _have_same_settings(fault: Fault, other: Fault) -> bool:
    """Return whether two faults differ at most in their nodes or links."""
    settings = [name for name in fault.__struct_fields__ if name not in ("nodes", "links")]
    return type(fault) is type(other) and all(getattr(fault, name) == getattr(other, name) for name in settings)


def substituted_plans(plan: Plan, kinds: Collection[str], samples: Sequence[Fault]) -> Iterator[Plan]:
    """Yield a plan for each sample and timing, in which the sample replaces all faults of the `kinds`."""
    kinds_by_id = fault_kinds(plan)
    replaced = [planned for planned in plan.faults if set(kinds_by_id[planned.id]).intersection(kinds)]
    unchanged = [planned for planned in plan.faults if planned not in replaced]
    # If a shrunk plan has a kill that damages the disk, a plain kill was not enough to show the bug.  A failure under a
    # fault that spares the disk would then be another bug.
    needs_disk_damage = any(isinstance(planned.fault, Kill) and _damages_disk(planned.fault) for planned in replaced)
    for sample in samples:
        if needs_disk_damage and not _damages_disk(sample):
            continue
        for timing in TIMINGS:
            try:
                substitutes = [_substitute(planned, sample, plan, timing) for planned in replaced]
            except ValueError:  # the sample cannot have these nodes or links
                break
            yield replace(plan, faults=(*unchanged, *substitutes), load_ns=plan.load_ns + timing.longer_ns)
        if needs_disk_damage and isinstance(sample, Disk):
            # Also try the disk fault on all writes before the kill, and keep the kill in a milder form.
            disk_faults = [_disk_fault_before(planned, sample, plan) for planned in replaced]
            milder = without_kinds(plan, kinds)
            yield replace(milder, faults=(*disk_faults, *milder.faults))


def _disk_fault_before(planned: PlannedFault, sample: Disk, plan: Plan) -> PlannedFault:
    """Return a disk fault on the nodes of `planned`, from the start of the run until `planned` begins."""
    until_ns = planned.start.at_ns if isinstance(planned.start, At) else plan.load_ns
    fault = replace(sample, nodes=_nodes_hit(planned))
    early = PlannedFault(id=f"before-{planned.id}", fault=fault, start=At(0), duration_ns=until_ns + 1, required=False)
    return redescribed(early, plan.roles)


def _damages_disk(fault: Fault) -> bool:
    return isinstance(fault, Disk | Restore) or (isinstance(fault, Kill) and fault.disk != "keep")


def _substitute(planned: PlannedFault, sample: Fault, plan: Plan, timing: _Timing) -> PlannedFault:
    """Return a fault with the settings of `sample` in the place of `planned`.  Raises ValueError if impossible."""
    hit = _nodes_hit(planned)
    if isinstance(sample, NodesFault):
        fault: Fault = replace(sample, nodes=hit)
    elif isinstance(planned.fault, LinksFault):
        fault = replace(sample, links=planned.fault.links)
    else:  # a link fault replaces a node fault, so it gets all links of those nodes
        spared = [node for node in range(plan.cluster.nodes) if node not in hit]
        fault = replace(sample, links=groups([*([node] for node in hit), spared]))
    start = planned.start
    if isinstance(start, At):
        start = At(max(0, start.at_ns - timing.sooner_ns))
    duration_ns = None if planned.duration_ns is None else planned.duration_ns + timing.longer_ns
    substitute = replace(planned, fault=fault, start=start, duration_ns=duration_ns, required=False)
    return redescribed(substitute, plan.roles)


def _nodes_hit(planned: PlannedFault) -> tuple[int, ...]:
    """Return the nodes that a fault hits.

    For a link fault, those are the nodes with the most faulty links, such as the minority of a partition.  If all its
    nodes have equally many, only the last one counts.
    """
    if not isinstance(planned.fault, LinksFault):
        return tuple(planned.fault.touches())
    links_per_node = Counter(node for link in planned.fault.links for node in link)
    most_links = max(links_per_node.values())
    nodes = sorted(node for node, links in links_per_node.items() if links == most_links)
    return tuple(nodes if len(nodes) < len(links_per_node) else nodes[-1:])
