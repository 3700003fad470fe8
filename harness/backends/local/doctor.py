"""Examines for the command `doctor` what local processes need on this machine.

The UDP relay is started to see whether it works.
"""

from __future__ import annotations

import asyncio
import shutil
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

from faults.toxiproxy import VERSION, ToxiproxyError, ToxiproxyServer, find_server, install_command
from harness.backends.kind import Finding
from harness.backends.local.disk_image import disk_images
from harness.backends.local.ports import free_ports
from harness.backends.local.processes import Process, missing_for_all
from harness.backends.local.slow_syncs import strace
from harness.backends.real.readiness import READY_TIMEOUT_S
from harness.backends.real.udp_relay import make_relay_token, relay_command
from harness.support.places import ROOT
from harness.support.system import USE_LINUX


def examine() -> Iterator[Finding]:
    """Yield findings about processes, the UDP relay, Toxiproxy, disk images and strace."""
    problem = missing_for_all()
    yield Finding(problem is None, "processes", problem or "can be looked at", USE_LINUX)
    yield _relay()
    yield _toxiproxy()
    yield disk_images()
    yield strace()


def _relay() -> Finding:
    try:
        version = asyncio.run(_start_relay())
    except Exception as error:
        return Finding(
            False, "UDP relay", f"does not start: {type(error).__name__} {error}", "python -m faults.relay_udp"
        )
    return Finding(True, "UDP relay", f"starts, speaks version {version} of Toxiproxy's API")


async def _start_relay() -> str:
    (port,) = free_ports(1)
    with tempfile.TemporaryDirectory() as directory:
        token = make_relay_token(Path(directory))
        command = relay_command(sys.executable, f"127.0.0.1:{port}", Path(directory))
        process = Process(command, log=Path(directory) / "log", directory=ROOT)
        try:
            until = time.monotonic() + READY_TIMEOUT_S
            while True:
                try:
                    return ToxiproxyServer("127.0.0.1", port, token=token).version()
                except ToxiproxyError:
                    if process.exit_code() is not None or time.monotonic() > until:
                        raise
                    await asyncio.sleep(0.05)
        finally:
            process.terminate(5)


def _toxiproxy() -> Finding:
    found = find_server()
    go = "" if shutil.which("go") else " (and that needs Go, which is not here)"
    remedy = f"{install_command()} builds it{go}"
    return Finding(found is not None, "Toxiproxy", f"{VERSION} at {found}" if found else "not there", remedy)
