"""Runs the public `Mesh` on the simulator's clock and links, in the process of the test.

The simulator for asyncio programs also runs the mesh's TLS, sockets and threads, and needs about 3 s for a story.  That
is too slow for thousands of stories, so it is left to the campaigns in harness/embedded_mesh.  Here three parts of a
node are replaced, and all else is real, with the folder and its SQLite files:

    the event loop          each callback is an event of the simulator
    the transport           whole frames cross the simulator's links
    the journal's thread    a sync takes virtual time, and a kill loses the records that wait for it
"""

import asyncio
import shutil
import tempfile
from collections import Counter
from contextlib import ExitStack
from functools import cache
from pathlib import Path
from random import Random
from types import SimpleNamespace
from unittest.mock import patch

from faults.kinds.cut import Cut
from faults.kinds.link import Link
from faults.link import LinkPolicy
from harness.backends.simulator.loop import Loop
from knhk_mesh import StorageError
from knhk_mesh.identity import Signer
from knhk_mesh.process.clock import Clock
from knhk_mesh.transport import LinkReport

SECOND = 10**9
MILLISECOND = 10**6
FIRST_WALL_NS = 1_800_000_000 * SECOND
LATENCY_MS = 1
REDIAL_NS = 450 * MILLISECOND
HANDSHAKE_TRIPS = 3
IN_MEMORY = "/dev/shm" if Path("/dev/shm").is_dir() else None
"""Real syncs would take most of the time."""


class VirtualEventLoop(asyncio.BaseEventLoop):
    """`errors` has the exceptions that have ended a callback."""

    def __init__(self, simulator):
        super().__init__()
        self.errors = []
        self._simulator = simulator

    def time(self):
        return self._simulator.now / SECOND

    def call_soon(self, callback, *arguments, context=None):
        handle = asyncio.Handle(callback, arguments, self, context)
        self._simulator.at(0, _run, handle)
        return handle

    call_soon_threadsafe = call_soon

    def call_at(self, when, callback, *arguments, context=None):
        handle = asyncio.TimerHandle(when, callback, arguments, self, context)
        self._simulator.at(int(when * SECOND) + 1, _run, handle)
        return handle

    def run_in_executor(self, executor, function, *arguments):
        future = self.create_future()
        future.set_result(function(*arguments))
        return future

    def call_exception_handler(self, context):
        self.errors.append(context.get("exception") or AssertionError(context["message"]))


def _run(handle):
    if not handle.cancelled():
        handle._run()


class Machine:
    """One computer.  `transport` and `journal` are those of its latest process."""

    def __init__(self, number, simulator):
        self.number = number
        self.address = f"10.0.0.{number + 1}:7001"
        self.clock_offset_ns = 0
        self.sync_ns = MILLISECOND
        self.transport = None
        self.journal = None
        self._simulator = simulator

    def wall_ns(self):
        return FIRST_WALL_NS + self._simulator.now + self.clock_offset_ns

    def move(self):
        host, _, port = self.address.partition(":")
        self.address = f"{host}:{int(port) + 1}"

    def kill(self):
        """Nothing more leaves the process, or reaches its disk.  To `Mesh`, that looks like a failed disk."""
        self.transport.is_open = False
        self.journal.fail()


class Journal:
    """Stands for `JournalWriter`."""

    def __init__(self, simulator, machine, storage, *, durable, failed, ended):
        machine.journal = self
        self._simulator, self._machine, self._storage = simulator, machine, storage
        self._durable, self._failed, self._ended = durable, failed, ended
        self._waiting = []

    def write(self, persist):
        if not self._waiting:
            self._simulator.at(self._simulator.now + self._machine.sync_ns, self._sync)
        self._waiting.append(persist)

    def _sync(self):
        batch, self._waiting = self._waiting, []
        if batch and self._machine.journal is self:
            self._storage.append(record for persist in batch for record in persist.records)
            self._durable(batch[-1].token)

    def fail(self):
        self._machine.journal = None
        self._failed(StorageError("killed"))

    def finish(self):
        self._sync()
        self._ended()

    def close(self):
        self._storage.close()


class Transport:
    """Stands for QUIC and TCP.  It dials each peer and each seed twice a second, as they do."""

    def __init__(self, simulation, machine, settings):
        machine.transport = self
        self.machine = machine
        self.agent = Signer(settings.seed).agent_id
        self.authority = settings.config.discovery.admission.authority
        self.counters = Counter()
        self.is_open = False
        self._simulation, self._simulator = simulation, simulation.simulator
        self._seeds = {}  # address -> the function that is told who listens there
        self._found = {}  # address -> the agent that listened there last
        self._addresses = {}
        self._connections = {}

    def receive_messages(self, sink):
        self._sink = sink

    def report_to(self, observer):
        pass

    def look_for_copy(self, address):
        pass

    def find_seed(self, address, found):
        self._seeds[address] = found

    def own_seeds(self):
        return []

    def backlog(self, peer):
        return 0

    def links(self):
        return [LinkReport(peer, peer in self._connections, None, None, 0, 0, 0) for peer in self._addresses]

    async def start(self):
        self.is_open = True
        self._redial()

    async def stop(self):
        self.is_open = False

    def set_peers(self, addresses):
        self._addresses = dict(addresses)
        self._dial()

    def _redial(self):
        if self.is_open:
            self._dial()
            self._simulator.at(self._simulator.now + REDIAL_NS, self._redial)

    def _dial(self):
        reached = {address: self._reach(address) for address in (*self._seeds, *self._addresses.values())}
        connections = self._connections.items()
        self._connections = {peer: to for peer, to in connections if to is reached.get(self._addresses.get(peer))}
        for address, other in reached.items():
            if other is not None and self._connections.get(other.agent) is not other:
                handshake_ns = HANDSHAKE_TRIPS * self._simulation.round_trip_ns(self.machine, other.machine)
                self._simulator.at(self._simulator.now + handshake_ns, self._connect, address, other)

    def _reach(self, address):
        machine = self._simulation.machine_at(address)
        is_up = machine is not None and machine.transport is not None and machine.transport.is_open
        return machine.transport if is_up and not self._simulation.is_cut(self.machine, machine) else None

    def _connect(self, address, other):
        if not self.is_open or self._reach(address) is not other:
            return
        if address in self._seeds and self._found.get(address) != other.agent:
            self._found[address] = other.agent
            self._seeds[address](address, other.agent)
        if self._addresses.get(other.agent) == address and other.authority == self.authority:
            self._connections[other.agent] = other

    def send_message(self, peer, frame):
        other = self._connections.get(peer)
        if other is None or not self.is_open:
            return False
        link = self._simulation.links[self.machine.number, other.machine.number]
        for delivery in link.decide(self._simulator.now, len(frame)):
            self._simulator.at(delivery.at, other.receive, self.agent, frame)
        return True

    def receive(self, peer, frame):
        if self.is_open:
            self._sink(peer, frame)


class Simulation:
    """`count` machines.  Start each node by `start`, and end with `close`.  Equal calls give equal runs."""

    def __init__(self, count, seed):
        self.simulator = Loop()
        self.loop = VirtualEventLoop(self.simulator)
        self.machines = [Machine(number, self.simulator) for number in range(count)]
        self.folder = Path(tempfile.mkdtemp(prefix="knhk-story-", dir=IN_MEMORY))
        edges = [(source, target) for source in range(count) for target in range(count) if source != target]
        self.links = {edge: LinkPolicy(*edge, seed=seed, base=_link(edge, LATENCY_MS)) for edge in edges}
        self._latencies_ms = Counter()
        self._starting = None
        self._undo = ExitStack()
        self._undo.callback(shutil.rmtree, self.folder)
        self._undo.callback(self.loop.close)
        for target, replacement in self._replacements(Random(seed)).items():
            self._undo.enter_context(patch(f"knhk_mesh.{target}", replacement))

    def _replacements(self, random):
        simulator = self.simulator
        time = SimpleNamespace(monotonic=self.loop.time, monotonic_ns=lambda: simulator.now, time_ns=None)
        return {
            "process.server.time": time,
            "process.hand_over.time": time,
            "transport.timers.time": time,
            "process.server.Clock": lambda file, monotonic, wall: Clock(
                file, monotonic=monotonic, wall=self._starting.wall_ns
            ),
            "process.server.JournalWriter": lambda storage, **calls: Journal(
                simulator, self._starting, storage, **calls
            ),
            "process.mesh.make_transport": lambda settings: Transport(self, self._starting, settings),
            "process.loading.SystemRandom": lambda: random,
            "process.keys.secrets": SimpleNamespace(token_hex=lambda size: random.randbytes(size).hex()),
        }

    def close(self):
        self._undo.close()

    @property
    def now(self):
        return self.simulator.now

    def start(self, machine, mesh):
        self._starting = machine
        self.finish(mesh.start())

    def finish(self, coroutine):
        """Run a call that has a time limit to its end, and return its result."""
        task = self.loop.create_task(coroutine)
        self.run(60, until=task)
        assert task.done(), f"{coroutine.__qualname__} hangs"
        return task.result()

    def run(self, seconds, *, until=None):
        """Let time pass, at most until the task `until` is done.  Raises what has ended a callback meanwhile."""

        def stop(_=None):
            self.simulator.stopped = True

        timer = self.loop.call_later(seconds, stop)
        if until is not None:
            until.add_done_callback(stop)
        self.simulator.stopped = False
        asyncio._set_running_loop(self.loop)
        try:
            self.simulator.run()
        finally:
            asyncio._set_running_loop(None)
        timer.cancel()
        if until is not None:
            until.remove_done_callback(stop)
        if self.loop.errors:
            raise self.loop.errors.pop(0)

    # The network

    def machine_at(self, address):
        return next((machine for machine in self.machines if machine.address == address), None)

    def is_cut(self, first, second):
        there, back = (first.number, second.number), (second.number, first.number)
        return first is second or self.links[there].is_cut or self.links[back].is_cut

    def round_trip_ns(self, first, second):
        delays_ms = self._latencies_ms[first.number, second.number] + self._latencies_ms[second.number, first.number]
        return (2 * LATENCY_MS + delays_ms) * MILLISECOND

    def cut(self, edge):
        self.links[edge].forget("cut")
        self.links[edge].apply("cut", Cut(links=(edge,)))

    def delay(self, edge, latency_ms):
        self.links[edge].forget("slow")
        self.links[edge].apply("slow", _link(edge, latency_ms))
        self._latencies_ms[edge] = latency_ms

    def heal(self):
        for link in self.links.values():
            link.forget("cut")
            link.forget("slow")
        self._latencies_ms.clear()


@cache
def _link(edge, latency_ms):
    return Link(links=(edge,), latency_ms=latency_ms)
