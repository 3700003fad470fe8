"""A lock with leases on node 0.  Holders renew from their own node.  `options.store` says how writes are guarded."""

import asyncio
import json
from contextlib import closing, suppress

from knhk import Refused

PORT, TTL_S = 7000, 1.0
now = lambda: asyncio.get_running_loop().time()  # noqa: E731


class Locks:
    def __init__(self, store):
        self.store, self.held, self.token, self.written = store, {}, 0, {}

    def holder(self, key):
        owner, token, until = self.held.get(key, (None, None, 0))
        return (owner, token) if now() < until else (None, None)

    def acquire(self, key, owner):
        if self.holder(key)[0] is not None:
            return False
        self.token += self.store != "same-token" or not self.token
        self.held[key] = owner, self.token, now() + TTL_S
        return self.token

    def renew(self, key, owner):
        if mine := self.holder(key)[0] == owner:
            self.held[key] = *self.holder(key), now() + TTL_S
        return mine

    def release(self, key, owner):
        return self.holder(key)[0] == owner and bool(self.held.pop(key))

    def write(self, key, token):
        greatest = self.written[key] = max(token, self.written.get(key, 0))
        return self.store == "unfenced" or token == (self.holder(key)[1] if self.store == "current" else greatest)

    async def serve(self, reader, writer):
        with closing(writer), suppress(OSError, ValueError):
            action, *arguments = json.loads(await reader.readline())
            writer.write(json.dumps(getattr(self, action)(*arguments)).encode() + b"\n")


class Actions:
    def __init__(self, node, listener):
        self.node, self.listener, self.renewals = node, listener, {}

    async def ask(self, *request):
        reader, writer = await asyncio.open_connection(self.node.nodes[0].ip, PORT)
        with closing(writer):
            writer.write(json.dumps(request).encode() + b"\n")
            if answer := json.loads(await reader.readline()):
                return answer
        raise Refused("not the holder")

    async def renew(self, key, owner):
        with suppress(Refused):
            while await asyncio.sleep(TTL_S / 3, True):
                await self.ask("renew", key, owner)

    async def acquire(self, key, owner):
        token = await self.ask("acquire", key, owner)
        self.renewals[key, owner] = asyncio.create_task(self.renew(key, owner))
        return None if self.node.options.get("no_tokens") else token

    async def fenced_write(self, key, token, value):
        await self.ask("write", key, token or 0)

    async def release(self, key, owner):
        if (key, owner) not in self.renewals:
            raise Refused("this node does not hold the lock")
        self.renewals.pop((key, owner)).cancel()
        await self.ask("release", key, owner)


async def start(node):
    return Actions(node, await asyncio.start_server(Locks(node.options["store"]).serve, node.ip, PORT))
