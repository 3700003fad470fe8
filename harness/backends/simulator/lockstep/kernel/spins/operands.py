"""Tells which memory an instruction of x86-64 may read or write.  It may name too much, but never too little.

Almost all instructions name their one operand in memory in the same way: by the bytes ModRM and SIB, and a displacement
(Intel's manual, volume 2, chapter 2).  So we need to know only where these bytes are, and not what an instruction does.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from harness.backends.simulator.lockstep.kernel.spins.tracee import Registers

INSTRUCTION_BYTES_MAX = 15
PLAIN_BYTES, VECTOR_BYTES = 16, 64
BY_NUMBER = tuple(
    Registers._fields.index(name)
    for name in ("rax", "rcx", "rdx", "rbx", "rsp", "rbp", "rsi", "rdi", *(f"r{number}" for number in range(8, 16)))
)
RIP = Registers._fields.index("rip")
NO_INDEX, NO_BASE = 4, 5

LOCK, SHORT_OPERANDS, SHORT_ADDRESSES, FS, GS = 0xF0, 0x66, 0x67, 0x64, 0x65
WIDE = 8
PREFIXES = frozenset(
    {LOCK, SHORT_ADDRESSES, SHORT_OPERANDS, FS, GS, 0xF2, 0xF3, 0x26, 0x2E, 0x36, 0x3E, *range(0x40, 0x50)}
)
VEX2, VEX3, EVEX = 0xC5, 0xC4, 0x62
EVEX_UNITS = (1, 2, 4, 8, 16, 32, 64)
"""A displacement of one byte counts in one of these, depending on the instruction."""

# An opcode is written with the number of its table in front: 1 after 0F, 2 after 0F 38, and 3 after 0F 3A.
WITH_MODRM = frozenset({
    *(code for code in range(0x40) if code & 7 < 4), 0x63, 0x69, 0x6B, *range(0x80, 0x8D), 0x8E, 0x8F, 0xC0, 0xC1, 0xC6,
    0xC7, *range(0xD0, 0xD4), *range(0xD8, 0xE0), 0xF6, 0xF7, 0xFE, 0xFF, *range(0x100, 0x400),
}) - {*range(0x118, 0x120), 0x177, *range(0x180, 0x190), *range(0x1C8, 0x1D0)}  # fmt: skip
EXCHANGES = (0x86, 0x87)
STRINGS = frozenset({*range(0xA4, 0xA8), *range(0xAA, 0xB0), 0x1F7})
ON_THE_STACK, LEAVE = frozenset({*range(0x50, 0x60), 0x68, 0x6A, 0x8F, 0xC2, 0xC3, 0xE8}), 0xC9
ABSOLUTE_MOVES = range(0xA0, 0xA4)
NOT_STEPPED = frozenset({
    0x105, 0x134, 0xCC, 0xCD, 0xF1,  # system calls and traps
    0x9C, 0x9D, 0xCF,  # they would show the flag that makes the steps, or change it
    0x101, 0x131, 0x133, 0x1A2,  # they tell real time, or the real processor
    0x1A0, 0x1A1, 0x1A8, 0x1A9, 0xCA, 0xCB,  # they change segments
    0xC8, 0xD5, 0xD7, *range(0x290, 0x294), *range(0x2A0, 0x2A4), 0x24B, 0x2F8,  # their memory is named otherwise
})  # fmt: skip
NOT_STEPPED_ON_MEMORY = frozenset({0x1A3, 0x1AB, 0x1B3, 0x1BB, 0x1AE})  # a bit at any distance, and whole states
RANDOM_OR_WIDE_EXCHANGE = 0x1C7
FLOATING_POINT, FLOATING_POINT_BYTES = range(0xD8, 0xE0), 108
ON_ONE_BYTE = frozenset({0x38, 0x3A, 0x80, 0x84, 0x86, 0x88, 0x8A, 0xC6, 0xF6, 0x1B6, 0x1BE})
ON_A_WORD = frozenset({*range(0x140, 0x150), 0x1AF, 0x1B1, 0x1B7, 0x1BF, 0x1C1})
WITH_SHORT_IMMEDIATE, WITH_LONG_IMMEDIATE = (0x6B, 0x80, 0x83, 0xC0, 0xC1, 0xC6), (0x69, 0x81, 0xC7)

# Three bits of ModRM choose the operation of some opcodes.
WITH_IMMEDIATE, TESTS, INCREMENT = (0x80, 0x81, 0x83), (0xF6, 0xF7), (0xFF, 0)
ADDITIONS = ((0x81, 0), (0x83, 0), INCREMENT)
ADD_REGISTER, WITH_CARRY = 0x01, (2, 3)
READ_FLAGS = frozenset({
    *range(0x10, 0x20), *range(0x70, 0x80), 0x9F, 0xC0, 0xC1, *range(0xD0, 0xD4), 0xDA, 0xDB, 0xE0, 0xE1, 0xF5,
    *range(0x140, 0x150), *range(0x180, 0x1A0), 0x2F6,
})  # fmt: skip
REPLACE_FLAGS = frozenset(
    {*(code for code in range(0x40) if code & 7 < 6), *WITH_IMMEDIATE, 0x84, 0x85, 0xA8, 0xA9, 0x1B1}
)


class Operand(NamedTuple):
    """`base` and `scaled` are places in `Registers`."""

    base: int | None
    scaled: int | None
    scale: int
    displacements: tuple[int, ...]
    size: int


class Instruction(NamedTuple):
    prefixes: bytes
    opcode: int
    operation: int
    operand: Operand | None

    @property
    def only_adds(self) -> bool:
        """Whether it adds to 4 or 8 bytes of memory, and tells the result only by the flags."""
        is_addition = self.opcode == ADD_REGISTER or (self.opcode, self.operation) in ADDITIONS
        return is_addition and self.operand is not None and SHORT_OPERANDS not in self.prefixes

    @property
    def reads_flags(self) -> bool:
        """It may be true for too many, as `replaces_flags` may be for too few."""
        return self.opcode in READ_FLAGS or (self.opcode in WITH_IMMEDIATE and self.operation in WITH_CARRY)

    @property
    def replaces_flags(self) -> bool:
        return self.opcode in REPLACE_FLAGS or (self.opcode in TESTS and self.operation == 0)

    @property
    def is_atomic(self) -> bool:
        return self.operand is not None and (LOCK in self.prefixes or self.opcode in EXCHANGES)

    def ranges(self, registers: Registers) -> Iterator[tuple[int, int]]:
        """Yield the address and the size of each piece of memory."""
        if self.opcode in ON_THE_STACK or (self.opcode == 0xFF and self.operation > 1):
            yield registers.rsp - 8, 16
        if self.opcode == LEAVE:
            yield registers.rbp, 8
        if self.opcode in STRINGS:
            yield registers.rdi, PLAIN_BYTES
            yield self._linear(registers.rdi, registers), PLAIN_BYTES
            yield self._linear(registers.rsi, registers), PLAIN_BYTES
        if self.operand is not None:
            for reading in range(len(self.operand.displacements)):
                yield self.address(registers, reading), self.operand.size

    def address(self, registers: Registers, reading: int = 0) -> int:
        """Return 0 if it has no operand in memory.  `reading` chooses one of the possible displacements."""
        if (operand := self.operand) is None:
            return 0
        address = operand.displacements[reading]
        if operand.base is not None:
            address += registers[operand.base]
        if operand.scaled is not None:
            address += registers[operand.scaled] * operand.scale
        return self._linear(address, registers)

    def _linear(self, address: int, registers: Registers) -> int:
        if SHORT_ADDRESSES in self.prefixes:
            address %= 1 << 32
        if FS in self.prefixes:
            address += registers.fs_base
        elif GS in self.prefixes:
            address += registers.gs_base
        return address % (1 << 64)


class _Opcode(NamedTuple):
    """`extension` has the bits of a REX prefix.  `end` is the place of the byte after the opcode."""

    number: int
    extension: int
    end: int


def decode(code: bytes) -> Instruction | None:
    """Return None if a cycle must not contain the instruction at the start of `code`."""
    code = code.ljust(2 * INSTRUCTION_BYTES_MAX, b"\0")
    start = next(place for place, byte in enumerate(code) if byte not in PREFIXES)
    prefixes, opcode = code[:start], _opcode_in(code, start)
    if opcode.number in NOT_STEPPED or opcode.number >= 0x400:
        return None
    modrm = code[opcode.end]
    operation = modrm >> 3 & 7
    if opcode.number == RANDOM_OR_WIDE_EXCHANGE and operation != 1:
        return None
    if opcode.number in ABSOLUTE_MOVES:
        address = int.from_bytes(code[opcode.end : opcode.end + 8], "little")
        return Instruction(prefixes, opcode.number, operation, Operand(None, None, 1, (address,), PLAIN_BYTES))
    if opcode.number not in WITH_MODRM or modrm >> 6 == 3:
        return Instruction(prefixes, opcode.number, operation, None)
    if opcode.number in NOT_STEPPED_ON_MEMORY:
        return None
    return Instruction(prefixes, opcode.number, operation, _operand_in(code, start, opcode))


def _opcode_in(code: bytes, start: int) -> _Opcode:
    first, second = code[start : start + 2]
    if first == VEX2:
        return _Opcode(0x100 | code[start + 2], 0, start + 3)
    if first in (VEX3, EVEX):
        place = start + (3 if first == VEX3 else 4)
        return _Opcode((second & 7) << 8 | code[place], ~second >> 5 & 7, place + 1)
    extension = code[start - 1] & 15 if start and code[start - 1] >> 4 == 4 else 0
    if first != 0x0F:
        return _Opcode(first, extension, start + 1)
    if second in (0x38, 0x3A):
        return _Opcode((0x200 if second == 0x38 else 0x300) | code[start + 2], extension, start + 3)
    return _Opcode(0x100 | second, extension, start + 2)


def _operand_in(code: bytes, start: int, opcode: _Opcode) -> Operand:
    mode, base_number, place = code[opcode.end] >> 6, code[opcode.end] & 7, opcode.end + 1
    has_sib, index, scale = base_number == 4, None, 1
    if has_sib:
        sib, place = code[place], place + 1
        scale, base_number = 1 << (sib >> 6), sib & 7
        index_number = sib >> 3 & 7 | (opcode.extension & 2) << 2
        index = None if index_number == NO_INDEX else BY_NUMBER[index_number]
    has_base = mode != 0 or base_number != NO_BASE
    length = (0, 1, 4)[mode] if has_base else 4
    displacement = int.from_bytes(code[place : place + length], "little", signed=True)
    size = _size_of_operand(code, start, opcode)
    if not has_base and not has_sib:  # it counts from the instruction's end, behind any immediate value
        end = place + length + _size_of_immediate(code, start, opcode)
        if opcode.number >= 0x100 and opcode.number not in ON_ONE_BYTE:  # it may have one of a byte
            size += 1
        return Operand(RIP, None, 1, (end + displacement,), size)
    base = BY_NUMBER[base_number | (opcode.extension & 1) << 3] if has_base else None
    units = EVEX_UNITS if code[start] == EVEX and length == 1 else (1,)
    return Operand(base, index, scale, tuple(displacement * unit for unit in units), size)


def _size_of_operand(code: bytes, start: int, opcode: _Opcode) -> int:
    if code[start] in (VEX2, VEX3, EVEX):
        return VECTOR_BYTES
    if opcode.number in ON_ONE_BYTE:
        return 1
    if opcode.number in FLOATING_POINT:
        return FLOATING_POINT_BYTES
    if opcode.number >= 0x100 and opcode.number not in ON_A_WORD:
        return PLAIN_BYTES
    is_address = opcode.number in (0x8F, 0xFF) and (opcode.number, code[opcode.end] >> 3 & 7) != INCREMENT
    return 8 if opcode.extension & WIDE or is_address else 4


def _size_of_immediate(code: bytes, start: int, opcode: _Opcode) -> int:
    is_test = opcode.number in TESTS and code[opcode.end] >> 3 & 7 < 2
    if opcode.number in WITH_SHORT_IMMEDIATE or (is_test and opcode.number in ON_ONE_BYTE):
        return 1
    if opcode.number in WITH_LONG_IMMEDIATE or is_test:
        return 2 if SHORT_OPERANDS in code[:start] and not opcode.extension & WIDE else 4
    return 0
