"""Three systems that keep each object in one place: one node, shards, and a front end with workers and a database."""

from __future__ import annotations

import asyncio
import random
from typing import Any
from zlib import crc32

from knhk import Host

from .journal import Journal
from .machines import Answer, Objects, Request
from .network import Network, NotSent


async def forward(network: Network, ip: str, request: Request) -> Answer:
    try:
        return Answer(*await network.call(ip, "execute", *request))
    except NotSent:
        return Answer(refusal="no connection")


class System:
    """One node of a system.  `execute` raises an OSError if the outcome is unknown."""

    def __init__(self, node: Host, type_name: str, network: Network) -> None:
        self.node = node
        self.type_name = type_name
        self.network = network

    async def start(self) -> None:
        raise NotImplementedError

    async def execute(self, request: Request) -> Answer:
        raise NotImplementedError

    async def execute_forwarded(self, *request: Any) -> Answer:
        return await self.execute(Request(*request))


class Store:
    """Durable objects on this node's disk."""

    def __init__(self, node: Host, type_name: str) -> None:
        self._journal = Journal(node.data / "journal")
        self._objects = Objects(type_name)
        for record in self._journal.recovered:
            self._objects.apply(Request(*record))

    async def execute(self, request: Request) -> Answer:
        answer = self._objects.apply(request)
        if not request.is_read:
            self._journal.add(*request)
        await asyncio.sleep(0)  # the requests that have arrived together share one sync
        self._journal.save()  # also for a read, which may have seen an unsaved write
        return answer


class Single(System):
    async def start(self) -> None:
        self._store = Store(self.node, self.type_name)

    async def execute(self, request: Request) -> Answer:
        return await self._store.execute(request)


class Shards(System):
    """Each key lives on one node, to which the other nodes forward its requests."""

    async def start(self) -> None:
        self._store = Store(self.node, self.type_name)
        await self.network.listen(execute=self.execute_forwarded)

    async def execute(self, request: Request) -> Answer:
        owner = self.node.nodes[crc32(request.key.encode()) % len(self.node.nodes)]
        if owner.ip == self.node.ip:
            return await self._store.execute(request)
        return await forward(self.network, owner.ip, request)


class Tiers(System):
    """A front end gives each request to some worker, which gives it to the database."""

    async def start(self) -> None:
        if self.node.role == "database":
            self._store = Store(self.node, self.type_name)
        await self.network.listen(execute=self.execute_forwarded)

    async def execute(self, request: Request) -> Answer:
        if self.node.role == "database":
            return await self._store.execute(request)
        next_role = "worker" if self.node.role == "front" else "database"
        return await forward(self.network, random.choice(self.node.of_role(next_role)).ip, request)
