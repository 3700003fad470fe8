"""The counters of HotSpot, which would hide a cycle.

The JVM counts each call and each round of a loop, to choose what it compiles.  Its compiler is a thread that we hold,
so a loop that spins goes on counting for ever.  Java code cannot see these counters, and the JVM itself lowers them at
times.  So if a state comes back except for the counters, we pin them to a constant.  The loop then has a true cycle.

The JVM acts when a count passes one of its thresholds.  So each counter must be far above them before it is pinned.
Then it does not matter how many rounds the thread had made when we looked.

A counter is known by its code, which is the same in the interpreter and in methods that C1 has compiled:

    mov ecx, [counter];  add ecx, 2;  mov [counter], ecx;  and ecx, mask;  jz tell_the_jvm

A method's profile has further counters, of its branches and calls.  These lie just behind that one, and grow by 1.
"""

from __future__ import annotations

import re
import struct
from contextlib import suppress

from harness.backends.simulator.lockstep.kernel.memory import Memory
from harness.backends.simulator.lockstep.kernel.process import Process
from harness.backends.simulator.lockstep.kernel.procfs import areas_of
from harness.backends.simulator.lockstep.kernel.spins.operands import Instruction
from harness.backends.simulator.lockstep.kernel.spins.tracee import Registers

COUNTER = struct.Struct("<I")
STORE = 0x89
WRITES = (STORE, 0x83, 0xFF)  # also add and inc
ADDS = re.compile(rb"\x83[\xc0-\xc7](\x02|\x08)", re.DOTALL)
"""The lowest bits of a counter are flags: one, or in older JVMs three."""
STORES_AND_MASKS = re.compile(
    rb"[\x40-\x47]?\x89([\x40-\x7f].|[\x80-\xbf].{4})[\x40-\x47]?(\x23|\x25|[\x81\x83][\xe0-\xe7])", re.DOTALL
)
ADD_BYTES, STORE_AND_MASK_BYTES = 3, 10
LOWEST_ADDRESS = 1 << 46
"""The JVM's own data lies above this address, and a heap of up to 32 GiB below it."""
PROFILE_BYTES_MAX = 8192
COUNT_MIN, PINNED = 1 << 20, 1 << 20
"""The second is the whole word with its flags.  So it is a lower count, though still above the thresholds."""


def is_jvm(process: Process) -> bool:
    return any(area.name.endswith("/libjvm.so") for area in areas_of(process.pid))


class Counters:
    """Those that one thread changes while it is stepped.  Call `before_step` and `after_step` for each instruction."""

    def __init__(self, memory: Memory) -> None:
        self.is_pinned = False
        self.addresses: set[int] = set()
        self._memory = memory
        self._units: dict[int, int] = {}  # by the address of each counter of calls or rounds
        self._values: set[int] = set()  # that a register may keep from the counting
        self._written: tuple[int, int] | None = None  # the address and the old value of what this step may count

    def before_step(self, instruction: Instruction, registers: Registers) -> None:
        self._written = None
        if instruction.opcode not in WRITES or (address := instruction.address(registers)) < LOWEST_ADDRESS:
            return
        with suppress(OSError):
            if instruction.opcode == STORE and not self.is_pinned and (unit := self._unit_counted_at(registers.rip)):
                self._units[address] = unit
            if any(0 <= address - counter < PROFILE_BYTES_MAX for counter in self._units):
                self._written = address, self._read(address)

    def after_step(self) -> None:
        if self._written is None:
            return
        address, old = self._written
        if self.is_pinned:
            if address in self.addresses:
                self._memory.write(address, COUNTER.pack(PINNED))
            return
        new, unit = self._read(address), self._units.get(address, 1)
        if new - old == unit:
            self.addresses.add(address)
            self._values |= {old, *(new & (1 << bits) - unit for bits in range(4, 33))}

    def explain(self, first: Registers, later: Registers) -> bool:
        """Return whether the registers differ only by what the counting has left in them."""
        pairs = zip(first._replace(flags=later.flags), later, strict=True)
        return first.rip == later.rip and all(old == new or new in self._values for old, new in pairs)

    def pin(self) -> bool:
        """Return False if there are none, or if the JVM may still act on one of them."""
        if not self._units or any(self._read(address) < COUNT_MIN * unit for address, unit in self._units.items()):
            return False
        self.is_pinned = True
        for address in self.addresses:
            self._memory.write(address, COUNTER.pack(PINNED))
        return True

    def _read(self, address: int) -> int:
        return int.from_bytes(self._memory.read(address, COUNTER.size), "little")

    def _unit_counted_at(self, store_at: int) -> int:
        code = self._memory.read(store_at - ADD_BYTES, ADD_BYTES + STORE_AND_MASK_BYTES)
        add = ADDS.match(code)
        return add[1][0] if add and STORES_AND_MASKS.match(code, ADD_BYTES) else 0
