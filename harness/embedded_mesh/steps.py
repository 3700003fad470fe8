"""Steps that the faults of this subject have in common.  A step only acts; the checkers judge what it got."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import Any

from faults.fault import Nemesis
from harness.support.errors import OperationFailed

VOTERS = 4
TRIES, TRY_EVERY_S = 60, 0.25
"""A step is tried for at least 15 s."""


def first_voters(nodes: int) -> list[int]:
    """Return the voters of the first epoch.  A smaller cluster has none."""
    return list(range(VOTERS)) if nodes >= VOTERS else []


def new_element(nemesis: Nemesis) -> int:
    """Return an element that no client adds: theirs are not negative."""
    return -1 - nemesis.random.getrandbits(48)


async def attempt(nemesis: Nemesis, node: int, action: str, value: Any = None, *, object: str = "") -> bool:
    """Send an operation once, and return whether it has succeeded."""
    try:
        await nemesis.invoke(node, action, value, object=object)
    except OperationFailed:
        return False
    return True


async def await_status(nemesis: Nemesis, node: int, holds: Callable[[dict[str, Any]], bool] = bool) -> bool:
    """Wait until the node runs, and its status is as wanted.  Return False if that does not happen in time."""
    for _ in range(TRIES):
        with suppress(OperationFailed):
            if holds(await nemesis.invoke(node, "status")):
                return True
        await nemesis.sleep(TRY_EVERY_S)
    return False


def is_healthy(status: dict[str, Any]) -> bool:
    return bool(status["state"] == "healthy")
