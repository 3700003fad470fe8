"""Replaces a function of the standard library for the code of nodes only."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, TypeVar

from harness.backends.simulator.aio import running

T = TypeVar("T")


def patch(owner: object, name: str, simulated: Callable[..., Any]) -> None:
    """Replace a function.  In a node's code, `simulated` is called instead, with the node as its first argument."""
    real = getattr(owner, name)

    def either(*args: Any, **options: Any) -> Any:
        node = running.node
        if node is None:
            return real(*args, **options)
        return simulated(node, *args, **options)

    either.__name__ = name
    setattr(owner, name, staticmethod(either))  # like a built-in, it must not become a method of a class


def outside(call: Callable[..., T], *args: Any, **options: Any) -> T:
    """Make the call as the simulator, so that no patch applies."""
    node, running.node = running.node, None
    try:
        return call(*args, **options)
    finally:
        running.node = node
