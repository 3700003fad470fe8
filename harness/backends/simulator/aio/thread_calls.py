"""Puts simulated threads behind `threading`, `_thread`, `queue` and `concurrent.futures`.  `install` is final.

Only the lowest layer is replaced: the native locks, and how a thread starts and is joined.  Conditions, events, queues
and pools are Python code on top of these, and stay as they are.  `threads` says how a thread gets its turn.
"""

from __future__ import annotations

import _thread
import asyncio
import ctypes
import os
import queue
import signal
import sys
import threading
import time
import traceback
from collections.abc import Callable
from concurrent import futures
from concurrent.futures import thread as pools
from importlib import _bootstrap
from itertools import count
from pathlib import Path
from types import SimpleNamespace
from typing import Any

from harness.backends.simulator.aio import fence, locks, running, threads
from harness.backends.simulator.aio.event_loop import ThreadLoop
from harness.backends.simulator.aio.hashes import number_instances
from harness.backends.simulator.aio.module_search import ModuleSearch
from harness.backends.simulator.aio.node import AsyncioNode, running_node
from harness.backends.simulator.aio.patching import patch
from harness.backends.simulator.aio.threads import MAIN, Strand, give_way, nanoseconds
from harness.support.frames import is_theirs

PROCESSORS = 4
"""The size of a pool follows this number, so it must not be the real machine's."""
_idents = count(1)
_active: dict[int, threading.Thread] = vars(threading)["_active"]
_SIMULATED_LOCKS: dict[object, type] = {
    _thread.LockType: locks.Lock,
    _thread.allocate_lock: locks.Lock,
    type(threading.RLock()): locks.RLock,
    queue.SimpleQueue: locks.SimpleQueue,
}
LOCK_SEARCH = ModuleSearch(_SIMULATED_LOCKS)


def install() -> None:
    _replace_locks()
    _replace_threads()
    _track_futures()
    _hide_made_up_ids()
    patch(signal, "signal", lambda _, number, handler: signal.getsignal(number))  # no signal comes
    patch(signal, "set_wakeup_fd", lambda *_, **__: -1)
    for name in {"cpu_count", "process_cpu_count"} & set(vars(os)):
        patch(os, name, lambda _: PROCESSORS)
    policy = vars(asyncio.unix_events)["_UnixDefaultEventLoopPolicy"]
    patch(policy, "_loop_factory", ThreadLoop)


def begin_run(root: Path, repeat: Callable[[], object]) -> None:
    """Call this before a run makes its nodes.  `repeat` ends its process, and has the run made again in a new one.

    A mark in `root` tells that run, and all later runs of the subject, that their loops need threads.
    """
    mark = root / "threads"

    def run_again() -> None:
        running.node = None
        mark.touch()
        repeat()

    threads.own_loops = mark.exists()
    threads.run_again = run_again
    if threads.own_loops:
        # A thread may wait within an import, so importlib needs simulated locks.  All main threads have the same
        # `get_ident`, but importlib must tell them apart.
        vars(_bootstrap)["_thread"] = SimpleNamespace(
            allocate_lock=locks.Lock, RLock=locks.RLock, get_ident=lambda: id(threads.current)
        )


def _replace_locks() -> None:
    """Also those of loaded modules: a native lock that a parked thread holds would stop all nodes."""
    vars(_bootstrap)["_thread"] = SimpleNamespace(**vars(_thread))  # native locks keep imports quick
    stand_ins = {id(native): simulated for native, simulated in _SIMULATED_LOCKS.items()}  # a variable may have no hash
    for module in LOCK_SEARCH.candidates().values():
        if module is threads:  # it hands over the turns with native locks
            continue
        variables = getattr(module, "__dict__", {})
        for name, value in list(variables.items()):
            if id(value) in stand_ins:  # a class or a factory
                variables[name] = stand_ins[id(value)]
            elif id(type(value)) in stand_ins:  # an instance
                variables[name] = stand_ins[id(type(value))]()


def _replace_threads() -> None:
    for owner in (threading, _thread):
        for name in ("get_ident", "get_native_id"):
            setattr(owner, name, _get_ident)
    for name, method in (("start", _start), ("join", _join), ("is_alive", _is_alive)):
        setattr(threading.Thread, name, method)
    setattr(threading.Event, "is_set", _is_set)  # noqa: B010
    patch(_thread, "start_new_thread", _start_function)
    patch(threading, "__excepthook__", _report)
    threading.excepthook = threading.__excepthook__
    patch(threading, "enumerate", _all_threads)
    patch(threading, "active_count", lambda node: len(_all_threads(node)))
    # These two modules have bound the real clock in their import.
    vars(threading)["_time"] = time.monotonic
    vars(queue)["time"] = time.monotonic
    number_instances(threading, "threading")


def _get_ident() -> int:
    if threads.current is None:
        return MAIN
    return threads.current.ident


def _hide_made_up_ids() -> None:
    """The C library takes a thread's id as an address, so a made-up one would crash the process.

    trio and others give that id to `pthread_setname_np`, for a name that only debuggers show.
    """
    find = ctypes.CDLL.__getitem__

    def find_harmless(library: ctypes.CDLL, name: str) -> Any:
        if name == "pthread_setname_np":
            return lambda *_: 0
        return find(library, name)

    setattr(ctypes.CDLL, "__getitem__", find_harmless)  # noqa: B010
    if hasattr(time, "pthread_getcpuclockid"):
        patch(time, "pthread_getcpuclockid", lambda *_: time.CLOCK_THREAD_CPUTIME_ID)


def _all_threads(node: AsyncioNode) -> list[threading.Thread]:
    return [threading.main_thread(), *(strand.thread for strand in node.threads.started.values())]


def _start_function(_: AsyncioNode, function: Callable[..., object], args: Any, kwargs: Any = None) -> int | None:
    thread = threading.Thread(target=function, args=args, kwargs=kwargs, daemon=True)
    thread.start()
    return thread.ident


def _start(thread: Any) -> None:
    node = running_node()
    if node is None:
        fence.refuse("starts a thread in a finalizer")
    if not thread._initialized or thread.ident is not None:
        raise RuntimeError("threads can only be started once, and after Thread.__init__")
    _refuse_in_shared_import(node)
    node.threads.use()
    threads.check_thread_limit()

    ident = next(_idents)  # a real id would differ from run to run
    thread._ident = thread._native_id = ident
    strand = Strand(node.threads, lambda: _run(node, thread), thread)
    thread.knhk_strand = strand
    node.threads.started[ident] = strand
    _active[ident] = thread

    strand.wake()
    thread._started.set()  # this may give way, so the new thread can be first


def _refuse_in_shared_import(node: AsyncioNode) -> None:
    """Such a thread would serve all nodes, and end with the first one's life."""
    for frame, _ in traceback.walk_stack(sys._getframe()):
        name = str(frame.f_globals.get("__name__"))
        is_import = frame.f_code.co_name == "<module>"
        if is_import and is_theirs(frame.f_code.co_filename) and name not in node.modules:
            fence.refuse(f"starts a thread in the import of {name}, a module that all nodes share")


def _run(node: AsyncioNode, thread: Any) -> None:
    context = None
    if sys.version_info >= (3, 14):  # before that, a subclass may use this name for something else
        context = vars(thread).get("_context")
    try:
        if context:
            context.run(thread.run)
        else:
            thread.run()
    except BaseException as error:
        try:
            threading.excepthook(_hook_arguments(error, thread))
        except BaseException as error_of_hook:
            _report(node, _hook_arguments(error_of_hook, thread))
    del node.threads.started[thread.ident]
    del _active[thread.ident]


def _hook_arguments(error: BaseException, thread: threading.Thread) -> threading.ExceptHookArgs:
    return threading.ExceptHookArgs((type(error), error, error.__traceback__, thread))


def _report(node: AsyncioNode, ended: threading.ExceptHookArgs) -> None:
    node.host.exceptions.of_thread(ended, node.now)


def _join(thread: threading.Thread, timeout: float | None = None) -> None:
    if thread.ident is None or thread is threading.current_thread():
        raise RuntimeError("cannot join the current thread, or one that is not started")
    strand = vars(thread).get("knhk_strand")
    if strand is None:  # the main thread, which never ends
        threads.Waiters().wait(nanoseconds(timeout), "the end of the main thread")
    elif not strand.done:
        strand.joiners.wait(nanoseconds(timeout), "the end")


def _is_alive(thread: threading.Thread) -> bool:
    give_way()  # a thread may spin on this
    strand = vars(thread).get("knhk_strand")
    if strand is None:  # the main thread, or a thread that is not started
        return thread.ident is not None
    return not strand.done


def _is_set(event: Any) -> bool:
    give_way()  # a thread may spin on this
    return bool(event._flag)


def _track_futures() -> None:
    """Note which thread works on a future, so that a deadlock through `result` can be named."""
    base = sys.modules[futures.Future.__module__]
    number_instances(base, base.__name__)
    vars(base)["id"] = hash  # `wait` takes the futures' locks in this order
    work_item = vars(pools)["_WorkItem"]
    run = work_item.run
    result = futures.Future.result
    submit = asyncio.run_coroutine_threadsafe

    def run_noted(self: Any, *args: Any) -> None:
        self.future.knhk_strand = threads.current
        run(self, *args)

    def submit_noted(coro: Any, loop: Any) -> Any:
        future = submit(coro, loop)
        vars(future)["knhk_strand"] = getattr(loop, "strand", None)
        return future

    def result_noted(self: Any, timeout: float | None = None) -> Any:
        def worker() -> Any:
            if self._state == base.FINISHED:
                return None
            return vars(self).get("knhk_strand")

        waiter = threads.current
        if waiter is None:
            return result(self, timeout)
        waiter.future_worker = worker
        try:
            return result(self, timeout)
        finally:
            waiter.future_worker = None

    work_item.run = run_noted
    setattr(futures.Future, "result", result_noted)  # noqa: B010
    vars(asyncio)["run_coroutine_threadsafe"] = vars(asyncio.tasks)["run_coroutine_threadsafe"] = submit_noted
