"""The gossip coordinator: spreads commits by push, pull and delta.

    A                                   B
    push(root)  ----------------------> equal roots: the exchange ends
                <---------------------- pull(B's heads)
    delta(what B lacks) -------------->
    pull(A's heads, answer) ----------> only if A lacks something too
                <---------------------- delta(what A lacks)

A round pushes to `fanout` peers that the topology manager selects.  It also pushes to a few silent peers, so that the
nodes find each other again after a partition (docs/specification 11).  An error of one peer is counted
against that peer, and does not stop the round (32).  No node waits for a frame, so a lost frame only costs one round.

A node reports that it has the same root as all peers of its last round.  Only an observer can see that the whole mesh
has converged (33).
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial

from knhk_mesh.config import NodeConfig
from knhk_mesh.effects import Changes, Event, Instant, RandomSource, Send
from knhk_mesh.formats.commits import WireCommit, commit_id
from knhk_mesh.formats.frames import TAG_BYTES, WANTS_MAX, Delta, Pull, Push
from knhk_mesh.gossip.in_flight import InFlight
from knhk_mesh.gossip.outbox import Outbox
from knhk_mesh.identity import AgentId
from knhk_mesh.ledger.reconcile import Row, covers, entries_that_fit, pack_deltas
from knhk_mesh.ledger.replica import Replica
from knhk_mesh.peer_registry.registry import PeerRegistry
from knhk_mesh.peer_registry.selection import PeerInfo
from knhk_mesh.security.validator import ByzantineValidator
from knhk_mesh.telemetry import PhaseTimes

FRAME_BYTES_LEAST = 4096
"""The least size limit of a delta.  Even a throttled peer gets a few commits at a time."""

Select = Callable[[int], list[PeerInfo]]
"""Returns min(k, available) distinct peers."""


class GossipCoordinator:
    """Exchanges commits between this node and its peers, until all have the same.

    `select` chooses the peers of a gossip round.  `round_trip` returns the mean round trip to a peer in ns, 0 if
    unknown.  `introduce` returns the frames that a peer needs before it accepts commits of these authors.
    """

    def __init__(
        self,
        config: NodeConfig,
        registry: PeerRegistry,
        replica: Replica,
        validator: ByzantineValidator,
        outbox: Outbox,
        *,
        select: Select,
        round_trip: Callable[[AgentId], int],
        random: RandomSource,
        phases: PhaseTimes,
    ) -> None:
        self._config = config
        self._registry = registry
        self._replica = replica
        self._validator = validator
        self._random = random
        self._phases = phases
        self._select = select
        self._outbox = outbox
        self._peer_roots: dict[AgentId, bytes] = {}
        self.last_round: list[AgentId] = []
        self._quiescent = False
        self._round_trip = round_trip
        self._in_flight = InFlight(patience_ns=config.gossip_interval_ns // 2)
        self._entries_max = min(config.pull_heads_max, entries_that_fit(config.frame_bytes_max))
        self.rounds = 0
        self.introduce: Callable[[AgentId, Iterable[AgentId]], list[Send]] = lambda peer, authors: []

    def forget_peer(self, peer: AgentId) -> None:
        self._peer_roots.pop(peer, None)
        self._in_flight.forget_peer(peer)

    def gossip_round(self, now: Instant) -> list[Send]:
        """Push to selected peers, and to some silent ones: send the root, a hash of the accepted commits.

        A peer with another root then requests the commits that it lacks.
        """
        phases = self._phases
        self.rounds += 1
        start = phases.now()
        self._registry.recover_reputation(now.monotonic)
        self._registry.prune_stale_peers(now.monotonic, self._config.peer_timeout_ns)
        peers = self._select(self._config.fanout)
        dialled = self._registry.due_for_dialling(now.monotonic, self._config.dials_per_round_max)
        selected = phases.now()
        phases.select(selected - start)
        frames = self._push([*peers, *dialled])
        phases.push(phases.now() - selected)
        phases.trim()
        self.last_round = [peer.agent_id for peer in peers]
        return frames

    def _push(self, peers: Sequence[PeerInfo]) -> list[Send]:
        root = self._replica.log.root()
        outbox = self._outbox
        return [outbox.send(peer.agent_id, Push(outbox.session, outbox.next(peer.agent_id), root)) for peer in peers]

    def on_push(self, now: Instant, peer: AgentId, frame: Push) -> list[Send]:
        """If the peer has another root (hash of its accepted commits), request the commits that this node lacks.

        A peer that pushes too often gets no answer.
        """
        self._peer_roots[peer] = frame.root
        if frame.root == self._replica.log.root() or not self._validator.may_push(now.monotonic, peer):
            return []
        return [self._pull(peer, row, forks=[], answer=False) for row in self._rows()]

    def on_pull(self, now: Instant, peer: AgentId, frame: Pull) -> list[Send]:
        """Send the commits that the peer lacks, in frames of limited size.

        If the peer has commits that this node lacks, also send a pull, unless `frame` is itself the answer to one.
        """
        if not self._validator.may_pull(now.monotonic, peer):
            return []
        start = self._phases.now()
        self._peer_roots[peer] = frame.root
        table = self._replica.heads
        comparison = table.compare(frame.heads)
        self._validator.shows(now.monotonic, peer, frame.session, table.shown_by(comparison))
        lacked = self._in_flight.not_under_way(
            now.monotonic,
            peer,
            self._round_trip(peer),
            table.lacked_by_peer(comparison, frame.low, frame.high, frame.wants),
            frame.wants,
        )
        frames: list[Send] = []
        room = self._validator.room_to_answer(now.monotonic, peer)
        for batch in pack_deltas(
            lacked,
            frame_bytes_max=min(self._config.frame_bytes_max, max(room, FRAME_BYTES_LEAST)),
            frames_max=self._config.delta_frames_max,
        ):
            if sum(wire.size for wire in batch) > room:
                break
            ids = [commit_id(wire.header) for wire in batch]
            frames += self.introduce(peer, self._agents_first_named(ids))
            delta = self._outbox.send(peer, Delta(self._outbox.session, self._outbox.next(peer), batch))
            self._validator.answered(now.monotonic, peer, len(delta.frame))
            self._in_flight.was_sent(now.monotonic, peer, ids)
            room -= len(delta.frame)
            frames.append(delta)
        if not frame.answer and table.lacks_any(comparison):
            forks = table.forked_from(comparison, WANTS_MAX // 2)
            tags = [entry[:TAG_BYTES] for entry in comparison.only_theirs]
            rows = list(self._rows())
            differing = [row for row in rows if any(covers(*row[1:], tag) for tag in tags)]
            frames += [self._pull(peer, row, forks=forks, answer=True) for row in differing or rows[:1]]
        self._phases.pull(self._phases.now() - start)
        return frames

    def _agents_first_named(self, ids: Sequence[bytes]) -> Iterator[AgentId]:
        """The agents that the receiver of these commits may not know: authors of new chains, and accused ones."""
        for commit in map(self._replica.log.held.__getitem__, ids):
            if not commit.seq:
                yield commit.author
            if commit.accused is not None:
                yield commit.accused

    def merge_state(self, now: Instant, commits: Sequence[WireCommit], *, source: AgentId) -> Changes:
        """Merge commits from `source` into the replica.  A peer that sent an invalid commit loses reputation."""
        start = self._phases.now()
        out, bad = self._replica.merge(
            now, commits, source=source, may_open=partial(self._validator.may_open, now.monotonic, source)
        )
        self._phases.merge(self._phases.now() - start)
        for bringer, error in bad:
            if self._config.discovery is not None and error.reason in ("stranger", "proof"):
                # A commit can arrive before the peer record of its author, or of the member that it accuses.
                self._validator.rejected[f"commit-{error.reason}"] += 1
            else:
                self._validator.charge_commit(now, bringer, error.reason)
        return out

    def check_convergence(self) -> list[Event]:
        """Returns an event if this node now has the same commits as all peers of its last gossip round.

        There is no event if that was already so at the last call.
        """
        start = self._phases.now()
        root = self._replica.log.root()
        quiescent = bool(self.last_round) and all(self._peer_roots.get(peer) == root for peer in self.last_round)
        became = quiescent and not self._quiescent
        self._quiescent = quiescent
        self._phases.convergence(self._phases.now() - start)
        return [Event("converged", {"round": self.rounds, "root": root.hex()})] if became else []

    def pull(self, peer: AgentId, wants: Sequence[bytes]) -> Send:
        """Command the commits that `peer` has and this node lacks, and those in `wants`.

        The peer does not send a pull back.
        """
        return self._pull(peer, next(self._rows()), forks=list(wants)[:WANTS_MAX], answer=True)

    def _rows(self) -> Iterator[Row]:
        table = self._replica.heads
        return table.rows(entries_max=self._entries_max, start=table.start_at(self._random.random()))

    def _pull(self, peer: AgentId, row: Row, *, forks: list[bytes], answer: bool) -> Send:
        outbox, (heads, low, high) = self._outbox, row
        wants = [*forks, *self._replica.pending.roots(WANTS_MAX - len(forks))]
        root = self._replica.log.root()
        return outbox.send(peer, Pull(outbox.session, outbox.next(peer), root, heads, low, high, wants, answer))
