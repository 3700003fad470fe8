"""Names what held during a whole run, and is no step of its schedule: settings, the date, slow disks, a poor network.

The seed draws these, so the reader of a schedule does not know of them.  Shrinking makes them ordinary if the anomaly
stays.  A smallest schedule that still names one therefore needs it.
"""

from __future__ import annotations

from collections.abc import Collection

from checkers.words import clip, duration, nodes
from harness.backends.registry import has_virtual_time
from harness.backends.simulator.disk import SYNC_NS_MAX, sync_ns_max_of
from harness.plan.campaign import Between, Network
from harness.plan.network import poor_links
from harness.plan.plan import LATE_NS, Plan, PlannedCluster
from harness.plan.scheduling import CLOCK_STALL_NS_MAX, STALL_NS_MAX, Scheduling
from harness.plan.start_date import FIRST_DATE

LINKS_SHOWN = 3


def condition_lines(plan: Plan, backend: str, late_nodes: Collection[int] = ()) -> list[str]:
    """Return a line for each unusual condition of a run of `plan`.  The loops of `late_nodes` have woken late in it."""
    conditions: list[str] = []
    under_load: list[str] = []
    dated: list[str] = []
    if has_virtual_time(backend):  # real disks take their own time
        if plan.quick_disks_after_load:
            under_load += _slow_disks(plan)
        else:
            conditions += _slow_disks(plan)
        under_load += _stalls(plan)
        if plan.start_date != FIRST_DATE:
            dated.append(f"    with wall clocks that start on {plan.start_date}")
    if late_nodes:
        late = f"sometimes wakes up to {duration(LATE_NS / 1e9)} late, and takes what has come meanwhile in one turn"
        conditions.append(f"the event loop of {nodes(late_nodes)} {late}")
    load_lines = [f"    throughout the load: {text}" for text in under_load]
    if plan.warm_up_ns:
        load_lines.insert(0, "    after a warm-up, which waits until a first write has gone through the system")
    return [*_as_lines(conditions), *load_lines, *dated, *network_lines(plan)]


def network_lines(plan: Plan) -> list[str]:
    """Return the lines about the cluster and a poor network.  They are the same for each run of `plan`."""
    lines = [f"    with {setting.words}" for setting in plan.settings if not setting.is_usual]
    if plan.keeps_size and not plan.roles and plan.cluster.nodes % 3 != 1:
        lines.append(
            f"    with {plan.cluster.nodes} nodes, which is not 3f + 1; `nodes` in the subject file fixes the size"
        )
    return [*lines, *_as_lines(network_conditions(plan.cluster))]


def network_conditions(cluster: PlannedCluster) -> list[str]:
    """Return a text such as "300 ms latency on every link" for each poor setting of the network."""
    poor = poor_links(cluster) if cluster.nodes > 1 else []
    conditions = [_links(links, has_exceptions=bool(cluster.network.between)) for links in poor[:LINKS_SHOWN]]
    if len(poor) > LINKS_SHOWN:
        conditions[-1] += f"; and {len(poor) - LINKS_SHOWN} more like it"
    return conditions


def _as_lines(conditions: list[str]) -> list[str]:
    return [f"    throughout, also after the heal: {condition}" for condition in conditions]


def _stalls(plan: Plan) -> list[str]:
    scheduling = plan.scheduling or Scheduling()
    lines = []
    if percent := 100 * scheduling.stall_share:
        longest = duration(STALL_NS_MAX / 1e9)
        lines.append(f"{percent:g} % of a thread's system calls are delayed by up to {longest}")
    if percent := 100 * scheduling.clock_stall_share:
        longest = duration(CLOCK_STALL_NS_MAX / 1e9)
        lines.append(f"a thread that reads the clock is delayed by up to {longest}, in {percent:g} % of the cases")
    return lines


def _slow_disks(plan: Plan) -> list[str]:
    slow = [node for node in range(plan.cluster.nodes) if sync_ns_max_of(plan, node) > SYNC_NS_MAX]
    if not slow:
        return []
    return [f"a slow disk on {nodes(slow)}: a sync takes up to {duration(plan.cluster.disk_sync_ns_max / 1e9)}"]


def _links(links: Network | Between, *, has_exceptions: bool) -> str:
    effects = [f"{links.latency_ms:g} ms latency"]
    if links.jitter_ms:
        effects.append(f"{links.jitter_ms:g} ms jitter")
    if links.loss:
        effects.append(f"{links.loss * 100:g} % loss")
    if isinstance(links, Between):
        where = f"from {clip(links.source, 40)} to {clip(links.target, 40)}"
    elif has_exceptions:
        where = "on links without a setting of their own"
    else:
        where = "on every link"
    return f"{', '.join(effects)} {where}"
