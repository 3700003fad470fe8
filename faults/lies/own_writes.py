"""Describes what a liar has signed in its own name.  If members are the authors of writes, that may be a true write.

`checkers.evidence.liars_writes` decides whether it is one.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any, NamedTuple

from faults.lies.hooks import Signature
from faults.lies.names import Names
from faults.lies.trees import Tree, children, is_branch, is_token
from faults.lies.ways import SEALS

RECEIVER_KEYS = ("to", "dest", "dst", "destination", "peer", "target", "receiver", "recipient")
_IDENTIFIES = re.compile(
    r"(^|_)(id|uuid|uid|tag|dot|nonce|hash|digest|prev|previous|parent|dep|head|time|timestamp|clock)s?$", re.IGNORECASE
)
"""The usual keys of long values that need no key to make.  Any other may be the signature of a client."""


class Statement(NamedTuple):
    values: list[Any]
    """Its keys and plain values.  Each dictionary in a list is a statement of its own, and is left out."""
    seals: list[Any]
    """Those of the values that may be someone else's signature."""


def own_statement(signature: Signature, names: Names) -> Statement | None:
    """Return None if the signed part names another node, unless as its receiver."""
    renewed = {key for key, value in signature.signed.items() if signature.part.get(key) != value}
    values, seals = [], []
    for key, value in _plain_fields({key: part for key, part in signature.signed.items() if key not in renewed}):
        named = names.author({key: value})
        if named not in (None, signature.node) and key not in RECEIVER_KEYS:
            return None
        values += [key, value]
        if named is None and _may_be_seal(str(key), value):
            seals.append(value.hex() if isinstance(value, bytes) else value)
    return Statement([value for value in dict.fromkeys(values) if type(value) in (str, int)], seals)


def _may_be_seal(key: str, value: Tree) -> bool:
    if SEALS.search(key) or "proof" in key.lower():
        return True
    return isinstance(value, str | bytes) and is_token(value) and not _IDENTIFIES.search(key)


def _plain_fields(part: Tree, key_of_list: Any = None) -> Iterator[tuple[Any, Tree]]:
    for step, child in children(part):
        key = step if isinstance(part, dict) else key_of_list
        if not is_branch(child):
            yield key, child
        elif isinstance(part, dict) or not isinstance(child, dict):
            yield from _plain_fields(child, key)
