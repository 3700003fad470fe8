"""Puts another kind of fault in the place of one that a smallest schedule has, at its times and on its nodes.

The substitutes come from the subject's own plans.  So they are faults that the subject must tolerate.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Sequence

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

SAMPLES = 2
"""Of each kind, such as a short latency and a long one."""
TIMINGS = ((0, 0), (0, 3 * SECOND), (200 * MILLISECOND, 3 * SECOND))
"""How much sooner a substitute begins, and how much longer it lasts.  A kill acts at once, but a pause needs time."""


def samples_by_kind(plans: Iterable[Plan]) -> dict[str, list[Fault]]:
    """Return a few different faults of each kind that these plans have on nodes or links."""
    samples: dict[str, list[Fault]] = {}
    for plan in plans:
        kinds_of = fault_kinds(plan)
        for planned in plan.faults:
            kinds, fault = kinds_of[planned.id], planned.fault
            if len(kinds) != 1 or not isinstance(fault, NodesFault | LinksFault):
                continue
            known = samples.setdefault(kinds[0], [])
            if len(known) < SAMPLES and not any(_differ_only_in_targets(fault, other) for other in known):
                known.append(fault)
    return samples


def _differ_only_in_targets(fault: Fault, other: Fault) -> bool:
    settings = [name for name in fault.__struct_fields__ if name not in ("nodes", "links")]
    return type(fault) is type(other) and all(getattr(fault, name) == getattr(other, name) for name in settings)


def with_substitute(plan: Plan, kinds: Collection[str], samples: Sequence[Fault]) -> Iterator[Plan]:
    """Yield plans in which a fault like one of the `samples` stands for each fault of the `kinds`."""
    kinds_of = fault_kinds(plan)
    replaced = [planned for planned in plan.faults if set(kinds_of[planned.id]).intersection(kinds)]
    others = [planned for planned in plan.faults if planned not in replaced]
    # Shrinking has found that a plain kill is not enough.  So a failure under any other fault is another bug.
    needs_disk = any(isinstance(planned.fault, Kill) and _harms_disk(planned.fault) for planned in replaced)
    for sample in samples:
        if needs_disk and not _harms_disk(sample):
            continue
        for sooner_ns, longer_ns in TIMINGS:
            try:
                substitutes = [_substitute(planned, sample, plan, sooner_ns, longer_ns) for planned in replaced]
            except ValueError:  # the sample cannot have these nodes or links
                break
            yield replace(plan, faults=(*others, *substitutes), load_ns=plan.load_ns + longer_ns)
        if needs_disk and isinstance(sample, Disk):  # it harms the writes before the kill, which stays
            early = [_from_the_start(planned, sample, plan) for planned in replaced]
            milder = without_kinds(plan, kinds)
            yield replace(milder, faults=(*early, *milder.faults))


def _from_the_start(planned: PlannedFault, sample: Disk, plan: Plan) -> PlannedFault:
    until_ns = planned.start.at_ns if isinstance(planned.start, At) else plan.load_ns
    fault = replace(sample, nodes=_nodes_hit(planned))
    early = PlannedFault(id=f"before-{planned.id}", fault=fault, start=At(0), duration_ns=until_ns + 1, required=False)
    return redescribed(early, plan.roles)


def _harms_disk(fault: Fault) -> bool:
    return isinstance(fault, Disk | Restore) or (isinstance(fault, Kill) and fault.disk != "keep")


def _substitute(planned: PlannedFault, sample: Fault, plan: Plan, sooner_ns: int, longer_ns: int) -> PlannedFault:
    """Raises ValueError."""
    hit = _nodes_hit(planned)
    if isinstance(sample, NodesFault):
        fault: Fault = replace(sample, nodes=hit)
    elif isinstance(planned.fault, LinksFault):
        fault = replace(sample, links=planned.fault.links)
    else:
        spared = [node for node in range(plan.cluster.nodes) if node not in hit]
        fault = replace(sample, links=groups([*([node] for node in hit), spared]))
    start = At(max(0, planned.start.at_ns - sooner_ns)) if isinstance(planned.start, At) else planned.start
    duration_ns = None if planned.duration_ns is None else planned.duration_ns + longer_ns
    substitute = replace(planned, fault=fault, start=start, duration_ns=duration_ns, required=False)
    return redescribed(substitute, plan.roles)


def _nodes_hit(planned: PlannedFault) -> tuple[int, ...]:
    """Return the nodes of a fault.  Those of a fault on links are the ones that have the most of these links."""
    if not isinstance(planned.fault, LinksFault):
        return tuple(planned.fault.touches())
    links_of = Counter(node for link in planned.fault.links for node in link)
    most = max(links_of.values())
    nodes = sorted(node for node, links in links_of.items() if links == most)
    return tuple(nodes if len(nodes) < len(links_of) else nodes[-1:])
