"""Names a thread whose loop does not end, with its stack.  The program cannot go on afterwards."""

from __future__ import annotations

from collections.abc import Collection
from contextlib import suppress
from pathlib import Path

from checkers.words import clip
from harness.backends.processors import PROCESSOR
from harness.backends.simulator.lockstep.kernel import procfs
from harness.backends.simulator.lockstep.kernel.account import name_of_thread
from harness.backends.simulator.lockstep.kernel.dumps import Dump
from harness.backends.simulator.lockstep.kernel.process import Thread
from harness.backends.simulator.lockstep.kernel.spins.jvm_counters import is_jvm
from harness.backends.simulator.lockstep.kernel.spins.native_stack import native_frames
from harness.backends.simulator.lockstep.kernel.spins.tracee import interrupted
from harness.backends.simulator.lockstep.kernel.stack_texts import first_goroutine_in, java_thread_in
from harness.backends.simulator.lockstep.kernel.stuck import EndlessLoop, Stuck
from harness.backends.simulator.lockstep.kernel.tree import Tree

FRAMES_MAX, FRAME_CHARACTERS_MAX = 6, 100


def loop_in_words(tree: Tree, loop: EndlessLoop, machine_calls: Collection[int]) -> str:
    """Return words such as 'the thread "worker" of server has ...; its stack: wait_for_flag < main'."""
    thread = tree.threads[loop.tid]
    pid = thread.process.pid
    name, process_name = name_of_thread(pid, thread.tid), name_of_thread(pid, pid)
    last_calls = tree.last_calls.copy()  # the log shall not show the calls of a dump
    frames: list[str] = []
    with suppress(OSError, Stuck, ValueError):  # the last if /proc still says "running"
        if thread.notice is not None or tree.hold(thread):
            frames = _frames_in_machine_code(tree, thread)
            own_name, own_frames = _ask_runtime(tree, thread, machine_calls)
            name, frames = own_name or name, own_frames or frames
        elif PROCESSOR.parking_call_at is None:
            with interrupted(thread) as tracee:
                tracee.await_stop()
                frames = _frames_of_standing(thread)
    tree.last_calls = last_calls
    words = f'the thread "{name}" of {process_name} {loop.doing}'
    if PROCESSOR.parking_call_at is None and thread.notice is None:
        words += f" (on {PROCESSOR.name}, virtual time does not support a thread that spins until another one acts)"
    if not frames:
        return words
    return f"{words}; its stack: {' < '.join(clip(frame, FRAME_CHARACTERS_MAX) for frame in frames[:FRAMES_MAX])}"


def _frames_in_machine_code(tree: Tree, thread: Thread) -> list[str]:
    if parked := tree.parking.parked.get(thread):
        return native_frames(thread.process, parked.registers.rip, parked.registers.rsp, FRAMES_MAX)
    procfs.await_state(thread.process.pid, thread.tid, procfs.STANDING)
    return _frames_of_standing(thread)


def _frames_of_standing(thread: Thread) -> list[str]:
    call = Path(f"/proc/{thread.process.pid}/task/{thread.tid}/syscall").read_text()
    stack, instruction = (int(word, 16) for word in call.split()[-2:])
    return native_frames(thread.process, instruction, stack, FRAMES_MAX)


def _ask_runtime(tree: Tree, thread: Thread, machine_calls: Collection[int]) -> tuple[str, list[str]]:
    """Return the name and the frames that Go or the JVM gives the thread.  Both may be empty."""
    process = thread.process
    if process.memory.is_go:
        return "", first_goroutine_in(Dump(tree, process, machine_calls).of_go(thread))
    if is_jvm(process):
        return java_thread_in(Dump(tree, process, machine_calls).of_jvm(), thread.own_tid)
    return "", []
