"""Makes the containers of an adapter with an `image`: one for each of its commands, and new ones at each start."""

from __future__ import annotations

import os
import secrets
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

from docker.types import Mount

from checkers.service.crashes import FILES_LOST
from harness.backends.containers.image_user import User, user_of
from harness.backends.containers.lost_files import loss, writable_places, written_in_engine
from harness.backends.containers.machines import ContainerMachines, Holder
from harness.backends.containers.process import NodeContainers
from harness.backends.dns.settings import RESOLV_CONF
from harness.backends.docker.engine import engine_errors
from harness.backends.docker.leftovers import runner_name
from harness.backends.local.assertions import VARIABLE
from harness.backends.local.machines import LOG
from harness.backends.namespaces.network import host_of
from harness.backends.namespaces.programs import Launch
from harness.backends.outside_disk import Written, written_since
from harness.backends.real.configuration import DATA
from harness.backends.supervision.exits import OnRestart
from harness.support import confined


class _Life(NamedTuple):
    """One start of an instance.  `places` has the directories that end with each of its containers."""

    process: NodeContainers
    began_ns: int
    places: Sequence[dict[str, Path]]


class ImageContainers:
    """Methods block, and raise HostError."""

    def __init__(self, machines: ContainerMachines) -> None:
        self._machines = machines
        self._holders: dict[int, Holder] = {}
        self._volumes: dict[int, str] = {}
        self._users: dict[str, User] = {}  # by image, because an upgrade can change the user
        self._lives: dict[int, _Life] = {}

    def namespace(self, instance: int) -> str:
        """Make the instance's network and its disk.  The disk must exist before the adapter's files are written."""
        name = host_of(self._machines, instance % self._machines.plan.cluster.nodes).name
        self._holders[instance] = self._machines.hold(name, hostname=name)
        self._volume(instance)
        return self._holders[instance].namespace

    def _volume(self, instance: int) -> str:
        if instance not in self._volumes:
            data = self._machines.home(instance) / DATA
            self._volumes[instance] = self._machines.add_volume(data, of=instance)
            _make_private(data)
        return self._volumes[instance]

    def launch(self, instance: int, launch: Launch, on_restart: OnRestart) -> NodeContainers:
        former = self._lives.pop(instance, None)
        was_wiped = instance in self._machines.wiped
        self._machines.wiped.discard(instance)
        if former is None:
            return self._start(instance, launch, on_restart)
        on_disk = written_since(former.began_ns, {"/": self._machines.home(instance) / DATA})
        with ThreadPoolExecutor() as pool:  # each call of the engine takes a while
            retiring = pool.submit(self._retire, former, was_wiped=was_wiped)
            process = self._start(instance, launch, on_restart)
        # The node may crash at once for want of these files.  That is seen only after we return, so our event is first.
        if lost := loss(retiring.result(), on_disk):
            self._machines.tell(instance, FILES_LOST, lost)
        return process

    def _retire(self, former: _Life, *, was_wiped: bool) -> Written:
        """Remove the containers, and return the files that end with them.  A wipe would have taken those anyway."""
        outside = {} if was_wiped else written_in_engine(self._machines.workshop, former.began_ns, former.places)
        for container in former.process.containers:
            container.remove()
        return outside

    def _start(self, instance: int, launch: Launch, on_restart: OnRestart) -> NodeContainers:
        machines, began_ns = self._machines, time.time_ns()
        host, home, image = host_of(machines, instance), machines.home(instance), machines.subjects[instance].image
        binds = {"/etc/hosts": home / "hosts", str(host.shared): host.shared}
        if machines.dns is not None:
            binds[str(RESOLV_CONF)] = machines.directory / RESOLV_CONF.name
        if assertions := launch.environment.get(VARIABLE):
            binds[assertions] = Path(assertions)
        mounts = [Mount(target, str(source), type="bind") for target, source in binds.items()]
        mounts.append(Mount(str(host.data), self._volume(instance), no_copy=True))
        made = [self._make(instance, command, launch, mounts) for command in launch.commands]

        if image not in self._users:
            with engine_errors(f"the user of image {image}"):
                self._users[image] = user_of(made[0])
        for path in (*binds.values(), home / DATA):
            _give(path, self._users[image])

        names = [f"{command[0]} in image {image}" for command in launch.commands]
        process = NodeContainers(
            [
                machines.adopt(container.id, name=name, log=home / LOG)
                for container, name in zip(made, names, strict=True)
            ],
            policy=machines.restart_policy(instance),
            on_restart=on_restart,
            is_exempt=lambda: machines.is_exempt_from_policy(instance),
        )
        process.start()
        self._lives[instance] = _Life(process, began_ns, [self._places(container, host.data) for container in made])
        return process

    def _make(self, instance: int, command: list[str], launch: Launch, mounts: list[Mount]) -> Any:
        machines = self._machines
        image, holder = machines.subjects[instance].image, self._holders[machines.seat(instance)]
        with engine_errors(f"{command[0]} in image {image}"):
            return machines.workshop.make_plain_container(
                f"{launch.name}-{secrets.token_hex(3)}",
                image,
                command,
                init=True,  # the first process of a container would ignore SIGTERM
                environment=launch.environment,
                working_dir=launch.directory,
                mounts=mounts,
                **holder.joining,
            )

    def _places(self, container: Any, data: Path) -> dict[str, Path]:
        with engine_errors(f"container {container.name}"):
            container.reload()
        places = writable_places(container, pid=0 if runner_name() else container.attrs["State"]["Pid"])
        places.pop(str(data), None)
        return places


def _make_private(directory: Path) -> None:
    """Some servers refuse a data directory that others may read.  A power loss must not take this back."""
    descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fchmod(descriptor, 0o700)
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def _give(path: Path, owner: User) -> None:
    """Make the image's user the owner of all under `path`.  No link is followed, since a container can make links."""
    if owner.user == 0:  # such a program may have given its files to another user
        return
    os.chown(path, owner.user, owner.group)
    for entry in confined.entries(path) if path.is_dir() else ():
        with suppress(FileNotFoundError), confined.directory(path, entry.parent) as parent:
            os.chown(entry.name, owner.user, owner.group, dir_fd=parent, follow_symlinks=False)
