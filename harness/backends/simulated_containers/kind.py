"""Describes the backend `sim` for a compose project, and for a server that may have an image.

The supervisor is imported only where it is used, because every command imports this module, on any system.
"""

from __future__ import annotations

import sys
from functools import partial
from hashlib import sha256
from pathlib import Path

from harness.backends.backend import Backend
from harness.backends.containers.compose.kind import with_the_limits_of_compose
from harness.backends.simulator.kind import simulator_obstacles
from harness.backends.simulator.lockstep.proxy import LockstepBackend
from harness.backends.simulator.lockstep.servers.kind import SERVERS
from harness.backends.support import Support
from harness.plan.plan import Plan
from harness.subjects.compose.project import project_of
from harness.subjects.compose.refusals import refuse, why_not_simulated
from harness.subjects.images.cache import Image, cache_directory, unpacked
from harness.subjects.images.directory import cache_errors
from harness.subjects.subject import Subject
from harness.support.output import say

NO_SANDBOX = (
    "the simulator is no sandbox: the programs in the images of {name} run with your rights on this machine's kernel, "
    "so run only images that you trust"
)
WARNED = "warned"


def _images_of_project(subject: Subject) -> dict[str, Image]:
    return {name: unpacked(name) for name in project_of(subject).images().values()}


def _make_project(plan: Plan, subject: Subject, artifacts: Path | None) -> Backend:
    from harness.backends.containers.compose.program import build_for
    from harness.backends.simulated_containers.project import ProjectMesh
    from harness.backends.simulated_containers.warm_start import WarmBackend, kept_start

    build_for(subject, archives=True)
    images = _images_of_project(subject)
    if plan.scheduling and plan.scheduling.starts_warm and (file := kept_start(plan, subject, images)):
        return WarmBackend(plan, subject, images, file)
    return LockstepBackend(plan, subject, partial(ProjectMesh, images), folders=[cache_directory()])


def _project_support(plan: Plan, subject: Subject) -> Support:
    support = {
        capability: reason and reason.replace("--backend local", "--backend docker")
        for capability, reason in SERVERS.support(plan, subject).items()
    }
    return with_the_limits_of_compose(support, subject)


def _containers_obstacle(subject: Subject) -> str | None:
    if reason := SERVERS.setup_obstacle(subject):
        return reason
    from harness.backends.simulator.lockstep.kernel.isolation import why_no_overlay

    if reason := why_no_overlay():
        return f"the images of {subject.name} need overlayfs, and without root Linux 6.6 or newer ({reason})"
    return None


def _project_setup_obstacle(subject: Subject) -> str | None:
    return _containers_obstacle(subject) or next(why_not_simulated(project_of(subject)), None)


def _project_obstacles(plan: Plan, subject: Subject) -> list[str]:
    """Builds and unpacks the images.  Raises BadInput and HostError."""
    from harness.backends.containers.compose.binds import bind_refusals
    from harness.backends.containers.compose.program import build_for, image_refusals

    project, source = project_of(subject), subject.compose_files[0].name
    refuse([*bind_refusals(project, source), *image_refusals(project, source, archives=True)])
    build_for(subject, archives=True)
    _warn_once(subject)
    _images_of_project(subject)
    return simulator_obstacles(plan, subject)


def _warn_once(subject: Subject) -> None:
    """Users expect a container to protect them.  The cache remembers the directories for which they were told."""
    mark = cache_directory() / WARNED / sha256(bytes(Path(subject.directory).resolve())).hexdigest()
    with cache_errors():
        if not mark.exists():
            say(NO_SANDBOX.format(name=subject.name), file=sys.stderr)
            mark.parent.mkdir(exist_ok=True)
            mark.touch()


def _runs_in_images(plan: Plan) -> bool:
    return plan.scheduling is not None and plan.scheduling.in_images


def _make_servers(plan: Plan, subject: Subject, artifacts: Path | None) -> Backend:
    if not _runs_in_images(plan):
        return SERVERS.make(plan, subject, artifacts)
    from harness.backends.simulated_containers.of_adapter import ImageMesh

    images = {name: unpacked(name) for name in _image_names(plan, subject)}
    return LockstepBackend(plan, subject, partial(ImageMesh, images), folders=[cache_directory()])


def _image_names(plan: Plan, subject: Subject) -> list[str]:
    return [subject.on_node(node).image for node in range(plan.cluster.nodes)]


def _server_obstacles(plan: Plan, subject: Subject) -> list[str]:
    obstacles = SERVERS.obstacles(plan, subject)
    if obstacles or not _runs_in_images(plan):
        return obstacles
    if not all(_image_names(plan, subject)):
        return [f"the plan runs in images, and {subject.name} names none"]
    if reason := _containers_obstacle(subject):
        return [reason]
    _warn_once(subject)
    return []


SERVERS_OR_IMAGES = SERVERS._replace(make=_make_servers, obstacles=_server_obstacles)
SIMULATED_PROJECTS = SERVERS._replace(
    make=_make_project, support=_project_support, obstacles=_project_obstacles, setup_obstacle=_project_setup_obstacle
)
