"""What a replay shows of its nodes at one moment: their files, and what their threads wait for.

A `Look` orders it, and a `View` is the result.  `look.py` says why the run does not notice it.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Literal, NamedTuple

import msgspec

from harness.backends.undone import Undone

AS_IT_IS, AFTER_POWER_LOSS = "as-it-is", "after-power-loss"
"""The two copies of a disk, in its node's folder."""


class Look(NamedTuple):
    """`at_ns` counts from the beginning of the load.  A negative time needs `set_up_ns`, the time before the load.

    Each node gets a folder in `folder`, which is an absolute path.  With `asks_runtimes`, a runtime such as Go's prints
    its stacks.  That changes or ends the program, so the run cannot go on.
    """

    at_ns: int
    folder: Path
    asks_runtimes: bool = False
    set_up_ns: int = 0


class Waiter(msgspec.Struct, frozen=True, omit_defaults=True):
    """A thread, or whatever else waits in a node.  `doing` has words such as "waiting for a pipe (read)"."""

    kind: Literal["thread", "task", "goroutine", "timer"]
    name: str
    doing: str
    on: Sequence[str] = ()
    """The sockets, files or other things that can end the wait."""
    left_ns: int | None = None
    """Until the wait ends by itself.  In a paused node, that time may have passed."""
    place: str = ""
    """The innermost call that is not the runtime's own."""
    id: int = 0
    futex: int = 0
    """The address of the lock or the condition.  Threads of one process with the same address wait for the same."""
    is_unusual: bool = False
    """Whether an idle node would hardly wait so.  It may be busy, or wait for a mutex or for the disk."""


class ThreadsView(NamedTuple):
    """`stacks` is a text of any length.  Each of `notes` says what cannot be shown, and why."""

    waiters: Sequence[Waiter] = ()
    stacks: str = ""
    notes: Sequence[str] = ()


class DiskView(msgspec.Struct, frozen=True):
    """`copies` has those of AS_IT_IS and AFTER_POWER_LOSS that were made.  `note` says why one is missing."""

    copies: Sequence[str] = ()
    undone: Undone = Undone()
    note: str = ""


class NodeView(NamedTuple):
    """`folder` is the name of its folder, which exists."""

    node: int
    is_twin: bool
    state: Literal["running", "paused", "down"]
    folder: str
    disk: DiskView
    threads: ThreadsView


class View(NamedTuple):
    """`trace_hash` covers the run up to this moment."""

    trace_hash: str
    nodes: list[NodeView]


Seen = Callable[[View], None]
"""Gets the view.  To stop the run there, it raises an exception."""
