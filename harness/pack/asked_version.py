"""Finds out the version of a program by running it with `--version`.

`pack` and `replay` do this for a program whose version cannot be read from its file, so that they can name its build.

A server may ignore `--version` and start up.  So the program runs in a sandbox: for a few seconds at most, without a
network, in its own PID namespace, and with all file systems read-only.  This module runs itself as a child process to
set that up.  If the machine cannot create the sandbox, the program is not run, and its version stays unknown.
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

TIMEOUT_S = 5.0
OUTPUT_BYTES_MAX = 4096
MOUNT_SETATTR, AT_RECURSIVE, READ_ONLY = 442, 0x8000, 1
"""The number of the system call mount_setattr, and its flags that make all mounts read-only."""
_VERSION = re.compile(rb"(?<![\w.])v?(\d+\.\d+[\w.+-]{0,40})")


def with_version(program: ProgramEntry) -> ProgramEntry:
    """Return the entry with its version filled in, if it lacks one.

    Only a program on PATH is run, and only if its file is still the recorded build.
    """
    file = Path(program.file)
    with suppress(OSError):
        if not program.version and program.on_path and file.is_absolute() and sha256_of(file) == program.sha256:
            return replace(program, version=_query_version(file))
    return program


def _query_version(file: Path) -> str:
    """Return the version number in the first line of the output, or "" if there is none or the program fails."""
    command = [sys.executable, "-m", __name__, str(file), str(TIMEOUT_S)]
    with Popen(command, cwd=ROOT, stdin=DEVNULL, stdout=PIPE, stderr=STDOUT) as process:
        assert process.stdout is not None
        output = process.stdout.read(OUTPUT_BYTES_MAX)
    match = _VERSION.search(output.partition(b"\n")[0])
    return match[1].decode() if match and process.returncode == 0 else ""


def _run_isolated(file: str, timeout_s: float) -> int:
    """Run `file --version` in the sandbox.  Return 0 if it succeeds, and 1 otherwise.

    The program is process 1 of its PID namespace, so all processes that it starts end with it.
    """
    from harness.backends.simulator.lockstep.kernel import isolation

    isolation.enter_namespaces()
    child = os.fork()
    if child == 0:
        try:
            isolation.end_with_parent()
            isolation.furnish_namespaces()
            attributes = struct.pack("4Q", READ_ONLY, 0, 0, 0)
            if ctypes.CDLL(None).syscall(MOUNT_SETATTR, -1, b"/", AT_RECURSIVE, attributes, len(attributes)) == 0:
                os.chdir("/")
                os.execve(file, [file, "--version"], {"PATH": os.environ.get("PATH", os.defpath)})
        finally:
            os._exit(1)
    signal.signal(signal.SIGALRM, lambda *_: os.kill(child, signal.SIGKILL))
    signal.setitimer(signal.ITIMER_REAL, timeout_s)
    return int(os.waitpid(child, 0)[1] != 0)


if __name__ == "__main__":
    sys.exit(_run_isolated(sys.argv[1], float(sys.argv[2])))
