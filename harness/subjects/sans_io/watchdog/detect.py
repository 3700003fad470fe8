"""Detects a call that does not return, from samples of its thread's stack.  The calls themselves pay nothing.

Two samples show the same call if they have the same frame object.  A call is charged with the time in which it runs or
sleeps.  It is not charged while it waits for a processor, while its process is suspended, or in a debugger.

Cannot see: a loop inside one function of a C extension that keeps the interpreter's lock.
"""

from __future__ import annotations

import ast
import linecache
import os
import sys
import threading
import traceback
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from statistics import mode
from types import CodeType, FrameType
from typing import Any, NamedTuple

from checkers.history import gc_disabled
from harness.support.places import HARNESS
from harness.support.scheduler import ThreadTimes, thread_times

SAMPLE_S = 0.05
RUNNING_S, BLOCKED_S = 2.0, 5.0
"""A call hangs after so much processor time, or after so much processor time and sleep together."""
AGAIN_S = 0.1
"""The limit at a line that has hung in this process before.  Shrinking and sweeps reach such a line many times."""
IMPORT_FACTOR = 3
SAMPLES_KEPT = 40
NOT_THEIRS = (f"{HARNESS}{os.sep}", str(Path(ast.__file__).parent), "<")
"""Files that an author has not written: ours, Python's, and generated code."""
DEBUGGERS = ("bdb.py", "pydevd.py")

Describe = Callable[[dict[str, Any]], tuple[str, str]]
"""Returns the names of the node and of the call, from the local variables of a watched function."""

_watched: dict[CodeType, Describe] = {}
_hung_before: set[tuple[str, CodeType, int]] = set()


class Hang(NamedTuple):
    """A call that does not return.  `message` names class, call and line.  `frame` is that of the watched function."""

    node: str
    message: str
    frame: FrameType


def watch_calls_of(function: Callable[..., Any], describe: Describe) -> None:
    """Give each call of `function` a time limit, in every thread that a Sampler looks at."""
    _watched[function.__code__] = describe


class Sampler:
    """Looks at one thread.  Call `look` from another thread, with pauses of SAMPLE_S."""

    def __init__(self, thread: threading.Thread) -> None:
        self._thread = thread
        self._call: FrameType | None = None
        self._stacks: deque[dict[FrameType, int]] = deque(maxlen=SAMPLES_KEPT)
        self._times = ThreadTimes(0, 0)
        self._ran_s = self._spent_s = 0.0

    def look(self) -> Hang | None:
        """Return the thread's present call if it is over its limit."""
        # Python 3.11 may collect garbage while it makes the object for a frame.  A finalizer then lets the watched
        # thread run and leave that frame, and the interpreter crashes or deadlocks (CPython's issue 106883).
        with gc_disabled():
            stack = self._stack()
        if not stack:
            self._call = None
            return None
        *_, entry = stack
        # Each module has a limit of its own, because a large library takes long to import.
        call = next((frame for frame in stack if _is_import(frame)), entry)
        before, self._times = self._times, thread_times(os.getpid(), self._thread.native_id or 0)
        if call is not self._call:
            self._call, self._ran_s, self._spent_s = call, 0.0, 0.0
            self._stacks.clear()
            return None
        self._stacks.append(stack)
        self._ran_s += min((self._times.ran_ns - before.ran_ns) / 1e9, RUNNING_S / 3)
        self._spent_s += SAMPLE_S - (self._times.waited_ns - before.waited_ns) / 1e9
        return self._judge(entry, 1 if call is entry else IMPORT_FACTOR)

    def _stack(self) -> dict[FrameType, int]:
        """Return the line of each frame, from the innermost to the watched function.  Empty outside of a call."""
        top = sys._current_frames().get(self._thread.ident or 0)
        stack = {}
        for frame, line in traceback.walk_stack(top) if top else ():
            if frame.f_code.co_filename.endswith(DEBUGGERS):
                break
            stack[frame] = line or _line_before(frame)
            if frame.f_code in _watched:
                return stack
        return {}

    def _judge(self, entry: FrameType, factor: int) -> Hang | None:
        over = self._ran_s >= RUNNING_S * factor or self._spent_s >= BLOCKED_S * factor
        if not over and (len(self._stacks) < 3 or max(self._ran_s, self._spent_s) < AGAIN_S or not _hung_before):
            return None
        lasting = [frame for frame in self._stacks[-1] if frame in self._stacks[0]]
        frame = next((frame for frame in lasting if not frame.f_code.co_filename.startswith(NOT_THEIRS)), lasting[0])
        code, line = frame.f_code, mode(stack[frame] for stack in self._stacks if frame in stack)
        if self._ran_s * 2 >= self._spent_s:
            line = _loop_around(code, line)
        node, call = _watched[entry.f_code](entry.f_locals)
        if not over and (call, code, line) not in _hung_before:
            return None
        _hung_before.add((call, code, line))
        place = f"{Path(code.co_filename).name}:{line}"
        return Hang(node, f"{call}: does not return: an endless loop or a blocking call ({place})", entry)


def _is_import(frame: FrameType) -> bool:
    return frame.f_code.co_name == "<module>" and not frame.f_code.co_filename.startswith("<")


def _line_before(frame: FrameType) -> int:
    """Return the last line before an instruction without a line, such as the jump at the end of a loop."""
    lines = [line for start, _, line in frame.f_code.co_lines() if line and start <= frame.f_lasti]
    return lines[-1] if lines else frame.f_code.co_firstlineno


def _loop_around(code: CodeType, line: int) -> int:
    """Return the first line of the outermost `while`, or else `for`, around `line`.  It is equal for all samples."""
    try:
        tree = ast.parse("".join(linecache.getlines(code.co_filename)))
    except (SyntaxError, ValueError):
        return line
    loops = [
        (isinstance(loop, ast.For), loop.lineno)
        for loop in ast.walk(tree)
        if isinstance(loop, ast.While | ast.For)
        and code.co_firstlineno <= loop.lineno <= line <= (loop.end_lineno or 0)
    ]
    return min(loops)[1] if loops else line


@contextmanager
def watching(report: Callable[[Hang], object]) -> Iterator[None]:
    """Watch the present thread.  Another thread calls `report` at each sample for as long as a call hangs."""
    sampler, ended = Sampler(threading.current_thread()), threading.Event()

    def watch() -> None:
        while not ended.wait(SAMPLE_S):
            if hang := sampler.look():
                report(hang)

    watcher = threading.Thread(target=watch, name="knhk-watchdog", daemon=True)
    watcher.start()
    try:
        yield
    finally:
        ended.set()
        watcher.join()
