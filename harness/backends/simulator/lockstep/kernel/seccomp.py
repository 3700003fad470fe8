"""Installs the filter that holds a program's calls, and answers them through its listener (seccomp_unotify(2))."""

from __future__ import annotations

import ctypes
import os
import struct
from contextlib import suppress
from fcntl import ioctl

from harness.backends.processors import PROCESSOR
from harness.backends.simulator.lockstep.kernel.abi import Call, system_call
from harness.backends.simulator.lockstep.kernel.filter import FIRST_X32_CALL, INSTRUCTION
from harness.backends.simulator.lockstep.kernel.stuck import refuse

KERNEL = -(1 << 20)
"""The answer that lets the kernel do the call.  Any other answer is the call's result, or minus its errno."""

PR_SET_NO_NEW_PRIVS = 38
SET_MODE_FILTER = 1
NEW_LISTENER = 8
WAIT_KILLABLE_RECV = 32
"""Only a fatal signal interrupts a held call.  Otherwise a signal would let a second thread run."""

RECEIVE, SEND, ID_VALID, ADD_FD, SET_FLAGS = 0xC0502100, 0xC0182101, 0x40082102, 0x40182103, 0x40082104
NOTICE = struct.Struct("<QI4xiI8x6Q")  # id, thread, call, architecture, arguments
RESPONSE = struct.Struct("<QqiI")  # id, result, error, flags
NEW_FD = struct.Struct("<QIIII")  # id, flags, our descriptor, theirs, its flags
ID = struct.Struct("<Q")
CONTINUE = SET_FD = SYNC_WAKE_UP = 1
EMPTY_NOTICE = bytearray(NOTICE.size)
"""It never changes.  But for `bytes`, Python's `ioctl` would first make an error about a buffer that is read-only."""


def install_filter(code: bytes) -> int:
    """Filter this process and all that it starts.  Return the listener's descriptor.  Raises OSError."""
    instructions = ctypes.create_string_buffer(code)
    header = struct.pack("HP", len(code) // INSTRUCTION.size, ctypes.addressof(instructions))
    program = ctypes.create_string_buffer(header)
    system_call(Call.PRCTL, PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)
    return system_call(Call.SECCOMP, SET_MODE_FILTER, NEW_LISTENER | WAIT_KILLABLE_RECV, ctypes.addressof(program))


class Listener:
    """A notice tells of one held call.  The kernel withdraws it if the thread is killed."""

    def __init__(self, fd: int) -> None:
        self.fd = fd
        self._response = bytearray(RESPONSE.size)
        with suppress(OSError):  # since Linux 6.6, and only for speed: both sides take turns on one core
            ioctl(fd, SET_FLAGS, SYNC_WAKE_UP)

    def receive(self) -> tuple[int, ...] | None:
        """Return the fields of NOTICE, or None if it was withdrawn.  Blocks unless `fd` is readable."""
        try:
            notice = NOTICE.unpack(ioctl(self.fd, RECEIVE, EMPTY_NOTICE, False))
        except (FileNotFoundError, InterruptedError):
            return None
        if notice[3] != PROCESSOR.audit_arch or notice[2] >= FIRST_X32_CALL:
            raise refuse("the system calls of a 32-bit processor")
        return notice

    def answer(self, notice: int, answer: int) -> None:
        response = self._response
        if answer == KERNEL:
            RESPONSE.pack_into(response, 0, notice, 0, 0, CONTINUE)
        elif answer < 0:
            RESPONSE.pack_into(response, 0, notice, 0, answer, 0)
        else:
            RESPONSE.pack_into(response, 0, notice, answer, 0, 0)
        try:  # noqa: SIM105 (`suppress` would cost a tenth of a held call)
            ioctl(self.fd, SEND, response)
        except FileNotFoundError:
            pass

    def is_held(self, notice: int) -> bool:
        try:
            ioctl(self.fd, ID_VALID, ID.pack(notice))
        except FileNotFoundError:
            return False
        return True

    def add_descriptor(self, notice: int, ours: int, *, close_on_exec: bool, at: int | None = None) -> int:
        """Give the caller a copy of our descriptor, and return its number there.  Raises OSError."""
        flags = 0 if at is None else SET_FD
        request = NEW_FD.pack(notice, flags, ours, at or 0, os.O_CLOEXEC if close_on_exec else 0)
        number: int = ioctl(self.fd, ADD_FD, bytearray(request))
        return number
