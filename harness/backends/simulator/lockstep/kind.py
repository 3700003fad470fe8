"""Says where this machine cannot give virtual time to programs in any language.

The supervisor is imported only where it is used, because every command imports this module, on any system.
"""

from __future__ import annotations

from collections.abc import Iterator

from harness.backends.kind import Finding
from harness.backends.simulator.kind import simulator_obstacles
from harness.plan.plan import Plan
from harness.subjects.subject import Subject
from harness.support.system import local_backend

VIRTUAL_TIME = "virtual time"


def _why_impossible() -> str | None:
    from harness.backends.simulator.lockstep.kernel.probe import why_impossible

    return why_impossible()


def machine_obstacle(subject: Subject) -> str | None:
    if reason := _why_impossible():
        return f"{subject.name} cannot run in virtual time on this machine: {reason}"
    return None


def obstacles(plan: Plan, subject: Subject) -> list[str]:
    if reason := machine_obstacle(subject):
        return [reason]
    return simulator_obstacles(plan, subject)


def examine() -> Iterator[Finding]:
    if reason := _why_impossible():
        yield Finding(False, VIRTUAL_TIME, reason, f"for programs in any language, use {local_backend()}")
        return
    from harness.backends.simulator.lockstep.kernel.isolation import why_no_overlay, why_not_isolated

    seen = "for programs in any language"
    if problem := why_not_isolated():
        seen += f", but without namespaces ({problem}), so their process ids and paths differ between runs"
    elif problem := why_no_overlay():
        seen += f", but not for images, which need overlayfs ({problem})"
    yield Finding(True, VIRTUAL_TIME, seen)
