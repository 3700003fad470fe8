"""Records the nodes' ticks, and the floors with which the checkers compare them.

*Ticks* are histograms of how long each phase of a node's work took, such as verifying or merging.  A node serves them
on GET /ticks.  *Floors* are the times that basic operations take on this machine, such as one signature check.  The
budgets for ticks build on the floors: a node cannot be faster than its signature checks, and a busy machine slows both.

Each reading costs a node some hundredths of a second, so `RealBackend` normally reads the ticks once, at the end of the
run.  If the campaign checks ticks, it also reads them before the load, before each kill, and whenever a period with
faults begins or ends.  The checker can then tell quiet time from time under faults.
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
"""The timeout for the reading just before a kill."""
HISTOGRAM_CHARS_MAX = 1 << 16
PHASES_MAX = 100
NAME_CHARS_MAX = 200
TICKS_RULE = '"phases" has a "count" and a "histogram" (HdrHistogram V2, at most 64 KiB) for each phase'
"""The rule of the node contract that is quoted if a response is malformed."""
FLOOR_INTERVAL_S = 0.05
FLOOR_MESSAGE = bytes(200)


class PhaseTicks(msgspec.Struct, frozen=True):
    """One phase in the answer to GET /ticks."""

    count: Count
    histogram: Annotated[str, Meta(max_length=HISTOGRAM_CHARS_MAX)]


class TicksResponse(msgspec.Struct, frozen=True, omit_defaults=True):
    """The answer to GET /ticks, as docs/reference/node-contract.md describes it."""

    tick_ns: Count
    phases: Annotated[dict[str, PhaseTicks], Meta(max_length=PHASES_MAX)]
    other_names: Annotated[tuple[str, ...], Meta(max_length=PHASES_MAX)] = ()
    """Set only by `tick_samples`: the names of timings in logs and spans that belong to no phase."""


class Floors:
    """Measures how long a signature check, a hash and a dictionary update take on this machine.

    A node works in short bursts.  After a pause, caches are cold, and an operation can cost five times as much as in a
    tight loop.  The factor depends on the machine.  So the floors are measured in the same way: one operation at a
    time, after a pause, throughout the run.
    """

    def __init__(self) -> None:
        public, secret = crypto_sign_seed_keypair(bytes(32))
        signed = crypto_sign(FLOOR_MESSAGE, secret)
        table = dict.fromkeys(range(1000), 0)
        self._operations: dict[str, Callable[[], object]] = {
            "verify_ns": lambda: crypto_sign_open(signed, public),
            "hash_ns": lambda: blake2b(FLOOR_MESSAGE, digest_size=32, key=b"floor").digest(),
            "update_ns": lambda: table.update({500: 1}),
        }
        self._durations_ns: dict[str, list[int]] = {name: [] for name in self._operations}

    async def keep_measuring(self) -> None:
        """Measure at intervals, until cancelled."""
        while True:
            self.measure()
            await asyncio.sleep(FLOOR_INTERVAL_S)

    def measure(self) -> None:
        """Time one signature check, one hash and one dictionary update."""
        for name, operation in self._operations.items():
            start = perf_counter_ns()
            operation()
            self._durations_ns[name].append(perf_counter_ns() - start)

    def summary(self) -> dict[str, int | float]:
        """Return the data of the event `floors`: the number of cores, and the median times so far."""
        return {"cores": usable_cores(), **{name: median(durations) for name, durations in self._durations_ns.items()}}


class TickReader:
    """Reads the ticks of the nodes, and records them in the history together with the floors.

    `fetch_ticks` returns a node's answer to GET /ticks.  `record_event` records an event of a node.  `record_violation`
    records that an answer has broken the node contract.
    """

    def __init__(
        self,
        nodes: int,
        *,
        fetch_ticks: Callable[[int], Awaitable[Any]],
        record_event: Callable[[int, str, dict[str, Any]], None],
        record_violation: Callable[[int, str], None],
    ) -> None:
        self._fetch_ticks = fetch_ticks
        self._record_event = record_event
        self._record_violation = record_violation
        self._locks = [asyncio.Lock() for _ in range(nodes)]
        self._in_force: set[str] = set()
        self._floors = Floors()

    async def keep_measuring(self) -> None:
        """Measure the floors at intervals, until cancelled."""
        await self._floors.keep_measuring()

    def note_fault_state(self, fault: str, *, in_force: bool) -> bool:
        """Note that `fault` has started or ended.  Return whether this begins or ends a period with faults."""
        had_faults = bool(self._in_force)
        if in_force:
            self._in_force.add(fault)
        else:
            self._in_force.discard(fault)
        return had_faults != bool(self._in_force)

    async def read(self, nodes: Iterable[int]) -> None:
        """Record the floors so far.  Then read and record the ticks of these nodes concurrently."""
        nodes = list(nodes)
        self._floors.measure()
        for node in nodes:
            self._record_event(node, "floors", self._floors.summary())
        await asyncio.gather(*map(self._read_node, nodes))

    async def read_before_kill(self, node: int) -> None:
        """Read and record the ticks of a node that is about to be killed.  Give up after FINAL_READ_TIMEOUT_S."""
        with suppress(TimeoutError):
            async with asyncio.timeout(FINAL_READ_TIMEOUT_S):
                await self._read_node(node)

    async def _read_node(self, node: int) -> None:
        """Read and record the ticks of one node.

        Readings of one node do not overlap.  If an older answer were recorded after a newer one, its counts would be
        lower, and the node would seem to have restarted.
        """
        async with self._locks[node]:
            try:
                ticks = msgspec.convert(await self._fetch_ticks(node), TicksResponse)
            except msgspec.ValidationError as error:
                self._record_violation(node, f"GET /ticks: {error}, and the contract says: {TICKS_RULE}")
            except ContractBroken as error:
                self._record_violation(node, str(error))
            except NoAnswer:
                return
            else:
                self._record_event(node, "ticks", msgspec.to_builtins(ticks))
