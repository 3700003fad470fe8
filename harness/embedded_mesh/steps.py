"""Steps that the faults of this subject have in common.  A step only acts; the checkers judge what it got."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Any

from faults.fault import Nemesis
from harness.support.errors import OperationFailed

VOTERS = 4
TRIES, TRY_EVERY_S = 60, 0.25
"""A step is tried for at least 15 s."""
NEWS_S = 1.0
"""Five rounds of probes.  Within this time, each voter must have heard what another voter knows of itself."""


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


async def await_status(nemesis: Nemesis, nodes: Sequence[int], holds: Callable[[int, dict[str, Any]], bool]) -> None:
    """Ask each node for its status, until that is as wanted or the tries are used up."""
    waiting = list(nodes)
    for _ in range(TRIES):
        for node in waiting.copy():
            with suppress(OperationFailed):
                if holds(node, await nemesis.invoke(node, "status")):
                    waiting.remove(node)
        if not waiting:
            return
        await nemesis.sleep(TRY_EVERY_S)


def is_running(node: int, status: dict[str, Any]) -> bool:
    """Any answer shows it."""
    return True


def is_healthy(node: int, status: dict[str, Any]) -> bool:
    return bool(status["state"] == "healthy")
