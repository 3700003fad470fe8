"""Machines that are processes of this machine.  Each has a folder in the run's directory, and may have a disk image."""

from __future__ import annotations

import asyncio
import signal
import sys
import time
from collections import defaultdict
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from pathlib import Path, PurePath
from typing import IO, Any

from harness.backends.damage import damage
from harness.backends.disk_watch import OUTSIDE, DiskWatch, idle_disks
from harness.backends.local import disks, mounts
from harness.backends.local.assertions import AssertionFiles, Event
from harness.backends.local.confine import LAYERS
from harness.backends.local.disk_image import DiskImage
from harness.backends.local.file_limits import limit_files
from harness.backends.local.growing_log import GrowingLog
from harness.backends.local.leftovers import make_run_directory, remove_leftovers, remove_run_directory
from harness.backends.local.own_disk import Confinement, confinement_of
from harness.backends.local.processes import LOG_BYTES_MAX, Process, resident_bytes, started_at, stop_or_continue
from harness.backends.local.restarting import Restarting
from harness.backends.local.slow_syncs import SlowSyncs
from harness.backends.outside_disk import Written, files_with_data
from harness.backends.real import collector
from harness.backends.real.configuration import DATA
from harness.backends.real.hosts import for_all, keep_file, node_directory
from harness.backends.real.machines import Machines
from harness.backends.real.shortage import Shortage, raise_open_files_limit
from harness.plan.plan import Plan
from harness.subjects.restart_policy import NEVER, RestartPolicy
from harness.subjects.subject import Subject
from harness.support import confined
from harness.support.errors import HostError, RunBroken
from harness.support.named import root_of

STOP_SECONDS = 10.0
STATE_SECONDS = 5.0
LOG = "node.log"
COLLECTOR_LOG = "collector.log"


class AddressTaken(HostError):
    """Another program has taken a port that was free a moment ago."""


class LocalMachines(Machines):
    """The control starts the processes, and hands them to `run`."""

    name = "local"

    def __init__(self, plan: Plan, subject: Subject) -> None:
        super().__init__(plan, subject)
        self.processes: dict[int, Process] = {}
        self.services: dict[str, Process] = {}
        """The relay, the switch or the collector, by that name.  It must run until `remove` ends it."""
        self.logs = [LOG]
        """The logs in each folder that are kept."""
        self.leaving: set[int] = set()
        """The nodes that may end by themselves, with exit code 0."""
        self._failing_writes: set[int] = set()  # of the instances' present starts
        self.shortage = Shortage()
        self._events: list[Event] = []
        self._assertions = AssertionFiles(plan.cluster.nodes)
        self._contract = subject.kind.contract
        self._directory: Path | None = None
        self._unending: str | None = None
        self._with_images = disks.nodes_with_images(plan)
        self._disk_images: dict[int, DiskImage] = {}
        self._disk_watches: dict[int, DiskWatch] = {}
        self._disk_locks: dict[int, asyncio.Lock] = defaultdict(asyncio.Lock)  # a flush must end before an unmount
        self._lost_power: set[int] = set()
        self._ready_since_ns: dict[int, int] = {}
        self._written_outside: dict[int, Written] = defaultdict(dict)
        self._slow_syncs: dict[int, SlowSyncs] = {}
        self._followed: dict[Path, GrowingLog] = {}

    @property
    def directory(self) -> Path:
        assert self._directory is not None
        return self._directory

    def home(self, instance: int) -> Path:
        return self.directory / self.folder(instance)

    @asynccontextmanager
    async def starting(self) -> AsyncIterator[None]:
        """Raises RunBroken if the start fails because this machine has run out of something, such as disk space."""
        if few := raise_open_files_limit():
            raise RunBroken(few)
        await asyncio.to_thread(remove_leftovers)
        try:
            self._directory = make_run_directory()
            await self._make_disks(self._directory)
            yield
            await for_all(self.present, self.end_setup)
        except (HostError, OSError) as error:
            if isinstance(error, OSError):
                self.shortage.note_error(error)
            if lacking := self.shortage.check_disk(self._directory):
                raise RunBroken(lacking) from None
            raise error if isinstance(error, HostError) else HostError(str(error)) from None

    async def _make_disks(self, directory: Path) -> None:
        if self._with_images:
            mounts.share(directory)
        for node in self._with_images:
            self._disk_images[node] = DiskImage(directory / f"disk{node}", self.home(node) / DATA)
            await asyncio.to_thread(self._disk_images[node].format)
            self._disk_watches[node] = DiskWatch(self._disk_directories(node), self._disk_images[node].sync)
        self._watch_other_disks()

    def _watch_other_disks(self) -> None:
        """A disk without an image loses nothing, so it needs no flush.  But it shows whether the subject writes."""
        if disks.has_faults_of_disks(self.plan):
            for node in range(self._cluster.nodes):
                self._disk_watches.setdefault(node, DiskWatch(self._disk_directories(node), flush=lambda: None))

    def _confinement(self, instance: int) -> Confinement:
        return confinement_of(self.home(instance), root_of(self.subjects[instance].directory))

    def _disk_directories(self, node: int) -> list[Path]:
        confinement = self._confinement(node)
        return [self.home(node) / DATA, *confinement.layers_of(confinement.own).values()]

    def confine(self, instance: int) -> Confinement:
        """Prepare the start of a process of the node."""
        confinement = self._confinement(instance)
        if instance in self._disk_images:
            confinement.mount_views()
        return confinement

    def _find_written_outside(self, node: int, since_ns: int) -> Written:
        return self._confinement(node).written_outside(since_ns)

    async def _note_written_outside(self, node: int) -> None:
        """What a node writes while it starts is no data, and a container's files can be found only while it runs."""
        if node in self._ready_since_ns:
            since_ns = self._ready_since_ns.pop(node)
            self._written_outside[node] |= await asyncio.to_thread(self._find_written_outside, node, since_ns)

    def empty_disk(self, node: int) -> None:
        """For a disk without an image."""
        for name in (DATA, LAYERS):
            confined.remove(self.home(node) / name)

    def is_in_setup(self, node: int) -> bool:
        return node in self._disk_watches and self._disk_watches[node].awaits_ready

    async def end_setup(self, node: int) -> None:
        """Call this when the node is ready."""
        async with self._disk_locks[node]:
            if self.is_in_setup(node) and node not in self.killed:
                await asyncio.to_thread(self._disk_watches[node].ready)
            if node not in self.killed:
                self._ready_since_ns.setdefault(node, time.time_ns())

    def environment(self, instance: int) -> dict[str, str]:
        """Return the variables for one start of the instance's programs.  Raises HostError."""
        try:
            return self._assertions.environment(instance, self.home(instance)) | self.exporter_variables(instance)
        except OSError as error:
            self.shortage.note_error(error)
            raise HostError(f"{self.folder(instance)} gets no file for assertions: {error.strerror}") from None

    def new_output(self, node: int) -> str:
        return self._new_text(self.home(node) / LOG)

    def _new_text(self, log: Path) -> str:
        return self._followed.setdefault(log, GrowingLog(log, bytes_at_once=LOG_BYTES_MAX)).new_text()

    def _start_collector(self) -> None:
        command = [sys.executable, "-I", collector.__file__, "127.0.0.1"]
        self.services["collector"] = Process(command, log=self.directory / COLLECTOR_LOG, directory=self.directory)

    def _new_collector_output(self) -> str:
        return self._new_text(self.directory / COLLECTOR_LOG)

    def tell(self, node: int, name: str, data: dict[str, Any]) -> None:
        """Record an event of the node.  Any thread may call this."""
        self._events.append((node, name, time.monotonic_ns(), data))

    def take_events(self) -> list[Event]:
        events = [self._events.pop(0) for _ in range(len(self._events))]  # other threads may append meanwhile
        return [*events, *self._assertions.take_events()]

    def run(self, instance: int, process: Process) -> None:
        self.note_start(instance)
        self._failing_writes.discard(instance)
        self.processes[instance] = process
        self.killed.discard(instance)

    def restart_policy(self, instance: int) -> RestartPolicy:
        """A twin or a stranger has none."""
        return self.subjects[instance].restart_policy if instance < self._cluster.nodes else NEVER

    def is_exempt_from_policy(self, instance: int) -> bool:
        """A node that leaves stays away.  After failed writes, a new process would escape the fault."""
        return instance in self.leaving or instance in self._failing_writes

    def runs(self, instance: int) -> bool:
        return instance not in self.killed and self.processes[instance].exit_code() is None

    def ended(self, node: int) -> str | None:
        process = self.processes.get(node)
        if process is None or node in self.killed:
            return None
        process.trim_log()  # this method is called often, so no log fills the disk
        code = process.exit_code()
        if code is None or (code == 0 and node in self.leaving):
            return None
        self.shortage.note_exit(f"node {node}", code)
        return f"exit {code}: {process.last_words()}"

    def broken(self) -> str | None:
        if lacking := self.shortage.check_disk(self._directory) or self._unending:
            return lacking
        for process in self.processes.copy().values():
            if isinstance(process, Restarting) and process.problem:
                return process.problem
        for name, process in self.services.items():
            if (code := process.exit_code()) is not None:
                return f"the {name} has ended by itself (exit {code}): {process.last_words()}"
        return None

    async def kill(self, node: int, *, wipe: bool) -> None:
        await self._note_written_outside(node)
        self.killed.add(node)
        if node in self._slow_syncs and node in self.processes:  # first the signal, so that no delayed sync happens
            await asyncio.to_thread(self.processes[node].signal, signal.SIGKILL)
        await self.delay_syncs(node, 0)  # strace would hold the dying process until its delay ends
        if node in self.processes:
            await asyncio.to_thread(self.processes[node].kill)
        if watch := self._disk_watches.get(node):
            async with self._disk_locks[node]:
                await asyncio.to_thread(watch.stopped, wiped=wipe)
        if image := self._disk_images.get(node):
            await asyncio.to_thread(image.format if wipe else image.free)
        elif wipe:
            await asyncio.to_thread(self.empty_disk, node)

    async def lose_power(self, node: int) -> bool:
        if self.plan.spares_disks:
            return True
        if node not in self._disk_images:
            raise HostError(f"node {node} has no disk image, because the plan has no power loss for it")
        self._lost_power.add(node)
        if watch := self._disk_watches.get(node):
            await asyncio.to_thread(watch.before_power_loss)
        return await asyncio.to_thread(self._disk_images[node].lose_power)

    def _own_data(self, node: int) -> Path:
        """Return a path of the node's data directory at which no mount of the harness lies."""
        return self._disk_images[node].data if node in self._disk_images else self.home(node) / DATA

    def data_directories(self) -> dict[int, Path]:
        return {node: self._own_data(node) for node in range(self._cluster.nodes)}

    async def damage(self, node: int, how: str, fault: str) -> str:
        return await asyncio.to_thread(damage, self._own_data(node), how, self.plan, fault, node)

    async def terminate(self, node: int) -> str | None:
        self.killed.add(node)
        await self.delay_syncs(node, 0)
        process = self.processes[node]
        (code,) = await self._end(process)
        return f"exit {code} after SIGTERM: {process.last_words()}" if code and self._contract else None

    def _read_disk(self, instance: int, archive: IO[bytes]) -> None:
        disks.pack(self._own_data(instance), archive, layers=self._disk_directories(instance)[1:])

    def _write_disk(self, instance: int, archive: IO[bytes]) -> None:
        disks.unpack(archive, self.home(instance))
        if instance in self._disk_images:  # a power loss must take only what the node wrote
            self._disk_images[instance].sync()

    async def fill_disk(self, node: int, *, full: bool) -> bool:
        image = self._disk_images.get(node)
        if image is None or self.subjects[node].kind.hosted:  # a class cannot see why its write has failed
            return False
        await asyncio.to_thread(image.fill if full else image.free)
        return True

    async def fail_writes(self, node: int, *, failing: bool) -> None:
        if failing:
            self._failing_writes.add(node)
        await asyncio.to_thread(self._limit_files, node, failing=failing)
        if not failing:
            self._failing_writes.discard(node)

    def _limit_files(self, node: int, *, failing: bool) -> None:
        limit_files(self.processes[node].members(), failing=failing)

    async def disk_errors_logged(self, node: int) -> int:
        return await asyncio.to_thread(disks.errors_in, self.home(node) / LOG)

    async def delay_syncs(self, node: int, delay_ms: float) -> None:
        def change() -> None:  # a cancelled task does not end this thread, so `stop` knows each strace
            if (former := self._slow_syncs.pop(node, None)) is not None:
                self.delayed_syncs[node] += former.stop()
            if delay_ms and (pids := self.processes[node].members()):
                self._slow_syncs[node] = SlowSyncs(pids, delay_ms, self.directory / f"syncs{node}.log")

        syncs = self._slow_syncs.get(node)
        if (syncs.delay_ms != delay_ms or not syncs.runs()) if syncs else delay_ms:
            await asyncio.to_thread(change)

    def life(self, node: int) -> str:
        pid = self.processes[node].pid
        return f"{pid}:{started_at(pid)}"

    def is_empty(self, node: int) -> bool:
        return not any(any(directory.glob("*")) for directory in self._disk_directories(node))

    def memory(self) -> dict[int, int]:
        """Return the resident bytes of each node, with its child processes, because its command may be a wrapper."""
        pids = {node: process.pid for node, process in self.processes.copy().items()}
        resident = resident_bytes(set(pids.values()))
        return {node: resident[pids[node]] for node in self.members(pids) if pids[node] in resident}

    async def pause(self, node: int) -> None:
        await self.delay_syncs(node, 0)  # a traced process stands still at each call, and so looks paused
        await self._make_stand(node, signal.SIGSTOP, stopped=True)

    async def resume(self, node: int) -> None:
        await self._make_stand(node, signal.SIGCONT, stopped=False)

    async def _make_stand(self, node: int, number: signal.Signals, *, stopped: bool) -> None:
        process = self.processes[node]
        if not await asyncio.to_thread(stop_or_continue, process, number, wait_s=STATE_SECONDS):
            raise HostError(f"node {node} does not {'stand still' if stopped else 'go on'} after {number.name}")

    def paused(self, node: int) -> bool:
        return node in self.processes and node not in self._slow_syncs and self.processes[node].stopped()

    async def stop(self) -> dict[int, str]:
        await asyncio.gather(*(self.delay_syncs(node, 0) for node in [*self._slow_syncs]), return_exceptions=True)
        if self._directory is not None:  # now, because a node may write when it gets SIGTERM
            written = {node: watch.written() for node, watch in self._disk_watches.items()}
            self.idle_disks = idle_disks(written)
            if not self.plan.spares_disks:
                self.unused_disks = [node for node in sorted(self._lost_power & {*written}) if not written[node]]
            for node in sorted({*self._ready_since_ns, *self._written_outside}):
                await self._note_written_outside(node)
                self._describe_written_outside(node)
        running = {node: one for node, one in self.processes.items() if one.exit_code() is None}
        self.processes.clear()
        codes = await self._end(*running.values())
        bad = {
            node: f"exit {code} after SIGTERM: {running[node].last_words()}"
            for node, code in zip(running, codes, strict=True)
            if code != 0 and node < self._cluster.nodes and self._contract
        }
        for node in bad:
            self.shortage.note_exit(f"node {node}", running[node].exit_code() or 0)
        return bad

    def _describe_written_outside(self, node: int) -> None:
        data = files_with_data(sorted(self._written_outside[node]))
        if node in self._lost_power and (reason := self._confinement(node).why_unconfined()):
            data["unconfined"] = reason
        if data:
            self.tell(node, OUTSIDE, {**data, "needs_disk": not self.plan.spares_disks and node in self._lost_power})

    async def remove(self, artifacts: Path | None) -> None:
        self.shortage.check_disk(self._directory)  # a last time, before the directory is removed
        services, self.services = self.services, {}
        await self._end(*services.values())
        directory, self._directory = self._directory, None
        if directory is not None:
            try:
                await asyncio.to_thread(self._assertions.finish)
                if artifacts is not None:
                    await asyncio.to_thread(self._keep, directory, artifacts)
            finally:
                await asyncio.to_thread(remove_run_directory, directory)

    async def _end(self, *processes: Process) -> list[int]:
        """End processes by SIGTERM, and return their exit codes.

        A process that does not end even after SIGKILL has 0, because `broken` reports it.
        """
        work = (asyncio.to_thread(one.terminate, STOP_SECONDS) for one in processes)
        codes = await asyncio.gather(*work, return_exceptions=True)
        for error in codes:
            if isinstance(error, BaseException):
                self._unending = str(error)
        return [code if isinstance(code, int) else 0 for code in codes]

    def _keep(self, directory: Path, artifacts: Path) -> None:
        """Copy logs and databases to `artifacts`, but no keys and tokens."""
        for instance in self.subjects:
            folder = self.folder(instance)
            for log in self.logs:
                keep_file(directory / folder / log, artifacts / self.stored_folder(instance) / log)
            if self._contract:  # servers preallocate large files
                image = self._disk_images.get(instance)
                data = image.data if image else directory / folder / DATA
                with suppress(OSError):  # the node has no data directory, or has replaced it by a link
                    for path in confined.files(data.parent, PurePath(data.name)):
                        keep_file(data / path, artifacts / folder / DATA / path)
        if self._contract:
            keep_file(directory / "relay.log", artifacts / "relay.log")
            for node in range(self._cluster.nodes):
                node_directory(artifacts, node)
