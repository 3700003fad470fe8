"""Describes the backend `docker` for a compose project.  Modules that only real nodes need are imported when used."""

from __future__ import annotations

from pathlib import Path

from harness.backends.backend import Backend
from harness.backends.containers.image_kind import IMAGES
from harness.backends.namespaces.kind import PROCESSES
from harness.backends.support import Support, kind_named
from harness.plan.plan import Plan
from harness.subjects.compose.project import project_of
from harness.subjects.compose.refusals import refuse
from harness.subjects.subject import Subject

NEED_A_COMMAND = ("twins", "stranger", "upgrade", "join", "member")
"""These faults start a node in another way than the project says."""


def _make(plan: Plan, subject: Subject, artifacts: Path | None) -> Backend:
    from harness.backends.containers.compose.hosts import ComposeHosts
    from harness.backends.containers.compose.program import build_for
    from harness.backends.namespaces.handlers import HANDLERS
    from harness.backends.real.backend import RealBackend

    build_for(subject)
    return RealBackend(plan, ComposeHosts(plan, subject), subject, artifacts, handlers=HANDLERS)


def _support(plan: Plan, subject: Subject) -> Support:
    from harness.backends.containers.support import container_support

    return with_the_limits_of_compose(container_support(subject), subject)


def with_the_limits_of_compose(of_backend: Support, subject: Subject) -> Support:
    support = dict(of_backend)
    for capability in support:
        faults = f"{kind_named(capability)} faults"
        family = {capability, capability.partition("-")[0]}
        if not family.isdisjoint(NEED_A_COMMAND):
            support[capability] = f"{subject.name} is a compose project, and {faults} need an adapter's command(node)"
    return support


def _obstacles(plan: Plan, subject: Subject) -> list[str]:
    """Builds the images.  Raises BadInput for an image that cannot be had, and for a bind that cannot be copied."""
    from harness.backends.containers.compose.binds import bind_refusals
    from harness.backends.containers.compose.program import build_for, image_refusals

    if problem := IMAGES.setup_obstacle(subject):
        return [problem]
    project, source = project_of(subject), subject.compose_files[0].name
    refuse([*bind_refusals(project, source), *image_refusals(project, source)])
    build_for(subject)
    return PROCESSES.obstacles(plan, subject)


PROJECTS = IMAGES._replace(make=_make, support=_support, obstacles=_obstacles)
