"""Makes one long wait out of the short waits that Go's runtime would string together.

Each of them would cost a turn of the program, in which it only finds that it must wait again.  A timeout may always end
late, and whatever the thread waits for still ends its wait at once.

The poller.  Go rounds the time until its next timer down to milliseconds.  So it wakes too early, and then waits one
more millisecond for the rest.  We add that millisecond to the first wait, and the timer fires about as before.

Stopping the world.  The thread that begins a collection asks all others to stop, and the last of them wakes it.  It
repeats its request every 100 µs, in case a race has lost it.  Beside a thread that stands still, that goes on for long.
"""

from __future__ import annotations

from functools import partial

from harness.backends.simulator.lockstep.kernel.abi import MICROSECOND, MILLISECOND, Call, as_int
from harness.backends.simulator.lockstep.kernel.calls import Handler
from harness.backends.simulator.lockstep.kernel.filter import GO_NETPOLL_EVENTS
from harness.backends.simulator.lockstep.kernel.go_monitor import FUTEX_WAIT_PRIVATE
from harness.backends.simulator.lockstep.kernel.process import Thread
from harness.backends.simulator.lockstep.kernel.scheduler import SLACK_NS
from harness.backends.simulator.lockstep.kernel.tree import Tree

RETRY_NS, LONG_RETRY_NS = 100 * MICROSECOND, 2 * MILLISECOND


def merge_go_waits(handlers: dict[int, Handler]) -> None:
    handlers[Call.EPOLL_PWAIT] = partial(_poll, handlers[Call.EPOLL_PWAIT])
    handlers[Call.FUTEX] = partial(_futex, handlers[Call.FUTEX])


def _poll(handler: Handler, tree: Tree, thread: Thread) -> int:
    has_waited = thread.deadline is not None
    answer = handler(tree, thread)
    if has_waited or thread.deadline is None or not thread.process.memory.is_go:
        return answer
    _, _, events, milliseconds, _, _ = thread.arguments
    if as_int(events) == GO_NETPOLL_EVENTS and as_int(milliseconds) > 1:  # Go rounds a shorter time up to 1
        thread.deadline += MILLISECOND
    return answer


def _futex(handler: Handler, tree: Tree, thread: Thread) -> int:
    answer = handler(tree, thread)
    if thread.deadline is None or thread.arguments[1] != FUTEX_WAIT_PRIVATE or not thread.process.memory.is_go:
        return answer
    now = tree.scheduler.now()
    if thread.deadline == now + RETRY_NS + SLACK_NS:
        thread.deadline = now + LONG_RETRY_NS
    return answer
