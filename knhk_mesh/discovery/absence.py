"""How long each discovered peer has been silent, and when to look for it again.

    state       after a silence of   the peer is                      its record is
    present                          greeted in turn                  in the table, and passed on
    absent      a minute             visited ever more rarely         in the table
    forgotten   an hour              visited by chance (`former`)     on the disk

A *visit* dials the peer for one peer timeout.  The next one follows after a tenth of the silence so far.  A hello from
the peer makes it present again in any state.  Seeds and voters are always dialled, so a partition usually ends at once.

A record travels with the time for which its sender knows the peer to be silent.  Otherwise each new node would give a
dead peer another minute, and pass it on to the next new node.  Such a *report* keeps a peer present, which is how two
sides of a partition learn of each other again.  It never delays the hour, and it never makes a peer absent that this
node hears.  So a Byzantine node can at worst make others dial the dead.
"""

from __future__ import annotations

from knhk_mesh.config import NodeConfig
from knhk_mesh.effects import RandomSource
from knhk_mesh.identity import AgentId
from knhk_mesh.peer_registry.registry import PeerRegistry
from knhk_mesh.peer_registry.selection import NEVER

VISITS_MAX = 4
"""The most visits at once.  This limits the traffic to dead peers, however many there are."""
SILENCE_PER_GAP = 10


class Absence:
    """The silence of the peers in the peer table, and the visits.  Times are monotonic ns."""

    def __init__(self, config: NodeConfig, registry: PeerRegistry, random: RandomSource) -> None:
        self.absent_after_ns = config.absent_after_ns
        self.forget_after_ns = max(config.forget_after_ns, config.absent_after_ns)
        self.absent: dict[AgentId, int] = {}  # peer -> the time of its next visit
        self.visits: dict[AgentId, int] = {}  # peer -> the end of its visit
        self._visit_ns = config.peer_timeout_ns
        self._registry = registry
        self._random = random
        self._silent_since: dict[AgentId, int] = {}  # for a peer that this process has not heard
        self._reported: dict[AgentId, int] = {}  # the last time at which any node is said to have heard the peer

    def add(self, peer: AgentId, *, silent_since: int, reported: int) -> None:
        self._silent_since[peer] = silent_since
        self._reported[peer] = reported

    def add_stored(self, peer: AgentId, now: int) -> None:
        """Add a peer from the journal.  It may be long dead, so its record is passed on only until it could answer."""
        self.add(peer, silent_since=now, reported=now - self.absent_after_ns + self._visit_ns)

    def report(self, peer: AgentId, heard_at: int) -> None:
        self._reported[peer] = max(self._reported[peer], heard_at)

    def remove(self, peer: AgentId) -> None:
        del self._silent_since[peer], self._reported[peer]
        self.absent.pop(peer, None)

    def silence(self, peer: AgentId, now: int) -> int:
        """For how long this node has not heard the peer."""
        return now - self._or_last_frame(peer, self._silent_since[peer])

    def reported_silence(self, peer: AgentId, now: int) -> int:
        """For how long no node has heard the peer, as far as this node knows."""
        return now - self._or_last_frame(peer, self._reported[peer])

    def _or_last_frame(self, peer: AgentId, time: int) -> int:
        known = self._registry.get_peer(peer)
        return time if known is None or known.last_seen == NEVER else max(time, known.last_seen)

    def plan_visit(self, peer: AgentId, now: int) -> None:
        """Make the peer absent.  The gap is drawn, so that the nodes of a mesh do not all visit at the same time."""
        gap = self.silence(peer, now) / SILENCE_PER_GAP * (0.5 + self._random.random())
        self.absent[peer] = now + int(gap)

    def due_visits(self, now: int) -> list[AgentId]:
        """The absent peers to visit now, longest due first.  Each then waits for its next turn."""
        due = sorted((at, peer) for peer, at in self.absent.items() if at <= now and peer not in self.visits)
        peers = [peer for _, peer in due[: max(0, VISITS_MAX - len(self.visits))]]
        for peer in peers:
            self.plan_visit(peer, now + self._visit_ns)
        return peers

    def begin_visit(self, peer: AgentId, now: int) -> None:
        self.visits[peer] = now + self._visit_ns

    def end_visits(self, now: int) -> list[AgentId]:
        """The peers whose visits are over."""
        over = [peer for peer, end in self.visits.items() if end <= now]
        for peer in over:
            del self.visits[peer]
        return over
