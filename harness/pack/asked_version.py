"""Asks a program for its version, if its file does not state one.

A server may ignore `--version`, and start.  So it runs for a few seconds at most, without a network, with its own
processes, and with all file systems read-only.  Where the machine cannot isolate it so, it is not asked.
"""

from __future__ import annotations

import ctypes
import os
import re
import signal
import struct
import sys
from contextlib import suppress
from pathlib import Path
from subprocess import DEVNULL, PIPE, STDOUT, Popen

from msgspec.structs import replace

from checkers.history import ProgramEntry
from harness.run.programs.builds import sha256_of
from harness.support.places import ROOT

SECONDS = 5.0
OUTPUT_BYTES_MAX = 4096
MOUNT_SETATTR, AT_RECURSIVE, READ_ONLY = 442, 0x8000, 1
_VERSION = re.compile(rb"(?<![\w.])v?(\d+\.\d+[\w.+-]{0,40})")


def with_version(program: ProgramEntry) -> ProgramEntry:
    """Only a program on PATH is asked, and only if its file is still that build."""
    file = Path(program.file)
    with suppress(OSError):
        if not program.version and program.on_path and file.is_absolute() and sha256_of(file) == program.sha256:
            return replace(program, version=_ask(file))
    return program


def _ask(file: Path) -> str:
    command = [sys.executable, "-m", __name__, str(file), str(SECONDS)]
    with Popen(command, cwd=ROOT, stdin=DEVNULL, stdout=PIPE, stderr=STDOUT) as process:
        assert process.stdout is not None
        output = process.stdout.read(OUTPUT_BYTES_MAX)
    found = _VERSION.search(output.partition(b"\n")[0])
    return found[1].decode() if found and process.returncode == 0 else ""


def _run_isolated(file: str, seconds: float) -> int:
    """The program is process 1 of its namespaces, so its end is that of all that it has started."""
    from harness.backends.simulator.lockstep.kernel import isolation

    isolation.enter_namespaces()
    first = os.fork()
    if first == 0:
        try:
            isolation.end_with_parent()
            isolation.furnish_namespaces()
            attributes = struct.pack("4Q", READ_ONLY, 0, 0, 0)
            if ctypes.CDLL(None).syscall(MOUNT_SETATTR, -1, b"/", AT_RECURSIVE, attributes, len(attributes)) == 0:
                os.chdir("/")
                os.execve(file, [file, "--version"], {"PATH": os.environ.get("PATH", os.defpath)})
        finally:
            os._exit(1)
    signal.signal(signal.SIGALRM, lambda *_: os.kill(first, signal.SIGKILL))
    signal.setitimer(signal.ITIMER_REAL, seconds)
    return int(os.waitpid(first, 0)[1] != 0)


if __name__ == "__main__":
    sys.exit(_run_isolated(sys.argv[1], float(sys.argv[2])))
