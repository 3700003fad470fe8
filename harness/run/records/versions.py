"""The versions of Python and of important packages, and the machine, for the history's header."""

from __future__ import annotations

import os
import platform
import re
from collections.abc import Mapping
from contextlib import suppress
from functools import cache
from pathlib import Path

PACKAGES = ("knhk-harness", "msgspec", "pynacl")
MOVE_A_TRACE = ("knhk-harness", "python", "kernel", "processor")
"""The adapter's client is a part of the simulation, so even another release of Python can move an event."""
MODEL = re.compile(r"^(?:model name|CPU part)\s*: (.+)", re.MULTILINE)
"""As /proc/cpuinfo names it on x86-64 and on arm64."""


@cache
def versions() -> dict[str, str]:
    """Return the machine, and the versions of Python and of PACKAGES by name.

    A package that is used from a checkout has the version "uninstalled".
    """
    from importlib import metadata  # slow, and the simulator's process imports this module without calling it

    kernel = f"{platform.system()} {platform.release()}"
    machine = f"{kernel}, {platform.machine()}, {os.cpu_count()} cores"
    found = {"machine": machine, "kernel": kernel, "processor": _processor(), "python": platform.python_version()}
    for package in PACKAGES:
        try:
            found[package] = metadata.version(package)
        except metadata.PackageNotFoundError:
            found[package] = "uninstalled"
    return found


def changes_since(stored: Mapping[str, str]) -> list[str]:
    """Name what differs from the versions of a stored run, and could give it another trace."""
    if "machine" in stored:  # before 0.7.0, only this line had the kernel
        stored = {"kernel": stored["machine"].partition(",")[0], **stored}
    here = versions()
    changed = [part for part in MOVE_A_TRACE if part in stored and stored[part] != here[part]]
    return [f"{part} is {here[part]} here and was {stored[part]}" for part in changed]


def _processor() -> str:
    with suppress(OSError):
        if model := MODEL.search(Path("/proc/cpuinfo").read_text(errors="replace")):
            return f"{platform.machine()} ({model[1].strip()})"
    return platform.machine()
