"""The calls that make files durable.  Each tells the machine's disk, and takes virtual time.

`writes.py` has the writes that sync by themselves.  `sync_file_range` is not held, because it promises nothing.
"""

from __future__ import annotations

import os
import stat
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from harness.backends.processors import PAGE_BYTES
from harness.backends.simulator.lockstep.kernel import procfs
from harness.backends.simulator.lockstep.kernel.abi import Call, as_int
from harness.backends.simulator.lockstep.kernel.calls import Handler
from harness.backends.simulator.lockstep.kernel.machine.file_steps import FileSteps
from harness.backends.simulator.lockstep.kernel.machine.storage import Storage, answer_of
from harness.backends.simulator.lockstep.kernel.process import Descriptor, Thread
from harness.backends.simulator.lockstep.kernel.scheduler import WAITS
from harness.backends.simulator.lockstep.kernel.seccomp import KERNEL
from harness.backends.simulator.lockstep.kernel.tree import Tree
from harness.backends.simulator.undo_logs.ext4 import OpenFile

MS_ASYNC, MS_SYNC = 1, 4
ELSEWHERE_NS = 300_000
"""The time of a sync outside the disk, as in `node.shared`.  No fault touches such a file."""


class Outcome(NamedTuple):
    """The answer to a request, which is due after `span_ns`.  `path` is what it syncs, if that lies on the disk."""

    answer: int
    span_ns: int | None = None
    path: str = ""


class Syncs:
    """`after(ns, call)` makes the call later unless the program has ended, and then lets the program run."""

    def __init__(self, disk: Storage, steps: FileSteps, after: Callable[[int, Callable[[], None]], None]) -> None:
        self._disk = disk
        self._steps = steps
        self._after = after
        self._unreported: dict[Descriptor, int] = {}  # the answer of its next sync, after another one has failed
        self.calls: dict[int, Handler] = {
            Call.FSYNC: self._fsync,
            Call.FDATASYNC: self._fsync,
            Call.SYNC: self._sync,
            Call.SYNCFS: self._syncfs,
            Call.MSYNC: self._msync,
        }

    def answer_after(self, tree: Tree, thread: Thread, span_ns: int, answer: int = 0, *, path: str = "") -> int:
        """Return WAITS.  The thread is not among those that wait, because a signal would wake it there.

        `path` is what the call syncs, if that lies on the disk.
        """

        def end() -> None:
            if tree.threads.get(thread.tid) is thread:
                thread.answer, thread.is_in_sync = answer, False
                tree.scheduler.ready.append(thread)
                if path:
                    self._steps.after("sync", path)

        thread.is_in_sync = True
        self._after(span_ns, end)
        return WAITS

    def answer_with(self, tree: Tree, thread: Thread, outcome: Outcome) -> int:
        if outcome.span_ns is None:
            return outcome.answer
        return self.answer_after(tree, thread, outcome.span_ns, outcome.answer, path=outcome.path)

    def _fsync(self, tree: Tree, thread: Thread) -> int:
        descriptor = thread.process.descriptor(as_int(thread.arguments[0]))
        return self.answer_with(tree, thread, self.sync(tree, descriptor, data_only=thread.number == Call.FDATASYNC))

    def sync(self, tree: Tree, descriptor: Descriptor, *, data_only: bool) -> Outcome:
        """The answer is KERNEL for what is no file or directory."""
        file = self._disk.find(descriptor.fd)
        if file is None:
            mode = os.fstat(descriptor.fd).st_mode
            if stat.S_ISREG(mode) or stat.S_ISDIR(mode):
                return Outcome(0, ELSEWHERE_NS)
            return Outcome(KERNEL)  # which refuses it
        self._steps.before(tree, "sync", file.path)
        if failure := self.failure_of(tree, descriptor, file):
            return Outcome(failure)
        return Outcome(0, self._disk.sync(file, data_only=data_only), file.path)

    def failure_of(self, tree: Tree, descriptor: Descriptor, file: OpenFile) -> int:
        """Return the error of a call that syncs the descriptor, or 0."""
        self._try_writes(tree, file)
        return self._unreported.pop(descriptor, 0)

    def _try_writes(self, tree: Tree, file: OpenFile) -> int:
        """Return 0, or the answer of a failure.  Each descriptor that is open at a failure reports it once."""
        try:
            self._disk.may_fail_to_sync(file)
        except OSError as error:
            self._unreported |= dict.fromkeys(_descriptors_of(tree, file), answer_of(error))
            return answer_of(error)
        return 0

    def _sync(self, tree: Tree, thread: Thread) -> int:
        path = str(self._disk.path)
        self._steps.before(tree, "sync", path)
        return self.answer_after(tree, thread, self._disk.sync_all(), path=path)

    def _syncfs(self, tree: Tree, thread: Thread) -> int:
        descriptor = thread.process.descriptor(as_int(thread.arguments[0]))
        if self._disk.find(descriptor.fd) is None:
            return self.answer_after(tree, thread, ELSEWHERE_NS)
        return self._sync(tree, thread)

    def _msync(self, tree: Tree, thread: Thread) -> int:
        address, length, flags = thread.arguments[:3]
        if flags & (MS_SYNC | MS_ASYNC) != MS_SYNC or address % PAGE_BYTES:
            return KERNEL
        spans_ns = []
        path = ""
        for area in procfs.areas_of(thread.process.pid):
            start, end = max(address, area.start), min(address + length, area.end)
            if start >= end or not area.is_shared:
                continue
            source = self._disk.source_of(area.name)
            if not self._disk.has(source) or not Path(source).is_file():
                continue
            path = source
            self._steps.before(tree, "sync", path)
            with Path(path).open("rb", buffering=0) as opened:
                file = OpenFile(opened.fileno(), path, os.fstat(opened.fileno()))
                if failure := self._try_writes(tree, file):
                    return failure
                shift = area.offset - area.start
                spans_ns.append(self._disk.sync(file, data_only=True, start=start + shift, end=end + shift))
        if not spans_ns:
            return KERNEL
        return self.answer_after(tree, thread, max(spans_ns), path=path)


def _descriptors_of(tree: Tree, file: OpenFile) -> list[Descriptor]:
    found = []
    for process in tree.processes:
        if process.has_ended:
            continue
        for link in Path(f"/proc/{process.pid}/fd").iterdir():
            with suppress(OSError):
                if os.path.samestat(link.stat(), file.status):
                    found.append(process.descriptor(int(link.name)))
    return found
