"""Measures the memory, the disk and the start of an embedded node after many writes, beside SQLite reading its journal.

Each start is a new process, so that its peak of memory is its own.  Also, the harness must not import the mesh.
"""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Iterator, Sequence
from tempfile import TemporaryDirectory

import msgspec

MODULE = "knhk_mesh.process.growth"
WRITES = (0, 25_000, 100_000)
STARTS = 3
GIVE_UP_S = 600


class Start(msgspec.Struct, frozen=True):
    start_s: float
    pause_s: float
    memory_bytes: int
    disk_bytes: int
    sqlite_s: float


def bench(writes: Sequence[int] = WRITES, starts: int = STARTS) -> Iterator[str]:
    """Yield one line for each number of writes, with the start that took the median time."""
    with TemporaryDirectory(prefix="knhk-growth-") as data:
        written = 0
        for count in writes:
            _run(data, "write", str(count - written))
            written = count
            measured = [msgspec.json.decode(_run(data, "start"), type=Start) for _ in range(starts)]
            measured.sort(key=lambda start: start.start_s)
            median = measured[len(measured) // 2]
            yield (
                f"{count:,} writes: {median.memory_bytes / 1e6:.0f} MB of memory, "
                f"{median.disk_bytes / 1e6:.0f} MB of disk; "
                f"a start takes {median.start_s:.2f} s ({measured[0].start_s:.2f} to {measured[-1].start_s:.2f}), "
                f"and blocks the event loop for at most {max(start.pause_s for start in measured) * 1000:.0f} ms; "
                f"SQLite alone reads the journal in {median.sqlite_s:.2f} s"
            )


def _run(*arguments: str) -> bytes:
    command = [sys.executable, "-P", "-m", MODULE, *arguments]
    return subprocess.run(command, stdout=subprocess.PIPE, timeout=GIVE_UP_S, check=True).stdout
