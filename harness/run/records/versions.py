"""Describes the machine and the versions of Python and of important packages, for the history's header.

When a replay has another trace than the stored run, `changes_since` names the differences that could explain it.
"""

from __future__ import annotations

import os
import platform
import re
from collections.abc import Mapping
from contextlib import suppress
from functools import cache
from pathlib import Path

PACKAGES = ("knhk-harness", "msgspec", "pynacl")
TRACE_DEPENDS_ON = ("knhk-harness", "python", "kernel", "processor")
"""The keys of `versions` that can change a trace.  The adapter's client runs inside the simulation, so even another
release of Python can move an event.
"""
CPU_MODEL = re.compile(r"^(?:model name|CPU part)\s*: (.+)", re.MULTILINE)
"""Finds the CPU's model in /proc/cpuinfo, on x86-64 and on arm64."""


@cache
def versions() -> dict[str, str]:
    """Return the machine, and the versions of Python and of PACKAGES by name.

    A package that is used from a checkout has the version "uninstalled".
    """
    from importlib import metadata  # slow, and the simulator's process imports this module without calling it

    kernel = f"{platform.system()} {platform.release()}"
    machine = f"{kernel}, {platform.machine()}, {os.cpu_count()} cores"
    entries = {"machine": machine, "kernel": kernel, "processor": _cpu_name(), "python": platform.python_version()}
    for package in PACKAGES:
        try:
            entries[package] = metadata.version(package)
        except metadata.PackageNotFoundError:
            entries[package] = "uninstalled"
    return entries


def changes_since(stored: Mapping[str, str]) -> list[str]:
    """Return a phrase for each difference from a stored run's versions that could give a replay another trace."""
    here = versions()
    changed = [part for part in TRACE_DEPENDS_ON if part in stored and stored[part] != here[part]]
    return [f"{part} is {here[part]} here and was {stored[part]}" for part in changed]


def _cpu_name() -> str:
    with suppress(OSError):
        if model := CPU_MODEL.search(Path("/proc/cpuinfo").read_text(errors="replace")):
            return f"{platform.machine()} ({model[1].strip()})"
    return platform.machine()
