"""Tells what a program is doing, for a user whose server does not become ready or is refused."""

from __future__ import annotations

import errno
from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from harness.backends.simulator.lockstep.kernel.abi import Call, name_of
from harness.backends.simulator.lockstep.kernel.calls.signals import ERESTARTSYS
from harness.backends.simulator.lockstep.kernel.process import Kind, Thread
from harness.backends.simulator.lockstep.kernel.seccomp import KERNEL
from harness.backends.simulator.lockstep.kernel.tree import Tree

NAMED_MAX = 6
UNLIMITED = " without a time limit"
CALLS_BY_GOAL = {
    "a lock or a condition": (Call.FUTEX,),
    "the end of a sleep": (Call.NANOSLEEP, Call.CLOCK_NANOSLEEP),
    "another thread": (Call.SCHED_YIELD,),
    "a descriptor": (
        Call.POLL, Call.PPOLL, Call.SELECT, Call.PSELECT6, Call.EPOLL_WAIT, Call.EPOLL_PWAIT, Call.EPOLL_PWAIT2,
    ),
    "a connection": (Call.ACCEPT, Call.ACCEPT4, Call.CONNECT),
    "the disk": (Call.IO_GETEVENTS, Call.IO_PGETEVENTS),
    "a child": (Call.WAIT4, Call.WAITID),
    "a signal": (Call.PAUSE, Call.RT_SIGSUSPEND, Call.RT_SIGTIMEDWAIT),
    "the lock of a file": (Call.FLOCK, Call.FCNTL),
}  # fmt: skip
GOALS: dict[int, str] = {call: goal for goal, calls in CALLS_BY_GOAL.items() for call in calls}
KINDS = {Kind.PIPE: "a pipe", Kind.SOCKET: "a socket"}


class ThreadState(NamedTuple):
    """`doing` has words such as "waiting for a pipe (read)", or "busy"."""

    process: str
    tid: int
    name: str
    doing: str


class Account(NamedTuple):
    threads: list[ThreadState]
    absent_calls: list[str]
    last_calls: list[str]

    def clauses(self) -> list[str]:
        """Return the essence, for a message of one line."""
        clauses = []
        if self.threads:
            clauses.append(f"its threads: {_listed(_waits_in_words(self.threads))}")
        if self.absent_calls:
            clauses.append(f"it has made calls that are absent in virtual time: {_listed(self.absent_calls)}")
        return clauses

    def lines(self) -> list[str]:
        """Return all of it, for the node's log."""
        return [
            *(f"held call of {call}" for call in self.last_calls),
            *(f"thread {thread.tid} ({thread.name}) of {thread.process}: {thread.doing}" for thread in self.threads),
            *(f"absent call: {call}" for call in self.absent_calls),
        ]


def account_of(tree: Tree) -> Account:
    threads = [state_of(tree, thread) for process in tree.processes for thread in process.threads]
    return Account(threads, list(tree.absent_calls), [_call_in_words(*call) for call in tree.last_calls])


def joined(accounts: Sequence[Account]) -> Account:
    """Return one account for the programs of a node."""
    return Account(
        threads=[thread for account in accounts for thread in account.threads],
        absent_calls=list(dict.fromkeys(call for account in accounts for call in account.absent_calls)),
        last_calls=[call for account in accounts for call in account.last_calls],
    )


def _waits_in_words(threads: list[ThreadState]) -> list[str]:
    counts = Counter((thread.process, thread.doing) for thread in threads)
    return [f"{count} of {process} {doing}" for (process, doing), count in counts.items()]


def _listed(items: list[str]) -> str:
    text = ", ".join(items[:NAMED_MAX])
    return text if len(items) <= NAMED_MAX else f"{text} and {len(items) - NAMED_MAX} more"


def state_of(tree: Tree, thread: Thread) -> ThreadState:
    pid = thread.process.pid
    return ThreadState(name_of_thread(pid, pid), thread.tid, name_of_thread(pid, thread.tid), _doing(tree, thread))


def _doing(tree: Tree, thread: Thread) -> str:
    if any(child.vfork_caller is thread for child in thread.process.children):
        return "waiting for a child (vfork)"
    if thread in tree.stopped:
        return "stopped by a pause"
    if thread in tree.parking.parked:
        return "spinning in a loop without a system call"
    if thread.number == Call.TUXCALL:
        return "busy reading the clock"
    if thread.is_in_sync:
        return f"waiting for the disk ({name_of(thread.number)})"
    if thread not in tree.scheduler.waiting:
        return "busy"
    kind = thread.watched[0].kind if thread.watched else Kind.OTHER
    goal = GOALS.get(thread.number) or KINDS.get(kind, "a descriptor")
    if thread.deadline is None:
        goal += UNLIMITED
    return f"waiting for {goal} ({name_of(thread.number)})"


def name_of_thread(pid: int, tid: int) -> str:
    with suppress(OSError):
        return " ".join(Path(f"/proc/{pid}/task/{tid}/comm").read_text(errors="replace").split())
    return "?"


def _call_in_words(tid: int, number: int, arguments: tuple[int, ...], answer: int) -> str:
    """Few calls have more than four arguments, and the other registers hold anything."""
    if answer == KERNEL:
        result = "done by Linux"
    elif answer == -ERESTARTSYS:
        result = "interrupted"
    else:
        result = errno.errorcode.get(-answer, str(answer))
    return f"thread {tid}: {name_of(number)}({', '.join(map(hex, arguments[:4]))}): {result}"
