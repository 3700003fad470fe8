"""The programs of one node as processes of this machine.  `init` starts them."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

import psutil

from harness.backends.local.own_disk import Confinement
from harness.backends.local.processes import KILL_WAIT_S, Process, started_at
from harness.backends.lookups import identity_of, search_path
from harness.support.errors import HostError

INIT = Path(__file__).with_name("init.py")


class FirstPatch(NamedTuple):
    """What `init` writes into each program's vDSO before its first instruction.  Bytes are in hexadecimal."""

    header: str
    """The start of the vDSO for which the patch was made."""
    writes: list[tuple[int, str]]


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
    vdso: FirstPatch | None = None
    confinement: Confinement | None = None
    """A node has one, and its clients have none."""


class Programs(Process):
    """Signals go to the programs, and not to the two processes of `init`, which must notice the end of the harness."""

    def __init__(self, launch: Launch, *, log: Path, descriptors: Sequence[int] = ()) -> None:
        ids, names = identity_of(launch.user, Path(launch.directory))
        launch = launch._replace(environment=names | launch.environment)
        confinement = launch.confinement and launch.confinement._asdict()
        node = json.dumps({**launch._asdict(), "harness": os.getpid(), "ids": ids, "confinement": confinement})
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
