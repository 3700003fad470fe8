"""Calls that would tell real facts: random bytes, the time, the use of the processor, the kernel and the machine."""

from __future__ import annotations

import errno
import os
import struct

from harness.backends.simulator.kernel_release import RELEASE, VERSION
from harness.backends.simulator.lockstep.kernel.abi import (
    INT,
    LONG,
    MICROSECOND,
    MILLISECOND,
    SECOND,
    Call,
    as_int,
    pack_time,
)
from harness.backends.simulator.lockstep.kernel.calls.table import handles
from harness.backends.simulator.lockstep.kernel.clock_code import TICK_NS
from harness.backends.simulator.lockstep.kernel.isolation import HOST_NAME
from harness.backends.simulator.lockstep.kernel.process import Thread
from harness.backends.simulator.lockstep.kernel.scheduler import MONOTONIC_CLOCKS, WALL_CLOCKS
from harness.backends.simulator.lockstep.kernel.tree import Tree

PROCESSORS = 1
"""A runtime that sees more spins while it waits for another thread."""
MEMORY_BYTES = 8 << 30
CPU_NS_PER_CALL = 10 * MICROSECOND
"""A process's processor time follows from its held calls.  So it grows, and repeats."""
RANDOM_BYTES_MAX = 1 << 25
CLOCK_TICK_NS = 10 * MILLISECOND
RUSAGE_CHILDREN = -1

NAME_BYTES = 65
"""The size of each field of a utsname."""
RUSAGE_BYTES = 144
TIMES = struct.Struct("<q24x")  # the user's time; no time of the system or of children
SYSINFO = struct.Struct("<q24xQQ32xH22xI4x")  # uptime, all memory, free memory, processes, the unit of memory


@handles(Call.GETRANDOM)
def getrandom(tree: Tree, thread: Thread) -> int:
    address, size = thread.arguments[:2]
    return random_bytes(tree, thread, address, size)


def random_bytes(tree: Tree, thread: Thread, address: int, size: int) -> int:
    content = tree.random.randbytes(min(size, RANDOM_BYTES_MAX))
    thread.process.memory.write(address, content)
    return len(content)


@handles(Call.CLOCK_GETTIME)
def clock_gettime(tree: Tree, thread: Thread) -> int:
    clock = as_int(thread.arguments[0])
    if clock in WALL_CLOCKS:
        time = _read_wall_clock(tree)
    elif clock in MONOTONIC_CLOCKS:
        time = _read_clock(tree)
    else:
        time = _cpu_time(thread)
    thread.process.memory.write(thread.arguments[1], pack_time(time))
    return 0


@handles(Call.GETTIMEOFDAY)
def gettimeofday(tree: Tree, thread: Thread) -> int:
    time_at, zone_at = thread.arguments[:2]
    if time_at:
        thread.process.memory.write(time_at, pack_time(_read_wall_clock(tree), MICROSECOND))
    if zone_at:
        thread.process.memory.write(zone_at, LONG.pack(0))
    return 0


@handles(Call.TIME)
def time_(tree: Tree, thread: Thread) -> int:
    seconds = _read_wall_clock(tree) // SECOND
    if thread.arguments[0]:
        thread.process.memory.write(thread.arguments[0], LONG.pack(seconds))
    return seconds


@handles(Call.GETRUSAGE)
def getrusage(tree: Tree, thread: Thread) -> int:
    who, usage_at = thread.arguments[:2]
    used = 0 if as_int(who) == RUSAGE_CHILDREN else _cpu_time(thread)
    thread.process.memory.write(usage_at, pack_time(used, MICROSECOND).ljust(RUSAGE_BYTES, b"\0"))
    return 0


@handles(Call.TIMES)
def times(tree: Tree, thread: Thread) -> int:
    if thread.arguments[0]:
        thread.process.memory.write(thread.arguments[0], TIMES.pack(_cpu_time(thread) // CLOCK_TICK_NS))
    return _read_clock(tree) // CLOCK_TICK_NS


@handles(Call.UNAME)
def uname(tree: Tree, thread: Thread) -> int:
    return tell_names(thread, HOST_NAME)


def tell_names(thread: Thread, host_name: str) -> int:
    fields = ("Linux", host_name, RELEASE, VERSION, os.uname().machine, "(none)")
    padded = (field.encode()[: NAME_BYTES - 1].ljust(NAME_BYTES, b"\0") for field in fields)
    thread.process.memory.write(thread.arguments[0], b"".join(padded))
    return 0


@handles(Call.SYSINFO)
def sysinfo(tree: Tree, thread: Thread) -> int:
    facts = SYSINFO.pack(_read_clock(tree) // SECOND, MEMORY_BYTES, MEMORY_BYTES // 2, len(tree.threads), 1)
    thread.process.memory.write(thread.arguments[0], facts)
    return 0


@handles(Call.SCHED_GETAFFINITY)
def sched_getaffinity(tree: Tree, thread: Thread) -> int:
    _, size, mask_at = thread.arguments[:3]
    if as_int(size) < LONG.size:
        return -errno.EINVAL
    thread.process.memory.write(mask_at, LONG.pack((1 << PROCESSORS) - 1))
    return LONG.size


@handles(Call.GETCPU)
def getcpu(tree: Tree, thread: Thread) -> int:
    for address in filter(None, thread.arguments[:2]):  # of the processor's number, and of its NUMA node's
        thread.process.memory.write(address, INT.pack(0))
    return 0


@handles(Call.SCHED_SETAFFINITY)
def sched_setaffinity(tree: Tree, thread: Thread) -> int:
    return 0  # the processors that it chooses from are not real


def _read_clock(tree: Tree) -> int:
    scheduler = tree.scheduler
    scheduler.advance_to(scheduler.now() + TICK_NS)
    return scheduler.now()


def _read_wall_clock(tree: Tree) -> int:
    return _read_clock(tree) + tree.scheduler.wall_offset


def _cpu_time(thread: Thread) -> int:
    return thread.process.held_calls * CPU_NS_PER_CALL
