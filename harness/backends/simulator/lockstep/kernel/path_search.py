"""Lets a search of PATH count as one held call, however many directories it tries.

The number of held calls decides when a program rests, and what the seed draws next.  So a shell script would otherwise
give another run from each terminal.
"""

from __future__ import annotations

import errno
import os

from harness.backends.simulator.lockstep.kernel.abi import Call
from harness.backends.simulator.lockstep.kernel.calls import Handler
from harness.backends.simulator.lockstep.kernel.paths import AT, FIRST, PathArgument, reach, read_path
from harness.backends.simulator.lockstep.kernel.process import Thread
from harness.backends.simulator.lockstep.kernel.scheduler import WAITS
from harness.backends.simulator.lockstep.kernel.tree import Tree

LOOKUPS: dict[int, PathArgument] = {Call.EXECVE: FIRST, Call.STAT: FIRST, Call.NEWFSTATAT: AT, Call.STATX: AT}


class PathSearch:
    def __init__(self, path: str) -> None:
        self._directories = [directory.rstrip("/") for directory in path.split(os.pathsep) if directory.startswith("/")]
        self._handlers: dict[int, Handler] = {}

    def watch(self, handlers: dict[int, Handler]) -> None:
        self._handlers = handlers.copy()
        for number in LOOKUPS.keys() & handlers.keys():
            handlers[number] = self._look_up

    def _look_up(self, tree: Tree, thread: Thread) -> int:
        """Answer all misses at once, and leave the call after them to its handler."""
        for _ in self._directories:
            if not self._is_miss(thread):
                break
            tree.run(thread, -errno.ENOENT)
            thread.process.held_calls -= 1
            if thread not in tree.scheduler.ready:  # its process has ended
                return WAITS
            tree.scheduler.ready.remove(thread)
        return self._handlers[thread.number](tree, thread)

    def _is_miss(self, thread: Thread) -> bool:
        argument = LOOKUPS.get(thread.number)
        if argument is None:
            return False
        directory = read_path(thread, argument).rpartition("/")[0].rstrip("/")
        return directory in self._directories and not os.path.lexists(reach(thread, argument))
