"""Runs unmodified servers from an image.  The switch, the clients, the disks and the faults are those of `local`."""

from __future__ import annotations

import asyncio
import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from pathlib import Path

from harness.backends.docker.engine import connect
from harness.backends.docker.leftovers import remove_leftovers
from harness.backends.docker.workshop import Workshop
from harness.backends.local.assertions import VARIABLE
from harness.backends.local.machines import LOG, LocalMachines
from harness.backends.namespaces.containers import Containers, Holder, copy_sleep, start_holder
from harness.backends.namespaces.network import host_of
from harness.backends.namespaces.programs import Launch
from harness.backends.real.configuration import DATA
from harness.plan.plan import Plan
from harness.subjects.subject import Subject
from harness.support import confined


class ImageMachines(LocalMachines):
    name = "docker"

    def __init__(self, plan: Plan, subject: Subject) -> None:
        super().__init__(plan, subject)
        self._workshop: Workshop | None = None
        self._sleep: list[str] = []
        self._holders: dict[int, Holder] = {}
        self._users: dict[str, Holder] = {}  # by image

    @asynccontextmanager
    async def starting(self) -> AsyncIterator[None]:
        async with super().starting():
            await asyncio.to_thread(remove_leftovers)
            self._workshop = Workshop(await asyncio.to_thread(connect))
            yield

    def _hold(self, instance: int) -> Holder:
        assert self._workshop is not None
        image, tools = self.subjects[instance].image, self.directory / "tools"
        self._sleep = self._sleep or copy_sleep(tools)
        self._users[image] = start_holder(self._workshop, image, host_of(self, instance).name, tools, self._sleep)
        return self._users[image]

    def namespace(self, instance: int) -> str:
        self._holders[instance] = self._hold(instance % self._cluster.nodes)
        return self._holders[instance].namespace

    def launch(self, instance: int, launch: Launch) -> Containers:
        assert self._workshop is not None
        host, home, image = host_of(self, instance), self.home(instance), self.subjects[instance].image
        owner = self._users.get(image) or self._hold(instance)  # an upgrade can change the user
        binds = {"/etc/hosts": home / "hosts", str(host.data): home / DATA, str(host.shared): host.shared}
        if assertions := launch.environment.get(VARIABLE):
            binds[assertions] = Path(assertions)
        for path in binds.values():
            _give(path, owner)
        launch = launch._replace(binds={target: str(path) for target, path in binds.items()})
        return Containers(self._workshop, image, self._holders[self.seat(instance)], launch, log=home / LOG)

    def _started(self) -> dict[int, Containers]:
        return {node: process for node, process in self.processes.copy().items() if isinstance(process, Containers)}

    def life(self, node: int) -> str:
        """A process id would not do: a container that has ended at once has the id 0 in each life."""
        return self._started()[node].id

    def containers(self) -> frozenset[str]:
        return frozenset(self._workshop.containers if self._workshop else ())

    def memory(self) -> dict[int, int]:
        started = self._started()
        return {node: size for node in self.members(started) if (size := started[node].resident_bytes())}

    def broken(self) -> str | None:
        return next((process.lost for process in self._started().values() if process.lost), None) or super().broken()

    async def remove(self, artifacts: Path | None) -> None:
        if self._workshop is None:
            return await super().remove(artifacts)
        self._workshop.close()
        try:
            await super().remove(artifacts)
        finally:
            if stays := await asyncio.to_thread(self._workshop.remove_all):
                self._unending = f"not removed: {stays[0]}; `knhk clean` tries again"


def _give(path: Path, owner: Holder) -> None:
    """Make the image's user the owner of all under `path`.  No link is followed, since a container can make links."""
    if owner.user == 0:  # such a program may have given its files to another user
        return
    os.chown(path, owner.user, owner.group)
    for entry in confined.entries(path) if path.is_dir() else ():
        with suppress(FileNotFoundError), confined.directory(path, entry.parent) as parent:
            os.chown(entry.name, owner.user, owner.group, dir_fd=parent, follow_symlinks=False)
