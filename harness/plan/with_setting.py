"""Changes one setting of a plan, for the draw and for shrinking."""

from __future__ import annotations

from msgspec.structs import replace

from harness.plan.observation import observation_named
from harness.plan.plan import Plan
from harness.plan.settings import Setting


def with_setting(plan: Plan, setting: Setting) -> Plan:
    """Checkers, deadlines and real nodes read the cluster.  So it gets each setting for which it has a field."""
    by_path = {earlier.path: earlier for earlier in plan.settings} | {setting.path: setting}
    plan = replace(plan, settings=tuple(by_path.values()))
    cluster, limit = plan.cluster, setting.name.removesuffix("_max")
    if hasattr(cluster.limits, limit):
        return replace(plan, cluster=replace(cluster, limits=replace(cluster.limits, **{limit: setting.value})))
    if not hasattr(cluster, setting.name):
        return plan
    plan = replace(plan, cluster=replace(cluster, **{setting.name: setting.value}))
    if not plan.deadline.total_ns:  # an outline
        return plan
    return replace(plan, deadline=observation_named(plan.adapter).deadline(plan.cluster, plan.core, plan.operations))
