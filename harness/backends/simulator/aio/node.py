"""One life of an asyncio program on a simulated host: a process from its start to its end.

The program runs only in steps.  Each step is one event of the simulator, such as a frame, a timer or a thread's turn:

1. The node becomes `running.node`, so the patched functions serve it.  Its modules and its event loop are put in place.
2. The event's call is made.  Usually it only queues a callback.
3. The event loop runs until no callback is ready, unless it sleeps through this event (see `wakeups`).

Code takes no time.  A blocking call, such as `time.sleep` or `os.fsync`, does.  With threads, it parks its thread.
Without threads nothing can be parked, so the call returns at once, and the node's `now` runs ahead of the simulator.
The invariant is that other nodes see no effect early: frames leave at the node's time, and the node's events wait until
the simulator has caught up.

A node that is ahead would not see a fault begin or end.  So if a blocking call would pass such a change
(`..fault_times`), the whole node *stands still*: its event loop gets a real thread, which is parked until the simulator
has caught up.  The rest of the callback then runs in a step of its own, and meets the faults of that time.

So a step is put off in four states: until the simulator has caught up if the node is ahead, until the node goes on if
it stands still, until the end of a pause, and for ever after a kill.
"""

from __future__ import annotations

import gc
from asyncio import _set_running_loop
from collections.abc import Callable, Coroutine, Iterable
from contextvars import Context
from random import Random
from typing import Any, Protocol, cast

from harness.backends.backend import Answer
from harness.backends.simulator.aio import deadlocks, running, threads
from harness.backends.simulator.aio.disk.files import Files
from harness.backends.simulator.aio.event_loop import NodeLoop, name_of
from harness.backends.simulator.aio.modules import Modules
from harness.backends.simulator.aio.uptime import Uptime
from harness.backends.simulator.aio.wakeups import BusySlots, Wakeups
from harness.backends.simulator.host import Transmit
from harness.backends.simulator.loop import Loop, do_nothing
from harness.backends.simulator.storm import Work
from harness.backends.simulator.tcpip.stack import Lan, Stack
from harness.backends.simulator.tcpip.tcp import ConnectionKey
from harness.subjects.adapter.adapter import Host
from harness.subjects.adapter.exceptions import Exceptions, name_of_thread
from harness.subjects.adapter.log import Log
from harness.support.named import describe

CALLBACKS_A_STEP = 1000
BUSY_NS = (1_000_000, 50_000_000)
"""A full step takes the first time, and each further one twice as long, so a loop around sleep(0) lets time pass."""
BACKLOG_AN_EVENT = 4
"""So many callbacks that wait for a later step count as an event.  A loop around sleep(0) leaves only one waiting."""
COLLECT_STEPS, FULL_COLLECT_STEPS = 2048, 64 * 2048
"""The garbage collector runs between steps, because its own schedule would differ between runs."""
lives: list[AsyncioNode] = []
"""All lives of the run.  A dead one stays here, because freeing it would run its finalizers."""


class Machine(Protocol):
    """What a life, and the calls that its program makes, need of `host.AsyncioHost`."""

    number: int
    paused: bool
    deferred: int
    wall_start_ns: int
    wall_offset_ns: int
    busy_slots: BusySlots
    simulator: Loop
    transmit: Transmit
    disk: Files
    uptime: Uptime
    lan: Lan
    accepted: set[ConnectionKey]
    log: Log
    exceptions: Exceptions
    watch: Callable[..., None] | None
    after_step: Callable[[Any], None] | None
    would_miss_fault: Callable[[int], bool]

    def defer(self, call: Callable[..., None], *arguments: object) -> None: ...
    def has_started(self, life: AsyncioNode) -> None: ...
    def reply(self, request: int, result: Answer) -> None: ...
    def crashed(self, why: str, *, is_failure: bool = True) -> None: ...


class AsyncioNode:
    """`place` is the node as its adapter sees it.  `now` is ahead of the simulator's time while the program blocks."""

    def __init__(self, host: Machine, place: Host, entropy: Random, agents: dict[str, bytes]) -> None:
        lives.append(self)
        self.host = host
        self.place = place
        self.log = host.log
        self.exceptions = host.exceptions
        self.entropy = entropy
        """The source of `os.urandom`, and of the kernel's own choices."""
        self.random = Random(entropy.getrandbits(128))  # the program may seed this one
        self.pid = entropy.randrange(2, 1 << 22)
        self.alive = True
        self.now = self.started_at = host.simulator.now
        self.uptime_ns = host.uptime.offset_ns
        """The monotonic clock shows this plus `now`."""
        self.modules = Modules()
        self.stack = Stack(self, host.lan, agents, host.accepted)
        self.sockets = self.stack.sockets
        self.threads = threads.Threads(self, self._run_ready, self.modules)
        self.loops: dict[int, NodeLoop] = {}
        """The event loops that are not closed, by their ids."""
        self.loop = NodeLoop(self)
        self.busy_slots = host.busy_slots
        self.wakeups = Wakeups(self, self.loop.ready, host.simulator, host.busy_slots)
        self.kept: list[object] = []
        """What must not be freed, even after a kill."""
        self.may_stand_still = True
        """False during a job whose time `rewind` takes back."""
        self._stands_still = False
        self._still_since = 0
        self._steps_held: list[tuple[Callable[..., object], tuple[object, ...]]] = []  # while it stands still
        self._busy_ns = 0
        self._continues_at = 0

        # Short ways to what each step uses.
        self._simulator = host.simulator
        self._transmit = host.transmit
        self._number = host.number
        self._ready = self.loop.ready
        self._main = self.threads.main

    def wall(self) -> int:
        return self.host.wall_start_ns + self.now + self.host.wall_offset_ns

    def block(self, span_ns: int, *, whole_node: bool = False) -> None:
        """Let time pass for the thread that runs.  Without threads, the node runs ahead of the simulator."""
        can_park = self.threads.in_use and threads.current is not None and running.node is self
        if can_park and not whole_node:
            threads.Waiters().wait(max(span_ns, 1), "time to pass")
        else:
            since = self.now
            self.now += max(span_ns, 0)
            if self.host.would_miss_fault(self.now):
                self._stand_still(since)

    @property
    def has_run_until(self) -> int:
        """The time of the latest code that has run.  It is ahead of the simulator's time if the node is."""
        return max(self._still_since, self._simulator.now) if self._stands_still else self.now

    def _stand_still(self, since: int) -> None:
        """Return when the simulator has reached the node's time, and no fault pauses the node.  After a kill, never."""
        in_import = bool(self.threads.import_locks)  # another node would see a shared module half made
        if running.node is not self or not self.alive or not self.may_stand_still or in_import:
            return
        if not threads.own_loops:
            threads.run_again()
        if (strand := threads.current) is None:  # a finalizer or an invariant cannot wait
            return
        self._stands_still, self._still_since = True, since
        self._simulator.at(self.now, self._go_on, strand)
        strand.park()

    def _go_on(self, strand: threads.Strand) -> None:
        """Continue the blocked thread first.  It may hold a native lock, on which any other would stop the run."""
        if self.alive and self.host.paused:
            self.host.defer(self._go_on, strand)
            return
        self._stands_still = False
        held, self._steps_held = self._steps_held, []
        self.step(strand.run, ())
        for call, arguments in held:
            self.at(self.now, call, *arguments)

    def rewind(self, to: int) -> None:
        """Take back the time by which the node has run ahead since then."""
        self.now = max(to, self._simulator.now)

    def note(self, what: str) -> None:
        """Add an entry to the trace."""
        self._simulator.note(f"node {self._number} {what}: at {self.now} ns".encode(errors="backslashreplace"))

    def report(self) -> None:
        """Tell what has gone wrong and is not told yet.  Call this when the life or the run ends."""
        for loop in list(self.loops.values()):
            loop.report_tasks()
        if not self.alive:
            return
        if deadlock := deadlocks.find(self.threads, self._simulator.now):
            self.log.tell("deadlock", deadlock.since, deadlock.event())

    def spawn(self, work: Coroutine[Any, Any, None]) -> None:
        """Begin a task in a step of its own."""
        self.at(0, lambda: self.loop.create_task(work, context=Context()))

    def at(self, when: int, call: Callable[..., object], *arguments: object) -> None:
        """Make a step at this time, which begins with the call.  A time in the past means now."""
        self._simulator.at(when, self.step, call, arguments)

    def spend(self, events: int) -> None:
        """Count work against the run's budget."""
        self._simulator.events += events

    def work_of(self, step: object, planned: tuple[Any, ...]) -> Iterable[Work]:
        """Name a step that `at` has planned."""
        if step == self._go_on:
            return
        call, arguments = planned
        owner = getattr(call, "__self__", None)
        if call == self.stack.receive:  # on the loopback device
            frame = arguments[1]
            yield Work(self._number, "", self._number, frame)
        elif call == self._ready.append:
            yield Work(self._number, name_of(arguments[0]))
        elif call == self.loop.call_soon:
            yield Work(self._number, "a job of an executor")
        elif isinstance(owner, threads.Strand):
            yield Work(self._number, f"the thread {name_of_thread(owner.thread)}")

    def send(self, agent: bytes, frame: bytes) -> None:
        """Send a frame at the node's time.  If the node is ahead, a kill may still come before that."""
        if self.now > self._simulator.now:
            self._simulator.at(self.now, lambda: self._transmit_if_alive(agent, frame))
        elif self.alive:
            self._transmit(self._number, agent, frame)

    def _transmit_if_alive(self, agent: bytes, frame: bytes) -> None:
        if self.alive:
            self._transmit(self._number, agent, frame)

    def step(self, call: Callable[..., object], arguments: tuple[object, ...]) -> None:
        """Every frame takes this path, so its usual case calls no helper."""
        now = self._simulator.now
        if not self.alive or self.host.paused or now < self.now or self._stands_still:
            self._put_off(call, arguments)
            return

        latest = running.latest
        if latest is not self:
            if latest is not None:
                latest.modules.give_way_to(self.modules)
            _set_running_loop(self.loop)
            for follow in running.on_switch:
                follow(self)
        running.node = running.latest = self
        self.now = now

        ready, wakeups = self._ready, self.wakeups
        if self.threads.idle:
            wakeups.before_event(now)
        try:
            if len(arguments) == 2:  # as for every frame: Python inlines a call only without *
                call(arguments[0], arguments[1])
            else:
                call(*arguments)

            if wakeups.asleep:
                wakeups.after_event(now)
            elif self._main is not None:
                self._run_main_thread(self._main)
            else:  # `_run_ready`, written out
                left = CALLBACKS_A_STEP
                while ready and left and self.alive:
                    left -= 1
                    handle = ready.popleft()
                    if not handle._cancelled:
                        handle._run()
        except (SystemExit, KeyboardInterrupt) as error:  # asyncio handles all other exceptions of a callback
            self._exit(error)
        running.node = None

        steps = running.steps = running.steps + 1
        if self.host.after_step is not None:
            self.host.after_step(self.host)
        if ready and self.threads.idle and not wakeups.asleep:
            self._continue_later()
        if steps % COLLECT_STEPS == 0:
            _collect_garbage(steps)

    def _run_main_thread(self, main: threads.Strand) -> None:
        """A main thread that waits inside of a callback is not idle.  Only the end of that wait gives it a turn."""
        if self._ready and self.threads.idle and self.alive:
            main.run()

    def _run_ready(self) -> None:
        """Run the event loop on the real thread of `threads.main`."""
        ready = self._ready
        left = CALLBACKS_A_STEP
        _set_running_loop(self.loop)  # asyncio keeps this for each real thread
        try:
            while ready and left and self.alive:
                left -= 1
                handle = ready.popleft()
                if not handle._cancelled:
                    handle._run()
        except (SystemExit, KeyboardInterrupt) as error:
            self._exit(error)

    def _put_off(self, call: Callable[..., object], arguments: tuple[object, ...]) -> None:
        if not self.alive:
            self.kept.append((call, arguments))
        elif self._stands_still:
            self._steps_held.append((call, arguments))
            if self.host.paused:
                self.host.deferred += 1
        elif self.host.paused:
            self.host.defer(self.step, call, arguments)
        else:  # the node is ahead of the simulator
            self.at(self.now, call, *arguments)

    def _continue_later(self) -> None:
        """Plan a step for the callbacks that this step has left."""
        self._simulator.events += len(self._ready) // BACKLOG_AN_EVENT
        if self.now < self._continues_at:  # such a step is planned already
            return
        shortest_ns, longest_ns = BUSY_NS
        is_still_busy = self.now == self._continues_at
        if is_still_busy:
            self._busy_ns = min(max(2 * self._busy_ns, shortest_ns), longest_ns)
        else:
            self._busy_ns = shortest_ns
        self._continues_at = self.now + self._busy_ns
        self.at(self._continues_at, do_nothing)

    def _exit(self, error: BaseException) -> None:
        is_success = isinstance(error, SystemExit) and error.code in (None, 0)
        self.crash(describe(error), is_failure=not is_success)

    def crash(self, why: str, *, is_failure: bool = True) -> None:
        """End this life from inside one of its steps."""
        if self.alive:
            running.node = None  # the host closes files, and must get the real calls
            self.host.crashed(why, is_failure=is_failure)
            running.node = self
        threads.halt()


def running_node() -> AsyncioNode | None:
    """Return `running.node`, with its whole type."""
    return cast("AsyncioNode | None", running.node)


def _collect_garbage(steps: int) -> None:
    if steps % FULL_COLLECT_STEPS == 0:
        gc.collect()
    else:
        gc.collect(generation=1)
