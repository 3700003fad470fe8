"""Notices that two processes with one key run at once, as after a data folder was copied.

Each process has its own random *instance*, which it signs in each proof.  A proof shows that the instance was running
at some moment between this node's greeting and the proof's arrival.  After a restart or a move, all such moments of the
former instance lie before those of the new one, however late its bytes arrive.  So two instances are copies only if
each was running after the other: A, B, and A again.  This takes no timeout, and trusts no other node's clock.

Copies soon give that evidence.  A node keeps one connection from each peer, so the copies displace each other, and each
dials again.  Two processes that were cloned with their memory have the same instance, and are not noticed.
"""

from __future__ import annotations

from dataclasses import dataclass

from knhk_mesh.identity import AgentId
from knhk_mesh.transport import Instance

INSTANCES_MAX = 8
"""How many instances of one agent are remembered."""


@dataclass
class _Sightings:
    instance: Instance
    first_proven_at: int
    last_greeted_at: int


class CopyDetector:
    """Remembers when each instance of each peer was running.  Times are this node's monotonic nanoseconds."""

    def __init__(self) -> None:
        self._seen: dict[AgentId, dict[bytes, _Sightings]] = {}

    def proven(self, agent: AgentId, instance: Instance, *, greeted_at: int, now: int) -> list[Instance]:
        """Record a proof.  Returns the other instances of `agent` that have run at the same time as `instance`."""
        seen = self._seen.setdefault(agent, {})
        own = seen.pop(instance.id, None) or _Sightings(instance, now, greeted_at)
        own.last_greeted_at = max(own.last_greeted_at, greeted_at)
        copies = [other.instance for other in seen.values() if _ran_after(own, other) and _ran_after(other, own)]
        seen[instance.id] = own
        if len(seen) > INSTANCES_MAX:
            del seen[next(iter(seen))]
        return copies

    def forget(self, agent: AgentId) -> None:
        self._seen.pop(agent, None)


def _ran_after(later: _Sightings, earlier: _Sightings) -> bool:
    return later.last_greeted_at > earlier.first_proven_at
