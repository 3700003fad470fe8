"""The temporary directories of runner containers.  They show without a call to the engine that a runner was killed."""

from __future__ import annotations

import os
import tempfile
from contextlib import suppress
from pathlib import Path

PREFIX = "knhk-runner-"
RUNNER_VARIABLE = "KNHK_RUNNER"
"""In the runner container, this variable has the container's name."""


def make_runner_directory() -> Path:
    return Path(tempfile.mkdtemp(prefix=f"{PREFIX}{os.getpid()}-")).resolve()


def abandoned_directories() -> list[Path]:
    """Return those of this user, if the process that made them has ended."""
    found = []
    for path in Path(tempfile.gettempdir()).glob(f"{PREFIX}*-*"):
        maker = path.name.removeprefix(PREFIX).partition("-")[0]
        with suppress(FileNotFoundError):
            if maker.isdecimal() and path.lstat().st_uid == os.geteuid() and not Path("/proc", maker).exists():
                found.append(path)
    return found
