"""`RealFaults` starts and ends the faults of a run on real nodes.

`RealBackend` calls `inject` and `lift` at the planned times.  Both return at once.  They run the handler for that kind
of fault (see `handlers.py`) in a task, and report the result to a callback.  Different faults run concurrently, but the
end of a fault always waits for its start.

The history must agree with what is really in force.  Otherwise the nodes would be judged under a fault that the history
says is over.  So:

- If a start fails, the handler cleans up what it has done so far, and the run continues without this fault.
- If that cleanup fails, or if a fault cannot be ended, the run is aborted.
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
"""The errors by which a handler says that a step has failed.  Any other exception is a bug of the harness."""


class RealFaults:
    """Starts and ends faults on `hosts`.  Its attribute `states` knows which nodes are dead or paused.

    `abort` is called with a reason if the run cannot continue.  `NodeStates` describes the other callbacks.
    """

    def __init__(
        self,
        hosts: Hosts,
        *,
        transport: str,
        before_kill: Callable[[int], Any],
        before_restart: Callable[[int], None],
        abort: Callable[[str], None],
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
        self._abort = abort
        self._last_steps: dict[str, asyncio.Task[None]] = {}  # fault id -> the task of its latest start or end
        self._link_starts: set[asyncio.Task[None]] = set()  # the starts of link faults that are still in flight
        self._start_errors: dict[str, str] = {}  # fault id -> why its start has failed

    def _handler(self, planned: PlannedFault) -> Handler:
        return self._handlers[type(planned.fault)]

    async def prepare(self, planned: Sequence[PlannedFault]) -> None:
        """Give each handler the planned faults of its kind, so that it can take measurements before they start."""
        for kind, handler in self._handlers.items():
            await handler.prepare([entry.fault for entry in planned if type(entry.fault) is kind])

    def inject(self, planned: PlannedFault, done: FaultDone) -> None:
        """Start a fault, and call `done` when the start is confirmed or has failed."""
        self._enqueue(planned, self._inject(planned, done))
        if isinstance(planned.fault, LinksFault):
            self._link_starts.add(self._last_steps[planned.id])
            self._last_steps[planned.id].add_done_callback(self._link_starts.discard)

    def lift(self, planned: PlannedFault, done: FaultDone) -> None:
        """End a fault, and call `done` with its evidence.  If its start is in flight, wait for that first."""
        self._enqueue(planned, self._lift(planned, done))

    async def wait_until_settled(self) -> None:
        """Wait for all starts and ends of faults that are in flight."""
        if self._last_steps:
            await asyncio.wait(list(self._last_steps.values()))

    async def close(self) -> None:
        """Cancel all starts and ends that are in flight.  Faults in force end when the cluster is stopped."""
        for task in self._last_steps.values():
            task.cancel()
        await asyncio.gather(*self._last_steps.values(), return_exceptions=True)
        for handler in self._handlers.values():
            await handler.close()

    def _enqueue(self, planned: PlannedFault, step: Any) -> None:
        """Run the coroutine `step` in a task, after the previous step of the same fault."""
        previous = self._last_steps.get(planned.id)

        async def run_after_previous() -> None:
            if previous is not None:
                await asyncio.wait([previous])
            try:
                await step
            except Exception as error:  # a bug of the harness; the runner would wait for `done` forever
                self._abort(f"{planned.id}: {type(error).__name__}: {error}")

        self._last_steps[planned.id] = asyncio.ensure_future(run_after_previous())

    async def _inject(self, planned: PlannedFault, done: FaultDone) -> None:
        try:
            evidence = await self._handler(planned).inject(planned.id, planned.fault)
        except HANDLER_ERRORS as error:
            self._start_errors[planned.id] = str(error)
            await self._clean_up(planned)
            done({}, str(error))
            return
        done(evidence, None)

    async def _clean_up(self, planned: PlannedFault) -> None:
        """Undo a fault whose start has failed."""
        try:
            await self._handler(planned).clean_up(planned.id, planned.fault)
        except HANDLER_ERRORS as error:
            cause = self._start_errors[planned.id]
            self._abort(f"{planned.id} was put in force in part ({cause}), and could not be undone: {error}")

    async def _lift(self, planned: PlannedFault, done: FaultDone) -> None:
        if planned.id in self._start_errors:
            done({}, f"was never in force: {self._start_errors[planned.id]}")
            return
        # Ending this fault may restart a node or open a link.  Link faults that began earlier must be in force by then.
        if self._link_starts:
            await asyncio.wait(self._link_starts)
        try:
            evidence = await self._handler(planned).lift(planned.id, planned.fault)
        except HANDLER_ERRORS as error:
            done({}, f"could not be lifted: {error}")
            self._abort(f"{planned.id} could not be lifted: {error}")
            return
        lost = self.states.lost_skew(planned.id)
        done(evidence if lost is None else {**evidence, "fault_lost": lost}, None)
