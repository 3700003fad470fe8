"""Tells what each task and each thread of a life waits for, with its stack.

It only reads.  In particular it asks no frame for its variables, because that would keep their values alive, and it
hashes no object of the program, because that would give the object a number (`hashes`).
"""

from __future__ import annotations

import asyncio
import gc
import sys
import traceback
from collections.abc import Iterator
from types import FrameType
from typing import Any, NamedTuple

from harness.backends.simulator.aio.node import AsyncioNode
from harness.backends.simulator.aio.threads import Strand
from harness.backends.simulator.tcpip.socket_words import socket_words
from harness.backends.simulator.view import ThreadsView, Waiter
from harness.subjects.adapter.exceptions import line_of, place_of
from harness.support.frames import is_theirs

AWAITS_MAX = 200
"""So many coroutines that await each other are followed."""
_CONTENDED = ("Lock.acquire", "Semaphore.acquire", "Queue.put", "StreamWriter.drain")
"""An idle program does not wait in these."""


class _Found(NamedTuple):
    waiter: Waiter
    stack: list[traceback.FrameSummary]
    """The frames of the program and its libraries, the outermost first."""


def view_life(life: AsyncioNode) -> ThreadsView:
    deadlines = _deadlines(life)
    tasks = [task for loop in life.loops.values() for task in loop.tasks() if _is_shown(task)]
    found = [*_threads(life, deadlines), *(_task(life, task, deadlines) for task in tasks)]
    stacks = [
        "\n    ".join([f"{waiter.kind} {waiter.name}, {waiter.doing}:", *map(line_of, stack)])
        for waiter, stack in found
        if stack
    ]
    return ThreadsView([waiter for waiter, _ in found], "\n\n".join(stacks))


def _deadlines(life: AsyncioNode) -> dict[int, int]:
    """Return how long it is until a planned step ends the wait of a thread, a task or a future, by the id of that."""
    simulator = life.host.simulator
    deadlines: dict[int, int] = {}
    for when, _, step, planned in sorted(simulator.heap, reverse=True):  # the earliest is noted last
        if step == life.step:
            deadlines |= dict.fromkeys(map(id, _woken_by(*planned)), when - simulator.now)
    return deadlines


def _woken_by(call: Any, arguments: tuple[Any, ...]) -> list[object]:
    owner = getattr(call, "__self__", None)
    if isinstance(owner, Strand):
        return [owner] if call == owner.resume and arguments == (owner.wait_number,) else []
    timer: Any = arguments[0] if arguments else None
    if not issubclass(type(timer), asyncio.TimerHandle) or timer.cancelled():
        return []
    timeout = getattr(timer._callback, "__self__", None)
    if issubclass(type(timeout), asyncio.Timeout):
        return [vars(timeout)["_task"]]
    return list(timer._args[:1])  # the future of `sleep` or of `wait`


def _threads(life: AsyncioNode, deadlines: dict[int, int]) -> Iterator[_Found]:
    threads = life.threads
    ahead_ns = life.now - life.host.simulator.now
    if ahead_ns > 0:
        doing = "in a blocking call, such as a sync; its tasks and files are shown as they are after that call"
        yield _Found(Waiter("thread", "MainThread", doing, left_ns=ahead_ns, is_unusual=True), [])
    strands = list(threads.started.values())
    if threads.main is not None and not threads.idle:
        strands.insert(0, threads.main)
    top_frames = sys._current_frames()
    for strand in strands:
        top = top_frames.get(strand.real_ident)
        stack = _theirs([frame for frame, _ in traceback.walk_stack(top)][::-1]) if top else []
        doing, on, is_unusual = "busy", [], True
        if strand.waiting is not None:
            waiters, what = strand.waiting
            holder = waiters.holder()
            doing = f"waiting for {what}"
            on = [f"the thread {holder.thread.name}"] if holder else socket_words(waiters.endpoints, life.place.nodes)
            is_unusual = holder is not None or strand is threads.main
        left_ns = deadlines.get(id(strand))
        yield _Found(
            Waiter("thread", strand.thread.name, doing, on, left_ns, _place(stack), is_unusual=is_unusual), stack
        )


def _is_shown(task: asyncio.Task[Any]) -> bool:
    """A task of ours that waits for the adapter's thread would only repeat that thread."""
    frames = _frames(_awaiting(task.get_coro()))
    if task.done() or not frames:
        return False
    return bool(_theirs(frames)) or not frames[0].f_globals.get("__name__", "").startswith(f"{__package__}.")


def _task(life: AsyncioNode, task: Any, deadlines: dict[int, int]) -> _Found:
    coroutines = _awaiting(task.get_coro())
    frames = _frames(coroutines)
    stack = _theirs(frames)
    # What the program has called is the first frame after its own last one.
    called = ""
    for frame in reversed(frames):
        if is_theirs(frame.f_code.co_filename):
            break
        called = frame.f_code.co_qualname
    future = task._fut_waiter
    if future is None:
        doing = "ready to run"
    else:
        doing = f"waiting in {called}" if called else "waiting for a future"
    on = [f"the task {_name_of(future)}"] if isinstance(future, asyncio.Task) else _sockets(life, coroutines)
    left_ns = min((deadlines[id(woken)] for woken in (task, future) if id(woken) in deadlines), default=None)
    is_unusual = future is None or called in _CONTENDED
    return _Found(Waiter("task", _name_of(task), doing, on, left_ns, _place(stack), is_unusual=is_unusual), stack)


def _name_of(task: asyncio.Task[Any]) -> str:
    """Python numbers the tasks of all nodes together, so such a name says nothing."""
    if not task.get_name().startswith("Task-"):
        return task.get_name()
    if stack := _theirs(_frames(_awaiting(task.get_coro()))):
        return f"{stack[0].name}()"
    return f"{getattr(task.get_coro(), '__qualname__', '?')}()"


def _awaiting(coroutine: Any) -> list[Any]:
    """Return the coroutine, the one that it awaits, and so on."""
    chain: list[Any] = []
    while coroutine is not None and len(chain) < AWAITS_MAX:
        chain.append(coroutine)
        coroutine = getattr(coroutine, "cr_await", None) or getattr(coroutine, "gi_yieldfrom", None)
    return chain


def _frames(coroutines: list[Any]) -> list[FrameType]:
    frames = (getattr(coroutine, "cr_frame", None) or getattr(coroutine, "gi_frame", None) for coroutine in coroutines)
    return list(filter(None, frames))


def _theirs(frames: list[FrameType]) -> list[traceback.FrameSummary]:
    own = [frame for frame in frames if is_theirs(frame.f_code.co_filename)]
    return [traceback.FrameSummary(frame.f_code.co_filename, frame.f_lineno, frame.f_code.co_qualname) for frame in own]


def _place(stack: list[traceback.FrameSummary]) -> str:
    return f"{stack[-1].name} ({place_of(stack[-1])})" if stack else ""


def _sockets(life: AsyncioNode, coroutines: list[Any]) -> list[str]:
    """Name the socket of a stream that the task reads or drains.  The collector knows the variables of a coroutine."""
    for value in gc.get_referents(*coroutines[-2:]):
        if issubclass(type(value), asyncio.StreamReader | asyncio.StreamWriter):
            endpoint = life.sockets.get(getattr(value._transport, "_sock_fd", -1))
            return socket_words([endpoint] if endpoint else [], life.place.nodes)
    return []
