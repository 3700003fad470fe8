"""Registers and sets on node 0, which serves another node only after that has joined.  A server or an asyncio program.

Node 0 lets the nodes start only in their order, each after the join of the one before.  A restart forgets the join.
"""

import asyncio
import json
import sys
from contextlib import closing

PORT = 7000


async def exchange(address, *request):
    reader, writer = await asyncio.open_connection(address, PORT)
    with closing(writer):
        writer.write(json.dumps(request).encode() + b"\n")
        answer = json.loads(await reader.readline())
    if "error" in answer:
        raise RuntimeError(answer["error"])
    return answer["ok"]


class Store:
    def __init__(self, number, first):
        self.number, self.first = number, first
        self.members, self.values = {0}, {}
        self.has_joined = False
        self.attempts = 0

    async def listen(self, address):
        if self.number:
            await exchange(self.first, "greet", self.number)
        self.listener = await asyncio.start_server(self.serve, address, PORT)

    async def serve(self, reader, writer):
        with closing(writer):
            try:
                answer = {"ok": await self.answer(*json.loads(await reader.readline()))}
            except (RuntimeError, OSError, ValueError) as error:
                answer = {"error": str(error)}
            writer.write(json.dumps(answer).encode() + b"\n")

    async def answer(self, action, key=None, value=None):
        if action == "join":
            self.attempts += 1
            if self.attempts == 1:
                raise RuntimeError("try again")
            await exchange(self.first, "admit", self.number)
            self.has_joined = True
        elif action == "greet":
            if key - 1 not in self.members:
                raise RuntimeError("it is not your turn")
        elif action == "admit":
            self.members.add(key)
        elif self.number and not self.has_joined:
            raise RuntimeError("not a member")
        elif self.number:
            return await exchange(self.first, action, key, value)
        elif action == "write":
            self.values[key] = value
        elif action == "add":
            self.values.setdefault(key, []).append(value)
        return self.values.get(key)


class Client:
    def __init__(self, node):
        self.address = node.ip

    async def join(self):
        await exchange(self.address, "join")

    async def read(self, key, key_type):
        return await exchange(self.address, "read", key) or {"register": None, "gset": []}[key_type]

    async def write(self, key, value):
        await exchange(self.address, "write", key, value)

    async def add(self, key, value):
        await exchange(self.address, "add", key, value)


async def main(number, first, address):
    await Store(int(number), first).listen(address)
    await asyncio.Event().wait()


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
