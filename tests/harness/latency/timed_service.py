"""One node with sets.  It serves any number of requests at once, and its options say how quickly."""

import asyncio
import hashlib
import threading
import time


async def start(node):
    return Service(**node.options)


class Service:
    def __init__(self, wait_ms=2, computes_ms=0, in_threads=False, slow_every=0, slow_until=10**9, stalls_s=0):
        self.started, self.stalls_s = time.monotonic(), stalls_s
        self.requests, self.slow_every, self.slow_until = 0, slow_every, slow_until
        self.wait_s, self.rounds, self.in_threads = wait_ms / 1000, int(computes_ms * 5000), in_threads
        self.sets = {}
        self.lock = threading.Lock()

    def wait_in_thread(self):
        time.sleep(self.wait_s)
        for _ in range(20):
            with self.lock:
                pass

    async def work(self):
        self.requests += 1
        if self.slow_every and self.requests % self.slow_every == 0 and self.requests < self.slow_until:
            await asyncio.sleep(0.1)
        minutes, seconds = divmod(time.monotonic() - self.started, 60)
        if minutes and seconds < self.stalls_s:
            await asyncio.sleep(self.stalls_s - seconds)
        if self.rounds:
            hashlib.pbkdf2_hmac("sha256", b"word", b"salt", self.rounds)
        await (asyncio.to_thread(self.wait_in_thread) if self.in_threads else asyncio.sleep(self.wait_s))

    async def add(self, name, element):
        await self.work()
        self.sets.setdefault(name, set()).add(element)

    async def read(self, name):
        await self.work()
        return list(self.sets.get(name, ()))
