"""What a simulated program needs on macOS.  `net.kqueue` and `disk.file_calls` have that system's own calls.

Each run is a fork without exec.  Apple's libraries crash in such a fork if its parent has ever had a second thread, and
they start threads by themselves.  So a program whose import starts a thread is imported only after the fork.
"""

from __future__ import annotations

import ctypes
import os
import posix
import resource
import sys
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from harness.backends.simulator.aio.after_import import after_import

OPEN_MAX = 10_240
"""A process on macOS may ask for so many descriptors.  It begins with 256, which all nodes of a run would share."""


def install() -> None:
    if sys.platform == "darwin":
        after_import("urllib.request", _ignore_system_proxies)
        _allow_more_files()


def may_fork_after(call: Callable[[], None]) -> bool:
    """Return whether this process could still fork after the call.  On macOS, a child makes the call to find out."""
    has_had_threads = getattr(ctypes.CDLL(None), "pthread_is_threaded_np", None)
    if has_had_threads is None:
        return True
    child = os.fork()
    if child == 0:
        try:
            call()
        finally:
            posix._exit(has_had_threads())
    _, status = os.waitpid(child, 0)
    return status == 0


def _ignore_system_proxies(request: Any) -> None:
    """urllib, requests and httpx ask one of Apple's libraries for proxies.  No simulated node could reach these."""
    request.getproxies_macosx_sysconf = dict
    request.proxy_bypass_macosx_sysconf = lambda host: False


def _allow_more_files() -> None:
    allowed, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    if allowed < OPEN_MAX:
        with suppress(ValueError, OSError):  # the machine may have a lower limit
            resource.setrlimit(resource.RLIMIT_NOFILE, (min(OPEN_MAX, most), most))
