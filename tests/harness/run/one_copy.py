"""A correct register and lock: node 0 has the only copy, and the others ask it.  Tests override `admit`."""

import asyncio
import json
import random
from contextlib import closing, suppress

from knhk import Refused

PORT = 7000


class OneCopy:
    def __init__(self, node):
        self.node, self.values, self.timed_out_at = node, {}, None
        self.started = asyncio.get_running_loop().time()

    @classmethod
    async def on(cls, node):
        copy = cls(node)
        copy.listener = await asyncio.start_server(copy.serve, node.ip, PORT)
        copy.watcher = asyncio.create_task(copy.watch())
        return copy

    @property
    def now(self):
        return asyncio.get_running_loop().time() - self.started

    async def watch(self):
        while self.now < 4:
            for peer in self.node.peers:
                try:
                    await asyncio.wait_for(self.send(peer, "read", "", None, None), 0.3)
                except TimeoutError:
                    self.timed_out_at = self.now
                except (OSError, ValueError):
                    pass
            await asyncio.sleep(0.2)

    async def serve(self, reader, writer):
        with closing(writer), suppress(OSError, ValueError):
            action, key, old, new = json.loads(await reader.readline())
            done = action == "write" or (action != "read" and self.values.get(key) == old)
            if done:
                self.values[key] = new
            writer.write(json.dumps([done, self.values.get(key)]).encode() + b"\n")

    async def send(self, peer, *request):
        reader, writer = await asyncio.open_connection(peer.ip, PORT)
        with closing(writer):
            writer.write(json.dumps(request).encode() + b"\n")
            return json.loads(await reader.readline())

    async def admit(self, action):
        pass

    async def lose(self, share):
        if random.random() < share:
            await asyncio.sleep(60)

    async def ask(self, action, key, old=None, new=None):
        await self.admit(action)
        done, value = await asyncio.wait_for(self.send(self.node.nodes[0], action, key, old, new), 0.3)
        if action != "read" and not done:
            raise Refused("another value")
        return value

    async def read(self, key):
        return await self.ask("read", key)

    async def write(self, key, value):
        await self.ask("write", key, None, value)

    async def cas(self, key, old, new):
        await self.ask("cas", key, old, new)

    async def acquire(self, key, owner):
        await self.ask("acquire", key, None, owner)

    async def release(self, key, owner):
        await self.ask("release", key, owner, None)
