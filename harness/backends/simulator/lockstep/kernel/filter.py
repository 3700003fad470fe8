"""Compiles the tables of `decisions/` into the seccomp filter, a program in classic BPF.

The filter finds a call's number by binary search.  Linux skips it altogether for a call that always passes.
An absent or refused call is held too, so that we learn of it.
"""

from __future__ import annotations

import errno
import mmap
import struct
import termios
from collections.abc import Mapping
from functools import cache
from typing import NamedTuple

from harness.backends.processors import PROCESSOR
from harness.backends.simulator.lockstep.kernel.abi import Call
from harness.backends.simulator.lockstep.kernel.decisions.by_call import ABSENT_UNSEEN, BY_CALL
from harness.backends.simulator.lockstep.kernel.decisions.by_flag import BY_FLAG
from harness.backends.simulator.lockstep.kernel.decisions.rows import INT_BITS, Flags, Way

FIRST_X32_CALL = 0x40000000

INSTRUCTION = struct.Struct("<HBBI")
LOAD, AND, JUMP, JUMP_IF_EQUAL, JUMP_IF_AT_LEAST, JUMP_IF_ANY_BIT, RETURN = 0x20, 0x54, 0x05, 0x15, 0x35, 0x45, 0x06
NUMBER_AT, ARCHITECTURE_AT, ARGUMENTS_AT, ARGUMENT_BYTES = 0, 4, 16, 8
SKIP_MAX = 255


class Instruction(NamedTuple):
    """A test says how many instructions to skip if it is true, and how many if not."""

    operation: int
    operand: int
    skip_if_true: int = 0
    skip_if_false: int = 0


Code = tuple[Instruction, ...]
ALLOW: Code = (Instruction(RETURN, 0x7FFF0000),)
HOLD: Code = (Instruction(RETURN, 0x7FC00000),)
FAIL: Code = (Instruction(RETURN, 0x00050000 | errno.ENOSYS),)
PASSING = (Way.PASSES, Way.ON_A_MACHINE)
GO_NETPOLL_EVENTS = 128
SIGNAL_MASK_BYTES = 8
PLAIN_IOCTLS = (termios.TCGETS, termios.TIOCGWINSZ, termios.FIONBIO, termios.FIONCLEX, termios.FIOCLEX)


@cache
def make_filter(of_the_machine: frozenset[int], *, holds_less: bool = False) -> bytes:
    """`of_the_machine` has the calls for which the program has handlers of its own.  These are held too.

    Calls of another architecture have other numbers.  They are all held, so that they can be refused.
    A container `holds_less`.  Any other program must not, because its stored runs depend on the number of held calls.
    """
    by_number = {number: _code_for(number) for number in BY_CALL} | dict.fromkeys(of_the_machine, HOLD)
    by_number[Call.EPOLL_PWAIT] = _pass_go_netpoll()
    if Call.MMAP in of_the_machine:
        by_number[Call.MMAP] = _hold_shared_maps()
    if holds_less:
        by_number[Call.IOCTL] = _pass_plain_ioctls()
    search = (Instruction(LOAD, NUMBER_AT), *_switch(by_number))
    code = (Instruction(LOAD, ARCHITECTURE_AT), *_branch(JUMP_IF_EQUAL, PROCESSOR.audit_arch, search, HOLD))
    return b"".join(INSTRUCTION.pack(operation, true, false, operand) for operation, operand, true, false in code)


def _code_for(number: int) -> Code:
    if number in ABSENT_UNSEEN:
        return FAIL
    if BY_CALL[number].way not in PASSING:
        return HOLD
    table = BY_FLAG.get(number)
    if table is None:
        return ALLOW
    if isinstance(table, Flags):
        return (_load(table.place), *_branch(JUMP_IF_ANY_BIT, INT_BITS & ~table.bits_of(*PASSING), HOLD, ALLOW))
    passing = {value: ALLOW for value, choice in table.choices.items() if choice.row.way in PASSING}
    return (_load(table.place), Instruction(AND, table.mask), *_switch(passing))


def _pass_go_netpoll() -> Code:
    """Go polls with the timeout 0 before each wait.  That cannot block, and is not held, for speed.

    Other event loops may spin on such a poll.  Their calls are held, so that time passes meanwhile.
    """
    by_timeout = (_load(3), *_branch(JUMP_IF_EQUAL, 0, ALLOW, HOLD))
    if "epoll_wait" not in PROCESSOR.calls:  # the C library then makes this call too, but gives the size of a mask
        by_timeout = (_load(5), *_branch(JUMP_IF_EQUAL, SIGNAL_MASK_BYTES, HOLD, by_timeout))
    return (_load(2), *_branch(JUMP_IF_EQUAL, GO_NETPOLL_EVENTS, by_timeout, HOLD))


def _pass_plain_ioctls() -> Code:
    """The kernel does these for a simulated socket too.  Python makes one for each file and for each time-out."""
    return (_load(1), *_switch(dict.fromkeys(PLAIN_IOCTLS, ALLOW)))


def _hold_shared_maps() -> Code:
    """Only a shared map can change a file.  Allocators make many private ones."""
    return (_load(3), *_branch(JUMP_IF_ANY_BIT, mmap.MAP_SHARED, HOLD, _code_for(Call.MMAP)))


def _load(place: int) -> Instruction:
    """It loads the argument's lower half."""
    return Instruction(LOAD, ARGUMENTS_AT + place * ARGUMENT_BYTES)


def _branch(test: int, operand: int, if_true: Code, if_false: Code) -> Code:
    """Each way through both pieces of code must return."""
    if len(if_false) <= SKIP_MAX:
        return (Instruction(test, operand, skip_if_true=len(if_false)), *if_false, *if_true)
    return (Instruction(test, operand, skip_if_false=1), Instruction(JUMP, len(if_false)), *if_false, *if_true)


def _switch(by_value: Mapping[int, Code]) -> Code:
    """Go on with the code for the loaded value.  A call with any other value is held."""
    ranges: list[tuple[int, Code]] = []  # the first value of each, and its code
    for value in sorted({0, *by_value, *(value + 1 for value in by_value)}):
        code = by_value.get(value, HOLD)
        if not ranges or ranges[-1][1] != code:
            ranges.append((value, code))
    return _search(ranges)


def _search(ranges: list[tuple[int, Code]]) -> Code:
    if len(ranges) == 1:
        return ranges[0][1]
    middle = len(ranges) // 2
    return _branch(JUMP_IF_AT_LEAST, ranges[middle][0], _search(ranges[middle:]), _search(ranges[:middle]))
