"""Machines that are Docker containers, each with a volume for its data and one for its configuration."""

from __future__ import annotations

import asyncio
import inspect
import sys
import tempfile
from collections.abc import AsyncIterator, Callable, Iterable
from contextlib import asynccontextmanager
from operator import attrgetter
from pathlib import Path
from typing import IO, Any

from harness.backends.docker import disks
from harness.backends.docker.addresses import Subnet, needs_control_network
from harness.backends.docker.disks import NODE_VOLUME
from harness.backends.docker.engine import RELAY_IMAGE, connect, engine_errors, until_frozen
from harness.backends.docker.leftovers import remove_leftovers
from harness.backends.docker.memory import resident_bytes
from harness.backends.docker.tunnel import Tunnel, start_gateway
from harness.backends.docker.watcher import ContainerWatcher, Life, life_of
from harness.backends.docker.workshop import Workshop, archive_of, last_words, own_directory
from harness.backends.real import collector
from harness.backends.real.configuration import DATA
from harness.backends.real.machines import Machines
from harness.backends.real.shortage import Shortage
from harness.backends.real.starvation import CpuTimes
from harness.plan.plan import Plan
from harness.subjects.subject import Subject
from harness.support.errors import HostError
from harness.support.output import say

STOP_SECONDS = 10
"""The node contract allows a node this long to end after SIGTERM."""
NODE_MEMORY = "256m"
NODE_HOME = "/node"


class DockerMachines(Machines):
    name = "docker"

    def __init__(self, plan: Plan, subject: Subject) -> None:
        super().__init__(plan, subject)
        self.container: dict[int, Any] = {}
        self.tunnel = Tunnel()
        self._workshop: Workshop | None = None
        self._programs: dict[int, tuple[str, list[str] | None]] = {}
        self._wiped: set[int] = set()
        self._collector: Any = None
        self._logs_read: dict[str, int] = {}  # by the container's id, in bytes
        self._up = False
        self._lives: dict[int, Life] = {}
        self._watcher: ContainerWatcher | None = None
        self._unasked: str | None = None
        self.shortage = Shortage()
        self._disk: Path | None = None  # the engine's disk, if the engine runs on this machine

    @property
    def workshop(self) -> Workshop:
        assert self._workshop is not None
        return self._workshop

    @property
    def watcher(self) -> ContainerWatcher:
        assert self._watcher is not None
        return self._watcher

    @asynccontextmanager
    async def starting(self) -> AsyncIterator[None]:
        await asyncio.to_thread(remove_leftovers)
        self._workshop = Workshop(await asyncio.to_thread(connect))
        try:
            self._disk = await asyncio.to_thread(self._find_disk)
            await asyncio.to_thread(self._workshop.make_networks, control=needs_control_network(self.plan))
            self._watcher = ContainerWatcher(self._workshop.client, self._workshop.run)
            await asyncio.to_thread(self._watcher.begin)
            yield
        except BaseException:  # also after a cancellation, because its threads continue
            self._workshop.close()
            raise
        self._up = True

    def open_tunnel(self) -> None:
        self.tunnel.open(start_gateway(self.workshop))

    def _find_disk(self) -> Path | None:
        with engine_errors("docker info"):
            root = self.workshop.client.info().get("DockerRootDir")
        return Path(root) if root else None

    def create(self, instance: int, image: str, command: list[str] | None) -> None:
        """Make a container with its volumes.  It replaces an earlier one on the same volumes."""
        made, self._programs[instance] = self.workshop, (image, command)
        mounts = {made.name(f"data{instance}"): NODE_VOLUME, made.name(f"home{instance}"): NODE_HOME}

        def address(subnet: Subnet) -> str:
            return subnet.node(self.seat(instance) if subnet == made.subnets["mesh"] else instance)

        with engine_errors(f"node {instance}"):
            if instance in self.container and instance not in self._wiped:
                self.container[instance].remove(force=True, v=True)
            for volume in mounts:
                made.make_volume(volume)
            variables = self.exporter_variables(instance)
            container = made.make_container(
                f"node{instance}", image, command, address, NODE_MEMORY, mounts, environment=variables
            )
            self.container[instance] = container
            self._wiped.discard(instance)
            container.put_archive(NODE_VOLUME, own_directory(DATA))

    def new_output(self, node: int) -> str:
        return "" if node in self._wiped else self._new_text(self.container[node])

    def _new_text(self, container: Any) -> str:
        """The engine can return a log only from its beginning, or by time.  It empties a log that grows too long."""
        with engine_errors(f"the log of {container.name}"):
            log: bytes = container.logs()
        known = self._logs_read.get(container.id, 0)
        self._logs_read[container.id] = len(log)
        return log[known if known <= len(log) else 0 :].decode(errors="replace")

    def _start_collector(self) -> None:
        made = self.workshop
        command = ["python3", "-I", "-c", inspect.getsource(collector), made.subnets["mesh"].collector]
        with engine_errors("the collector of spans"):
            self._collector = made.make_container(
                "collector", RELAY_IMAGE, command, attrgetter("collector"), NODE_MEMORY
            )
            self._collector.start()

    def _new_collector_output(self) -> str:
        return self._new_text(self._collector)

    def _replace_wiped(self, node: int) -> None:
        """A wipe has removed the container and its data.  The volume with its configuration is still there."""
        if node in self._wiped:
            self.create(node, *self._programs[node])

    def put(self, instance: int, write: Callable[[Path], None]) -> None:
        self._replace_wiped(instance)
        with tempfile.TemporaryDirectory() as directory, engine_errors(f"node {instance}"):
            write(Path(directory))
            self.container[instance].put_archive(NODE_HOME, archive_of(Path(directory)))

    def start(self, node: int) -> None:
        self._replace_wiped(node)
        self.killed.discard(node)
        self.watcher.started(node)
        container = self.container[node]
        with engine_errors(f"node {node}"):
            container.start()
            container.reload()
        self._lives[node] = life_of(container)

    def broken(self) -> str | None:
        """Return one line if the disk is full, or if a container of the harness or the engine's events have failed.

        After `stop`, this also reports errors of the engine at the end of the run.
        """
        lacking = self.shortage.check_disk(self._disk)
        watched = self._watcher.broken() if self._watcher is not None else None
        return lacking or watched or self.tunnel.broken or self._unasked

    def ended(self, node: int) -> str | None:
        how = None if node in self.killed or self._watcher is None else self._watcher.ended(node)
        return None if how is None else f"{how}: {last_words(self.container[node])}"

    async def kill(self, node: int, *, wipe: bool) -> None:
        self.killed.add(node)
        await asyncio.to_thread(self._kill, node, wipe)

    def _kill(self, node: int, wipe: bool) -> None:
        if node in self._wiped:
            return
        container = self.container[node]
        with engine_errors(f"node {node}"):
            container.reload()
            if container.status not in ("exited", "created"):  # another fault may have killed it already
                container.kill()  # the engine unfreezes a paused container after the signal, so the node never runs
                container.wait(timeout=STOP_SECONDS)
            if wipe:
                container.remove(force=True, v=True)  # v=True removes the volumes that its image declares
                self.workshop.client.volumes.get(self.workshop.name(f"data{node}")).remove(force=True)
                self._wiped.add(node)

    async def terminate(self, node: int) -> str | None:
        self.killed.add(node)
        with engine_errors(f"node {node}"):
            return await asyncio.to_thread(self._ask_to_end, node)

    def _read_disk(self, instance: int, archive: IO[bytes]) -> None:
        self._replace_wiped(instance)
        with engine_errors(f"node {instance}"):
            disks.pack(self.container[instance], archive)

    def _write_disk(self, instance: int, archive: IO[bytes]) -> None:
        self._replace_wiped(instance)
        with engine_errors(f"node {instance}"):
            self.container[instance].put_archive(NODE_VOLUME, archive)

    async def fail_writes(self, node: int, *, failing: bool) -> None:
        with engine_errors(f"the disk of node {node}"):
            await asyncio.to_thread(disks.limit_files, self.workshop, self.container[node], failing=failing)

    def life(self, node: int) -> str:
        container = self.container[node]
        with engine_errors(f"node {node}"):
            container.reload()
        return f"{container.id}:{container.attrs['State']['StartedAt']}"

    def is_empty(self, node: int) -> bool:
        """Return whether the node has no data, because a wipe has removed its data volume."""
        try:
            with engine_errors(f"node {node}"):
                self.workshop.client.volumes.get(self.workshop.name(f"data{node}"))
        except HostError:
            return node in self._wiped
        return False

    async def pause(self, node: int) -> None:
        await asyncio.to_thread(self._freeze, node, True)

    async def resume(self, node: int) -> None:
        await asyncio.to_thread(self._freeze, node, False)

    def _freeze(self, node: int, frozen: bool) -> None:
        if self.paused(node) == frozen:
            return
        container = self.container[node]
        with engine_errors(f"node {node}"):
            if frozen:
                until_frozen(container.pause)
            else:
                container.unpause()
        if self.paused(node) != frozen:
            raise HostError(f"node {node} does not {'stand still' if frozen else 'go on'}")

    def paused(self, node: int) -> bool:
        with engine_errors(f"node {node}"):
            self.container[node].reload()
        return bool(self.container[node].status == "paused")

    def containers(self) -> frozenset[str]:
        return frozenset(self._workshop.containers if self._workshop else ())

    def remote_cpu_reader(self) -> Callable[[], CpuTimes] | None:
        return self.tunnel.processor_ticks if self.tunnel.leads_to_other_machine else None

    def memory(self) -> dict[int, int]:
        """Return the resident bytes of all processes in each node's container."""
        running = [node for node in self.members(self.container.copy()) if node not in self.killed]
        return resident_bytes({node: self.container[node] for node in running})

    async def stop(self) -> dict[int, str]:
        bad: dict[int, str] = {}
        if self._workshop is not None and self._up:  # nodes that never came up need no orderly end
            self._workshop.close()
            await asyncio.to_thread(self.watcher.end)
            await self._gather(lambda node: self._end(node, bad))
        return bad

    async def remove(self, artifacts: Path | None) -> None:
        if self._workshop is None:
            return
        try:
            if artifacts is not None:
                await self._gather(lambda node: disks.keep(self.container[node], artifacts / self.folder(node)))
        finally:
            self.shortage.check_disk(self._disk)  # a last time, because the removal frees disk space
            workshop, self._workshop = self._workshop, None
            if self._watcher is not None:
                self._watcher.close()
            self.tunnel.close()
            for line in await asyncio.to_thread(workshop.remove_all):
                say(f"left behind: {line}", file=sys.stderr)

    async def _gather(self, what: Callable[[int], None]) -> None:
        """An error with one node does not stop the others; `broken` reports it."""
        for error in await in_threads(self.container, what):
            self._unasked = self._unasked or f"{type(error).__name__}: {error}"

    def _end(self, node: int, bad: dict[int, str]) -> None:
        if node in self.killed or self.watcher.ended(node) is not None:
            return  # a fault has killed it, or its end is already known
        try:
            with engine_errors(f"node {node}"):
                how = self._ask_to_end(node)
        except HostError as error:
            self._unasked = str(error)
            return
        if how is not None and node < self._cluster.nodes:
            bad[node] = how

    def _ask_to_end(self, node: int) -> str | None:
        """End a node by SIGTERM.  Return one line if it ended wrongly, or if it had ended or restarted before.

        An event of the engine can be missed, but the engine's record of the container shows every restart.
        """
        container, life = self.container[node], self._lives[node]
        container.reload()
        if container.status not in ("paused", "running"):
            return f"had ended before (exit {container.attrs['State']['ExitCode']}): {last_words(container)}"
        if life_of(container) != life:
            return f"ended and was started anew, not by the harness: {life_of(container)} instead of {life}"
        if container.status == "paused":
            container.unpause()
        container.stop(timeout=STOP_SECONDS)
        code = container.wait(timeout=STOP_SECONDS)["StatusCode"]
        return f"exit {code} after SIGTERM: {last_words(container)}" if code != 0 else None


async def in_threads(nodes: Iterable[int], what: Callable[[int], None]) -> list[BaseException]:
    """Call `what` for all nodes in parallel, wait for all, and return the errors."""
    results = await asyncio.gather(*(asyncio.to_thread(what, node) for node in nodes), return_exceptions=True)
    return [result for result in results if result is not None]
