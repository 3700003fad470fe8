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

from collections.abc import Callable
from typing import NamedTuple

from knhk_mesh.config import HELLO_ROUNDS, NodeConfig
from knhk_mesh.discovery.former import FormerMembers
from knhk_mesh.discovery.table import PeerTable
from knhk_mesh.effects import Changes, RandomSource, Record
from knhk_mesh.formats.peer_records import PeerRecord
from knhk_mesh.identity import AgentId
from knhk_mesh.peer_registry.registry import PeerRegistry
from knhk_mesh.peer_registry.selection import NEVER

VISITS_MAX = 4
"""The most visits to absent peers at once.  This limits the traffic to dead peers, however many there are."""
SILENCE_PER_GAP = 10


class Hooks(NamedTuple):
    """What `Absence` asks of the discovery.

    `route` sets the address at which a peer is dialled and greeted, or None.  `forget` moves a peer out of the table,
    and returns the record for the journal.  `clean_up` drops what a visit to a forgotten peer has left in the node.
    """

    route: Callable[[AgentId, str | None], None]
    is_always_dialled: Callable[[AgentId], bool]
    is_admitted: Callable[[AgentId], bool]
    forget: Callable[[AgentId], Record]
    clean_up: Callable[[AgentId], None]


class Absence:
    """Moves the peers of the node `me` through the states.  Times are monotonic ns."""

    def __init__(
        self,
        config: NodeConfig,
        me: AgentId,
        registry: PeerRegistry,
        table: PeerTable,
        former: FormerMembers,
        hooks: Hooks,
        random: RandomSource,
    ) -> None:
        self.absent_after_ns = config.absent_after_ns
        self.forget_after_ns = max(config.forget_after_ns, config.absent_after_ns)
        self.absent: dict[AgentId, int] = {}  # peer -> the time of its next visit
        self.visits: dict[AgentId, int] = {}  # peer -> the end of its visit
        self._peer_timeout_ns = config.peer_timeout_ns
        self._me = me
        self._registry = registry
        self._table = table
        self._former = former
        self._hooks = hooks
        self._random = random
        self._silent_since: dict[AgentId, int] = {}  # counts until this process has heard the peer
        self._reported: dict[AgentId, int] = {}  # the last time at which any node is said to have heard the peer
        self._rounds = 0
        self._next_former_visit = 0

    # Silence

    def add(self, peer: AgentId, *, silent_since: int, reported: int) -> None:
        self._silent_since[peer] = silent_since
        self._reported[peer] = reported

    def add_stored(self, peer: AgentId, now: int) -> None:
        """Add a peer from the journal.  It may be long dead, so its record is passed on only until it could answer."""
        self.add(peer, silent_since=now, reported=now - self.absent_after_ns + self._peer_timeout_ns)

    def report(self, peer: AgentId, heard_at: int) -> None:
        self._reported[peer] = max(self._reported[peer], heard_at)

    def remove(self, peer: AgentId) -> None:
        del self._silent_since[peer], self._reported[peer]
        self.absent.pop(peer, None)
        self.visits.pop(peer, None)

    def silence(self, peer: AgentId, now: int) -> int:
        """For how long this node has not heard the peer."""
        return now - self._or_last_frame(peer, self._silent_since[peer])

    def reported_silence(self, peer: AgentId, now: int) -> int:
        """For how long no node has heard the peer, as far as this node knows."""
        return now - self._or_last_frame(peer, self._reported[peer])

    def _or_last_frame(self, peer: AgentId, time: int) -> int:
        known = self._registry.get_peer(peer)
        return time if known is None or known.last_seen == NEVER else max(time, known.last_seen)

    # States

    def settle(self, peer: AgentId, now: int) -> None:
        """Make a peer of the table present or absent, as its silence says."""
        hooks = self._hooks
        is_reported = self.reported_silence(peer, now) < self.absent_after_ns
        self._table.set_shared(peer, is_reported)
        if is_reported or self.silence(peer, now) < self.absent_after_ns or hooks.is_always_dialled(peer):
            if self.absent.pop(peer, None) is not None:
                self.visits.pop(peer, None)
                hooks.route(peer, self._table.records[peer].address if hooks.is_admitted(peer) else None)
            return
        if peer not in self.absent:
            self._plan_visit(peer, now)
        if peer not in self.visits:
            hooks.route(peer, None)
        self._registry.stop_dialling(peer)

    def review(self, now: int) -> Changes:
        """Settle all peers, forget the long silent ones, and begin and end visits.

        Call it before each gossip round.  It walks over all peers, so it acts only once in HELLO_ROUNDS.
        """
        self._rounds += 1
        if self._rounds % HELLO_ROUNDS:
            return []
        self._end_visits(now)
        for peer in self._peers():
            self.settle(peer, now)
        forgotten: Changes = [self._hooks.forget(peer) for peer in self._long_silent(now)]
        forgotten += [self._hooks.forget(peer) for peer in self._in_the_way(now)]
        self._visit_absent(now)
        self._visit_former(now)
        return forgotten

    def _peers(self) -> list[AgentId]:
        return [agent for agent in self._table.records if agent != self._me]

    def _long_silent(self, now: int) -> list[AgentId]:
        peers = [peer for peer in self.absent if self.silence(peer, now) >= self.forget_after_ns]
        if not peers or self._registry.heard_since(now - self._peer_timeout_ns):
            return peers
        # A node that hears nobody may be cut off itself.  If it forgot its members, it would take itself for the mesh.
        return [peer for peer in peers if not self._hooks.is_admitted(peer)]

    def _in_the_way(self, now: int) -> list[AgentId]:
        """The peers to forget early, so that a crowded table has room for new members.  Reports do not protect them."""
        if not self._table.crowding:
            return []
        silent = [peer for peer in self._peers() if self.silence(peer, now) >= self.absent_after_ns]
        silent = [peer for peer in silent if not self._hooks.is_always_dialled(peer)]
        silent.sort(key=lambda peer: -self.silence(peer, now))
        return silent[: self._table.crowding]

    # Visits

    def _plan_visit(self, peer: AgentId, now: int) -> None:
        """The gap is drawn, so that the nodes of a mesh do not all visit at the same time."""
        gap = self.silence(peer, now) / SILENCE_PER_GAP * (0.5 + self._random.random())
        self.absent[peer] = now + int(gap)

    def _visit_absent(self, now: int) -> None:
        """Visit the peers that are due for the longest time."""
        records = self._table.records
        due = [peer for peer, at in self.absent.items() if at <= now and peer not in self.visits]
        due = sorted((peer for peer in due if not records[peer].left), key=self.absent.__getitem__)
        for peer in due[: max(0, VISITS_MAX - len(self.visits))]:
            self._plan_visit(peer, now + self._peer_timeout_ns)
            self._visit(records[peer], now)

    def _visit_former(self, now: int) -> None:
        if now < self._next_former_visit:
            return
        self._next_former_visit = now + self._peer_timeout_ns + self.forget_after_ns // SILENCE_PER_GAP
        record = self._former.draw(self._random)
        if record is None or record.agent in self._table.records or self._hooks.is_always_dialled(record.agent):
            return
        self._visit(record, now)

    def _visit(self, record: PeerRecord, now: int) -> None:
        self.visits[record.agent] = now + self._peer_timeout_ns
        self._hooks.route(record.agent, record.address)

    def _end_visits(self, now: int) -> None:
        """`settle` then ends the route to an absent peer."""
        for peer in [peer for peer, end in self.visits.items() if end <= now]:
            del self.visits[peer]
            if peer not in self._table.records and not self._hooks.is_always_dialled(peer):
                self._hooks.route(peer, None)
                self._hooks.clean_up(peer)
