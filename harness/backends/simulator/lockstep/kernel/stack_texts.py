"""Reads the stacks that Go, the JVM and py-spy print, and finds in each the innermost call of the program's own."""

from __future__ import annotations

import re
from collections.abc import Sequence
from pathlib import PurePosixPath

from msgspec.structs import replace

from harness.backends.simulator.view import Waiter

_GOROUTINE = re.compile(r"^goroutine (\d+) [^\[\n]*\[([^\]\n]*)\]:\n((?:.+\n)*)", re.MULTILINE)
_GO_CALL = re.compile(r"^(\S.*?)(?:\([^()\n]*\))?\n\t(.+):(\d+)", re.MULTILINE)
_GO_IDLE = ("select", "chan receive", "IO wait", "sleep", "sync.Cond.Wait", "sync.WaitGroup.Wait")
"""How the goroutines of an idle server wait."""
_JAVA_THREAD = re.compile(r'^"(.*)" .*\bnid=(\w+) .*\n((?:.+\n)*)', re.MULTILINE)
_JAVA_CALL = re.compile(r"^\tat ([^(\n]+)\((?:[^/)\n]*/)*([^)\n]*)\)", re.MULTILINE)
_JAVA_LOCK = re.compile(r"^\t- waiting to lock <(\w+)> \(a ([^)\n]+)\)", re.MULTILINE)
_JAVA_OWN = ("java.", "javax.", "jdk.", "sun.", "com.sun.")
_PYTHON_THREAD = re.compile(r'^Thread (\d+) [^:\n]*(?:: "(.*)")?\n((?: .+\n)*)', re.MULTILINE)
_PYTHON_CALL = re.compile(r"^ +(\S+) \((.+):(\d+)\)", re.MULTILINE)
_PYTHON_OWN = re.compile(r"/lib(64)?/python3[.\d]*/(?!(site|dist)-packages/)|^<")


def goroutines_in(text: str) -> list[Waiter]:
    """The runtime's own goroutines, such as those of the garbage collector, are left out."""
    found = []
    for number, state, stack in _GOROUTINE.findall(text):
        calls = [call for call in _GO_CALL.findall(stack) if not call[0].startswith("created by ")]
        calls = [call for call in calls if not call[0].startswith(("runtime.", "os/signal."))]
        if not calls:
            continue
        own = [call for call in calls if not _is_of_standard_library(call[0])]
        place = _go_place(*(own or calls[-1:])[0])
        doing, _, _ = state.partition(", ")  # what follows is a duration, or "locked to thread"
        is_unusual = not doing.startswith(_GO_IDLE)
        found.append(Waiter("goroutine", "", doing, place=place, id=int(number), is_unusual=is_unusual))
    return found


def first_goroutine_in(text: str) -> list[str]:
    """Return its calls, the innermost first."""
    found = _GOROUTINE.search(text)
    calls = _GO_CALL.findall(found[3]) if found else []
    return [_go_place(*call) for call in calls if not call[0].startswith(("created by ", "runtime.goexit"))]


def _go_place(function: str, file: str, line: str) -> str:
    return f"{function.rpartition('/')[2]} ({PurePosixPath(file).name}:{line})"


def _is_of_standard_library(function: str) -> bool:
    """The path of any other package begins with a domain, or else is "main"."""
    first, slash, _ = function.partition("/")
    return "." not in first if slash else not function.startswith("main.")


def java_thread_in(text: str, tid: int) -> tuple[str, list[str]]:
    """Return its name and its calls, the innermost first.  Both are empty if the text lacks the thread."""
    for name, its_id, stack in _JAVA_THREAD.findall(text):
        if int(its_id, 0) == tid:
            return name, [_java_place(*call) for call in _JAVA_CALL.findall(stack)]
    return "", []


def _java_place(method: str, file_and_line: str) -> str:
    return f"{'.'.join(method.split('.')[-2:])} ({file_and_line})"


def with_java_places(waiters: Sequence[Waiter], text: str) -> list[Waiter]:
    threads = {int(tid, 0): (name, stack) for name, tid, stack in _JAVA_THREAD.findall(text)}
    holders = {lock: name for name, stack in threads.values() for lock in re.findall(r"- locked <(\w+)>", stack)}

    def with_place(waiter: Waiter) -> Waiter:
        name, stack = threads[waiter.id]
        waiter = replace(waiter, name=name)
        if own := [call for call in _JAVA_CALL.findall(stack) if not call[0].startswith(_JAVA_OWN)]:
            waiter = replace(waiter, place=_java_place(*own[0]))
        if lock := _JAVA_LOCK.search(stack):
            holder = f", which {holders[lock[1]]} holds" if lock[1] in holders else ""
            waiter = replace(waiter, on=[f"the monitor of a {lock[2]}{holder}"], is_unusual=True)
        return waiter

    return [with_place(waiter) if waiter.kind == "thread" and waiter.id in threads else waiter for waiter in waiters]


def with_python_places(waiters: Sequence[Waiter], text: str) -> list[Waiter]:
    threads = {int(tid): (name, stack) for tid, name, stack in _PYTHON_THREAD.findall(text)}

    def with_place(waiter: Waiter) -> Waiter:
        name, stack = threads[waiter.id]
        waiter = replace(waiter, name=name or waiter.name)
        if own := [call for call in _PYTHON_CALL.findall(stack) if not _PYTHON_OWN.search(call[1])]:
            function, file, line = own[0]
            waiter = replace(waiter, place=f"{function} ({PurePosixPath(file).name}:{line})")
        return waiter

    return [with_place(waiter) if waiter.kind == "thread" and waiter.id in threads else waiter for waiter in waiters]
