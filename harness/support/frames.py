"""Finds the user's code in a traceback.  Its deepest frame tells one crash from another."""

from __future__ import annotations

import os
import traceback
from pathlib import Path

from harness.support.places import HARNESS

_HARNESS, _STDLIB = str(HARNESS) + os.sep, str(Path(os.__file__).parent) + os.sep


def is_installed(file: str) -> bool:
    return "-packages" + os.sep in file


def is_theirs(file: str) -> bool:
    """Return whether the file is the program's or a library's, and not Python's or the harness's."""
    return not file.startswith(("<", _HARNESS)) and (is_installed(file) or not file.startswith(_STDLIB))


def deepest_frame(error: BaseException) -> traceback.FrameSummary | None:
    """Return the deepest frame of the user's own code.  If the traceback has none, return that of a library.

    Two bugs that call one function of a library wrongly raise in the same line of it.
    """
    frames = [frame for frame in traceback.extract_tb(error.__traceback__) if is_theirs(frame.filename)]
    own = [frame for frame in frames if not is_installed(frame.filename)]
    return next(reversed(own or frames), None)
