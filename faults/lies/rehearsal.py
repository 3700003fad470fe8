"""Signs true messages again, and notes what the hooks do with them.  `harness.run.extra_runs.rehearsal` judges that."""

from __future__ import annotations

from dataclasses import dataclass, field

from faults.lies.hooks import Hooks
from faults.lies.memory import Memory, Message
from faults.lies.trees import Path, Tree, children, get, is_token, key_of, leaves, put
from faults.lies.ways import SEALS

HASHES_MAX = 1000


@dataclass
class Findings:
    kinds: set[str] = field(default_factory=set)
    signed: set[str] = field(default_factory=set)
    """The kinds in which a changed field has got another signature."""
    has_sent_signature: bool = False
    """Whether a message has left with a signature that `sign` makes."""
    with_signature: set[str] = field(default_factory=set)
    """The kinds with an outer field that is named like a signature."""
    altered: set[str] = field(default_factory=set)
    """The kinds that `sign` has returned otherwise than the node had made them."""
    hashed: set[str] = field(default_factory=set)
    """The keys of the parts that have a hash."""
    has_matching_hash: bool = False


class Rehearsal:
    def __init__(self, memory: Memory, hooks: Hooks) -> None:
        self.findings = Findings()
        self._names, self._hooks = memory.names, hooks
        self._hashes: list[Tree] = []

    def signed_again(self, message: Message) -> Tree:
        node, found = message.sender, self.findings
        told = self._signed(node, message.tree, is_whole=True)
        is_signed, has_sent_signature = message.kind in found.signed, found.has_sent_signature
        if not (is_signed and has_sent_signature):
            paths = [path for path, part in message.parts if self._signs_changes(node, part)]
            is_signed = bool(paths)
            has_sent_signature = has_sent_signature or self._sends_signature(message, told, paths)
        hashes = {}
        if not found.has_matching_hash and len(self._hashes) < HASHES_MAX:
            self._hooks.learn(node, message)
            hashed = [(path, part) for path, part in message.parts if self._hooks.is_hashed(part)]
            hashes = {path: self._hooks.digest(node, part) for path, part in hashed}
        # No hook is asked from here on.
        self._hashes += [digest for digest in hashes.values() if digest is not None]
        found.hashed.update(key_of(path) or message.kind for path in hashes)
        found.has_matching_hash = found.has_matching_hash or message.mentions(self._hashes)
        found.has_sent_signature = has_sent_signature
        found.kinds.add(message.kind)
        if is_signed:
            found.signed.add(message.kind)
        if _has_outer_signature(message.tree):
            found.with_signature.add(message.kind)
        if told != message.tree:
            found.altered.add(message.kind)
        return told

    def _signed(self, node: int, part: Tree, *, is_whole: bool = False) -> Tree:
        """Sign the message, and what it is the envelope of.  Deeper parts may be covered by the hashes of others."""
        author = self._names.author(part)
        if author not in (None, node) and not is_whole:
            return part
        if is_whole:
            for key, child in children(part):
                if isinstance(child, dict) and self._names.author(child) == node and author is None:
                    part = put(part, (key,), self._signed(node, child))
            if author is None and not self._signs_changes(node, part):
                return self._with_signed_items(node, part)
        return self._hooks.sign(node, part) if author in (None, node) else part

    def _with_signed_items(self, node: int, message: Tree) -> Tree:
        """Sign the node's own items in the lists of a message that has no signature itself, as a CRDT's writes."""
        for key, items in children(message):
            for position, item in children(items) if isinstance(items, list | tuple) else ():
                if isinstance(item, dict) and self._names.author(item) == node:
                    message = put(message, (key, position), self._hooks.sign(node, item))
        return self._hooks.sign(node, message)

    def _sends_signature(self, message: Message, told: Tree, paths: list[Path]) -> bool:
        """Whether one of these parts leaves as `sign` makes it: it was signed again, or `sign` agrees with the node."""
        for path in paths:
            true, sent = get(message.tree, path), get(told, path)
            if sent != true or self._hooks.sign(message.sender, true) == true:
                return True
        return False

    def _signs_changes(self, node: int, part: Tree) -> bool:
        """Whether `sign` mends the dictionary if its signature is damaged."""
        for path, value in leaves(part) if isinstance(part, dict) else ():
            if is_token(value) and (len(path) == 1 or SEALS.search(str(path[0]))):
                damaged = put(part, path, value + 1 if isinstance(value, int) else value[::-1])
                if self._hooks.sign(node, damaged) != damaged:
                    return True
        return False


def _has_outer_signature(message: Tree) -> bool:
    return any(isinstance(key, str) and SEALS.search(key) and value for key, value in children(message))
