"""Measures the memory, the disk and the start of an embedded node after many writes, beside SQLite reading its journal.

Each measurement is a new process, so that its peak of memory is its own.
"""

from __future__ import annotations

import shutil
import subprocess
import sys
from collections.abc import Iterator, Sequence
from tempfile import TemporaryDirectory

import msgspec

MODULE = "knhk_dev.bench.growing_node"
LOADS = ("registers", "counters", "set", "map")
WRITES = (100_000, 1_000_000)
STARTS = 3
GIVE_UP_S = 1200


class Start(msgspec.Struct, frozen=True):
    start_s: float
    pause_s: float
    memory_bytes: int
    disk_bytes: int
    sqlite_s: float


class Work(msgspec.Struct, frozen=True):
    memory_bytes: int
    seconds: float = 0.0


def bench(writes: Sequence[int] = WRITES, starts: int = STARTS, loads: Sequence[str] = LOADS) -> Iterator[str]:
    """Yield one line for each load and number of writes.  A new node catches up with the first of them."""
    for load in loads:
        with TemporaryDirectory(prefix="knhk-growth-") as data:
            written = 0
            for count in writes:
                work = msgspec.json.decode(_run(data, "write", str(count - written), load, str(written)), type=Work)
                yield (
                    f"{load}, {count:,} writes: {work.memory_bytes / 1e6:.0f} MB of memory, "
                    f"{(count - written) / work.seconds:,.0f} writes a second; {_starts(data, starts)}"
                )
                if load == loads[0] and not written:
                    yield f"{load}, {count:,} writes: {_catch_up(data)}"
                written = count


def _starts(data: str, starts: int) -> str:
    """Describe the start that took the median time."""
    measured = [msgspec.json.decode(_run(data, "start"), type=Start) for _ in range(starts)]
    measured.sort(key=lambda start: start.start_s)
    median = measured[len(measured) // 2]
    return (
        f"{median.disk_bytes / 1e6:.0f} MB of disk; "
        f"a start takes {median.start_s:.2f} s ({measured[0].start_s:.2f} to {measured[-1].start_s:.2f}) "
        f"and {median.memory_bytes / 1e6:.0f} MB, "
        f"and blocks the event loop for at most {max(start.pause_s for start in measured) * 1000:.0f} ms; "
        f"SQLite alone reads the journal in {median.sqlite_s:.2f} s"
    )


def _catch_up(data: str) -> str:
    """The seed runs on a copy.  Otherwise the later measurements would have the new node as a dead peer."""
    with TemporaryDirectory(prefix="knhk-growth-") as folder:
        copy = shutil.copytree(data, f"{folder}/seed")
        with subprocess.Popen(_command(copy, "serve"), stdin=subprocess.PIPE, stdout=subprocess.PIPE) as seed:
            assert seed.stdout is not None
            address = seed.stdout.readline().decode().strip()
            new = msgspec.json.decode(_run(f"{folder}/new", "join", address), type=Work)
            old = msgspec.json.decode(seed.communicate(timeout=GIVE_UP_S)[0], type=Work)
    return (
        f"a new node catches up in {new.seconds:.1f} s, with {new.memory_bytes / 1e6:.0f} MB of memory; "
        f"its seed has {old.memory_bytes / 1e6:.0f} MB"
    )


def _command(*arguments: str) -> list[str]:
    return [sys.executable, "-P", "-m", MODULE, *arguments]


def _run(*arguments: str) -> bytes:
    return subprocess.run(_command(*arguments), stdout=subprocess.PIPE, timeout=GIVE_UP_S, check=True).stdout
