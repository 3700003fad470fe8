"""Tells on what each thread of a program waits, and until when.  It only reads, so the program does not notice."""

from __future__ import annotations

import os
import re
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from harness.backends.simulator.lockstep.kernel.abi import Call, as_int, name_of
from harness.backends.simulator.lockstep.kernel.account import UNLIMITED, state_of
from harness.backends.simulator.lockstep.kernel.process import Thread
from harness.backends.simulator.lockstep.kernel.scheduler import TIME_MAX_NS
from harness.backends.simulator.lockstep.kernel.tree import Tree
from harness.backends.simulator.view import Waiter

NameFiles = Callable[[list[str]], list[str]]
"""Puts open files into words.  It gets what /proc calls them, such as a path or "socket:[1234]"."""
STANDARD_STREAMS = {0: "standard input", 1: "standard output", 2: "standard error"}
SYNCS_WITHOUT_DESCRIPTOR = (Call.SYNC, Call.MSYNC, Call.IO_DESTROY)
_EPOLL_TARGET = re.compile(r"^tfd:\s*(\d+)", re.MULTILINE)


def waits_in(tree: Tree, now: int, name_files: NameFiles) -> list[Waiter]:
    """`now` is a time on the program's monotonic clock."""
    return [_wait_of(tree, thread, now, name_files) for process in tree.processes for thread in process.threads]


def _wait_of(tree: Tree, thread: Thread, now: int, name_files: NameFiles) -> Waiter:
    state = state_of(tree, thread)
    is_waiting = thread in tree.scheduler.waiting
    doing = state.doing.replace(UNLIMITED, "")  # `left_ns` tells that
    deadline = thread.deadline if is_waiting else None
    if stall := tree.scheduler.timers.get(("stall", thread)):
        where = "a reading of the clock" if thread.number == Call.TUXCALL else name_of(thread.number)
        doing, deadline = f"stalled by the simulator at {where}", stall.deadline
    files = [file for number in _descriptors_of(thread, is_waiting) for file in _files_behind(thread, number)]
    return Waiter(
        "thread",
        state.name if state.name == state.process else f"{state.name} of {state.process}",
        doing,
        on=name_files(files),
        left_ns=None if deadline is None or deadline >= TIME_MAX_NS else deadline - now,
        id=thread.own_tid,
        futex=thread.arguments[0] if thread.futex is not None else 0,
        is_unusual=not is_waiting or thread.number in (Call.FLOCK, Call.FCNTL),
    )


def _descriptors_of(thread: Thread, is_waiting: bool) -> list[int]:
    if thread.is_in_sync and thread.number not in SYNCS_WITHOUT_DESCRIPTOR:
        return [as_int(thread.arguments[0])]
    if not is_waiting:
        return []
    return [number for number, descriptor in thread.process.descriptors.items() if descriptor in thread.watched]


def _files_behind(thread: Thread, number: int, *, opens_epoll: bool = True) -> list[str]:
    """An epoll stands for the descriptors that it watches."""
    task = f"/proc/{thread.process.pid}/task/{thread.tid}"
    with suppress(OSError):  # an epoll keeps the number of a descriptor that is closed, but has a duplicate
        file = os.readlink(f"{task}/fd/{number}")  # noqa: PTH115 (it need not be a path)
        if file == "anon_inode:[eventpoll]" and opens_epoll:
            targets = sorted(map(int, _EPOLL_TARGET.findall(Path(f"{task}/fdinfo/{number}").read_text())))
            return [file for target in targets for file in _files_behind(thread, target, opens_epoll=False)]
        if file.startswith("pipe:"):
            return [STANDARD_STREAMS.get(number, "a pipe")]
        return [file.removeprefix("anon_inode:").strip("[]") if file.startswith("anon_inode:") else file]
    return []
