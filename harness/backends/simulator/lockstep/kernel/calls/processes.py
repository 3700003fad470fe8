"""The births and ends of threads and processes, and the wait for a child."""

from __future__ import annotations

import os

from harness.backends.simulator.lockstep.kernel import procfs
from harness.backends.simulator.lockstep.kernel.abi import P_PIDFD, Call, as_int
from harness.backends.simulator.lockstep.kernel.calls.futexes import wake_joiners
from harness.backends.simulator.lockstep.kernel.calls.table import handles
from harness.backends.simulator.lockstep.kernel.process import Thread
from harness.backends.simulator.lockstep.kernel.scheduler import WAITS
from harness.backends.simulator.lockstep.kernel.seccomp import KERNEL
from harness.backends.simulator.lockstep.kernel.stuck import refuse
from harness.backends.simulator.lockstep.kernel.tree import CLONE_THREAD, CLONE_VFORK, Tree

CLONE_VM, CLONE_FILES = 0x100, 0x400


@handles(Call.ARCH_PRCTL, Call.GETTID, Call.RT_SIGPROCMASK, Call.SET_ROBUST_LIST, Call.SET_TID_ADDRESS)
def first_call(tree: Tree, thread: Thread) -> int:
    """These never wait.  But each new thread or program of glibc, musl and Go begins with one, and so stands still."""
    return KERNEL


@handles(Call.CLONE, Call.FORK, Call.VFORK)
def clone(tree: Tree, thread: Thread) -> int:
    flags = 0
    if thread.number == Call.CLONE:
        flags = thread.arguments[0]
    elif thread.number == Call.VFORK:
        flags = CLONE_VFORK
    is_thread = bool(flags & CLONE_THREAD)
    if is_thread and not flags & CLONE_FILES:
        raise refuse("clone for a thread with descriptors of its own")
    if not is_thread and flags & CLONE_FILES:
        raise refuse("clone for a process that shares its parent's descriptors")
    if not is_thread and flags & CLONE_VM and not flags & CLONE_VFORK:
        raise refuse("clone for a process that shares its parent's memory")
    tree.run_clone(thread, flags)
    return WAITS


@handles(Call.EXECVE, Call.EXECVEAT)
def execve(tree: Tree, thread: Thread) -> int:
    tree.run_exec(thread)
    return WAITS


@handles(Call.EXIT_GROUP)
def exit_group(tree: Tree, thread: Thread) -> int:
    tree.scheduler.now()  # the counter goes away with the process
    return KERNEL


@handles(Call.EXIT)
def exit_(tree: Tree, thread: Thread) -> int:
    process = thread.process
    if len(process.threads) == 1:
        return exit_group(tree, thread)
    if thread.tid == process.pid:
        raise refuse("pthread_exit in its first thread")  # Linux then hides the process's descriptors from us
    tree.run_thread_exit(thread)
    wake_joiners(tree, process)
    return WAITS


@handles(Call.WAIT4)
def wait4(tree: Tree, thread: Thread) -> int:
    which, _, options = map(as_int, thread.arguments[:3])
    if which > 0:
        return _wait_for_child(tree, thread, os.P_PID, which, options)
    if which == -1:
        return _wait_for_child(tree, thread, os.P_ALL, 0, options)
    return _wait_for_child(tree, thread, os.P_PGID, -which, options)


@handles(Call.WAITID)
def waitid(tree: Tree, thread: Thread) -> int:
    kind, which, _, options = map(as_int, thread.arguments[:4])
    if kind == P_PIDFD:
        if not os.get_blocking(thread.process.descriptor(which).fd):
            return KERNEL
        pid = procfs.pid_behind(thread.process.pid, which)
        kind, which = os.P_PID, next((child.own_pid for child in thread.process.children if child.pid == pid), -1)
    return _wait_for_child(tree, thread, kind, which, options)


def _wait_for_child(tree: Tree, thread: Thread, kind: int, which: int, options: int) -> int:
    if options & os.WNOHANG:
        return KERNEL
    children = [child for child in thread.process.children if not child.is_reaped()]
    if kind == os.P_PID:
        children = [child for child in children if child.own_pid == which]
    elif kind == os.P_PGID:
        group = which or thread.process.own_group()
        children = [child for child in children if child.own_group() == group]

    def one_has_ended() -> bool:
        return any(child.has_ended for child in children)

    if not children or one_has_ended():
        return KERNEL
    family = thread.process.children
    youngest = family[-1]  # another thread may start a child, and a subreaper may adopt one
    return tree.scheduler.wait(thread, until=lambda: one_has_ended() or family[-1:] != [youngest])
