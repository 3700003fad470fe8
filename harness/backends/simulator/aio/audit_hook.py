"""Passes Python's audit events to the modules that watch a node's calls.

Python calls each audit hook for each event, and even `id()` raises an event.  A hook cannot be removed.  So the
simulator has only one hook, and installs it after its patches, which call `id()` for each variable of each module.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable
from typing import Any

Listener = Callable[[str, tuple[Any, ...]], None]
"""Gets the name of the event and its arguments.  An exception from it aborts the audited call."""

_listeners: dict[str, list[Listener]] = {}


def listen(events: Iterable[str], listener: Listener) -> None:
    """Call `listener` for each of these events, after the listeners that were added before."""
    for event in events:
        _listeners.setdefault(event, []).append(listener)


def _dispatch(event: str, arguments: tuple[Any, ...]) -> None:
    if event in _listeners:
        for listener in _listeners[event]:
            listener(event, arguments)


def install() -> None:
    sys.addaudithook(_dispatch)
