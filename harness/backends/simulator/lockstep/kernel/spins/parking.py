"""Looks whether a running thread spins, parks it in a held call, and gives it back its registers afterwards."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import NamedTuple
from weakref import WeakKeyDictionary

from harness.backends.simulator.lockstep.kernel.abi import Call
from harness.backends.simulator.lockstep.kernel.process import Process, Thread
from harness.backends.simulator.lockstep.kernel.spins.blocks import Blocks
from harness.backends.simulator.lockstep.kernel.spins.cycle import Stepper
from harness.backends.simulator.lockstep.kernel.spins.jvm_counters import Counters, is_jvm
from harness.backends.simulator.lockstep.kernel.spins.tallies import skip_forward
from harness.backends.simulator.lockstep.kernel.spins.tracee import NO_CALL, Registers, Tracee, interrupted
from harness.backends.simulator.lockstep.kernel.stuck import Stuck

STEPS_MAX = 20_000
"""The instructions of the longest cycle that is found.  A step takes about 20 µs."""
ROUNDS_MAX = 3
"""The first rounds after a change of the memory may still change a register, or the stack."""


class Parked(NamedTuple):
    """`registers` are the thread's true ones.  Its cycle has `steps` instructions, which touch the `blocks`.

    `counters` are those of the JVM that stay pinned in the cycle.
    """

    registers: Registers
    blocks: Blocks
    steps: int = 0
    counters: Counters | None = None


class Parking:
    """The parked threads of one program."""

    def __init__(self) -> None:
        self.parked: dict[Thread, Parked] = {}
        self.on_resume: Callable[[Thread], None] | None = None
        self._turns: WeakKeyDictionary[Process, int] = WeakKeyDictionary()
        self._longest_cycle = 0

    def park_if_spinning(self, thread: Thread, steps: int) -> bool:
        """The thread must be the only one that runs.  If it is parked, its `sched_yield` arrives as any held call."""
        if not thread.process.memory.syscall_at:
            return False
        steps_max = min(max(steps, self._longest_cycle), STEPS_MAX)
        with suppress(OSError), interrupted(thread) as tracee:
            tracee.await_stop()
            if not _is_in_own_code(tracee):
                return False
            if not is_jvm(thread.process):
                return self._park_in_cycle(thread, tracee, None, [steps_max], skips=True)
            counters = Counters(thread.process.memory)
            cycle = Stepper(tracee, thread.process.memory, counters).find_cycle([steps_max])
            if cycle is None or (counters.addresses and not counters.pin()):
                return False
            pinned = counters if counters.is_pinned else None
            return self._park_in_cycle(thread, tracee, pinned, [len(cycle.states)] * ROUNDS_MAX, skips=True)
        return False

    def park_anywhere(self, thread: Thread) -> bool:
        """This does not repeat, so it is only for a program that is refused."""
        if not thread.process.memory.syscall_at:
            return False
        with suppress(OSError), interrupted(thread) as tracee:
            tracee.await_stop()
            registers = tracee.registers()
            if not tracee.own_signal:
                self._park(thread, tracee, Parked(registers._replace(call=NO_CALL), Blocks(thread.process.memory)))
                return True
        return False

    def resume(self, thread: Thread, answer_call: Callable[[], None]) -> None:
        """The thread stops on its way out of the call.  So the handler of a signal sees the true registers.

        It has most likely not left its loop, and it is cheapest to find that out at once.
        """
        parked = self.parked.pop(thread)
        if self.on_resume is not None:
            self.on_resume(thread)
        try:
            with interrupted(thread) as tracee:
                answer_call()
                tracee.await_stop()
                tracee.set_registers(parked.registers)
                if not tracee.own_signal:
                    self._park_in_cycle(thread, tracee, parked.counters, [parked.steps] * ROUNDS_MAX, skips=False)
        except ProcessLookupError:
            pass  # it has been killed from outside, and the tree will notice its end
        except OSError as error:
            raise Stuck(f"a thread that spins cannot go on: {error}") from error

    def _park_in_cycle(
        self, thread: Thread, tracee: Tracee, counters: Counters | None, tries: list[int], *, skips: bool
    ) -> bool:
        """`tries` has the steps of each.  With `skips`, the thread has made a number of rounds that does not repeat."""
        process = thread.process
        stepper = Stepper(tracee, process.memory, counters)
        cycle = stepper.find_cycle(tries)
        turn = self._turns.get(process, 0)
        if cycle is None or (steps := cycle.steps_to_parking(turn)) is None:
            return False
        if not stepper.advance(steps):
            return False
        if skips:
            skip_forward(process.memory, cycle.tallies)
        cycle.blocks.renew()
        self._turns[process] = turn + 1
        self._longest_cycle = max(self._longest_cycle, len(cycle.states))
        self._park(thread, tracee, Parked(cycle.states[steps].registers, cycle.blocks, len(cycle.states), counters))
        return True

    def _park(self, thread: Thread, tracee: Tracee, parked: Parked) -> None:
        tracee.set_registers(parked.registers._replace(rip=thread.process.memory.syscall_at, rax=Call.SCHED_YIELD))
        self.parked[thread] = parked


def _is_in_own_code(tracee: Tracee) -> bool:
    """A system call that our interrupt has ended starts again when we leave."""
    return not tracee.own_signal and tracee.registers().call == NO_CALL
