"""A set on one node, as an asyncio program.  The option `way` says where it has half a surrogate pair."""

import asyncio
import logging

from knhk import Refused

HALF = "half \ud83d of a pair"


async def start(node):
    if node.options["way"] == "start":
        raise ValueError(HALF)
    return Program(node.options["way"])


class Program:
    def __init__(self, way):
        self.way, self.elements, self.adds = way, [], 0

    async def add(self, key, value):
        print(HALF)
        logging.warning(HALF)
        self.adds += 1
        if self.way == "error" and self.adds < 3:
            raise (Refused if self.adds == 1 else OSError)(HALF)
        if self.way == "exception":
            self.task = asyncio.create_task(self.fail(), name=HALF)
        self.elements.append(value)

    async def fail(self):
        raise ValueError(HALF)

    async def read(self, key):
        return [*self.elements, HALF] if self.way == "value" else self.elements
