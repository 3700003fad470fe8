"""Strategies that send false frames, too many frames, or too few.

replay       repeats old frames, and sends copies of other nodes' frames as its own.
inflate      claims heads and frontiers that do not exist. Peers use such claims only to decide where to ask.
behind       votes for new commits, but answers every frontier request with an empty frontier. A quorum read would
             finish too early if it had too few answers, or answers to an older request.
withhold     drops deltas, frontiers, votes, certificates and proposals.
selective    sends only to some of the peers.
garbage      sends bytes that are no frame, and frames that are cut off or too large.
flood        sends each peer many frames a round that cause work: pushes of random roots, pulls of all commits,
             proposals that the peer already has, votes with invalid signatures, and probes.
silent       sends nothing.
lie-latency  sends echoes with guessed nonces to appear nearer, and delays half of the real echoes.
"""

from __future__ import annotations

from collections import deque

from faults.byzantine.attacker import Attacker, Strategy
from knhk_mesh.effects import Effect, Instant, Send
from knhk_mesh.formats.certificates import Vote, statement_of
from knhk_mesh.formats.commits import WireCommit
from knhk_mesh.formats.frames import (
    HEAD_BYTES,
    PROBE_BYTES,
    Certificates,
    Delta,
    Echo,
    Frontier,
    Probe,
    Propose,
    Pull,
    Push,
    Votes,
    chain_tag,
)
from knhk_mesh.identity import AgentId

KEPT = 256
REPLAYED = 16
FLOOD_A_PEER = 60
FLOOD_COMMITS = 8
GUESSES = 8
GARBAGE_BYTES = 200


class Replay(Strategy):
    """Sends its own old frames again, and copies of other nodes' messages as its own."""

    def __init__(self, attacker: Attacker) -> None:
        super().__init__(attacker)
        self._sent: deque[Send] = deque(maxlen=KEPT)
        self._heard: deque[tuple[type, list[object]]] = deque(maxlen=KEPT)

    def sends(self, now: Instant, effect: Send) -> list[Effect]:
        """Keep a copy of each sent frame."""
        self._sent.append(effect)
        return [effect]

    def hears(self, now: Instant, peer: AgentId, frame: bytes) -> tuple[bool, list[Effect]]:
        """Keep what other nodes send, without their session and sequence number.

        The copies are later sent under this node's own.
        """
        message = self.attacker.decoded(frame)
        if message is not None:
            fields = [getattr(message, name) for name in message.__struct_fields__[2:]]
            self._heard.append((type(message), fields))
        return True, []

    def round(self, now: Instant) -> list[Effect]:
        """Repeat some of this node's frames, and send some messages of other nodes as its own."""
        attacker, sent, heard = self.attacker, list(self._sent), list(self._heard)
        said: list[Effect] = [sent[int(attacker.random.random() * len(sent))] for _ in range(REPLAYED // 2) if sent]
        for _ in range(REPLAYED // 2 if heard else 0):
            kind, fields = heard[int(attacker.random.random() * len(heard))]
            said.append(attacker.frame(attacker.some(1)[0], kind, *fields))
        attacker.lies += len(said)
        return said


class Inflate(Strategy):
    """Claims to have commits that do not exist."""

    def round(self, now: Instant) -> list[Effect]:
        """Send two peers a request for commits that claims a head far ahead on each known chain."""
        attacker = self.attacker
        claims = []
        for author, incarnation in list(attacker.node.replica.log.chains)[:64]:
            claims.append(chain_tag(author, incarnation) + b"\x7f" + b"\xff" * 7 + attacker.noise(32))
        attacker.lies += 1
        heads = b"".join(claims)
        wants = [attacker.noise(32) for _ in range(16)]
        return [
            attacker.frame(peer, Pull, attacker.noise(32), heads, b"", b"", wants, False) for peer in attacker.some(2)
        ]

    def sends(self, now: Instant, effect: Send) -> list[Effect]:
        """Replace each frontier by the id of a commit that does not exist."""
        message = self.attacker.decoded(effect.frame)
        if not isinstance(message, Frontier):
            return [effect]
        self.attacker.lies += 1
        return [self.attacker.frame(effect.peer, Frontier, message.nonce, [self.attacker.noise(32)], message.standing)]


class Behind(Strategy):
    """Claims to have accepted no commits: answers each frontier request with an empty frontier."""

    def sends(self, now: Instant, effect: Send) -> list[Effect]:
        """Replace each frontier by an empty one."""
        message = self.attacker.decoded(effect.frame)
        if not isinstance(message, Frontier):
            return [effect]
        self.attacker.lies += 1
        return [self.attacker.frame(effect.peer, Frontier, message.nonce, [], message.standing)]


class Withhold(Strategy):
    """Drops the frames that other nodes wait for."""

    def sends(self, now: Instant, effect: Send) -> list[Effect]:
        """Drop deltas, frontiers, votes, certificates and proposals."""
        if isinstance(self.attacker.decoded(effect.frame), Delta | Frontier | Votes | Certificates | Propose):
            self.attacker.lies += 1
            return []
        return [effect]


class Selective(Strategy):
    """Sends only to half of the peers."""

    def __init__(self, attacker: Attacker) -> None:
        super().__init__(attacker)
        self._friends = frozenset(attacker.halves()[0])

    def sends(self, now: Instant, effect: Send) -> list[Effect]:
        """Drop frames to the other half."""
        if effect.peer in self._friends:
            return [effect]
        self.attacker.lies += 1
        return []


class Garbage(Strategy):
    """Sends bytes that are no valid frame."""

    def round(self, now: Instant) -> list[Effect]:
        """Send random bytes, or a frame that is cut off, too large, or has one field of a wrong length."""
        attacker = self.attacker
        peer = attacker.some(1)[0]
        whole = attacker.frame(peer, Push, attacker.noise(32)).frame
        oversized = bytes(attacker.node.config.frame_bytes_max + 1)
        probe = attacker.frame(peer, Probe, attacker.noise(PROBE_BYTES), attacker.noise(5)).frame
        heads = attacker.noise(HEAD_BYTES + 1)
        pull = attacker.frame(peer, Pull, attacker.noise(32), heads, b"", b"", [], True).frame
        kinds = (attacker.noise(GARBAGE_BYTES), whole[:-5], probe, pull, oversized)
        attacker.lies += 1
        return [Send(peer, kinds[int(attacker.random.random() * len(kinds))])]


class Flood(Strategy):
    """Sends many frames that cause work for the receivers."""

    def round(self, now: Instant) -> list[Effect]:
        """Send FLOOD_A_PEER frames to each peer."""
        attacker = self.attacker
        found: list[Effect] = [self._one(peer, number) for peer in attacker.peers for number in range(FLOOD_A_PEER)]
        attacker.lies += len(found)
        return found

    def _one(self, peer: AgentId, number: int) -> Send:
        attacker = self.attacker
        match number % 5:
            case 0:
                return attacker.frame(peer, Push, attacker.noise(32))
            case 1:
                claim = attacker.noise(HEAD_BYTES)
                return attacker.frame(peer, Pull, attacker.noise(32), claim, b"", b"", [], True)
            case 2:
                return attacker.frame(peer, Propose, self._own())
            case 3:
                return attacker.frame(peer, Votes, self._votes())
            case _:
                return attacker.frame(peer, Probe, attacker.noise(PROBE_BYTES), bytes(16))

    def _own(self) -> list[WireCommit]:
        """This node's newest commits.  The peers may have voted for them already."""
        chain = self.attacker.node.replica.log.heads.values()
        return [commit.wire for commit in chain if commit.author == self.attacker.signer.agent_id][:FLOOD_COMMITS]

    def _votes(self) -> list[Vote]:
        """Votes with invalid signatures for the newest commits that the node holds.  Empty without a roster."""
        roster = self.attacker.node.config.roster
        if roster is None:
            return []
        held = [*self.attacker.node.replica.log.held.values()][: -FLOOD_COMMITS - 1 : -1]
        signature = self.attacker.noise(64)
        return [Vote(statement_of(roster.network, roster.epoch, commit), signature) for commit in held]


class Silent(Strategy):
    """Sends nothing."""

    def sends(self, now: Instant, effect: Send) -> list[Effect]:
        """Drop the frame."""
        self.attacker.lies += 1
        return []


class LieLatency(Strategy):
    """Falsifies round trips, so that the node appears nearer or farther away."""

    def __init__(self, attacker: Attacker) -> None:
        super().__init__(attacker)
        self._late: list[Send] = []

    def sends(self, now: Instant, effect: Send) -> list[Effect]:
        """Hold back half of the echoes until the next round."""
        if isinstance(self.attacker.decoded(effect.frame), Echo) and self.attacker.random.random() < 0.5:
            self.attacker.lies += 1
            self._late.append(effect)
            return []
        return [effect]

    def round(self, now: Instant) -> list[Effect]:
        """Send each peer echoes of probes that never arrived, to appear nearer.  Then send the echoes held back."""
        attacker = self.attacker
        late, self._late = self._late, []
        guesses = [
            attacker.frame(peer, Echo, attacker.noise(PROBE_BYTES), b"")
            for peer in attacker.peers
            for _ in range(GUESSES)
        ]
        attacker.lies += len(guesses)
        return [*guesses, *late]
