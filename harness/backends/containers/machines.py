"""Machines that are unmodified containers.  The switch, the clients and the faults are those of `local`.

Each node has three parts, with three lifetimes:

    a holder    a container of ours that only sleeps.  It has the node's network namespace, which is a port of the
                switch.  So the node has its address before its first start, and keeps it and its partitions over a kill
    volumes     directories of the run, or loop devices, that the engine mounts.  They outlive a kill, but not a wipe
    containers  the node's programs, in the holder's network

A *maker* decides which containers and volumes a node has: Compose for a project, the adapter for an image.  It calls
`hold` and `add_volume`, and hands each start to `run` as `NodeContainers`.  All else happens here, by the engine's API.
So this works as root on the engine's machine, and in the runner container, which cannot see the nodes' processes.

All that is made in the engine has the workshop's labels.  `remove` finds it by them, and so does the next command if
this harness is killed.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from functools import cache, partial
from itertools import count
from pathlib import Path
from typing import IO, Any, NamedTuple

from docker.errors import DockerException

from faults.streams import stream
from harness.backends.containers.clock import ContainerClock
from harness.backends.containers.container import Container, Executed
from harness.backends.containers.foreign_images import require_runnable
from harness.backends.containers.holders import joining_options, make_holder
from harness.backends.containers.inside import NEED_A_SIDECAR, Inside
from harness.backends.containers.lost_files import writable_places, written_in_engine
from harness.backends.containers.process import NodeContainers
from harness.backends.containers.tools import namespace_of
from harness.backends.containers.volumes import LoopVolume, Seed, Volume
from harness.backends.damage import damage
from harness.backends.disk_watch import DiskWatch
from harness.backends.docker.engine import connect, engine_errors
from harness.backends.docker.leftovers import remove_leftovers, runner_name
from harness.backends.docker.workshop import Workshop
from harness.backends.local import disks, mounts
from harness.backends.local.machines import LocalMachines
from harness.backends.outside_disk import Written
from harness.backends.real.configuration import DATA
from harness.backends.real.hosts import for_all, keep_file
from harness.plan.plan import Plan, nodes_at_risk
from harness.subjects.subject import Subject
from harness.support.errors import HostError

SIGNAL_SECONDS = 0.3
"""The engine has sent a signal within this time."""
_remove_leftovers_once = cache(remove_leftovers)
"""The search asks the engine about each container of each harness.  That is too slow for every run."""


class Holder(NamedTuple):
    id: str
    namespace: str
    """The path of its network namespace."""
    joining: dict[str, str]
    """The options of a container in its network."""


class ContainerMachines(LocalMachines):
    """Methods that are not async block."""

    name = "docker"

    def __init__(self, plan: Plan, subject: Subject) -> None:
        super().__init__(plan, subject)
        self.wiped: set[int] = set()
        """The instances whose next start needs new containers.  The maker takes them out."""
        self.other_logs: list[Path] = []
        """The logs of containers that are no nodes, from the run's directory.  They are kept, too."""
        self._workshop: Workshop | None = None
        self._inside: Inside | None = None
        self._volumes: dict[int | None, list[Volume]] = defaultdict(list)  # None has those that are no node's disk
        self._numbers = count()

    @property
    def workshop(self) -> Workshop:
        assert self._workshop is not None
        return self._workshop

    @property
    def inside(self) -> Inside:
        assert self._inside is not None
        return self._inside

    @asynccontextmanager
    async def starting(self) -> AsyncIterator[None]:
        await asyncio.to_thread(_remove_leftovers_once)  # first, because their directories are still in use
        async with super().starting():
            self._workshop = Workshop(await asyncio.to_thread(connect))
            self._inside = Inside(self._workshop, self.directory, self._container_ids)
            yield
            nodes = nodes_at_risk(NEED_A_SIDECAR, self.plan)
            await for_all(nodes, lambda node: asyncio.to_thread(self.inside.prepare, node))

    async def _make_disks(self, directory: Path) -> None:
        if self._with_images:
            mounts.share(directory)
        for node in self._with_images:
            self._disk_watches[node] = DiskWatch([self.home(node) / DATA], partial(self._sync, node))
        self._watch_other_disks()

    # What a maker calls.

    def hold(self, name: str, **options: Any) -> Holder:
        return self.start_holder(self.make_holder(name, **options))

    def make_holder(self, name: str, **options: Any) -> Any:
        """`options` are those of the SDK that belong to a network, such as `hostname` and `dns`."""
        with engine_errors(f"the network of {name}"):
            return make_holder(self.workshop, f"{name}-network-{next(self._numbers)}", **options)

    def start_holder(self, holder: Any) -> Holder:
        """Containers can be made for a holder's network before this call, but not started."""
        with engine_errors(f"container {holder.name}"):
            holder.start()
        return Holder(holder.id, namespace_of(holder), joining_options(self.workshop, holder))

    def add_volume(self, place: Path, *, of: int | None, seed: Seed | None = None) -> str:
        """Make a volume with its files at `place`, and return its name in the engine.

        It is a part of the disk of the instance `of`, and then lies in that instance's data directory, or is it.  A
        volume of no instance gets no fault.
        """
        name = f"volume{next(self._numbers)}"
        volume = Volume(place, seed)
        if of in self._with_images:
            volume = LoopVolume(place, seed, self.directory / f"{name}.img")
        self._volumes[of].append(volume)
        options = volume.make()
        with engine_errors(f"volume {place.name}"):
            self.workshop.client.api.create_volume(self.workshop.name(name), "local", options, self.workshop.labels)
        return self.workshop.name(name)

    def adopt(self, id: str, *, name: str, log: Path) -> Container:
        """Return the handle of a container that has the workshop's labels."""
        if id not in self.workshop.containers:
            self.workshop.containers.append(id)
        require_runnable(self.workshop, id)
        return Container(self.workshop.client.api, id, name=name, log=log)

    # Processes.

    def containers_of(self, instance: int) -> NodeContainers:
        """Return the latest start of the instance."""
        process = self.processes[instance]
        assert isinstance(process, NodeContainers)
        return process

    def execute(
        self, node: int, command: Sequence[str], *, timeout_s: float, environment: Mapping[str, str] | None = None
    ) -> Executed:
        """Run a command in the node's first container.  See `Container.execute`."""
        container = self.containers_of(node).containers[0]
        return container.execute(command, timeout_s=timeout_s, environment=environment)

    def life(self, node: int) -> str:
        return str(self.containers_of(node).life)

    async def pause(self, node: int) -> None:
        await self.delay_syncs(node, 0)
        await asyncio.to_thread(self.containers_of(node).set_frozen, frozen=True)

    async def resume(self, node: int) -> None:
        await asyncio.to_thread(self.containers_of(node).set_frozen, frozen=False)

    async def kill(self, node: int, *, wipe: bool) -> None:
        if self._is_slowed(node) and node in self.processes:
            await self._kill_in_slow_sync(node)
        await super().kill(node, wipe=False)
        async with self._disk_locks[node]:
            await asyncio.to_thread(self._after_kill, node, wipe=wipe)

    def containers(self) -> frozenset[str]:
        return frozenset(self._workshop.containers if self._workshop else ())

    def broken(self) -> str | None:
        lost = (self.containers_of(instance).lost for instance in self.processes.copy())
        return next(filter(None, lost), None) or super().broken()

    # Inside the containers.

    def _container_ids(self, instance: int) -> list[str]:
        process = self.processes.get(instance)
        return [container.id for container in process.containers] if isinstance(process, NodeContainers) else []

    def clock(self, instance: int) -> ContainerClock:
        return self.inside.clock(instance)

    def _is_slowed(self, node: int) -> bool:
        return self._inside is not None and node in self._inside.slowed

    async def delay_syncs(self, node: int, delay_ms: float) -> None:
        def change() -> None:  # a cancelled task does not end this thread, so no sync is left out of the count
            delayed = self.inside.delay_syncs(node, delay_ms)
            self.delayed_syncs[node] += delayed

        if delay_ms or self._is_slowed(node):
            await asyncio.to_thread(change)

    async def _kill_in_slow_sync(self, node: int) -> None:
        """The signal comes first, so that no delayed sync happens.  But strace may hold the dying process."""
        self.killed.add(node)
        killing = asyncio.ensure_future(asyncio.to_thread(self.processes[node].kill))
        await asyncio.wait([killing], timeout=SIGNAL_SECONDS)
        await asyncio.gather(self.delay_syncs(node, 0), killing)

    def _limit_files(self, node: int, *, failing: bool) -> None:
        self.inside.fail_writes(node, failing=failing)

    def memory(self) -> dict[int, int]:
        nodes = self.members(self.processes.copy())
        return {node: size for node in nodes if (size := self.inside.resident_bytes(node))}

    def unseen_cpu_ns(self) -> int:
        return self._inside.unseen_cpu_ns(self.processes.copy()) if self._inside else 0

    # Disks.

    def _find_written_outside(self, node: int, since_ns: int) -> Written:
        """The container of a compose service keeps its layer, also over a power loss.  Any other loses it.

        The search takes several calls of the engine, so only a run with faults of disks makes it.
        """
        if self.subjects[node].compose_project is None or node not in self._disk_watches:
            return {}
        with engine_errors(f"the files of node {node}"):
            containers = [self.workshop.client.containers.get(id) for id in self._container_ids(node)]
        places = (
            writable_places(container, pid=0 if runner_name() else container.attrs["State"]["Pid"])
            for container in containers
        )
        return written_in_engine(self.workshop, since_ns, [{"/": place["/"]} for place in places if "/" in place])

    def _after_kill(self, node: int, *, wipe: bool) -> None:
        for volume in self._volumes[node]:
            volume.free()
        if not wipe:
            return
        self.wiped.add(node)
        if watch := self._disk_watches.get(node):
            watch.stopped(wiped=True)
        for volume in self._volumes[node]:
            volume.wipe()

    def _sync(self, node: int) -> None:
        for volume in self._volumes[node]:
            volume.sync()

    def _loop_volumes(self, node: int) -> list[LoopVolume]:
        return [volume for volume in self._volumes[node] if isinstance(volume, LoopVolume)]

    def is_empty(self, node: int) -> bool:
        return all(volume.is_wiped() for volume in self._volumes[node])

    async def lose_power(self, node: int) -> bool:
        """Without a volume of its own, a node has nothing that could lose power, so the fault shows no effect."""
        if self.plan.spares_disks:
            return True
        if node not in self._with_images:
            raise HostError(f"node {node} has no disk image, because the plan has no power loss for it")
        volumes = self._loop_volumes(node)
        if not volumes:
            return False
        self._lost_power.add(node)
        if watch := self._disk_watches.get(node):
            await asyncio.to_thread(watch.before_power_loss)
        lost = [await asyncio.to_thread(volume.lose_power) for volume in volumes]
        return all(lost)

    async def damage(self, node: int, how: str, fault: str) -> str:
        """The patterns of `data_files` begin at the top of a volume."""
        volumes = self._volumes[node]
        for volume in stream(self.plan.seed, "volume", fault, node).sample(volumes, len(volumes)):
            if change := await asyncio.to_thread(damage, volume.place, how, self.plan, fault, node, is_volume=True):
                return change
        return ""

    async def fill_disk(self, node: int, *, full: bool) -> bool:
        volumes = self._loop_volumes(node)
        for volume in volumes:
            await asyncio.to_thread(volume.fill if full else volume.free)
        return bool(volumes)

    def _read_disk(self, instance: int, archive: IO[bytes]) -> None:
        disks.pack(self.home(instance) / DATA, archive, volumes=[volume.place for volume in self._volumes[instance]])

    def _write_disk(self, instance: int, archive: IO[bytes]) -> None:
        for volume in self._volumes[instance]:
            volume.clear()
        disks.unpack(archive, self.home(instance))
        self._sync(instance)  # a power loss must take only what the node wrote

    # The end.

    async def remove(self, artifacts: Path | None) -> None:
        """The engine comes first: a container would go on writing into the run's directory."""
        try:
            if self._workshop is not None:
                await self._empty_engine(self._workshop)
        finally:
            for volumes in self._volumes.values():
                for volume in volumes:
                    volume.close()
            await super().remove(artifacts)

    def _keep(self, directory: Path, artifacts: Path) -> None:
        super()._keep(directory, artifacts)
        for log in self.other_logs:
            keep_file(directory / log, artifacts / log)

    async def _empty_engine(self, workshop: Workshop) -> None:
        def remove(container: str) -> None:
            with suppress(DockerException, OSError):  # `remove_all` tries again, and says why it fails
                workshop.client.api.remove_container(container, force=True, v=True)

        workshop.close()
        await asyncio.to_thread(self.inside.close)
        await asyncio.gather(*(asyncio.to_thread(remove, container) for container in workshop.containers))
        if stays := await asyncio.to_thread(workshop.remove_all):
            self._unending = f"not removed: {stays[0]}; `knhk clean` tries again"
