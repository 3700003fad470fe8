"""The model of a quota: a plain token bucket for each peer."""

from __future__ import annotations

from knhk_mesh.identity import AgentId

SECOND = 1_000_000_000


class Buckets:
    """Each bucket begins with `burst` tokens, and gains `rate` a second.  `share` multiplies both."""

    def __init__(self, rate: int, burst: int, share: float = 1.0) -> None:
        self._rate = max(1, int(rate * share))
        self._full = max(1, int(burst * share)) * SECOND
        self._levels: dict[AgentId, tuple[int, int]] = {}  # the level in billionths of a token, and its time

    def available(self, now: int, peer: AgentId) -> int:
        return self._level(now, peer) // SECOND

    def take(self, now: int, peer: AgentId, tokens: int = 1) -> bool:
        """Take `tokens` if there are so many."""
        level = self._level(now, peer) - tokens * SECOND
        if level >= 0:
            self._levels[peer] = level, now
        return level >= 0

    def give(self, now: int, peer: AgentId, tokens: int) -> None:
        self._levels[peer] = self._level(now, peer) + tokens * SECOND, now

    def forget(self, peer: AgentId) -> None:
        self._levels.pop(peer, None)

    def _level(self, now: int, peer: AgentId) -> int:
        level, at = self._levels.get(peer) or (self._full, now)
        return min(self._full, level + (now - at) * self._rate)
