"""Gives each machine a /tmp and a home of its own.  Both lie on its disk, beside `node.data`.

Projects and programs often lie in the real ones.  So all of the real home stays visible, and each directory of the real
/tmp.  A file there is visible only if a server's command names it, because it may be the lock of a real server.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterable
from contextlib import suppress
from functools import cache
from pathlib import Path, PurePath

from harness.backends.simulator.lockstep.kernel import isolation
from harness.backends.simulator.lockstep.kernel.abi import Call, system_call
from harness.backends.simulator.private_folder import PrivateFolder

TMP = Path("/tmp")
REAL_TMP = isolation.COVERED / "knhk-real-tmp"
PASSWD = Path("/etc/passwd")
OF_EACH_MACHINE = ("hsperfdata_",)
"""Each JVM keeps a file in this directory, named by its process id."""
_NAME_IN_TMP = re.compile(r"(?<![\w./])/tmp/([^/:,\s\"']+)")


class OwnFolders:
    """They lie in the machine's `directory`.  Raises OSError."""

    def __init__(self, directory: Path) -> None:
        self.tmp = PrivateFolder(directory / "tmp", _real_tmp())
        self.home = PrivateFolder(directory / "home", Path(os.path.expanduser("~")))  # noqa: PTH111 (Path may raise)
        self.prefixes = (str(self.tmp.path), str(self.home.path))
        self._named: set[str] = set()
        self._passwd = directory / PASSWD.name
        users = re.sub(rb"(?m):[^:\n]*(:[^:\n]*)$", rb":%b\1" % bytes(self.home.path), PASSWD.read_bytes())
        self._passwd.write_bytes(users)  # Java finds its home there
        self.fill()

    def fill(self) -> None:
        """Make both folders, as on a new disk."""
        self.home.fill()
        self.tmp.fill(_is_shown)
        self.tmp.path.chmod(0o1777)

    def show_named(self, texts: Iterable[str]) -> None:
        """Make those files and directories of the real /tmp visible that occur in these words or variables."""
        for name in _NAME_IN_TMP.findall(" ".join(texts)):
            self._named.add(name)
            with suppress(OSError):
                if (TMP / name).is_file() or (TMP / name).is_dir():
                    self.tmp.show(PurePath(name))

    def hide_links(self, path: str) -> None:
        """Call this before a server looks whether a path is a link.  What its command names may be a project."""
        if not path.startswith(self.prefixes):
            return
        folder = self.tmp if path.startswith(str(self.tmp.path)) else self.home
        with suppress(OSError, ValueError):  # with "..", a path may leave the folder
            name = PurePath(os.path.normpath(path)).relative_to(folder.path)
            if folder is self.home or self._named.isdisjoint(name.parts[:1]):
                folder.make_own(name, only_looks=True)

    def enter(self) -> None:
        """Give the calling process a mount namespace with these folders."""
        system_call(Call.UNSHARE, isolation.CLONE_NEWNS)
        isolation.bind(self.tmp.path, TMP)
        isolation.bind(self._passwd, PASSWD)

    def outer_of(self, path: str) -> str:
        """Return the path by which we reach a program's absolute path."""
        return f"{self.tmp.path}{path[4:]}" if f"{path}/".startswith("/tmp/") else path


@cache
def _real_tmp() -> Path:
    """Each run has a process of its own, so this happens once in a run."""
    REAL_TMP.mkdir()
    isolation.cover(REAL_TMP, TMP)
    return REAL_TMP


def _is_shown(entry: os.DirEntry[str]) -> bool:
    with suppress(OSError):  # a link to a place that this user may not see
        return entry.is_dir() and not entry.name.startswith(OF_EACH_MACHINE)
    return False
