"""Describes the backend `docker` for a subject with an adapter."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

from harness.backends.backend import Backend
from harness.backends.kind import BackendKind, Finding
from harness.backends.namespaces.kind import PROCESSES
from harness.backends.support import Support
from harness.plan.plan import Plan
from harness.subjects.subject import Subject
from harness.support.errors import BadInput

NEEDS_ROOT = "only root can connect containers to the switch; knhk and pytest use a runner container for that"


def _make(plan: Plan, subject: Subject, artifacts: Path | None) -> Backend:
    from harness.backends.containers.image import ImageContainers
    from harness.backends.containers.machines import ContainerMachines
    from harness.backends.namespaces.control import AdapterControl
    from harness.backends.namespaces.handlers import HANDLERS
    from harness.backends.namespaces.network import SwitchNetwork
    from harness.backends.real.backend import RealBackend
    from harness.backends.real.hosts import Hosts

    machines = ContainerMachines(plan, subject)
    containers = ImageContainers(machines)
    network = SwitchNetwork(machines, subject, containers.namespace)
    control = AdapterControl(machines, network, subject, containers.launch, machines.clock)
    return RealBackend(plan, Hosts(machines, network, control), subject, artifacts, handlers=HANDLERS)


def _support(plan: Plan, subject: Subject) -> Support:
    from harness.backends.containers.support import container_support

    return container_support(subject)


def _obstacles(plan: Plan, subject: Subject) -> list[str]:
    """Raises BadInput if an image is missing."""
    from harness.backends.docker.engine import problem_here
    from harness.backends.real.capabilities import subject_versions

    if problem := _setup_obstacle(subject):
        return [problem]
    for version in subject_versions(plan, subject):
        if not version.image:
            return [f"{version.name} names no image for containers"]
        if problem := problem_here((version.image,)):
            raise BadInput(version.source, "image", problem)
    return PROCESSES.obstacles(plan, subject)


def _setup_obstacle(subject: Subject) -> str | None:
    from harness.backends.containers.runner.engines import why_no_runner
    from harness.backends.docker.engine import problem_here

    if os.geteuid():
        return why_no_runner() or f"{subject.name}: {NEEDS_ROOT}"
    return PROCESSES.setup_obstacle(subject) or problem_here(())


def _examine() -> Iterator[Finding]:
    from harness.backends.containers.runner.doctor import examine

    return examine()


IMAGES = BackendKind(
    make=_make,
    support=_support,
    obstacles=_obstacles,
    setup_obstacle=_setup_obstacle,
    hosts=lambda subject: bool(subject.image or subject.compose),
    examine=_examine,
    ready={
        "docker with an adapter": ("Docker", "runner", "names"),
        "docker with a compose project": ("Docker", "runner", "names", "compose"),
    },
)
