"""Frames that each break one rule.

A refused frame leaves no trace in a history.  So a flawed frame asks for an answer, which this node reports, or has a
commit that no other frame has.
"""

from __future__ import annotations

from collections import defaultdict

from faults.byzantine.attacker import Attacker, Chain
from faults.byzantine.flaws.volley import Volleys, share_of
from knhk_mesh.effects import Effect, Event, Instant, Send
from knhk_mesh.formats.commits import ID_BYTES, INCARNATION_BYTES, WireCommit
from knhk_mesh.formats.frames import HEAD_BYTES, PROBE_BYTES, Ask, Delta, Echo, Frontier, Probe, Propose, Pull, Push
from knhk_mesh.identity import AgentId
from knhk_mesh.quorum.ballots import ASKED_A_PEER_MAX

FLAWS_A_PEER = 5
"""Each is sent twice.  After ten malformed frames, a peer listens to one more frame."""
REPLAYS = 3
CROWD_MAX = 3000
"""So many empty commits fit into the smallest frame."""


class BadFrames(Volleys):
    """Sends each peer repeated frames, then malformed ones, and then more proposals than it may remember."""

    def __init__(self, attacker: Attacker) -> None:
        super().__init__(attacker)
        self._malformed: dict[bytes, str] = {}  # the flaw of the request with this nonce
        self._repeated: dict[bytes, defaultdict[int, set[int]]] = {}  # nonce -> peer's session -> numbers of answers

    def volley(self, now: Instant) -> list[Effect]:
        self._malformed.clear()
        self._repeated.clear()
        flaws = [self._noise, self._cut_off, self._oversized, self._odd_heads, self._odd_ask, self._odd_probe]
        flaws.append(self._odd_incarnation)
        frames: list[Effect] = []
        for place, peer in enumerate(self.attacker.peers):
            frames += self._replays(peer)
            frames += [flaw(now, peer) for flaw in share_of(flaws, place, FLAWS_A_PEER) * 2]
            frames.append(self._crowd(peer))
        return frames

    def hears(self, now: Instant, peer: AgentId, frame: bytes) -> tuple[bool, list[Effect]]:
        """Report each answer to a malformed request, and each second answer to a repeated one."""
        # An answer with a nonce of a wrong length cannot be decoded, so its bytes are searched.
        for nonce, flaw in self._malformed.items():
            if nonce in frame:
                self._tell_answer(peer, flaw)
        answer = self.attacker.decoded(frame)
        if isinstance(answer, Echo | Frontier) and answer.nonce in self._repeated:
            # The network may double an answer, and a peer that has restarted may answer again.
            numbers = self._repeated[answer.nonce][answer.session]
            numbers.add(answer.sequence)
            if len(numbers) > 1:
                self._tell_answer(peer, "a sequence number that it had seen before")
        return True, []

    def _tell_answer(self, peer: AgentId, flaw: str) -> None:
        self.attacker.told.append(Event("answered", {"agent": peer.hex(), "flaw": flaw}))

    def _replays(self, peer: AgentId) -> list[Send]:
        """Two probes and two asks, which come again: one as the newest frame of its kind, and one as an older frame."""
        attacker = self.attacker
        incarnation = attacker.node.replica.incarnation
        nonces = [attacker.noise(PROBE_BYTES) for _ in range(4)]
        self._repeated.update({nonce: defaultdict(set) for nonce in nonces})
        probes = [attacker.frame(peer, Probe, nonce, incarnation) for nonce in nonces[:2]]
        asks = [attacker.frame(peer, Ask, nonce) for nonce in nonces[2:]]
        return [*probes, *asks] * REPLAYS

    def _nonce(self, length: int, flaw: str) -> bytes:
        nonce = self.attacker.noise(length)
        self._malformed[nonce] = flaw
        return nonce

    def _noise(self, now: Instant, peer: AgentId) -> Send:
        return Send(peer, self.attacker.noise(ID_BYTES))

    def _cut_off(self, now: Instant, peer: AgentId) -> Send:
        return Send(peer, self.attacker.frame(peer, Push, bytes(ID_BYTES)).frame[:-1])

    def _oversized(self, now: Instant, peer: AgentId) -> Send:
        attacker = self.attacker
        wire = Chain(attacker).next(now, deps=[]).wire
        attacker.tell_flawed(wire, "a frame around it that is too large")
        copies = attacker.node.config.frame_bytes_max // len(wire.header + wire.signature) + 1
        return attacker.frame(peer, Delta, [wire] * copies)

    def _odd_heads(self, now: Instant, peer: AgentId) -> Send:
        heads = self.attacker.noise(HEAD_BYTES + 1)
        return self.attacker.frame(peer, Pull, bytes(ID_BYTES), heads, b"", b"", [], False)

    def _odd_ask(self, now: Instant, peer: AgentId) -> Send:
        return self.attacker.frame(peer, Ask, self._nonce(PROBE_BYTES + 1, "a nonce that is too long"))

    def _odd_probe(self, now: Instant, peer: AgentId) -> Send:
        nonce = self._nonce(PROBE_BYTES + 1, "a nonce that is too long")
        return self.attacker.frame(peer, Probe, nonce, self.attacker.node.replica.incarnation)

    def _odd_incarnation(self, now: Instant, peer: AgentId) -> Send:
        nonce = self._nonce(PROBE_BYTES, "an incarnation that is too long")
        return self.attacker.frame(peer, Probe, nonce, bytes(INCARNATION_BYTES + 1))

    def _crowd(self, peer: AgentId) -> Send:
        """A proposal of more commits than the peer may remember of all its peers.  None of them can ever get a vote."""
        count = min(CROWD_MAX, ASKED_A_PEER_MAX * (len(self.attacker.peers) + 1) + 1)
        wires = [WireCommit(number.to_bytes(2, "big"), b"", b"", b"") for number in range(count)]
        return self.attacker.frame(peer, Propose, wires)
