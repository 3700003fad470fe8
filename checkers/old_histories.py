"""What the histories of earlier releases lack.

The reader of histories fills in what can be known.  But no upgrade can add a request that the harness did not
send.  So the checkers ask here what a run has asked of its nodes.  `plan` is that of the header.
"""

from __future__ import annotations

from typing import Any

REFERENCE_MESH = "knhk_mesh"
"""The name of that subject."""


def is_of_reference_mesh(plan: dict[str, Any], backend: str, capabilities: list[str]) -> bool:
    """Version 0.1.0 named no subject.  Only the reference mesh had a simulator or Byzantine nodes then."""
    has_byzantine_nodes = any(name.startswith("byzantine") for name in capabilities)
    return plan.get("format") == 1 and (backend == "sim" or has_byzantine_nodes)


def with_kernel(versions: dict[str, str]) -> dict[str, str]:
    """Before 0.7.0, only the description of the machine named the kernel."""
    if "machine" in versions and "kernel" not in versions:
        return {**versions, "kernel": versions["machine"].partition(",")[0]}
    return versions


def repeats_load(plan: dict[str, Any]) -> bool:
    """Whether the run has ended with each action of the load, and has waited for the answers until its deadline."""
    return _has_step(plan, "repeats_load")


def reads_new_writes(plan: dict[str, Any]) -> bool:
    """Whether the run has read all nodes until they showed the writes after the heal."""
    return _has_step(plan, "reads_new_writes")


def allows_any_exception(plan: dict[str, Any]) -> bool:
    """Whether the plan is from before 0.7.0, when an adapter could raise any exception in place of a refusal."""
    return plan.get("format") == 1 and "subject_keys" not in plan and not repeats_load(plan)


def _has_step(plan: dict[str, Any], switch: str) -> bool:
    """A plan of format 1 has a switch for each step of its recovery.  A script has no recovery."""
    recovery = plan.get("recovery")
    return recovery is not None and (plan.get("format", 1) > 1 or bool(recovery.get(switch)))
