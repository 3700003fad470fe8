"""Linux's native AIO (io_submit(2)): the contexts of a program, and their events.  The kernel sees none of it.

A request takes effect inside of `io_submit`, as on Linux for a file without O_DIRECT.  Its event is there at once,
unless the request syncs.  Then the event comes when the disk is done, and the program goes on meanwhile.

On Linux, the id of a context is the address of a ring with its events.  libaio, fio and Seastar read that ring without
a call, but only if it has a magic number.  Our contexts have no ring, on purpose: a loop that polls a ring would make
no held call, so the time of a sync would never pass.  The id must still be readable, so it is an address in the vDSO.
"""

from __future__ import annotations

import errno
import os
import select
import struct
from collections import deque
from collections.abc import Callable
from functools import partial
from itertools import islice
from pathlib import Path
from weakref import WeakKeyDictionary

from harness.backends.processors import PAGE_BYTES
from harness.backends.simulator.lockstep.kernel import procfs
from harness.backends.simulator.lockstep.kernel.abi import LONG, Call, failure
from harness.backends.simulator.lockstep.kernel.calls import Handler
from harness.backends.simulator.lockstep.kernel.calls.signals import apply_mask
from harness.backends.simulator.lockstep.kernel.decisions.rows import INT_BITS
from harness.backends.simulator.lockstep.kernel.machine.aio_requests import IOCB, AioRequests, Request
from harness.backends.simulator.lockstep.kernel.machine.file_steps import FileSteps
from harness.backends.simulator.lockstep.kernel.machine.storage import answer_of
from harness.backends.simulator.lockstep.kernel.memory import Memory
from harness.backends.simulator.lockstep.kernel.process import Thread, readiness
from harness.backends.simulator.lockstep.kernel.scheduler import SLACK_NS, WAITS, Timer
from harness.backends.simulator.lockstep.kernel.stuck import refuse
from harness.backends.simulator.lockstep.kernel.tree import Tree
from harness.backends.vdso import AT_SYSINFO_EHDR

EVENT = struct.Struct("<QQq8x")  # the request's data, its address, the result
ADDRESS = struct.Struct("<Q")
FLAG_RESFD = 1
EVENTS_MAX = 65_536
"""The default of fs.aio-max-nr.  Here it counts for each process."""
CONTEXTS_MAX = 500
"""So many ids fit into the first page of the vDSO."""
NEGATIVE = 1 << 63


class Context:
    """`unfinished` counts the syncs whose events are still to come."""

    def __init__(self, asked: int) -> None:
        self.asked = asked
        self.events: deque[bytes] = deque()
        self.unfinished = 0
        self.is_destroyed = False
        self.destroyer: Thread | None = None  # it waits in `io_destroy` for the unfinished syncs
        # Linux doubles the number, and fills whole pages.  Its header and one free slot take the room of two events.
        pages = -(-(2 * asked + 3) * EVENT.size // PAGE_BYTES)
        self._room = pages * PAGE_BYTES // EVENT.size - 2

    @property
    def is_full(self) -> bool:
        return len(self.events) + self.unfinished >= self._room


class AioContexts:
    """`Syncs` explains `after`."""

    def __init__(
        self, requests: AioRequests, steps: FileSteps, after: Callable[[int, Callable[[], None]], None]
    ) -> None:
        self._requests = requests
        self._steps = steps
        self._after = after
        # By memory, because neither a child nor the program after an exec inherits a context.
        self._contexts: WeakKeyDictionary[Memory, dict[int, Context]] = WeakKeyDictionary()
        self.calls: dict[int, Handler] = {
            Call.IO_SETUP: self._setup,
            Call.IO_DESTROY: self._destroy,
            Call.IO_SUBMIT: self._submit,
            Call.IO_CANCEL: _cancel,
            Call.IO_GETEVENTS: self._get_events,
            Call.IO_PGETEVENTS: self._get_events,
        }

    def _contexts_of(self, thread: Thread) -> dict[int, Context]:
        return self._contexts.setdefault(thread.process.memory, {})

    def _named_by(self, thread: Thread) -> Context:
        context = self._contexts_of(thread).get(thread.arguments[0])
        if context is None:
            raise failure(errno.EINVAL)
        return context

    def _setup(self, tree: Tree, thread: Thread) -> int:
        asked, id_at = thread.arguments[0] & INT_BITS, thread.arguments[1]
        memory, contexts = thread.process.memory, self._contexts_of(thread)
        if any(memory.read(id_at, ADDRESS.size)) or not asked:
            return -errno.EINVAL
        if len(contexts) >= CONTEXTS_MAX or asked + sum(context.asked for context in contexts.values()) > EVENTS_MAX:
            return -errno.EAGAIN
        address = _vdso_of(thread.process.pid)
        while address in contexts:
            address += ADDRESS.size
        memory.write(id_at, ADDRESS.pack(address))
        contexts[address] = Context(asked)
        return 0

    def _destroy(self, tree: Tree, thread: Thread) -> int:
        """It waits for the unfinished syncs, and no signal ends that wait."""
        context = self._named_by(thread)
        del self._contexts_of(thread)[thread.arguments[0]]
        context.is_destroyed = True
        if not context.unfinished:
            return 0
        context.destroyer, thread.is_in_sync = thread, True
        return WAITS

    def _submit(self, tree: Tree, thread: Thread) -> int:
        context = self._named_by(thread)
        _, count, addresses_at = thread.arguments[:3]
        if count >= NEGATIVE:
            return -errno.EINVAL
        for done in range(count):
            try:
                (address,) = ADDRESS.unpack(thread.process.memory.read(addresses_at + done * LONG.size, LONG.size))
                self._submit_one(tree, thread, context, address)
            except OSError as error:
                return done or answer_of(error)
        return count

    def _submit_one(self, tree: Tree, thread: Thread, context: Context, address: int) -> None:
        request = Request(*IOCB.unpack(thread.process.memory.read(address, IOCB.size)))
        if request.reserved:
            raise failure(errno.EINVAL)
        if context.is_full:
            raise failure(errno.EAGAIN)
        eventfd = _eventfd_of(thread, request)
        outcome = self._requests.carry_out(tree, thread, request)
        event = EVENT.pack(request.data, address, outcome.answer)
        if outcome.span_ns is None:
            _add_event(context, event, eventfd)
            return
        key = object()
        if eventfd is not None:  # the program may close its own meanwhile.  A kill closes the timers, and so this copy
            eventfd = os.dup(eventfd)
            tree.scheduler.timers[key] = Timer(lambda expirations: None, partial(os.close, eventfd))

        def finish() -> None:
            context.unfinished -= 1
            _add_event(context, event, eventfd)
            if eventfd is not None:
                tree.scheduler.timers.pop(key).close()
            _end_destroy(tree, context)
            if outcome.path:
                self._steps.after("sync", outcome.path)

        context.unfinished += 1
        self._after(outcome.span_ns, finish)

    def _get_events(self, tree: Tree, thread: Thread) -> int:
        context, scheduler = self._named_by(thread), tree.scheduler
        _, least, most, _, timeout_at = thread.arguments[:5]
        if not least <= most < NEGATIVE:
            return -errno.EINVAL
        if timeout_at and thread.deadline is None:
            timeout = thread.process.memory.read_time(timeout_at)
            thread.deadline = scheduler.now() + (timeout + SLACK_NS if timeout else 0)
        is_late = thread.deadline is not None and thread.deadline <= scheduler.now()
        if len(context.events) >= least or is_late:
            return _take_events(context, thread)

        def interrupted() -> int:
            return _take_events(context, thread) or -errno.EINTR

        if thread.number == Call.IO_PGETEVENTS and _lets_a_signal_through(thread):
            return interrupted()
        thread.yields = 0
        return scheduler.wait(
            thread, until=lambda: len(context.events) >= least or context.is_destroyed, interrupted=interrupted
        )


def _cancel(tree: Tree, thread: Thread) -> int:
    """Linux cannot cancel a request on a file either."""
    thread.process.memory.read(thread.arguments[1], IOCB.size)
    return -errno.EINVAL


def _vdso_of(pid: int) -> int:
    vector: dict[int, int] = dict(struct.iter_unpack("<QQ", Path(f"/proc/{pid}/auxv").read_bytes()))
    return vector[AT_SYSINFO_EHDR]


def _eventfd_of(thread: Thread, request: Request) -> int | None:
    """Return our copy of the eventfd that counts the request's event.  Raises OSError."""
    if not request.flags & FLAG_RESFD:
        return None
    ours = thread.process.descriptor(request.eventfd).fd
    if "eventfd-count" not in procfs.descriptor_info("self", ours):
        raise failure(errno.EINVAL)
    return ours


def _add_event(context: Context, event: bytes, eventfd: int | None) -> None:
    context.events.append(event)
    if eventfd is not None and readiness({eventfd: select.POLLOUT})():  # a full counter would block us
        os.write(eventfd, LONG.pack(1))


def _end_destroy(tree: Tree, context: Context) -> None:
    thread = context.destroyer
    if thread is not None and not context.unfinished and tree.threads.get(thread.tid) is thread:
        thread.answer, thread.is_in_sync = 0, False
        tree.scheduler.ready.append(thread)


def _take_events(context: Context, thread: Thread) -> int:
    most, events_at = thread.arguments[2:4]
    events = list(islice(context.events, most))
    try:
        thread.process.memory.write(events_at, b"".join(events))
    except OSError as error:
        return answer_of(error)
    for _ in events:
        context.events.popleft()
    return len(events)


def _lets_a_signal_through(thread: Thread) -> bool:
    """Apply the mask of `io_pgetevents`.  The kernel does not make this call, so it cannot unblock a signal for it."""
    if not thread.arguments[5]:
        return False
    (mask_at,) = ADDRESS.unpack(thread.process.memory.read(thread.arguments[5], ADDRESS.size))
    if not mask_at or not apply_mask(thread, mask_at):
        return False
    status = procfs.status_of(thread.process.pid, thread.tid)
    if not status.pending & ~status.blocked:
        raise refuse("io_pgetevents to take a signal that is otherwise blocked")
    return True
