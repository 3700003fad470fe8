"""Replicated grow-only sets.  Each author has a log of adds, and peers send each other the adds that they lack.

A node does no I/O: the harness calls it, and carries out the effects that it yields (`pydoc knhk.node`).

To see a failure, set ACKNOWLEDGE_EARLY to True and run `pytest`.
"""

import json
from collections import defaultdict
from collections.abc import Iterator
from itertools import islice

from knhk.node import Answer, Config, Effect, Instant, Persist, Request, Send, SetTimer

ACKNOWLEDGE_EARLY = False  # True is a bug: a power loss then loses acknowledged writes
FRAME_BYTES = 48_000
FRAMES_PER_EXCHANGE = 8

Add = tuple[str, int, str, int | str]  # author, index in the author's log, name of the set, element


class Node:
    """Clients and peers see an add only after it is on the disk."""

    def __init__(self, config: Config, records: list[bytes]) -> None:
        self.config = config
        # Each start has a new author, because a node with a wiped disk would use its indexes again.
        self.author = f"{config.random.getrandbits(64):x}"
        self.written = 0
        self.logs: dict[str, list[Add]] = defaultdict(list)
        self.waiting: dict[tuple[str, int], Add] = {}
        self.sets: dict[str, set[int | str]] = defaultdict(set)
        for record in records:
            self.apply(json.loads(record))

    def start(self, now: Instant) -> Iterator[Effect]:
        yield SetTimer("gossip", self.config.interval_ns)

    def submit(self, now: Instant, request: Request) -> Iterator[Effect]:
        if request.action == "read":
            yield Answer(request, self.sets.get(request.object, set()))
        elif request.action == "digest":
            yield Answer(request, self.sets)
        else:
            adds = [(self.author, self.written, request.object, request.value)]
            self.written += 1
            yield Persist(encode(adds), token=(adds, request))
            if ACKNOWLEDGE_EARLY:
                yield Answer(request)

    def persisted(self, now: Instant, token: tuple[list[Add], Request | None]) -> Iterator[Effect]:
        adds, request = token
        self.apply(adds)
        if request and not ACKNOWLEDGE_EARLY:
            yield Answer(request)

    def timer(self, now: Instant, name: str) -> Iterator[Effect]:
        for peer in self.config.random.sample(self.config.peers, self.config.fanout):
            yield Send(peer, encode(["hello", self.lengths()]))
        yield SetTimer("gossip", self.config.interval_ns)

    def receive(self, now: Instant, peer: str, frame: bytes) -> Iterator[Effect]:
        kind, body = json.loads(frame)
        if kind == "adds":
            if new := [add for add in body if self.is_new(add)]:
                yield Persist(encode(new), token=(new, None))
            return
        if kind == "hello" and body != self.lengths():  # the reply makes the peer send its adds, too
            yield Send(peer, encode(["reply", self.lengths()]))
        missing = (add for author, log in self.logs.items() for add in log[body.get(author, 0) :])
        for batch in islice(batches(missing), FRAMES_PER_EXCHANGE):
            yield Send(peer, encode(["adds", batch]))

    def lengths(self) -> dict[str, int]:
        return {author: len(log) for author, log in self.logs.items() if log}

    def is_new(self, add: Add) -> bool:
        author, index, _, _ = add
        return index >= len(self.logs[author]) and (author, index) not in self.waiting

    def apply(self, adds: list[Add]) -> None:
        """Extend the logs and the sets.  Frames arrive in any order, so an add waits for those before it."""
        for add in filter(self.is_new, adds):
            author, index, _, _ = add
            self.waiting[author, index] = add
            log = self.logs[author]
            while ready := self.waiting.pop((author, len(log)), None):
                log.append(ready)
                _, _, name, element = ready
                self.sets[name].add(element)


def batches(adds: Iterator[Add]) -> Iterator[list[Add]]:
    """Split the adds into lists that each fit into a frame."""
    batch: list[Add] = []
    room = FRAME_BYTES
    for add in adds:
        size = len(encode([add]))
        if size > room:
            yield batch
            batch, room = [], FRAME_BYTES
        batch.append(add)
        room -= size
    if batch:
        yield batch


def encode(value: object) -> bytes:
    return json.dumps(value).encode()
