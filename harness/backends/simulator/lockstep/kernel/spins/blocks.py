"""The memory that a stepped thread has touched, and what has changed there since."""

from __future__ import annotations

from collections.abc import Collection

from harness.backends.simulator.lockstep.kernel.memory import Memory
from harness.backends.simulator.lockstep.kernel.spins.tallies import Tally

BLOCK_BYTES, WORD_BYTES = 64, 4


class Blocks:
    """Each block has the content that it had just before the first instruction that touched it."""

    def __init__(self, memory: Memory) -> None:
        self._memory = memory
        self._contents: dict[int, bytes] = {}
        self._added_to: dict[int, tuple[int, int]] = {}  # by each word, the address and the size of its number
        self._used: set[int] = set()  # the words that were touched in any other way

    def add(self, address: int, size: int, *, only_adds: bool) -> None:
        for start in range(address - address % BLOCK_BYTES, address + size, BLOCK_BYTES):
            if start not in self._contents:
                self._contents[start] = self._read(start)
        is_number = only_adds and address % size == 0
        for word in range(address - address % WORD_BYTES, address + size, WORD_BYTES):
            if not is_number or self._added_to.setdefault(word, (address, size)) != (address, size):
                self._used.add(word)

    def renew(self) -> None:
        self._contents = {start: self._read(start) for start in self._contents}

    def have_changed(self) -> bool:
        return any(self._read(start) != content for start, content in self._contents.items())

    def tallies(self, *, except_for: Collection[int]) -> list[Tally] | None:
        """Return the changes, or None if one is no tally.  The words in `except_for` may change in any way."""
        tallies = {}
        for start, old in self._contents.items():
            if (new := self._read(start)) == old:
                continue
            for at in range(0, BLOCK_BYTES, WORD_BYTES):
                if new[at : at + WORD_BYTES] == old[at : at + WORD_BYTES] or start + at in except_for:
                    continue
                if start + at not in self._added_to:
                    return None
                address, size = self._added_to[start + at]
                if not self._used.isdisjoint(range(address, address + size, WORD_BYTES)):
                    return None
                place = slice(address - start, address - start + size)
                tallies[address] = Tally(address, size, _difference(new[place], old[place]))
        return list(tallies.values())

    def _read(self, start: int) -> bytes:
        try:
            return self._memory.read(start, BLOCK_BYTES)
        except OSError:
            return b""


def _difference(new: bytes, old: bytes) -> int:
    half = 1 << 8 * len(new) - 1
    return (int.from_bytes(new, "little") - int.from_bytes(old, "little") + half) % (2 * half) - half
