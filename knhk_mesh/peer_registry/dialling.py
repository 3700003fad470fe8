"""Decides in which gossip rounds a node also pushes to silent peers (docs/specification 11).

After a partition, nodes find each other only if they keep trying.  The wait for a peer doubles after each push.  It has
a limit, so that the nodes find each other soon.  The heap gives every peer its turn.  The pushes to a configured peer
never stop; `discovery/absence` ends those to a discovered one.  Connections are opened by `transport/dialler`, which
has its own waits.
"""

from __future__ import annotations

import heapq
from collections.abc import Callable

from knhk_mesh.identity import AgentId

DIAL_BACKOFF_MIN_NS = 100_000_000
_NO_TICKET = (-1, 0)


class DialQueue:
    """The silent peers that gossip rounds dial (push to) now and then, to find out whether they are back.

    Each peer has its own wait.  The first dial is due DIAL_BACKOFF_MIN_NS after `add`.  Each dial doubles the wait, up
    to `backoff_max_ns`.
    """

    __slots__ = ("_backoff_max_ns", "_heap", "_tickets", "_waits")

    def __init__(self, *, backoff_max_ns: int) -> None:
        self._backoff_max_ns = backoff_max_ns
        # (due, ticket, peer); an entry with an outdated ticket is ignored
        self._heap: list[tuple[int, int, AgentId]] = []
        self._waits: dict[AgentId, tuple[int, int]] = {}  # peer -> (current ticket, backoff)
        self._tickets = 0

    def __contains__(self, peer: AgentId) -> bool:
        return peer in self._waits

    def __len__(self) -> int:
        return len(self._waits)

    def add(self, peer: AgentId, now: int) -> None:
        """Add a silent peer, so that `due` returns it from time to time.  Does nothing if the queue has it already."""
        if peer not in self._waits:
            self._schedule(peer, now, DIAL_BACKOFF_MIN_NS)

    def discard(self, peer: AgentId) -> None:
        """Remove `peer`, so that `due` no longer returns it.  If it is added again, its wait is short again."""
        self._waits.pop(peer, None)

    def suspend(self, peer: AgentId) -> None:
        """Keep `peer` in the queue, if it is there, but let `due` return it no more."""
        if peer in self._waits:
            self._waits[peer] = _NO_TICKET

    def due(self, now: int, limit: int, *, wanted: Callable[[AgentId], bool] | None = None) -> list[AgentId]:
        """At most `limit` silent peers to dial now, longest due first.  Each then waits for its next turn.

        A peer for which `wanted` returns False is skipped, and also waits for its next turn.
        """
        found: list[AgentId] = []
        while len(found) < limit and self._heap and self._heap[0][0] <= now:
            _, ticket, peer = heapq.heappop(self._heap)
            current, backoff = self._waits.get(peer, _NO_TICKET)
            if ticket == current:
                self._schedule(peer, now, 2 * backoff)
                if wanted is None or wanted(peer):
                    found.append(peer)
        return found

    def _schedule(self, peer: AgentId, now: int, backoff: int) -> None:
        backoff = min(backoff, self._backoff_max_ns)
        self._tickets += 1
        self._waits[peer] = (self._tickets, backoff)
        heapq.heappush(self._heap, (now + backoff, self._tickets, peer))
