"""A simulated node's own version of a directory of the machine, such as the home or /tmp.

The version lies on the node's disk, and begins with a link to each entry of the original.  So the node reads the
machine's files, such as a toolchain.  Before the node changes something behind such a link, the simulator calls
`make_own`.  That replaces each link on the way by a copy, and the copy of a directory again has links.  The same
happens before a server looks for links, because it would resolve them, and then write to the original.

The disk's logs do not have these steps, so a power loss never undoes them.
"""

from __future__ import annotations

import os
import shutil
import stat
from collections.abc import Callable
from contextlib import suppress
from itertools import islice
from pathlib import Path, PurePath

ENTRIES_MAX = 1000
SMALL_BYTES = 1 << 20


class PrivateFolder:
    """`path` is the node's version of `original`."""

    def __init__(self, path: Path, original: Path) -> None:
        self.path, self.original = path, original

    def fill(self, shows: Callable[[os.DirEntry[str]], bool] = lambda entry: True) -> None:
        """Make the folder, with links to those entries of the original that `shows` selects.  Raises OSError."""
        self._link_entries(PurePath(), shows)

    def _link_entries(self, name: PurePath, shows: Callable[[os.DirEntry[str]], bool] = lambda entry: True) -> None:
        (self.path / name).mkdir(exist_ok=True)
        with suppress(OSError), os.scandir(self.original / name) as entries:  # this user may not read it
            for entry in islice(filter(shows, entries), ENTRIES_MAX):
                self.show(name / entry.name)

    def show(self, name: PurePath) -> None:
        with suppress(FileExistsError):
            (self.path / name).symlink_to(self.original / name)

    def show_start_of(self, name: PurePath, below: PurePath) -> None:
        """The path `name` must not lack its next step only because the directory `below` has too many entries."""
        step = PurePath(*name.parts[: len(below.parts) + 1])
        if os.path.lexists(self.original / step):
            self.show(step)

    def first_link(self, name: PurePath) -> PurePath | None:
        """Return the beginning of the path `name` that is still a link to the original."""
        for part in (*reversed(name.parents[:-1]), name):
            with suppress(OSError):
                if (self.path / part).readlink() == self.original / part:
                    return part
        return None

    def make_own(self, name: PurePath, *, only_looks: bool = False) -> None:
        """Let the path `name`, as far as it exists, lead to files of the node.  Raises OSError."""
        while (link := self.first_link(name)) is not None:
            original = self.original / link
            if only_looks and not _may_be_data(original.lstat()):
                return
            (self.path / link).unlink()
            if original.is_dir():
                self._link_entries(link)
                self.show_start_of(name, below=link)
            elif original.is_file():
                shutil.copy(original, self.path / link)


def _may_be_data(status: os.stat_result) -> bool:
    """A toolchain has large files, and its programs find their libraries by their real paths."""
    is_small_file = stat.S_ISREG(status.st_mode) and status.st_size <= SMALL_BYTES
    return stat.S_ISDIR(status.st_mode) or (is_small_file and not status.st_mode & stat.S_IXUSR)
