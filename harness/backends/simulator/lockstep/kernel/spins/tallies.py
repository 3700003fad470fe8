"""Tallies: numbers in memory to which a loop only adds, such as a statistic of how often a lock was taken.

A loop that never looks at its tally, not even by the flags of the addition, does the same in each round.  So it spins,
although no state comes back.  But the tally tells how many rounds were made before we looked, which depends on real
time.

So we skip forward.  To add n times a round's amount to each tally is exactly what n more rounds would do.  We choose n
such that one tally passes a very round number, which no processor would have reached by itself.  The number of rounds
since the start of the loop is then the same in each run.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from harness.backends.simulator.lockstep.kernel.memory import Memory
from harness.backends.simulator.lockstep.kernel.spins.operands import Instruction

ROUNDS_BITS = 36
"""No loop makes 2**36 rounds before the watchdog ends it."""


class Tally(NamedTuple):
    """Each round adds `amount`, which may be negative."""

    address: int
    size: int
    amount: int

    def read(self, memory: Memory) -> int:
        return int.from_bytes(memory.read(self.address, self.size), "little")


def with_stale_flags(instructions: Sequence[Instruction], additions: Sequence[int]) -> set[int] | None:
    """Return the places in a cycle at which the flags tell of an addition to a tally, or None if the loop uses them."""
    places = set()
    for addition in additions:
        for distance in range(1, len(instructions) + 1):
            place = (addition + distance) % len(instructions)
            places.add(place)
            if instructions[place].reads_flags:
                return None
            if instructions[place].replaces_flags:
                break
    return places


def skip_forward(memory: Memory, tallies: Sequence[Tally]) -> None:
    if not tallies:
        return
    leader = min(tallies, key=lambda tally: (-tally.size, abs(tally.amount), tally.address))
    amount = abs(leader.amount)
    round_number = 1 << min(ROUNDS_BITS + amount.bit_length(), 8 * leader.size)
    value = leader.read(memory) if leader.amount > 0 else -leader.read(memory)
    rounds = -(-(round_number - value % round_number) // amount)
    for tally in tallies:
        later = (tally.read(memory) + rounds * tally.amount) % (1 << 8 * tally.size)
        memory.write(tally.address, later.to_bytes(tally.size, "little"))
