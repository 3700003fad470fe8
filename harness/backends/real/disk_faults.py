"""Handlers for the faults on a real node's disk.

    restore     the node restarts from an older copy of its disk
    disk        the node's writes to files fail, for example because the disk is full
    slow-disk   the node's syncs (fsync and the like) are delayed

`RealFaults` calls `inject` when a fault starts, and `lift` when it ends.  `lift` returns the evidence for the history,
in which "bites" is the number of observed effects.  `name` is the fault's id.  `handler.py` describes this interface.
"""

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
"""The longest time that a node may take to exit after a failed write."""


def is_write(op: Op, subject: Subject) -> bool:
    """Return whether the operation is a write that counts as evidence for a `disk` fault."""
    return bool(op.object) and op.action != "read" and (op.type in WORKLOADS or subject.kind.own_clients)


def is_served(op: Op, answer: Answer) -> bool:
    """Return whether a node with a working disk could give this answer: success, or a refusal like a failed `cas`."""
    return answer.outcome == "ok" or (answer.outcome == "fail" and op.refusable)


class OnRestores(Handler):
    """Copies the disks when the fault starts, and restarts the nodes from these copies when it ends.

    Each disk that has changed in between is one effect.
    """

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
    """Makes the nodes' writes to files fail.  A node that exits meanwhile stays down until the fault ends.

    If the fault asks for a full disk and the node has its own disk image, the image is really filled.  The node may
    have reserved space, though.  So if it still serves writes, all its file writes are made to fail, as without an
    image.

    The kernel does not count failed writes, so the effects are inferred.  Each node that exits is one.  In addition:

    - A node under the node contract must store each client write on its disk.  So each client write that was sent to
      the running node counts.  The node may also report its own count, and the larger number is used.
    - Other servers make no such promise.  For them, only the writes that they have not served count, or the disk errors
      in their logs.
    """

    def __init__(self, context: HandlerContext) -> None:
        super().__init__(context)
        self._exits: Counter[str] = Counter()  # fault -> how many nodes have exited because of it
        self._reported_before: dict[str, int] = {}  # fault -> `_reported_failures` at its start
        self._writes_before: dict[str, int] = {}  # fault -> the part of `_failed_writes` that it has not caused
        # For each fault, the nodes whose disk image is full, but whose writes are not yet forced to fail.  Each has
        # the number of client writes that it had served when its image was filled.
        self._only_full: dict[str, dict[int, int]] = {}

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

        self._reported_before[name] = await self._reported_failures(fault)
        await self.states.undo_each(fault.nodes, fail)
        self._writes_before[name] = self._failed_writes(fault)
        self._tasks[name] = asyncio.ensure_future(self._watch(name, fault))
        return {"disks": len(fault.nodes), "filled": len(only_full)}

    def _failed_writes(self, fault: Disk) -> int:
        """Return the running total of the client writes that count as effects on the fault's nodes.

        The class docstring says which writes count.  The total covers the whole run, so only its growth under the
        fault matters.
        """
        if not self.run.subject.kind.contract:
            return sum(self.run.outcomes[node, False] for node in fault.nodes)
        return sum(self.run.writes[node] for node in fault.nodes)

    def _served_while_full(self, name: str, node: int) -> int:
        """Return how many writes the node has served since its image was filled, or 0 if it is not in `_only_full`."""
        served = self.run.outcomes[node, True]
        return served - self._only_full.get(name, {}).get(node, served)

    def _discount_served_writes(self, name: str, node: int) -> None:
        """Do not count the writes that the node has served on a full disk.  They may have gone into reserved space."""
        if self.run.subject.kind.contract:
            self._writes_before[name] += self._served_while_full(name, node)
        self._only_full[name].pop(node, None)

    async def _poll_node(self, name: str, node: int) -> None:
        """Notice if the node has exited.  If it still serves writes on a full disk, force them to fail."""
        if await self._hold_if_exited(name, node) or self.states.is_dead(node):
            return
        if self._served_while_full(name, node):
            await self.machines.fail_writes(node, failing=True)
            if name in self._only_full:  # the fault may have been lifted meanwhile
                self._discount_served_writes(name, node)

    async def _reported_failures(self, fault: Disk) -> int:
        """Return how many failed writes the fault's nodes have reported, in their status or in their logs."""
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
            await asyncio.shield(self.states.undo_each(fault.nodes, partial(self._poll_node, name)))

    async def _hold_if_exited(self, name: str, node: int) -> bool:
        """Return whether the node has exited by itself.  If the failing disk explains that, keep the node dead."""
        reason = await asyncio.to_thread(self.machines.ended, node)
        if reason is not None and self.states.is_excused(node, reason):
            self._exits[name] += 1
            await self.states.hold_ended(name, node)
        return reason is not None

    async def lift(self, name: str, fault: Disk) -> Proof:
        await self._cancel(name)
        for node in fault.nodes:
            self._discount_served_writes(name, node)
        del self._only_full[name]
        writes = max(0, self._failed_writes(fault) - self._writes_before.pop(name))
        reported = max(0, await self._reported_failures(fault) - self._reported_before.pop(name))
        await self.clean_up(name, fault, restart=self.run.plan.machines.restart_after_disk_errors)
        ended = self._exits.pop(name, 0)
        return {"bites": max(writes, reported) + ended, "reported": reported, "writes": writes, "ended": ended}

    async def clean_up(self, name: str, fault: Disk, *, restart: bool = False) -> None:
        """Make writes work again, unless another fault covers the node.  With `restart`, also restart the node."""

        async def restore_writes(node: int) -> None:
            faults = self.states.failing_disks.get(node, set())
            try:
                if faults == {name} and not self.states.is_dead(node):
                    await self.machines.fill_disk(node, full=False)
                    await self.machines.fail_writes(node, failing=False)
            except HostError:
                await self._wait_until_serving_or_down(name, node)
                if not self.states.is_dead(node):
                    raise
            await self._wait_until_serving_or_down(name, node)
            if restart and faults == {name}:
                await self.states.kill(name, node, wipe=False)
            faults.discard(name)
            await self.states.release(name, node)

        await self.states.undo_each(fault.nodes, restore_writes)

    async def _wait_until_serving_or_down(self, name: str, node: int) -> None:
        """Wait until the node serves again or has exited.  It may still be reacting to a write that has just failed."""
        deadline = time.monotonic() + EXIT_TIMEOUT_S
        while (
            not await self._hold_if_exited(name, node)
            and not self.states.is_stopped(node)
            and time.monotonic() < deadline
        ):
            await asyncio.sleep(POLL_INTERVAL_S)
            with suppress(NoAnswer, KeyError, TypeError):
                if (await self.control.status(node))["state"] == "serving":
                    return


class OnSlowDisks(Handler):
    """Delays the nodes' syncs.  Each delayed sync is one effect.

    A pause or a kill ends the delay, so it is applied again every POLL_INTERVAL_S.
    """

    def __init__(self, context: HandlerContext) -> None:
        super().__init__(context)
        self._in_force: dict[str, SlowDisk] = {}
        self._syncs_before: dict[str, list[int]] = {}

    async def _apply_delay(self, node: int) -> None:
        """Give the node the longest delay of the faults that cover it now, or none if the node is not running."""
        delays = [fault.delay_ms for fault in self._in_force.values() if node in fault.nodes]
        await self.machines.delay_syncs(node, 0 if self.states.is_stopped(node) else max(delays, default=0))

    async def _collect_counts(self, fault: SlowDisk) -> list[int]:
        """Return the number of delayed syncs of each node so far, and apply the delays that are in force now."""

        async def renew(node: int) -> None:
            await self.machines.delay_syncs(node, 0)  # the syncs are only counted when a delay ends
            await self._apply_delay(node)

        await self.states.undo_each(fault.nodes, renew)
        return [self.machines.delayed_syncs[node] for node in fault.nodes]

    async def inject(self, name: str, fault: SlowDisk) -> Proof:
        self._in_force[name] = fault
        self._syncs_before[name] = await self._collect_counts(fault)
        self._tasks[name] = asyncio.ensure_future(self._watch(fault))
        return {"disks": len(fault.nodes)}

    async def _watch(self, fault: SlowDisk) -> None:
        while True:
            await asyncio.sleep(POLL_INTERVAL_S)
            with suppress(HostError):  # a process may end while strace attaches; the next poll retries
                await asyncio.shield(self.states.for_each(fault.nodes, self._apply_delay))

    async def lift(self, name: str, fault: SlowDisk) -> Proof:
        await self._cancel(name)
        del self._in_force[name]
        syncs = [
            now - before
            for now, before in zip(await self._collect_counts(fault), self._syncs_before.pop(name), strict=True)
        ]
        return {**node_proof(fault.nodes, sum(map(bool, syncs))), "bites": sum(syncs), "syncs": sum(syncs)}

    async def clean_up(self, name: str, fault: SlowDisk) -> None:
        del self._in_force[name]
        await self._collect_counts(fault)
