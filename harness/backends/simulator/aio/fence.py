"""Ends the run when a program does what the simulator cannot control, and says where.

An exception would not do: the program could catch it, and be judged without one of its parts.
"""

from __future__ import annotations

import os
import sys
import traceback
from _thread import get_ident
from collections.abc import Callable
from pathlib import Path
from types import FrameType
from typing import NoReturn

from harness.backends.simulator.aio import audit_hook, running
from harness.support.frames import is_installed, is_theirs
from harness.support.system import local_backend

_EVENTS = {
    "socket.__new__": "opens a real socket",
    **dict.fromkeys(("socket.getaddrinfo", "socket.gethostbyname", "socket.gethostbyaddr"), "asks a real name server"),
    **dict.fromkeys(("_thread.start_new_thread", "_thread.start_joinable_thread"), "starts a thread"),
    **dict.fromkeys(("subprocess.Popen", "os.system", "os.posix_spawn", "os.exec"), "starts a subprocess"),
    **dict.fromkeys(("os.fork", "os.forkpty"), "starts a subprocess"),
    **dict.fromkeys(("os.kill", "os.killpg"), "sends a signal"),
}

end_run: Callable[[str], NoReturn] = sys.exit
"""Gets the line.  The process of a run sets this."""
woken_natively = False
"""Whether a thread of native code has woken the program.  That thread cannot end the run, because it runs beside it."""
_MAIN = get_ident()


def stack() -> list[tuple[FrameType, int]]:
    """Return the program's frames that run, with their lines.  The outermost comes first."""
    top = sys._current_frames().get(running.thread) or sys._getframe()  # the watchdog is on the simulator's thread
    frames = [(frame, line) for frame, line in traceback.walk_stack(top) if is_theirs(frame.f_code.co_filename)]
    frames.reverse()
    return frames


def place(lines: list[tuple[FrameType, int]] | None = None) -> str:
    """Return the line that runs in the user's code, and the one in a library that it has called."""
    places = [(frame.f_code.co_filename, line) for frame, line in lines or stack()]
    if not places:
        return "the program"
    names = []
    own = [(file, line) for file, line in places if not is_installed(file)]
    if own:
        file, line = own[-1]
        names.append(f"{Path(file).name}:{line}")
    file, line = places[-1]
    if is_installed(file):
        file_in_package = file.rpartition("-packages" + os.sep)[2]
        names.append(f"{file_in_package}:{line}")
    return ", through ".join(names)


def refuse(what: str) -> NoReturn:
    running.node = None
    end_run(f"{place()} {what}, which the simulator cannot control; {local_backend()} can run it")


def note_waker() -> None:
    """Call this where one thread wakes another."""
    global woken_natively
    if get_ident() not in (_MAIN, running.thread):
        woken_natively = True


def install() -> None:
    def audit(event: str, _: object) -> None:
        if running.node is not None:
            refuse(_EVENTS[event])

    audit_hook.listen(_EVENTS, audit)
