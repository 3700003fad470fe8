"""Proves that a thread spins: steps it until its registers, and all memory that it has touched, are as at the start."""

from __future__ import annotations

from collections import Counter
from typing import NamedTuple

from harness.backends.simulator.lockstep.kernel.memory import Memory
from harness.backends.simulator.lockstep.kernel.spins.blocks import Blocks
from harness.backends.simulator.lockstep.kernel.spins.jvm_counters import Counters
from harness.backends.simulator.lockstep.kernel.spins.operands import INSTRUCTION_BYTES_MAX, Instruction, decode
from harness.backends.simulator.lockstep.kernel.spins.tallies import Tally, with_stale_flags
from harness.backends.simulator.lockstep.kernel.spins.tracee import Registers, Tracee

ARITHMETIC_FLAGS = 0x8D5


class State(NamedTuple):
    """A thread just before an instruction."""

    registers: Registers
    instruction: Instruction

    def without_flags(self) -> State:
        return self._replace(registers=self.registers._replace(flags=self.registers.flags & ~ARITHMETIC_FLAGS))


class Cycle(NamedTuple):
    """The thread stands at the first of the `states`.  `blocks` has all memory that the cycle reads or writes."""

    states: list[State]
    blocks: Blocks
    tallies: list[Tally]

    def steps_to_parking(self, turn: int) -> int | None:
        """Choose a state without regard to where the list begins.  So only one with unique registers will do.

        The loop may take and free a lock that the awaited thread needs.  It does both by atomic instructions, so each
        `turn` chooses another of these.  Without any, the outermost function has the state.
        """
        counts = Counter(self.states)
        unique = [state for state in self.states if counts[state] == 1]
        if not unique:
            return None
        unique.sort(key=lambda state: (-state.registers.rsp, state.registers.rip, state.registers))
        choices = [state for state in unique if state.instruction.is_atomic] or unique[:1]
        return self.states.index(choices[turn % len(choices)])


class Stepper:
    """One look at a thread.  With `counters`, these may differ between two rounds until they are pinned."""

    def __init__(self, tracee: Tracee, memory: Memory, counters: Counters | None) -> None:
        self._tracee, self._memory, self._counters = tracee, memory, counters
        self._instructions: dict[int, Instruction | None] = {}
        self._has_ended = False

    def find_cycle(self, steps_of_tries: list[int]) -> Cycle | None:
        """Each try begins where the last one has ended, because the thread may still be on its way into the cycle."""
        for steps in steps_of_tries:
            cycle = self._try(steps)
            if cycle is not None or self._has_ended:
                return cycle
        return None

    def advance(self, steps: int) -> bool:
        return all(self._step(self._tracee.registers(), Blocks(self._memory)) for _ in range(steps))

    def _try(self, steps: int) -> Cycle | None:
        first = registers = self._tracee.registers()
        vectors = self._tracee.vector_registers()
        states, blocks = [], Blocks(self._memory)
        for _ in range(steps):
            instruction = self._step(registers, blocks)
            if instruction is None:
                self._has_ended = True
                return None
            states.append(State(registers, instruction))
            registers = self._tracee.registers()
            if not self._is_back(first, registers) or self._tracee.vector_registers() != vectors:
                continue
            tallies = blocks.tallies(except_for=self._counters.addresses if self._counters else ())
            if tallies is None:
                continue
            stale = _with_stale_flags(states, tallies)
            if stale is None:  # the loop counts towards its end
                self._has_ended = True
                return None
            if registers.flags == first.flags or 0 in stale or self._is_counting():
                cleared = [state.without_flags() if place in stale else state for place, state in enumerate(states)]
                return Cycle(cleared, blocks, tallies)
        return None

    def _step(self, registers: Registers, blocks: Blocks) -> Instruction | None:
        """Return the instruction that was carried out, or None if the look must end."""
        if registers.rip not in self._instructions:
            self._instructions[registers.rip] = _instruction_at(self._memory, registers.rip)
        instruction = self._instructions[registers.rip]
        if instruction is None:
            return None
        for address, size in instruction.ranges(registers):
            blocks.add(address, size, only_adds=instruction.only_adds)
        if self._counters is not None:
            self._counters.before_step(instruction, registers)
        if not self._tracee.step():
            return None
        if self._counters is not None:
            self._counters.after_step()
        return instruction

    def _is_counting(self) -> bool:
        return self._counters is not None and bool(self._counters.addresses) and not self._counters.is_pinned

    def _is_back(self, first: Registers, registers: Registers) -> bool:
        """The flags do not count here."""
        if registers.rip != first.rip:
            return False
        if self._counters is not None and self._is_counting():
            return self._counters.explain(first, registers)
        return registers._replace(flags=first.flags) == first


def _with_stale_flags(states: list[State], tallies: list[Tally]) -> set[int] | None:
    addresses = {tally.address for tally in tallies}
    additions = [
        place
        for place, (registers, instruction) in enumerate(states)
        if instruction.only_adds and instruction.address(registers) in addresses
    ]
    return with_stale_flags([state.instruction for state in states], additions)


def _instruction_at(memory: Memory, address: int) -> Instruction | None:
    for size in range(INSTRUCTION_BYTES_MAX, 0, -1):  # the code may end before the longest instruction would
        try:
            return decode(memory.read(address, size))
        except OSError:
            continue
    return None
