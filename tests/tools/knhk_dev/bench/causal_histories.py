"""Makes histories of transactions on simulated replicas, which are causally consistent and nothing more.

Each client stays with its own replica.  A replica commits at once, and its updates reach the others late.  An update
waits there until its causes have arrived.  Lamport's clock orders the writes to a key, so replicas converge.
"""

from __future__ import annotations

from bisect import insort
from collections import deque
from collections.abc import Iterable, Iterator
from itertools import count
from operator import ge
from random import Random
from typing import Any, NamedTuple

from knhk_dev.bench.transaction_histories import Event, Steps, transactions

DELIVERS = 0.5
"""How likely a replica takes the updates of another one, before each of its transactions."""


class _Update(NamedTuple):
    stamp: tuple[int, int]
    causes: list[int]
    """For each replica, how many of its updates the writer had applied."""
    writes: Steps


class _Replica:
    def __init__(self, number: int, replicas: int) -> None:
        self.number = number
        self.clock = 0
        self.applied = [0] * replicas
        self.inboxes: list[deque[_Update]] = [deque() for _ in range(replicas)]
        self.values: dict[int, list[tuple[tuple[int, int], int]]] = {}

    def receive(self, sender: int, *, waits: bool) -> None:
        inbox = self.inboxes[sender]
        while inbox and (not waits or all(map(ge, self.applied, inbox[0].causes))):
            update = inbox.popleft()
            self.applied[sender] += 1
            self.clock = max(self.clock, update.stamp[0])
            for _, key, value in update.writes:
                insort(self.values.setdefault(key, []), (update.stamp, value))

    def commit(self, steps: Steps, *, registers: bool) -> tuple[Steps, _Update]:
        self.clock += 1
        update = _Update((self.clock, self.number), self.applied.copy(), [step for step in steps if step[0] != "r"])
        self.applied[self.number] += 1
        done = []
        for f, key, value in steps:
            versions = self.values.setdefault(key, [])
            shown: Any = value
            if f != "r":
                versions.append((update.stamp, value))
            elif registers:
                shown = versions[-1][1] if versions else None
            else:
                shown = [element for _, element in versions]
            done.append([f, key, shown])
        return done, update


def replicate(
    size: int, seed: int = 0, *, workload: str, clients: int = 10, crashes: float = 0.0, waits: bool = True
) -> Iterator[Event]:
    """Yield the events of `size` transactions.  Unless updates wait for their causes, they are only read atomic."""
    random, registers = Random(seed), workload == "rw-register"
    source = transactions(random, "w" if registers else "append", keys=10, writes=32, length=4, hot=True)
    replicas = [_Replica(number, clients) for number in range(clients)]
    processes, fresh = list(range(clients)), count(clients)
    for _ in range(size):
        client, steps = random.randrange(clients), next(source)
        for sender in range(clients):
            if random.random() < DELIVERS:
                replicas[client].receive(sender, waits=waits)
        done, update = replicas[client].commit(steps, registers=registers)
        for other in replicas:
            if other.number != client:
                other.inboxes[client].append(update)

        yield processes[client], "invoke", steps
        if random.random() < crashes:
            yield processes[client], "info", steps
            processes[client] = next(fresh)
        else:
            yield processes[client], "ok", done


def with_stale_read(events: Iterable[Event]) -> Iterator[Event]:
    """Yield the events, and then a read of the first value that any read has shown, by the process that answered last.

    The replicas have overwritten that value long ago, so the story of the violation spans the whole history.
    """
    first_read, last_process = None, 0
    for process, kind, steps in events:
        yield process, kind, steps
        if kind == "ok":
            last_process = process
            first_read = first_read or next((step for step in steps if step[0] == "r" and step[2]), None)
    assert first_read is not None
    yield last_process, "invoke", [["r", first_read[1], None]]
    yield last_process, "ok", [first_read]


def with_fractured_read(events: Iterable[Event], *, workload: str) -> Iterator[Event]:
    """Yield the events, and then a transaction that sees one of the two writes of another."""
    yield from events
    write, shown = ("w", 1) if workload == "rw-register" else ("append", [1])
    writes = [[write, "x", 1], [write, "y", 1]]
    yield from [(-1, "invoke", writes), (-1, "ok", writes)]
    yield -2, "invoke", [["r", "x", None], ["r", "y", None]]
    yield -2, "ok", [["r", "x", shown], ["r", "y", None]]
