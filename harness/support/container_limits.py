"""Explains why Linux has refused virtual time or namespaces, if the limits of a container are the cause.

An engine confines a container in three ways, and `docker run` has an option against each:

- Its seccomp profile forbids calls.  `--cap-add` allows some of them, but never our use of `personality`.
- It mounts files over parts of /proc.  The kernel then refuses a new /proc, which would show those parts.
- Its AppArmor profile forbids each mount, on a host that has AppArmor.

This module looks for the limits themselves, because no sign tells for certain that a process is in a container.
Ask it only after a trial has failed: root with all capabilities, for example, is not hindered by a masked /proc.
"""

from __future__ import annotations

import errno
import os
from collections.abc import Iterable
from functools import cache
from pathlib import Path

from harness.support.system import is_linux

PROC = Path("/proc")
OPTIONS = "--security-opt seccomp=unconfined --security-opt systempaths=unconfined"
APPARMOR_OPTION = "--security-opt apparmor=unconfined"
GIVEN_UP = (
    "Its programs can then make any system call, and its root can change the host's kernel through /proc, "
    "so run only code that you trust, and not as root"
)

ADDR_NO_RANDOMIZE, CLONE_NEWUSER, NO_SUCH_FLAG = 0x40000, 0x10000000, 1
PIDFD_GETFD = 438  # on each processor
TRIALS = {
    "personality": ("personality", (ADDR_NO_RANDOMIZE,)),
    "pidfd_getfd": ("syscall", (PIDFD_GETFD, -1, 0, 0)),
    "process_vm_readv": ("process_vm_readv", (0, 0, 0, 0, 0, 0)),
    "unshare": ("unshare", (CLONE_NEWUSER | NO_SUCH_FLAG,)),
    "setns": ("setns", (-1, 0)),
    "mount": ("mount", (0, 0, 0, 0, 0)),
}
"""A function of libc for each call, and arguments that the kernel accepts or rejects before it looks at any right."""
ERRORS_OF_PROFILES = (errno.EPERM, errno.EACCES, errno.ENOSYS)
EMPTY_MOUNT_POINTS = ("/proc/sys/fs/binfmt_misc", "/proc/fs/nfsd", "/proc/xen")
"""Ordinary machines have mounts there, which hide nothing."""


def limit_on_virtual_time() -> str | None:
    return _limit_on_calls(["personality", "pidfd_getfd", "process_vm_readv"])


def limit_on_namespaces() -> str | None:
    return _limit_on_calls(["unshare", "setns"])


def limit_on_mounts() -> str | None:
    """Return the first limit that a process meets when it mounts /proc in new namespaces."""
    if limit := _limit_on_calls(["unshare", "setns", "mount"]):
        return limit
    if profile := _apparmor_profile():
        return f"the AppArmor profile {profile} applies here, and a container's profile forbids mounts"
    if _is_proc_masked():
        return "parts of /proc are masked, as in a default container, so the kernel mounts no new /proc"
    return None


def container_remedy() -> str:
    """It names all options at once, so that the user does not meet one limit after the other."""
    if _apparmor_profile():
        return f"start the container with {OPTIONS}, and without AppArmor's rules: {APPARMOR_OPTION}. {GIVEN_UP}"
    return f"start the container with {OPTIONS}. {GIVEN_UP}"


def _limit_on_calls(calls: Iterable[str]) -> str | None:
    if "Seccomp:\t2" not in _about_this_process("status"):
        return None
    if forbidden := [call for call in calls if _is_forbidden(call)]:
        return f"a seccomp profile, such as that of a default container, forbids {', '.join(forbidden)}"
    return None


@cache
def _is_forbidden(call: str) -> bool:
    """Try the call in a fork, because a profile may also kill the caller."""
    import ctypes
    import resource  # Windows lacks it

    name, arguments = TRIALS[call]
    function = getattr(ctypes.CDLL(None, use_errno=True), name)
    child = os.fork()
    if child == 0:
        is_refused = False
        try:
            resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
            result = function(*map(ctypes.c_long, arguments))
            is_refused = result < 0 and ctypes.get_errno() in ERRORS_OF_PROFILES
        finally:
            os._exit(int(is_refused))
    _, status = os.waitpid(child, 0)
    return status != 0


def _apparmor_profile() -> str | None:
    label = _about_this_process("attr/apparmor/current") or _about_this_process("attr/current")
    profile, _, mode = label.strip().rpartition(" ")
    return profile if mode == "(enforce)" else None


def _is_proc_masked() -> bool:
    mount_points = [line.split()[1] for line in _about_this_process("mounts").splitlines()]
    return any(path.startswith("/proc/") and path not in EMPTY_MOUNT_POINTS for path in mount_points)


def _about_this_process(file: str) -> str:
    if not is_linux():
        return ""
    try:
        return (PROC / "self" / file).read_text(errors="replace")
    except OSError:
        return ""
