"""Joins a program's calls on files to the disk of its machine."""

from __future__ import annotations

from collections.abc import Callable, Mapping

from harness.backends.simulator.lockstep.kernel.calls import HANDLERS, Handler
from harness.backends.simulator.lockstep.kernel.machine.aio_contexts import AioContexts
from harness.backends.simulator.lockstep.kernel.machine.aio_requests import AioRequests
from harness.backends.simulator.lockstep.kernel.machine.allocations import Allocations
from harness.backends.simulator.lockstep.kernel.machine.file_changes import FileChanges
from harness.backends.simulator.lockstep.kernel.machine.file_names import FileNames
from harness.backends.simulator.lockstep.kernel.machine.file_steps import FileSteps, Report
from harness.backends.simulator.lockstep.kernel.machine.storage import Storage
from harness.backends.simulator.lockstep.kernel.machine.syncs import Syncs
from harness.backends.simulator.lockstep.kernel.machine.writes import Watcher, Writes
from harness.backends.simulator.lockstep.kernel.process import Thread
from harness.backends.simulator.lockstep.kernel.seccomp import KERNEL
from harness.backends.simulator.lockstep.kernel.tree import Tree


def with_disk(
    calls: Mapping[int, Handler],
    disk: Storage,
    changes: FileChanges,
    after: Callable[[int, Callable[[], None]], None],
    report: Report,
) -> dict[int, Handler]:
    """Return `calls` and the handlers of the disk, which sees a call first.  `Syncs` explains `after`."""
    steps = FileSteps(report)
    syncs = Syncs(disk, steps, after)
    writes = Writes(disk, steps, syncs)
    aio = AioContexts(AioRequests(disk, writes, syncs, changes), steps, after)
    watchers = writes.watchers | Allocations(disk).watchers | FileNames(disk, steps).watchers
    usual = {**HANDLERS, **calls}
    watched = {number: _watched(watcher, usual.get(number)) for number, watcher in watchers.items()}
    return {**calls, **watched, **syncs.calls, **aio.calls}


def _watched(watcher: Watcher, usual: Handler | None) -> Handler:
    def watch(tree: Tree, thread: Thread) -> int:
        answer = watcher(tree, thread)
        if answer is not None:
            return answer
        return usual(tree, thread) if usual else KERNEL

    return watch
