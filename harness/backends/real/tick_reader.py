"""Reads the nodes' ticks, and records what basic work costs on this machine.

Ticks are histograms of the time that each phase of a node's work took.

Each look costs a node some hundredths of a second.  So a run has only one look, at its end.  If a campaign judges
ticks, there is also a look before the load, and whenever the first fault begins or the last one ends.  A checker can
then tell quiet time from time under faults.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable
from contextlib import suppress
from hashlib import blake2b
from statistics import median
from time import perf_counter_ns
from typing import Annotated, Any

import msgspec
from msgspec import Meta
from nacl.bindings import crypto_sign, crypto_sign_open, crypto_sign_seed_keypair

from harness.backends.real.answers import ContractBroken, Count, NoAnswer
from harness.support.system import usable_cores

TICKS_TIMEOUT_S = 5.0
FINAL_READ_TIMEOUT_S = 0.3
HISTOGRAM_CHARS_MAX, PHASES_MAX, NAME_CHARS_MAX = 1 << 16, 100, 200
TICKS_RULE = '"phases" has a "count" and a "histogram" (HdrHistogram V2, at most 64 KiB) for each phase'
FLOOR_INTERVAL_S = 0.05
FLOOR_MESSAGE = bytes(200)


class PhaseTicks(msgspec.Struct, frozen=True):
    """One phase in the answer to GET /ticks."""

    count: Count
    histogram: Annotated[str, Meta(max_length=HISTOGRAM_CHARS_MAX)]


class TicksResponse(msgspec.Struct, frozen=True, omit_defaults=True):
    """The answer to GET /ticks, as docs/reference/node-contract.md describes it.  `tick_samples` adds `other_names`."""

    tick_ns: Count
    phases: Annotated[dict[str, PhaseTicks], Meta(max_length=PHASES_MAX)]
    other_names: Annotated[tuple[str, ...], Meta(max_length=PHASES_MAX)] = ()


class Floors:
    """Measures during one run how long a signature check, a hash and a dictionary update take on this machine."""

    def __init__(self) -> None:
        public, secret = crypto_sign_seed_keypair(bytes(32))
        signed = crypto_sign(FLOOR_MESSAGE, secret)
        table = dict.fromkeys(range(1000), 0)
        self._works: dict[str, Callable[[], object]] = {
            "verify_ns": lambda: crypto_sign_open(signed, public),
            "hash_ns": lambda: blake2b(FLOOR_MESSAGE, digest_size=32, key=b"floor").digest(),
            "update_ns": lambda: table.update({500: 1}),
        }
        self._taken: dict[str, list[int]] = {name: [] for name in self._works}

    async def keep_measuring(self) -> None:
        """Measure at intervals, until cancelled."""
        while True:
            self.measure()
            await asyncio.sleep(FLOOR_INTERVAL_S)

    def measure(self) -> None:
        """Time one signature check, one hash and one dictionary update."""
        for name, work in self._works.items():
            start = perf_counter_ns()
            work()
            self._taken[name].append(perf_counter_ns() - start)

    def told(self) -> dict[str, int | float]:
        """Return the data of the event `floors`: the number of cores, and the median times so far."""
        return {"cores": usable_cores(), **{name: median(taken) for name, taken in self._taken.items()}}


class TickReader:
    """Reads and records the ticks of nodes: how long the phases of their work took.

    `ticks_of` fetches those of a node.  `tell` records an event of a node.  `breaks_contract` records a violation
    of the contract.
    """

    def __init__(
        self,
        nodes: int,
        *,
        ticks_of: Callable[[int], Awaitable[Any]],
        tell: Callable[[int, str, dict[str, Any]], None],
        breaks_contract: Callable[[int, str], None],
    ) -> None:
        self._ticks_of = ticks_of
        self._tell = tell
        self._breaks_contract = breaks_contract
        self._one_at_a_time = [asyncio.Lock() for _ in range(nodes)]
        self._in_force: set[str] = set()
        self._floors = Floors()

    async def keep_measuring(self) -> None:
        """Measure at intervals what basic work costs, until cancelled."""
        await self._floors.keep_measuring()

    def is_turn(self, fault: str, *, in_force: bool) -> bool:
        """Note the start or end of `fault`.  Return whether the first fault has begun or the last one has ended."""
        before = bool(self._in_force)
        (self._in_force.add if in_force else self._in_force.discard)(fault)
        return before != bool(self._in_force)

    async def look(self, nodes: Iterable[int]) -> None:
        """Record what basic work costs on this machine.  Then read and record the ticks of these nodes in parallel."""
        nodes = list(nodes)
        self._floors.measure()
        for node in nodes:
            self._tell(node, "floors", self._floors.told())
        await asyncio.gather(*map(self._look_at, nodes))

    async def last_look(self, node: int) -> None:
        """Read the ticks of a node that is about to be killed.  This may take only LAST_SECONDS."""
        with suppress(TimeoutError):
            async with asyncio.timeout(FINAL_READ_TIMEOUT_S):
                await self._look_at(node)

    async def _look_at(self, node: int) -> None:
        """Read the ticks of one node, one look at a time.

        If an old answer came after a newer one, the node would seem to have restarted.
        """
        async with self._one_at_a_time[node]:
            try:
                told = msgspec.convert(await self._ticks_of(node), TicksResponse)
            except msgspec.ValidationError as error:
                self._breaks_contract(node, f"GET /ticks: {error}, and the contract says: {TICKS_RULE}")
            except ContractBroken as error:
                self._breaks_contract(node, str(error))
            except NoAnswer:
                return
            else:
                self._tell(node, "ticks", msgspec.to_builtins(told))
