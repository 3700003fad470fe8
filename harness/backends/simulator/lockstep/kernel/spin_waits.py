"""A parked thread waits until the memory of its loop changes.  A process whose threads spin for too long is refused."""

from __future__ import annotations

from dataclasses import dataclass
from functools import partial
from weakref import WeakKeyDictionary

from harness.backends.simulator.lockstep.kernel.abi import MILLISECOND, SECOND, Call
from harness.backends.simulator.lockstep.kernel.calls import Handler
from harness.backends.simulator.lockstep.kernel.process import Process, Thread
from harness.backends.simulator.lockstep.kernel.stuck import EndlessLoop
from harness.backends.simulator.lockstep.kernel.tree import Tree

RETRY_NS = 20 * MILLISECOND
"""A loop can also end by a change of its code, or of the rights of a page."""
SPINNING_MAX_NS = 2 * SECOND
PAUSE_NS = 5 * MILLISECOND
"""A shorter pause does not end a spin.  Go preempts a spinning goroutine, and then goes on with it in any thread."""


@dataclass
class _Spin:
    """The waits of one process that follow each other without a pause."""

    waited_ns: int = 0
    last_at: int = 0


class SpinWaits:
    def __init__(self, tree: Tree) -> None:
        self._tree = tree
        self._spins: WeakKeyDictionary[Process, _Spin] = WeakKeyDictionary()
        tree.parking.on_resume = self._count_wait

    def watch(self, handlers: dict[int, Handler]) -> None:
        handlers[Call.SCHED_YIELD] = partial(self._at_yield, handlers[Call.SCHED_YIELD])

    def _at_yield(self, handler: Handler, tree: Tree, thread: Thread) -> int:
        parked = tree.parking.parked.get(thread)
        if parked is None:
            return handler(tree, thread)
        if thread.deadline is not None or parked.blocks.have_changed():  # with a deadline, it has waited already
            return 0
        now = tree.scheduler.now()
        spin = self._spins.setdefault(thread.process, _Spin())
        is_alone = not any(other.deadline for other in tree.parking.parked if other.process is thread.process)
        if is_alone and now - spin.last_at > PAUSE_NS:
            spin.waited_ns, spin.last_at = 0, now
        if spin.waited_ns > SPINNING_MAX_NS:
            doing = f"has spun for {SPINNING_MAX_NS / SECOND:g} virtual seconds in a loop without a system call"
            raise EndlessLoop(doing, thread.tid)
        thread.deadline = now + RETRY_NS
        return tree.scheduler.wait(thread, until=parked.blocks.have_changed)

    def _count_wait(self, thread: Thread) -> None:
        """The time of a fault does not count: that of a pause, of a stopped thread, or of a slow sync."""
        tree, now = self._tree, self._tree.scheduler.now()
        spin = self._spins.setdefault(thread.process, _Spin())
        if not tree.stopped and not any(other.is_in_sync for other in tree.threads.values()):
            spin.waited_ns += min(now - spin.last_at, RETRY_NS)
        spin.last_at = now
