"""Runs an adapter's clients for one node.  Each client of the plan has its own `Client` object.

Blocking methods run in the client's thread, and async methods on the process's event loop.  After an unknown outcome
the object is replaced, because its connection may still carry the late answer.  An object that connects after its
operation's time-out is closed as soon as it has connected.  `backoff` keeps such objects from piling up.
"""

from __future__ import annotations

import asyncio
import inspect
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from queue import SimpleQueue
from typing import Any

from checkers import client_errors
from faults.switch.tcp_table import SERVER_PORTS, listening_ports
from harness.plan.method_calls import is_method_call
from harness.subjects import decisions
from harness.subjects.adapter import LISTENS, SPARE, method_calls, stopwatch
from harness.subjects.adapter.adapter import Host, Refused, WrongAdapter, method_for, outcome_of
from harness.subjects.adapter.addresses import count_moves, for_clients
from harness.subjects.adapter.backoff import Backoff
from harness.subjects.adapter.dials import Dials

THREADS_MAX = 2000
"""A call that never returns keeps its thread."""
CLOSE_SECONDS = 1.0
SPARE_IDLE_S = 1.0
"""After a burst, hundreds of spare clients would otherwise keep all connections that a server allows."""
LOOK_EVERY_S = 0.005
"""How often the first client in the line asks whether it may connect."""

_Outcome = tuple[Any, BaseException | None]
_Calls = SimpleQueue[tuple[Callable[[], Any], asyncio.Future[_Outcome]] | None]


class _Session:
    """One `Client` object with its thread."""

    def __init__(self) -> None:
        self.client: Any = None
        self.opening: asyncio.Task[BaseException | None] | None = None
        """Makes and opens the object.  Its result is the error, if there was one."""
        self.expiry: asyncio.TimerHandle | None = None
        self.moves = 0
        """How many new addresses the cluster had had when the object was made."""
        self._awaits_thread = False
        self._calls: _Calls | None = None
        self._methods: dict[tuple[str, int, str], tuple[Callable[..., Any], bool]] = {}

    def method(self, action: str, arguments: list[Any], key_type: str = "") -> tuple[Callable[..., Any], bool]:
        """Return the action's method, and whether it is async.  Checking a signature is slow.  Raises WrongAdapter."""
        key = action, len(arguments), key_type
        if key not in self._methods:
            method = method_for(self.client, action, arguments, key_type)
            self._methods[key] = method, inspect.iscoroutinefunction(method)
        return self._methods[key]

    async def call(self, function: Callable[[], Any], *, on_loop: bool = False, connects: bool = False) -> Any:
        if watch := stopwatch.of_request.get():
            function = watch.around(function, with_computing=not connects)
        result = function() if on_loop else await self._in_thread(function)
        if result is None or not inspect.isawaitable(result):
            return result
        return await (watch.wait_for(result, with_computing=not connects) if watch else result)

    async def _in_thread(self, function: Callable[[], Any]) -> Any:
        """An executor takes several locks and two futures for each call, which would halve the clients' speed."""
        if self._calls is None:
            self._calls = SimpleQueue()
            threading.Thread(target=_work, args=(self._calls,), daemon=True).start()
        done: asyncio.Future[_Outcome] = asyncio.get_running_loop().create_future()
        self._calls.put((function, done))
        self._awaits_thread = True
        try:
            result, error = await done
        finally:
            self._awaits_thread = False
        if error is not None:
            raise error
        return result

    async def open(self, kind: type, host: Host) -> None:
        self.moves = count_moves(host)
        is_async = bool(inspect.getmembers(kind, inspect.iscoroutinefunction))
        self.client = await self.call(lambda: kind(host), on_loop=is_async, connects=True)
        if hasattr(kind, "open"):
            method, is_async = self.method("open", [])
            await self.call(method, on_loop=is_async, connects=True)

    async def close(self) -> None:
        """Close the object.  A thread that is still connecting cannot be cancelled, so wait for it."""
        stopwatch.of_request.set(None)  # in this task alone
        if self.opening is not None:
            while not self.opening.done():
                if not self._awaits_thread:
                    self.opening.cancel()
                await asyncio.wait([self.opening], timeout=CLOSE_SECONDS)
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


def _listens() -> tuple[str, Any]:
    if any(port in SERVER_PORTS for port in listening_ports()):
        return "ok", None
    return "fail", "no program listens on a TCP port; if the node needs none, give Client a method ready"


class Clients:
    """The objects of the class `kind`."""

    def __init__(self, kind: type, host: Host) -> None:
        self.kind = kind
        self._host = for_clients(host)
        self._idle: dict[str, _Session] = {}
        self.dials = Dials(host)
        self._closing: set[asyncio.Task[None]] = set()
        self._backoff = Backoff()
        self._line = asyncio.Lock()

    async def invoke(
        self, name: str, action: str, arguments: list[Any], timeout_s: float, key_type: str = ""
    ) -> tuple[str, Any]:
        """Return ("ok", result), or another outcome with one line.  Raises WrongAdapter."""
        if action == LISTENS:
            return _listens()
        if is_method_call(action):
            return await self._call_method(name, action, arguments, timeout_s)
        if action != decisions.ACTION:
            return await self._invoke(name, action, arguments, timeout_s, key_type)
        outcome, result = await self._invoke(name, decisions.METHOD, [], timeout_s)
        return outcome, decisions.from_method(result) if outcome == "ok" else result

    async def _call_method(self, name: str, action: str, arguments: list[Any], timeout_s: float) -> tuple[str, Any]:
        """The object outlives its exceptions, because a script tests how it recovers."""
        session = self._idle.pop(name, None) or _Session()
        is_open = False
        try:
            async with asyncio.timeout(timeout_s) as limit:
                if session.client is None:
                    await self._connect(session, timeout_s)
                is_open = True
                call = method_calls.bound_call(session.client, action, *arguments)
                return "ok", method_calls.returned(await session.call(call, on_loop=inspect.iscoroutinefunction(call)))
        except WrongAdapter:
            raise
        except (Exception, SystemExit, asyncio.CancelledError) as error:
            if limit.expired():
                return "info", client_errors.TIME_OUT
            return "ok", method_calls.raised(error)
        finally:
            usable = is_open and not limit.expired()
            if not usable or self._idle.setdefault(name, session) is not session:
                self._close(session)

    async def _invoke(
        self, name: str, action: str, arguments: list[Any], timeout_s: float, key_type: str = ""
    ) -> tuple[str, Any]:
        if threading.active_count() > THREADS_MAX:
            raise WrongAdapter(f"{THREADS_MAX} calls have not returned: give the client library a time-out")
        session = self._idle.pop(name, None) or _Session()
        if session.expiry is not None:
            session.expiry.cancel()
        sent = usable = False
        try:
            async with asyncio.timeout(timeout_s) as limit:
                if session.client is None:
                    await self._connect(session, timeout_s)
                (method, is_async), sent = session.method(action, arguments, key_type), True
                result = await session.call(partial(method, *arguments), on_loop=is_async)
                is_not_ready = action == "ready" and result is False
                usable = not (is_not_ready and self._may_have_old_address(session))
                self.dials.look()
                return "ok", result
        except WrongAdapter:
            raise
        except (Exception, SystemExit, asyncio.CancelledError) as error:
            outcome, line = ("info", client_errors.TIME_OUT) if limit.expired() else outcome_of(error)
            if watch := stopwatch.of_request.get():
                watch.gave_up = limit.expired()
            usable = sent and isinstance(error, Refused) and not self._may_have_old_address(session)
            return (outcome, line) if sent else ("fail", f"{client_errors.NO_CLIENT}: {line}")
        finally:
            if not usable or self._idle.setdefault(name, session) is not session:
                self._close(session)
            elif name.startswith(SPARE):
                session.expiry = asyncio.get_running_loop().call_later(SPARE_IDLE_S, self._close_idle, name)

    def _may_have_old_address(self, session: _Session) -> bool:
        """Such an object is replaced only when it fails, because it may hold a lock."""
        return session.moves != count_moves(self._host)

    def _close_idle(self, name: str) -> None:
        self._close(self._idle.pop(name))

    def _close(self, session: _Session) -> None:
        closing = asyncio.ensure_future(session.close())
        self._closing.add(closing)
        closing.add_done_callback(self._closing.discard)

    async def _connect(self, session: _Session, timeout_s: float) -> None:
        """Wait for the session's turn, and open it.  If this call is cancelled, the opening goes on."""
        await self._await_turn(timeout_s / 2)  # an attempt with hardly any time left would only be late, too
        self._backoff.began(session, time.monotonic())
        session.opening = asyncio.ensure_future(self._open(session))
        try:
            error = await asyncio.shield(session.opening)
        finally:
            if not session.opening.done():
                self._backoff.timed_out(session)
        if error is not None:
            raise error

    async def _await_turn(self, patience_s: float) -> None:
        try:
            async with asyncio.timeout(patience_s), self._line:
                while (wait_s := self._backoff.wait_s(time.monotonic())) > 0:
                    await asyncio.sleep(min(wait_s, LOOK_EVERY_S))
        except TimeoutError:
            if self._backoff.late:
                raise Refused(f"{client_errors.TIME_OUT}, because earlier clients are still connecting") from None
            # After errors alone, nothing piles up.  The attempt is made, so that the history has the server's answer.

    async def _open(self, session: _Session) -> BaseException | None:
        """Return the error in place of raising it, because a SystemExit in a task would end the event loop."""
        error = None
        try:
            await session.open(self.kind, self._host)
        except (Exception, SystemExit, asyncio.CancelledError) as raised:
            error = raised
        self._backoff.ended(session, time.monotonic(), connected=error is None)
        return error
