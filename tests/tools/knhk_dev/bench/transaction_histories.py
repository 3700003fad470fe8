"""Makes histories of transactions on a simulated database, which has one flaw at each level below `strict`."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Iterator
from itertools import count
from random import Random
from typing import Any

import msgspec

LEVELS = ("strict", "stale", "snapshot", "forks", "blind", "committed", "dirty")
"""stale: read-only transactions see the past.  forks: they see each key at another time.  blind: snapshots without a
check for conflicts.  committed: each key at either time.  dirty: failed transactions take effect."""

Steps = list[list[Any]]
Event = tuple[int, str, Steps]
"""Process, type and value."""


def transactions(random: Random, write: str, *, keys: int, writes: int, length: int, hot: bool) -> Iterator[Steps]:
    """A key is replaced after so many `writes`.  With `hot`, each key is twice as likely as the next."""
    names, used, fresh = list(range(keys)), [0] * keys, count(keys)
    while True:
        steps: Steps = []
        for _ in range(1 + int(random.random() * length)):
            at = keys - (1 + int(random.random() * (2**keys - 1))).bit_length() if hot else int(random.random() * keys)
            if random.random() < 0.5:
                steps.append(["r", names[at], None])
                continue
            if used[at] == writes:
                names[at], used[at] = next(fresh), 0
            used[at] += 1
            steps.append([write, names[at], used[at]])
        yield steps


class _Database:
    def __init__(self, level: str, random: Random, crashes: float, *, registers: bool) -> None:
        self.level, self.random, self.crashes, self.registers = level, random, crashes, registers
        self.values: dict[int, list[int]] = {}
        self.stamps: dict[int, list[int]] = {}
        self.clock = count(1)

    def run(self, process: int, steps: Steps) -> Iterator[Event | None]:
        """A transaction begins, takes a snapshot, commits and answers, and others may run in between."""
        yield process, "invoke", steps
        level, random, snapshot = self.level, self.random, next(self.clock)
        yield None
        now, written = next(self.clock), {key for f, key, _ in steps if f != "r"}
        if level == "stale":
            snapshot = now if written else snapshot - random.randrange(8)
        times = {key: now if level == "strict" else snapshot for _, key, _ in steps}
        if level == "forks" and not written:
            times = {key: snapshot - random.randrange(6) for key in times}
        if level in ("committed", "dirty"):
            times = {key: now if key in written else random.choice((snapshot, now)) for key in times}
        conflict = level in ("snapshot", "forks") and any(self.stamps.get(key, [0])[-1] > snapshot for key in written)
        crashed = random.random() < self.crashes
        refused = conflict or random.random() < (0.5 if crashed else 0.1 * (level == "dirty"))
        own: dict[int, list[int]] = {}
        done = []
        for f, key, value in steps:
            if f != "r":
                own.setdefault(key, []).append(value)
            done.append([f, key, self.read(key, times[key], own.get(key, [])) if f == "r" else value])
        for key, values in own.items() if not refused or level == "dirty" else ():
            self.values.setdefault(key, []).extend(values)
            self.stamps.setdefault(key, []).extend([now] * len(values))
        yield None
        yield (process, "info", steps) if crashed else (process, "fail", steps) if refused else (process, "ok", done)

    def read(self, key: int, time: int, own: list[int]) -> Any:
        values = self.values.get(key, [])[: bisect_left(self.stamps.get(key, ()), time)] + own
        return (values[-1] if values else None) if self.registers else values


def simulate(
    level: str,
    size: int,
    seed: int = 0,
    *,
    workload: str = "list-append",
    clients: int = 10,
    crashes: float = 0.01,
    keys: int = 10,
    writes: int = 32,
    length: int = 4,
    hot: bool = True,
) -> Iterator[Event]:
    """Yield the events of `size` transactions.  At the level `strict` they are strictly serializable."""
    random, registers = Random(seed), workload == "rw-register"
    database = _Database(level, random, crashes, registers=registers)
    source = transactions(random, "w" if registers else "append", keys=keys, writes=writes, length=length, hot=hot)
    processes, fresh = list(range(clients)), count(clients)
    running: dict[int, Iterator[Event | None]] = {}
    while size or running:
        client = int(random.random() * clients)
        if client not in running:
            if not size:
                continue
            running[client], size = database.run(processes[client], next(source)), size - 1
        if event := next(running[client]):
            yield event
            if event[1] != "invoke":
                del running[client]
            if event[1] == "info":
                processes[client] = next(fresh)


def json_lines(events: Iterable[Event]) -> Iterator[str]:
    for index, (process, kind, steps) in enumerate(events):
        value = msgspec.json.encode(steps).decode()
        yield f'{{"index":{index},"time":{index},"type":"{kind}","process":{process},"f":"txn","value":{value}}}\n'


def edn_lines(events: Iterable[Event]) -> Iterator[str]:
    for index, (process, kind, steps) in enumerate(events):
        text = msgspec.json.encode(steps).decode()
        value = text.replace(",", " ").replace('["', "[:").replace('"', "").replace("null", "nil")
        yield f"{{:index {index}, :time {index}, :type :{kind}, :process {process}, :f :txn, :value {value}}}\n"
