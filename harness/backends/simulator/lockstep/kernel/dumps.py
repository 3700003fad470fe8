"""Makes a runtime print its stacks, with SIGQUIT.  The program is of no use afterwards, and Go even ends.

The stacks shall be those of this moment.  So all threads are frozen first: no deadline comes, and no input wakes one.
Only the thread that gets the signal runs, and those that it wakes.  The JVM may need more, because each thread in Java
code must reach a safepoint.  If the dump does not come, the other threads thaw.

The program has its own time meanwhile, and nothing of it reaches the simulator: the machine's handlers are not called.
We answer each write to standard output and standard error ourselves, so it does not matter where these lead.
"""

from __future__ import annotations

import errno
import signal
from collections.abc import Callable, Collection
from contextlib import suppress
from functools import partial

from harness.backends.simulator.lockstep.kernel import procfs
from harness.backends.simulator.lockstep.kernel.abi import SECOND, Call, as_int, system_call
from harness.backends.simulator.lockstep.kernel.calls import Handler
from harness.backends.simulator.lockstep.kernel.calls.gate import all_handlers
from harness.backends.simulator.lockstep.kernel.calls.signals import deliver_signals, send_signal
from harness.backends.simulator.lockstep.kernel.calls.table import HANDLERS
from harness.backends.simulator.lockstep.kernel.process import Process, Thread
from harness.backends.simulator.lockstep.kernel.scheduler import TIME_MAX_NS, WAITS
from harness.backends.simulator.lockstep.kernel.seccomp import KERNEL
from harness.backends.simulator.lockstep.kernel.stuck import Stuck
from harness.backends.simulator.lockstep.kernel.tree import Tree

CALLS_MAX, BYTES_MAX = 500_000, 16 << 20
PATIENCE_NS = SECOND
JVM_DUMP_ENDS = b"JNI global ref"
REACH_A_NETWORK = (Call.SOCKET, Call.BIND, Call.CONNECT)


class Dump:
    """The output of one process.  `machine_calls` are the calls that the filter holds for the program's machine."""

    def __init__(self, tree: Tree, process: Process, machine_calls: Collection[int]) -> None:
        self._tree = tree
        self._process = process
        self._output = bytearray()
        self._deadlines: dict[Thread, int] = {}
        self._standing: list[Thread] = []
        passing: dict[int, Handler] = {number: _let_pass for number in machine_calls if number not in HANDLERS}
        self._handlers = all_handlers(passing | dict.fromkeys(REACH_A_NETWORK, _never_answer))
        self._handlers[Call.WRITE] = partial(self._write, self._handlers[Call.WRITE])

    def of_go(self, first: Thread | None = None) -> str:
        """Go shows no stack for a goroutine that runs on another thread.  So a thread that runs gets the signal.

        The goroutine of that thread comes first.  `first` chooses the thread.
        """
        waiting = self._tree.scheduler.waiting
        takers = [thread for thread in self._process.threads if first in (None, thread) and _takes_sigquit(thread)]
        if not takers:
            return ""
        taker = min(takers, key=lambda thread: (thread.number != Call.TUXCALL, thread.is_in_sync, thread in waiting))
        with suppress(Stuck, OSError):
            self._freeze()
            system_call(Call.TGKILL, self._process.pid, taker.tid, signal.SIGQUIT)
            self._tree.scheduler.forget(taker)
            self._tree.run(taker, 0 if taker.number == Call.TUXCALL else -errno.EINTR)
            self._run_until(lambda: self._process.has_ended)
        return self._output.decode(errors="replace")

    def of_jvm(self) -> str:
        def is_whole() -> bool:
            return JVM_DUMP_ENDS in self._output[-4096:]

        if not any(map(_takes_sigquit, self._process.threads)):
            return ""
        with suppress(Stuck, OSError):
            self._freeze()
            send_signal(self._tree, self._process, signal.SIGQUIT)
            self._run_until(lambda: False)  # what follows the stacks tells of deadlocks
            if not is_whole():
                self._thaw()
                self._run_until(is_whole)
        return self._output.decode(errors="replace")

    def _freeze(self) -> None:
        scheduler = self._tree.scheduler
        self._standing = [
            thread for thread in self._process.threads if thread.notice is not None and thread not in scheduler.waiting
        ]
        for thread in scheduler.waiting:
            if thread.deadline is not None:
                self._deadlines[thread], thread.deadline = thread.deadline, TIME_MAX_NS
        for timer in scheduler.timers.values():
            timer.deadline = None
        scheduler.ready.clear()
        scheduler.conditions.clear()
        self._tree.signalled.clear()

    def _thaw(self) -> None:
        self._tree.scheduler.ready += self._standing
        for thread, deadline in self._deadlines.items():
            if thread.deadline == TIME_MAX_NS:
                thread.deadline = deadline

    def _run_until(self, is_done: Callable[[], bool]) -> None:
        tree, scheduler = self._tree, self._tree.scheduler
        ends_at = scheduler.now() + PATIENCE_NS
        for _ in range(CALLS_MAX):
            if is_done() or tree.ending is not None or len(self._output) > BYTES_MAX:
                return
            if not scheduler.ready:
                deliver_signals(tree)
                scheduler.wake_satisfied()
            if scheduler.ready:
                self._answer(scheduler.ready.pop(0))
                continue
            deadline = scheduler.next_deadline()
            if deadline is None or deadline > ends_at:
                return
            scheduler.advance_to(deadline)
            scheduler.wake_due()

    def _answer(self, thread: Thread) -> None:
        answer = thread.answer
        if answer is None:
            try:
                answer = self._handlers[thread.number](self._tree, thread)
            except OSError as error:
                answer = -(error.errno or errno.EIO)
        if answer != WAITS:
            self._tree.run(thread, answer)

    def _write(self, handler: Handler, tree: Tree, thread: Thread) -> int:
        number, address, size = thread.arguments[:3]
        if thread.process is not self._process or as_int(number) not in (1, 2):
            return handler(tree, thread)
        content = thread.process.memory.read(address, min(size, BYTES_MAX))
        self._output += content
        return len(content)


def _takes_sigquit(thread: Thread) -> bool:
    status = procfs.status_of(thread.process.pid, thread.tid)
    return thread.notice is not None and bool(status.caught & ~status.blocked & procfs.signal_bit(signal.SIGQUIT))


def _let_pass(tree: Tree, thread: Thread) -> int:
    return KERNEL


def _never_answer(tree: Tree, thread: Thread) -> int:
    return WAITS
