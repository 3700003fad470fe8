"""The event loop of one node: asyncio's selector loop, with virtual time and without the selector.

Transports, servers, streams and TLS are therefore asyncio's own, and behave as this version of Python has them.
Transports of our own would have to imitate back-pressure, half-close and TLS for each version.

A real loop fills its queue of callbacks by polling a selector and a heap of timers.  This loop has only the queue,
`ready`, and others fill it:

- A timer is an event of the simulator, which appends its handle.  A cancelled timer still comes, and is skipped.
- A socket keeps its own reader and writer, and appends itself when it is ready.  See `tcpip.endpoint`.

Nothing calls `run_forever` on a node's main loop.  Each step of the node empties the queue.  A loop that the program
makes itself is a `ThreadLoop`.  That does run for ever, on the program's thread, and parks while its queue is empty.
"""

from __future__ import annotations

import asyncio
import errno
import os
import selectors
import socket
from asyncio.selector_events import BaseSelectorEventLoop
from collections import deque
from collections.abc import Callable
from concurrent import futures
from contextvars import Context
from random import Random
from typing import TYPE_CHECKING, Any, NoReturn, Protocol

from harness.backends.simulator.aio import threads
from harness.backends.simulator.aio.fence import note_waker, refuse
from harness.backends.simulator.aio.hashes import Future, Numbered, Task
from harness.backends.simulator.aio.threads import Threads
from harness.backends.simulator.aio.wakeups import BusySlots, put_timers_last
from harness.backends.simulator.tcpip.endpoint import Callback, Endpoint
from harness.backends.simulator.tcpip.stack import FIRST_DESCRIPTOR, Stack
from harness.subjects.adapter.exceptions import Exceptions, has_failed_unnoticed

if TYPE_CHECKING:
    from _typeshed import FileDescriptorLike

FOREVER_S = 1e9
JOB_NS = (50_000, 1_000_000)
"""The range of the time after which an executor begins a job."""
TIMER_NS_MIN = 1000
"""A timer takes at least this time, so a program that waits for its clock to pass a time gets there."""
AWAITED_NS = 10**9
"""A task is in the background if no code has asked for its exception so long after its end."""
TASK_EVENTS = 2
"""What a new task counts in the budget of work."""
CALLBACKS_A_TURN, TURN_NS = 1000, 10_000_000
"""A thread's own loop takes this time for so many callbacks without a wait, so time passes around sleep(0)."""


class Life(Protocol):
    """What a loop needs of `node.AsyncioNode`."""

    now: int
    uptime_ns: int
    may_stand_still: bool
    busy_slots: BusySlots
    entropy: Random
    exceptions: Exceptions
    stack: Stack
    sockets: dict[int, Endpoint]
    threads: Threads
    loops: dict[int, NodeLoop]

    def at(self, when: int, call: Callable[..., object], *arguments: object) -> None: ...
    def spend(self, events: int) -> None: ...
    def block(self, span_ns: int) -> None: ...
    def rewind(self, to: int) -> None: ...
    def crash(self, why: str) -> None: ...


class NodeLoop(Numbered, BaseSelectorEventLoop):
    """The node runs the callbacks in `ready`."""

    _default_executor: futures.Executor | None

    def __init__(self, node: Life) -> None:
        super().__init__(selectors.SelectSelector())
        self.set_debug(False)
        self.ready: deque[Callback] = deque()
        self._ready = self.ready  # asyncio's name for it
        self.strand = node.threads.main
        """The thread that runs this loop."""
        self._node = node
        node.loops[id(self)] = self
        self._sockets = node.sockets
        self._failed_at: dict[int, int] = {}
        self._tasks: dict[int, asyncio.Task[Any]] = {}  # asyncio holds tasks weakly, and a freed task runs `finally`

    def time(self) -> float:
        return (self._node.uptime_ns + self._node.now) / 1e9

    def is_running(self) -> bool:
        return True

    def stop(self) -> None:
        self._node.crash("the program stopped its event loop")

    def call_soon(self, callback: Any, *args: Any, context: Context | None = None) -> asyncio.Handle:  # type: ignore[override]
        handle = asyncio.Handle(callback, args, self, context)
        self.ready.append(handle)
        return handle

    def call_at(self, when: float, callback: Any, *args: Any, context: Context | None = None) -> asyncio.TimerHandle:  # type: ignore[override]
        timer = asyncio.TimerHandle(when, callback, args, self, context)
        node = self._node
        finite_s = min(max(when, 0), FOREVER_S)
        due = int(finite_s * 1e9) - node.uptime_ns
        node.at(max(due, node.now) + TIMER_NS_MIN, self.ready.append, timer)
        return timer

    def create_future(self) -> asyncio.Future[Any]:
        return Future(loop=self)

    def create_task(self, coro: Any, **options: Any) -> asyncio.Task[Any]:
        if options.get("eager_start", False) is None:  # the default of Python's own `create_task`
            del options["eager_start"]
        if self.get_task_factory():
            task = super().create_task(coro, **options)
        else:
            task = Task(coro, loop=self, **options)
        self._tasks[id(task)] = task
        self._node.spend(TASK_EVENTS)
        task.add_done_callback(self._ended)
        return task

    def tasks(self) -> list[asyncio.Task[Any]]:
        return list(self._tasks.values())

    def _ended(self, task: asyncio.Task[Any]) -> None:
        if task._log_traceback:  # it has failed, and no code has asked for its exception yet
            self._failed_at[id(task)] = self._node.now
            self._node.at(self._node.now + AWAITED_NS, self._report, task)
        else:
            del self._tasks[id(task)]

    def _report(self, task: asyncio.Task[Any]) -> None:
        ended = self._failed_at.pop(id(task), self._node.now)
        self._tasks.pop(id(task), None)
        if has_failed_unnoticed(task):  # asyncio would tell this only when the task is freed, which may be never
            self._node.exceptions.of_task(task, ended)

    def report_tasks(self) -> None:
        """Report the failed tasks that are not reported yet.  Call this when the node or the run ends."""
        failed = [task for task in self._tasks.values() if has_failed_unnoticed(task)]
        for task in failed:
            self._report(task)

    def default_exception_handler(self, context: dict[str, Any]) -> None:
        self._node.exceptions.of_loop(context, self._node.now)

    def run_in_executor(self, executor: Any, func: Callable[..., Any], *args: Any) -> asyncio.Future[Any]:  # type: ignore[override]
        node = self._node
        executor = executor or self._default_executor
        is_process_pool = type(executor).__module__ == f"{futures.__name__}.process"
        if is_process_pool:  # a node has no child processes, so its jobs run in the node
            executor = None
        has_thread = node.threads.in_use or not is_process_pool
        # asyncio resolves names in its executor.  Only a fault lets that block, and a thread slows down the whole run.
        if func in (socket.getaddrinfo, socket.getnameinfo):
            has_thread = has_thread and node.stack.has_late_look_ups()
        if has_thread:
            return super().run_in_executor(executor, func, *args)
        return self._run_between_callbacks(func, args)

    def _run_between_callbacks(self, func: Callable[..., Any], args: tuple[Any, ...]) -> asyncio.Future[Any]:
        """Run a job without a thread.  Its `time.sleep` delays only its result."""
        node = self._node
        future = self.create_future()

        def job() -> None:
            if future.cancelled():
                return
            begun = node.now
            node.may_stand_still = False
            asyncio._set_running_loop(None)  # a pool's thread has no loop, and an empty context
            try:
                result = Context().run(func, *args)
                settle = future.set_result
            except Exception as error:
                result = error
                settle = future.set_exception
            finally:
                asyncio._set_running_loop(self)
                node.may_stand_still = True
            ended = node.now
            node.rewind(begun)  # the loop was not blocked meanwhile

            def finish() -> None:
                if not future.done():
                    settle(result)

            node.at(ended, self.call_soon, finish)

        node.at(node.now + node.entropy.randint(*JOB_NS), self.call_soon, job)
        return future

    def _make_datagram_transport(self, sock: Any, *args: Any, **options: Any) -> Any:
        transport = super()._make_datagram_transport(sock, *args, **options)  # type: ignore[misc]
        if not threads.own_loops:  # the socket then calls the protocol on the simulator's thread
            sock.transport = transport
        return transport

    def _add_reader(
        self, fd: FileDescriptorLike, callback: Any, *args: Any, context: Context | None = None
    ) -> asyncio.Handle:
        return self._watch(fd, "reader", asyncio.Handle(callback, args, self, context))

    def _add_writer(
        self, fd: FileDescriptorLike, callback: Any, *args: Any, context: Context | None = None
    ) -> asyncio.Handle:
        return self._watch(fd, "writer", asyncio.Handle(callback, args, self, context))

    def _remove_reader(self, fd: FileDescriptorLike) -> bool:
        return self._unwatch(fd, "reader")

    def _remove_writer(self, fd: FileDescriptorLike) -> bool:
        return self._unwatch(fd, "writer")

    def _watch(self, fd: FileDescriptorLike, role: str, handle: asyncio.Handle) -> asyncio.Handle:
        """`role` is the endpoint's attribute "reader" or "writer"."""
        endpoint = self._sockets.get(_number(fd))
        if endpoint is None:
            _reject(_number(fd))
        self._unwatch(fd, role)
        setattr(endpoint, role, handle)
        endpoint.use_queue(self.ready)
        endpoint.wake()  # it may be ready already
        return handle

    def _unwatch(self, fd: FileDescriptorLike, role: str) -> bool:
        endpoint = self._sockets.get(_number(fd))
        handle = getattr(endpoint, role, None)
        if handle is None:
            return False
        handle.cancel()
        setattr(endpoint, role, None)
        return True

    def _make_subprocess_transport(self, *args: object, **options: object) -> NoReturn:
        refuse("starts a subprocess")

    def _refuse_pipe(self, *args: object, **options: object) -> NoReturn:
        refuse("opens a pipe or a Unix socket")

    def _write_to_self(self) -> None:
        """`call_soon_threadsafe` calls this, perhaps on a thread of native code."""
        note_waker()

    def _nothing(self, *args: Any, **options: Any) -> Any:
        """A new callback wakes this loop without a pipe, and no signal comes."""

    create_unix_connection = create_unix_server = connect_read_pipe = connect_write_pipe = _refuse_pipe
    _make_self_pipe = add_signal_handler = remove_signal_handler = _nothing  # type: ignore[assignment]


class _WakingQueue(deque[Callback]):
    """The queue of a `ThreadLoop`.  A new callback wakes the loop's thread."""

    def __init__(self) -> None:
        self.waiters = threads.Waiters()

    def append(self, handle: Callback) -> None:
        super().append(handle)
        self.waiters.wake_all()


class ThreadLoop(NodeLoop):
    """A loop that the program makes and runs itself, as with `asyncio.run` in a thread."""

    def __init__(self, node: Life) -> None:
        node.threads.use()
        super().__init__(node)
        ready = _WakingQueue()
        self.ready = self._ready = ready
        self.strand = None
        self._waiters = ready.waiters
        self._left = CALLBACKS_A_TURN

    # Unlike the main loop, this one starts and stops as in asyncio.
    is_running = BaseSelectorEventLoop.is_running
    stop = BaseSelectorEventLoop.stop

    def run_forever(self) -> None:
        self.strand = threads.current
        super().run_forever()
        self.strand = None

    def _run_once(self) -> None:
        ready = self.ready
        if not (ready or self._stopping):  # type: ignore[attr-defined]
            self._left = CALLBACKS_A_TURN
            self._sleep()
        elif self._left <= 0:
            self._left = CALLBACKS_A_TURN
            self._node.block(TURN_NS)
        self._left -= len(ready)
        for _ in range(len(ready)):  # the callbacks that these add belong to the next iteration
            handle = ready.popleft()
            if not handle._cancelled:
                handle._run()

    def _sleep(self) -> None:
        """A thread takes some time to wake, so it finds all events of one instant.  `wakeups` has the other rules."""
        node = self._node
        self._waiters.wait(None, "events")
        if late_ns := node.busy_slots.delay(node.now):
            node.block(late_ns)
        put_timers_last(self.ready)

    def _close_self_pipe(self) -> None:
        """asyncio calls this when it closes the loop."""
        self._node.loops.pop(id(self), None)


def name_of(handle: Any) -> str:
    """Name the task that a callback continues, or else the callback."""
    callback = handle._callback
    if callback is None:
        return "a cancelled timer"
    future = next(iter(handle._args), None)
    if isinstance(future, asyncio.Future) and future._callbacks:  # as in sleep(): the timer ends a future
        callback = future._callbacks[0][0]
    task = getattr(callback, "__self__", None)
    if isinstance(task, asyncio.Task):
        return f"the task {_qualified_name(task.get_coro())}()"
    function = getattr(callback, "func", callback)  # it may be a partial
    return f"the callback {_qualified_name(function)}()"


def _qualified_name(function: object) -> str:
    return getattr(function, "__qualname__", "?")


def _number(fd: FileDescriptorLike) -> int:
    return fd if isinstance(fd, int) else int(fd.fileno())


def _reject(number: int) -> NoReturn:
    """A closed socket gets the error of a real selector.  Another thread may have closed it a moment ago."""
    if number < 0:
        raise ValueError(f"Invalid file descriptor: {number}")
    if number >= FIRST_DESCRIPTOR:
        raise OSError(errno.EBADF, os.strerror(errno.EBADF))
    refuse("waits for a real file descriptor")
