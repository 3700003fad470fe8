"""The machines of a run: processes or containers with their disks.  They do not know how to talk to a node.

An instance is one process or container with its disk.  In a cluster of N nodes, instance n is node n.  Instance N + n
is its twin, and instance 2N + n is the stranger at its address.  Methods take an instance for a node.
"""

from __future__ import annotations

import asyncio
import time
from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Callable, Iterable
from contextlib import AbstractAsyncContextManager, closing
from functools import partial
from pathlib import Path
from typing import IO, Any

from faults.roles import names_of
from harness.backends.dns.service import NameService
from harness.backends.real.disk_copy import DiskCopy
from harness.backends.real.starvation import CpuTimes
from harness.plan.plan import Plan, link_limit
from harness.subjects.subject import Subject, previous_of
from harness.support.errors import HostError
from harness.support.last_words import last_words

INSTANCE_KINDS = ("node", "twin", "stranger")
COLLECTOR_START_TIMEOUT_S, COLLECTOR_POLL_INTERVAL_S = 20.0, 0.05
EXPORT_INTERVAL_MS = 200
"""An SDK would keep its spans for 5 s, so they would count for the wrong time, or come too late."""


class Machines(ABC):
    """Every method may raise HostError."""

    name: str

    def __init__(self, plan: Plan, subject: Subject) -> None:
        self.plan, self._cluster = plan, plan.cluster
        self.link_limit = link_limit(plan.faults)
        first = previous_of(subject) if plan.cluster.start_as == "previous" else subject
        self.subjects = {node: first.on_node(node) for node in range(plan.cluster.nodes)}
        self.present = list(range(plan.cluster.nodes))
        """The nodes that start with the run.  The others are only prepared."""
        self.addresses: list[list[str]] = []
        """If the subject chooses its addresses: those of each node, such as "172.28.0.5/16".  Further entries are for
        hosts on the switch that are no nodes.  Such a cluster has no twins."""
        self.dns: NameService | None = None
        """If the nodes ask our resolver for each other's names."""
        self.collects_spans = False
        """Whether the nodes get a `collector`.  It is set before the start."""
        self.collector_url = ""
        self.killed: set[int] = set()
        self.delayed_syncs: Counter[int] = Counter()
        """By node.  A sync is counted when the delays end."""
        self.unused_disks: list[int] = []
        """After `stop`: the nodes that have lost power, and have never written to their disks."""
        self.idle_disks: list[int] = []
        """After `stop`: the nodes that have never written to their disks, although another node has."""

    def folder(self, instance: int) -> str:
        """Return the name of the instance's folder, such as "twin3"."""
        role, node = divmod(instance, self._cluster.nodes)
        return f"{INSTANCE_KINDS[role]}{node}"

    def stored_folder(self, instance: int) -> str:
        """Return the name of the instance's folder in a stored run: its own name, if it has one."""
        names = names_of(self.plan.roles)
        return names[instance] if instance < len(names) else self.folder(instance)

    def seat(self, instance: int) -> int:
        """Return the instance whose address and proxies `instance` uses: its own, unless it is a stranger."""
        return instance % (2 * self._cluster.nodes)

    def members(self, instances: Iterable[int]) -> list[int]:
        return [instance for instance in instances if instance < self._cluster.nodes]

    @abstractmethod
    def starting(self) -> AbstractAsyncContextManager[None]:
        """Remove what killed harnesses have left, and make room for the run.  The block starts network and nodes."""

    @abstractmethod
    def ended(self, node: int) -> str | None:
        """Return how the node's process ended by itself.  None if it still runs, or if `kill` ended it."""

    @abstractmethod
    def life(self, node: int) -> str:
        """Return a string that is different after each start of the node."""

    @abstractmethod
    async def kill(self, node: int, *, wipe: bool) -> None:
        """Send SIGKILL, and confirm the end.  With `wipe`, also remove the disk.  The node may be dead already."""

    @abstractmethod
    async def terminate(self, node: int) -> str | None:
        """End the node by SIGTERM.  Return one line if it did not end as the contract says."""

    @abstractmethod
    async def pause(self, node: int) -> None:
        """Stop the node's process, and confirm that it stands still."""

    @abstractmethod
    async def resume(self, node: int) -> None:
        """Let the node's process continue, and confirm that it does.  It may be running already."""

    @abstractmethod
    def paused(self, node: int) -> bool: ...

    @abstractmethod
    def is_empty(self, node: int) -> bool:
        """Return whether the disk of a dead node is empty."""

    @abstractmethod
    def _read_disk(self, instance: int, archive: IO[bytes]) -> None:
        """Write the data directory into `archive`, in the format tar."""

    @abstractmethod
    def _write_disk(self, instance: int, archive: IO[bytes]) -> None:
        """Fill a wiped disk from an archive of `_read_disk`."""

    async def copy_disk(self, node: int) -> DiskCopy:
        """Return the node's disk as a kill would leave it now.  The caller closes the copy."""
        runs = node not in self.killed and self.ended(node) is None and not self.paused(node)
        try:
            if runs:  # files that change during the copy would give a state that the disk never had
                await self.pause(node)
            return await asyncio.to_thread(DiskCopy, partial(self._read_disk, node))
        finally:
            if runs:
                await self.resume(node)

    async def restore_disk(self, node: int, copy: DiskCopy) -> None:
        await self.kill(node, wipe=True)
        await asyncio.to_thread(self._write_disk, node, copy.archive)
        with closing(await self.copy_disk(node)) as found:
            if found.files != copy.files:
                raise HostError(f"the disk of {self.folder(node)} differs from the copy that it was given")

    async def lose_power(self, node: int) -> bool:
        """Drop all that the dead node has not synced.  Return whether an unsynced test write was lost.

        If the plan spares the disks, do nothing, and return True.
        """
        raise HostError("these nodes have no disks of their own")

    def data_directories(self) -> dict[int, Path]:
        """Return the data directory of each node whose files are in reach."""
        return {}

    async def damage(self, node: int, how: str, fault: str) -> str:
        """Damage a file of the dead node.  Return what `harness.backends.damage.damage` returns."""
        raise HostError("the files of these nodes are out of reach")

    async def fill_disk(self, node: int, *, full: bool) -> bool:
        """Take all free space of the node's disk, or give it back, as a kill does.  Return False if impossible."""
        return False

    async def delay_syncs(self, node: int, delay_ms: float) -> None:
        """Delay each sync of the node, or none with 0.  A pause or a kill ends the delays."""
        raise HostError("the syncs of these nodes cannot be delayed")

    async def disk_errors_logged(self, node: int) -> int:
        """Return how often the node's output names the error of a write that a fault has made fail."""
        return 0

    @abstractmethod
    async def fail_writes(self, node: int, *, failing: bool) -> None:
        """Make all writes of the running node to files fail, or work again.  A restart ends the failures."""

    @abstractmethod
    def new_output(self, node: int) -> str:
        """Return what the node has written to its log since the last call.  This method blocks."""

    @abstractmethod
    def _start_collector(self) -> None:
        """Start the program `collector` where the nodes can reach it.  This method blocks."""

    @abstractmethod
    def _new_collector_output(self) -> str: ...

    async def start_collector(self) -> None:
        """The collector prints its URL when it listens."""
        await asyncio.to_thread(self._start_collector)
        printed, until = "", time.monotonic() + COLLECTOR_START_TIMEOUT_S
        while not printed.endswith("\n") and time.monotonic() < until:
            await asyncio.sleep(COLLECTOR_POLL_INTERVAL_S)
            printed += await asyncio.to_thread(self._new_collector_output)
        if not printed.startswith("http://"):
            raise HostError(f"the collector of spans does not start: {last_words(printed) or 'it said nothing'}")
        self.collector_url = printed.strip()

    def new_exports(self) -> str:
        """Return what the collector has printed since the last call.  This method blocks."""
        return self._new_collector_output() if self.collector_url else ""

    def exporter_variables(self, instance: int) -> dict[str, str]:
        """Return the variables by which any OpenTelemetry SDK sends its spans to the collector, if there is one."""
        if not self.collector_url:
            return {}
        return {
            "OTEL_EXPORTER_OTLP_ENDPOINT": f"{self.collector_url}/{instance}",
            "OTEL_EXPORTER_OTLP_PROTOCOL": "http/protobuf",
            "OTEL_BSP_SCHEDULE_DELAY": str(EXPORT_INTERVAL_MS),
        }

    def note_start(self, instance: int) -> None:
        if self.dns is not None:
            self.dns.note_start(instance, time.monotonic_ns())

    def take_events(self) -> list[tuple[int, str, int, dict[str, Any]]]:
        """Return what the nodes have asserted since the last call, as `NodeControl.take_events` does."""
        return []

    def containers(self) -> frozenset[str]:
        """Return the ids of the run's containers, if it has any."""
        return frozenset()

    def remote_cpu_reader(self) -> Callable[[], CpuTimes] | None:
        """If the nodes run on another machine than the harness, return what reads the time of its processors."""
        return None

    def unseen_cpu_ns(self) -> int:
        """Return the processor time so far of the run's processes that the harness cannot see.  Does not block."""
        return 0

    @abstractmethod
    def memory(self) -> dict[int, int]:
        """Return the resident bytes of each running node.  This method blocks."""

    @abstractmethod
    def broken(self) -> str | None:
        """Return one line if this machine lacks something, or if a process of the harness has failed."""

    @abstractmethod
    async def stop(self) -> dict[int, str]:
        """End all nodes.  Return how a node ended, for each node that did not end as the contract says."""

    @abstractmethod
    async def remove(self, artifacts: Path | None) -> None:
        """Copy logs and databases to `artifacts`, and leave nothing behind."""
