"""Finds the programs and the user that a server's adapter and file name."""

from __future__ import annotations

import os
import shutil
import sys
from pathlib import Path

from harness.support.errors import HostError


def search_path() -> str:
    """Return PATH, with the directory of this Python, where a project's programs are often installed."""
    return os.pathsep.join([os.environ.get("PATH", os.defpath), str(Path(sys.executable).parent), "/usr/sbin"])


def find_program(name: str, directory: Path) -> str:
    """Return the program's file.  A relative path begins in `directory`.  Raises HostError."""
    found = shutil.which(directory / name if os.sep in name else name, path=search_path())
    if found is None:
        raise HostError(f"the program {name} is not {f'executable in {directory}' if os.sep in name else 'on PATH'}")
    return str(Path(found).absolute())


def identity_of(user: str, home: Path) -> tuple[tuple[int, int] | None, dict[str, str]]:
    """Return the ids of the user and the group, and the variables that name them.  Raises HostError."""
    if not user:
        return None, {}
    import pwd  # Windows has none, and reading a stored run imports this module

    try:
        entry = pwd.getpwnam(user)
    except (KeyError, ValueError):
        raise HostError(f"user: this machine has no user {user!r:.60}") from None
    return (entry.pw_uid, entry.pw_gid), {"USER": entry.pw_name, "LOGNAME": entry.pw_name, "HOME": str(home)}
