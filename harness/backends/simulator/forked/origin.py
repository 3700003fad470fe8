"""Starts the process that imports the simulator.  A fork of it is much faster than a start of Python."""

from __future__ import annotations

import os
import socket
import subprocess
import sys
import weakref
from contextlib import suppress
from multiprocessing.connection import wait

from harness.support.places import ROOT

FIXED_ADDRESSES = """
import ctypes, os, sys
getattr(ctypes.CDLL(None), "personality", int)(0x0040000)  # ADDR_NO_RANDOMIZE
os.execv(sys.argv[1], sys.argv[1:])
"""
"""Before Python 3.12, the hash of None is its address."""
ENVIRONMENT = {"PYTHONHASHSEED": "0", "TZ": "UTC", "OPENBLAS_NUM_THREADS": "1"}
if sys.platform == "darwin":  # Objective-C would end a fork at its first use of a class; see also `aio.macos`
    ENVIRONMENT["OBJC_DISABLE_INITIALIZE_FORK_SAFETY"] = "YES"
END_SECONDS = 5


class Origin:
    """Runs the module `main`, with the other end of `socket` as its standard input.  It must end when that closes."""

    def __init__(self, main: str, environment: dict[str, str]) -> None:
        self.owner = os.getpid()  # a fork of the harness needs an origin of its own
        self.environment = environment
        self.socket, theirs = socket.socketpair()
        with theirs:
            self.process = subprocess.Popen(
                [sys.executable, "-I", "-S", "-c", FIXED_ADDRESSES, sys.executable, "-m", main],
                stdin=theirs.fileno(),
                stdout=subprocess.DEVNULL,
                cwd=ROOT,
                env=environment,
                start_new_session=True,  # so that it outlives a killed harness, and cleans up
            )
        weakref.finalize(self, hang_up, self.socket, os.getpid(), self.process)

    def suits(self, environment: dict[str, str]) -> bool:
        return self.owner == os.getpid() and self.environment == environment and self.process.poll() is None


def hang_up(connection: socket.socket, owner: int, process: subprocess.Popen[bytes] | None = None) -> None:
    """Close the connection, and wait until the process at its other end has cleaned up."""
    with connection, suppress(OSError, subprocess.TimeoutExpired):
        if os.getpid() == owner:  # a fork of the harness only closes its copy
            connection.shutdown(socket.SHUT_WR)
            if wait([connection], END_SECONDS) and process is not None:
                process.wait(END_SECONDS)


def origin_environment() -> dict[str, str]:
    """Leave out proxies, and the name of pytest's test, because the process outlives that test."""
    names = (name for name in os.environ if not name.lower().endswith("_proxy") and name != "PYTEST_CURRENT_TEST")
    return {name: os.environ[name] for name in names} | ENVIRONMENT
