"""Refuses the changes of files that a user's class attempts in a call, as a read-only file system would.

A class runs in the harness's process, and its only disk is its journal.  A file would be the user's own, all nodes
would share it, and no power loss would reach it.

Cannot see: the writes of native code, and those to a file that the class has opened during its import.
"""

from __future__ import annotations

import errno
import os
import sys
from functools import cache
from traceback import walk_stack
from typing import Any

from harness.backends.simulator.host import Host
from harness.subjects.sans_io import node_class

WRITING = os.O_WRONLY | os.O_RDWR | os.O_CREAT | os.O_TRUNC
_CHANGES = {"open", "os.rename", "os.remove", "os.rmdir", "os.mkdir", "os.truncate", "sqlite3.connect"}
"""Python's audit events.  The first argument of each is a path."""
_NO_FILES = ("/dev/null", "/dev/std", ":memory:", "mode=memory", "mode=ro")


def _audit(event: str, arguments: tuple[Any, ...]) -> None:
    if event not in _CHANGES or isinstance(arguments[0], int) or (event == "open" and not arguments[2] & WRITING):
        return
    frames = [frame for frame, _ in walk_stack(sys._getframe())]
    files = [frame.f_code.co_filename for frame in frames]
    if node_class.__file__ not in files:
        return
    path = os.fsdecode(arguments[0])
    if not path or any(word in path for word in _NO_FILES):
        return
    for frame in frames[files.index(node_class.__file__) :]:
        if isinstance(host := frame.f_locals.get("self"), Host):
            host.note_refused_write(os.path.abspath(path))  # noqa: PTH100
            raise OSError(errno.EROFS, "a class has no files, and keeps its data by Persist", path)


@cache
def install() -> None:
    """A hook cannot be removed, so a process gets it once."""
    sys.addaudithook(_audit)
