"""Gives each machine a /tmp of its own, in memory.  Servers put sockets and locks there, under fixed names.

Projects and programs often lie in /tmp, too.  So each directory of the real /tmp stays visible through a link, and so
does a file that a server's command names.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterable
from contextlib import suppress
from functools import cache
from itertools import islice
from pathlib import Path

from harness.backends.simulator.lockstep.kernel import isolation
from harness.backends.simulator.lockstep.kernel.abi import Call, system_call

TMP = Path("/tmp")
REAL_TMP = isolation.COVERED / "knhk-real-tmp"
ENTRIES_MAX = 1000
OF_EACH_MACHINE = ("hsperfdata_",)
"""Each JVM keeps a file in this directory, named by its process id."""
_NAME_IN_TMP = re.compile(r"(?<![\w./])/tmp/([^/:,\s\"']+)")


class OwnTmp:
    """It lies at `path` for us.  Raises OSError."""

    def __init__(self, path: Path) -> None:
        self.path = path
        path.mkdir()
        isolation.mount_memory(path, "mode=1777")  # on a device of its own, its links take no inodes from the disks
        self.device = path.stat().st_dev
        for name in _real_directories():
            (path / name).symlink_to(REAL_TMP / name)

    def show_named(self, texts: Iterable[str]) -> None:
        """Make those files and directories of the real /tmp visible that occur in these words or variables."""
        for name in _NAME_IN_TMP.findall(" ".join(texts)):
            real = TMP / name
            with suppress(OSError):  # such as a name that the machine has already
                if real.is_file() or real.is_dir():
                    (self.path / name).symlink_to(REAL_TMP / name)

    def enter(self) -> None:
        """Give the calling process a mount namespace in which this is /tmp."""
        system_call(Call.UNSHARE, isolation.CLONE_NEWNS)
        isolation.bind(self.path, TMP)

    def outer_of(self, path: str) -> str:
        """Return the path by which we reach a program's absolute path."""
        return f"{self.path}{path[4:]}" if f"{path}/".startswith("/tmp/") else path


@cache
def _real_directories() -> list[str]:
    """Each run has a process of its own, so this happens once in a run."""
    REAL_TMP.mkdir()
    isolation.cover(REAL_TMP, TMP)
    with os.scandir(TMP) as entries:
        names = (entry.name for entry in entries if _is_directory(entry) and not entry.name.startswith(OF_EACH_MACHINE))
        return list(islice(names, ENTRIES_MAX))


def _is_directory(entry: os.DirEntry[str]) -> bool:
    with suppress(OSError):  # a link to a place that this user may not see
        return entry.is_dir()
    return False
