"""Waits for several descriptors.  We poll our copies, and the kernel does the call once one of them is ready."""

from __future__ import annotations

import errno
import select
import struct

from harness.backends.simulator.lockstep.kernel.abi import (
    LONG,
    MICROSECOND,
    MILLISECOND,
    Call,
    as_int,
    pack_time,
)
from harness.backends.simulator.lockstep.kernel.calls.signalfds import as_seen_by, await_signalfds
from harness.backends.simulator.lockstep.kernel.calls.signals import apply_mask
from harness.backends.simulator.lockstep.kernel.calls.table import handles, never_restarted
from harness.backends.simulator.lockstep.kernel.process import Condition, Descriptor, Thread, readiness
from harness.backends.simulator.lockstep.kernel.scheduler import SLACK_NS
from harness.backends.simulator.lockstep.kernel.seccomp import KERNEL
from harness.backends.simulator.lockstep.kernel.tree import Tree

POLL_FD = struct.Struct("<iHH")  # the descriptor, the wanted events, the found events
SELECT_EVENTS = (select.POLLIN, select.POLLOUT, select.POLLPRI)
DESCRIPTORS_MAX = 1 << 20
TIMED_OUT = 0


@handles(Call.EPOLL_WAIT, Call.EPOLL_PWAIT, Call.EPOLL_PWAIT2)
def epoll_wait(tree: Tree, thread: Thread) -> int:
    number, _, _, timeout_argument, mask_at, _ = thread.arguments
    if thread.number == Call.EPOLL_PWAIT2:
        timeout = _timeout_at(thread, timeout_argument)
    else:
        timeout = _milliseconds(timeout_argument)
    if timeout == 0:
        return KERNEL
    if thread.number == Call.EPOLL_WAIT:
        mask_at = 0
    epoll = thread.process.descriptor(as_int(number))
    return _wait(tree, thread, (epoll,), epoll.is_readable, timeout, mask_at)


@handles(Call.POLL, Call.PPOLL)
def poll(tree: Tree, thread: Thread) -> int:
    rows_at, count, timeout_argument, mask_at = thread.arguments[:4]
    if thread.number == Call.PPOLL:
        timeout = _timeout_at(thread, timeout_argument)
    else:
        timeout, mask_at = _milliseconds(timeout_argument), 0
    if timeout == 0 or not 0 <= as_int(count) <= DESCRIPTORS_MAX:
        return KERNEL
    memory = thread.process.memory
    rows = list(POLL_FD.iter_unpack(memory.read(rows_at, as_int(count) * POLL_FD.size)))
    answer = _wait_for_any(tree, thread, [(fd, events) for fd, events, _ in rows if fd >= 0], timeout, mask_at)
    if answer == TIMED_OUT:
        memory.write(rows_at, b"".join(POLL_FD.pack(fd, events, 0) for fd, events, _ in rows))
    return answer


@handles(Call.SELECT, Call.PSELECT6)
def select_(tree: Tree, thread: Thread) -> int:
    count, *sets_at, timeout_at, mask_pointer_at = thread.arguments
    count, memory = as_int(count), thread.process.memory
    unit = MICROSECOND if thread.number == Call.SELECT else 1
    timeout = _timeout_at(thread, timeout_at, unit)
    if timeout == 0 or not 0 <= count <= DESCRIPTORS_MAX:
        return KERNEL
    mask_at = 0
    if thread.number == Call.PSELECT6 and mask_pointer_at:
        (mask_at,) = LONG.unpack(memory.read(mask_pointer_at, LONG.size))
    set_bytes = (count + 7) // 8
    wanted = []
    for set_at, events in zip(sets_at, SELECT_EVENTS, strict=True):
        if set_at:
            bits = int.from_bytes(memory.read(set_at, set_bytes), "little")
            wanted += [(fd, events) for fd in range(min(count, bits.bit_length())) if bits >> fd & 1]
    answer = _wait_for_any(tree, thread, wanted, timeout, mask_at)
    if answer == TIMED_OUT:
        memory.write(timeout_at, pack_time(0))
        for set_at in filter(None, sets_at):
            memory.write(set_at, bytes(set_bytes))
    elif answer == KERNEL and thread.deadline is not None:
        memory.write(timeout_at, pack_time(thread.deadline - tree.scheduler.now(), unit))  # Linux tells the rest
    return answer


def _milliseconds(argument: int) -> int | None:
    milliseconds = as_int(argument)
    return None if milliseconds < 0 else milliseconds * MILLISECOND


def _timeout_at(thread: Thread, address: int, unit: int = 1) -> int | None:
    return thread.process.memory.read_time(address, unit) if address else None


def _wait_for_any(tree: Tree, thread: Thread, wanted: list[tuple[int, int]], timeout: int | None, mask_at: int) -> int:
    """`wanted` has pairs of a descriptor's number and events."""
    try:
        descriptors = tuple(thread.process.descriptor(number) for number, _ in wanted)
    except OSError as error:
        if error.errno == errno.EBADF:
            return KERNEL  # which tells of the bad descriptor at once
        raise
    events_by_fd: dict[int, int] = {}
    for descriptor, (_, events) in zip(descriptors, wanted, strict=True):
        events_by_fd[descriptor.fd] = events_by_fd.get(descriptor.fd, 0) | events
    return _wait(tree, thread, descriptors, readiness(events_by_fd), timeout, mask_at)


def _wait(
    tree: Tree, thread: Thread, watched: tuple[Descriptor, ...], is_ready: Condition, timeout: int | None, mask_at: int
) -> int:
    """Return KERNEL, TIMED_OUT or WAITS.  `mask_at` has the signals that are blocked during the call, or is 0."""
    if tree.signalfd_signals:
        is_ready = as_seen_by(tree, thread, is_ready)
    if is_ready():
        return KERNEL
    scheduler = tree.scheduler
    if thread.deadline is not None:
        if thread.deadline <= scheduler.now():
            return TIMED_OUT
    elif timeout is not None:
        thread.deadline = scheduler.now() + timeout + SLACK_NS
    if mask_at and apply_mask(thread, mask_at):
        return KERNEL
    if tree.signalfd_signals:
        await_signalfds(tree, thread)
    thread.yields = 0
    return scheduler.wait(thread, until=is_ready, watched=watched, interrupted=never_restarted)
