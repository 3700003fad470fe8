"""Starts faults on real nodes, confirms their start, and ends them.

`handlers` has one handler for each kind of fault.  If the start of a fault fails, the handler takes the fault back.  If
this fails, or if a fault cannot be ended, the run ends (`broke`).  Otherwise the mesh would be judged under a fault
that the history says is over.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from typing import Any

from faults.kinds.kind import LinksFault
from faults.planned import PlannedFault
from faults.toxiproxy import ToxiproxyError
from harness.backends.backend import FaultDone
from harness.backends.real.answers import NoAnswer
from harness.backends.real.handler import Handler, HandlerContext, RunState
from harness.backends.real.handlers import HANDLERS, Handlers
from harness.backends.real.hosts import Hosts
from harness.backends.real.interference import Interference
from harness.backends.real.node_states import BeforePause, NodeStates
from harness.support.errors import HostError

HANDLER_ERRORS = (HostError, NoAnswer, ToxiproxyError, OSError)


class RealFaults:
    """Starts and ends faults on `hosts`.  `states` knows which nodes are dead or paused.

    `before_kill` is called just before a node is killed, and `before_restart` just before it starts again.
    `broke` ends the run if a fault cannot be undone.
    """

    def __init__(
        self,
        hosts: Hosts,
        *,
        transport: str,
        before_kill: Callable[[int], Any],
        before_restart: Callable[[int], None],
        broke: Callable[[str], None],
        before_pause: BeforePause | None = None,
        after_restart: Callable[[int, int], None] | None = None,
        run: RunState | None = None,
        handlers: Handlers = HANDLERS,
    ) -> None:
        plan = run.plan if run else None
        self.states = NodeStates(
            hosts,
            before_kill=before_kill,
            before_restart=before_restart,
            before_pause=before_pause,
            after_restart=after_restart,
            plan=plan,
        )
        context = HandlerContext(hosts, self.states, transport, Interference(self.states.is_stopped), run)
        self._handlers = {kind: handler(context) for kind, handler in handlers.items()}
        self._broke = broke
        self._chains: dict[str, asyncio.Task[None]] = {}
        self._link_starts: set[asyncio.Task[None]] = set()
        self._failed: dict[str, str] = {}

    def _handler(self, planned: PlannedFault) -> Handler:
        return self._handlers[type(planned.fault)]

    async def prepare(self, planned: Sequence[PlannedFault]) -> None:
        """Let each handler prepare for its faults."""
        for kind, handler in self._handlers.items():
            await handler.prepare([one.fault for one in planned if type(one.fault) is kind])

    def inject(self, planned: PlannedFault, done: FaultDone) -> None:
        """Start a fault, and call `done` when the start is confirmed or has failed."""
        self._chain(planned, self._injecting(planned, done))
        if isinstance(planned.fault, LinksFault):
            self._link_starts.add(self._chains[planned.id])
            self._chains[planned.id].add_done_callback(self._link_starts.discard)

    def lift(self, planned: PlannedFault, done: FaultDone) -> None:
        """End a fault.  If its start is still under way, wait for it first."""
        self._chain(planned, self._lifting(planned, done))

    async def settled(self) -> None:
        """Wait for all starts and ends of faults that are under way."""
        if self._chains:
            await asyncio.wait(list(self._chains.values()))

    async def close(self) -> None:
        """Cancel all starts and ends that are under way.  Faults in force end when the cluster is stopped."""
        for task in self._chains.values():
            task.cancel()
        await asyncio.gather(*self._chains.values(), return_exceptions=True)
        for handler in self._handlers.values():
            await handler.close()

    def _chain(self, planned: PlannedFault, work: Any) -> None:
        former = self._chains.get(planned.id)

        async def after() -> None:
            if former is not None:
                await asyncio.wait([former])
            try:
                await work
            except Exception as error:  # a bug of the harness: without this line, the run would never end
                self._broke(f"{planned.id}: {type(error).__name__}: {error}")

        self._chains[planned.id] = asyncio.ensure_future(after())

    async def _injecting(self, planned: PlannedFault, done: FaultDone) -> None:
        try:
            evidence = await self._handler(planned).inject(planned.id, planned.fault)
        except HANDLER_ERRORS as error:
            self._failed[planned.id] = str(error)
            await self._undo(planned)
            done({}, str(error))
            return
        done(evidence, None)

    async def _undo(self, planned: PlannedFault) -> None:
        """Undo a fault whose start has failed."""
        try:
            await self._handler(planned).clean_up(planned.id, planned.fault)
        except HANDLER_ERRORS as error:
            cause = self._failed[planned.id]
            self._broke(f"{planned.id} was put in force in part ({cause}), and could not be undone: {error}")

    async def _lifting(self, planned: PlannedFault, done: FaultDone) -> None:
        if planned.id in self._failed:
            done({}, f"was never in force: {self._failed[planned.id]}")
            return
        if self._link_starts:  # a node must not restart, nor a link open, ahead of a link fault that began earlier
            await asyncio.wait(self._link_starts)
        try:
            evidence = await self._handler(planned).lift(planned.id, planned.fault)
        except HANDLER_ERRORS as error:
            done({}, f"could not be lifted: {error}")
            self._broke(f"{planned.id} could not be lifted: {error}")
            return
        lost = self.states.lost_skew(planned.id)
        done(evidence if lost is None else {**evidence, "fault_lost": lost}, None)
