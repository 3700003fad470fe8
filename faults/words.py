"""The parts of which the descriptions of faults are made."""

from __future__ import annotations

from collections.abc import Iterable

EVERY_LINK = "every link"
ONE_LINK = "one link"
KEY_SHOWN = 24


def node_words(nodes: Iterable[int], *, leader: bool = False) -> str:
    """Return "node 0, 2", or "the leader and follower 2" if the nodes are counted from the `leader`."""
    if leader:
        return " and ".join(f"follower {node}" if node else "the leader" for node in nodes)
    return "node " + ", ".join(map(str, nodes))


def at_the_leader(shape: str) -> str:
    return f"{shape} at the leader"


def phrase(*parts: str) -> str:
    """Join the parts that are not empty."""
    return " ".join(filter(None, parts))


def on(where: str) -> str:
    return f"on {where}" if where else ""


def of(where: str) -> str:
    return f"of {where}" if where else ""


def one_in(every: int) -> str:
    return f"(1 in {every})" if every > 1 else ""


def nodes_words(nodes: Iterable[int]) -> str:
    """Return "node 0" or "nodes 0, 2"."""
    numbers = sorted(nodes)
    return f"node{'s' if len(numbers) > 1 else ''} {', '.join(map(str, numbers))}"


def field_words(field: Iterable[str | int]) -> str:
    """Return the way to a part of a message, such as `block.votes[0].view`."""
    steps = (f"[{step}]" if isinstance(step, int) else f".{step[:KEY_SHOWN]}" for step in field)
    return f"`{''.join(steps).removeprefix('.')}`"
