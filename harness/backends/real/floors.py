"""Measures what basic work costs on this machine.  The budgets for ticks build on these floors.

A node cannot be faster than its signature checks, and a busy machine slows both.  A node does its work in short pieces
with pauses between them.  After a pause, memory and caches are cold, and a piece can cost five times what it costs in a
loop.  How large this factor is depends on the machine.  So the basic work is timed in the same way: once, after a
pause, throughout the run.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from hashlib import blake2b
from statistics import median
from time import perf_counter_ns

from nacl.bindings import crypto_sign, crypto_sign_open, crypto_sign_seed_keypair

from harness.support.system import usable_cores

EVERY_S = 0.05
MESSAGE = bytes(200)


class Floors:
    """Measures during one run how long a signature check, a hash and a dictionary update take on this machine."""

    def __init__(self) -> None:
        public, secret = crypto_sign_seed_keypair(bytes(32))
        signed = crypto_sign(MESSAGE, secret)
        table = dict.fromkeys(range(1000), 0)
        self._works: dict[str, Callable[[], object]] = {
            "verify_ns": lambda: crypto_sign_open(signed, public),
            "hash_ns": lambda: blake2b(MESSAGE, digest_size=32, key=b"floor").digest(),
            "update_ns": lambda: table.update({500: 1}),
        }
        self._taken: dict[str, list[int]] = {name: [] for name in self._works}

    async def keep_measuring(self) -> None:
        """Measure at intervals, until cancelled."""
        while True:
            self.measure()
            await asyncio.sleep(EVERY_S)

    def measure(self) -> None:
        """Time one signature check, one hash and one dictionary update."""
        for name, work in self._works.items():
            start = perf_counter_ns()
            work()
            self._taken[name].append(perf_counter_ns() - start)

    def told(self) -> dict[str, int | float]:
        """Return the data of the event `floors`: the number of cores, and the median times so far."""
        return {"cores": usable_cores(), **{name: median(taken) for name, taken in self._taken.items()}}
