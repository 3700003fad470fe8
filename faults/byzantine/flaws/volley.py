"""When a strategy sends its volley, and which part of it each peer gets."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TypeVar

from faults.byzantine.attacker import Attacker, Strategy
from knhk_mesh.effects import Effect, Instant

ROUNDS_BETWEEN = 20
"""A volley is repeated, because a frame may be lost, and a peer may be dead."""

Flaw = TypeVar("Flaw")


class Volleys(Strategy):
    """Sends a volley in the first round of each fault, and then every ROUNDS_BETWEEN rounds."""

    def __init__(self, attacker: Attacker) -> None:
        super().__init__(attacker)
        self._rounds = 0

    def begins(self) -> None:
        self._rounds = 0

    def round(self, now: Instant) -> list[Effect]:
        is_due = self._rounds % ROUNDS_BETWEEN == 0
        self._rounds += 1
        frames = self.volley(now) if is_due else []
        self.attacker.lies += len(frames)
        return frames

    def volley(self, now: Instant) -> list[Effect]:
        """The frames of one volley."""
        raise NotImplementedError


def share_of(flaws: Sequence[Flaw], place: int, count: int) -> list[Flaw]:
    """The `count` flaws for the peer at `place`, if one peer cannot get all.  The next peer goes on where these end."""
    return [flaws[(place * count + step) % len(flaws)] for step in range(count)]


def flipped(signature: bytes) -> bytes:
    """The signature with one wrong bit."""
    return bytes([signature[0] ^ 1]) + signature[1:]
