"""Keeps real nodes paused or dead for as long as any fault needs that.

Fault handlers pause and kill nodes through `NodeStates`, because faults may overlap.  `pause` and `kill` put a *hold*
on the node for one fault, and `release` removes it.  The node resumes or restarts when its last hold is gone, as in the
simulator.  For example:

    pause("a", 1)     node 1 is paused
    kill("b", 1)      node 1 is dead
    release("b", 1)   it stays dead, because "a" still holds it
    release("a", 1)   it restarts

A *skew* is a fault that shifts a node's wall clock.  It must still be in force when the node runs again.  If the node's
clock does not show it then, `lost_skew` says so, and the verdict is unknown.

A node that has exited by itself is not restarted, and errors in undoing its faults are ignored.  The run continues,
because the crash is a finding against the subject.  The exceptions are exits that a fault explains: a failing disk, or
a skew under which the plan lets nodes stop.  Such a node is treated as if the fault had killed it.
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
"""The longest time until `Machines.ended` reports that a node has exited."""
EXIT_POLL_INTERVAL_S = 0.2
SILENCE_TIMEOUT_S = 0.2
"""A node counts as silent if it does not answer within this time."""
BUG_EXIT = re.compile(r"(ended \()?exit 70\b")
"""Matches the result of `Machines.ended` for exit code 70, by which a node reports a bug of its own."""

STOP_UNDER_SKEW = "(stop under a skew)"
"""The fault id of the hold on a node that has exited because of a skew."""

NodeAction = Callable[[int], Awaitable[object]]


class Death(NamedTuple):
    """What is known about a kill, until the node restarts."""

    life: str
    """The id of the killed process, from `Machines.life`."""
    silent: bool
    """Whether the node has stopped answering."""
    wiped: bool
    """Whether its disk was wiped."""


BeforePause = Callable[[int], Awaitable[dict[str, int] | None]]
"""Fetches a node's events, and returns its work counters.  It returns None if the node did not answer."""


class NodeStates:
    """Pauses and kills nodes, sets their clocks, and remembers which faults need this.

    The callbacks get the node.  `before_pause`, `before_kill` and `before_restart` are called just before these steps.
    `after_restart` also gets the time that the restart took (ns).  `fault` is always the id of a fault.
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
        self._holds: dict[int, set[str]] = {}  # node -> the faults that hold it dead or paused
        self._dead: set[int] = set()
        self._deaths: dict[int, Death] = {}
        self._observed_deaths: dict[int, bool] = {}  # node -> whether its last death and restart were observed
        self._lost_skews: dict[str, str] = {}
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
        return bool(self._holds.get(node))

    def holds(self, fault: str, node: int) -> bool:
        """Return whether this particular fault holds the node."""
        return fault in self._holds.get(node, ())

    def hold_absent(self, fault: str, node: int) -> None:
        """Hold a node that is not running, so that it does not start until `fault` releases it."""
        self._holds.setdefault(node, set()).add(fault)
        self._dead.add(node)
        self._deaths[node] = Death("", silent=True, wiped=False)

    async def forget_twin(self, twin: int) -> None:
        """Stop tracking a twin (a second process with a node's identity).  Call this just before it is killed."""
        if twin in self.twins:
            self.twins.remove(twin)
            await self._before_kill(twin)

    def is_excused(self, node: int, reason: str) -> bool:
        """Return whether a failing disk explains the node's exit.  `reason` is the result of `Machines.ended`."""
        if not self.failing_disks.get(node):
            return False
        if not BUG_EXIT.match(reason):
            return True
        # Exit code 70 means a bug only under the node contract.  Other servers have their own codes.
        return not self._machines.subjects[node].kind.contract

    async def hold_ended(self, fault: str, node: int) -> None:
        """Treat a node that has exited by itself as if `fault` had killed it."""
        await self._machines.kill(node, wipe=False)
        self.hold_absent(fault, node)
        await self._before_kill(node)

    async def restart_stopped(self, node: int) -> None:
        """Restart a node that has exited because of a skew.

        A skew in the mode "step" leaves clocks wrong after it has ended.  Those clocks are corrected first.
        """
        self.skew_stops.note_stop(node)
        await self.for_each([node], partial(self.hold_ended, STOP_UNDER_SKEW))
        await asyncio.sleep(RESTART_NS / 1e9)
        for fault, step in self.skew_stops.take_steps(time.monotonic_ns()).items():
            await self.undo_each(step.nodes, partial(self.set_skew, fault, 0))
        await self.undo_each([node], partial(self.release, STOP_UNDER_SKEW))

    async def _hold_if_ended(self, fault: str, node: int) -> None:
        """Hold the node dead for `fault` if it has already exited because of a failing disk."""
        reason = await asyncio.to_thread(self._machines.ended, node) if self.failing_disks.get(node) else None
        if reason is not None and self.is_excused(node, reason):
            await self.hold_ended(fault, node)

    def is_stopped(self, node: int) -> bool:
        """Return whether the node is dead, paused or still starting."""
        return self.is_held(node) or self.is_dead(node)

    def lost_skew(self, fault: str) -> str | None:
        """Return an error message if a node ran again after `fault`, and its clock lacked a skew.  Otherwise None."""
        return self._lost_skews.get(fault)

    async def for_each(self, nodes: Sequence[int], action: NodeAction, *, running: bool = False) -> None:
        """Await `action(node)` for all nodes concurrently.  When all are done, raise the first error, if any.

        Each call locks its node, so two faults never act on one node at the same time.  With `running`, each call first
        waits until no fault holds its node.
        """

        async def run_locked(node: int) -> None:
            lock = self._locks.setdefault(node, asyncio.Condition())
            async with lock:
                if running:  # a node that has left is never released, so do not wait for it
                    await lock.wait_for(lambda: not self.is_held(node) or node in self.gone)
                try:
                    await action(node)
                finally:
                    lock.notify_all()

        results = await asyncio.gather(*(run_locked(node) for node in nodes), return_exceptions=True)
        for result in results:
            if isinstance(result, BaseException):
                raise result

    async def undo_each(self, nodes: Sequence[int], action: NodeAction, *, running: bool = False) -> None:
        """Like `for_each`, but ignore the errors of nodes that have exited by themselves.

        Handlers mostly use this to undo a fault, because a node may have crashed under that fault.
        """

        async def run_unless_exited(node: int) -> None:
            try:
                await action(node)
            except (HostError, NoAnswer):
                if not await self._has_exited(node):
                    raise

        await self.for_each(nodes, run_unless_exited, running=running)

    async def _has_exited(self, node: int) -> bool:
        """Return whether the node has exited by itself.

        This waits a little, because a request to the node can fail before `Machines.ended` knows of the exit.
        """
        deadline = time.monotonic() + EXIT_NOTICE_TIMEOUT_S
        while (ended := await asyncio.to_thread(self._machines.ended, node)) is None and time.monotonic() < deadline:
            await asyncio.sleep(EXIT_POLL_INTERVAL_S)
        return ended is not None

    async def pause(self, fault: str, node: int) -> None:
        """Pause the node until `fault` releases it.  Call `release` even after an error."""
        await self._hold_if_ended(fault, node)
        was_held = self.is_held(node)
        if not was_held and self._before_pause is not None:
            self.work_at_pause[node] = await self._before_pause(node)
        self._holds.setdefault(node, set()).add(fault)
        if not was_held:
            self.skew_stops.pause(node, time.monotonic_ns())
            await self._machines.pause(node)

    async def stands_still(self, node: int) -> bool:
        """Return whether the node is dead, or is paused and does not answer.

        The node itself is asked, because `Machines.paused` may be wrong.
        """
        if self.is_dead(node):
            return True
        return await self._is_silent(node) if self._machines.paused(node) else False

    async def kill(self, fault: str, node: int, *, wipe: bool, gently: NodeAction | None = None) -> None:
        """Kill the node, and keep it dead until `fault` releases it.  Call `release` even after an error.

        If another fault has already killed the node, only the wipe is done.  A node that has exited by itself stays as
        it is.  `gently` is called first to shut the node down, unless the node is paused or its disk is failing.
        """
        await self._hold_if_ended(fault, node)
        can_exit_cleanly = not self.is_held(node) and not self.failing_disks.get(node)
        self._holds.setdefault(node, set()).add(fault)
        death = self._deaths.get(node)
        if death is not None:
            if wipe and not death.wiped:
                await self._machines.kill(node, wipe=True)
                self._deaths[node] = death._replace(wiped=True)
        elif await asyncio.to_thread(self._machines.ended, node) is None:
            life = await asyncio.to_thread(self._machines.life, node)
            self._dead.add(node)
            await self._before_kill(node)
            if gently is not None and can_exit_cleanly:
                await gently(node)
            await self._machines.kill(node, wipe=wipe)
            self._deaths[node] = Death(life, await self._is_silent(node), wipe)

    def death_was_observed(self, node: int) -> bool:
        """Return whether the node was seen to die and to restart.  Only the first call after a restart sees it.

        If a fault still holds the node dead, it is enough that its death was observed.
        """
        return self._observed_deaths.pop(node, False) or (node in self._deaths and self._deaths[node].silent)

    async def release(self, fault: str, node: int) -> None:
        """Remove the hold of `fault` on the node.  If no other fault holds the node, it resumes or restarts.

        A node that has exited by itself is not restarted.
        """
        holds = self._holds.get(node, set())
        if fault not in holds:
            return
        holds.discard(fault)
        if holds:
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
            self._lost_skews[fault] = (
                f"node {node} restarted, and its clock did not show {', '.join(skews)}: "
                f"a node must read {CLOCK} at its start (docs/reference/node-contract.md), "
                "and a server must obey its skew"
            )
        await self.clocks.send(node)
        if not restarts and (skews := await self._unseen_skews(node)):
            self._lost_skews[fault] = f"node {node} continued, and its clock did not show {', '.join(skews)}"
        if restarts and self.failing_disks.get(node):
            await self._machines.fail_writes(node, failing=True)

    async def _unseen_skews(self, node: int) -> list[str]:
        """Return the skews that the node's clock does not show.  A node that was allowed to exit is not checked."""
        skews = await self.clocks.observe(node)
        if skews and self.skew_stops.may_stop(time.monotonic_ns()) and await self._has_exited(node):
            return []
        return skews

    async def _resume(self, node: int) -> None:
        await self.clocks.preset(node)
        await self._machines.resume(node)

    async def _restart(self, node: int) -> None:
        """Start the node again, and note whether its death and its new start were observed.

        After a wipe, the disk must also have been empty.
        """
        start_ns = time.monotonic_ns()
        death = self._deaths.get(node)
        if death is None:  # the kill has failed, perhaps before the node was dead
            await self._machines.kill(node, wipe=False)
        empty = await asyncio.to_thread(self._machines.is_empty, node)
        self._deaths.pop(node, None)
        self._observed_deaths[node] = death is not None and death.silent and (empty or not death.wiped)
        await self.clocks.preset(node)
        self._before_restart(node)
        self._machines.note_start(node)  # its first DNS lookup may come before its start is confirmed
        await self._hosts.restart(node)  # if this fails, the death still counts as observed
        if self._after_restart is not None:
            self._after_restart(node, time.monotonic_ns() - start_ns)
        life = await asyncio.to_thread(self._machines.life, node)
        if death is not None and life == death.life:
            self._observed_deaths.pop(node, None)  # an overlapping fault may have taken the entry meanwhile

    async def _is_silent(self, node: int) -> bool:
        try:
            await self._hosts.control.status(node, SILENCE_TIMEOUT_S)
        except NoAnswer:
            return True
        return False

    async def set_skew(self, fault: str, offset: int, node: int) -> None:
        """Set how much `fault` adds to the node's wall clock (ns).

        The clock of a dead or paused node is set when the node runs again.
        """
        await self.clocks.set_skew(fault, offset, node, running=not self.is_held(node))
        await self.observe_clock(node)

    async def observe_clock(self, node: int) -> None:
        """Read the node's clock, so that `clocks` notes which skews it shows.  Skip a dead or paused node."""
        if not self.is_held(node):
            await self.clocks.observe(node)
