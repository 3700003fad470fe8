"""Upgrades the plans of format 1, which releases up to 0.8.0 have stored.

Such a plan has a *switch* for each correction of the harness that came before it was made.  A plan without a switch
once ran without that correction.  Now each plan runs with all of them, so the upgrade drops the switches.  It notes in
`corrections` what may therefore differ from the stored run.  The model of ext4 was corrected for all of these plans.
"""

from __future__ import annotations

from typing import Any

from harness.plan.plan import PLAN_FORMAT

OLD_FORMAT = 1
_SWITCHES = {
    "machines": (
        "corrections_0_4", "executor_threads", "flush_setup", "must_write", "own_clocks", "own_macs", "seeded_tls",
        "silent_power_loss", "slow_syncs", "strict_disks", "strict_sockets",
    ),
    "recovery": ("awaits_writes", "each_write", "reads_new_writes", "repeats_load"),
    "scheduling": ("fixed_paths", "merges_go_waits", "rests_idle_loops"),
    "cluster": ("probe_sample",),
}  # fmt: skip
"""By the table of the plan that has them."""
_TOP_SWITCHES = ("drawn_listings", "spares_only_native_files", "varied_polls")


def upgraded_plan(stored: Any) -> Any:
    """Return a copy of a stored plan's tables in today's format.  Anything but an old plan is returned as it is."""
    if not isinstance(stored, dict) or stored.get("format", OLD_FORMAT) != OLD_FORMAT:
        return stored
    plan = _without(stored, _TOP_SWITCHES)
    for name, switches in _SWITCHES.items():
        if isinstance(plan.get(name), dict):
            plan[name] = _without(plan[name], switches)
    plan["format"] = PLAN_FORMAT
    plan["corrections"] = ["disks"] if _has_all_switches(stored) else ["all"]
    return plan


def _has_all_switches(plan: dict[str, Any]) -> bool:
    """The releases 0.7.0 and 0.8.0 set all.  `must_write` was off in any plan whose power losses spare the disks."""
    found = [plan.get("drawn_listings")]
    for name, switches in _SWITCHES.items():
        table = plan.get(name)
        if isinstance(table, dict):
            found += [table.get(switch) for switch in switches if switch != "must_write"]
    if plan.get("log_groups"):
        found.append(plan.get("varied_polls"))
    return all(found)


def _without(table: dict[str, Any], keys: tuple[str, ...]) -> dict[str, Any]:
    return {key: value for key, value in table.items() if key not in keys}
