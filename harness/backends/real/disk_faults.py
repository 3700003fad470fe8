"""Handlers of the faults on a node's disk: a restore from an older copy, writes that fail, and slow syncs."""

from __future__ import annotations

import asyncio
import time
from collections import Counter
from contextlib import closing, suppress
from functools import partial

from faults.fault import Proof
from faults.kinds.disk import Disk
from faults.kinds.restore import Restore
from faults.kinds.slow_disk import SlowDisk
from harness.backends.backend import Answer, Op
from harness.backends.real.answers import NoAnswer
from harness.backends.real.disk_copy import DiskCopy
from harness.backends.real.handler import Handler, HandlerContext, node_proof
from harness.plan.workloads import WORKLOADS
from harness.subjects.subject import Subject
from harness.support.errors import HostError

POLL_INTERVAL_S = 0.2
EXIT_TIMEOUT_S = 10.0
"""A node may take this long to end after a failed write."""


def is_write(op: Op, subject: Subject) -> bool:
    """Return whether the operation counts for the proof of a `disk` fault."""
    return bool(op.object) and op.action != "read" and (op.type in WORKLOADS or subject.kind.own_clients)


def is_served(op: Op, answer: Answer) -> bool:
    """Return whether the answer is usual with a working disk.  A service also refuses then, as for a wrong `cas`."""
    return answer.outcome == "ok" or (answer.outcome == "fail" and op.refusable)


class OnRestores(Handler):
    """Copies disks, and restarts the nodes from the copies.  A disk must have changed in between."""

    def __init__(self, context: HandlerContext) -> None:
        super().__init__(context)
        self._copies: dict[tuple[str, int], DiskCopy] = {}

    async def inject(self, name: str, fault: Restore) -> Proof:
        async def copy(node: int) -> None:
            self._copies[name, node] = await self.machines.copy_disk(node)

        await self.states.for_each(fault.nodes, copy)
        return {"bytes": sum(size for node in fault.nodes for size, _ in self._copies[name, node].files.values())}

    async def lift(self, name: str, fault: Restore) -> Proof:
        changed: list[bool] = []

        async def restore(node: int) -> None:
            await self.states.kill(name, node, wipe=False)
            if self.states.is_dead(node):  # otherwise the node has crashed, and its disk is evidence
                with closing(await self.machines.copy_disk(node)) as latest:
                    changed.append(latest.files != self._copies[name, node].files)
                await self.machines.restore_disk(node, self._copies[name, node])
            await self.states.release(name, node)

        await self.states.undo_each(fault.nodes, restore)
        await self.clean_up(name, fault)
        return {**node_proof(fault.nodes, sum(map(self.states.death_was_observed, fault.nodes))), "bites": sum(changed)}

    async def clean_up(self, name: str, fault: Restore) -> None:
        for node in fault.nodes:
            if (name, node) in self._copies:
                self._copies.pop((name, node)).close()

    async def close(self) -> None:
        for copy in self._copies.values():
            copy.close()


class OnDisks(Handler):
    """Makes writes to files fail.  A node that ends meanwhile stays down, and restarts when the fault ends.

    A disk image becomes really full.  A node that still serves writes may have reserved space, so all its writes are
    then made to fail, as they are without an image.

    The kernel does not count the failures.  So the effects are the nodes that ended, and the clients' writes that
    came to a running node: the contract makes the node write those to its disk.  A node may also report a count.
    A server has no contract, so only the writes that it has not served count, and the errors in its output.
    """

    def __init__(self, context: HandlerContext) -> None:
        super().__init__(context)
        self._ended: Counter[str] = Counter()
        self._reported_before: dict[str, int] = {}
        self._writes_before: dict[str, int] = {}
        self._only_full: dict[str, dict[int, int]] = {}  # fault -> node -> the writes that it had served before

    async def inject(self, name: str, fault: Disk) -> Proof:
        only_full = self._only_full[name] = {}

        async def fail(node: int) -> None:
            if await asyncio.to_thread(self.machines.ended, node) is None:
                self.states.failing_disks.setdefault(node, set()).add(name)
                if self.states.is_dead(node):
                    return
                if fault.error == "full" and await self.machines.fill_disk(node, full=True):
                    only_full[node] = self.run.outcomes[node, True]
                else:
                    await self.machines.fail_writes(node, failing=True)

        self._reported_before[name] = await self._reported(fault)
        await self.states.undo_each(fault.nodes, fail)
        self._writes_before[name] = self._writes(fault)
        self._tasks[name] = asyncio.ensure_future(self._watch(name, fault))
        return {"disks": len(fault.nodes), "filled": len(only_full)}

    def _writes(self, fault: Disk) -> int:
        if not self.run.subject.kind.contract:
            return sum(self.run.outcomes[node, False] for node in fault.nodes)
        return sum(self.run.writes[node] for node in fault.nodes)

    def _served_while_full(self, name: str, node: int) -> int:
        served = self.run.outcomes[node, True]
        return served - self._only_full.get(name, {}).get(node, served)

    def _discount(self, name: str, node: int) -> None:
        """Leave the writes that may have gone into reserved space out of the proof."""
        if self.run.subject.kind.contract:
            self._writes_before[name] += self._served_while_full(name, node)
        self._only_full[name].pop(node, None)

    async def _look(self, name: str, node: int) -> None:
        if (
            not await self._has_ended(name, node)
            and not self.states.is_dead(node)
            and self._served_while_full(name, node)
        ):
            await self.machines.fail_writes(node, failing=True)
            if name in self._only_full:  # the fault may have been lifted meanwhile
                self._discount(name, node)

    async def _reported(self, fault: Disk) -> int:
        count = 0
        for node in fault.nodes:
            if not self.run.subject.kind.contract:
                count += await self.machines.disk_errors_logged(node)
            elif not self.states.is_stopped(node):
                with suppress(NoAnswer, KeyError, TypeError, ValueError):
                    count += int((await self.control.status(node))["failed_writes"])
        return count

    async def _watch(self, name: str, fault: Disk) -> None:
        while True:
            await asyncio.sleep(POLL_INTERVAL_S)
            await asyncio.shield(self.states.undo_each(fault.nodes, partial(self._look, name)))

    async def _has_ended(self, name: str, node: int) -> bool:
        """Return whether the node has ended by itself.  If the disk explains that, hold the node dead."""
        reason = await asyncio.to_thread(self.machines.ended, node)
        if reason is not None and self.states.is_excused(node, reason):
            self._ended[name] += 1
            await self.states.hold_ended(name, node)
        return reason is not None

    async def lift(self, name: str, fault: Disk) -> Proof:
        await self._cancel(name)
        for node in fault.nodes:
            self._discount(name, node)
        del self._only_full[name]
        writes = max(0, self._writes(fault) - self._writes_before.pop(name))
        reported = max(0, await self._reported(fault) - self._reported_before.pop(name))
        await self.clean_up(name, fault, restart=self.run.plan.machines.restart_after_disk_errors)
        ended = self._ended.pop(name, 0)
        return {"bites": max(writes, reported) + ended, "reported": reported, "writes": writes, "ended": ended}

    async def clean_up(self, name: str, fault: Disk, *, restart: bool = False) -> None:
        async def repair(node: int) -> None:
            faults = self.states.failing_disks.get(node, set())
            try:
                if faults == {name} and not self.states.is_dead(node):
                    await self.machines.fill_disk(node, full=False)
                    await self.machines.fail_writes(node, failing=False)
            except HostError:
                await self._settle(name, node)
                if not self.states.is_dead(node):
                    raise
            await self._settle(name, node)
            if restart and faults == {name}:
                await self.states.kill(name, node, wipe=False)
            faults.discard(name)
            await self.states.release(name, node)

        await self.states.undo_each(fault.nodes, repair)

    async def _settle(self, name: str, node: int) -> None:
        """Wait until the node serves or has ended, because a write may have failed a moment ago."""
        until = time.monotonic() + EXIT_TIMEOUT_S
        while not await self._has_ended(name, node) and not self.states.is_stopped(node) and time.monotonic() < until:
            await asyncio.sleep(POLL_INTERVAL_S)
            with suppress(NoAnswer, KeyError, TypeError):
                if (await self.control.status(node))["state"] == "serving":
                    return


class OnSlowDisks(Handler):
    """Delays syncs, and counts them.  A node that restarts or continues gets the delay again within LOOK_EVERY_S."""

    def __init__(self, context: HandlerContext) -> None:
        super().__init__(context)
        self._in_force: dict[str, SlowDisk] = {}
        self._before: dict[str, list[int]] = {}

    async def _delay(self, node: int) -> None:
        delays = [fault.delay_ms for fault in self._in_force.values() if node in fault.nodes]
        await self.machines.delay_syncs(node, 0 if self.states.is_stopped(node) else max(delays, default=0))

    async def _count(self, fault: SlowDisk) -> list[int]:
        """Return the delayed syncs of each node, and give it the delay of the faults that are in force now."""

        async def renew(node: int) -> None:
            await self.machines.delay_syncs(node, 0)
            await self._delay(node)

        await self.states.undo_each(fault.nodes, renew)
        return [self.machines.delayed_syncs[node] for node in fault.nodes]

    async def inject(self, name: str, fault: SlowDisk) -> Proof:
        self._in_force[name] = fault
        self._before[name] = await self._count(fault)
        self._tasks[name] = asyncio.ensure_future(self._watch(fault))
        return {"disks": len(fault.nodes)}

    async def _watch(self, fault: SlowDisk) -> None:
        while True:
            await asyncio.sleep(POLL_INTERVAL_S)
            with suppress(HostError):  # a process may end while strace attaches; the next look tries again
                await asyncio.shield(self.states.for_each(fault.nodes, self._delay))

    async def lift(self, name: str, fault: SlowDisk) -> Proof:
        await self._cancel(name)
        del self._in_force[name]
        syncs = [now - before for now, before in zip(await self._count(fault), self._before.pop(name), strict=True)]
        return {**node_proof(fault.nodes, sum(map(bool, syncs))), "bites": sum(syncs), "syncs": sum(syncs)}

    async def clean_up(self, name: str, fault: SlowDisk) -> None:
        del self._in_force[name]
        await self._count(fault)
