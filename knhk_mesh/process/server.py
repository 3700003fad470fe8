"""The asyncio shell of a node: calls the node with the present time, and carries out its effects.

Everything runs on one event loop, except the threads that write the journal and the checkpoints.  An exception inside
the node is a bug.  It ends the node, because a node with an uncertain state must not answer.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import AsyncExitStack
from functools import partial
from random import Random
from typing import Any, Protocol

from knhk_mesh.archive.interface import Checkpoint
from knhk_mesh.effects import Effect, Event, Instant, Persist, Reply, Send, SetTimer
from knhk_mesh.errors import CheckpointDamaged, NotRunning, StorageError
from knhk_mesh.formats.frames import is_pull
from knhk_mesh.identity import UNKNOWN_AGENT, AgentId, Signer
from knhk_mesh.node import Node
from knhk_mesh.process.admission_log import AdmissionLog
from knhk_mesh.process.clock import Clock
from knhk_mesh.process.events import EVENTS_MAX, EventLog
from knhk_mesh.process.hand_over import Departure, LastWrites
from knhk_mesh.process.journal import JournalWriter
from knhk_mesh.process.loading import Loaded, load_node
from knhk_mesh.process.partition_log import LOGGER, PartitionLog, node_name
from knhk_mesh.process.voter_log import log_voters
from knhk_mesh.process.watchers import Watchers
from knhk_mesh.requests import Command, Indefinite, Refusal, Result, Status, StatusReport, Wait, Write
from knhk_mesh.settings import Settings
from knhk_mesh.telemetry.readings import Reader, Readings
from knhk_mesh.telemetry.tally import Tally
from knhk_mesh.transport import LinkReport, Transport
from knhk_mesh.transport.timers import Timer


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
"""A stop gives open requests and the hand-over of the last writes this much time together."""
BACKLOG_BYTES_MAX = 128 * 1024
"""While a link has more than this on its way, the peer's pulls get no answer.  The peer pulls again in the next round.

Otherwise probes would wait for seconds behind the commits for a peer that catches up, and look like a partition.
"""


class NodeServer:
    """One node with this machine's clocks, disk and network.  Call `start`, then `submit`, then `stop`.

    `finished` is done when the node has ended.  If it has ended by itself, `finished` has the exception.  `tally`
    counts for telemetry.  Without `loaded`, the constructor reads the journal, and blocks meanwhile.
    """

    def __init__(
        self,
        settings: Settings,
        transport: Transport | None,
        *,
        wrap: Wrap | None = None,
        tally: Tally | None = None,
        loaded: Loaded | None = None,
    ) -> None:
        self.settings = settings
        self.events = EventLog(EVENTS_MAX if settings.control else 0)  # only the control API reads them
        self._clock = Clock(settings.clock_file, monotonic=time.monotonic_ns, wall=time.time_ns)
        self.draining = False
        self.finished: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._loop = asyncio.get_running_loop()
        self._transport = transport
        self._tally = tally or Tally(time.perf_counter_ns)
        loaded = loaded or load_node(settings, self._tally, checkpoints=wrap is None)
        self.node, storage, signer, random, self._archive = loaded
        self._storage = storage
        self._checkpoint_thread = ThreadPoolExecutor(max_workers=1, thread_name_prefix="checkpoint")
        self._saving: Future[None] | None = None
        self._reader = Reader(self.node, self._tally, disk_use=self._disk_use)
        self._calls: Calls = self.node if wrap is None else wrap(self.node, signer, random)
        self._partition_log = PartitionLog(signer.agent_id, settings.config)
        self.watchers = Watchers(self.node.replica.log)
        self._journal_ended = asyncio.Event()
        self._journal = JournalWriter(
            storage,
            durable=self._from_journal,
            failed=self._journal_failed,
            ended=partial(self._thread_safe, self._journal_ended.set),
        )
        self._timers: dict[str, Timer] = {}
        self._requests: dict[int, asyncio.Future[Result | None]] = {}  # None: the node ended without an answer
        self._waits: set[int] = set()  # the requests without a time limit, for which a stop does not wait
        self.departure: Departure | None = None
        self._last_writes = LastWrites(node=self.node, finished=self.finished, links=self.links, submit=self.submit)
        self._is_started = False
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
        admission_log = AdmissionLog(self.node, self.settings)
        admission_log.warn_of_former_authors()
        if self._transport is not None:
            self._transport.receive_messages(self._receive)
            self._transport.report_to(admission_log)
            self._find_seeds(self._transport)
            self._look_for_copy(self._transport)
            await self._transport.start()
        self._call(self._calls.start)
        self._is_started = True

    def _find_seeds(self, transport: Transport) -> None:
        discovery = self.settings.config.discovery
        for seed in discovery.seeds if discovery is not None else ():
            if seed.agent_id == UNKNOWN_AGENT:
                transport.find_seed(seed.addr, self._found_seed)

    def _look_for_copy(self, transport: Transport) -> None:
        """If the journal has another address for this node, the node has moved, or its original still runs there."""
        discovery, config = self.node.discovery, self.settings.config.discovery
        if discovery is None or config is None:
            return
        former = discovery.table.records.get(self.node.agent_id)
        if former is not None and former.address != config.advertise:
            transport.look_for_copy(self.settings.via.get(former.address, former.address))

    def _found_seed(self, address: str, agent: AgentId) -> None:
        assert self.node.discovery is not None
        if not self.finished.done():
            self.node.discovery.found_seed(address, agent)
            self._follow_routes()

    @property
    def stopped(self) -> bool:
        """Whether `stop` has ended the node, and no error."""
        return self.finished.done() and self.finished.exception() is None

    def check_running(self) -> None:
        """Raise NotRunning if the node has ended, with the error that ended it as the cause."""
        if self.finished.done():
            raise NotRunning(self._why_ended()) from self.finished.exception()

    def _why_ended(self) -> str:
        return "this node has stopped" if self.stopped else f"this node has ended: {self.finished.exception()}"

    async def submit(self, what: Command) -> Result:
        """Pass a request to the node, and wait for its answer.  While draining, writes are refused."""
        if self.draining and isinstance(what, Write):
            return Refusal("this node is shutting down", NotRunning)
        if self.finished.done():
            return Refusal(self._why_ended(), NotRunning)
        number = self._next_request
        self._next_request += 1
        answer = self._requests[number] = self._loop.create_future()
        if isinstance(what, Wait):
            self._waits.add(number)
        try:
            self._call(self._calls.submit, number, what)
            if answer.done():  # a caller that asks in a loop would otherwise starve the node
                await asyncio.sleep(0)
            result: Result | None = await answer
        finally:
            self._requests.pop(number, None)
            self._waits.discard(number)
            if answer.cancelled():
                self._call(self.node.abandon, number)
        if result is not None:
            return result
        if isinstance(what, Write):
            return Indefinite(f"{self._why_ended()}; the write may or may not be on its disk")
        return Refusal(self._why_ended(), NotRunning)

    def leave(self) -> Departure:
        """Begin to leave, unless the node is leaving or has left."""
        if self.departure is None or not self.node.is_leaving:
            announce = partial(self._call, self.node.leave)
            self.departure = Departure(self.node, self.submit, announce, within_s=DRAIN_S)
        return self.departure

    def links(self) -> list[LinkReport]:
        """The state of the transport's connection to each peer."""
        return self._transport.links() if self._transport is not None else []

    async def status(self) -> tuple[StatusReport | Refusal, list[LinkReport]]:
        """The node's status report, and the state of the transport's links."""
        report = await self.submit(Status())
        assert isinstance(report, StatusReport | Refusal)
        return report, self.links()

    def readings(self) -> Readings:
        """The present value of every metric."""
        return self._reader.read(time.monotonic_ns())

    def _disk_use(self) -> dict[str, int]:
        return {"journal": self._storage.size(), "checkpoint": self._archive.size() if self._archive else 0}

    def transport_counters(self) -> dict[str, int]:
        """The transport's counters.  `knhk_mesh.transport` explains them."""
        return dict(self._transport.counters) if self._transport is not None else {}

    async def stop(self) -> None:
        """Finish the open requests, hand the last writes over to the peers, write all records, and close everything."""
        self.draining = True
        # The steps run in reverse order, and each one also if another was cancelled.
        async with AsyncExitStack() as steps:
            steps.callback(self._end, None)
            steps.push_async_callback(self._close_journal)
            if self._transport is not None:
                steps.push_async_callback(self._transport.stop)
            steps.callback(self._cancel_timers)
            await self._drain()

    async def _drain(self) -> None:
        give_up = self._loop.time() + DRAIN_S
        waiting = [
            answer for number, answer in self._requests.items() if number not in self._waits and not answer.done()
        ]
        if waiting:
            await asyncio.wait(waiting, timeout=DRAIN_S)
        if self.departure is not None:
            await asyncio.wait([self.departure.task])
        if self._is_started:
            await self._last_writes.hand_over(within_s=give_up - self._loop.time())

    def _cancel_timers(self) -> None:
        for timer in self._timers.values():
            timer.cancel()
        self._timers.clear()

    async def _close_journal(self) -> None:
        """The loop's executor could wait for the disk, but its thread would outlive the node."""
        self._journal.finish()
        try:
            await self._journal_ended.wait()
            if self._saving is not None:
                await asyncio.wait([asyncio.wrap_future(self._saving)])
        finally:
            self._end(None)  # so that the node reads no closed file
            self._checkpoint_thread.shutdown()
            if self._archive is not None:
                self._archive.close()
            self._journal.close()

    def _receive(self, peer: AgentId, frame: bytes) -> None:
        self._tally.received(len(frame))
        assert self._transport is not None
        if is_pull(frame) and self._transport.backlog(peer) > BACKLOG_BYTES_MAX:
            self._transport.counters["pulls-put-off"] += 1
            return
        self._call(self._calls.receive, peer, frame)

    def _from_journal(self, token: int) -> None:
        self._thread_safe(self._call, self._persisted, token)

    def _persisted(self, now: Instant, token: int) -> list[Effect]:
        effects = self._calls.persisted(now, token)
        self._loop.call_soon(self._call, self._begin_checkpoint)  # after the answers, which need not wait for it
        return effects

    def _begin_checkpoint(self, now: Instant) -> list[Effect]:
        checkpoint = None if self.draining else self.node.take_checkpoint()
        if checkpoint is not None:
            self._saving = self._checkpoint_thread.submit(self._save, checkpoint)
        return []

    def _save(self, checkpoint: Checkpoint) -> None:
        """This runs in the checkpoints' thread."""
        assert self._archive is not None
        try:
            self._archive.save(checkpoint)
        except Exception as error:
            self._thread_safe(self._end, error)
        else:
            self._thread_safe(self.node.checkpoints.saved)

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

    def _end(self, error: Exception | None) -> None:
        if self.finished.done():
            return
        if isinstance(error, CheckpointDamaged) and self._archive is not None:
            self._archive.is_damaged = True
            error = StorageError(f"{self._archive.path}: is damaged ({error}); the next start rebuilds it")
        if error is None:
            self.finished.set_result(None)
        else:
            self.finished.set_exception(error)
            LOGGER.error("%s: has ended: %s", node_name(self.node.agent_id), error, exc_info=error)
        self.watchers.wake_all()
        for answer in self._requests.values():
            if not answer.done():
                answer.set_result(None)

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
                self._report(effect)

    def _report(self, event: Event) -> None:
        now = self.instant()
        self.events.tell(event.name, now.monotonic, now.wall, event.data)
        self._tally.told(event, self.node.gossip.rounds)
        if event.name == "state":
            self._partition_log.changed(event.data, now.monotonic)
        log_voters(self.node, event)
        self.watchers.follow(event)

    def _set_timer(self, effect: SetTimer) -> None:
        former = self._timers.pop(effect.timer, None)
        if former is not None:
            former.cancel()
        self._timers[effect.timer] = Timer(self._loop, effect.at / 1e9, partial(self._fire, effect))

    def _fire(self, effect: SetTimer) -> None:
        del self._timers[effect.timer]
        if time.monotonic_ns() < effect.at:  # a time in seconds is a float, and may be slightly early
            self._set_timer(effect)
            return
        if self.node.discovery is not None and self._transport is not None:
            self.node.discovery.own_seeds = self._transport.own_seeds()
        self._call(self._calls.timer, effect.timer)
