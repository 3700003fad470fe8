"""A simulated host that runs an asyncio program, and the mesh that makes such hosts.

The host is the machine.  It has what outlives a process: the disk, the uptime and the log.  Each boot makes a new life
(`node.AsyncioNode`), and a `calls.Calls` through which the base class starts it and gives it requests.

The host also does the kernel's part while the program cannot.  Its state decides what becomes of an arriving frame:

    running              the life gets the frame in a step
    paused or blocked    the frame waits, if the buffers have space.  A keepalive probe is answered at once
    killed               the kernel refuses the frame, so a peer learns of the kill at once
    without power        nothing answers, so a peer learns of it only by a time-out
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import replace
from functools import partial
from itertools import count
from pathlib import Path
from random import Random
from typing import Any, cast

from checkers.service.restarts import EXITED
from faults.streams import stream
from harness.backends.adapter_calls import first_nodes, idle_nodes
from harness.backends.backend import Answer, Op
from harness.backends.dns.service import Move, NameService, may_hit_names, service_of_nodes
from harness.backends.simulator.aio import own_errors, running, threads
from harness.backends.simulator.aio.calls import Calls
from harness.backends.simulator.aio.disk.files import Files
from harness.backends.simulator.aio.event_loop import name_of
from harness.backends.simulator.aio.net.names import meet_faults
from harness.backends.simulator.aio.node import AsyncioNode, Machine
from harness.backends.simulator.aio.uptime import Uptime
from harness.backends.simulator.aio.voice import SocketTap
from harness.backends.simulator.aio.waits import view_life
from harness.backends.simulator.aio.wakeups import BusySlots
from harness.backends.simulator.disk import Lost
from harness.backends.simulator.host import WAITING_MAX, Host, MakeNode, Mesh, SansIO
from harness.backends.simulator.listing_order import ListingOrder
from harness.backends.simulator.loop import Loop
from harness.backends.simulator.storm import Work
from harness.backends.simulator.tcpip.frames import UDP, content_of, refusal_of
from harness.backends.simulator.tcpip.resolver import serve_names
from harness.backends.simulator.tcpip.stack import Lan
from harness.backends.simulator.tcpip.tcp import ConnectionKey
from harness.backends.simulator.view import ThreadsView
from harness.backends.simulator.voices import PythonVoice, Tap, Voice
from harness.backends.supervision.exits import Exit, Exits
from harness.backends.supervision.role_start import RoleStart
from harness.plan.limits import SECOND
from harness.plan.plan import WOKE_LATE, Plan, link_limit
from harness.plan.settings import chosen_options
from harness.plan.start_date import midnight_ns
from harness.subjects.adapter.adapter import WrongAdapter
from harness.subjects.adapter.addresses import MemoryBook
from harness.subjects.adapter.cluster import cluster_of
from harness.subjects.adapter.environment import set_environment
from harness.subjects.adapter.exceptions import Exceptions
from harness.subjects.adapter.log import Log
from harness.subjects.restart_policy import NEVER, RESTART_DELAY_S, RestartPolicy
from harness.subjects.sans_io.node_class import NodeFailed
from harness.subjects.subject import Subject, previous_of


class AsyncioHost(Host):
    """The program calls its host directly, and returns no effects.  `life` is the latest one, alive or not."""

    disk: Files
    life: AsyncioNode | None = None
    calls: Calls | None = None
    """Those of `life`."""
    has_clients = True
    make_tap: Callable[[AsyncioNode], SocketTap] | None = None

    def __init__(self, mesh: AsyncioMesh, number: int, make_node: Callable[..., SansIO], **machine: Any) -> None:
        # The base class offers the records of its disk.  A program reads its own files, and needs its host.
        super().__init__(number, lambda random, _records: make_node(random, self), **machine)
        self.simulator = self._loop
        self.transmit = self._transmit
        self.disk = self._make_disk(mesh, machine["sync_ns_max"])
        self.uptime = Uptime(stream(self._seed, "uptime", number))
        self.lan: Lan = mesh.lan
        self.dns: NameService = mesh.dns
        mesh.hosts.append(self)
        self.accepted: set[ConnectionKey] = set()  # outlives the process, as real sequence numbers do
        self.log = Log(self._tell_at)
        self.exceptions = Exceptions(self.log.tell, mesh.expected_exceptions, own_errors.end_run_if_ours)
        self._another = partial(AsyncioHost, mesh, number, make_node)
        self._mesh: AsyncioMesh = mesh
        self._addresses = mesh.addresses
        self._has_power = True
        self.restarts = 0
        """How often the restart policy has started the program again, since the harness last started it."""
        self._started_at = 0
        self.busy_slots = mesh.busy_slots[number]
        if self.busy_slots.on_first_delay is None:  # a twin or a stranger shares the slots of the member
            self.busy_slots.on_first_delay = partial(self.tell, WOKE_LATE, {})

    def _make_disk(self, mesh: AsyncioMesh, sync_ns_max: int) -> Files:
        return Files(
            stream(self._seed, "disk", self.number),
            mesh.new_directory(),
            lambda: self.simulator.now,
            program_time=lambda: self.simulator.now if self.life is None else self.life.now,
            sync_ns_max=sync_ns_max,
            listing_order=ListingOrder(mesh.seed, self.number),
        )

    def _tell_at(self, name: str, at: int, data: dict[str, Any]) -> None:
        if running.node is None or running.node.alive:  # a callback runs to its end after a trigger's kill
            self._observer(self.number, name, at, self.wall_start_ns + at, data)

    def boot(self) -> None:
        if not self.awaits_restart:
            self.restarts = 0
        self.awaits_restart = False
        self._started_at = self.simulator.now
        self.uptime.power_on(self.simulator.now)
        self.dns.note_start(self.number, self.simulator.now)
        super().boot()

    def defer(self, call: Callable[..., None], *arguments: object) -> None:
        """Make the call when the pause ends."""
        self.deferred += 1
        self._waiting.append((call, arguments))

    def resume(self) -> None:
        life = self.life
        if life is not None and life.alive and life.threads.idle:
            life.wakeups.sleep_through(super().resume)
        else:
            super().resume()

    def deliver(self, sender: bytes, frame: bytes) -> None:
        life = self.life
        if life is None or not life.alive:
            self._refuse(sender, frame)
            return
        is_running = not self.paused and life.now <= self.simulator.now
        if is_running or self._buffers(life, sender, frame):
            life.step(life.stack.receive, (self._addresses[sender], frame))  # `step` puts off what cannot run now

    def set_connections_apart(self) -> None:
        self._seed += 1  # the program and its stack draw from one source

    def expects(self, sender: bytes, frame: bytes) -> bool:
        life = self.life
        return life is not None and life.alive and life.stack.expects(self._addresses[sender], frame)

    def _refuse(self, sender: bytes, frame: bytes) -> None:
        self.refused += 1
        if not self._has_power or self.displaced:
            return
        if refusal := refusal_of(frame):
            self.transmit(self.number, sender, refusal)

    def _buffers(self, life: AsyncioNode, sender: bytes, frame: bytes) -> bool:
        """Return whether the frame waits for a paused or blocked program."""
        answer = partial(self.transmit, self.number, sender)
        if not life.stack.keeps(self._addresses[sender], frame, answer):
            return False
        return not self.paused or len(self._waiting) < WAITING_MAX

    def own_object(self) -> Any:
        """Return None while a thread is in the middle of a change, as for a node that is down."""
        calls = cast(Calls, self.node)
        if not calls.life.threads.is_settled():
            return None
        return calls.own_object

    def has_own_module(self, name: str) -> bool:
        return self.life is not None and name in self.life.modules

    def tap(self, tap: Tap, *, speaks: bool) -> Voice:
        def soon(call: Callable[[], None]) -> None:
            if self.life is not None:
                self.life.at(0, call)

        voice = PythonVoice(
            self._mesh.agents[self.number].decode(),
            lambda: None if self.node is None else cast(Calls, self.node).own_object,
            is_paused=lambda: self.paused,
            soon=soon,
        )
        self.make_tap = partial(SocketTap, tap=tap, speaks=speaks, has_own_format=voice.has_own_format)
        return voice

    def backlog(self) -> Iterable[Work]:
        if self.life is None or not self.life.alive:
            return ()
        return (Work(self.number, name_of(handle)) for handle in self.life.loop.ready)

    def view_threads(self, *, asks_runtimes: bool) -> ThreadsView:
        assert self.life is not None
        return view_life(self.life)

    def has_started(self, life: AsyncioNode) -> None:
        """A node that starts during the run is ready when `start` has returned.  The first ones wait for `ready`."""
        if self._mesh.in_setup:
            return

        def tell_ready() -> None:
            if life.alive:
                self.disk.ready()

        self.simulator.at(life.now, tell_ready)  # the life may be ahead of the simulator

    def kill(self, fate: str, *, spares_disk: bool = False) -> Lost:
        self._has_power = fate == "keep"
        if not self._has_power:
            self.uptime.runs = False
        if self.life is not None and self.life.alive:
            self._end_life(self.life)
        return super().kill(fate, spares_disk=spares_disk)

    def _end_life(self, life: AsyncioNode) -> None:
        """The kernel closes the connections of a killed process.  A machine without power stays silent."""
        if self._has_power:  # the connections may hold data that waits for a sync
            self.disk.keep_power_until(life.has_run_until)
        life.now = self.simulator.now  # so the last frames leave at once, while the life is still alive
        life.kept.extend(self._waiting)  # the base class drops these, which could run the program's finalizers
        life.report()
        if self._has_power:
            for connection in list(life.stack.connections.values()):
                connection.close(reset=False)
        life.alive = False

    def crashed(self, why: str, *, is_failure: bool = True) -> None:
        if self._mesh.policy_of(self).allows(int(is_failure), self.restarts):
            self._restart_soon(why)
            return
        if self.disk.errors:  # a supervisor restarts a program that its disk has ended
            self.kill("keep")
            self.on_disk_exit()
            return
        if self.stops_under_skew(why):
            return
        try:
            raise NodeFailed(why)  # the base class reads the traceback
        except NodeFailed as error:
            self._crashed(error)

    def _restart_soon(self, why: str) -> None:
        """The node does not count as killed meanwhile.  So a fault finds it as it would find a running node."""
        assert self.calls is not None
        is_asked = self.number not in self._mesh.idle or self.calls.has("ready")
        exit = Exit(why, self.up_for_s())
        self.kill("keep")
        self.killed, self.awaits_restart = False, True
        self.restarts += 1
        self.tell(EXITED, self._mesh.exits.note_exit(self.number, exit, has_client=is_asked))
        self.simulator.at(self.simulator.now + int(RESTART_DELAY_S * SECOND), self._restart, self._boots)

    def _restart(self, boots: int) -> None:
        if boots != self._boots:  # a fault has killed the node meanwhile
            return
        if self.paused:
            self.defer(self._restart, boots)
        else:
            self.boot()

    def exit_code(self) -> int | None:
        """Return 1 if the program has ended for good.  With `restarts` and `up_for_s`, this is a `Restarted`."""
        return None if self.is_alive else 1

    def up_for_s(self) -> float:
        return 0.0 if self.node is None else (self.simulator.now - self._started_at) / SECOND

    def _crashed(self, error: Exception) -> None:
        """The program runs only in steps, so any other exception in a call of the node is ours."""
        if not isinstance(error, NodeFailed):
            own_errors.break_run(own_errors.line_about(error))
        super()._crashed(error)

    def close_log(self) -> None:
        if self.life is not None:
            self.life.report()
        self.exceptions.note_awaited(self.simulator.now)
        self.log.close()


class AsyncioMesh(Mesh):
    """The nodes' files lie below `directory`."""

    content_of = staticmethod(content_of)

    def __init__(self, plan: Plan, subject: Subject, directory: Path) -> None:
        self.versions = [plan.cluster.start_as] * plan.cluster.nodes
        previous = previous_of(subject) if subject.previous else subject
        self._subjects = {"current": subject, "previous": previous}
        self.busy_slots = [BusySlots(plan.seed, number) for number in range(plan.cluster.nodes)]
        self.seed = plan.seed
        self._settings = plan.settings
        self._late_loops = plan.machines.late_loops
        threads.may_stall = not plan.punctual
        self.lan = Lan()
        self.in_setup: bool = True
        self.expected_exceptions = subject.expected_exceptions
        self.turns = RoleStart(subject, first_nodes(plan), self._warn)
        self.exits = Exits()
        self.idle = idle_nodes(plan)
        self._plan = plan
        self._directory = directory
        self._disks = count()
        payload_bytes_max = link_limit(plan.faults)
        if payload_bytes_max:
            payload_bytes_max -= UDP.size
        self._cluster = partial(
            cluster_of, plan.cluster.nodes, plan.cluster.seeds, directory, payload_bytes_max, roles=plan.roles
        )
        self._agents = {host.ip: host.name.encode() for host in self._cluster({})}
        self.agents = list(self._agents.values())
        self.addresses = {agent: ip for ip, agent in self._agents.items()}
        self.hosts: list[AsyncioHost] = []
        """The members come first, and then twins and strangers."""
        book = MemoryBook() if may_hit_names(plan, subject) else None
        self.dns = self.lan.dns = service_of_nodes(plan, lambda node, *event: self.hosts[node].tell(*event), book)
        self.dns.watchers.append(self._follow)

    def _warn(self, node: int, line: str) -> None:
        self.hosts[node].tell("log", {"level": "harness", "text": line})

    def policy_of(self, host: AsyncioHost) -> RestartPolicy:
        """A twin or a stranger has none."""
        if host is not self.hosts[host.number]:
            return NEVER
        return self._subjects[self.versions[host.number]].on_node(host.number).restart_policy

    def _follow(self, move: Move) -> None:
        agent = self._agents[move.new] = self._agents.pop(move.old)
        self.addresses[agent] = move.new
        for host in self.hosts:
            if host.life is not None and host.life.alive:
                host.life.stack.follow(move)

    def end_setup(self, hosts: Iterable[Machine]) -> None:
        self.in_setup = False
        self.exits.is_up = True
        for host in hosts:
            host.disk.ready()

    def begin_load(self, now: int) -> None:
        if self._late_loops:
            for slots in self.busy_slots:
                slots.begin(now)

    def new_directory(self) -> Path:
        """The members come first, so each gets the directory that its peers expect."""
        return self._directory / f"node{next(self._disks)}" / "data"

    def make_host(self, number: int, make_node: MakeNode, **machine: Any) -> Host:
        return AsyncioHost(self, number, make_node, **machine)

    def make_node(self, number: int, random: Random, host: Any, *, foreign: bool = False) -> Any:
        subject = self._subjects[self.versions[number]].on_node(number)
        options = chosen_options(subject.options, self._settings)  # a copy, because the program may change them
        cluster = self._cluster(options, foreign=foreign)
        joined = () if foreign else host.joined
        place = replace(cluster[number], data=host.disk.path, _joined=joined)
        host.life = AsyncioNode(host, self.dns.for_adapter(place), random, self._agents)
        host.life.stack.before_look_up = partial(meet_faults, self.dns, host.life)
        host.life.stack.start_resolver = partial(serve_names, host.life.stack, self.dns)
        if host.make_tap is not None:
            host.life.stack.tap = host.make_tap(host.life)
        host.calls = Calls(host.life, subject, self.turns, self._plan, patient=foreign)
        return host.calls

    def stranger(self, number: int) -> tuple[bytes, MakeNode]:
        return self.agents[number], partial(self.make_node, number, foreign=True)

    def to_request(self, ask: Op) -> Op:
        return ask

    def to_answer(self, result: Answer) -> Answer:
        return result


def call_apart(plan: Plan, subject: Subject, directory: Path, call: Callable[[], None]) -> None:
    """Make the call in a node that never starts.  So no other node shares the modules that the call imports."""
    mesh = AsyncioMesh(plan, subject, directory)
    machine = {"loop": Loop(), "seed": 0, "transmit": lambda *_: None, "observer": lambda *_: None, "sync_ns_max": 0}
    host = mesh.make_host(0, partial(mesh.make_node, 0), wall_start_ns=midnight_ns(plan.start_date), **machine)
    life: AsyncioNode = mesh.make_node(0, Random(0), host).life

    def in_environment() -> None:
        with suppress(WrongAdapter):  # each node meets it again
            set_environment(subject.adapter_file, life.place)
        call()

    life.step(in_environment, ())
