"""Stops one thread, and lets it go on by single instructions (ptrace(2))."""

from __future__ import annotations

import ctypes
import os
import signal
import struct
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import NamedTuple

from harness.backends.simulator.lockstep.kernel.abi import Call, system_call
from harness.backends.simulator.lockstep.kernel.process import Thread
from harness.backends.simulator.lockstep.kernel.procfs import signal_bit

SINGLE_STEP, GET_REGISTERS, SET_REGISTERS, DETACH = 9, 12, 13, 17
GET_REGISTER_SET, SEIZE, INTERRUPT, GET_MASK, SET_MASK = 0x4204, 0x4206, 0x4207, 0x420A, 0x420B
EVENT_STOP = 128
ALL_THREADS = 0x40000000
EXTENDED_STATE, EXTENDED_STATE_BYTES_MAX = 0x202, 1 << 14
NO_CALL = (1 << 64) - 1
RESUME_FLAG = 1 << 16
"""The processor sets it in some interrupts, so it tells of real time."""
LAYOUT = struct.Struct("<27Q")


class Registers(NamedTuple):
    """As `user_regs_struct`.  `call` is the system call in which the thread was stopped, or NO_CALL."""

    r15: int
    r14: int
    r13: int
    r12: int
    rbp: int
    rbx: int
    r11: int
    r10: int
    r9: int
    r8: int
    rax: int
    rcx: int
    rdx: int
    rsi: int
    rdi: int
    call: int
    rip: int
    cs: int
    flags: int
    rsp: int
    ss: int
    fs_base: int
    gs_base: int
    ds: int
    es: int
    fs: int
    gs: int


class Tracee:
    """All methods raise OSError if the thread is killed from outside."""

    def __init__(self, thread: Thread) -> None:
        self._tid = thread.tid
        self._is_first = thread.tid == thread.process.pid
        self._buffer = ctypes.create_string_buffer(LAYOUT.size)
        self._buffer_at = ctypes.addressof(self._buffer)
        self._own_mask: int | None = None
        self.own_signal = 0
        """The signal that the thread was about to take when it stopped.  It gets it when we leave."""

    def request(self, request: int, address: int = 0, data: int = 0) -> None:
        system_call(Call.PTRACE, request, self._tid, address, data)

    def await_stop(self, *, after_step: bool = False) -> None:
        found = os.waitid(os.P_PID, self._tid, os.WSTOPPED | os.WEXITED | os.WNOWAIT | ALL_THREADS)
        assert found is not None
        if found.si_code != os.CLD_TRAPPED:
            if not self._is_first:  # or its process could not end.  The tree reaps a first thread
                os.waitid(os.P_PID, self._tid, os.WEXITED | ALL_THREADS)
            raise ProcessLookupError
        is_ours = found.si_status >> 8 == EVENT_STOP or (after_step and found.si_status == signal.SIGTRAP)
        if not is_ours:
            self.own_signal = found.si_status

    def registers(self) -> Registers:
        self.request(GET_REGISTERS, 0, self._buffer_at)
        registers = Registers._make(LAYOUT.unpack(self._buffer))
        if registers.flags & RESUME_FLAG:
            return registers._replace(flags=registers.flags & ~RESUME_FLAG)
        return registers

    def set_registers(self, registers: Registers) -> None:
        LAYOUT.pack_into(self._buffer, 0, *registers)
        self.request(SET_REGISTERS, 0, self._buffer_at)

    def vector_registers(self) -> bytes:
        """Also those for floating point."""
        state = ctypes.create_string_buffer(EXTENDED_STATE_BYTES_MAX)
        vector = (ctypes.c_ulong * 2)(ctypes.addressof(state), len(state))
        self.request(GET_REGISTER_SET, EXTENDED_STATE, ctypes.addressof(vector))
        return state.raw

    def step(self) -> bool:
        """Return False if a signal of the thread's own has come in between.  It must not be stepped further."""
        if self._own_mask is None:  # a step raises SIGTRAP.  If that is blocked, Linux drops the program's handler
            mask = ctypes.c_ulong()
            self.request(GET_MASK, ctypes.sizeof(mask), ctypes.addressof(mask))
            self._own_mask = mask.value
            self._set_mask(mask.value & ~signal_bit(signal.SIGTRAP))
        self.request(SINGLE_STEP)
        self.await_stop(after_step=True)
        return not self.own_signal

    def leave(self) -> None:
        if self._own_mask is not None:
            self._set_mask(self._own_mask)
        self.request(DETACH, 0, self.own_signal)

    def _set_mask(self, signals: int) -> None:
        mask = ctypes.c_ulong(signals)
        self.request(SET_MASK, ctypes.sizeof(mask), ctypes.addressof(mask))


@contextmanager
def interrupted(thread: Thread) -> Iterator[Tracee]:
    """The thread stops before its next instruction: call `await_stop`.  Raises OSError if we may not trace it."""
    tracee = Tracee(thread)
    tracee.request(SEIZE)
    try:
        tracee.request(INTERRUPT)
        yield tracee
    finally:
        try:
            tracee.leave()
        except ProcessLookupError:  # it has been killed, or we were interrupted while it ran
            with suppress(OSError):
                tracee.await_stop(after_step=True)
                tracee.leave()
