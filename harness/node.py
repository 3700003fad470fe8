"""All that a Python mesh of your own needs: the node's five calls, what they are given, and what they may ask for.

    class Node:
        def __init__(self, config, records): ...    # records: what this node has persisted, before a restart too
        def start(self, now): ...
        def receive(self, now, peer, frame): ...    # a frame from a peer; it may come late, twice or never
        def timer(self, now, name): ...             # a timer that was set is due
        def persisted(self, now, token): ...        # a record is on the disk, and survives a crash
        def submit(self, now, request): ...         # a client asks

These are optional:

        def persist_failed(self, now, token): ...   # a write has failed; without this call, the node is restarted
        def leave(self, now): ...                   # the node is about to go for good
        def members(self, now): ...                 # returns the names of the live members, its own too; no effects

A node never acts.  Each call returns a list of effects, or yields them, or returns None.
docs/guides/own-mesh.md explains it.
"""

from __future__ import annotations

from dataclasses import dataclass
from random import Random
from typing import Any, NamedTuple

FRAME_BYTES_MAX = 60_000


class Instant(NamedTuple):
    """A point in time, in integer nanoseconds.  Only `wall` can be skewed; only `monotonic` measures spans."""

    monotonic: int
    wall: int


@dataclass(frozen=True, slots=True)
class Config:
    """A node's own name, its peers, and the gossip interval and fanout of the campaign.

    A node must draw all its random numbers from `random`, so that a simulated run can be repeated.

    `frame_bytes_max` is the size of the largest frame that the node may send: the campaign's, or FRAME_BYTES_MAX.
    `network` is the name of the cluster.  With `cluster.seeds`, `peers` has only the seeds.
    """

    name: str
    peers: tuple[str, ...]
    interval_ns: int
    fanout: int
    random: Random
    frame_bytes_max: int = FRAME_BYTES_MAX
    network: str = ""


@dataclass(frozen=True, slots=True)
class Request:
    """A client's request.  `action` is an operation of the type, which may have a `value`, or "read", or "digest".

    The answer to a read is a set or a list for a set, and an integer for a counter.  The answer to a digest is any
    JSON value or set.  It must be equal on two nodes exactly if both have the same data.

    With your own workload, the value and the answer of any action are any JSON value.  `client` then names the sender.
    """

    number: int
    action: str
    object: str = ""
    type: str = ""
    value: Any = None
    client: str = ""


@dataclass(frozen=True, slots=True, init=False)
class Send:
    """Send `frame`, at most `Config.frame_bytes_max` bytes, to a peer."""

    peer: str
    frame: bytes

    def __init__(self, peer: str, frame: bytes) -> None:
        _set_peer(self, peer)  # the generated method is much slower, and a run makes very many of these objects
        _set_frame(self, frame)


_set_peer, _set_frame = vars(Send)["peer"].__set__, vars(Send)["frame"].__set__


@dataclass(frozen=True, slots=True)
class SetTimer:
    """Call `timer(now, name)` once, after `after_ns`, at least 1 ms.  A waiting timer of the same name is replaced."""

    name: str
    after_ns: int


@dataclass(frozen=True, slots=True)
class Persist:
    """Append `record` to the disk; once it and all before it are safe, `persisted(now, token)` is called."""

    record: bytes
    token: Any = None


@dataclass(frozen=True, slots=True)
class Answer:
    """The request was carried out; `value` is its result."""

    request: Request
    value: Any = None


@dataclass(frozen=True, slots=True)
class Refuse:
    """The request was not carried out, and never will be."""

    request: Request
    reason: str


Effect = Send | SetTimer | Persist | Answer | Refuse
