"""The tools that all strategies of Byzantine nodes share.

They are the node, its key, and functions that make invalid or conflicting messages.
"""

from __future__ import annotations

from collections.abc import Sequence

from knhk_mesh.effects import Effect, Event, Instant, RandomSource, Send
from knhk_mesh.errors import BadFrame
from knhk_mesh.formats.commits import (
    INCARNATION_BYTES,
    NO_COMMIT,
    Commit,
    Operation,
    Proof,
    WireCommit,
    commit_id,
    make_commit,
)
from knhk_mesh.formats.frames import FREE_FRAMES, Delta, Frame, decode_frame
from knhk_mesh.identity import SEED_BYTES, AgentId, Signer
from knhk_mesh.ledger.replica import committed
from knhk_mesh.node import Node

LIARS = "liars"
"""The gset that Byzantine nodes write to.  No client writes to it."""
REGISTERS_MAX = 4
CHOICES_MAX = 300
"""After so many random choices of peers, a strategy stays with its victims.  Some harm needs a long attack."""


class Attacker:
    """The tools of one strategy on one Byzantine node.

    `lies` grows each time the strategy acts.  Some strategies count every frame that they send, change or hold back,
    others count once a round.
    """

    def __init__(self, node: Node, signer: Signer, *, random: RandomSource) -> None:
        self.node = node
        self.signer = signer
        self.random = random
        self.network = node.replica.network
        self.lies = 0
        self.told: list[Event] = []
        self._written = 0
        self._choices = 0

    @property
    def peers(self) -> list[AgentId]:
        """The peers that the node knows now."""
        return [peer.agent_id for peer in self.node.registry.get_all_peers()]

    def some(self, count: int) -> list[AgentId]:
        """`count` different peers, chosen at random until CHOICES_MAX.  All peers if there are fewer."""
        self._choices += 1
        if self._choices > CHOICES_MAX:
            return self.peers[:count]
        left = list(self.peers)
        return [left.pop(int(self.random.random() * len(left))) for _ in range(min(count, len(left)))]

    def halves(self) -> tuple[list[AgentId], list[AgentId]]:
        """All peers, split at random into two halves."""
        mixed = self.some(len(self.peers))
        return mixed[: len(mixed) // 2], mixed[len(mixed) // 2 :]

    def frame(self, peer: AgentId, kind: type, *fields: object) -> Send:
        """A frame of type `kind` to `peer`, with the node's session and its next sequence number.

        FREE_FRAMES are numbered separately from other frames, as on the node itself.  With a number of the wrong
        sequence, the peer would reject the node's next frames as replays.
        """
        outbox, free = self.node.outbox, kind in FREE_FRAMES
        made: Frame = kind(outbox.session, outbox.next(peer, free=free), *fields)
        return outbox.send(peer, made, free=free)

    def decoded(self, frame: bytes) -> Frame | None:
        """Return what `frame` says, or None if it is malformed."""
        try:
            return decode_frame(frame, bytes_max=self.node.config.frame_bytes_max)
        except BadFrame:
            return None

    def deltas(self, peers: Sequence[AgentId], wires: Sequence[WireCommit]) -> list[Effect]:
        """Frames that send each commit to each peer.  Each frame has one commit, so no frame is too large."""
        return [self.frame(peer, Delta, [wire]) for peer in peers for wire in wires]

    def together(self, peers: Sequence[AgentId], wires: Sequence[WireCommit], kind: type = Delta) -> list[Effect]:
        """Deltas or proposals that send the commits to each peer.  Each frame has as many commits as fit."""
        limit = self.node.config.frame_bytes_max - 512
        batches: list[list[WireCommit]] = [[]]
        size = 0
        for wire in wires:
            if size + wire.size > limit:
                batches.append([])
                size = 0
            batches[-1].append(wire)
            size += wire.size
        return [self.frame(peer, kind, batch) for peer in peers for batch in batches]

    def noise(self, size: int) -> bytes:
        """`size` random bytes."""
        return self.random.getrandbits(8 * size).to_bytes(size, "big")

    def stranger(self) -> Signer:
        """A new key, which is no member's."""
        return Signer(self.noise(SEED_BYTES))

    def write(self) -> Operation:
        """An operation that adds a new element to the set `LIARS`.  No other node adds this element."""
        self._written += 1
        return Operation(LIARS, "gset", "add", f"{self.node.agent_id.hex()[:8]}/{self._written}")

    def register_writes(self) -> list[Operation]:
        """Operations that write a new value to each of the first few registers that the node has seen."""
        names = [name for type, name in self.node.replica.state.data if type == "lwwregister"]
        return [Operation(name, "lwwregister", "write", self.write().value) for name in names[:REGISTERS_MAX]]

    def tell(self, *commits: Commit) -> None:
        """Report signed commits to the harness, because correct nodes may accept them."""
        self.told.extend(committed(commit) for commit in commits)

    def tell_flawed(self, wire: WireCommit, flaw: str, *, forged: bool = False) -> None:
        """Report a commit that no correct node may accept.  No valid commit with the same header may ever be sent.

        `flaw` completes "a commit with ...".  A commit is `forged` if its author has not signed it as it is.
        """
        data = {"id": commit_id(wire.header).hex(), "author": wire.header[48:80].hex(), "flaw": flaw, "forged": forged}
        self.told.append(Event("flawed", data))


class Chain:
    """A second chain of commits under the node's key, beside the chain that the node itself writes.

    The chain has its own incarnation, as if the node had lost its disk.
    """

    def __init__(self, attacker: Attacker) -> None:
        self._attacker = attacker
        self._incarnation = attacker.random.getrandbits(8 * INCARNATION_BYTES).to_bytes(INCARNATION_BYTES, "big")
        self._tip: Commit | None = None

    def next(
        self,
        now: Instant,
        *,
        deps: Sequence[bytes] | None = None,
        beside: Sequence[Commit] = (),
        clock_ahead: int = 1,
        proof: Proof | None = None,
        also: Sequence[Operation] = (),
        time: tuple[int, ...] = (),
    ) -> Commit:
        """A commit for the next slot of the chain.  It is valid unless an argument makes it invalid.

        `deps` defaults to some of the newest accepted commits.  `beside` are more dependencies, which the node need not
        have accepted.  The commit's clock is `clock_ahead` above the greatest clock among its dependencies.  `also`
        are further operations, and `time` is that of their writes to registers.  Call `advance` to extend the chain
        with the commit.
        """
        attacker, tip = self._attacker, self._tip
        log = attacker.node.replica.log
        if deps is None:
            deps = [one for one in list(log.frontier)[:8] if tip is None or one != tip.id]
        known = [log.held[one].clock for one in deps if one in log.held] + [one.clock for one in beside]
        floor = max([log.clock_of([]), *known, *([tip.clock] if tip else [])])
        deps = [*deps, *(one.id for one in beside)]
        return make_commit(
            attacker.signer,
            network=attacker.network,
            incarnation=self._incarnation,
            seq=tip.seq + 1 if tip else 0,
            prev=tip.id if tip else NO_COMMIT,
            deps=[one for one in deps if tip is None or one != tip.id],
            clock=max(0, floor + clock_ahead),
            operations=[attacker.write(), *also],
            proof=proof,
            time=time,
        )

    def advance(self, commit: Commit) -> None:
        """Make `commit` the newest commit of the chain, so that `next` continues after it."""
        self._tip = commit

    def extend(self, now: Instant) -> Commit:
        """Add a valid commit to the chain.  It depends on no other chain, so a peer needs nothing else to accept it."""
        commit = self.next(now, deps=[])
        self.advance(commit)
        return commit


class Strategy:
    """What a Byzantine node does differently from a correct one.

    This base class changes nothing.  Each strategy is a subclass that overrides some methods.
    """

    def __init__(self, attacker: Attacker) -> None:
        self.attacker = attacker

    def begins(self) -> None:
        """Called when a fault puts the strategy in force, each time anew."""

    def hears(self, now: Instant, peer: AgentId, frame: bytes) -> tuple[bool, list[Effect]]:
        """Called for a received frame.

        Returns whether the node may process the frame, and frames to send in addition.
        """
        return True, []

    def sends(self, now: Instant, effect: Send) -> list[Effect]:
        """Called for a frame that the node sends.  Returns the frames to send instead."""
        return [effect]

    def round(self, now: Instant) -> list[Effect]:
        """Called in each gossip round.  Returns frames to send in addition."""
        return []
