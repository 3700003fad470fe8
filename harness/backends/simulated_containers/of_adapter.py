"""An adapter's server in its `image`.  As on real nodes, each start has a new container, and only the disk stays."""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping
from functools import partial
from pathlib import Path
from typing import Any

from checkers.service.crashes import FILES_LOST
from harness.backends.containers.lost_files import IDLE_NS, loss
from harness.backends.dns.settings import RESOLV_CONF
from harness.backends.outside_disk import written_since
from harness.backends.simulated_containers.definition import Definition
from harness.backends.simulated_containers.files import Files, Mount
from harness.backends.simulated_containers.running import NoSuchProgram, Running
from harness.backends.simulator.disk import Lost
from harness.backends.simulator.host import Host, MakeNode
from harness.backends.simulator.lockstep.environment import environment_for
from harness.backends.simulator.lockstep.kernel.spawn import UMASK
from harness.backends.simulator.lockstep.servers.host import ServerHost, ServerMesh, TwinHost
from harness.backends.simulator.lockstep.servers.program import NodeProgram
from harness.backends.simulator.lockstep.servers.server import Server
from harness.backends.simulator.lockstep.servers.wall_start import WallStart
from harness.plan.plan import Plan
from harness.subjects.adapter.adapter import Host as Place
from harness.subjects.images.cache import Image
from harness.subjects.subject import Subject
from harness.support.errors import NotReady


class ServerInImage(Server):
    """All its commands run in one container."""

    def __init__(self, make_container: Callable[[], Running], *arguments: Any, **keywords: Any) -> None:
        super().__init__(*arguments, **keywords)
        self._make_container = make_container
        self._running: Running | None = None

    def _make_program(self, command: list[str], on_exit: Callable[[str], None]) -> NodeProgram:
        if self._running is None:
            self._running = self._make_container()
        try:
            return self._running.launch(command, on_exit)
        except NoSuchProgram as error:
            raise NotReady(f"on {self._machine.place.name}, {error}") from None

    def _end_programs(self) -> None:
        super()._end_programs()
        running, self._running = self._running, None
        if running is not None:
            running.close()


class ImageHost(ServerHost):
    _mesh: ImageMesh

    def __init__(self, mesh: ImageMesh, place: Place, make_node: MakeNode, **machine: Any) -> None:
        super().__init__(mesh, place, make_node, **machine)
        self._another = partial(ImageTwin, mesh, place, make_node)
        self._image = mesh.images[self._subject.image]
        self._files = Files(self._place.data.parent, self._image.root)

    def _make_folders(self) -> None:
        """The image has them."""

    def _server_of(self, steps: list[list[str]], commands: list[list[str]], variables: dict[str, str]) -> Server:
        self._tell_of_lost_files()
        self._files.wipe()
        return ServerInImage(
            partial(self._make_container, variables),
            self._machine,
            steps=steps,
            commands=commands,
            environment={},
            ids=None,
            on_end=self._ended,
        )

    def _make_container(self, variables: Mapping[str, str]) -> Running:
        place = self._place
        spec = {
            "init": True,  # the first process of a container would ignore SIGTERM
            "working_dir": str(place.data),
            "environment": {name: value.replace("$", "$$") for name, value in variables.items()},
        }
        mounts = [
            Mount("/etc/hosts", self._mesh.directory / "hosts", read_only=True),
            Mount(str(place.shared), place.shared),
            Mount(str(place.data), place.data),
        ]
        if self.dns is not None:
            mounts.append(Mount(str(RESOLV_CONF), self._mesh.directory / RESOLV_CONF.name, read_only=True))
        definition = Definition(spec, self._image.config, place.name)
        return Running(self._machine, definition, self._files, mounts, environment_for(self._mesh.plan.scheduling))

    def _tell_of_lost_files(self) -> None:
        """The real times of the files would differ between runs.  So it only counts whether the disk has any file."""
        outside = dict.fromkeys(sorted(written_since(0, {"/": self._files.layer})), 2 * IDLE_NS)
        on_disk = dict.fromkeys(written_since(0, {"/": self._place.data}), 2 * IDLE_NS)
        if lost := loss(outside, on_disk):
            self.tell(FILES_LOST, lost)

    def kill(self, fate: str, *, spares_disk: bool = False) -> Lost:
        lost = super().kill(fate, spares_disk=spares_disk)
        if fate == "wipe":
            self._files.wipe()
        return lost


class ImageTwin(TwinHost, ImageHost):
    pass


class ImageMesh(ServerMesh):
    """`images` has that of each role, by its name."""

    def __init__(self, images: Mapping[str, Image], plan: Plan, subject: Subject, directory: Path) -> None:
        os.umask(UMASK)
        super().__init__(plan, subject, directory)
        self.images = images
        self.wall_start = WallStart(subject, images.values())

    def make_host(self, number: int, make_node: MakeNode, **machine: Any) -> Host:
        self.prepare(number)
        return ImageHost(self, self.places[number], make_node, **machine)
