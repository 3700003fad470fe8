"""What /proc tells about a supervised thread (proc(5)).  It must show our own PID namespace."""

from __future__ import annotations

import os
import re
import time
from pathlib import Path
from typing import NamedTuple

RUNNING, ASLEEP, IN_KILLABLE_WAIT, ZOMBIE, GONE = "R", "S", "D", "Z", "X"
STANDING = (ASLEEP, IN_KILLABLE_WAIT, ZOMBIE, GONE)
YIELDS_MAX, LOOK_EVERY_S, PATIENCE_S = 20, 0.0002, 60
FILE_BYTES_MAX = 1 << 16
PROCESS_CPU_CLOCK = 2
STATUS = re.compile(
    r"\nState:\s(\w).*?\nPPid:\s(\d+).*\nSigPnd:\s(\w+)\nShdPnd:\s(\w+)\nSigBlk:\s(\w+)\nSigIgn:\s\w+\nSigCgt:\s(\w+)",
    re.DOTALL,
)


class Status(NamedTuple):
    """Sets of signals are masks: see `signal_bit`.  `pending` includes the signals for the whole process."""

    state: str
    pending: int = 0
    blocked: int = 0
    caught: int = 0
    parent: int = 0


class Area(NamedTuple):
    """A line of /proc/PID/maps."""

    start: int
    end: int
    is_shared: bool
    is_code: bool
    offset: int
    inode: int
    name: str


def signal_bit(number: int) -> int:
    return 1 << (number - 1)


def _read(path: str) -> str:
    """The result is empty if the thread or the descriptor is gone."""
    try:
        fd = os.open(path, os.O_RDONLY)
        try:
            return os.read(fd, FILE_BYTES_MAX).decode(errors="replace")
        finally:
            os.close(fd)
    except (FileNotFoundError, ProcessLookupError):
        return ""


def status_of(pid: int, tid: int) -> Status:
    found = STATUS.search(_read(f"/proc/{pid}/task/{tid}/status"))
    if found is None:
        return Status(GONE)
    state, parent, *masks = found.groups()
    for_thread, for_process, blocked, caught = (int(mask, 16) for mask in masks)
    return Status(state, for_thread | for_process, blocked, caught, int(parent))


def own_id(tid: int, kind: str = "NSpid") -> int:
    """Return an id as the thread's own PID namespace has it, or -1.  "NSpgid" is the id of its process group."""
    found = re.search(rf"\n{kind}:.*\t(\d+)\n", _read(f"/proc/{tid}/status"))
    return int(found[1]) if found else -1


def umask_of(tid: int) -> int:
    found = re.search(r"\nUmask:\t(\d+)", _read(f"/proc/{tid}/status"))
    return int(found[1], 8) if found else 0


def await_state(pid: int, tid: int, states: tuple[str, ...]) -> Status:
    """Wait while the kernel does a short piece of work for a thread, such as its exit.  Raises TimeoutError."""
    for look in range(int(PATIENCE_S / LOOK_EVERY_S)):
        status = status_of(pid, tid)
        if status.state in states:
            return status
        if look < YIELDS_MAX:
            os.sched_yield()
        else:
            time.sleep(LOOK_EVERY_S)
    raise TimeoutError(f"a thread stays in the state {status.state}")


def areas_of(pid: int) -> list[Area]:
    areas = []
    for line in Path(f"/proc/{pid}/maps").read_text(errors="surrogateescape").splitlines():
        addresses, rights, offset, _, inode, *name = line.split(maxsplit=5)
        start, end = (int(address, 16) for address in addresses.split("-"))
        areas.append(Area(start, end, rights.endswith("s"), "x" in rights, int(offset, 16), int(inode), "".join(name)))
    return areas


def threads_of(pid: int) -> list[int]:
    return [int(entry.name) for entry in Path(f"/proc/{pid}/task").iterdir()]


def children_of(pid: int, tid: int) -> list[int]:
    return [int(word) for word in Path(f"/proc/{pid}/task/{tid}/children").read_text().split()]


def descriptor_info(pid: int | str, fd: int | str) -> dict[str, str]:
    pairs = (line.partition(":") for line in _read(f"/proc/{pid}/fdinfo/{fd}").splitlines())
    return {name: value.strip() for name, _, value in pairs}


def pid_behind(pid: int, pidfd: int) -> int:
    """Return the process that a pidfd stands for, or -1."""
    return int(descriptor_info(pid, pidfd).get("Pid", -1))


def ticks_of(pid: int, tid: int) -> tuple[int, int]:
    """Return a thread's processor time in its own code, and in the kernel.  A tick is 10 ms."""
    fields = _read(f"/proc/{pid}/task/{tid}/stat").rpartition(")")[2].split()
    return (int(fields[11]), int(fields[12])) if fields else (0, 0)


def processor_time(pid: int) -> float:
    try:
        return time.clock_gettime(~pid << 3 | PROCESS_CPU_CLOCK)  # as clock_getcpuclockid(3) computes it
    except OSError:
        return 0.0
