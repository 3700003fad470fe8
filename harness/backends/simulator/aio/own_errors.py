"""Tells a bug of the simulator from a bug of the program, by an exception that the program has not handled.

The simulator's code runs inside of the program's calls, so its bugs look like the program's exceptions.  It also raises
exceptions on purpose, as Linux and Python do.  An exception is ours if

- Python's own library has called one of our methods with arguments that it does not take, as a new Python may; or
- it has begun in our code, without a `raise`, and a wrong argument of the program does not explain it.

Such an exception makes the run unknown.  One that the program catches and does not pass on is not seen here.
"""

from __future__ import annotations

import dis
import os
import re
import sys
from collections.abc import Callable
from pathlib import Path
from types import CodeType, TracebackType
from typing import NoReturn

from harness.backends.simulator import tcpip
from harness.subjects.adapter.exceptions import CAUSES_MAX, leaves
from harness.support.frames import is_theirs
from harness.support.named import describe

BUGS = (AttributeError, IndexError, KeyError, NameError, ZeroDivisionError)
"""These are ours even within a call of the program."""
WRONG_ARGUMENTS = (TypeError, ValueError)
"""These are ours only if no code of the program was on the way to them."""
_SIMULATOR = str(Path(__file__).parent.parent) + os.sep
_CALLED_BY_LIBRARIES = (f"{__package__}.", f"{tcpip.__name__}.")
_WRONG_CALL = re.compile(r"(?P<owner>\w+)\.(?P<method>\w+)\(\) (got|takes|missing) ")
_FORWARDERS = ("__getattr__", "__setattr__")

break_run: Callable[[str], NoReturn] = sys.exit
"""Gets the line.  The process of a run sets this."""


def end_run_if_ours(error: BaseException) -> None:
    if line := own_error_in(error):
        break_run(line)


def own_error_in(error: BaseException) -> str | None:
    """Return one line if this exception, one in its group, or one that has led to it, is a bug of the simulator."""
    for found in leaves(error):
        for _ in range(1 + CAUSES_MAX):
            if _is_ours(found):
                return line_about(found)
            earlier = found.__cause__ or found.__context__
            if earlier is None or all(map(_in_simulator, _entries(earlier))):  # the simulator has handled that one
                break
            found = earlier
    return None


def line_about(error: BaseException) -> str:
    last = _entries(error)[-1]
    place = f"{Path(_file(last)).name}:{last.tb_lineno}"
    return f"a bug of the simulator, and not of the program: {describe(error)} ({place}); please report it"


def _is_ours(error: BaseException) -> bool:
    entries = _entries(error)
    if not entries:
        return False
    last = entries[-1]
    code = last.tb_frame.f_code
    if not _in_simulator(last):
        return isinstance(error, TypeError) and not is_theirs(code.co_filename) and _has_called_us(code, error)
    if isinstance(error, AssertionError):
        return True
    is_on_purpose = dis.opname[code.co_code[last.tb_lasti]] == "RAISE_VARARGS"
    if is_on_purpose or code.co_name in _FORWARDERS:
        return False
    if isinstance(error, WRONG_ARGUMENTS):
        return not any(is_theirs(_file(entry)) for entry in entries)
    return isinstance(error, BUGS)


def _has_called_us(caller: CodeType, error: TypeError) -> bool:
    """A call with wrong arguments has no frame of the method, so only the message tells which it was."""
    call = _WRONG_CALL.match(str(error))
    if call is None or call["method"] not in caller.co_names:
        return False
    for name, module in list(sys.modules.items()):
        if name.startswith(_CALLED_BY_LIBRARIES):
            owner = vars(module).get(call["owner"])
            if isinstance(owner, type) and owner.__module__ == name and call["method"] in vars(owner):
                return True
    return False


def _entries(error: BaseException) -> list[TracebackType]:
    """Return the traceback, with the outermost frame first."""
    entries = []
    entry = error.__traceback__
    while entry is not None:
        entries.append(entry)
        entry = entry.tb_next
    return entries


def _file(entry: TracebackType) -> str:
    return entry.tb_frame.f_code.co_filename


def _in_simulator(entry: TracebackType) -> bool:
    return _file(entry).startswith(_SIMULATOR)
