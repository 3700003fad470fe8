"""What the operating system must offer.  Runs need POSIX, but stored runs and histories can be read everywhere.

So a module that `check` imports must not import `fcntl` or `resource` at its top.
"""

from __future__ import annotations

import os
import platform
from importlib.util import find_spec

from harness.support.errors import require

POSIX_MODULES = ("fcntl", "resource")
NO_POSIX = "runs need a POSIX system such as Linux; on Windows, use WSL. `knhk check` and `knhk show` work here"
USE_LINUX = "use a Linux machine, or the harness's Dockerfile or dev container: docs/guides/install.md#in-a-container"


def is_linux() -> bool:
    """Real nodes need Linux, and so does virtual time for programs in any language."""
    return platform.system() == "Linux"


def local_backend() -> str:
    """Return how advice names the backend `local`, which only Linux has."""
    return "--backend local" if is_linux() else "--backend local on a Linux machine"


def has_posix() -> bool:
    return all(find_spec(name) is not None for name in POSIX_MODULES)


def require_posix(source: str) -> None:
    """Raise BadInput if no run is possible on this system."""
    require(has_posix(), source, "", NO_POSIX)


def usable_cores() -> int:
    """Return the number of cores on which this process may run."""
    return len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1
