"""Commits that each break one rule.  Without that one check, a node would accept the commit, or fail over it."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.msgpack import encode
from msgspec.structs import replace

from faults.byzantine.attacker import LIARS, Attacker, Chain
from faults.byzantine.flaws.drafts import Draft
from faults.byzantine.flaws.volley import Volleys, flipped
from knhk_mesh.effects import Effect, Instant
from knhk_mesh.formats.commits import (
    BODY_BYTES_MAX,
    DEPENDENCIES_MAX,
    NAME_BYTES_MAX,
    NO_COMMIT,
    OPERATIONS_MAX,
    Body,
    Commit,
    Operation,
    Proof,
    WireCommit,
    commit_id,
    network_id,
)
from knhk_mesh.formats.frames import Delta, Propose
from knhk_mesh.identity import Signer
from knhk_mesh.ledger.log import CLOCK_ALLOWANCE_MS

Flawed = tuple[str, WireCommit]
"""A flaw in words, which complete "a commit with ...", and the commit."""

OTHER_NETWORK = network_id("another network")
OTHER_DOMAIN = b"knhk.other.v1".ljust(16, b"\0")
VICTIMS_MAX = 2
ORDER_TRIES = 64
ELEMENT_BYTES_MAX = 1024
ACTIONS = {
    "ewflag": "enable",
    "gcounter": "increment",
    "gset": "add",
    "lwwregister": "write",
    "mvregister": "write",
    "ormap": "update",
    "orset": "add",
    "pncounter": "increment",
    "rwset": "add",
    "twopset": "add",
}
"""One action of each type.  Faults may not import the mesh's types, so a test compares these with them."""


class BadCommits(Volleys):
    """Sends each peer valid and flawed commits in one frame.  Every other peer gets them as a proposal."""

    def volley(self, now: Instant) -> list[Effect]:
        attacker = self.attacker
        flaws = _Flaws(attacker, now)
        forged = [*flaws.of_signatures(), *flaws.in_other_names()]
        invalid = [*flaws.of_headers(), *flaws.of_links(), *flaws.of_operations(), *flaws.of_proofs()]
        waiting = list(flaws.of_waiting_commits())
        large = list(flaws.of_sizes())
        attacker.tell(*flaws.valid, flaws.late)
        for flaw, wire in forged:
            attacker.tell_flawed(wire, flaw, forged=True)
        for flaw, wire in (*invalid, *waiting, *large):
            attacker.tell_flawed(wire, flaw)
        valid = [commit.wire for commit in flaws.valid]
        frames: list[Effect] = []
        for place, peer in enumerate(attacker.peers):
            kind = Propose if place % 2 and attacker.node.config.roster is not None else Delta
            # Large commits need frames of their own.  They are so few that the peer still listens afterwards.
            frames += [attacker.frame(peer, kind, [*valid, wire]) for wire in _twice(large)]
            half = invalid[place // 2 % 2 :: 2]  # all would not fit into one frame
            wires = [*valid, *_twice([*forged, *half, *waiting]), flaws.late.wire]
            frames += attacker.together([peer], wires, kind)
        return frames


def _twice(flawed: list[Flawed]) -> list[WireCommit]:
    return [wire for _, wire in flawed] * 2


class _Flaws:
    """The commits of one volley.

    `valid` are a new chain of two commits, and the first commit of a second chain.  Most flawed commits would continue
    the first chain.  `late` is valid, too, and is sent after the flawed commits that wait for it.
    """

    def __init__(self, attacker: Attacker, now: Instant) -> None:
        self._attacker = attacker
        self._signer = attacker.signer
        self._now = now
        self._chain, self._side_chain = Chain(attacker), Chain(attacker)
        self._first = self._chain.extend(now)
        self._tip = self._chain.extend(now)
        self._side = self._side_chain.extend(now)
        self.valid = (self._first, self._tip, self._side)
        self.late = self._side_chain.extend(now)
        heads = sorted(attacker.node.replica.log.heads.values(), key=lambda head: head.wire.size)  # copies must fit
        self._victims = [head for head in heads if head.author != attacker.signer.agent_id][:VICTIMS_MAX]

    def _next(self, *beside: Commit) -> WireCommit:
        """A valid commit after the tip.  Each call gives another one."""
        return self._chain.next(self._now, deps=[], beside=beside).wire

    def _changed(self, **fields: object) -> WireCommit:
        """A correctly signed commit after the tip, with these fields of `Draft`."""
        return Draft.of(self._next())._replace(**fields).signed_by(self._signer)  # type: ignore[arg-type]

    def of_signatures(self) -> Iterator[Flawed]:
        """This node's own commits, which it has not signed as they are sent."""
        wire = self._next()
        yield "a wrong bit in its signature", replace(wire, signature=flipped(wire.signature))
        yield "no signature", replace(self._next(), signature=b"")
        yield "the signature of an earlier commit", replace(self._next(), signature=self._tip.wire.signature)
        # A hash and its content are each known from a valid commit once, in case a node remembers only one of them.
        yield "another body than was signed", replace(self._next(), body=self._tip.wire.body)
        yield "another body than was signed", replace(self._changed(body=self._tip.wire.body), body=self._next().body)
        yield "other dependencies than were signed", replace(self._next(), deps=self._side.id)
        yield "other dependencies than were signed", replace(self._next(self._side), deps=b"")

    def in_other_names(self) -> Iterator[Flawed]:
        """Commits that begin a chain of another member, continue its chain, or would be its fork."""
        for head in self._victims:
            real = Draft.of(head.wire)
            body = self._next().body
            beginning = Draft.of(self._first.wire)._replace(author=head.author)
            successor = real._replace(seq=head.seq + 1, prev=head.id, deps=b"", body=body, clock=head.clock + 1)
            for draft in (beginning, successor):
                yield "the signature of its sender", draft.signed_by(self._signer)
            for draft in (successor._replace(body=self._next().body), real._replace(clock=head.clock + 1)):
                borrowed = replace(draft.signed_by(self._signer), signature=head.wire.signature)
                yield "the signature of another commit of that node", borrowed

    def of_headers(self) -> Iterator[Flawed]:
        longer = self._next()
        header = longer.header + b"\0"
        yield "a header that is too long", replace(longer, header=header, signature=self._signer.sign(header))
        yield "the domain of other signed data", self._changed(domain=OTHER_DOMAIN)
        yield "the id of another mesh", self._changed(network=OTHER_NETWORK)
        stranger = self._attacker.stranger()
        foreign = Draft.of(self._first.wire)._replace(author=stranger.agent_id)
        yield "an author that is no member", foreign.signed_by(stranger)
        yield "a clock that is not above its past", self._changed(clock=self._tip.clock)
        yield "a clock too far ahead", self._changed(clock=self._tip.clock + (CLOCK_ALLOWANCE_MS << 16) + 1)

    def of_links(self) -> Iterator[Flawed]:
        tip = self._tip
        new_chain = self._attacker.noise(len(tip.incarnation))
        low, high = sorted((self._first.id, self._side.id))
        yield "seq 0 and a previous commit", self._changed(incarnation=new_chain, seq=0)
        yield "no previous commit after seq 0", self._changed(prev=NO_COMMIT)
        yield "a gap after its previous commit", self._changed(seq=tip.seq + 2)
        yield "a previous commit of another chain", self._changed(incarnation=new_chain)
        yield "its previous commit among its dependencies", self._changed(deps=tip.id)
        yield "dependencies out of order", self._changed(deps=high + low)
        yield "one dependency twice", self._changed(deps=low + low)
        yield "half an id among its dependencies", self._changed(deps=low[: len(low) // 2])
        for head in self._victims:
            stolen = self._changed(incarnation=head.incarnation, seq=head.seq + 1, prev=head.id, clock=head.clock + 1)
            yield "a previous commit of another author", stolen

    def of_waiting_commits(self) -> Iterator[Flawed]:
        """Commits whose flaws a node can see only later, when their parent has arrived."""
        after_late = Draft.of(self._side_chain.next(self._now, deps=[]).wire)
        yield "a clock that is not above its past", after_late._replace(clock=self.late.clock).signed_by(self._signer)
        yield "a gap after its previous commit", after_late._replace(seq=after_late.seq + 1).signed_by(self._signer)

    def of_operations(self) -> Iterator[Flawed]:
        """Each invalid operation stands between two valid ones."""
        operations = [
            ("an unknown type", Operation(LIARS, "unknown", "add", 1)),
            ("an object without a name", Operation("", "gset", "add", 1)),
            ("an object's name that is too long", Operation("x" * (NAME_BYTES_MAX + 1), "gset", "add", 1)),
            ("an element that is too long", Operation(LIARS, "gset", "add", "x" * (ELEMENT_BYTES_MAX + 1))),
            ("a negative amount for a gcounter", Operation(LIARS, "gcounter", "increment", -1)),
        ]
        for name, action in ACTIONS.items():
            operations.append((f"an unknown action for the type {name}", Operation(LIARS, name, "unknown", 1)))
            operations.append((f"a wrong value for the type {name}", Operation(LIARS, name, action, 0.5)))
        for flaw, operation in operations:
            valid = self._attacker.write()
            yield flaw, self._changed(body=encode(Body((valid, operation, valid))))
        yield "a body that cannot be decoded", self._changed(body=self._next().body[:-1])
        yield "an unknown field in its body", self._changed(body=encode([[], None, 0]))

    def of_sizes(self) -> Iterator[Flawed]:
        short = Operation(LIARS, "gset", "add", 0)
        yield "too many operations", self._changed(body=encode(Body((short,) * (OPERATIONS_MAX + 1))))
        long = Operation(LIARS, "gset", "add", "x" * ELEMENT_BYTES_MAX)
        count = BODY_BYTES_MAX // len(encode(long)) + 1
        yield "a body that is too large", self._changed(body=encode(Body((long,) * count)))

    def of_proofs(self) -> Iterator[Flawed]:
        for flaw, proof in self._false_proofs():
            yield f"a proof {flaw}", self._changed(body=encode(Body((), proof)))

    def _false_proofs(self) -> Iterator[tuple[str, Proof]]:
        """This node has only its own key.  So most of these proofs accuse itself, although it has not forked."""
        signer, tip = self._signer, self._tip.wire
        own = Draft.of(tip)
        rival = own._replace(clock=own.clock + 1)
        yield "of one commit twice", _proof(tip, tip)
        yield "of two places in a chain", _proof(tip, self._first.wire)
        yield "of two chains", _proof(self._first.wire, self._side.wire)
        for flaw, change in (("mesh", {"network": OTHER_NETWORK}), ("domain", {"domain": OTHER_DOMAIN})):
            foreign, foreign_rival = (draft._replace(**change).signed_by(signer) for draft in (own, rival))  # type: ignore[arg-type]
            yield f"of another {flaw}", _proof(foreign, foreign_rival)
            yield f"with one header of another {flaw}", _proof(tip, foreign_rival)
        header = tip.header + b"\0"
        yield "with a header that is too long", _proof(tip, replace(tip, header=header, signature=signer.sign(header)))
        stranger = self._attacker.stranger()
        strange = [draft._replace(author=stranger.agent_id).signed_by(stranger) for draft in (own, rival)]
        yield "against a key that is no member's", _proof(*strange)
        renamed = own._replace(author=stranger.agent_id).signed_by(signer)
        for clock in range(own.clock, own.clock + ORDER_TRIES):  # this node's header must be the first, and so accused
            proof = _proof(own._replace(clock=clock).signed_by(signer), renamed)
            if proof.author == own.author:
                yield "of two authors", proof
                break
        # The order of the two headers follows from their ids.  So a real fork gets a wrong signature on either side.
        fork = _proof(tip, rival.signed_by(signer))
        yield "with a wrong first signature", replace(fork, first_signature=flipped(fork.first_signature))
        yield "with a wrong second signature", replace(fork, second_signature=flipped(fork.second_signature))
        for head in self._victims:
            yield "with a forged header", slander_of(head, signer)


def slander_of(commit: Commit, signer: Signer) -> Proof:
    """A false proof against the author of `commit`.  One header is made up, and has the signature of the real one."""
    made_up = Draft.of(commit.wire)._replace(clock=commit.clock + 1).signed_by(signer)
    return _proof(commit.wire, replace(made_up, signature=commit.wire.signature))


def _proof(one: WireCommit, other: WireCommit) -> Proof:
    first, second = sorted((one, other), key=lambda wire: commit_id(wire.header))
    return Proof(first.header, first.signature, second.header, second.signature)


class TooWide(Volleys):
    """Sends more valid commits than one commit may name, and then a commit that depends on them all.

    It is not part of `BadCommits`, because so many commits make a run much slower.
    """

    def __init__(self, attacker: Attacker) -> None:
        super().__init__(attacker)
        self._past: list[Commit] = []

    def volley(self, now: Instant) -> list[Effect]:
        attacker = self.attacker
        if not self._past:
            chain = Chain(attacker)
            self._past = [chain.extend(now) for _ in range(DEPENDENCIES_MAX + 1)]
            attacker.tell(*self._past)
        wide = Chain(attacker).next(now, deps=[], beside=self._past).wire
        attacker.tell_flawed(wide, "too many dependencies")
        return attacker.together(attacker.some(1), [*(commit.wire for commit in self._past), wide, wide])
