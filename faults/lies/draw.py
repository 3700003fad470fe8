"""Draws the lies of a fault `liar` from the messages that the node sends and hears.

Each kind of message gets about the same number of lies in a round.  So a rare step, such as one of a change of leader,
is hit nearly each time, and a frequent one seldom.  `ways` draws what a lie changes, and this module the rest.

A subject lacks one check, and has all others.  So most lies break only one rule, and are otherwise as good as the liar
can make them.  For example, a fork has either a hash that does not match, or forged votes, but seldom both.
"""

from __future__ import annotations

from typing import get_args

from msgspec.structs import replace

from faults.kinds.liar import Liar, Way
from faults.kinds.lie import Backing, Change, Lie, Others, Truth
from faults.lies.hooks import Hooks
from faults.lies.memory import Memory, Message
from faults.lies.trees import is_branch
from faults.lies.ways import Ways
from faults.streams import stream

CHANCE_MAX = 0.8
HEARD_SHARE = 0.3
"""A correct node's message gets this share of the lies that an own one gets."""
RICH_FACTOR, PLAIN_FACTOR = 3.0, 0.5
"""A message with a block or a certificate has more checks to pass, and so gets more lies."""
BROADCAST_NS = 100_000
TRUTHS: tuple[Truth, ...] = ("never", "never", "never", "first", "last")
BACKINGS: tuple[Backing, ...] = ("at-once", "at-once", "at-once", "if-believed", "never")
SECOND_WAYS: tuple[Way, ...] = ("fork", "past", "number", "list")
DELAY_ROUNDS = (0.02, 0.1, 0.4)
FALSE_CERTIFICATES: tuple[Others, ...] = ("dropped", "repeated", "forged", "unsigned")
KEEPS_ROUNDS = (0.25, 1, 1, 3)


class Drawer:
    def __init__(self, liar: Liar, node: int, memory: Memory, hooks: Hooks) -> None:
        self._liar, self._node, self._names, self._hooks = liar, node, memory.names, hooks
        self._random = stream(liar.seed, "lies", node)
        self._correct = [peer for peer in memory.nodes if peer not in liar.nodes]
        self._seen_at: dict[tuple[str, bool], int] = {}
        self._rich_kinds: set[str] = set()
        self._ways = Ways(self._random, memory.names, hooks, self._correct)

    def lies_about(self, message: Message, now: int, *, heard: bool) -> list[Lie]:
        """Only the first message of a broadcast gets any."""
        random = self._random
        liar = self._liar
        is_rich = self._is_rich(message)
        due = self._lies_due(message, now, heard=heard) * (RICH_FACTOR if is_rich else PLAIN_FACTOR)
        if liar.only_volleys:
            return self._volley(message) if is_rich and not heard and random.random() < due else []
        if random.random() >= min(CHANCE_MAX, due) * (HEARD_SHARE if heard else 1.0):
            return []
        if is_rich and due >= 1 and liar.volley > 1 and not heard and random.random() < 0.5:
            return self._volley(message)
        way = random.choice(liar.ways)
        first = self._lie(message, way, self._correct, heard=heard)
        if first is None:
            return []
        if way == "fork" and is_rich and first.matching and random.random() < 0.6:
            # A fork that a peer has taken needs a certificate, and peers throw away each sort that they see through.
            keeps_ns = max(first.keeps_ns, liar.round_ns)
            return [replace(first, others=others, keeps_ns=keeps_ns) for others in FALSE_CERTIFICATES]
        rest = [peer for peer in self._correct if peer not in first.peers]
        if not rest or random.random() >= 0.15:
            return [first]
        second = self._lie(message, random.choice(liar.ways), rest, heard=heard)
        return [first] if second is None else [first, second]

    def _lies_due(self, message: Message, now: int, *, heard: bool) -> float:
        """Return how many lies this kind of message has earned since its last message."""
        liar, kind = self._liar, (message.kind, heard)
        last_at = self._seen_at.get(kind)
        self._seen_at[kind] = now
        if last_at is not None and now - last_at < BROADCAST_NS:
            return 0.0
        return liar.rate * (1.0 if last_at is None else (now - last_at) / liar.round_ns)

    def _is_rich(self, message: Message) -> bool:
        """Whether a message of this kind has had a block or a certificate.  Without hashes, any inner part counts."""
        if message.kind not in self._rich_kinds:
            inner = [part for path, part in message.parts if is_branch(part)]
            has_block = any(map(self._hooks.is_hashed, inner)) if self._hooks.has_hashes else len(inner) > 1
            if has_block or any(map(self._names.is_certificate, inner)):
                self._rich_kinds.add(message.kind)
        return message.kind in self._rich_kinds

    def _volley(self, message: Message) -> list[Lie]:
        """A peer throws away the lies that it sees through, so one moment can try many.  Mostly the truth follows."""
        truth: Truth = "last" if self._random.random() < 0.7 else "never"
        ways = self._random.choices(self._liar.ways, k=self._liar.volley)
        ways.sort(key=lambda way: way in ("fork", "invention"))  # a peer that takes a valid block ignores the rest
        drawn = (self._lie(message, way, self._correct, heard=False) for way in ways if way != "silence")
        lies = [lie for lie in drawn if lie is not None]
        # Votes for the first lie would use up the liar's say, and votes for the one that works would not count.
        return [replace(lie, truth=truth, backing="never" if lie.backing == "never" else "if-believed") for lie in lies]

    def _lie(self, message: Message, way: Way, peers: list[int], *, heard: bool) -> Lie | None:
        random = self._random
        changes = self._ways.changes(way, message.tree)
        if not changes and way in ("fork", "invention"):  # the message has no payload
            way = random.choice(("past", "number", "list"))
            changes = self._ways.changes(way, message.tree)
        if not changes or (heard and way == "silence"):
            return None
        if way == "fork" and random.random() < 0.25:
            changes += self._ways.other_proof(message.tree, beside=changes[0].field)
        elif way not in ("malformed", "silence") and random.random() < 0.15:
            changes += self._ways.changes(random.choice(SECOND_WAYS), message.tree)[:1]

        # A fork needs correct nodes on both sides.  Any other lie does the most harm if a quorum believes it.
        is_for_all = random.random() < (0.4 if way in ("fork", "leap") else 0.75)
        lie = Lie(
            node=self._node,
            peers=tuple(
                peers if is_for_all else sorted(random.sample(peers, random.randint(1, max(1, len(peers) - 1))))
            ),
            kind=message.kind,
            changes=tuple(changes),
            accomplices=tuple(node for node in self._liar.nodes if node != self._node),
            heard=heard,
            others=random.choice(("untouched", *get_args(Others))),
            truth="never" if heard or way == "silence" else random.choice(TRUTHS),
            keeps_ns=0 if way == "malformed" else int(random.choice(KEEPS_ROUNDS) * self._liar.round_ns),
            backing="never" if way in ("malformed", "silence") else random.choice(BACKINGS),
        )
        if lie.truth == "never" and not is_for_all and random.random() < 0.3:
            lie = replace(lie, delay_ns=int(random.choice(DELAY_ROUNDS) * self._liar.round_ns))
        if way == "name":
            return replace(lie, others=random.choice(("forged", "unsigned")))
        if random.random() < (0.25 if way == "fork" else 0.1):
            lie = replace(lie, matching=False, backing="never", others="untouched")
        is_as_its_own = heard and self._names.author(message.tree) is not None and random.random() < 0.6
        return replace(lie, changes=(*changes, Change("name", (), self._node))) if is_as_its_own else lie
