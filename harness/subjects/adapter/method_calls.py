"""Carries out a script's call of a method, and packs what it returns or raises.  `harness.api.results` unpacks that.

An exception is an answer like any other here, because the script judges it.
"""

from __future__ import annotations

import pickle
import re
import traceback
from base64 import b64encode
from collections.abc import Callable
from functools import partial
from typing import Any

from checkers.words import clip
from harness.plan.method_calls import SUFFIX, read_arguments
from harness.subjects.adapter.adapter import ERROR_CHARACTERS_MAX
from harness.subjects.adapter.exceptions import FRAMES_MAX, place_of
from harness.support.frames import is_theirs
from harness.support.named import describe


def bound_call(client: object, action: str, text: str = "") -> Callable[[], Any]:
    """A wrong name or wrong arguments raise what they raise in Python."""
    arguments, keywords = read_arguments(text)
    return partial(getattr(client, action.removesuffix(SUFFIX)), *arguments, **keywords)


def returned(result: object) -> dict[str, Any]:
    return {"words": _words(f"returned {result!r}"), "result": _pickled(result)}


def raised(error: BaseException) -> dict[str, Any]:
    """Many exceptions do not survive pickling, for example if they hold a socket.  So the parts are packed, too."""
    frames = [frame for frame in traceback.extract_tb(error.__traceback__) if is_theirs(frame.filename)]
    return {
        "words": _words(f"raised {describe(error)}"),
        "error": _pickled(error),
        "message": str(error),
        "classes": [_pickled(kind) for kind in type(error).__mro__ if issubclass(kind, BaseException)],
        "attributes": {name: _pickled(value) for name, value in vars(error).items()},
        "places": [f"{place_of(frame)} in {frame.name}" for frame in frames[-FRAMES_MAX:]],
    }


def _words(text: str) -> str:
    """The address of an object would differ in a replay."""
    return clip(re.sub(r" at 0x[0-9a-f]+", "", text), ERROR_CHARACTERS_MAX)


def _pickled(value: object) -> str | None:
    try:
        return b64encode(pickle.dumps(value)).decode()
    except Exception:
        return None
