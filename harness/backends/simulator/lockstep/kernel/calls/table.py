"""The handlers of the held calls.

A handler gets a thread that stands in its call, and returns one of these:

    a number   the call's result, or minus its errno; the kernel does nothing
    KERNEL     the kernel does the call, which must not block
    WAITS      no answer now: the handler has called `Scheduler.wait`, or has let the thread run itself

A handler may be called again for the same call, after a wait.  If it raises OSError with EBADF, EFAULT or EINVAL, the
call fails with that.
"""

from __future__ import annotations

import errno
from collections.abc import Callable

from harness.backends.simulator.lockstep.kernel.process import Thread
from harness.backends.simulator.lockstep.kernel.tree import Tree

Handler = Callable[[Tree, Thread], int]
HANDLERS: dict[int, Handler] = {}
OPERATION_HANDLERS: dict[str, Handler] = {}
"""For the held operations of calls that otherwise pass, by their names in `decisions.by_flag`."""


def handles(*calls: int) -> Callable[[Handler], Handler]:
    def register(handler: Handler) -> Handler:
        HANDLERS.update(dict.fromkeys(calls, handler))
        return handler

    return register


def handles_operations(*names: str) -> Callable[[Handler], Handler]:
    def register(handler: Handler) -> Handler:
        OPERATION_HANDLERS.update(dict.fromkeys(names, handler))
        return handler

    return register


def never_restarted() -> int:
    """The answer to a signal, for a call that fails even if the signal's handler has SA_RESTART."""
    return -errno.EINTR
