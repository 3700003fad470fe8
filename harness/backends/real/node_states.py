"""Holds real nodes paused or dead for as long as faults need it.

Faults may overlap.  As in the simulator, a node stays paused or dead while any fault holds it so.  The skews in force
must show when a node has restarted.  Otherwise `lost` says so, and the verdict is unknown.

If a node has ended by itself, there is nothing to undo.  The run continues, because this is a finding against the mesh.
"""

from __future__ import annotations

import asyncio
import re
import time
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Any, NamedTuple

from harness.backends.real.answers import NoAnswer
from harness.backends.real.clocks import Clocks
from harness.backends.real.configuration import CLOCK
from harness.backends.real.hosts import Hosts
from harness.backends.skew_stops import RESTART_NS, SkewStops
from harness.plan.plan import Plan
from harness.support.errors import HostError

EXIT_NOTICE_TIMEOUT_S = 1.0
"""A node's host knows that the node has ended within this time."""
SILENCE_TIMEOUT_S = 0.2
"""A node that answers within this time is not paused."""
BUG_EXIT = re.compile(r"(ended \()?exit 70\b")
"""How `Machines.ended` begins for a node that reports a bug of its own."""

STOP_UNDER_SKEW = "(stop under a skew)"
"""Stands in for the id of a fault while it holds such a node dead."""

NodeAction = Callable[[int], Awaitable[object]]


class Death(NamedTuple):
    """A killed node: its `Machines.life` before, whether it was silent afterwards, and whether to wipe its disk."""

    life: str
    silent: bool
    wiped: bool


BeforePause = Callable[[int], Awaitable[dict[str, int] | None]]
"""Fetches a node's events, and returns its counts of work.  It returns None if the node did not answer."""


class NodeStates:
    """Pauses and kills nodes and sets their clocks, and remembers which faults need this.

    `before_kill` is called just before a node is killed, and `before_restart` just before it starts again.
    `after_restart` gets the node and the time that its restart took (ns).
    """

    def __init__(
        self,
        hosts: Hosts,
        *,
        before_kill: Callable[[int], Any],
        before_restart: Callable[[int], None],
        before_pause: BeforePause | None = None,
        after_restart: Callable[[int, int], None] | None = None,
        plan: Plan | None = None,
    ) -> None:
        self._hosts, self._machines = hosts, hosts.machines
        self.clocks = Clocks(hosts.control)
        self.skew_stops = SkewStops(plan)
        self._before_kill = before_kill
        self._before_restart = before_restart
        self._after_restart = after_restart
        self._before_pause = before_pause
        self.work_at_pause: dict[int, dict[str, int] | None] = {}
        """What `before_pause` has returned for each node that has not run since."""
        self._held: dict[int, set[str]] = {}  # node -> the faults that hold it dead or paused
        self._dead: set[int] = set()
        self._deaths: dict[int, Death] = {}
        self._seen_dead: dict[int, bool] = {}  # node -> whether its last death and restart were observed
        self._lost: dict[str, str] = {}
        self._locks: dict[int, asyncio.Condition] = {}
        self.gone: set[int] = set()
        """The nodes that have left for good."""
        self.twins: set[int] = set()
        """The instances that run as twins."""
        self.strangers: dict[int, str] = {}
        """For a node at whose address another program runs, the fault that has started this program."""
        self.failing_disks: dict[int, set[str]] = {}
        """The faults that make the writes of each node fail."""

    def is_dead(self, node: int) -> bool:
        """Return whether a fault holds the node dead."""
        return node in self._dead

    def is_held(self, node: int) -> bool:
        """Return whether a fault holds the node dead or paused."""
        return bool(self._held.get(node))

    def holds(self, fault: str, node: int) -> bool:
        return fault in self._held.get(node, ())

    def hold_absent(self, fault: str, node: int) -> None:
        """Note that the node does not start until `fault` lets it go."""
        self._held.setdefault(node, set()).add(fault)
        self._dead.add(node)
        self._deaths[node] = Death("", silent=True, wiped=False)

    async def forget_twin(self, twin: int) -> None:
        """Call this just before the twin is killed."""
        if twin in self.twins:
            self.twins.remove(twin)
            await self._before_kill(twin)

    def is_excused(self, node: int, reason: str) -> bool:
        """Return whether a failing disk explains why the node has ended by itself."""
        if not self.failing_disks.get(node):
            return False
        return (
            not BUG_EXIT.match(reason) or not self._machines.subjects[node].kind.contract
        )  # a server has its own codes

    async def hold_ended(self, fault: str, node: int) -> None:
        """Treat a node that has ended by itself as one that `fault` has killed."""
        await self._machines.kill(node, wipe=False)
        self.hold_absent(fault, node)
        await self._before_kill(node)

    async def restart_stopped(self, node: int) -> None:
        """Start a node again that has stopped under a skew."""
        self.skew_stops.note_stop(node)
        await self.for_each([node], partial(self.hold_ended, STOP_UNDER_SKEW))
        await asyncio.sleep(RESTART_NS / 1e9)
        for fault, step in self.skew_stops.take_steps(time.monotonic_ns()).items():
            await self.undo_each(step.nodes, partial(self.set_skew, fault, 0))
        await self.undo_each([node], partial(self.release, STOP_UNDER_SKEW))

    async def _hold_if_ended(self, fault: str, node: int) -> None:
        reason = await asyncio.to_thread(self._machines.ended, node) if self.failing_disks.get(node) else None
        if reason is not None and self.is_excused(node, reason):
            await self.hold_ended(fault, node)

    def is_stopped(self, node: int) -> bool:
        """Return whether the node is dead, paused or still starting."""
        return self.is_held(node) or self.is_dead(node)

    def lost_skew(self, fault: str) -> str | None:
        """Return one line if the end of `fault` let a node run without a skew that was in force."""
        return self._lost.get(fault)

    async def for_each(self, nodes: Sequence[int], what: NodeAction, *, running: bool = False) -> None:
        """Call `what` for all nodes in parallel, and wait for all.  Then raise the first error, if there is one.

        Two faults never act on one node at the same time.  With `running`, wait until no fault holds the node.
        """

        async def one(node: int) -> None:
            lock = self._locks.setdefault(node, asyncio.Condition())
            async with lock:
                await lock.wait_for(lambda: not (running and self.is_held(node)) or node in self.gone)
                try:
                    await what(node)
                finally:
                    lock.notify_all()

        results = await asyncio.gather(*(one(node) for node in nodes), return_exceptions=True)
        for result in results:
            if isinstance(result, BaseException):
                raise result

    async def undo_each(self, nodes: Sequence[int], what: NodeAction, *, running: bool = False) -> None:
        """Call `what` as `each` does, but ignore errors of nodes that have ended by themselves."""

        async def one(node: int) -> None:
            try:
                await what(node)
            except (HostError, NoAnswer):
                if not await self._has_ended(node):
                    raise

        await self.for_each(nodes, one, running=running)

    async def _has_ended(self, node: int) -> bool:
        """Return whether the node has ended by itself.

        The node's host may know this only a moment after a request to the node has failed.
        """
        until = time.monotonic() + EXIT_NOTICE_TIMEOUT_S
        while (ended := await asyncio.to_thread(self._machines.ended, node)) is None and time.monotonic() < until:
            await asyncio.sleep(SILENCE_TIMEOUT_S)
        return ended is not None

    async def pause(self, fault: str, node: int) -> None:
        """Pause the node until `fault` lets it go.  Call `let_go` even after an error."""
        await self._hold_if_ended(fault, node)
        held = self.is_held(node)
        if not held and self._before_pause is not None:
            self.work_at_pause[node] = await self._before_pause(node)
        self._held.setdefault(node, set()).add(fault)
        if not held:
            self.skew_stops.pause(node, time.monotonic_ns())
            await self._machines.pause(node)

    async def stands_still(self, node: int) -> bool:
        """Return whether the node is dead, or paused and silent.

        The host's word is not enough, because it may be wrong.
        """
        if self.is_dead(node):
            return True
        return await self._is_silent(node) if self._machines.paused(node) else False

    async def kill(self, fault: str, node: int, *, wipe: bool, gently: NodeAction | None = None) -> None:
        """Kill the node, and keep it dead until `fault` lets it go.  Call `let_go` even after an error.

        If another fault has already killed the node, only wipe its disk.  A node that has ended by itself stays as it
        is.  `gently` gets the chance to end the node first, unless the node is paused or its disk fails.
        """
        await self._hold_if_ended(fault, node)
        unhindered = not self.is_held(node) and not self.failing_disks.get(node)
        self._held.setdefault(node, set()).add(fault)
        death = self._deaths.get(node)
        if death is not None:
            if wipe and not death.wiped:
                await self._machines.kill(node, wipe=True)
                self._deaths[node] = death._replace(wiped=True)
        elif await asyncio.to_thread(self._machines.ended, node) is None:
            life = await asyncio.to_thread(self._machines.life, node)
            self._dead.add(node)
            await self._before_kill(node)
            if gently is not None and unhindered:
                await gently(node)
            await self._machines.kill(node, wipe=wipe)
            self._deaths[node] = Death(life, await self._is_silent(node), wipe)

    def death_was_observed(self, node: int) -> bool:
        """Return whether the node's death and restart were observed.

        If another fault still holds the node dead, it is enough that the death was observed.
        """
        return self._seen_dead.pop(node, False) or (node in self._deaths and self._deaths[node].silent)

    async def release(self, fault: str, node: int) -> None:
        """End the hold of `fault` on the node.  If no other fault holds the node, it continues or restarts.

        A node that has ended by itself is not restarted.
        """
        held = self._held.get(node, set())
        if fault not in held:
            return
        held.discard(fault)
        if held:
            return
        self.work_at_pause.pop(node, None)
        self.skew_stops.resume(node, time.monotonic_ns())
        try:
            if await asyncio.to_thread(self._machines.ended, node) is not None:
                return
            restarts = self.is_dead(node)
            await (self._restart(node) if restarts else self._resume(node))
        finally:
            self._dead.discard(node)
        if restarts and (skews := await self._unseen_skews(node)):
            self._lost[fault] = (
                f"node {node} restarted, and its clock did not show {', '.join(skews)}: "
                f"a node must read {CLOCK} at its start (docs/reference/node-contract.md), "
                "and a server must obey its skew"
            )
        await self.clocks.send(node)
        if not restarts and (skews := await self._unseen_skews(node)):
            self._lost[fault] = f"node {node} continued, and its clock did not show {', '.join(skews)}"
        if restarts and self.failing_disks.get(node):
            await self._machines.fail_writes(node, failing=True)

    async def _unseen_skews(self, node: int) -> list[str]:
        """Return the skews that the node's clock does not show.  A node that has rightly stopped has no clock."""
        skews = await self.clocks.observe(node)
        if skews and self.skew_stops.may_stop(time.monotonic_ns()) and await self._has_ended(node):
            return []
        return skews

    async def _resume(self, node: int) -> None:
        await self.clocks.preset(node)
        await self._machines.resume(node)

    async def _restart(self, node: int) -> None:
        """Start the node again, and record whether its death and its new start were observed.

        If its disk was to be wiped, it must also have been empty.
        """
        begun = time.monotonic_ns()
        death = self._deaths.get(node)
        if death is None:  # the kill has failed, perhaps before the node was dead
            await self._machines.kill(node, wipe=False)
        empty = await asyncio.to_thread(self._machines.is_empty, node)
        self._deaths.pop(node, None)
        self._seen_dead[node] = death is not None and death.silent and (empty or not death.wiped)
        await self.clocks.preset(node)
        self._before_restart(node)
        self._machines.note_start(node)  # its first look-up may come before its start is confirmed
        await self._hosts.restart(node)  # if this fails, the death still counts as observed
        if self._after_restart is not None:
            self._after_restart(node, time.monotonic_ns() - begun)
        life = await asyncio.to_thread(self._machines.life, node)
        if death is not None and life == death.life:
            self._seen_dead.pop(node, None)  # an overlapping fault may have taken the entry meanwhile

    async def _is_silent(self, node: int) -> bool:
        try:
            await self._hosts.control.status(node, SILENCE_TIMEOUT_S)
        except NoAnswer:
            return True
        return False

    async def set_skew(self, fault: str, offset: int, node: int) -> None:
        """Set how much `fault` adds to the node's wall clock (ns).

        The clock of a dead or paused node is set when the node continues.
        """
        await self.clocks.turn(fault, offset, node, running=not self.is_held(node))
        await self.observe_clock(node)

    async def observe_clock(self, node: int) -> None:
        """Read the node's clock, unless a fault holds the node."""
        if not self.is_held(node):
            await self.clocks.observe(node)
