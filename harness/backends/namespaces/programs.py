"""The programs of one node as processes of this machine.  `init` starts them."""

from __future__ import annotations

import json
import os
import pwd
import shutil
import signal
import subprocess
import sys
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

import psutil

from harness.backends.local.processes import KILL_WAIT_S, Process, started_at
from harness.support.errors import HostError

INIT = Path(__file__).with_name("init.py")


class Launch(NamedTuple):
    """What to start, and where.  `namespaces` are paths.  `binds` has the real path of each path that programs see.

    The `steps` run one after the other before the commands.  Then the file `unfinished` is removed.
    """

    name: str
    commands: list[list[str]]
    environment: dict[str, str]
    directory: str
    namespaces: list[str]
    binds: dict[str, str]
    user: str = ""
    steps: Sequence[list[str]] = ()
    unfinished: str = ""


def search_path() -> str:
    """Return PATH, with the directory of this Python, where a project's programs are often installed."""
    return os.pathsep.join([os.environ.get("PATH", os.defpath), str(Path(sys.executable).parent), "/usr/sbin"])


def find_program(name: str, directory: Path) -> str:
    """Return the program's file.  A relative path begins in `directory`.  Raises HostError."""
    found = shutil.which(directory / name if os.sep in name else name, path=search_path())
    if found is None:
        raise HostError(f"the program {name} is not {f'executable in {directory}' if os.sep in name else 'on PATH'}")
    return str(Path(found).absolute())


def _identity(launch: Launch) -> dict[str, object]:
    """Return the ids and the variables of the launch's user.  Raises HostError."""
    if not launch.user:
        return {"ids": None}
    try:
        entry = pwd.getpwnam(launch.user)
    except (KeyError, ValueError):
        raise HostError(f"user: this machine has no user {launch.user!r:.60}") from None
    names = {"USER": entry.pw_name, "LOGNAME": entry.pw_name, "HOME": launch.directory}
    return {"ids": (entry.pw_uid, entry.pw_gid), "environment": names | launch.environment}


class Programs(Process):
    """Signals go to the programs, and not to the two processes of `init`, which must notice the end of the harness."""

    def __init__(self, launch: Launch, *, log: Path, descriptors: Sequence[int] = ()) -> None:
        node = json.dumps({**launch._asdict(), "harness": os.getpid(), **_identity(launch)})
        command = [sys.executable, "-I", "-S", str(INIT), node]
        environment = {"PATH": search_path()}
        super().__init__(command, log=log, directory=Path("/"), environment=environment, descriptors=descriptors)

    def exit_code(self) -> int | None:
        code = super().exit_code()
        return 128 - code if code is not None and 128 < code < 128 + signal.SIGRTMIN else code

    def members(self) -> list[int]:
        with suppress(psutil.Error):
            if self.exit_code() is None:
                return [
                    child.pid
                    for child in psutil.Process(self.pid).children(recursive=True)[1:]
                    if started_at(child.pid)
                ]
        return []

    def kill(self) -> None:
        self._child.send_signal(signal.SIGUSR1)
        try:
            self._child.wait(KILL_WAIT_S)
        except subprocess.TimeoutExpired:
            raise HostError(f"a program of process {self.pid} is not gone after SIGKILL") from None
