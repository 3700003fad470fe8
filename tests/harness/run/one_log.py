"""Each type on one log, which is a file that all nodes share.  Tests override `sees` to let a node fall behind."""

import asyncio
import json


class OneLog:
    def __init__(self, node):
        self.node, self.log = node, node.shared / "log"
        self.started = asyncio.get_running_loop().time()
        self.log.touch()

    @property
    def now(self):
        return asyncio.get_running_loop().time() - self.started

    def sees(self, written_at, writer):
        return True

    def append(self, key, value):
        with self.log.open("a") as log:
            log.write(json.dumps([self.now, self.node.number, key, value]) + "\n")

    def values(self, key):
        entries = map(json.loads, self.log.read_text().splitlines())
        return [value for at, writer, its_key, value in entries if its_key == key and self.sees(at, writer)]

    async def add(self, key, value):
        self.append(key, value)

    write = set = increment = add

    async def delete(self, key):
        self.append(key, None)

    async def enable(self, key):
        self.append(key, True)

    async def disable(self, key):
        self.append(key, False)

    async def txn(self, steps):
        for step in steps:
            if step[0] == "r":
                step[2] = self.values(step[1])
            else:
                self.append(step[1], step[2])
        return steps

    async def read(self, key):
        values = self.values(key)
        match self.node.options["type"]:
            case "gset":
                return values
            case "gcounter":
                return sum(values)
            case _:
                return values[-1] if values else None
