"""The harness's side of `confine`: which places a real node gets layers for, and what it has written outside of them.

The home and the temporary directory are a part of the node's disk.  Any other layer only protects the machine: a file
there is *outside* the disk, as it would be on the other backends.
"""

from __future__ import annotations

import errno
import json
import os
import pwd
import shutil
import sys
import tempfile
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from harness.backends.local import confine
from harness.backends.local.confine import LAYERS, OF_THE_KERNEL, UNCONFINED, UPPER, VIEWS, is_below, name_of
from harness.backends.outside_disk import Written, written_since


class Confinement(NamedTuple):
    """`folder` is the node's.  `own` and `elsewhere` are the places, and `sockets` the Unix sockets that they hide."""

    folder: str
    own: list[str]
    elsewhere: list[str]
    sockets: list[str]
    is_root: bool

    def command(self, words: Sequence[str], directory: Path) -> list[str]:
        """Return the command that runs `words` confined, if it is started in `directory`.  Raises OSError."""
        program = str(directory / words[0]) if os.sep in words[0] else shutil.which(words[0]) or ""
        if not shutil.which(program):
            number = errno.EACCES if os.path.lexists(program) else errno.ENOENT
            raise OSError(number, os.strerror(number))
        return [sys.executable, "-I", "-S", confine.__file__, json.dumps(self._asdict()), program, *words]

    def mount_views(self) -> None:
        """For a disk that can lose power, so only as root.  `confine` tries again if a mount fails."""
        for place in (*self.own, *self.elsewhere):
            if not Path(self.folder, VIEWS, name_of(place)).is_mount():
                with suppress(OSError):
                    confine.mount_view(self.folder, place, is_root=True, syncs=True)

    def layers_of(self, places: Sequence[str]) -> dict[str, Path]:
        return {place: Path(self.folder, LAYERS, name_of(place), UPPER) for place in places}

    def written_outside(self, since_ns: int) -> Written:
        return written_since(since_ns, self.layers_of(self.elsewhere))

    def why_unconfined(self) -> str:
        with suppress(FileNotFoundError):
            return Path(self.folder, UNCONFINED).read_text()
        return ""


def confinement_of(folder: Path, project: Path) -> Confinement:
    """`project` is a place of its own, because another user than root may not change the directories above it."""
    homes = [os.environ.get("HOME", "/")]
    with suppress(KeyError):  # Java asks the database of users, and not the variable
        homes.append(pwd.getpwuid(os.geteuid()).pw_dir)
    own = _directories([*homes, "/tmp", tempfile.gettempdir()])
    tops = [str(path) for path in Path("/").iterdir() if not path.is_symlink()]
    others = [*_directories([*tops, str(project)]), *filter(os.path.isdir, ["/dev/shm"])]
    elsewhere = [place for place in others if not any(is_below(place, parent) for parent in own)]
    names = (line.split()[-1] for line in Path("/proc/net/unix").read_text(errors="replace").splitlines())
    sockets = {os.path.realpath(name) for name in set(names) if name.startswith("/")}
    sockets = {name for name in sockets if not any(is_below(name, place) for place in own)}
    return Confinement(str(folder.resolve()), own, elsewhere, sorted(sockets), os.geteuid() == 0)


def _directories(names: Sequence[str]) -> list[str]:
    places = sorted({os.path.realpath(name) for name in names if Path(name).is_dir()} - {"/"})
    return [place for place in places if not any(is_below(place, kept) for kept in OF_THE_KERNEL)]
