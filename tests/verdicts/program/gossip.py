"""Each node takes writes alone, and pulls the writes that it lacks from each peer.

A write has a Lamport clock and its author.  The writes of most types commute, so their order does not matter.  For the
types in OVERWRITTEN, a write counts only if it is the latest of its key.  Nothing leaves a node before it is durable.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import Any

from .journal import Journal
from .machines import Answer, Objects, Request
from .network import spawn
from .stores import System

COMMUTING = ("gset", "twopset", "gcounter", "pncounter")
OVERWRITTEN = ("lwwregister", "owned-keys")
ROUND_S = 0.4
WRITES_A_MESSAGE = 300


class Gossip(System):
    async def start(self) -> None:
        self._objects = Objects(self.type_name)
        self._clock = 0
        self._writes: list[list[Any]] = [[] for _ in self.node.nodes]
        """For each author, its writes in their order."""
        self._latest: dict[str, tuple[int, int]] = {}
        self._journal = Journal(self.node.data / "journal")
        for write in self._journal.recovered:
            self._apply(*write)
        await self.network.listen(pull=self._writes_after)
        for peer in self.node.peers:
            spawn(self._pull_from(peer.ip))

    async def execute(self, request: Request) -> Answer:
        answer = Answer()
        if request.is_read:
            answer = self._objects.apply(request)
        else:
            author = self.node.number
            self._accept(author, len(self._writes[author]), self._clock + 1, request)
        await asyncio.sleep(0)  # the requests that have arrived together share one sync
        self._journal.save()
        return answer

    def _accept(self, author: int, place: int, clock: int, request: Any) -> None:
        if place == len(self._writes[author]):  # otherwise another peer was faster
            self._journal.add(author, place, clock, request)
            self._apply(author, place, clock, request)

    def _apply(self, author: int, place: int, clock: int, fields: Any) -> None:
        request = Request(*fields)
        self._writes[author].append((author, place, clock, request))
        self._clock = max(self._clock, clock)
        is_latest = (clock, author) > self._latest.get(request.key, (0, 0))
        if is_latest:
            self._latest[request.key] = clock, author
        if is_latest or self.type_name in COMMUTING:
            self._objects.apply(request)

    async def _writes_after(self, counts: list[int]) -> list[Any]:
        self._journal.save()
        missing = [write for writes, known in zip(self._writes, counts, strict=True) for write in writes[known:]]
        return missing[:WRITES_A_MESSAGE]

    async def _pull_from(self, ip: str) -> None:
        while True:
            with suppress(OSError):
                for write in await self.network.call(ip, "pull", [len(writes) for writes in self._writes]):
                    self._accept(*write)
            await asyncio.sleep(ROUND_S)
