"""Turns the exceptions that an asyncio program does not handle into events of its node.  `crashes` judges them."""

from __future__ import annotations

import asyncio
import re
import threading
import traceback
import weakref
from collections import Counter
from collections.abc import Callable, Collection, Iterator
from pathlib import Path
from typing import Any

from harness.subjects.adapter.log import Tell, storable
from harness.support.frames import deepest_frame, is_theirs

REPEATS_MAX, EXCEPTIONS_MAX, FRAMES_MAX = 3, 50, 12
CAUSES_MAX, CAUSE_FRAMES_MAX = 3, 3
FROM_FAULTS = (OSError, EOFError)
"""TimeoutError is an OSError."""
HANDLER = "a connection handler"
Screen = Callable[[BaseException], None]
"""Ends the run if an exception is the harness's own, so that the program is not blamed for it."""


def let_pass(error: BaseException) -> None:
    """On real nodes, no code of the harness runs inside of the program's calls."""


class Exceptions:
    """`expected` has names of classes, with or without their module.  `screen` gets each exception first."""

    def __init__(self, tell: Tell, expected: Collection[str], screen: Screen = let_pass) -> None:
        self._tell, self._expected, self._screen = tell, set(expected), screen
        self._counts: dict[bool, Counter[str]] = {True: Counter(), False: Counter()}  # notes displace no anomaly
        self._unawaited: dict[str, asyncio.Task[Any]] = {}

    def of_task(self, task: asyncio.Task[Any], at: int) -> None:
        """Report a task whose exception no code has asked for.  `task.exception()` would count as such a question."""
        assert task._exception is not None
        role = getattr(task, "knhk_role", None)
        if role and not _is_in_unawaited_gather(task):
            self.unhandled(role, task._exception, at)
        else:
            self.unhandled(f"the task {getattr(task.get_coro(), '__qualname__', '')}", task._exception, at, task)

    def of_thread(self, ended: threading.ExceptHookArgs, at: int) -> None:
        """Report what `threading.excepthook` gets.  No code can ask for such an exception later."""
        thread, error = ended.thread or threading.current_thread(), ended.exc_value
        if error is not None and not isinstance(error, SystemExit):
            self.unhandled(f"the thread {name_of_thread(thread)}", error, at, thread)

    def of_loop(self, context: dict[str, Any], at: int) -> None:
        """Report what the event loop's exception handler gets."""
        message = storable(str(context.get("message")))
        if not isinstance(error := context.get("exception"), BaseException):
            self._tell("log", at, {"level": "ERROR", "text": message})
        elif not isinstance(context.get("future"), asyncio.Task):  # `of_task` has reported it
            what = HANDLER if "transport" in context else "a future" if "future" in context else None
            self.unhandled(what or "a callback", error, at)

    def unhandled(self, what: str, raised: BaseException, at: int, task: object = None) -> None:
        """`task` is the task or thread in the background that the exception has ended, if any."""
        self._screen(raised)
        for error in leaves(raised):
            lines, expected = traceback_of(error), self._is_expected(error)
            counts, key = self._counts[task is not None and not expected], f"{type(error)}{_places(error)}"
            if counts[key] >= REPEATS_MAX or counts.total() >= EXCEPTIONS_MAX:
                continue
            counts[key] += 1
            frame = deepest_frame(error)
            place = f" ({place_of(frame)})" if frame else ""
            data = {"in": what, "error": lines[-1] + storable(place), "traceback": lines, "expected": expected}
            if task is not None:
                data["task"] = name = f"{at}-{sum(map(Counter.total, self._counts.values()))}"
                if isinstance(task, asyncio.Task):
                    self._unawaited[name] = task
            self._tell("exception", at, data)

    def note_awaited(self, at: int) -> None:
        """Tell which of the reported tasks the program has awaited after all."""
        for name in [name for name, task in self._unawaited.copy().items() if not has_failed_unnoticed(task)]:
            del self._unawaited[name]
            self._tell("awaited", at, {"task": name})

    def _is_expected(self, error: BaseException) -> bool:
        names = (name for kind in type(error).__mro__ for name in _names(kind))
        return isinstance(error, FROM_FAULTS) or not self._expected.isdisjoint(names)


def has_failed_unnoticed(task: asyncio.Task[Any]) -> bool:
    """Return whether the task has ended with an exception that the program has not asked for."""
    return task._log_traceback or _is_in_unawaited_gather(task)


def _is_in_unawaited_gather(task: asyncio.Task[Any]) -> bool:
    """`gather` takes the exception of its task, and keeps it until the program awaits the result of `gather`."""
    gathering = getattr(task, "knhk_gathering", lambda: None)()
    return gathering is not None and gathering._log_traceback and gathering._exception is task._exception


def name_of_thread(thread: threading.Thread) -> str:
    """Return the name without Python's numbers, which differ between the threads that do the same."""
    return storable(re.sub(r"^Thread-\d+ \((.*)\)$", r"\1", thread.name).rstrip("0123456789-_") or thread.name)


def _names(kind: type) -> list[str]:
    """A package often exports the class of one of its modules."""
    parts = kind.__module__.split(".")
    return [".".join([*parts[:length], kind.__name__]) for length in range(len(parts) + 1)]


def leaves(error: BaseException) -> Iterator[BaseException]:
    if isinstance(error, BaseExceptionGroup):
        for inner in error.exceptions:
            yield from leaves(inner)
    else:
        yield error


def _frames(error: BaseException) -> list[traceback.FrameSummary]:
    return [frame for frame in traceback.extract_tb(error.__traceback__) if is_theirs(frame.filename)][-FRAMES_MAX:]


def _places(error: BaseException) -> list[str]:
    return list(map(line_of, _frames(error)))


def line_of(frame: traceback.FrameSummary) -> str:
    return f'File "{frame.filename}", line {frame.lineno}, in {frame.name}: {frame.line}'


def place_of(frame: traceback.FrameSummary) -> str:
    return f"{Path(frame.filename).name}:{frame.lineno}"


def _summary(error: BaseException) -> str:
    try:
        text = " ".join(str(error).split())
    except Exception:
        text = "its __str__ fails"
    return f"{type(error).__name__}: {text}"


def traceback_of(error: BaseException) -> list[str]:
    """Return the lines of the traceback, without the frames of asyncio and of the harness.

    As in Python's tracebacks, the causes come first.  The last line names `error`.
    """
    error = next(leaves(error))
    lines = [*_places(error), _summary(error)]
    for _ in range(CAUSES_MAX):
        earlier = error.__cause__ or (None if error.__suppress_context__ else error.__context__)
        if earlier is None:
            break
        link = "this caused" if error.__cause__ else "while this was handled"
        error = next(leaves(earlier))
        lines = [*_places(error)[-CAUSE_FRAMES_MAX:], f"{_summary(error)}; {link}:", *lines]
    return [storable(line) for line in lines]


def mark_tasks() -> None:
    """Mark the tasks that are not in the background: those of `start_server`, and those that `gather` waits for."""
    gathering = vars(asyncio.tasks)["_GatheringFuture"]
    begin = gathering.__init__
    original = asyncio.StreamReaderProtocol.connection_made

    def connection_made(self: Any, transport: asyncio.BaseTransport) -> None:
        original(self, transport)
        if task := getattr(self, "_task", None):
            task.knhk_role = HANDLER

    def gathers(self: Any, children: list[Any], **options: Any) -> None:
        begin(self, children, **options)
        for child in children:
            child.knhk_role = "a task of gather"
            child.knhk_gathering = weakref.ref(self)

    gathering.__init__ = gathers
    asyncio.StreamReaderProtocol.connection_made = connection_made  # type: ignore[method-assign]
