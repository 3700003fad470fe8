"""Lets a client wait until this node has caught up with its peers, or until they have its writes.

This is as much of the specification's `check_convergence` as one node can know (docs/specification 33).  Each wait is
for what there was when it began, so it also ends while clients write on.

    catch up     ask(nonce) ---------> the peer's frontier.  The peer counts when this node has accepted all of it
    hand over    push(NO_ROOT) ------> a pull, with the peer's heads.  The peer counts when this process has shown the
                                       last commit of this node, whose past has all its earlier ones
                 ask(nonce) ---------> a frame with the session of the peer's present process

Gossip moves the commits; these frames only find out how far it has come.  A peer sends frontiers, heads and roots only
when their commits are on its disk.  The nonce shows that an answer is newer than the wait.  Heads need no nonce,
because a process never loses a commit.  But the next process may have an older disk, or an empty one.

A wait is for all peers that have not been silent for the peer timeout, and at least one of them must *confirm* it.  So
a node that is cut off waits until it is back.  A node that knows of no other member waits for one peer timeout, because
members may still dial it, as after it has lost its disk.  Then the wait is refused.

Only a *settled* peer confirms.  A peer that has just started may not know all members yet, and a peer that is leaving
takes its copy away.  A hand-over is confirmed by an answer that comes after the commit was shown.  If that peer leaves
later, it hands the commit on.  So the last copy never leaves the mesh, not even if all nodes leave at once.  A node
that leaves needs only this one peer, and waits just briefly for the others.

To a node that was paused or cut off, all peers look silent, and the first to answer may be as stale as the node itself.
So after such an absence, the silence of each peer counts only from the node's return.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field

from knhk_mesh.discovery.exchange import Discovery
from knhk_mesh.effects import Changes, Instant, Reply, Send
from knhk_mesh.errors import NoPeers
from knhk_mesh.formats.commits import ID_BYTES, Commit
from knhk_mesh.formats.frames import HEAD_BYTES, PROBE_BYTES, Ask, Frontier, Push, chain_tag
from knhk_mesh.gossip.outbox import Outbox
from knhk_mesh.identity import AgentId
from knhk_mesh.ledger.replica import Replica
from knhk_mesh.peer_registry.registry import PeerRegistry
from knhk_mesh.requests import Converged, HandOver, Refusal, Wait

NO_ROOT = bytes(ID_BYTES)
"""No set of commits has this root, so a peer answers its push even if both nodes have the same commits."""
_NONCES = 1 << 8 * PROBE_BYTES
ALONE = Refusal("this node has no peer: none has dialled it, or all have left", NoPeers)


@dataclass
class _Wait:
    """A wait, with the peers' answers to the question `number` or a later one.

    A wait to hand over has the `commit` that the peers must have, unless this node has never written.
    """

    command: Wait
    since: int
    number: int
    commit: Commit | None
    answers: dict[AgentId, Frontier] = field(default_factory=dict)
    confirming: set[AgentId] = field(default_factory=set)

    @property
    def is_to_leave(self) -> bool:
        return isinstance(self.command, HandOver) and self.command.to_leave


class Convergence:
    """The waits of one node, by the numbers of their requests.  Times are monotonic ns."""

    def __init__(
        self,
        replica: Replica,
        registry: PeerRegistry,
        outbox: Outbox,
        discovery: Discovery | None,
        *,
        peer_timeout_ns: int,
    ) -> None:
        self._peer_timeout_ns = peer_timeout_ns
        self.settling_ns = peer_timeout_ns // 3
        """Within this time, running members dial a node that has started, and answer it."""
        self._away_after = -1  # if no frame comes until then, this node counts as absent
        self._returned = 0
        self._replica = replica
        self._registry = registry
        self._outbox = outbox
        self._discovery = discovery
        self._waits: dict[int, _Wait] = {}
        self._questions = 0
        self._sessions: dict[AgentId, int] = {}
        self._newest_shown: dict[AgentId, Commit] = {}  # peer -> the newest commit of this node that the peer has

    def __len__(self) -> int:
        return len(self._waits)

    def heard(self, now: int, peer: AgentId, session: int) -> None:
        """Call this first for each valid frame."""
        if self._sessions.get(peer) != session:
            self._sessions[peer] = session
            self._newest_shown.pop(peer, None)
            for wait in self._waits.values():
                wait.answers.pop(peer, None)
                wait.confirming.discard(peer)
        if now > self._away_after:
            self._returned = now
        self._away_after = now + self.settling_ns

    def forget_peer(self, peer: AgentId) -> None:
        self._sessions.pop(peer, None)
        self._newest_shown.pop(peer, None)

    def begin(self, now: Instant, request: int, command: Wait) -> Changes:
        """Begin a wait for all that the peers have now, or until they have this node's commits."""
        out: Changes = []
        commit = None
        if isinstance(command, HandOver):
            if self._needs_new_commit(command):
                _, out = self._replica.write(now)  # a commit without operations, whose past has all the others
            commit = self._replica.last_own
            if commit is None and command.to_leave:  # the node has no data at all
                return [Reply(request, Converged())]
        self._waits[request] = _Wait(command, now.monotonic, self._questions, commit)
        self._questions += 1
        # With other waits, the next round asks for all of them.  Otherwise many clients would multiply the frames.
        return [*out, *self._ask(now.monotonic)] if len(self._waits) == 1 else out

    def _needs_new_commit(self, command: HandOver) -> bool:
        """Whether this node has a commit to hand over that is not in the past of its last one."""
        own = self._replica.last_own
        if command.to_leave:
            return any(own is None or head != own.id for head in self._replica.log.frontier)
        return not self._replica.last_own_follows_all

    def abandon(self, request: int) -> None:
        """Forget the wait of a client that has given up."""
        self._waits.pop(request, None)

    def abandon_all(self) -> list[int]:
        """Forget all waits, and return the numbers of their requests."""
        requests = list(self._waits)
        self._waits.clear()
        return requests

    def round(self, now: int) -> Changes:
        """Ask again, because frames may be lost and peers may have received more.  Call it in each gossip round."""
        return [*self.settle(now), *self._ask(now)]

    def _ask(self, now: int) -> list[Send]:
        return [*self._ask_for_heads(now), *self._ask_for_frontiers(now)]

    def settle(self, now: int) -> list[Reply]:
        """The answers to the waits that are over."""
        peers = self._peers(now)
        knows_all_members = self._knows_all_members(now, peers)
        replies: list[Reply] = []
        for request, wait in self._waits.items():
            done, waited_ns = self._done(wait), now - wait.since
            has_all = knows_all_members and self._are_enough(done, peers)
            if done & wait.confirming and (has_all or (wait.is_to_leave and waited_ns >= self.settling_ns)):
                replies.append(Reply(request, Converged(self._members_except(done), self._silent_seeds())))
            elif waited_ns >= self._peer_timeout_ns and not self.expects_peers:
                replies.append(Reply(request, ALONE))
        for reply in replies:
            self.abandon(reply.request)
        return replies

    def _done(self, wait: _Wait) -> set[AgentId]:
        """The members that have answered, and have the wait's commit, or whose frontier this node has accepted."""
        answers = {peer: answer for peer, answer in wait.answers.items() if self._registry.admits(peer)}
        if isinstance(wait.command, HandOver):
            return {peer for peer in answers if self._has(peer, wait.commit)}
        accepted = self._replica.log.accepted
        return {peer for peer, answer in answers.items() if all(one in accepted for one in answer.ids)}

    def _knows_all_members(self, now: int, peers: list[AgentId]) -> bool:
        """A new node knows only its seeds at first, and must not take them for the whole mesh."""
        if self._discovery is None:
            return True
        waits_for_seeds = not self._trusts_silence(now) and not self._discovery.has_met_all()
        return not waits_for_seeds and self._discovery.knows_members_of(peers)

    def _are_enough(self, done: set[AgentId], peers: list[AgentId]) -> bool:
        return done.issuperset(peers)

    def _members_except(self, done: set[AgentId]) -> tuple[AgentId, ...]:
        members = {peer.agent_id for peer in self._registry.get_all_peers()}
        if self._discovery is not None:
            members = {member for member in members if not self._discovery.has_left(member)}
        return tuple(sorted(members - done))

    def _silent_seeds(self) -> tuple[str, ...]:
        return () if self._discovery is None else self._discovery.unknown_seeds()

    @property
    def expects_peers(self) -> bool:
        """Whether this node has seeds, or knows of a member that has not left."""
        if self._registry.peer_count() > 0:
            return True
        return self._discovery is not None and (self._discovery.has_seeds or self._discovery.looks_for_peers)

    def _trusts_silence(self, now: int) -> bool:
        """Whether this node has heard peers for so long that a silent one is away, and not the node itself."""
        return now <= self._away_after and now - self._returned >= self._peer_timeout_ns

    def _peers(self, now: int) -> list[AgentId]:
        counts = self._registry.is_selectable if self._trusts_silence(now) else self._registry.admits
        return [peer.agent_id for peer in self._registry.get_all_peers() if counts(peer.agent_id)]

    # Questions

    def _ask_for_frontiers(self, now: int) -> list[Send]:
        outbox = self._outbox
        # The session is random, so an answer to an earlier process of this node has another nonce.
        nonce = ((outbox.session + self._questions - 1) % _NONCES).to_bytes(PROBE_BYTES, "big")
        waits = self._waits.values()
        silent = [peer for peer in self._peers(now) if any(peer not in wait.confirming for wait in waits)]
        return [outbox.send(peer, Ask(outbox.session, outbox.next(peer), nonce)) for peer in silent]

    def takes(self, peer: AgentId, frame: Frontier) -> bool:
        """Store the frontier if it answers a question of these waits.  False if it does not."""
        number = (int.from_bytes(frame.nonce, "big") - self._outbox.session) % _NONCES
        if number >= self._questions:
            return False
        for wait in self._waits.values():
            if wait.number <= number:
                wait.answers.setdefault(peer, frame)
                if frame.is_settled and self._has(peer, wait.commit):
                    wait.confirming.add(peer)
        return True

    # Handing over

    def _ask_for_heads(self, now: int) -> list[Send]:
        if all(wait.commit is None for wait in self._waits.values()):
            return []
        outbox = self._outbox
        lacking = self.lacking(self._peers(now))
        return [outbox.send(peer, Push(outbox.session, outbox.next(peer), NO_ROOT)) for peer in lacking]

    def shown(self, peer: AgentId, root: bytes, heads: bytes = b"") -> None:
        """Learn from a push or a pull which commits of this node the peer has."""
        own, log = self._replica.last_own, self._replica.log
        if own is None or self._newest_shown.get(peer) is own:
            return
        if root == log.root():
            self._newest_shown[peer] = own
            return
        start = heads.find(chain_tag(own.author, own.incarnation)) if heads else -1
        head = heads[start + HEAD_BYTES - ID_BYTES : start + HEAD_BYTES] if start >= 0 else b""
        if head in log.accepted:
            self._newest_shown[peer] = log.held[head]

    def lacking(self, peers: Iterable[AgentId]) -> list[AgentId]:
        """Those of `peers` that have not shown the last commit of this node."""
        return [peer for peer in peers if not self._has(peer, self._replica.last_own)]

    @property
    def has_only_copy(self) -> bool:
        """Whether this process has written, and knows of other members, but none has shown its last commit.

        What the peers had shown to an earlier process is not stored, so its commits do not count.
        """
        own = self._replica.last_own
        if own is None or own.incarnation != self._replica.chain:
            return False
        return self.expects_peers and not any(self._has(peer, own) for peer in self._newest_shown)

    def _has(self, peer: AgentId, commit: Commit | None) -> bool:
        """Whether the peer has shown this commit of this node, or there is no commit to show."""
        if commit is None:
            return True
        # Each commit of this node has its earlier ones in its past, and so a greater clock.
        newest = self._newest_shown.get(peer)
        return newest is not None and newest.clock >= commit.clock
