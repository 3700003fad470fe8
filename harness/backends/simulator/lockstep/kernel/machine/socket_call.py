"""One call of a thread on a simulated socket, and how it waits."""

from __future__ import annotations

import errno
import os
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from harness.backends.simulator.lockstep.kernel.abi import MICROSECOND, SECOND, TIME
from harness.backends.simulator.lockstep.kernel.machine.socket_pairs import Pair
from harness.backends.simulator.lockstep.kernel.machine.socket_table import DONT_WAIT
from harness.backends.simulator.lockstep.kernel.process import Condition, Descriptor, Thread
from harness.backends.simulator.lockstep.kernel.tree import Tree
from harness.backends.simulator.tcpip.inet import Option


@dataclass(slots=True)
class SocketCall:
    """`thread.written` counts what the call has transferred before it had to wait."""

    tree: Tree
    thread: Thread
    pair: Pair
    descriptor: Descriptor

    def wait(self, until: Condition, timeout_option: Option, flags: int = 0, *, error: int = errno.EAGAIN) -> int:
        """Let the handler be called again.  A call that may wait no longer returns what it has done, or `error`."""
        thread, scheduler = self.thread, self.tree.scheduler
        if flags & DONT_WAIT or not os.get_blocking(self.descriptor.fd):
            return thread.written or -error
        if thread.deadline is not None:
            if thread.deadline <= scheduler.now():
                return thread.written or -error
        elif timeout := self.pair.options.get(timeout_option):
            seconds, microseconds = TIME.unpack(timeout)
            if seconds or microseconds:
                thread.deadline = scheduler.now() + seconds * SECOND + microseconds * MICROSECOND
        thread.yields = 0
        interrupted = partial(_take_written, thread) if thread.written else None
        return scheduler.wait(thread, until=until, watched=(self.descriptor,), interrupted=interrupted)


SocketHandler = Callable[[SocketCall], int]
"""It may raise any OSError that the call can fail with."""


def _take_written(thread: Thread) -> int:
    written, thread.written = thread.written, 0
    return written
