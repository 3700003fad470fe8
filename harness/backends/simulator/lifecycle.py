"""Carries out the faults that change which process runs on a simulated host, and with which disk."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable
from functools import partial

from checkers.exposure.spared_files import SPARED_FILES, spared_words
from checkers.history import BEYOND_BACKEND
from faults.fault import Proof
from faults.kinds.disk import Disk
from faults.kinds.join import Join
from faults.kinds.kind import NodesFault
from faults.kinds.leave import Leave
from faults.kinds.member import Member
from faults.kinds.restart import Restart
from faults.kinds.restore import Restore
from faults.kinds.slow_disk import SlowDisk
from faults.kinds.stranger import Stranger
from faults.kinds.upgrade import Upgrade, Version
from harness.backends.simulator.disk import Delay
from harness.backends.simulator.fault_times import FaultTimes
from harness.backends.simulator.host import Host
from harness.backends.simulator.loop import Loop
from harness.backends.simulator.strangers import Strangers
from harness.plan.plan import Plan
from harness.support.system import local_backend

RESTART_NS = 500_000_000
"""A node that has ended after a failed write starts again after this time, or when its disk works again."""

FILES_NAMED_MAX = 10


class Lifecycle:
    """A host stays down while any fault holds it.  `versions` has the version that each node starts as."""

    def __init__(
        self, hosts: list[Host], loop: Loop, strangers: Strangers, versions: list[Version], plan: Plan
    ) -> None:
        self._plan, self._hosts = plan, hosts
        self._loop = loop
        self._strangers = strangers
        self._versions = versions
        self._holders: dict[int, set[str]] = {}  # node -> the faults that hold it dead or paused
        self._copies: dict[str, dict[int, list[bytes]]] = {}
        self._were_running: dict[str, list[bool]] = {}  # restart -> whether each of its nodes ran when it began
        self.has_hit_disks = False
        self.times = FaultTimes(plan, loop)

    def stop(self, fault: str, stopping: NodesFault) -> None:
        for node in stopping.nodes:
            self._hosts[node].kill("keep")
            self._holders.setdefault(node, set()).add(fault)

    def _release(self, fault: str, nodes: Iterable[int]) -> None:
        for node in nodes:
            holders = self._holders[node]
            holders.discard(fault)
            if not holders and self._hosts[node].is_alive:
                self._hosts[node].resume()
            else:
                self._restart(node)

    def _restart(self, node: int) -> None:
        if self._hosts[node].killed and not self._holders.get(node):  # a node that crashed by itself stays dead
            self._hosts[node].boot()

    def join(self, fault: str, join: Join) -> Proof:
        absent = [self._hosts[node].killed for node in join.nodes]
        self._release(fault, join.nodes)
        return _proof(absent)

    def stay_away(self, fault: str, leave: Leave) -> Proof:
        return _proof([self._hosts[node].node is None for node in leave.nodes])

    def terminate(self, fault: str, restart: Restart, done: Callable[[], None]) -> None:
        """Let the nodes end by themselves, and call `done` when all have ended or had their time."""
        self._were_running[fault] = [self._hosts[node].is_alive for node in restart.nodes]
        running = set(restart.nodes)

        def has_ended(node: int) -> None:
            running.remove(node)
            if not running:
                done()

        for node in restart.nodes:
            self._hosts[node].terminate(partial(has_ended, node))

    def start_again(self, fault: str, restart: Restart) -> Proof:
        self._release(fault, restart.nodes)
        return _proof(self._were_running.pop(fault))

    def stop_member(self, fault: str, member: Member) -> None:
        self.stop(fault, member)
        for node in member.nodes:
            if member.back == "wiped":
                self._hosts[node].kill("wipe")
            self._hosts[node].killed = True  # also if it has ended by itself

    def start_member(self, fault: str, member: Member) -> Proof:
        for node in member.nodes:
            self._hosts[node].joined = member.members
        self._release(fault, member.nodes)
        return {}

    def back_up(self, fault: str, restore: Restore) -> None:
        self._copies[fault] = {node: self._hosts[node].disk.copy() for node in restore.nodes}

    def restore(self, fault: str, restore: Restore) -> Proof:
        self.stop(fault, restore)
        changed = [self._hosts[node].disk.restore(copy) for node, copy in self._copies.pop(fault).items()]
        for node in restore.nodes:
            self._hosts[node].lost_disk = True
        self._release(fault, restore.nodes)
        return _proof(changed)

    def upgrade(self, fault: str, upgrade: Upgrade) -> Proof:
        changed = [self._versions[node] != upgrade.to and self._hosts[node].killed for node in upgrade.nodes]
        for node in upgrade.nodes:
            self._versions[node] = upgrade.to
        self._release(fault, upgrade.nodes)
        return _proof(changed)

    def break_disks(self, fault: str, disk: Disk) -> None:
        self.has_hit_disks = True
        for node in disk.nodes:
            self._hosts[node].disk.errors[fault] = disk.error
            if disk.once:
                self._hosts[node].disk.fails_once.add(fault)
            self._hosts[node].on_disk_exit = partial(self._supervise, node)

    def _supervise(self, node: int) -> None:
        self._loop.at(self._loop.now + RESTART_NS * bool(self._hosts[node].disk.errors), self._restart, node)

    def repair_disks(self, fault: str, disk: Disk) -> Proof:
        for node in disk.nodes:
            del self._hosts[node].disk.errors[fault]
            disk_works = not self._hosts[node].disk.errors
            if self._plan.machines.restart_after_disk_errors and disk_works:
                self._hosts[node].kill("keep")
            self._restart(node)
        failures = [self._hosts[node].disk.failures.pop(fault, 0) for node in disk.nodes]
        return _proof(failures) | self._skipped("no disk errors", disk.nodes)

    def slow_disks(self, fault: str, slow: SlowDisk) -> None:
        self.has_hit_disks = True
        for node in slow.nodes:
            self._hosts[node].disk.delays[fault] = Delay(int(slow.delay_ms * 1e6), self.times.latest_end(fault))

    def hasten_disks(self, fault: str, slow: SlowDisk) -> Proof:
        for node in slow.nodes:
            del self._hosts[node].disk.delays[fault]
        syncs = [self._hosts[node].disk.delayed.pop(fault, 0) for node in slow.nodes]
        return _proof(syncs) | {"syncs": sum(syncs)} | self._skipped("no slow syncs", slow.nodes)

    def _limits_of_power_loss(self, nodes: Iterable[int]) -> Proof:
        disks = [self._hosts[node].disk for node in nodes]
        if why := next(filter(None, (disk.why_no_power_loss() for disk in disks)), ""):
            return _needs_real_nodes(why)
        spared = sorted({name for disk in disks for name in disk.spared_files()})
        if not spared:
            return {}
        names = spared[:FILES_NAMED_MAX]
        return {SPARED_FILES: ", ".join(names), BEYOND_BACKEND: spared_words(names)}

    def _skipped(self, what: str, nodes: Iterable[int]) -> Proof:
        why = next(filter(None, (self._hosts[node].disk.uncontrolled() for node in nodes)), "")
        return _needs_real_nodes(f"{what}: {why}") if why else {}

    def start_strangers(self, fault: str, stranger: Stranger) -> None:
        self.stop(fault, stranger)
        for node in stranger.nodes:
            self._strangers.start(fault, node)

    def stop_strangers(self, fault: str, stranger: Stranger) -> Proof:
        frames = [self._strangers.stop(fault, node) for node in stranger.nodes]
        self._release(fault, stranger.nodes)
        return _proof(frames)


def _proof(effects: Collection[int]) -> Proof:
    """`effects` has the number of effects on each node of a fault."""
    return {"bites": sum(effects), "bit": sum(map(bool, effects)), "of": len(effects)}


def _needs_real_nodes(why: str) -> Proof:
    return {"skipped": f"{why}; this needs {local_backend()}", BEYOND_BACKEND: why}
