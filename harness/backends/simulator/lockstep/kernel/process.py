"""What the supervisor knows about one process, its threads and its descriptors."""

from __future__ import annotations

import ctypes
import os
import select
import stat
from collections.abc import Callable, Hashable
from contextlib import ExitStack, suppress
from functools import partial

from harness.backends.simulator.lockstep.kernel.abi import P_PIDFD, Call, open_pidfd, system_call
from harness.backends.simulator.lockstep.kernel.clock_loop import ClockLoop
from harness.backends.simulator.lockstep.kernel.container import Ids
from harness.backends.simulator.lockstep.kernel.memory import Memory
from harness.backends.simulator.lockstep.kernel.procfs import own_id
from harness.backends.simulator.lockstep.kernel.root import Root
from harness.backends.simulator.lockstep.kernel.spawn import Launch, tie_to_this_process

RANDOM_DEVICES = (os.makedev(1, 8), os.makedev(1, 9))
EXIT_PATIENCE_MS = 60_000

Condition = Callable[[], object]


class Kind:
    """What a descriptor is.  Like `Call`, it is no enum, for speed."""

    FILE = "file"  # never blocks for long
    RANDOM = "random"  # /dev/random and /dev/urandom
    PIPE = "pipe"
    SOCKET = "socket"
    OTHER = "other"  # such as an eventfd or an epoll


class Descriptor:
    """Our copy of a program's descriptor.  Both share one open file, and so its flags and its readiness."""

    __slots__ = ("fd", "inode", "is_readable", "is_writable", "kind", "netlink_datagrams")

    def __init__(self, fd: int) -> None:
        status = os.fstat(fd)
        self.fd = fd
        self.inode = status.st_ino
        self.kind = _kind_of(status)
        self.netlink_datagrams: list[bytes] | None = [] if self.kind == Kind.SOCKET else None
        """Those that the program has yet to read.  None once we know that this is no socket of `calls/netlink.py`."""
        self.is_readable: Condition = _always
        self.is_writable: Condition = _always
        if self.kind != Kind.FILE:
            self.is_readable = readiness({fd: select.POLLIN})
            self.is_writable = readiness({fd: select.POLLOUT})


def _always() -> bool:
    return True


def readiness(events_by_fd: dict[int, int]) -> Condition:
    """Return a test of whether one of our descriptors has one of its events, or an error."""
    poller = select.poll()
    for fd, events in events_by_fd.items():
        poller.register(fd, events)
    return partial(poller.poll, 0)


def _kind_of(status: os.stat_result) -> str:
    if stat.S_ISFIFO(status.st_mode):
        return Kind.PIPE
    if stat.S_ISSOCK(status.st_mode):
        return Kind.SOCKET
    if stat.S_ISCHR(status.st_mode) and status.st_rdev in RANDOM_DEVICES:
        return Kind.RANDOM
    if stat.S_ISREG(status.st_mode) and status.st_nlink:  # some kernels call an eventfd regular too
        return Kind.FILE
    return Kind.OTHER


class Process:
    """`descriptors` caches our copies.  A copy keeps its file open, so each call that closes a descriptor is held.

    `own_pid` is the id by which its program knows it.  `ids` and `root` count only in a container.
    """

    def __init__(self, pid: int, parent: Process | None, launch: Launch) -> None:
        self.pid, self.parent = pid, parent
        self.container, self.folders = launch.container, launch.folders
        self.own_pid = own_id(pid) if self.container else pid
        self.ids = self.container.ids if self.container else Ids()
        self.root: Root | None = self.container.root if self.container else None
        if parent is not None:
            self.ids, self.root = parent.ids, parent.root
        with ExitStack() as opened:
            self.pidfd = open_pidfd(pid)
            opened.callback(os.close, self.pidfd)
            for end in tie_to_this_process(pid):
                opened.enter_context(end)
            self.memory: Memory = Memory(pid, parent.memory if parent else None)
            self._opened = opened.pop_all()
        self.threads: list[Thread] = []
        self.children: list[Process] = []  # until they are reaped
        self.descriptors: dict[int, Descriptor] = {}
        self.held_calls = 0
        self.processor_timers: dict[Hashable, bytes] = {}  # the setting of each
        self.clock_loop = ClockLoop(pid)
        self.has_ended = False
        self.vfork_caller: Thread | None = None  # the kernel suspends it until this process execs or ends

    def own_group(self) -> int:
        return own_id(self.pid, "NSpgid") if self.container else os.getpgid(self.pid)

    def descriptor(self, number: int) -> Descriptor:
        """Raises OSError, with EBADF if the process has no such descriptor."""
        found = self.descriptors.get(number)
        if found is None:
            found = self.descriptors[number] = Descriptor(self.borrow(number))
        return found

    def borrow(self, number: int) -> int:
        """Return a new copy of a descriptor, which the caller closes.  Raises OSError."""
        return system_call(Call.PIDFD_GETFD, self.pidfd, number, 0)

    def close_copies(self) -> None:
        while self.descriptors:
            os.close(self.descriptors.popitem()[1].fd)

    def send_signal(self, number: int, information: bytes | None = None) -> None:
        """`information` is the `siginfo_t` that the handler gets, in place of that of `kill`."""
        buffer = ctypes.create_string_buffer(information or b"")
        information_at = ctypes.addressof(buffer) if information else 0
        with suppress(ProcessLookupError):
            system_call(Call.PIDFD_SEND_SIGNAL, self.pidfd, number, information_at, 0)

    def await_end(self) -> None:
        poller = select.poll()
        poller.register(self.pidfd, select.POLLIN)
        if self.container is None or self.pid != self.container.first_pid:
            poller.poll(EXIT_PATIENCE_MS)
            return
        for _ in range(EXIT_PATIENCE_MS):
            if poller.poll(1):
                return
            self.container.reap_visitors(self.pid)

    def reap(self) -> os.waitid_result | None:
        """Return how the process ended, if it is our child: a program's first process, or an orphan."""
        try:
            return os.waitid(P_PIDFD, self.pidfd, os.WEXITED | os.WNOHANG)
        except ChildProcessError:
            return None

    def is_reaped(self) -> bool:
        try:
            system_call(Call.PIDFD_SEND_SIGNAL, self.pidfd, 0, 0, 0)
        except ProcessLookupError:
            return True
        return False

    def close(self) -> None:
        self.close_copies()
        self.memory.close()
        self._opened.close()


class Thread:
    """Unless it runs, it stands in the held call `number` with `arguments`.  `Scheduler.wait` explains its wait."""

    __slots__ = (
        "answer",
        "arguments",
        "awaited_signals",
        "deadline",
        "futex",
        "interrupted",
        "is_in_sync",
        "looks",
        "masked_signals",
        "notice",
        "number",
        "on_wall_clock",
        "own_tid",
        "process",
        "sleep_ns",
        "tid",
        "timed_out",
        "watched",
        "written",
        "yields",
    )

    def __init__(self, tid: int, process: Process) -> None:
        self.tid, self.process = tid, process
        self.own_tid = process.own_pid if tid == process.pid else _own_tid(tid, process)
        self.notice: int | None = None  # None while it runs
        self.number = -1
        self.arguments: tuple[int, ...] = ()
        self.answer: int | None = None  # what a ready thread gets; with None, its call's handler decides
        self.deadline: int | None = None  # it lasts until the call is answered, also when the handler tries again
        self.on_wall_clock = False
        self.timed_out: int | None = None
        self.interrupted: Callable[[], int] | None = None
        self.is_in_sync = False  # it is then neither ready nor among those that wait
        self.watched: tuple[Descriptor, ...] = ()
        self.awaited_signals = 0
        self.masked_signals = 0  # by the mask of its call, which the kernel does not know while the call is held
        self.futex: Hashable = None
        self.sleep_ns = 0  # what its last sleep for a duration has asked for
        self.looks: tuple[int | None, int | None] = (None, None)  # its last two notices that Go's monitor has seen
        self.written = 0  # by a write that had to wait in its middle
        self.yields = 0  # since it last waited for something, or opened a file


def _own_tid(tid: int, process: Process) -> int:
    return own_id(tid) if process.container else tid
