"""Strategies that send false or conflicting commits.

equivocate     signs two commits for one slot (place in its chain), and sends each to half of the peers. The peers find
               the fork when they compare heads, and then exclude this node.
forge          sends commits under another node's name, and other nodes' commits with changed dependencies or
               operations. Their signatures or hashes do not match.
bad-signature  sends own commits with one wrong bit in the signature.
clocks         sends commits whose clock is not above their past's, is too far ahead, or is as far ahead as allowed.
slander        accuses correct nodes with false proofs, and sends valid proofs against keys that are no member's.
vouch          makes commits of a proven Byzantine node acceptable: adds a commit that depends on them and does not
               depend on the proof.
"""

from __future__ import annotations

from typing import Any

import msgspec

from faults.byzantine.attacker import Attacker, Chain, Strategy
from knhk_mesh.effects import Effect, Instant, Send
from knhk_mesh.errors import BadCommit, BadFrame
from knhk_mesh.formats.commits import (
    NO_COMMIT,
    Commit,
    Proof,
    WireCommit,
    commit_id,
    make_commit,
    make_proof,
    open_commit,
)
from knhk_mesh.formats.frames import Delta, Propose, decode_frame
from knhk_mesh.identity import AgentId
from knhk_mesh.ledger.log import CLOCK_ALLOWANCE_MS

LENT_MAX = 64


def _altered(wire: WireCommit, *, signature: bytes | None = None, header: bytes | None = None) -> WireCommit:
    return msgspec.structs.replace(wire, signature=signature or wire.signature, header=header or wire.header)


class Equivocate(Strategy):
    """In each round, signs two commits for one slot (place in its chain)."""

    def __init__(self, attacker: Attacker) -> None:
        super().__init__(attacker)
        self._chain = Chain(attacker)

    def round(self, now: Instant) -> list[Effect]:
        """Send each of the two commits to half of the peers.  One of them, chosen at random, continues the chain."""
        one, other = self._chain.next(now), self._chain.next(now)
        self.attacker.tell(one, other)
        self.attacker.lies += 1
        self._chain.advance(one if self.attacker.random.random() < 0.5 else other)
        left, right = self.attacker.halves()
        return [*self.attacker.deltas(left, [one.wire]), *self.attacker.deltas(right, [other.wire])]


class Forge(Strategy):
    """Sends commits under other nodes' names.  Their signatures or hashes do not match."""

    def sends(self, now: Instant, effect: Send) -> list[Effect]:
        """Remove the dependencies from other nodes' commits before they are sent.  Their hashes are then wrong."""
        attacker = self.attacker
        try:
            message = decode_frame(effect.frame, bytes_max=attacker.node.config.frame_bytes_max)
        except BadFrame:
            return [effect]
        if not isinstance(message, Delta):
            return [effect]
        attacker.lies += 1
        own = attacker.signer.agent_id
        altered = [
            wire if wire.header[48:80] == own else msgspec.structs.replace(wire, deps=b"") for wire in message.commits
        ]
        return [attacker.frame(effect.peer, Delta, altered)]

    def round(self, now: Instant) -> list[Effect]:
        """Send a commit in a peer's name with this node's signature, and a changed copy of the peer's newest one."""
        attacker = self.attacker
        wire = Chain(attacker).next(now).wire
        victim = attacker.some(1)[0]
        header = wire.header[:48] + victim + wire.header[80:]
        forged = [_altered(wire, header=header, signature=attacker.signer.sign(header))]
        attacker.tell_flawed(forged[0], "the signature of its sender", forged=True)
        theirs = [one for one in attacker.node.replica.log.heads.values() if one.author == victim]
        if theirs:
            real = theirs[-1].wire
            altered = {"deps": b""} if attacker.random.random() < 0.5 else {"body": wire.body}
            forged.append(msgspec.structs.replace(real, **altered))
        attacker.lies += 1
        return attacker.deltas(attacker.some(2), forged)


class BadSignature(Strategy):
    """Sends own commits with an invalid signature."""

    def round(self, now: Instant) -> list[Effect]:
        """Send a new commit to two peers, with one wrong bit in its signature."""
        wire = Chain(self.attacker).next(now).wire
        bad = bytes([wire.signature[0] ^ 1]) + wire.signature[1:]
        self.attacker.tell_flawed(wire, "a wrong bit in its signature", forged=True)
        self.attacker.lies += 1
        return self.attacker.deltas(self.attacker.some(2), [_altered(wire, signature=bad)])


class Clocks(Strategy):
    """Sends commits with a clock that is too low, too high, or as high as allowed.

    They also write to the clients' registers, with extreme times.  A later write must still replace their values.
    """

    TIMES = ((2**53,) * 4, (2**53,), (0,), ())
    """The greatest time that a commit may have, the greatest single clock, the least one, and no time."""

    def __init__(self, attacker: Attacker) -> None:
        super().__init__(attacker)
        self._chain = Chain(attacker)

    def round(self, now: Instant) -> list[Effect]:
        """Send two peers a commit whose clock is too low, too high, or as high as allowed, chosen at random."""
        attacker = self.attacker
        most = CLOCK_ALLOWANCE_MS << 16
        ahead = (-1, most + 1, most)[int(attacker.random.random() * 3)]
        writes = attacker.register_writes()
        time = self.TIMES[int(attacker.random.random() * len(self.TIMES))] if writes else ()
        commit = self._chain.next(now, clock_ahead=ahead, also=writes, time=time)
        if ahead == most:
            attacker.tell(commit)
            self._chain.advance(commit)
        else:
            attacker.tell_flawed(commit.wire, "a clock outside the allowance after its past")
        attacker.lies += 1
        return attacker.deltas(attacker.some(2), [commit.wire])


class Slander(Strategy):
    """Accuses correct nodes of a fork with false proofs, and sends valid proofs against keys that are no member's."""

    def round(self, now: Instant) -> list[Effect]:
        """Send two peers a commit that accuses another node of a fork.

        The proof has one real header of that node, and a made-up one or that of another slot.  Half of the time, the
        commit accuses an unknown key with a valid proof instead.
        """
        attacker = self.attacker
        if attacker.random.random() < 0.5:
            return self._nobody(now)
        held = attacker.node.replica.log.held
        theirs = [one for one in list(held.values())[-50:] if one.author in attacker.peers]
        if not theirs:
            return []
        victim = theirs[int(attacker.random.random() * len(theirs))]
        real = victim.wire
        made_up = real.header[:-8] + attacker.random.getrandbits(64).to_bytes(8, "big")
        second = (made_up, attacker.signer.sign(made_up))
        others = [one.wire for one in theirs if one.author == victim.author and one.seq != victim.seq]
        if others and attacker.random.random() < 0.5:
            second = (others[0].header, others[0].signature)
        pair = sorted([(real.header, real.signature), second], key=lambda one: commit_id(one[0]))
        proof = Proof(*pair[0], *pair[1])
        attacker.lies += 1
        peers = attacker.some(2)
        accusing = Chain(attacker).next(now, proof=proof).wire
        attacker.tell_flawed(accusing, "a false proof")
        return attacker.deltas(peers, [accusing])

    def _nobody(self, now: Instant) -> list[Effect]:
        """Send a valid proof that a new random key has forked.

        Correct nodes refuse it, because the key is no member's.
        """
        attacker = self.attacker
        key = attacker.stranger()
        fields: dict[str, Any] = {"network": attacker.network, "incarnation": bytes(16), "seq": 0, "prev": NO_COMMIT}
        one, other = (make_commit(key, deps=[], clock=clock, **fields) for clock in (1, 2))
        accusing = Chain(attacker).next(now, proof=make_proof(one, other))
        attacker.tell(accusing)
        attacker.lies += 1
        return attacker.deltas(attacker.some(2), [accusing.wire])


class Vouch(Strategy):
    """Makes correct nodes accept commits of another node that is already proven Byzantine."""

    def __init__(self, attacker: Attacker) -> None:
        super().__init__(attacker)
        self._chain = Chain(attacker)
        self._lent: dict[bytes, Commit] = {}  # commits of other nodes that no commit of this node depends on yet

    def hears(self, now: Instant, peer: AgentId, frame: bytes) -> tuple[bool, list[Effect]]:
        """Keep copies of the commits that `peer` itself has written, because `round` may send them later.

        The wrapped node does not have them all: it rejects the frames of a peer that is proven Byzantine.
        """
        attacker = self.attacker
        try:
            message = decode_frame(frame, bytes_max=attacker.node.config.frame_bytes_max)
        except BadFrame:
            return True, []
        if isinstance(message, Delta | Propose):
            for wire in message.commits[:8]:
                try:
                    commit = open_commit(attacker.network, wire)
                except BadCommit:
                    continue
                if commit.author == peer and len(self._lent) < LENT_MAX and self._may_lend(commit):
                    self._lent[commit.id] = commit
        return True, []

    def _may_lend(self, commit: Commit) -> bool:
        """Whether a commit that depends on this one would be valid.

        The past of `commit` must be known, and must contain no proof against any node.
        """
        log = self.attacker.node.replica.log
        return not log.missing_past(commit) and not log.accused_before(commit)

    def round(self, now: Instant) -> list[Effect]:
        """Send the kept commits of proven Byzantine nodes, each with an own commit that depends on it.

        The own commit does not depend on the proof, so it is valid.
        """
        attacker = self.attacker
        proven = attacker.node.replica.log.proofs
        found: list[Effect] = []
        for commit in [one for one in self._lent.values() if one.author in proven]:
            del self._lent[commit.id]
            vouching = self._chain.next(now, deps=[], beside=[commit])
            self._chain.advance(vouching)
            attacker.tell(vouching)
            attacker.lies += 1
            found += attacker.deltas(attacker.some(len(attacker.peers)), [commit.wire, vouching.wire])
        return found + self._against_the_rule(now)

    def _against_the_rule(self, now: Instant) -> list[Effect]:
        """Send an invalid commit: it depends on a node's newest commit although its past proves that node Byzantine."""
        attacker = self.attacker
        log = attacker.node.replica.log
        for liar in log.proofs:
            of_liar = [one.id for one in log.heads.values() if one.author == liar]
            if of_liar:
                deps = sorted({*list(log.frontier)[:8], of_liar[0]})
                vouching = Chain(attacker).next(now, deps=deps)
                attacker.tell(vouching)
                attacker.lies += 1
                return attacker.deltas(attacker.some(2), [vouching.wire])
        return []
