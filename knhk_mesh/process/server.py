"""The asyncio shell of a node: calls the node with the present time, and carries out its effects.

Everything runs on one event loop, except the journal's thread.  An exception inside the node is a bug.  It ends the
process, because a node with an uncertain state must not answer.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from functools import partial
from random import Random, SystemRandom
from typing import Any, Protocol

from knhk_mesh.effects import Effect, Event, Instant, Persist, Reply, Send, SetTimer
from knhk_mesh.errors import ConfigError, StorageError
from knhk_mesh.formats.commits import open_commit
from knhk_mesh.identity import AgentId, Signer
from knhk_mesh.node import Node
from knhk_mesh.process.clock import Clock
from knhk_mesh.process.events import EventLog
from knhk_mesh.process.journal import JournalWriter
from knhk_mesh.process.storage import Storage
from knhk_mesh.requests import Command, Refusal, Result, Status, StatusReport, Write
from knhk_mesh.settings import Settings
from knhk_mesh.telemetry.readings import Reader, Readings
from knhk_mesh.telemetry.tally import Tally
from knhk_mesh.transport import LinkReport, Transport


class Calls(Protocol):
    """The five methods of a node that the shell calls.  `Node` describes them."""

    def start(self, now: Instant) -> list[Effect]: ...

    def receive(self, now: Instant, peer: AgentId, frame: bytes) -> list[Effect]: ...

    def timer(self, now: Instant, timer: str) -> list[Effect]: ...

    def persisted(self, now: Instant, token: int) -> list[Effect]: ...

    def submit(self, now: Instant, request: int, what: Command) -> list[Effect]: ...


Wrap = Callable[[Node, Signer, Random], Calls]
"""Wraps a node in another object with the same five methods, for example a Byzantine one (`faults.byzantine`)."""

DRAIN_S = 5.0


class NodeServer:
    """One node with this machine's clocks, disk and network.  Call `start`, then `submit`, then `stop`.

    `finished` is done when the node ends by itself, with the exception that ended it.  `tally` counts for telemetry.
    """

    def __init__(
        self, settings: Settings, transport: Transport | None, *, wrap: Wrap | None = None, tally: Tally | None = None
    ) -> None:
        self.settings = settings
        self.events = EventLog()
        self._clock = Clock(settings.clock_file, monotonic=time.monotonic_ns, wall=time.time_ns)
        self.draining = False
        self.finished: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._loop = asyncio.get_running_loop()
        self._transport = transport
        self._tally = tally or Tally(time.perf_counter_ns)
        signer = Signer(settings.seed)
        storage = Storage(settings.data, agent=signer.agent_id, network=settings.config.network)
        random = Random(SystemRandom().getrandbits(256))
        try:
            self.node = Node(
                settings.config,
                signer,
                random=random,
                ticks=time.perf_counter_ns,
                phases=self._tally.phases,
                opener=partial(open_commit, verify=self._tally.verify),
                records=storage.records(),
            )
        except ConfigError as error:  # the journal has records that this node cannot have written
            storage.close()
            raise StorageError(f"{storage.path}: {error}") from None
        except BaseException:
            storage.close()
            raise
        self._reader = Reader(self.node, self._tally)
        self._calls: Calls = self.node if wrap is None else wrap(self.node, signer, random)
        self._journal = JournalWriter(storage, durable=self._from_journal, failed=self._journal_failed)
        self._timers: dict[str, asyncio.TimerHandle] = {}
        self._requests: dict[int, asyncio.Future[Result]] = {}
        self._next_request = 0
        self._routes_revision = 0

    @property
    def wall_offset_ns(self) -> int:
        return self._clock.offset_ns

    @wall_offset_ns.setter
    def wall_offset_ns(self, offset_ns: int) -> None:
        self._clock.set_offset(offset_ns)

    def instant(self) -> Instant:
        """This node's clocks now.  `wall_offset_ns` changes only the wall clock."""
        return self._clock.now()

    async def start(self) -> None:
        """Listen to the peers and start the node.  Raises TransportError.  Call `stop` even then."""
        if self._transport is not None:
            self._transport.receive_messages(self._receive)
            await self._transport.start()
        self._call(self._calls.start)

    async def submit(self, what: Command) -> Result:
        """Pass a request to the node, and wait for its answer.  While draining, writes are refused."""
        if self.draining and isinstance(what, Write):
            return Refusal("overloaded: this node is shutting down")
        if self.finished.done():
            return Refusal("overloaded: this node has ended")
        number = self._next_request
        self._next_request += 1
        answer = self._requests[number] = self._loop.create_future()
        try:
            self._call(self._calls.submit, number, what)
            result: Result = await answer
            return result
        finally:
            self._requests.pop(number, None)

    def leave(self) -> None:
        """Tell the peers that this node goes for good."""
        self._call(self.node.leave)

    async def status(self) -> tuple[StatusReport | Refusal, list[LinkReport]]:
        """The node's status report, and the state of the transport's links."""
        report = await self.submit(Status())
        assert isinstance(report, StatusReport | Refusal)
        return report, self._transport.links() if self._transport is not None else []

    def readings(self) -> Readings:
        """The present value of every metric."""
        return self._reader.read(time.monotonic_ns())

    def transport_counters(self) -> dict[str, int]:
        """The transport's counters.  `knhk_mesh.transport` explains them."""
        return dict(self._transport.counters) if self._transport is not None else {}

    async def stop(self) -> None:
        """Wait at most DRAIN_S for the open requests, write all records, and close everything."""
        self.draining = True
        waiting = [answer for answer in self._requests.values() if not answer.done()]
        if waiting and not self.finished.done():
            await asyncio.wait(waiting, timeout=DRAIN_S)
        for timer in self._timers.values():
            timer.cancel()
        self._timers.clear()
        if self._transport is not None:
            await self._transport.stop()
        await self._loop.run_in_executor(None, self._journal.close)

    def _receive(self, peer: AgentId, frame: bytes) -> None:
        self._tally.received(len(frame))
        self._call(self._calls.receive, peer, frame)

    def _from_journal(self, token: int) -> None:
        self._thread_safe(self._call, self._calls.persisted, token)

    def _journal_failed(self, error: Exception) -> None:
        self._thread_safe(self._end, error)

    def _thread_safe(self, call: Callable[..., None], *arguments: Any) -> None:
        try:
            self._loop.call_soon_threadsafe(call, *arguments)
        except RuntimeError:  # the loop is closed, so the result is not needed
            return

    def _call(self, call: Callable[..., list[Effect]], *arguments: Any) -> None:
        if self.finished.done():
            return
        now = self.instant()
        self._tally.at = now.monotonic
        try:
            self._carry_out(call(now, *arguments))
            self._follow_routes()
        except Exception as error:
            self._end(error)

    def _follow_routes(self) -> None:
        """Let the transport dial the peers that the node has discovered."""
        discovery, via = self.node.discovery, self.settings.via
        if discovery is not None and self._transport is not None and discovery.revision != self._routes_revision:
            self._routes_revision = discovery.revision
            self._transport.set_peers({peer: via.get(address, address) for peer, address in discovery.routes.items()})

    def _end(self, error: Exception) -> None:
        if not self.finished.done():
            self.finished.set_exception(error)
        for answer in self._requests.values():
            if not answer.done():
                answer.cancel()

    def _carry_out(self, effects: list[Effect]) -> None:
        for effect in effects:
            kind = type(effect)
            if kind is Send:
                assert self._transport is not None
                self._transport.send_message(effect.peer, effect.frame)  # type: ignore[union-attr]
                self._tally.sent(len(effect.frame))  # type: ignore[union-attr]
            elif kind is SetTimer:
                self._set_timer(effect)  # type: ignore[arg-type]
            elif kind is Persist:
                self._journal.write(effect)  # type: ignore[arg-type]
            elif kind is Reply:
                answer = self._requests.get(effect.request)  # type: ignore[union-attr]
                if answer is not None and not answer.done():
                    answer.set_result(effect.result)  # type: ignore[union-attr]
            else:
                assert isinstance(effect, Event)
                now = self.instant()
                self.events.tell(effect.name, now.monotonic, now.wall, effect.data)
                self._tally.told(effect, self.node.gossip.rounds)

    def _set_timer(self, effect: SetTimer) -> None:
        former = self._timers.pop(effect.timer, None)
        if former is not None:
            former.cancel()
        self._timers[effect.timer] = self._loop.call_at(effect.at / 1e9, self._fire, effect)

    def _fire(self, effect: SetTimer) -> None:
        del self._timers[effect.timer]
        if time.monotonic_ns() < effect.at:  # the loop's clock is a float and may be slightly early
            self._set_timer(effect)
            return
        self._call(self._calls.timer, effect.timer)
