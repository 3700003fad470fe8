"""Measures the resident memory of containers.

The engine's own statistics take a second for each container.  Its `top` starts a `ps`, which costs about 30 ms of CPU
time, and seven nodes would so lose almost half a core.  Therefore /proc is read directly if it shows the container.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

import psutil
from docker.errors import DockerException


def resident_bytes(containers: Mapping[int, Any]) -> dict[int, int]:
    """Return the sum over the processes of each node's container.  A container that does not run is left out."""
    found = _from_proc(containers) if psutil.LINUX else {}
    for node in containers.keys() - found.keys():
        with suppress(DockerException, OSError):
            processes = containers[node].top(ps_args="-o pid,rss")["Processes"] or ()  # none if it is just ending
            found[node] = sum(int(kilobytes) * 1024 for _, kilobytes in processes)
    return found


def _from_proc(containers: Mapping[int, Any]) -> dict[int, int]:
    ids = {container.id: node for node, container in containers.items()}
    found: Counter[int] = Counter()
    for pid in psutil.pids():
        with suppress(OSError, psutil.Error):
            groups = Path(f"/proc/{pid}/cgroup").read_text()
            node = next((node for id, node in ids.items() if id in groups), None)
            if node is not None and "libpod-conmon" not in groups:  # Podman's monitor is named after its container
                found[node] += psutil.Process(pid).memory_info().rss
    return dict(found)
