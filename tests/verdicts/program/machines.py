"""One deterministic state machine for each type.  The systems store and replicate requests without knowing the type."""

from __future__ import annotations

from collections import defaultdict
from functools import cache
from typing import Any, NamedTuple

from knhk import Refused

READS = ("read", "poll", "echo", "effects")
WITHOUT_KEY = ("txn", "echo", "generate")


class Request(NamedTuple):
    action: str
    key: str
    arguments: list[Any]

    @property
    def is_read(self) -> bool:
        if self.action == "txn":
            return all(function == "r" for function, _, _ in self.arguments[0])
        return self.action in READS

    @property
    def keys(self) -> list[str]:
        if self.action == "txn":
            return [str(key) for _, key, _ in self.arguments[0]]
        return [self.key]


class Answer(NamedTuple):
    """A result or a refusal, in a form that can travel between nodes."""

    value: Any = None
    refusal: str = ""

    def result(self) -> Any:
        if self.refusal:
            raise Refused(self.refusal)
        return self.value


class LwwRegister:
    value: Any = None

    def write(self, value: Any) -> None:
        self.value = value

    def read(self) -> Any:
        return self.value


class Register(LwwRegister):
    def cas(self, old: Any, new: Any) -> None:
        if self.value != old:
            raise Refused("another value")
        self.value = new


class MvRegister(LwwRegister):
    def read(self) -> list[Any]:
        return [] if self.value is None else [self.value]


class OwnedKey:
    value: str | None = None

    def set(self, value: str) -> None:
        self.value = value

    def delete(self) -> None:
        self.value = None

    def read(self) -> str | None:
        return self.value


class Flag:
    is_enabled = False

    def enable(self) -> None:
        self.is_enabled = True

    def disable(self) -> None:
        self.is_enabled = False

    def read(self) -> bool:
        return self.is_enabled


class Lock:
    holder: int | None = None

    def acquire(self, owner: int) -> Any:
        if self.holder is not None:
            raise Refused("the lock is held")
        self.holder = owner

    def release(self, owner: int) -> None:
        if self.holder != owner:
            raise Refused("not the holder")
        self.holder = None


class Lease(Lock):
    """A state machine has no clock.  So a lease ends when others have asked for it ATTEMPTS times."""

    ATTEMPTS = 12
    token = 0
    attempts = 0

    def acquire(self, owner: int) -> int:
        self.attempts += 1
        if self.holder is not None and self.attempts < self.ATTEMPTS:
            raise Refused("the lock is held")
        self.holder, self.attempts = owner, 0
        self.token += 1
        return self.token

    def fenced_write(self, token: int, value: int) -> None:
        if token != self.token:
            raise Refused("an outdated token")


class Queue:
    def __init__(self) -> None:
        self.messages: list[int] = []

    def enqueue(self, value: int) -> None:
        self.messages.append(value)

    def dequeue(self) -> int | None:
        return self.messages.pop(0) if self.messages else None


class Log:
    def __init__(self) -> None:
        self.entries: list[list[Any]] = []

    def send(self, value: int) -> int:
        offset = len(self.entries)
        self.entries.append([offset, value])
        return offset

    def poll(self, cursor: int) -> list[list[Any]]:
        return self.entries[cursor:]

    def read(self) -> list[list[Any]]:
        return list(self.entries)


class Bank:
    def __init__(self) -> None:
        self.balances: dict[str, int] = defaultdict(int)

    def transfer(self, value: dict[str, int]) -> None:
        self.balances[str(value["from"])] -= value["amount"]
        self.balances[str(value["to"])] += value["amount"]

    def read(self) -> dict[str, int]:
        return dict(self.balances)


class Lists:
    def __init__(self) -> None:
        self.lists: dict[int, list[int]] = defaultdict(list)

    def txn(self, steps: list[list[Any]]) -> list[list[Any]]:
        done = []
        for function, key, value in steps:
            if function == "append":
                self.lists[key].append(value)
            done.append([function, key, list(self.lists[key]) if function == "r" else value])
        return done


class Registers:
    def __init__(self) -> None:
        self.values: dict[int, int] = {}

    def txn(self, steps: list[list[Any]]) -> list[list[Any]]:
        done = []
        for function, key, value in steps:
            if function == "w":
                self.values[key] = value
            done.append([function, key, self.values.get(key)])
        return done


class GrowingSet:
    def __init__(self) -> None:
        self.elements: set[int] = set()

    def add(self, value: int) -> None:
        self.elements.add(value)

    def read(self) -> list[int]:
        return sorted(self.elements)


class Set(GrowingSet):
    """No two requests are concurrent for one machine, so this is both an `orset` and an `rwset`."""

    def remove(self, value: int) -> None:
        self.elements.discard(value)


class TwoPhaseSet(GrowingSet):
    def __init__(self) -> None:
        super().__init__()
        self.removed: set[int] = set()

    def remove(self, value: int) -> None:
        self.removed.add(value)

    def read(self) -> list[int]:
        return sorted(self.elements - self.removed)


class GrowingCounter:
    total = 0

    def increment(self, amount: int) -> None:
        self.total += amount

    def read(self) -> int:
        return self.total


class Counter(GrowingCounter):
    def decrement(self, amount: int) -> None:
        self.total -= amount


class Map:
    def __init__(self) -> None:
        self.fields: dict[tuple[str, str], Any] = {}

    def update(self, value: list[Any]) -> None:
        field, type_name, action, argument = value
        inner = self.fields.setdefault((field, type_name), MACHINES[type_name]())
        arguments = [] if argument is None else [argument]
        getattr(inner, action)(*arguments)

    def remove(self, field: str) -> None:
        self.fields = {name: inner for name, inner in self.fields.items() if name[0] != field}

    def read(self) -> dict[str, Any]:
        return {f"{field}:{type_name}": inner.read() for (field, type_name), inner in self.fields.items()}


class Ids:
    last = 0

    def generate(self) -> int:
        self.last += 1
        return self.last


class Echo:
    def echo(self, value: str) -> str:
        return value


class Jobs:
    def __init__(self) -> None:
        self._done: list[str] = []

    def submit(self, job: str) -> None:
        self._done.append(job)

    def effects(self) -> list[str]:
        return list(self._done)


MACHINES: dict[str, type] = {
    "register": Register,
    "lock": Lock,
    "lease": Lease,
    "owned-keys": OwnedKey,
    "queue": Queue,
    "log": Log,
    "list-append": Lists,
    "rw-register": Registers,
    "bank": Bank,
    "echo": Echo,
    "unique-ids": Ids,
    "gset": GrowingSet,
    "orset": Set,
    "rwset": Set,
    "twopset": TwoPhaseSet,
    "gcounter": GrowingCounter,
    "pncounter": Counter,
    "lwwregister": LwwRegister,
    "mvregister": MvRegister,
    "ewflag": Flag,
    "ormap": Map,
    "job-queue": Jobs,
}


@cache
def actions_of(type_name: str) -> tuple[str, ...]:
    machine = MACHINES[type_name]
    return tuple(name for name in dir(machine) if not name.startswith("_") and callable(getattr(machine, name)))


class Objects:
    """One machine for each key."""

    def __init__(self, type_name: str) -> None:
        self._machines: dict[str, Any] = defaultdict(MACHINES[type_name])

    def apply(self, request: Request) -> Answer:
        try:
            return Answer(getattr(self._machines[request.key], request.action)(*request.arguments))
        except Refused as refusal:
            return Answer(refusal=str(refusal))
