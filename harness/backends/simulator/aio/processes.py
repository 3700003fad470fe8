"""Lets a node look up its own process, and keeps it away from the real processes of the machine.

All nodes run in one real process, whose pid differs from run to run.  So each life has a made-up pid.  It lies above
the largest pid of Linux, and so not even native code can reach a real process through it.

A pid exists if it belongs to a life that is alive, or to the parent of all.  A query for such a pid is answered for the
real process of the run.  Any other pid does not exist.  `procfs` has the files of these processes.
"""

from __future__ import annotations

import errno
import os
import posix
import resource
import signal
from collections.abc import Callable
from functools import partial
from typing import Any

from harness.backends.simulator.aio import fence
from harness.backends.simulator.aio.after_import import after_import
from harness.backends.simulator.aio.node import AsyncioNode, lives
from harness.backends.simulator.aio.patching import patch
from harness.backends.simulator.aio.threads import MAIN

PID_MAX_LIMIT = 1 << 22
PARENT_PID = PID_MAX_LIMIT + 1
_WITHOUT_PID = ("sched_yield", "sched_param", "sched_get_priority_min", "sched_get_priority_max")


def pid_of(life: AsyncioNode) -> int:
    return PID_MAX_LIMIT + life.pid


def life_of(node: AsyncioNode, pid: int) -> AsyncioNode | None:
    """Return the life that stands for this pid.  A shared module may have kept the pid of the life that imported it."""
    if pid in (pid_of(node), PARENT_PID, posix.getpid()):  # native code and the link /proc/self give the real one
        return node
    return next((life for life in lives if life.alive and pid_of(life) == pid), None)


def _real_pid(node: AsyncioNode, pid: int) -> int:
    is_own_thread = pid == MAIN or pid in node.threads.started  # Linux takes the id of a thread as a pid
    if pid != 0 and not is_own_thread and life_of(node, pid) is None:
        raise ProcessLookupError(errno.ESRCH, os.strerror(errno.ESRCH))
    return posix.getpid()


def _with_real_pid(real: Callable[..., Any], node: AsyncioNode, pid: int, *args: Any, **options: Any) -> Any:
    return real(_real_pid(node, pid), *args, **options)


def _priority(real: Callable[..., Any], node: AsyncioNode, which: int, who: int, *value: int) -> Any:
    """The node is alone in its group, and the only process of its user."""
    pid = who if which == os.PRIO_PROCESS else 0
    return real(os.PRIO_PROCESS, _real_pid(node, pid), *value)


def _leader(node: AsyncioNode, pid: int = 0) -> int:
    """Each life leads its own group and session, as under a supervisor."""
    _real_pid(node, pid)  # raises the error for a pid that does not exist
    return pid or pid_of(node)


def _kill(node: AsyncioNode, pid: int, number: int) -> None:
    """Signal 0 only asks whether the process exists, as the reader of a pid file does."""
    if number != 0:
        fence.refuse("sends a signal")
    _real_pid(node, abs(pid))


def _translate_pids(owner: object, names: list[str]) -> None:
    for name in names:
        if hasattr(owner, name):
            patch(owner, name, partial(_with_real_pid, getattr(owner, name)))


def _adapt_psutil(psutil: Any) -> None:
    """psutil reads most from /proc, and asks its native code for the rest."""
    platform = psutil._psplatform
    for native in filter(None, (vars(platform).get("cext"), vars(platform).get("cext_posix"))):
        names = [name for name in vars(native) if name.startswith("proc_") or name in ("getpriority", "setpriority")]
        _translate_pids(native, names)


def install() -> None:
    patch(os, "getpid", pid_of)
    patch(os, "getppid", lambda _: PARENT_PID)
    for name in ("getpgrp", "getpgid", "getsid"):
        patch(os, name, _leader)
    for name in ("kill", "killpg"):
        patch(os, name, _kill)
    for name in ("getpriority", "setpriority"):
        patch(os, name, partial(_priority, getattr(os, name)))
    _translate_pids(os, [name for name in vars(os) if name.startswith("sched_") and name not in _WITHOUT_PID])
    _translate_pids(resource, ["prlimit"])
    after_import("psutil", _adapt_psutil)
    if hasattr(os, "pidfd_open"):
        patch(os, "pidfd_open", lambda *_, **__: fence.refuse("opens a descriptor of a process"))
    for name in {"pidfd_send_signal", "pthread_kill"} & set(vars(signal)):
        patch(signal, name, lambda *_: fence.refuse("sends a signal"))
