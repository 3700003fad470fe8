"""Registers and locks whose only copy is on node 0: as a server, as an asyncio program, and as a class."""

import asyncio
import json
import sys
from contextlib import closing, suppress

PORT = 7000


def apply(values, action, key, old, new):
    if action == "read":
        return values.get(key)
    if done := action == "write" or values.get(key) == old:
        values[key] = new
    return done


async def exchange(address, request):
    reader, writer = await asyncio.open_connection(address, PORT)
    with closing(writer):
        writer.write(json.dumps(request).encode() + b"\n")
        return json.loads(await reader.readline())


async def listen(address, primary, file):
    values = {}
    with suppress(OSError, ValueError), open(file) as stream:  # noqa: PTH123
        for line in stream:
            values = json.loads(line)

    async def serve(reader, writer):
        with closing(writer), suppress(OSError, ValueError):
            request = json.loads(await reader.readline())
            answer = apply(values, *request) if address == primary else await exchange(primary, request)
            with open(file, "a") as stream:  # noqa: PTH123 (a kill could strike just after a truncation)
                stream.write(json.dumps(values) + "\n")
            writer.write(json.dumps(answer).encode() + b"\n")

    return await asyncio.start_server(serve, address, PORT)


class Base:
    def __init__(self, node):
        self.node, self.address = node, node.ip

    async def ask(self, *request):
        return await exchange(self.address, request)

    async def must(self, *request):
        from knhk import Refused

        if not await self.ask(*request):
            raise Refused("another value")

    async def read(self, key):
        return await self.ask("read", key, None, None)

    async def write(self, key, value):
        await self.ask("write", key, None, value)

    async def cas(self, key, old, new):
        await self.must("cas", key, old, new)

    async def acquire(self, key, owner):
        await self.must("cas", key, None, owner)

    async def release(self, key, owner):
        await self.must("cas", key, owner, None)


class BaseNode:
    def __init__(self, config, records):
        self.config, self.values, self.waiting = config, {}, {}
        self.primary = min(config.name, *config.peers)

    def start(self, now, *_):
        return []

    timer = persisted = start

    def submit(self, now, request):
        from knhk import node

        value, action = request.value, request.action
        pair = {"cas": value, "release": [value, None]}.get(action, [None, value])
        call = [action, request.object, *pair]
        if self.config.name == self.primary:
            return [self.answer(request, apply(self.values, *call))]
        self.waiting[number := self.config.random.getrandbits(60)] = request
        return [node.Send(self.primary, json.dumps([number, call]).encode())]

    def receive(self, now, peer, frame):
        from knhk import node

        number, content = json.loads(frame)
        if self.config.name == self.primary:
            yield node.Send(peer, json.dumps([number, apply(self.values, *content)]).encode())
        elif number in self.waiting:
            yield self.answer(self.waiting.pop(number), content)

    def answer(self, request, result):
        from knhk import node

        return node.Refuse(request, "another value") if result is False else node.Answer(request, result)


if __name__ == "__main__":

    async def main():
        await (await listen(*sys.argv[1:])).serve_forever()

    asyncio.run(main())
