"""What makes supervised programs one container: a root, and namespaces for process ids, IPC and the host name.

A `Container` lasts for one life.  Its first program is process 1.  A later one, such as a health check, is a *visitor*:
it joins the namespaces of process 1, as with `docker exec`.  Each program has its own filter, and so its own `Tree`.

A process has two ids.  `pid` is the one in our namespace, and `own_pid` the one that the container's calls name.

The end of process 1 kills all other processes, and the kernel completes it only when these are reaped.  The first
process of a visitor is our child.  So whatever waits for the end of process 1 must call `reap_visitors` meanwhile.

The container has one real user, the run's.  `machine/users.py` pretends the others.  This is no sandbox.
"""

from __future__ import annotations

import os
import signal
import socket
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple, NoReturn, Protocol

from harness.backends.simulator.lockstep.kernel import isolation
from harness.backends.simulator.lockstep.kernel.abi import Call, open_pidfd, system_call
from harness.backends.simulator.lockstep.kernel.isolation import CLONE_NEWIPC, CLONE_NEWPID, CLONE_NEWUTS
from harness.backends.simulator.lockstep.kernel.root import Root

PR_CAPBSET_DROP, CAPABILITIES_MAX = 24, 64
KEPT_CAPABILITIES = (0, 1, 3, 4, 5, 6, 7, 8, 10, 13, 18, 29, 31)
"""Docker's defaults, without MKNOD."""


class Ids(NamedTuple):
    """The ids that a process seems to have.  `users` and `groups` have the real, the effective and the saved one."""

    users: tuple[int, int, int] = (0, 0, 0)
    groups: tuple[int, int, int] = (0, 0, 0)
    further_groups: tuple[int, ...] = ()


class ProcessTree(Protocol):
    """What a container needs of a `Tree`."""

    first_pid: int

    def reap_first(self) -> None: ...


class Container:
    """`ids` are those with which each program starts.  `trees` has the programs, each with a call that wakes it."""

    def __init__(self, root: Root, hostname: str, ids: Ids) -> None:
        self.root, self.hostname, self.ids = root, hostname, ids
        self.trees: dict[ProcessTree, Callable[[], None]] = {}
        self.first_pid: int | None = None
        self._first_pidfd = -1
        self._has_own_init = False

    def fork(self) -> int:
        """As `os.fork`, into the container's PID namespace.  The child must call `enter`.  Raises OSError."""
        ours = os.open("/proc/self/ns/pid", os.O_RDONLY)
        pid = None
        try:
            if self.first_pid is None:
                system_call(Call.UNSHARE, CLONE_NEWPID)
            else:
                system_call(Call.SETNS, self._first_pidfd, CLONE_NEWPID)
            pid = os.fork()
        finally:
            if pid != 0:
                system_call(Call.SETNS, ours, CLONE_NEWPID)
            os.close(ours)
        if pid and self.first_pid is None:
            self.first_pid, self._first_pidfd = pid, open_pidfd(pid)
        return pid

    def enter(self) -> None:
        """Nothing can be imported afterwards.  Raises OSError."""
        if self.first_pid is None:
            system_call(Call.UNSHARE, CLONE_NEWIPC | CLONE_NEWUTS)
            socket.sethostname(self.hostname)
            isolation.mount_read_only_proc(Path(self.root.path, "proc"))  # entry scripts try `sysctl -w`
        else:
            system_call(Call.SETNS, self._first_pidfd, CLONE_NEWIPC | CLONE_NEWUTS)
        os.chroot(self.root.path)
        os.chdir("/")
        for capability in range(CAPABILITIES_MAX):
            if capability not in KEPT_CAPABILITIES:
                with suppress(OSError):  # this kernel has fewer
                    system_call(Call.PRCTL, PR_CAPBSET_DROP, capability, 0, 0, 0)

    def start_init(self) -> None:
        """As `docker run --init`.  This process 1 is not supervised: it only lets the kernel reap orphans."""
        has_entered, closed_on_entry = os.pipe()
        if self.fork() == 0:
            self._be_init()
        self._has_own_init = True
        os.close(closed_on_entry)
        os.read(has_entered, 1)
        os.close(has_entered)

    def _be_init(self) -> NoReturn:
        try:
            self.enter()
            signal.signal(signal.SIGCHLD, signal.SIG_IGN)
            system_call(Call.CLOSE_RANGE, 0, 2**31 - 1, 0)
            while True:
                signal.pause()
        finally:
            os._exit(1)

    def reap_visitors(self, awaited_pid: int) -> None:
        """Reap those that the end of process 1 has killed.  A visitor that ends by itself must keep its exit code."""
        if awaited_pid != self.first_pid:
            return
        for tree in self.trees:
            if tree.first_pid != self.first_pid:
                tree.reap_first()

    def close(self) -> None:
        """Call this when all its programs are killed."""
        if self.first_pid is None:
            return
        if self._has_own_init:
            os.kill(self.first_pid, signal.SIGKILL)
            os.waitpid(self.first_pid, 0)
        os.close(self._first_pidfd)
