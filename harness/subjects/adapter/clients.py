"""Runs an adapter's clients for one node.  Each client of the plan has its own `Client` object.

Blocking methods run in the client's thread, and async methods on the process's event loop.  After an unknown outcome
the object is replaced, because its connection may still carry the late answer.
"""

from __future__ import annotations

import asyncio
import inspect
import threading
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from queue import SimpleQueue
from typing import Any

from harness.subjects.adapter.adapter import Host, Refused, WrongAdapter, bind, outcome_of
from harness.subjects.adapter.dials import Dials

THREADS_MAX = 2000
"""A call that never returns keeps its thread."""
CLOSE_SECONDS = 1.0

_Outcome = tuple[Any, BaseException | None]
_Calls = SimpleQueue[tuple[Callable[[], Any], asyncio.Future[_Outcome]] | None]


class _Session:
    """One `Client` object with its thread."""

    def __init__(self) -> None:
        self.client: Any = None
        self._calls: _Calls | None = None
        self._methods: dict[tuple[str, int], tuple[Callable[..., Any], bool]] = {}

    def method(self, action: str, arguments: list[Any]) -> tuple[Callable[..., Any], bool]:
        """Return the action's method, and whether it is async.  Checking a signature is slow.  Raises WrongAdapter."""
        key = action, len(arguments)
        if key not in self._methods:
            call = bind(self.client, action, arguments)
            method = getattr(self.client, action.replace("-", "_"), None) or (lambda *_: call())
            self._methods[key] = method, inspect.iscoroutinefunction(method)
        return self._methods[key]

    async def call(self, function: Callable[[], Any], *, on_loop: bool = False) -> Any:
        result = function() if on_loop else await self._in_thread(function)
        return await result if result is not None and inspect.isawaitable(result) else result

    async def _in_thread(self, function: Callable[[], Any]) -> Any:
        """An executor takes several locks and two futures for each call, which would halve the clients' speed."""
        if self._calls is None:
            self._calls = SimpleQueue()
            threading.Thread(target=_work, args=(self._calls,), daemon=True).start()
        done: asyncio.Future[_Outcome] = asyncio.get_running_loop().create_future()
        self._calls.put((function, done))
        result, error = await done
        if error is not None:
            raise error
        return result

    async def open(self, kind: type, host: Host) -> None:
        is_async = bool(inspect.getmembers(kind, inspect.iscoroutinefunction))
        self.client = await self.call(lambda: kind(host), on_loop=is_async)
        if hasattr(kind, "open"):
            method, is_async = self.method("open", [])
            await self.call(method, on_loop=is_async)

    async def close(self) -> None:
        with suppress(Exception):
            close = self.client.close
            await asyncio.wait_for(self.call(close, on_loop=inspect.iscoroutinefunction(close)), CLOSE_SECONDS)
        if self._calls is not None:
            self._calls.put(None)


def _work(calls: _Calls) -> None:
    while (call := calls.get()) is not None:
        function, done = call
        try:
            outcome: _Outcome = function(), None
        except BaseException as error:
            outcome = None, error
        with suppress(RuntimeError):  # the loop has ended
            done.get_loop().call_soon_threadsafe(_resolve, done, outcome)


def _resolve(done: asyncio.Future[_Outcome], outcome: _Outcome) -> None:
    if not done.cancelled():
        done.set_result(outcome)


class Clients:
    """The objects of the class `kind`."""

    def __init__(self, kind: type, host: Host) -> None:
        self.kind = kind
        self._host = host
        self._idle: dict[str, _Session] = {}
        self.dials = Dials(host)
        self._closing: set[asyncio.Task[None]] = set()

    async def invoke(self, name: str, action: str, arguments: list[Any], timeout_s: float) -> tuple[str, Any]:
        """Return ("ok", result), or another outcome with one line.  Raises WrongAdapter."""
        if threading.active_count() > THREADS_MAX:
            raise WrongAdapter(f"{THREADS_MAX} calls have not returned: give the client library a time-out")
        session = self._idle.pop(name, None) or _Session()
        sent = usable = False
        try:
            async with asyncio.timeout(timeout_s) as limit:
                if session.client is None:
                    await session.open(self.kind, self._host)
                (method, is_async), sent = session.method(action, arguments), True
                result, usable = await session.call(partial(method, *arguments), on_loop=is_async), True
                self.dials.look()
                return "ok", result
        except WrongAdapter:
            raise
        except (Exception, SystemExit, asyncio.CancelledError) as error:
            outcome, line = ("info", "time-out") if limit.expired() else outcome_of(error)
            usable = sent and isinstance(error, Refused)
            return (outcome, line) if sent else ("fail", f"no client: {line}")
        finally:
            if not usable or self._idle.setdefault(name, session) is not session:
                closing = asyncio.ensure_future(session.close())
                self._closing.add(closing)
                closing.add_done_callback(self._closing.discard)
