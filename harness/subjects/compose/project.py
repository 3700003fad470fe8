"""A compose project as plain data: which containers it has, and which of them are nodes."""

from __future__ import annotations

import os
from collections.abc import Iterable
from dataclasses import dataclass, field
from graphlib import TopologicalSorter
from typing import Any, NamedTuple, Protocol

from harness.plan.commands import Command

Spec = dict[str, Any]
"""A part of what `docker compose config --format json` prints.  Each `$` in its texts is doubled."""


class Container(NamedTuple):
    name: str
    """Such as "worker-2", or "redis" for a service with a single copy."""
    service: str
    copy: int
    """From 1."""
    role: str
    """It is "" for a job."""
    spec: Spec
    """The service's definition."""


class Step(NamedTuple):
    """A step of `pre_start`."""

    name: str
    """Such as "pre_start[0]"."""
    spec: Spec
    """The definition of its container, as that of a service.  It has an `image`, but lacks the service's volumes."""


@dataclass(frozen=True)
class ComposeProject:
    name: str
    config: Spec = field(repr=False)
    """All of the project.  It may hold passwords."""
    nodes: tuple[Container, ...] = field(repr=False)
    """The index is the node's number."""
    jobs: tuple[Container, ...] = field(repr=False)
    """They run once, at the start.  They have a network and names, but no number in a plan, and get no fault."""
    notes: tuple[str, ...] = field(default=(), repr=False)
    """What was guessed, and what else the user should know."""
    commands: tuple[Command, ...] = field(default=(), repr=False)
    """The test commands of the nodes, if these are the load."""

    def of_role(self, role: str) -> list[Container]:
        return [node for node in self.nodes if node.role == role]

    def image_of(self, container: Container) -> str:
        """A service that only has `build` gets the name that Compose gives its image."""
        return str(container.spec.get("image") or f"{self.name}-{container.service}")

    def image_of_service(self, service: str) -> str:
        return str(self.config["services"][service].get("image") or f"{self.name}-{service}")

    def steps_of(self, container: Container) -> list[Step]:
        """The first copy of a service runs the steps for all copies.  A privileged step could change this machine."""
        return [
            Step(f"pre_start[{index}]", self._spec_of_step(entry, container))
            for index, entry in enumerate(container.spec.get("pre_start", ()))
            if not entry.get("privileged") and (container.copy == 1 or entry.get("per_replica"))
        ]

    def _spec_of_step(self, entry: Spec, container: Container) -> Spec:
        """As in Compose 5.5, a step inherits only variables and mounts.  A secret is a mount if it is a file."""
        spec = {key: entry[key] for key in ("command", "user", "working_dir") if entry.get(key)}
        spec["image"] = entry.get("image") or self.image_of(container)
        spec["environment"] = container.spec.get("environment", {}) | entry.get("environment", {})
        for section in ("secrets", "configs"):
            uses = container.spec.get(section, ())
            spec[section] = [use for use in uses if "file" in self.config[section][use["source"]]]
        return spec

    def images(self) -> dict[str, str]:
        """Return the image of each service, and of each step that has another one, such as "api.pre_start[0]"."""
        images = {}
        for container in (*self.nodes, *self.jobs):
            images[container.service] = self.image_of(container)
            for step in self.steps_of(container):
                if step.spec["image"] != images[container.service]:
                    images[f"{container.service}.{step.name}"] = step.spec["image"]
        return images

    def in_build_order(self) -> list[Container]:
        """Return all containers, each after those that it depends on."""
        containers = (*self.nodes, *self.jobs)
        needs = {container.service: container.spec.get("depends_on", {}) for container in containers}
        services = list(TopologicalSorter(needs).static_order())
        return sorted(containers, key=lambda container: services.index(container.service))

    def has_disks(self, nodes: Iterable[Container]) -> bool:
        return all(map(self.own_volumes, nodes))

    def own_volumes(self, container: Container) -> list[Spec]:
        """Return the directories that this node writes and no other node mounts.  Only these can lose power."""
        others = [node for node in self.nodes if node.name != container.name]
        shared = {mount.get("source") for node in others for mount in node.spec.get("volumes", ())}
        shared.discard(None)  # each copy has its own anonymous volumes
        written = filter(_is_written_directory, container.spec.get("volumes", ()))
        return [mount for mount in written if mount.get("source") not in shared]


def _is_written_directory(mount: Spec) -> bool:
    if mount.get("read_only"):
        return False
    if mount["type"] == "bind":
        return not os.path.isfile(mount["source"])  # noqa: PTH113  (Path raises for a closed directory)
    return bool(mount["type"] == "volume")


class _Subject(Protocol):
    @property
    def compose_project(self) -> ComposeProject | None: ...


def project_of(subject: _Subject) -> ComposeProject:
    """Return the project of a subject whose file has `compose`."""
    assert subject.compose_project is not None
    return subject.compose_project
