"""Draws what a lie changes in a message.  The ways of lying are:

fork        another valid payload in a hashed part, such as a block, for some of the peers
invention   a request in such a part that no client has sent, or has sent only once
past        an old certificate, block, value or whole message, perhaps with a number of today
number      a near or an absurd number
list        a list with one item dropped, or one repeated
malformed   a field that is missing, damaged, or of another type
name        the message in the name of another node
silence     no message
unsigned    another value in a signed inner part, such as a client's request, without its signature
replay      a request that was done long ago, in place of a new one
leap        a number that is whole rotations ahead, so that the same node would lead
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from random import Random

from msgspec.structs import replace

from faults.kinds.liar import Way
from faults.kinds.lie import Change
from faults.lies.hooks import Hooks
from faults.lies.names import Names
from faults.lies.trees import SEQUENCES, Path, Tree, children, get, is_branch, is_token, is_word, leaves, parts

NEAR = (1, 1, 1, -1, -1, 2, -2, 3, 4, 7)
ABSURD = (-1, 0, 1000, 1_000_000, 2**31, 2**63 - 1, 2**64 - 1)
WRONG_TYPES: tuple[Tree, ...] = (None, None, "", "x", [], {}, 0, -1, True, 1.5, [None], [[]])
AGES = (1, 1, 1, 2, 2, 3, 3, 4, 6, 10)
LONG_AGO = (6, 10, 16, 24)
ROTATIONS = (1, 3, 100, 10_000)
EQUAL_NUMBERS_MAX = 4
DEPTH_WEIGHT = 0.6
"""A field is drawn so much less often than one a level above it."""
SEALS = re.compile(r"^(sig|seal|mac)|signature", re.IGNORECASE)
"""The usual keys of signatures.  `sign` would undo a change of these."""

Field = tuple[Path, Tree]


class Ways:
    """`correct` has the nodes in whose names the liar may speak."""

    def __init__(self, random: Random, names: Names, hooks: Hooks, correct: Sequence[int]) -> None:
        self._random, self._names, self._hooks, self._correct = random, names, hooks, correct
        self._ways: dict[Way, Callable[[Tree], list[Change]]] = {
            "fork": self._fork,
            "invention": self._invention,
            "past": self._past,
            "number": self._number,
            "list": self._list,
            "malformed": self._malformed,
            "name": self._name,
            "silence": lambda _: [Change("remove")],
            "unsigned": self._unsigned,
            "replay": self._replay,
            "leap": self._leap,
        }

    def changes(self, way: Way, tree: Tree) -> list[Change]:
        """Return none if the message has nothing that this way could change."""
        return self._ways[way](tree)

    def _block(self, tree: Tree) -> tuple[Field | None, Field | None]:
        """Return a hashed part, and a list in it that is no certificate.  Without a hash, any list will do."""
        block = self._field(field for field in _fields(tree) if self._hooks.is_hashed(field[1]))
        path, part = block or ((), tree)
        lists = [field for field in _fields(part, path) if isinstance(field[1], SEQUENCES) and field[0] != path]
        least_depth = min((len(at) for at, _ in lists), default=0)
        return block, self._field(field for field in lists if len(field[0]) == least_depth)

    def _fork(self, tree: Tree) -> list[Change]:
        random = self._random
        block, payload = self._block(tree)
        if block is None:  # then a vote for another hash, or a value that stands in the message itself
            return self._other_value(field for field in _fields(tree) if field[0])
        if payload is not None and random.random() < 0.75:
            path, items = payload
            if items and random.random() < 0.6:
                return [Change("drop", path, random.randrange(len(items)))]
            if items:  # the newest other request is probably one that still waits
                return [Change("old", (*path, random.randrange(len(items))), 1)]
            return [Change("old", path, random.choice(AGES))]
        if random.random() < 0.4:
            return [Change("set", (*block[0], "extra"), 1)]
        return self._other_value(_fields(block[1], block[0]))

    def other_proof(self, tree: Tree, *, beside: Path) -> list[Change]:
        """A message may have a certificate that refutes the fork.  Another one, or a part of it, may not."""
        proofs = (field for field in _fields(tree) if self._names.is_certificate(field[1]))
        proof = self._field(field for field in proofs if beside[: len(field[0])] != field[0])
        if proof is None:
            return []
        path, votes = proof
        if self._random.random() < 0.6:
            return [Change("old", path, self._random.choice(AGES))]
        return [Change(self._random.choice(("drop", "repeat")), path, self._random.randrange(len(votes)))]

    def _invention(self, tree: Tree) -> list[Change]:
        random = self._random
        block, payload = self._block(tree)
        if payload is None:
            return self._other_value(_fields(block[1], block[0])) if block else []
        path, items = payload
        if not items or random.random() < 0.3:
            return [Change("old", path, random.choice(AGES))]
        if random.random() < 0.15:
            return [Change("repeat", path, random.randrange(len(items)))]
        return self._other_value(_fields(items, path))

    def _replay(self, tree: Tree) -> list[Change]:
        block, payload = self._block(tree)
        if payload is None or (block is None and self._hooks.has_hashes):
            return []
        return [Change("old", payload[0], self._random.choice(LONG_AGO))]

    def _leap(self, tree: Tree) -> list[Change]:
        numbers = [path for path, value in leaves(tree) if type(value) is int and _can_name(path)]
        if not numbers:
            return []
        outermost = [path for path in numbers if len(path) == min(map(len, numbers))]
        return [Change("add", self._random.choice(outermost), self._names.nodes * self._random.choice(ROTATIONS))]

    def _other_value(self, fields: Iterable[Field]) -> list[Change]:
        """Words, names and signatures say what a part is and whose, and not what it says."""
        values = [(path, part) for path, part in fields if not is_branch(part) and not is_word(part)]
        field = self._field(field for field in values if not self._is_seal(*field))
        if field is None:
            return []
        path, value = field
        if type(value) is int:
            return [Change("add", path, self._random.choice((*NEAR, 1000)))]
        return [
            Change("old", path, self._random.choice(AGES)) if self._random.random() < 0.8 else Change("garble", path)
        ]

    def _is_seal(self, path: Path, value: Tree) -> bool:
        return self._names.author({path[-1]: value}) is not None or SEALS.search(str(path[-1])) is not None

    def _past(self, tree: Tree) -> list[Change]:
        random = self._random
        fields = [field for field in _fields(tree) if not field[0] or not self._is_seal(*field)]
        whole = [field for field in fields if isinstance(field[1], dict | None) or self._names.is_votes(field[1])]
        proofs = [field for field in whole if field[0] and self._holds_certificate(field[1])]
        field = self._field(random.choice((proofs or whole, proofs or whole, whole, whole, fields)))
        if field is None:
            return []
        path, part = field
        if part and path and random.random() < 0.1:  # as if the node had never had it
            return [Change("set", path, None)]
        changes = [Change("old", path, random.choice(AGES))]
        if isinstance(part, dict) and random.random() < (0.7 if not path or self._hooks.is_hashed(part) else 0.25):
            inside = _fields(part, path)
            if number := self._field(
                field for field in inside if type(field[1]) is int and len(field[0]) <= len(path) + 2
            ):
                changes.append(Change("true", number[0]))
        return changes

    def _holds_certificate(self, part: Tree) -> bool:
        return any(self._names.is_certificate(inner) for _, inner in children(part))

    def _number(self, tree: Tree) -> list[Change]:
        field = self._field(field for field in _fields(tree) if type(field[1]) in (int, float))
        if field is None:
            return []
        path, number = field
        paths = [path]
        if self._random.random() < 0.5:  # a message may state one number twice, under two keys, and peers compare them
            paths += [other for other, value in leaves(tree) if other != path and value == number and _can_name(other)]
        if self._random.random() < 0.6:
            change = Change("add", (), self._random.choice(NEAR))
        else:
            change = Change("set", (), self._random.choice(ABSURD))
        return [replace(change, field=path) for path in paths[:EQUAL_NUMBERS_MAX]]

    def _list(self, tree: Tree) -> list[Change]:
        lists = (field for field in _fields(tree) if isinstance(field[1], SEQUENCES) or self._names.is_votes(field[1]))
        field = self._field(field for field in lists if field[1])
        if field is None:
            return []
        if self._random.random() < 0.15:
            return [Change("set", field[0], type(field[1])())]
        return [Change(self._random.choice(("drop", "repeat")), field[0], self._random.randrange(len(field[1])))]

    def _malformed(self, tree: Tree) -> list[Change]:
        field = self._field(field for field in _fields(tree) if field[0])
        if field is None:
            return []
        path, value = field
        chance = self._random.random()
        if chance < 0.3:
            return [Change("remove", path)]
        if chance < 0.6 and is_token(value):
            return [Change("garble", path)]
        return [Change("set", path, self._random.choice(WRONG_TYPES))]

    def _name(self, tree: Tree) -> list[Change]:
        """A true statement in another's name does little harm, so most have another change, too."""
        if self._names.author(tree) is None:
            return []
        lie = self._random.choice((self._fork, self._fork, self._number, lambda _: []))(tree)
        return [*lie, Change("name", (), self._random.choice(self._correct))]

    def _unsigned(self, tree: Tree) -> list[Change]:
        """The liar cannot sign for others.  But a peer may check a signature only if there is one."""
        seal = self._field(field for field in _fields(tree) if len(field[0]) > 1 and SEALS.search(str(field[0][-1])))
        if seal is None:
            return []
        path = seal[0]
        changes = self._other_value(_fields(get(tree, path[:-1]), path[:-1]))
        without = self._random.choice((Change("remove", path), Change("set", path, None), Change("set", path, "")))
        return [*changes, without] if changes else []

    def _field(self, fields: Iterable[Field]) -> Field | None:
        """The items of a list count as one field, so that a long list does not get all the lies."""
        alike: dict[Path, list[Field]] = defaultdict(list)
        for path, part in fields:
            alike[tuple(0 if type(step) is int else step for step in path)].append((path, part))
        if not alike:
            return None
        (chosen,) = self._random.choices(list(alike), [DEPTH_WEIGHT ** max(1, len(path)) for path in alike])
        return self._random.choice(alike[chosen])


def _fields(tree: Tree, path: Path = ()) -> Iterable[Field]:
    return (field for field in parts(tree, path) if _can_name(field[0]))


def _can_name(path: Path) -> bool:
    """A plan can name only the parts whose keys are texts or numbers."""
    return all(type(step) in (str, int) for step in path)
