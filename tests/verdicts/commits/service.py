"""Sets on one node, which are correct while BUGS is empty.  Each sequence gets a copy of this file."""

import asyncio
import json
import os
import time

BUGS = ()
DELAY_S = 0.0
PAUSE_S = 0.2
LOOKS = 200
"""A failed run waits for more than an hour, in which endless timers would be costly to simulate."""


class Sets:
    def __init__(self, node):
        self.path = node.data / "journal"
        self.is_restart = self.path.exists()
        self.pairs = self.recover()
        self.invented = [-7] if "invents" in BUGS and self.is_restart else []
        self.looked_at = time.monotonic()
        self.has_paused = False
        self.adds = 0
        self.tasks = [asyncio.create_task(work()) for work in (self.watch, self.warm_up)]

    def recover(self):
        pairs = []
        for line in self.path.read_text(errors="replace").splitlines() if self.is_restart else []:
            if line.startswith("[") and line.endswith("]"):
                pairs.append(json.loads(line))
        self.save("")
        os.fsync(os.open(self.path.parent, os.O_RDONLY))
        if "forgets" in BUGS:
            pairs = []
        return pairs

    def save(self, line, sync=True):
        try:
            with self.path.open("a") as file:
                print(line, file=file, flush=True)
                if sync:
                    os.fsync(file.fileno())
        except OSError:
            os._exit(1)

    async def warm_up(self):
        if "restart-crash" in BUGS and self.is_restart:
            raise KeyError("cache")

    async def renew(self):
        if "pause-crash" in BUGS:
            raise KeyError("lease")

    async def watch(self):
        for _ in range(LOOKS):
            await asyncio.sleep(PAUSE_S / 4)
            if time.monotonic() - self.looked_at > PAUSE_S:
                self.has_paused = True
                self.tasks.append(asyncio.create_task(self.renew()))
            self.looked_at = time.monotonic()

    async def add(self, key, value):
        await asyncio.sleep(DELAY_S)
        self.adds += 1
        if "pause-drops" in BUGS and self.has_paused:
            return
        if "drops" in BUGS and self.adds == 3:
            return
        self.save(json.dumps([key, value]), sync="no-sync" not in BUGS)
        self.pairs.append([key, value])

    def read(self, key):
        return sorted({*self.invented, *(value for its_key, value in self.pairs if its_key == key)})


async def start(node):
    return Sets(node)
