"""Dots are the names of operations.  Stamps add the time and the author.

A dot is (commit id, index of the operation in that commit).  The usual dot of the literature, (actor, counter), trusts
each actor to count correctly.  A Byzantine author can sign two commits with the same counter, and then two operations
would have the same name.  A commit id is a hash of the commit's whole content, so the two commits of a fork always have
different ids (Kleppmann, "Making CRDTs Byzantine Fault Tolerant", PaPoC 2022).

In a signed body a list of dots is `[[id, index], ...]`, strictly ascending.  So each set of dots has exactly one
encoding.
"""

from __future__ import annotations

from collections.abc import Iterable
from itertools import pairwise
from typing import NamedTuple, TypeAlias

from knhk_mesh.crdt.write_time import WriteTime

Dot: TypeAlias = tuple[bytes, int]


class Stamp(NamedTuple):
    """When and by whom an operation was made: its commit's clock and author, its dot (commit id, index), and its time.

    A commit's clock is above every clock in its past, so by their clocks an operation comes after all operations that
    its author had seen.  Only a commit that writes a register has a `time`.
    """

    clock: int
    author: bytes
    dot: Dot
    time: WriteTime = ()


COMMIT_ID_BYTES = 32
DOT_INDEX_MAX = 2**32 - 1


class InvalidOperation(ValueError):
    """An operation, or a client's request for one, that no data type allows.  The message names the wrong part."""


def unknown_action(type_name: str, action: object, known: tuple[str, ...]) -> InvalidOperation:
    """The error for an action that the type does not have."""
    return InvalidOperation(f"{type_name}: unknown action {str(action)[:40]!r}; one of {', '.join(known)}")


def check_dots(value: object) -> list[Dot]:
    """The dots (names of operations) in `value`, which has the form `[[commit id, index], ...]`.

    Raises InvalidOperation unless they are pairs of 32 bytes and an index below 2**32, strictly ascending.
    """
    if not isinstance(value, (list, tuple)):
        raise InvalidOperation(f"dots: expected a list of [commit id, index], got {type(value).__name__}")
    dots = [_check_dot(item) for item in value]
    if any(left >= right for left, right in pairwise(dots)):
        raise InvalidOperation("dots: must be strictly ascending")
    return dots


def sorted_dots(dots: Iterable[Dot]) -> list[list[bytes | int]]:
    """The encoding of a set of dots: `[[id, index], ...]`, ascending."""
    return [[commit_id, index] for commit_id, index in sorted(dots)]


def _check_dot(value: object) -> Dot:
    if not isinstance(value, (list, tuple)) or len(value) != 2:
        raise InvalidOperation("dots: each must be a pair [commit id, index]")
    commit_id, index = value
    if type(commit_id) is not bytes or len(commit_id) != COMMIT_ID_BYTES:
        raise InvalidOperation(f"dots: a commit id is {COMMIT_ID_BYTES} bytes")
    if type(index) is not int or not 0 <= index <= DOT_INDEX_MAX:
        raise InvalidOperation(f"dots: an index is an integer from 0 to {DOT_INDEX_MAX}")
    return commit_id, index
