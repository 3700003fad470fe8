"""One node with sets and lists in memory.  Its options plant bugs that only a long run or a small setting shows."""

import time
from collections import defaultdict


async def start(node):
    assert node.options.get("starts", True)
    return Box(node.options)


class Box:
    def __init__(self, options):
        self.options = options
        self.sets, self.lists = defaultdict(set), defaultdict(list)
        self.began, self.writes = time.monotonic(), 0

    async def add(self, key, value):
        self.writes += 1
        if self.writes > self.options.get("limits", {}).get("writes", self.writes):
            return
        if time.monotonic() - self.began < self.options.get("lives_s", float("inf")):
            self.sets[key].add(value)

    async def read(self, key):
        return list(self.sets[key])

    async def txn(self, steps):
        done = []
        for function, key, value in steps:
            if function == "append":
                self.lists[key].append(value)
            done.append([function, key, value if function == "append" else list(self.lists[key])])
        return done
