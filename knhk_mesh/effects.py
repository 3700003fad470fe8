"""The effects that a node returns, and the time that it gets.

A node does no I/O.  Each call returns effects, and a shell (the simulator or the asyncio server) carries them out in
order.  There are five kinds of effects: Send, SetTimer, Persist, Reply and Event.
"""

from __future__ import annotations

from typing import Any, NamedTuple, Protocol

import msgspec


class Instant(NamedTuple):
    """A node's clocks at one moment, in integer nanoseconds.  `wall` can jump, so `monotonic` measures durations."""

    monotonic: int
    wall: int


class RandomSource(Protocol):
    """The part of `random.Random` that a node uses."""

    def random(self) -> float:
        """A float in [0, 1)."""
        ...

    def getrandbits(self, k: int, /) -> int:
        """A non-negative integer of at most `k` bits."""
        ...


class Send(msgspec.Struct, frozen=True, gc=False):
    """Send `frame` (at most `NodeConfig.frame_bytes_max` bytes) to `peer`.  The frame may be lost, but never changed.

    `free` is used only inside the node: the frame need not wait for the disk, because it depends on no record.
    """

    peer: bytes
    frame: bytes
    free: bool = False


class SetTimer(msgspec.Struct, frozen=True, gc=False):
    """Call `Node.timer(now, timer)` when `now.monotonic >= at`.  A timer that is set again replaces the former time."""

    timer: str
    at: int


class Record(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """One entry of the journal.  `kind` names its type; `data` are its bytes.

    "commit" has an encoded wire commit, "incarnation" has 16 bytes.  `KNOWN_RECORDS` lists all kinds.
    """

    kind: str
    data: bytes


class Persist(msgspec.Struct, frozen=True):
    """Append `records` to the journal in order.

    Call `Node.persisted(now, token)` when they and all earlier ones are durable.
    """

    token: int
    records: tuple[Record, ...]


class Reply(msgspec.Struct, frozen=True):
    """The answer to the request with the number `request`.  Each request gets exactly one answer."""

    request: int
    result: Any


class Event(msgspec.Struct, frozen=True):
    """Information for an observer, such as the harness.  The mesh does not depend on it.

    A `free` event need not wait for the disk.
    """

    name: str
    data: dict[str, Any]
    free: bool = False


Effect = Send | SetTimer | Persist | Reply | Event

Changes = list[Record | Effect]
"""The result of a part of the node: records to write, and effects.

`OutputCommit` holds the effects back until the records are durable, except timers and `free` effects.
"""
