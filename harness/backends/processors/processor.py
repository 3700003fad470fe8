"""What the harness must know of a processor, and of Linux on it."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from typing import NamedTuple

COMMON_CALLS = """
    pidfd_send_signal=424 io_uring_setup=425 io_uring_enter=426 io_uring_register=427 open_tree=428 move_mount=429
    fsopen=430 fsconfig=431 fsmount=432 fspick=433 pidfd_open=434 clone3=435 close_range=436 openat2=437
    pidfd_getfd=438 faccessat2=439 process_madvise=440 epoll_pwait2=441 mount_setattr=442 quotactl_fd=443
    landlock_create_ruleset=444 landlock_add_rule=445 landlock_restrict_self=446 memfd_secret=447
    process_mrelease=448 futex_waitv=449 set_mempolicy_home_node=450 cachestat=451 fchmodat2=452
    map_shadow_stack=453 futex_wake=454 futex_wait=455 futex_requeue=456 statmount=457 listmount=458
    lsm_get_self_attr=459 lsm_set_self_attr=460 lsm_list_modules=461 mseal=462 setxattrat=463 getxattrat=464
    listxattrat=465 removexattrat=466 open_tree_attr=467
"""
"""Since Linux 5.1, a new call has the same number on all processors.  These are all up to Linux 6.15."""


class Stat(NamedTuple):
    """The fields of `struct stat`.  `times` has the seconds and nanoseconds of the access, the write and the change."""

    device: int
    inode: int
    links: int
    mode: int
    user: int
    group: int
    special_device: int
    size: int
    block_bytes: int
    blocks: int
    times: tuple[int, ...]


class GoCode(NamedTuple):
    """The places in Go's runtime that `lockstep/kernel/go_code.py` changes.  Each pattern has a group `place`."""

    sweepers_test: re.Pattern[bytes]
    jump_if_below: Callable[[int], int]
    """Given the first byte of a "jump if not equal", it returns that of a "jump if below" to the same address."""
    cycle_counters: tuple[re.Pattern[bytes], ...] = ()
    """The first that is found counts."""
    constant_cycles: Callable[[int], bytes] | None = None


class CounterCode(NamedTuple):
    """For a counter of the processor that programs take for a clock: see `lockstep/kernel/system_counter.py`."""

    find_readings: Callable[[bytes], dict[int, bytes]]
    """Given machine code, it returns each instruction that reads the counter or its rate, by its offset."""
    redirect: Callable[[Mapping[int, bytes], range, int], dict[int, bytes]]
    """Given these, the free room and the address of our clock, it returns the new code if that fits."""


class Processor(NamedTuple):
    name: str

    audit_arch: int
    """How seccomp names it."""
    calls: Mapping[str, int]
    """The number of each system call.  Linux has never had `tuxcall`, so our clock's code can use its number."""
    open_flags: Mapping[str, int]
    """Those that differ between processors."""
    own_prctls: str
    """The operations of `prctl` for its own state, as a row of `lockstep/kernel/decisions/` names them."""
    pack_stat: Callable[[Stat], bytes]
    cpu_info: str
    """What a simulated program reads in /proc/cpuinfo."""
    smaps: str
    """What it reads in /proc/PID/smaps."""

    vdso_prefix: str
    jump: Callable[[int, int], bytes]
    """Given a distance and the size of a function, it returns a jump to put at the start of that function."""
    virtual_clocks: Mapping[str, bytes]
    """The functions of `lockstep/kernel/clock_code.py`.  They call each other, so their order and lengths are fixed."""
    skewed_clocks: Mapping[str, bytes]
    """The same for `local/vdso_clock.py`."""

    go: GoCode
    counter: CounterCode | None
    ends_with_a_call: re.Pattern[bytes]
    """It fits the machine code in front of a return address."""
    parking_call_at: int | None
    """Where `virtual_clocks` make a system call.  None if `lockstep/kernel/spins/` cannot park a thread there."""


def numbered_calls(own_calls: str) -> dict[str, int]:
    """Each word of the text is NAME=NUMBER."""
    pairs = (word.split("=") for word in (own_calls + COMMON_CALLS).split())
    return {name: int(number) for name, number in pairs}
