"""Node 0 has the store, and each node asks it over TCP.  The option `retry` says what follows a broken connection."""

import asyncio
import json
from uuid import uuid4

import store

import knhk


async def start(node):
    if node.number == 0:
        await store.serve()
    return Actions(node)


class Actions:
    def __init__(self, node):
        self.node, self.idle = node, []

    async def ask(self, key, element):
        retry = self.node.options["retry"]
        for attempt in range(1 if retry in ("never", "refuses") else 3):
            if attempt == 0 or retry == "new-id":
                id = uuid4().hex
            address = self.node.nodes[0].ip, store.PORT
            reader, writer = self.idle.pop() if self.idle else await asyncio.open_connection(*address)
            try:
                writer.write(json.dumps([key, element, id]).encode() + b"\n")
                line = await reader.readuntil()
            except (ConnectionError, EOFError):
                writer.close()
                continue
            self.idle.append((reader, writer))
            return json.loads(line)
        raise knhk.Refused("no reply") if retry == "refuses" else ConnectionError("no reply")

    async def add(self, key, value):
        await self.ask(key, value)

    async def read(self, key):
        return await self.ask(key, None)
