"""Measures how an embedded node grows with its writes, for `knhk bench growth`.  Each command prints JSON.

python -m knhk_dev.bench.growing_node DIRECTORY write COUNT [LOAD FIRST]     add so many writes, numbered from FIRST
python -m knhk_dev.bench.growing_node DIRECTORY start                        start the node, and stop it
python -m knhk_dev.bench.growing_node DIRECTORY serve                        print its address, and run until stdin ends
python -m knhk_dev.bench.growing_node DIRECTORY join SEED                    catch up with the node at SEED
"""

from __future__ import annotations

import asyncio
import json
import resource
import socket
import sqlite3
import sys
import time
from collections.abc import Callable
from contextlib import closing, suppress
from pathlib import Path

from knhk_mesh.process.mesh import Mesh
from knhk_mesh.process.storage import DATABASE

AT_ONCE = 100
HEARTBEAT_S = 0.001
OBJECTS = 10
SET_ELEMENTS = 1000


def _add_or_remove(number: int) -> tuple[str, str, str, object]:
    """Each element is new, and is removed when SET_ELEMENTS later ones have been added."""
    element, removes = divmod(number, 2)
    return ("set", "orset", "remove", element - SET_ELEMENTS) if removes else ("set", "orset", "add", element)


LOADS: dict[str, Callable[[int], tuple[str, str, str, object]]] = {
    "registers": lambda number: (f"r{number % OBJECTS}", "lwwregister", "write", number),
    "counters": lambda number: (f"c{number % OBJECTS}", "pncounter", "increment", 1),
    "set": _add_or_remove,
    "map": lambda number: ("map", "ormap", "update", [f"k{number % OBJECTS}", "lwwregister", "write", number]),
}
"""The write with each number.  The values of each load keep their size."""


def _free_address() -> str:
    with socket.socket(type=socket.SOCK_DGRAM) as probe:
        probe.bind(("127.0.0.1", 0))
        return f"127.0.0.1:{probe.getsockname()[1]}"


def _peak_memory() -> int:
    with suppress(OSError):  # on Linux, `getrusage` would also count the process that has started this one
        _, _, rest = Path("/proc/self/status").read_text().partition("VmHWM:")
        return int(rest.split()[0]) * 1024
    peak = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
    return peak if sys.platform == "darwin" else peak * 1024


async def write(data: Path, count: int, load: str = "registers", first: int = 0) -> dict[str, float]:
    """The time of the writes, and the peak of memory."""
    async with Mesh(listen=_free_address(), data=data) as mesh:
        began = time.perf_counter()
        for at in range(first, first + count, AT_ONCE):
            numbers = range(at, min(first + count, at + AT_ONCE))
            await asyncio.gather(*(mesh.write(*LOADS[load](number)) for number in numbers))
        return {"seconds": time.perf_counter() - began, "memory_bytes": _peak_memory()}


async def start(data: Path) -> dict[str, float]:
    """The time of a start, the longest pause of the event loop in it, and the time that SQLite alone needs."""
    mesh = Mesh(listen=_free_address(), data=data)
    began = time.perf_counter()
    starting = asyncio.create_task(mesh.start())
    longest_pause = 0.0
    while not starting.done():
        beat = time.perf_counter()
        await asyncio.sleep(HEARTBEAT_S)
        longest_pause = max(longest_pause, time.perf_counter() - beat)
    start_s = time.perf_counter() - began
    await starting
    peak = _peak_memory()
    await mesh.stop()
    return {
        "start_s": start_s,
        "pause_s": longest_pause,
        "memory_bytes": peak,
        "disk_bytes": sum(file.stat().st_size for file in data.iterdir()),
        "sqlite_s": _time_to_read(data / DATABASE),
    }


def _time_to_read(journal: Path) -> float:
    began = time.perf_counter()
    with closing(sqlite3.connect(journal)) as database:
        for _ in database.execute("SELECT * FROM records"):
            pass
    return time.perf_counter() - began


async def serve(data: Path) -> dict[str, float]:
    """The peak of memory."""
    address = _free_address()
    async with Mesh(listen=address, data=data):
        print(address, flush=True)
        await asyncio.to_thread(sys.stdin.read)
        return {"memory_bytes": _peak_memory()}


async def join(data: Path, seed: str) -> dict[str, float]:
    """The time until a new node has all writes of its seed, and the peak of memory."""
    async with Mesh(listen=_free_address(), data=data, seeds=[seed]) as mesh:
        began = time.perf_counter()
        await mesh.wait_until_caught_up()
        return {"seconds": time.perf_counter() - began, "memory_bytes": _peak_memory()}


async def _measure(data: Path, command: str, arguments: list[str]) -> dict[str, float]:
    match command, arguments:
        case "write", [count, load, first]:
            return await write(data, int(count), load, int(first))
        case "write", [count]:
            return await write(data, int(count))
        case "serve", []:
            return await serve(data)
        case "join", [seed]:
            return await join(data, seed)
    return await start(data)


if __name__ == "__main__":
    print(json.dumps(asyncio.run(_measure(Path(sys.argv[1]), sys.argv[2], sys.argv[3:]))))
