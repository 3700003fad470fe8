"""Skews the wall clock of running processes through their vDSO.  This reaches Go and static programs, and any image.

The vDSO's functions for the time get code that makes the system call, and adds an offset to a wall-clock result.
The offset lies in front of that code, in each process's own memory.

    First skew.  The process is halted for a moment, and gets the code.
    New offset.  The process runs on.  There are two slots: the unused one is written, and then one byte selects it.
                 So no thread reads half of an offset.
    Fork.        The child inherits the code and the offset.
    Exec.        The new program has the true clock, until the next look finds it.

Cannot reach: a program that makes the system call itself, the times of files, and a wait until a wall-clock time.  The
kernel ends such a wait by the true clock.
"""

from __future__ import annotations

import struct
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Collection
from contextlib import suppress
from functools import cache, partial
from pathlib import Path

from harness.backends.local.halting import GONE, threads_of, while_halted
from harness.backends.processors import PROCESSOR
from harness.backends.vdso import Patch, Vdso, kernel_image, make_patch

LOOK_EVERY_S = 0.02
ATTEMPTS_MAX = 20
"""A thread can stand where the jump goes, and a process can fork while its offset changes."""
PROBE_SECONDS, PROBE_OFFSET_NS = 20.0, 86_400 * 10**9

OFFSET = struct.Struct("<q")
FIRST_SLOT, SECOND_SLOT = 8, 16
DATA = struct.Struct("<B7xqq")
"""The place of the slot in use, and the two slots."""


def clock_patch(offset_ns: int) -> Patch:
    """Raises OSError."""
    return make_patch(kernel_image(), DATA.pack(FIRST_SLOT, offset_ns, 0), PROCESSOR.skewed_clocks)


class VdsoClock:
    """The wall clock of the processes that `processes` returns at any time.  Call `close` in any case."""

    def __init__(self, processes: Callable[[], Collection[int]]) -> None:
        self._processes = processes
        self._offset_ns = 0
        self._lock = threading.Lock()
        self._closed = threading.Event()
        self._watcher: threading.Thread | None = None
        self.problem = ""
        """Why a process did not get the offset at the latest look."""

    def set(self, offset_ns: int) -> None:
        """Give the offset to the present processes, and to all that come later."""
        with self._lock:
            self._offset_ns = offset_ns
            if offset_ns and self._watcher is None:
                self._watcher = threading.Thread(target=self._watch, name="clock", daemon=True)
                self._watcher.start()
        self.offset_shown()

    def offset_shown(self) -> int | None:
        """Return the offset once it was read back from the memory of each process.  None if there is no process."""
        for _ in range(ATTEMPTS_MAX):
            with self._lock:
                offsets = self._look()
                if self.problem or not offsets:
                    return None
                if offsets == {self._offset_ns}:
                    return self._offset_ns
        return None

    def close(self) -> None:
        self._closed.set()
        if self._watcher is not None:
            self._watcher.join()

    def _watch(self) -> None:
        while not self._closed.wait(LOOK_EVERY_S):
            with self._lock:
                self._look()

    def _look(self) -> frozenset[int]:
        """Return the offsets that the processes had, and correct those that were wrong."""
        offsets, problem = [], ""
        for pid in self._processes():
            try:
                offsets.append(self._correct(pid))
            except GONE:
                continue
            except OSError as error:
                problem = str(error)
        self.problem = problem
        return frozenset(offsets)

    def _correct(self, pid: int) -> int:
        patch = clock_patch(self._offset_ns)
        with Vdso(pid) as vdso:
            is_patched = vdso.has(patch)
            slot, first, second = DATA.unpack(vdso.read(patch.code_at, DATA.size)) if is_patched else (FIRST_SLOT, 0, 0)
            former: int = first if slot == FIRST_SLOT else second
            if former == self._offset_ns:
                return former
            if pid not in self._processes():  # since the first list, the id may have gone to a stranger
                raise ProcessLookupError
            if is_patched:
                unused_slot = SECOND_SLOT if slot == FIRST_SLOT else FIRST_SLOT
                vdso.write(patch.code_at + unused_slot, OFFSET.pack(self._offset_ns))
                vdso.write(patch.code_at, bytes([unused_slot]))
            else:
                while_halted(pid, partial(_install_if_safe, vdso, patch))
            return former


def _install_if_safe(vdso: Vdso, patch: Patch, instructions: list[int]) -> None:
    if all(vdso.is_safe_at(patch, instruction) for instruction in instructions):
        vdso.install(patch)


def descendants(pid: int) -> list[int]:
    """Return all processes below `pid`.  psutil would read the state of each process of the machine for this."""
    found, parents = [], [pid]
    while parents:
        parent = parents.pop()
        with suppress(*GONE):
            for thread in threads_of(parent):
                with suppress(*GONE):
                    children = list(map(int, Path(f"/proc/{parent}/task/{thread}/children").read_text().split()))
                    found += children
                    parents += children
    return found


@cache
def why_no_vdso_clock() -> str | None:
    """Find out whether this works here, by moving the clock of a child."""
    program = "import sys, time; print(flush=True); sys.stdin.read(); print(time.time_ns())"
    with subprocess.Popen([sys.executable, "-ISc", program], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as child:
        assert child.stdout is not None
        child.stdout.readline()
        clock = VdsoClock(lambda: [child.pid])
        try:
            kernel_image()
            if not Path(f"/proc/{child.pid}/task/{child.pid}/children").exists():
                return "this kernel does not list the children of a process"
            clock.set(2 * PROBE_OFFSET_NS)
            clock.close()
            wall_ns = int(child.communicate(timeout=PROBE_SECONDS)[0])
        except OSError as error:
            return str(error)
        except (subprocess.TimeoutExpired, ValueError):
            return "a program prints no time with a patched vDSO"
        finally:
            child.kill()
    if wall_ns < time.time_ns() + PROBE_OFFSET_NS:
        return clock.problem or "a patched vDSO moves no clock"
    return None
