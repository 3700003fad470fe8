"""Lets a node ask the standard library about its machine, although some of the answers take a subprocess."""

from __future__ import annotations

import importlib
import os
import platform
from collections.abc import Callable
from contextlib import suppress
from functools import cache, partial
from typing import Any

from harness.backends.simulator.aio.patching import outside, patch
from harness.backends.simulator.kernel_release import RELEASE, VERSION


def _outside(look_up: Callable[..., Any], _node: object, *args: Any, **options: Any) -> Any:
    """Make the call as the simulator.  The answer depends only on the real machine, so the run still repeats."""
    return outside(look_up, *args, **options)


def install() -> None:
    lookups = [(platform, "_syscmd_file"), (vars(platform)["_Processor"], "from_subprocess")]
    with suppress(ImportError):  # it needs ctypes.macholib for macOS, and not every build of Python has that
        lookups.append((importlib.import_module("ctypes.util"), "find_library"))
    for owner, name in lookups:
        patch(owner, name, partial(_outside, cache(getattr(owner, name))))
    system, _, release, version, architecture = os.uname()
    if system == "Linux":  # elsewhere, libraries would take our release for that of an ancient system
        release, version = RELEASE, VERSION
    patch(os, "uname", lambda node: os.uname_result((system, node.place.name, release, version, architecture)))
    machine = platform.uname()._replace(release=release, version=version)  # the module keeps its first answer
    patch(platform, "uname", lambda node: machine._replace(node=node.place.name))
