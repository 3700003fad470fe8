"""A register with three copies over TCP, and the bugs that the option `bug` plants.  Tests copy it as an adapter.

A write goes to a majority, with a version that is greater than all that a majority has.  A read asks a majority, and
writes the newest value back (Attiya, Bar-Noy and Dolev).
"""

import asyncio
import json
import os

from knhk import Refused

PORT = 7000


async def start(node):
    store = Store(node)
    store.server = await asyncio.start_server(store.serve, node.ip, PORT)
    return store


class Store:
    def __init__(self, node):
        self.node, self.bug = node, node.options.get("bug")
        self.path = node.data / "copies"
        self.was_restarted = self.path.exists()
        self.copies = json.loads(self.path.read_text()) if self.was_restarted else {}
        self.save()

    def save(self):
        try:
            new = self.path.with_suffix(".new")
            with new.open("w") as file:
                json.dump(self.copies, file)
                file.flush()
                os.fsync(file.fileno())
            new.replace(self.path)
            folder = os.open(self.node.data, os.O_RDONLY)
            os.fsync(folder)
            os.close(folder)
        except OSError:
            os._exit(1)

    async def serve(self, reader, writer):
        if line := await reader.readline():
            key, copy = json.loads(line)
            if copy and copy > self.copies.get(key, []):
                self.copies[key] = copy
                self.save()
            writer.write(json.dumps(self.copies.get(key, [])).encode() + b"\n")
        writer.close()

    async def ask(self, ip, key, copy):
        try:
            async with asyncio.timeout(0.8):
                reader, writer = await asyncio.open_connection(ip, PORT)
                writer.write(json.dumps([key, copy]).encode() + b"\n")
                line = await reader.readline()
                writer.close()
        except OSError:
            return None
        return json.loads(line) if line else None

    async def quorum(self, key, copy=None):
        if (
            self.bug == "asks-the-first"
            and self.node.number == 2
            and await self.ask(self.node.nodes[0].ip, key, None) is None
        ):
            raise Refused("node 0 does not answer")
        nodes = self.node.nodes[:1] if self.bug == "one-home" else self.node.nodes
        needs_all = self.bug == "waits-for-all" or (self.bug == "writes-to-all" and copy and copy[2] >= 700_000_000)
        needed = len(nodes) if needs_all else len(nodes) // 2 + 1
        answers = []
        for answer in asyncio.as_completed([self.ask(peer.ip, key, copy) for peer in nodes]):
            if (found := await answer) is not None:
                answers.append(found)
            if len(answers) == needed:
                return max(answers)
        raise TimeoutError("no quorum")

    async def write(self, key, value):
        if self.bug == "waits-for-a-peer" and self.was_restarted and not self.node.peers:
            raise Refused("no peer has answered since the restart")
        newest = await self.quorum(key)
        await self.quorum(key, [newest[0] + 1 if newest else 1, self.node.number, value])

    async def read(self, key):
        newest = await self.quorum(key)
        await self.quorum(key, newest)
        return newest[2] if newest else None

    async def leader(self):
        return self.node.nodes[0].name
