"""Says where this machine cannot give virtual time to programs in any language.

The supervisor is imported only where it is used, because every command imports this module, on any system.
"""

from __future__ import annotations

from collections.abc import Iterator

from harness.backends.kind import Finding
from harness.backends.simulator.kind import simulator_obstacles
from harness.plan.plan import Plan
from harness.subjects.subject import Subject
from harness.support.container_limits import container_remedy, limit_on_mounts, limit_on_virtual_time
from harness.support.system import local_backend

VIRTUAL_TIME, SIM_SERVERS = "virtual time", "sim servers"


def _why_impossible() -> str | None:
    from harness.backends.simulator.lockstep.kernel.probe import why_impossible

    return why_impossible()


def machine_obstacle(subject: Subject) -> str | None:
    if reason := _why_impossible():
        if limit_on_virtual_time():
            reason += f"; {container_remedy()}"
        return f"{subject.name} cannot run in virtual time on this machine: {reason}"
    return None


def obstacles(plan: Plan, subject: Subject) -> list[str]:
    if reason := machine_obstacle(subject):
        return [reason]
    return simulator_obstacles(plan, subject)


def examine() -> Iterator[Finding]:
    if reason := _why_impossible():
        if limit_on_virtual_time():
            remedy = container_remedy()
        else:
            remedy = f"for programs in any language, use {local_backend()}"
        yield Finding(False, VIRTUAL_TIME, reason, remedy)
        return
    from harness.backends.simulator.lockstep.kernel.isolation import why_no_overlay, why_not_isolated

    seen = "for programs in any language"
    if problem := why_not_isolated():
        seen += f", but without namespaces ({problem}), so their process ids and paths differ between runs"
    elif problem := why_no_overlay():
        seen += f", but not for images, which need overlayfs ({problem})"
    yield Finding(True, VIRTUAL_TIME, seen)
    yield namespaces_for_servers()


def namespaces_for_servers() -> Finding:
    """A Maelstrom program can do without namespaces in virtual time, but a server cannot."""
    from harness.backends.simulator.lockstep.kernel.isolation import why_not_isolated

    problem = why_not_isolated()
    if problem is None:
        return Finding(True, SIM_SERVERS, "get their own namespaces and /proc")
    if limit := limit_on_mounts():
        return Finding(False, SIM_SERVERS, limit, container_remedy())
    return Finding(False, SIM_SERVERS, problem)
