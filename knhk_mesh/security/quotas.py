"""Token buckets: limit what each peer can ask of this node in a second.

A bucket only delays.  A dropped frame comes again: its commits still have to be sent, its proposals need votes, and its
probes need echoes.
"""

from __future__ import annotations

SECOND = 1_000_000_000


class TokenBucket:
    """Allows at most `burst` tokens at once, and `rate` a second on average.  Uses integers; time is monotonic ns."""

    __slots__ = ("_at", "_burst", "_level", "_rate")

    def __init__(self, *, rate: int, burst: int, now: int) -> None:
        self._rate = rate
        self._burst = burst * SECOND
        self._level = self._burst
        self._at = now

    def take(self, now: int, amount: int = 1) -> bool:
        """Take `amount` tokens.  Returns False, and takes none, if there are fewer."""
        if now > self._at:
            level = self._level + (now - self._at) * self._rate
            self._level = level if level < self._burst else self._burst
            self._at = now
        wanted = amount * SECOND
        if wanted > self._level:
            return False
        self._level -= wanted
        return True

    def available(self, now: int) -> int:
        """The number of whole tokens that can be taken at `now`."""
        self.take(now, 0)
        return self._level // SECOND

    def give(self, amount: int) -> None:
        """Put `amount` tokens into the bucket, up to `burst`."""
        self._level = min(self._burst, self._level + amount * SECOND)


class Quota:
    """A token bucket for each peer, all with the same `rate` and `burst`.  It decides as one `TokenBucket` for each.

    A bucket is one integer, because a mesh of 1,000 nodes has a million pairs of peers.  `_earned` counts the tokens
    that any bucket has gained since time 0.  A peer's bucket is full again when `_earned` reaches its `_full_at`.  This
    is the virtual scheduling form of the generic cell rate algorithm.  Both count in billionths of a token.
    """

    __slots__ = ("_burst", "_earned", "_full_at", "_rate")

    def __init__(self, *, rate: int, burst: int) -> None:
        self._rate = rate
        self._burst = burst * SECOND
        self._earned = 0
        self._full_at: dict[bytes, int] = {}

    def take(self, now: int, peer: bytes, amount: int = 1) -> bool:
        """Take `amount` tokens of `peer`.  Returns False, and takes none, if there are fewer."""
        earned = now * self._rate
        if earned > self._earned:
            self._earned = earned
        else:
            earned = self._earned
        full_at = self._full_at.get(peer, 0)
        if full_at < earned:
            full_at = earned
        full_at += amount * SECOND
        if full_at - earned > self._burst:
            return False
        self._full_at[peer] = full_at
        return True

    def available(self, now: int, peer: bytes) -> int:
        """The number of whole tokens that `peer` can take at `now`."""
        full_at = self._full_at.get(peer)
        if full_at is None:
            return self._burst // SECOND
        self._earned = max(self._earned, now * self._rate)
        missing = max(0, full_at - self._earned)
        return (self._burst - missing) // SECOND

    def charge(self, now: int, peer: bytes, amount: int) -> None:
        """Take tokens for work that is done already.  The bucket may then be in debt."""
        self._full_at[peer] = max(self._full_at.get(peer, 0), now * self._rate) + amount * SECOND

    def is_in_debt(self, now: int, peer: bytes) -> bool:
        return self._full_at.get(peer, 0) - now * self._rate > self._burst

    def forget(self, peer: bytes) -> None:
        """Drop the bucket of a peer that has been silent for long."""
        self._full_at.pop(peer, None)

    def give(self, peer: bytes, amount: int) -> None:
        """Put `amount` tokens into the bucket of `peer`, up to `burst`."""
        if peer in self._full_at:
            self._full_at[peer] -= amount * SECOND
