"""A simulated machine with one node: its clock, its disk and its process.

The host carries out the node's effects, and calls the node.  A paused host collects everything that arrives, and
handles it after the pause.  A dead host refuses requests and drops frames.  If the node raises an error, it has
crashed: the node is dead from then on, the history says so, and the run continues.
"""

from __future__ import annotations

import traceback
from collections import deque
from collections.abc import Callable, Iterable
from functools import partial
from itertools import chain
from pathlib import Path
from random import Random
from typing import Any, Protocol

from checkers.evidence.emptied_files import FILES_EMPTIED, emptied_files
from checkers.evidence.failed_syncs import NEVER_WRITTEN
from faults.client_toxics import ClientToxics
from faults.resets import Resets
from faults.streams import stream
from harness.backends.backend import Answer, NodeObserver, Op
from harness.backends.outside_disk import files_with_data
from harness.backends.simulator.disk import Disk, Lost
from harness.backends.simulator.loop import Loop
from harness.backends.simulator.message_kinds import Content
from harness.backends.simulator.storm import Work
from harness.backends.simulator.view import DiskView, ThreadsView, Waiter
from harness.backends.simulator.voices import Tap, Voice
from harness.plan.start_date import FIRST_DATE, midnight_ns
from harness.subjects.sans_io.node_class import NodeFailed
from knhk_mesh.effects import Effect, Event, Instant, Persist, Record, Reply, Send, SetTimer
from knhk_mesh.node import Node

REFUSED_WRITES_MAX = 100
WALL_START_NS = midnight_ns(FIRST_DATE)
"""The wall clock at the start of a simulated run whose plan names no date."""

WAITING_MAX = 100_000
"""The most frames that a paused host collects.  It drops further ones, as a full socket buffer does."""

Transmit = Callable[[int, bytes, bytes], None]
"""Sends a frame: (sender's number, receiver's agent id, frame)."""


class SansIO(Protocol):
    """The five calls of a node.  Each returns effects: what the host must do for the node, such as send a frame."""

    def start(self, now: Instant) -> list[Effect]: ...
    def receive(self, now: Instant, peer: bytes, frame: bytes) -> list[Effect]: ...
    def timer(self, now: Instant, timer: str) -> list[Effect]: ...
    def persisted(self, now: Instant, token: int) -> list[Effect]: ...
    def submit(self, now: Instant, request: int, what: Any) -> list[Effect]: ...


MakeNode = Callable[[Random, list[Record]], SansIO]


class Connections(Protocol):
    """The `lan` of a mesh whose frames are TCP segments and datagrams: see `tcpip.stack.Lan`."""

    resets: Resets
    client_toxics: ClientToxics

    def connection_of(self, frame: bytes) -> int | None: ...

    def resets_in_place_of(self, now: int, link: tuple[int, int], frame: bytes) -> tuple[bytes, bytes] | None: ...


class Mesh(Protocol):
    """Makes the nodes of one run, and translates between the harness's requests and answers and those of the nodes.

    `agents` has the nodes' ids by number.
    """

    agents: list[bytes]

    def names(self) -> list[str]:
        """Return the names by which the nodes know each other."""
        return [agent.decode(errors="replace") for agent in self.agents]

    def make_host(self, number: int, make_node: MakeNode, **machine: Any) -> Host:
        return Host(number, make_node, **machine)

    def content_of(self, frame: bytes) -> Content:
        return Content(frame)

    def make_node(self, number: int, random: Random, records: list[Record]) -> SansIO: ...
    def stranger(self, number: int) -> tuple[bytes, MakeNode]:
        """Return the sender that members see in the frames of a stranger at this address, and the stranger's maker."""
        ...

    def to_request(self, ask: Op) -> Any: ...
    def to_answer(self, result: Any) -> Answer: ...


class Host:
    """The machine of node `number`.  `make_node` makes the node from the records on its disk.

    `transmit` gets the node's frames, and `observer` its events.  `watch`, if it is set, gets the action, the `what`
    and the `before` of each step at which a fault may begin.  The node may be dead when that call returns.
    """

    has_clients = False
    """Whether the node's process runs its clients' library, too."""
    has_heap = True
    """Whether the node's objects are in this process, where `heap` can measure them."""

    def __init__(
        self,
        number: int,
        make_node: MakeNode,
        *,
        loop: Loop,
        seed: int,
        transmit: Transmit,
        observer: NodeObserver,
        sync_ns_max: int,
        wall_start_ns: int = WALL_START_NS,
    ) -> None:
        self.number = number
        self.disk = Disk(stream(seed, "disk", number), sync_ns_max=sync_ns_max)
        self.node: SansIO | None = None
        self.paused = False
        self.killed = False
        self.awaits_restart = False
        """Whether it has no node just now, but its restart policy will make one."""
        self.wake_order: Random | None = None
        self.displaced = False  # whether a stranger has its address
        self.deferred = 0
        self.refused = 0
        self.received_bytes = 0  # of the frames that arrived while its node ran
        self.wall_start_ns = wall_start_ns
        self.wall_offset_ns = 0
        self._offsets: dict[str, int] = {}
        self.watch: Callable[..., None] | None = None
        self.after_step: Callable[[Host], None] | None = None
        self.lost_disk = False  # whether its disk was ever wiped or restored
        self.joined: tuple[int, ...] = ()  # the members when it was last added to them
        self.on_disk_exit: Callable[[], None] = lambda: None
        self.stops_under_skew: Callable[[str], bool] = lambda why: False
        """Is called when a program ends by itself.  If a skew excuses that, it kills the node and returns True."""
        self.would_miss_fault: Callable[[int], bool] = lambda until: False
        """Whether a program that ran ahead to this time could pass the beginning or the end of a fault."""
        self._failed: list[int] = []  # tokens of failed writes that the node does not know of yet
        self._refused_writes: list[str] = []
        self._make_node = make_node
        self._another: Callable[..., Host] = partial(type(self), number, make_node)
        self._loop = loop
        self._seed = seed
        self._transmit = transmit
        self._observer = observer
        self._boots = 0
        self._timers: dict[str, int] = {}
        self._waiting: deque[tuple[Callable[..., None], tuple[Any, ...]]] = deque()
        self._requests: dict[int, Callable[[Any], None]] = {}
        self._next_request = 0

    @property
    def is_alive(self) -> bool:
        """Whether its node runs, or is between two starts by its restart policy."""
        return self.node is not None or self.awaits_restart

    def instant(self) -> Instant:
        """Return the time on this host's clocks.  Faults change only the wall clock."""
        now = self._loop.now
        return Instant(now, self.wall_start_ns + now + self.wall_offset_ns)

    def own_object(self) -> Any:
        """Return the object that the subject's own code has made for the running node."""
        return self.node

    def has_own_module(self, name: str) -> bool:
        """Whether the running node has imported this module anew, and shares it with nobody."""
        return False

    def tap(self, tap: Tap, *, speaks: bool) -> Voice:
        """Show each frame of the node to `tap`, and return the way to its hooks.  Only a node that `speaks` may lie."""
        raise NotImplementedError

    def _tapped(self, tap: Tap) -> Transmit:
        """For a host whose frames are the node's own messages."""
        transmit = self._transmit
        return lambda source, peer, frame: tap(peer, frame, partial(transmit, source, peer))

    def set_wall_offset(self, fault: str, offset_ns: int) -> None:
        """Set how much `fault` adds to the wall clock.  The offsets of all faults are added up."""
        self._offsets[fault] = offset_ns
        self.wall_offset_ns = sum(self._offsets.values())

    def boot(self) -> None:
        """Start the node with the records on its disk."""
        assert self.node is None
        self.paused = self.killed = False
        self._boots += 1
        random: Random = stream(self._seed, "node", self.number, self._boots)
        records = self.disk.read()
        try:
            self.node = self._new_node(random, records)
        except Exception as error:
            self._crashed(error)
            return
        self._carry_out(self._ask(self.node.start))

    def _new_node(self, random: Random, records: list[Record]) -> SansIO:
        return self._make_node(random, records)

    def clone(self, transmit: Transmit) -> Host:
        """Return a host with a copy of the disk, whose next start draws the same randomness as this host's.

        Of its events, the history gets only those that show what it has signed.
        """

        def observe(node: int, name: str, monotonic: int, wall: int, data: dict[str, Any]) -> None:
            if name in ("committed", "certified"):
                self._observer(node, name, monotonic, wall, data)

        twin = self._another(
            loop=self._loop,
            seed=self._seed,
            transmit=transmit,
            observer=observe,
            sync_ns_max=0,
            wall_start_ns=self.wall_start_ns,
        )
        twin.would_miss_fault = self.would_miss_fault
        twin.disk, twin._boots = self.disk.cloned_to(twin.disk), self._boots
        return twin

    def set_connections_apart(self) -> None:
        """Let a twin draw other ids for its TCP connections than its original, so that no peer mixes their bytes."""

    def expects(self, sender: bytes, frame: bytes) -> bool:
        """Whether the frame is for this instance if it can reach both.  A TCP segment belongs to one connection."""
        return True

    def discard(self) -> None:
        """End a twin for good."""
        self.kill("wipe")

    def tell_work(self, *, last: bool = False) -> None:
        """Record how much work the node has done since it started, if it is a correct node of the reference mesh.

        With `last`, its process ends now.
        """
        if isinstance(self.node, Node):
            self.tell("work", {"counts": self.node.work(), "last": last})

    def written_outside(self) -> list[str]:
        """Return the files outside of its disk that the node has changed, or has tried to change."""
        return self._refused_writes

    def note_refused_write(self, path: str) -> None:
        """A node that becomes ready in spite of a refusal can do without that file."""
        if path not in self._refused_writes and len(self._refused_writes) < REFUSED_WRITES_MAX:
            self._refused_writes.append(path)
            if not self._is_starting() and (files := files_with_data([path])):
                self.tell("write-refused", files)

    def _is_starting(self) -> bool:
        return False

    def tell(self, name: str, data: dict[str, Any]) -> None:
        """Record an event of this node in the history."""
        now = self.instant()
        self._observer(self.number, name, now.monotonic, now.wall, data)

    def work_of(self, call: Callable[..., None], arguments: tuple[Any, ...]) -> Iterable[Work]:
        """Name an event that this host has planned."""
        yield Work(self.number, f"the timer {arguments[1]!r}" if call == self._fire else "a disk write")

    def backlog(self) -> Iterable[Work]:
        """Name the work that waits in the node itself."""
        return ()

    def view_disk(self, folder: Path) -> DiskView:
        return self.disk.view(folder)

    def view_threads(self, *, asks_runtimes: bool) -> ThreadsView:
        """Tell what the running node waits for.  `view.Look` explains `asks_runtimes`."""
        now = self._loop.now
        timers = sorted(self._timers.items(), key=lambda timer: timer[1])
        waiters = [Waiter("timer", str(name), "waiting", left_ns=at - now) for name, at in timers]
        return ThreadsView(waiters, notes=["a node without I/O has no threads and no stacks, so its timers are shown"])

    def kill(self, fate: str, *, spares_disk: bool = False) -> Lost:
        """End the node's process at once.  Its disk loses what `fate` says.

        With `spares_disk`, a power loss takes nothing from the disk.
        A node that has crashed by itself does not count as killed.
        """
        self.tell_work(last=True)
        self.killed = self.killed or self.is_alive
        self.awaits_restart = False
        self.node = None
        self.lost_disk |= fate == "wipe"
        self._boots += 1
        self._timers.clear()
        self._failed = []
        self._waiting.clear()
        broken, self._requests = self._requests, {}
        for done in broken.values():
            done(None)
        lost = self.disk.crash("keep" if spares_disk else fate)
        if lost.replacements:
            self.tell(FILES_EMPTIED, emptied_files(list(lost.replacements), were_replaced=True))
        for file in lost.never_written:
            self.tell(NEVER_WRITTEN, {"path": file.path, "offset": file.offset})
        return lost

    def _ask(self, call: Callable[..., list[Effect]], *arguments: Any) -> list[Effect]:
        """Call the node, and return its effects.

        If the node raises an error, its process ends, and the run continues.  A crash is a finding against the mesh.
        """
        try:
            return call(self.instant(), *arguments)
        except Exception as error:
            self._crashed(error)
            return []

    def _crashed(self, error: Exception) -> None:
        where = traceback.extract_tb(error.__traceback__)[-1]
        said = f"{type(error).__name__}: {error} ({Path(where.filename).name}:{where.lineno} in {where.name})"
        if isinstance(error, NodeFailed):
            said = str(error)
        self.kill("keep")
        self.killed = False
        self.tell("crashed", {"error": said})

    def give_notice(self) -> bool:
        """Make the optional call `leave`.  Return whether the node got it."""
        leave = getattr(self.node, "leave", None)
        if leave is None or self.paused:
            return False
        self._carry_out(self._ask(leave))
        return True

    def shut_down(self, done: Callable[[], None]) -> None:
        """Let a node that has got its notice end by itself, if it can.  The caller then kills it."""
        done()

    def terminate(self, done: Callable[[], None]) -> None:
        """Send SIGTERM, if the node is a process, and wait until it has ended.  The caller then kills it."""
        done()

    def stop_thread(self, fault: str, readings: int) -> None:
        """Stop one thread, after about so many readings of the clock.  It needs the capability "pause-thread"."""
        raise NotImplementedError

    def release_thread(self, fault: str) -> bool:
        """Undo `stop_thread`.  Return whether a thread has stood still."""
        raise NotImplementedError

    def is_stopping_a_thread(self) -> bool:
        return False

    def pause(self) -> None:
        self.paused = True

    def resume(self) -> None:
        """End a pause, and handle everything that arrived meanwhile.  What comes from one source keeps its order."""
        self.paused = False
        if self.wake_order is not None:
            sources: dict[object, list[tuple[Callable[..., None], tuple[Any, ...]]]] = {}
            for call, arguments in self._waiting:
                sources.setdefault(self._source(call, arguments), []).append((call, arguments))
            self._waiting = deque(chain(*self.wake_order.sample(list(sources.values()), len(sources))))
        while self._waiting and not self.paused:
            call, arguments = self._waiting.popleft()
            call(*arguments)

    def _source(self, call: Callable[..., None], arguments: tuple[Any, ...]) -> object:
        """Return the peer, the clients or the timers.  All else is one source, such as all that the disk reports."""
        return arguments[0] if call == self.deliver else call if call in (self._submit, self._fire) else None

    def deliver(self, sender: bytes, frame: bytes) -> None:
        """Give an arriving frame to the node.  A paused node gets it after the pause, and a dead node never."""
        node = self.node
        if node is None:
            self.refused += 1
        elif self.paused:
            self.deferred += 1
            if len(self._waiting) < WAITING_MAX:
                self._waiting.append((self.deliver, (sender, frame)))
        else:
            # This does the same as `_ask`.  It is written out, because every frame takes this path.
            now = self._loop.now
            try:
                effects = node.receive(Instant(now, self.wall_start_ns + now + self.wall_offset_ns), sender, frame)
            except Exception as error:
                self._crashed(error)
                return
            if effects:
                self._carry_out(effects)

    def request(self, what: Any, done: Callable[[Any], None]) -> bool:
        """Give a client's request to the node.  Return False if the node is dead.

        `done` gets the result, or None if the process ends first.
        """
        if self.node is None:
            self.refused += 1
            return False
        number = self._next_request
        self._next_request += 1
        self._requests[number] = done
        self._submit(number, what)
        return True

    def _submit(self, number: int, what: Any) -> None:
        if self.paused:
            self.deferred += 1
            self._waiting.append((self._submit, (number, what)))
        elif self.node is not None and number in self._requests:
            self._carry_out(self._ask(self.node.submit, number, what))

    def _carry_out(self, effects: list[Effect]) -> None:
        for effect in effects:
            kind = type(effect)
            if kind is Send:
                self._transmit(self.number, effect.peer, effect.frame)  # type: ignore[union-attr]
            elif kind is SetTimer:
                self._set_timer(effect.timer, effect.at)  # type: ignore[union-attr]
            elif kind is Persist:
                self._persist(effect.token, effect.records)  # type: ignore[union-attr]
            elif kind is Reply:
                self.reply(effect.request, effect.result)  # type: ignore[union-attr]
            else:
                assert isinstance(effect, Event)
                self._observe(effect)
            if self.node is None:
                return  # a trigger killed the process between two effects

    def reply(self, request: int, result: Any) -> None:
        if done := self._requests.pop(request, None):
            done(result)

    def _observe(self, event: Event) -> None:
        self.tell(event.name, event.data)
        if event.name == "accepted" and self.watch is not None:
            self.watch("accept")

    def _set_timer(self, timer: str, at: int) -> None:
        self._timers[timer] = at
        self._loop.at(at, self._fire, self._boots, timer, at)

    def _fire(self, boot: int, timer: str, at: int) -> None:
        if boot != self._boots or self._timers.get(timer) != at or self.node is None:
            return
        if self.paused:
            self.deferred += 1
            self._waiting.append((self._fire, (boot, timer, at)))
            return
        del self._timers[timer]
        self._carry_out(self._ask(self.node.timer, timer))

    def _persist(self, token: Any, records: tuple[Record, ...]) -> None:
        # A journal has no gaps, so later writes fail too, until the node knows of the failure.
        if (self.disk.errors and self.disk.fails()) or self._failed:
            if not self._failed:
                self._loop.at(self.disk.write(self._loop.now, ())[0], self._report_failures, self._boots)
            self._failed.append(token)
            return
        at, mark = self.disk.write(self._loop.now, records)
        self._loop.note(b"persist %d %d" % (self.number, mark))
        self._loop.at(at, self._synced, self._boots, token, mark)
        if self.watch is not None:
            self.watch("persist")

    def _synced(self, boot: int, token: int, mark: int) -> None:
        if boot != self._boots or self.node is None:
            return
        if self.paused:
            self._waiting.append((self._synced, (boot, token, mark)))
            return
        self.disk.synced(mark)
        self._carry_out(self._ask(self.node.persisted, token))
        if boot == self._boots:
            self._after_sync(mark)

    def _after_sync(self, mark: int) -> None:
        """Is called when the running node has learnt that the first `mark` records are durable."""

    def _report_failures(self, boot: int) -> None:
        """Make the optional call `persist_failed` for each failed write.  A node without that call ends."""
        if boot != self._boots:
            return
        if self.paused:
            self._waiting.append((self._report_failures, (boot,)))
            return
        handler = getattr(self.node, "persist_failed", None)
        if handler is None:
            self.kill("keep")
            self.on_disk_exit()
            return
        tokens, self._failed = self._failed, []
        for token in tokens:
            if boot == self._boots:
                self._carry_out(self._ask(handler, token))
