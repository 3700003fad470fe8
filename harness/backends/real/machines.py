"""`Machines` is the interface to the processes or containers of a run, and to their disks.

Each real backend has a subclass.  The fault handlers call it to kill, pause or damage a node, and `RealBackend` polls
it for crashes and memory use.  It does not know how to start the subject or talk to it; that is the job of
`hosts.NodeControl`.

An *instance* is one process or container with its disk.  In a cluster of N nodes:

    instance n        is node n
    instance N + n    is its *twin*, a second process with the same identity
    instance 2N + n   is a *stranger*, a node of another cluster that runs at the address of node n

A parameter that is called `node` accepts any instance.  The *collector* (collector.py) is a helper process that
receives the nodes' OpenTelemetry spans.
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
COLLECTOR_START_TIMEOUT_S = 20.0
COLLECTOR_POLL_INTERVAL_S = 0.05
EXPORT_INTERVAL_MS = 200
"""How often nodes export spans.  With the SDKs' default of 5 s, spans would count for the wrong period, or be lost."""


class Machines(ABC):
    """The processes or containers of one run.  Every method may raise HostError."""

    name: str

    def __init__(self, plan: Plan, subject: Subject) -> None:
        self.plan, self._cluster = plan, plan.cluster
        self.link_limit = link_limit(plan.faults)
        """The size of the largest frame that links carry, or None if the plan sets no limit."""
        first = previous_of(subject) if plan.cluster.start_as == "previous" else subject
        self.subjects = {node: first.on_node(node) for node in range(plan.cluster.nodes)}
        """The program that each instance runs.  An upgrade replaces the entry."""
        self.present = list(range(plan.cluster.nodes))
        """The nodes that start with the run.  The others are installed, and join later."""
        self.addresses: list[list[str]] = []
        """The IP addresses of each node, such as "172.28.0.5/16", if the subject chooses them itself.

        Further entries belong to other hosts on the same network.  Such a cluster has no twins.
        """
        self.dns: NameService | None = None
        """Our DNS service, if the nodes look up each other's names."""
        self.collects_spans = False
        """Whether the run needs the collector.  It is set before the start."""
        self.collector_url = ""
        self.killed: set[int] = set()
        """The instances that the harness has killed, or has not started yet."""
        self.delayed_syncs: Counter[int] = Counter()
        """The number of delayed syncs of each node.  It is only updated when a delay ends."""
        self.unused_disks: list[int] = []
        """After `stop`: the nodes that have lost power, and have never written to their disks."""
        self.idle_disks: list[int] = []
        """After `stop`: the nodes that have never written to their disks, although another node has."""

    def folder(self, instance: int) -> str:
        """Return the name of the instance's folder, such as "twin3"."""
        kind, node = divmod(instance, self._cluster.nodes)
        return f"{INSTANCE_KINDS[kind]}{node}"

    def stored_folder(self, instance: int) -> str:
        """Return the name of the instance's folder in a stored run.  If the nodes have roles, it is named by role."""
        names = names_of(self.plan.roles)
        return names[instance] if instance < len(names) else self.folder(instance)

    def seat(self, instance: int) -> int:
        """Return the instance whose address and proxies `instance` uses: its own, unless it is a stranger."""
        return instance % (2 * self._cluster.nodes)

    def members(self, instances: Iterable[int]) -> list[int]:
        """Return the instances that are nodes, without twins and strangers."""
        return [instance for instance in instances if instance < self._cluster.nodes]

    @abstractmethod
    def starting(self) -> AbstractAsyncContextManager[None]:
        """Return the context in which the network and the nodes start.

        On entry, it removes what killed harnesses have left behind, and allocates the resources of this run.
        """

    @abstractmethod
    def ended(self, node: int) -> str | None:
        """Return how the node's process has exited by itself.  Return None if it still runs, or if `kill` ended it."""

    @abstractmethod
    def life(self, node: int) -> str:
        """Return an id of the node's current process.  It is different after each start."""

    @abstractmethod
    async def kill(self, node: int, *, wipe: bool) -> None:
        """Send SIGKILL, and confirm the end.  With `wipe`, also remove the disk.  The node may be dead already."""

    @abstractmethod
    async def terminate(self, node: int) -> str | None:
        """Stop the node with SIGTERM.  Return one line if it did not exit as the node contract requires."""

    @abstractmethod
    async def pause(self, node: int) -> None:
        """Suspend the node's process, and confirm that it has stopped."""

    @abstractmethod
    async def resume(self, node: int) -> None:
        """Resume the node's process, and confirm that it runs.  It may be running already."""

    @abstractmethod
    def paused(self, node: int) -> bool:
        """Return whether the node's process is suspended."""

    @abstractmethod
    def is_empty(self, node: int) -> bool:
        """Return whether the disk of a dead node is empty."""

    @abstractmethod
    def _read_disk(self, instance: int, archive: IO[bytes]) -> None:
        """Write the instance's data directory into `archive`, in tar format."""

    @abstractmethod
    def _write_disk(self, instance: int, archive: IO[bytes]) -> None:
        """Fill a wiped disk from an archive of `_read_disk`."""

    async def copy_disk(self, node: int) -> DiskCopy:
        """Return a copy of the node's disk, as a kill would leave it now.  The caller must close the copy."""
        is_running = node not in self.killed and self.ended(node) is None and not self.paused(node)
        try:
            if is_running:  # files that change during the copy would give a state that the disk never had
                await self.pause(node)
            return await asyncio.to_thread(DiskCopy, partial(self._read_disk, node))
        finally:
            if is_running:
                await self.resume(node)

    async def restore_disk(self, node: int, copy: DiskCopy) -> None:
        """Kill the node, replace its disk with `copy`, and verify the result."""
        await self.kill(node, wipe=True)
        await asyncio.to_thread(self._write_disk, node, copy.archive)
        with closing(await self.copy_disk(node)) as restored:
            if restored.files != copy.files:
                raise HostError(f"the disk of {self.folder(node)} differs from the copy that it was given")

    async def lose_power(self, node: int) -> bool:
        """Drop all data that the dead node has not synced.  Return whether that has worked.

        The evidence is that a test write without a sync is gone.  If the plan says that power losses leave the disks
        intact (`spares_disks`), do nothing, and return True.
        """
        raise HostError("these nodes have no disks of their own")

    def data_directories(self) -> dict[int, Path]:
        """Return the data directory of each node whose files the harness can read directly."""
        return {}

    async def damage(self, node: int, how: str, fault: str) -> str:
        """Damage a file of the dead node.  Return a description of the change, or "" if nothing has changed."""
        raise HostError("the files of these nodes are out of reach")

    async def fill_disk(self, node: int, *, full: bool) -> bool:
        """Use up all free space on the node's disk, or free it again.  Return False if that is impossible.

        A kill frees the space, too.
        """
        return False

    async def delay_syncs(self, node: int, delay_ms: float) -> None:
        """Delay each sync of the node by `delay_ms`.  A delay of 0, a pause or a kill ends this."""
        raise HostError("the syncs of these nodes cannot be delayed")

    async def disk_errors_logged(self, node: int) -> int:
        """Return how often the node's log mentions the error that a disk fault causes."""
        return 0

    @abstractmethod
    async def fail_writes(self, node: int, *, failing: bool) -> None:
        """Make all writes of the running node to files fail, or work again.  A restart ends the failures."""

    @abstractmethod
    def new_output(self, node: int) -> str:
        """Return what the node has written to its log since the last call.  This method blocks."""

    @abstractmethod
    def _start_collector(self) -> None:
        """Start the collector where the nodes can reach it.  This method blocks."""

    @abstractmethod
    def _new_collector_output(self) -> str:
        """Return what the collector has printed since the last call.  This method blocks."""

    async def start_collector(self) -> None:
        """Start the collector, and wait for its first line, which is its URL."""
        await asyncio.to_thread(self._start_collector)
        printed, deadline = "", time.monotonic() + COLLECTOR_START_TIMEOUT_S
        while not printed.endswith("\n") and time.monotonic() < deadline:
            await asyncio.sleep(COLLECTOR_POLL_INTERVAL_S)
            printed += await asyncio.to_thread(self._new_collector_output)
        if not printed.startswith("http://"):
            raise HostError(f"the collector of spans does not start: {last_words(printed) or 'it said nothing'}")
        self.collector_url = printed.strip()

    def new_exports(self) -> str:
        """Return the collector's new output, or "" if the run has no collector.  This method blocks."""
        return self._new_collector_output() if self.collector_url else ""

    def exporter_variables(self, instance: int) -> dict[str, str]:
        """Return the environment variables that make an OpenTelemetry SDK export to the collector, if there is one."""
        if not self.collector_url:
            return {}
        return {
            "OTEL_EXPORTER_OTLP_ENDPOINT": f"{self.collector_url}/{instance}",
            "OTEL_EXPORTER_OTLP_PROTOCOL": "http/protobuf",
            "OTEL_BSP_SCHEDULE_DELAY": str(EXPORT_INTERVAL_MS),
        }

    def note_start(self, instance: int) -> None:
        """Tell the DNS service, if there is one, that the instance is starting."""
        if self.dns is not None:
            self.dns.note_start(instance, time.monotonic_ns())

    def take_events(self) -> list[tuple[int, str, int, dict[str, Any]]]:
        """Return the events since the last call, such as the nodes' assertions: node, name, monotonic time and data."""
        return []

    def containers(self) -> frozenset[str]:
        """Return the ids of the run's containers, if it has any."""
        return frozenset()

    def remote_cpu_reader(self) -> Callable[[], CpuTimes] | None:
        """Return a function that reads the CPU times of the nodes' machine, or None if that is this machine."""
        return None

    def unseen_cpu_ns(self) -> int:
        """Return the CPU time so far of the run's processes that the harness cannot see.  Does not block."""
        return 0

    @abstractmethod
    def memory(self) -> dict[int, int]:
        """Return the resident bytes of each running node.  This method blocks."""

    @abstractmethod
    def broken(self) -> str | None:
        """Return one line if this machine has run out of a resource, or if a process of the harness has failed."""

    @abstractmethod
    async def stop(self) -> dict[int, str]:
        """Stop all nodes.  Return how each node exited that did not exit as the node contract requires."""

    @abstractmethod
    async def remove(self, artifacts: Path | None) -> None:
        """Copy logs and databases to `artifacts`, and remove everything that the run has created."""
