"""Runs a node's programs with the node's network, and with process ids, mounts and a host name of their own.

This script is `python -I -S init.py JSON`, so it imports only the standard library.  It forks the first process of a
PID namespace.  When that process ends, the kernel kills all others, even a daemon that has cleared its environment.

SIGTERM goes to all programs.  SIGUSR1 kills them, and so does the end of the harness.  The node has ended when a
program fails, or when no process is left.
"""

import ctypes
import fcntl
import importlib
import json
import os
import signal
import socket
import struct
import sys
import time
from contextlib import suppress
from typing import Any

NEWNS, NEWUTS, NEWIPC, NEWPID = 0x20000, 0x4000000, 0x8000000, 0x20000000
MS_RDONLY, MS_BIND, MS_REC, MS_SLAVE, PR_SET_PDEATHSIG = 1, 0x1000, 0x4000, 0x80000, 1
SIGNALS = {signal.SIGTERM, signal.SIGUSR1, signal.SIGCHLD, signal.SIGIO}
PTRACE_TRACEME, PTRACE_DETACH, AT_SYSINFO_EHDR = 0, 17, 33
LOOK_EVERY_S = 0.5
TRACE_ATTEMPTS, TRACE_EVERY_S = 500, 0.01
_libc = ctypes.CDLL(None, use_errno=True)
sys.path.append(os.path.dirname(os.path.dirname(__file__)) + "/local")  # noqa: PTH120
confine = importlib.import_module("confine")  # by its package, it would import the harness


def _exit_code(status: int) -> int:
    code = os.waitstatus_to_exitcode(status)
    return code if code >= 0 else 128 - code


def _show_own_interfaces() -> None:
    """Let /sys/class/net have the node's MAC address, and not the machine's.  Runtimes read their limits in cgroups."""
    cgroups = os.open("/sys/fs/cgroup", os.O_PATH)
    confine.mount("sysfs", "/sys", "sysfs", MS_RDONLY)
    confine.mount(f"/proc/self/fd/{cgroups}", "/sys/fs/cgroup", flags=MS_BIND | MS_REC)


def _furnish(node: dict[str, Any]) -> None:
    confine.mount("none", "/", flags=MS_REC | MS_SLAVE)  # no mount below reaches the machine
    if node["confinement"]:
        confine.enter(node["confinement"])
    for target, source in node["binds"].items():
        confine.mount(source, target, flags=MS_BIND | MS_REC)
    with suppress(OSError):  # a container that hides parts of /proc refuses this
        confine.mount("proc", "/proc", "proc")
    with suppress(OSError):
        _show_own_interfaces()
    if not any(source.startswith("/dev/shm/") for source in node["binds"].values()):
        confine.mount("tmpfs", "/dev/shm", "tmpfs")
    socket.sethostname(node["name"])
    os.chdir(node["directory"])


def _spawn(node: dict[str, Any], command: list[str]) -> int:
    inherited = {name: value for name, value in os.environ.items() if not name.lower().endswith("_proxy")}
    environment = inherited | node["environment"]
    if node["vdso"]:
        return _spawn_patched(command, environment, *node["vdso"])
    return os.posix_spawn(command[0], command, environment, setsigmask=(), setsigdef=[signal.SIGPIPE])


def _spawn_patched(command: list[str], environment: dict[str, str], header: str, writes: list[Any]) -> int:
    """Start a program whose very first reading of the clock is skewed.  The kernel stops a traced child at its exec."""
    child = os.fork()
    if not child:
        for _ in range(TRACE_ATTEMPTS):  # the harness may be tracing this process for a moment
            if not (failed := _libc.ptrace(PTRACE_TRACEME, 0, None, None)):
                break
            time.sleep(TRACE_EVERY_S)
        confine.check(failed, "tracing, for a skewed clock")
        signal.signal(signal.SIGPIPE, signal.SIG_DFL)
        signal.pthread_sigmask(signal.SIG_SETMASK, ())
        os.execve(command[0], command, environment)
    os.waitid(os.P_PID, child, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
    with suppress(OSError, KeyError, struct.error):  # the harness patches later what is missed here
        _patch_vdso(child, bytes.fromhex(header), writes)
    _libc.ptrace(PTRACE_DETACH, child, None, None)
    return child


def _patch_vdso(child: int, header: bytes, writes: list[Any]) -> None:
    if os.readlink("/proc/self") != "1":  # noqa: PTH115
        return  # this is the machine's /proc, where the child's id belongs to a stranger
    with open(f"/proc/{child}/auxv", "rb") as vector:  # noqa: PTH123
        start = dict(struct.iter_unpack("<QQ", vector.read()))[AT_SYSINFO_EHDR]
    with open(f"/proc/{child}/mem", "r+b", buffering=0) as memory:  # noqa: PTH123
        if os.pread(memory.fileno(), len(header), start) == header:
            for place, content in writes:
                os.pwrite(memory.fileno(), bytes.fromhex(content), start + place)


def _supervise(node: dict[str, Any]) -> int:
    for step in node["steps"]:
        if code := _exit_code(os.waitpid(_spawn(node, step), 0)[1]):
            os.write(2, f"init_commands: {step[0]} ended with exit code {code}\n".encode())
            return code
    if node["steps"]:
        os.unlink(node["unfinished"])  # noqa: PTH108 (pathlib would slow down each start)
    programs = {_spawn(node, command) for command in node["commands"]}
    while True:
        if signal.sigwait(SIGNALS) == signal.SIGTERM:
            programs.clear()  # an exit code after SIGTERM is no failure
            assert os.getpid() == 1  # only then -1 means the processes of this namespace
            with suppress(ProcessLookupError):
                os.kill(-1, signal.SIGTERM)
        try:
            while (ended := os.waitpid(-1, os.WNOHANG))[0]:
                if ended[0] in programs and ended[1]:
                    return _exit_code(ended[1])
        except ChildProcessError:
            return 0


def _pipe() -> tuple[int, int]:
    """Return a pipe for the programs' output, which sends SIGIO.  A `disk` fault would hit their writes to a file."""
    reader, writer = os.pipe()
    fcntl.fcntl(reader, fcntl.F_SETOWN, os.getpid())
    fcntl.fcntl(reader, fcntl.F_SETFL, os.O_ASYNC | os.O_NONBLOCK)
    os.fchmod(writer, 0o622)  # a program that has changed its user may open /dev/stdout
    return reader, writer


def _log(reader: int) -> None:
    with suppress(OSError):
        os.write(1, os.read(reader, fcntl.fcntl(reader, fcntl.F_GETPIPE_SZ)))


def main(node: dict[str, Any]) -> int:
    ids = node["ids"] or (os.geteuid(), os.getegid())
    signal.pthread_sigmask(signal.SIG_BLOCK, SIGNALS)
    for namespace in [os.open(path, os.O_RDONLY) for path in node["namespaces"]]:
        confine.check(_libc.setns(namespace, 0), "entering the node's network")
    confine.check(_libc.unshare(NEWNS | NEWUTS | NEWIPC | NEWPID), "namespaces for the node")
    reader, writer = _pipe()
    first = os.fork()
    if not first:
        os.dup2(writer, 1)
        os.dup2(writer, 2)
        _furnish(node)
        if ids[0] != os.geteuid():
            confine.become(*ids)  # some servers refuse to run as root
        _libc.prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
        return _supervise(node)
    while not (ended := os.waitpid(first, os.WNOHANG))[0]:
        number = getattr(signal.sigtimedwait(SIGNALS, LOOK_EVERY_S), "si_signo", None)
        _log(reader)
        if number == signal.SIGUSR1 or os.getppid() != node["harness"]:
            os.kill(first, signal.SIGKILL)
        elif number == signal.SIGTERM:
            os.kill(first, signal.SIGTERM)
    _log(reader)
    return _exit_code(ended[1])


if __name__ == "__main__":
    try:
        os._exit(main(json.loads(sys.argv[1])))
    except OSError as error:
        sys.exit(f"cannot be started: {error}")
