"""Measures how an embedded node grows with its writes, for `knhk bench growth`.

python -m knhk_mesh.process.growth DIRECTORY write COUNT     add so many writes to ten registers
python -m knhk_mesh.process.growth DIRECTORY start           print the figures of one start as JSON
"""

from __future__ import annotations

import asyncio
import json
import resource
import socket
import sqlite3
import sys
import time
from contextlib import closing
from pathlib import Path

from knhk_mesh.process.mesh import Mesh
from knhk_mesh.process.storage import DATABASE

AT_ONCE = 100
HEARTBEAT_S = 0.001


def _node(data: Path) -> Mesh:
    with socket.socket(type=socket.SOCK_DGRAM) as probe:
        probe.bind(("127.0.0.1", 0))
        return Mesh(listen=f"127.0.0.1:{probe.getsockname()[1]}", data=data)


async def write(data: Path, count: int) -> None:
    async with _node(data) as mesh:
        for first in range(0, count, AT_ONCE):
            numbers = range(first, min(count, first + AT_ONCE))
            await asyncio.gather(*(mesh.write(f"r{number % 10}", "lwwregister", "write", number) for number in numbers))


async def start(data: Path) -> dict[str, float]:
    """The time of a start, the longest pause of the event loop in it, and the time that SQLite alone needs."""
    mesh = _node(data)
    began = time.perf_counter()
    starting = asyncio.create_task(mesh.start())
    longest_pause = 0.0
    while not starting.done():
        beat = time.perf_counter()
        await asyncio.sleep(HEARTBEAT_S)
        longest_pause = max(longest_pause, time.perf_counter() - beat)
    start_s = time.perf_counter() - began
    await starting
    peak = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
    await mesh.stop()
    return {
        "start_s": start_s,
        "pause_s": longest_pause,
        "memory_bytes": peak if sys.platform == "darwin" else peak * 1024,
        "disk_bytes": (data / DATABASE).stat().st_size,
        "sqlite_s": _time_to_read(data / DATABASE),
    }


def _time_to_read(journal: Path) -> float:
    began = time.perf_counter()
    with closing(sqlite3.connect(journal)) as database:
        database.execute("SELECT * FROM records").fetchall()
    return time.perf_counter() - began


if __name__ == "__main__":
    if sys.argv[2] == "write":
        asyncio.run(write(Path(sys.argv[1]), int(sys.argv[3])))
    else:
        print(json.dumps(asyncio.run(start(Path(sys.argv[1])))))
