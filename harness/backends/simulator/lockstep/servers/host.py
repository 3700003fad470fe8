"""The simulated machine of an unmodified server, and the mesh that makes such machines.

The machine has what outlives the server: the network stack, the disk and the process of clients.  `node` is the
server's present life, or None.

A node is set up as on real nodes: one node of each adapter gets `setup`, and then all are asked until they are ready.
If nodes start in turn, all have joined before that.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import replace
from functools import partial
from itertools import chain
from pathlib import Path
from typing import Any, cast

from checkers.service.restarts import EXITED
from faults.kinds.custom import Custom
from faults.kinds.disk import Disk
from faults.kinds.failover import Failover
from faults.kinds.join import Join
from faults.kinds.kill import POWER_LOSSES, Kill
from faults.kinds.lag import Lag
from faults.kinds.new_address import NewAddress
from faults.kinds.operator import Operator
from faults.kinds.reactive import ReactiveFault
from faults.kinds.restart import Restart
from faults.kinds.slow_disk import SlowDisk
from faults.kinds.twins import Twins
from faults.streams import stream
from faults.switch import interface
from faults.switch.tcp_table import has_server_port
from harness.backends import adapter_calls
from harness.backends.adapter_calls import ATTEMPT_EVERY_S, ATTEMPT_SECONDS, HARNESS, NOT_RUNNING, Call
from harness.backends.backend import Answer, Op
from harness.backends.dns.service import NameService, service_of_servers
from harness.backends.listeners import listener_advice
from harness.backends.lookups import find_program, identity_of
from harness.backends.simulator.disk import Lost
from harness.backends.simulator.file_sites import site_name
from harness.backends.simulator.host import Host, MakeNode, SansIO
from harness.backends.simulator.last_look import take_last_look
from harness.backends.simulator.listing_order import ListingOrder
from harness.backends.simulator.lockstep.environment import environment_for
from harness.backends.simulator.lockstep.host import LockstepHost, LockstepMesh
from harness.backends.simulator.lockstep.kernel.interfaces import NetworkNamespace
from harness.backends.simulator.lockstep.kernel.isolation import allow_descriptors
from harness.backends.simulator.lockstep.kernel.machine.fence import Fence
from harness.backends.simulator.lockstep.kernel.machine.file_attributes import FileAttributes
from harness.backends.simulator.lockstep.kernel.machine.file_facts import FileTimes
from harness.backends.simulator.lockstep.kernel.machine.file_identities import FileIdentities
from harness.backends.simulator.lockstep.kernel.machine.named_pipes import NamedPipes
from harness.backends.simulator.lockstep.kernel.own_folders import OwnFolders
from harness.backends.simulator.lockstep.kernel.stuck import Stuck
from harness.backends.simulator.lockstep.network import Interface
from harness.backends.simulator.lockstep.servers.absent_calls import AbsentCalls
from harness.backends.simulator.lockstep.servers.clients import ClientProcess
from harness.backends.simulator.lockstep.servers.disk import Directory
from harness.backends.simulator.lockstep.servers.group import ProgramGroup
from harness.backends.simulator.lockstep.servers.names import publish_names
from harness.backends.simulator.lockstep.servers.program import Machine, NodeProgram
from harness.backends.simulator.lockstep.servers.server import SUCCESS, Server
from harness.backends.simulator.lockstep.servers.twin_disk import twin_path
from harness.backends.simulator.lockstep.servers.wall_start import WallStart
from harness.backends.simulator.tcpip.frames import content_of
from harness.backends.simulator.tcpip.socket_words import socket_words
from harness.backends.simulator.tcpip.stack import Lan, label
from harness.backends.supervision.exits import BETWEEN_STARTS, Exit, Restarted
from harness.backends.supervision.role_start import NOT_LISTENING, Failure, RoleStart, health_method
from harness.plan.limits import MILLISECOND, SECOND
from harness.plan.method_calls import is_method_call
from harness.plan.plan import Plan, link_limit
from harness.plan.settings import chosen_options
from harness.subjects.adapter import LISTENS
from harness.subjects.adapter.adapter import JOIN, READY, RECOVER, RECOVER_SECONDS, first_to_prepare
from harness.subjects.adapter.adapter import Host as Place
from harness.subjects.adapter.cluster import cluster_of
from harness.subjects.adapter.recipe import Recipe
from harness.subjects.restart_policy import NEVER
from harness.subjects.subject import Subject
from harness.support import confined

START_NS_MAX = 20 * MILLISECOND
"""A server starts so much later at most.  Many seed their randomness from the clock, and must not all draw the same."""
ATTEMPT_EVERY_NS = int(ATTEMPT_EVERY_S * SECOND)
IMPORT_NS = SECOND // 2
"""The first call to new clients waits for a multiple of this.  So the run does not depend on Python's cached files."""
STOP_NS = 10 * SECOND
"""A server has so long to end after SIGTERM."""
TellProblem = Callable[[str | None], None]


class ServerHost(LockstepHost):
    disk: Directory
    _server: ProgramGroup | None = None

    def __init__(self, mesh: ServerMesh, place: Place, make_node: MakeNode, **machine: Any) -> None:
        number = place.number
        super().__init__(number, make_node, **machine)
        self._another = partial(TwinHost, mesh, place, make_node)
        self._mesh = mesh
        self._subject = mesh.subjects[number]
        self.dns = mesh.lan.dns
        self._place = place
        self._random = stream(self._seed, "server", number)
        self._clients: ClientProcess | None = None
        self._problem: str | None = "it has not started"
        self._steps_are_unfinished = False
        self._is_leaving = False
        self._joining: ProgramGroup | None = None  # the life for which `join` is being called
        self.disk = Directory(
            stream(self._seed, "disk", number),
            self._place.data,
            self._loop,
            sync_ns_max=machine["sync_ns_max"],
            follows_changes=mesh.follows_changes,
        )
        self._interface = Interface(
            self._loop,
            self._place,
            mesh.lan,
            stream(self._seed, "network stack", number),
            transmit=partial(self._transmit, number),
            namespace=NetworkNamespace(f"{place.ip}/{mesh.address_of(number).partition('/')[2]}"),
            peers=mesh.places,
        )
        folders = self._make_folders()
        fence = None
        if folders is not None:
            self.disk.add_folders(folders)
            fence = Fence([place.data, place.shared], folders, self.note_refused_write)
        self._machine = Machine(
            loop=self._loop,
            place=self._place,
            network=self._interface,
            disk=self.disk,
            file_identities=FileIdentities(self.disk.path.stat().st_dev, has_container=folders is None),
            file_times=mesh.file_times,
            file_attributes=mesh.file_attributes,
            named_pipes=mesh.named_pipes,
            log=self.log,
            random=self._random,
            report=self._report,
            listing_order=ListingOrder(mesh.plan.seed, number),
            on_absent=lambda name: mesh.absent_calls.note(name, self._loop.now),
            folders=folders,
            fence=fence,
            clock_ahead_ns=mesh.wall_start.ahead_ns,
        )

    def _make_folders(self) -> OwnFolders | None:
        return OwnFolders(self._place.data.parent)

    def _report(self, action: str, path: str, before: bool) -> None:
        if self.watch is not None:
            self.watch(action, site_name(path, str(self.disk.path)), before)

    def boot(self) -> None:
        self.paused = self.killed = self._is_leaving = False
        self._interface.switch_on()
        recipe = self._mesh.recipe(self._subject)
        has_client = self._mesh.has_client(self.number)
        server = self._server = self._make_server(recipe)
        self._apply_policy(server)
        self.node = cast(SansIO, server)
        self.adopt(server)
        self._loop.at(self._loop.now + self._random.randrange(START_NS_MAX), self._start_in_turn, server)
        if has_client and self._clients is None:
            self._clients = ClientProcess(self._machine, self._subject, self._mesh.plan, self.tell)
        if self._subject.start_in_turn:
            self._join_soon(server)
        self.tell("started", {})
        self._begin_looks(server)

    def _begin_looks(self, server: ProgramGroup) -> None:
        if self._mesh.is_in_set_up:
            self._look_after(IMPORT_NS, server)
        elif self.disk.follows_changes and self.disk.watch.awaits_ready:
            self._look_after(ATTEMPT_EVERY_NS, server)

    def _apply_policy(self, server: Server) -> None:
        server.set_policy(self._subject.restart_policy, partial(self._exited, server))

    def _exited(self, server: Server, exit: Exit) -> None:
        """The policy is about to start the server again."""
        is_asked = self.number not in self._mesh.idle or self._has("ready")
        self.tell(EXITED, self._mesh.exits.note_exit(self.number, exit, has_client=is_asked))
        if self._subject.start_in_turn and self._joining is not server:
            self._join_soon(server)

    def _start_in_turn(self, server: ProgramGroup) -> None:
        if self._mesh.turns.may_start(self.number, self._loop.now / SECOND):
            server.start()
            self._check_health(server)
        else:
            self._loop.at(self._loop.now + ATTEMPT_EVERY_NS, self._start_in_turn, server)

    def _check_health(self, server: ProgramGroup) -> None:
        """Ask again and again while another role waits for this node.  `supervision.role_start` has the rule."""

        def checked(problem: str | None) -> None:
            self._mesh.turns.note_health(self.number, problem)
            self._loop.at(self._loop.now + ATTEMPT_EVERY_NS, self._check_health, server)

        if server is not self._server or not self._mesh.turns.is_awaited(self.number):
            return
        if self._is_importing() or self._loop.now < IMPORT_NS:
            self._loop.at(self._loop.now + IMPORT_NS, self._check_health, server)
            return
        method = health_method(self._has, serves=self.number not in self._mesh.idle)
        if problem := self._why_not_up():
            checked(problem)
        elif method != "ready" and not self._listens():
            checked(NOT_LISTENING)
        elif method is None:
            checked(None)
        else:
            self._attempt(method, ATTEMPT_SECONDS, checked)

    def _listens(self) -> bool:
        stack = self._interface.stack
        tcp_ports = [port for port, sockets in stack.tcp.items() if any(bound.listening for bound in sockets)]
        return has_server_port(tcp_ports, [port for port, sockets in stack.udp.items() if sockets])

    def _why_not_up(self) -> str | None:
        server = self._server
        if server is not None and server.steps:
            return "init_commands have not ended"
        if isinstance(server, Server) and server.restarts and not server.programs:
            return BETWEEN_STARTS
        return None

    def _join_soon(self, server: ProgramGroup) -> None:
        self._joining = server
        span_ns = IMPORT_NS if self._is_importing() else ATTEMPT_EVERY_NS
        self._loop.at(self._loop.now + span_ns, self._join, server)

    def _join(self, server: ProgramGroup) -> None:
        """Call the client's `join` until it succeeds, or this life ends."""
        if server is not self._server:
            return
        if self._is_importing() or not server.programs:
            self._join_soon(server)
        else:
            self._attempt(JOIN, ATTEMPT_SECONDS, partial(self._has_tried_join, server))

    def _has_tried_join(self, server: ProgramGroup, problem: str | None) -> None:
        self._mesh.turns.note(self.number, problem)
        if problem is not None:
            self._join_soon(server)
        elif self._joining is server:
            self._joining = None

    def _is_importing(self) -> bool:
        return self._clients is not None and self._clients.methods is None

    def _make_server(self, recipe: Recipe) -> Server:
        place = self._place = replace(self._place, _joined=self.joined)
        if self._steps_are_unfinished:
            self.disk.crash("wipe")
        is_empty = not any(place.data.iterdir())
        steps = recipe.init_commands(place) if is_empty else []
        recipe.write_files(place, place.data)  # the disk does not see these writes, so no power loss takes them
        commands, variables = recipe.commands(place), recipe.environment(place)
        if self._loop.now == 0:
            self._mesh.move_wall_start([place.data, place.shared], chain(*steps, *commands, variables.values()))
        return self._server_of(steps, commands, variables)

    def follow_wall_start(self) -> None:
        for program in self._interface.programs:
            if isinstance(program, NodeProgram):
                program.follow_wall_start()

    def _server_of(self, steps: list[list[str]], commands: list[list[str]], variables: dict[str, str]) -> Server:
        ids, names = identity_of(self._subject.user, self._place.data)
        return Server(
            self._machine,
            steps=self._found(steps),
            commands=self._found(commands),
            environment=environment_for(self._mesh.plan.scheduling) | names | variables,
            ids=ids,
            on_end=self._ended,
        )

    def _found(self, commands: list[list[str]]) -> list[list[str]]:
        return [[find_program(program, self._subject.directory), *words] for program, *words in commands]

    def kill(self, fate: str, *, spares_disk: bool = False) -> Lost:
        if fate in POWER_LOSSES:
            self._interface.has_power = False  # so no peer learns that the connections close
        server, self._server = self._server, None
        if server is not None:
            self._steps_are_unfinished = bool(server.steps)
        lost = super().kill(fate, spares_disk=spares_disk)
        if fate != "keep" and self._machine.fence is not None:
            self._machine.fence.clear_memory()
        return lost

    def _ended(self, how: str) -> None:
        if self._is_leaving:
            self.kill("keep")
        else:
            self.crashed(how)

    def give_notice(self) -> bool:
        """The notice begins in `shut_down`, because the client's `leave` may take long."""
        self._is_leaving = self._server is not None and not self.paused
        if self._is_leaving and isinstance(self._server, Server):
            self._server.set_policy(NEVER, lambda exit: None)
        return self._is_leaving

    def shut_down(self, done: Callable[[], None]) -> None:
        """Call the client's `leave`, send SIGTERM, and wait until the server has ended, as on real nodes."""
        server = self._server
        if server is None or not self._is_leaving:
            done()
            return

        terminate = partial(self._terminate, server, done)
        interval_ns = self._mesh.plan.cluster.gossip_interval_ns
        self._attempt("leave", ATTEMPT_SECONDS, lambda problem: self._loop.at(self._loop.now + interval_ns, terminate))

    def terminate(self, done: Callable[[], None]) -> None:
        server = self._server
        if server is None or self.paused or server.steps or not server.programs:  # no program would take the signal
            done()
            return
        self._is_leaving = True
        self._terminate(server, done)

    def _terminate(self, server: ProgramGroup, done: Callable[[], None]) -> None:
        def await_end(until: int) -> None:
            if server is self._server and self._loop.now < until:
                self._loop.at(self._loop.now + ATTEMPT_EVERY_NS, await_end, until)
            else:
                done()

        server.terminate()
        await_end(self._loop.now + STOP_NS)

    def end_run(self) -> None:
        self._interface.has_power = False
        super().end_run()
        if self._clients is not None:
            self._clients.program.kill()

    def _leave_machine(self) -> None:
        """Free what the machine has outside of its directory."""
        self._interface.close()

    def crashed(self, why: str) -> None:
        if self.disk.errors:  # a supervisor restarts a server that its disk has ended
            self.kill("keep")
            self.on_disk_exit()
        elif not self.stops_under_skew(why):
            self._refuse_if_absent_call_is_in_doubt(why)
            super().crashed(why)

    def _refuse_if_absent_call_is_in_doubt(self, why: str) -> None:
        """Raises Stuck, which makes the verdict unknown.  The message of a failed set-up names all absent calls."""
        if self._mesh.is_in_set_up:
            return
        if names := self._mesh.absent_calls.in_doubt(self.account().absent_calls, self._loop.now):
            self.log_account()
            raise Stuck(f"node {self.number} ended just after {', '.join(names)}, which virtual time lacks ({why})")

    def deliver(self, sender: bytes, frame: bytes) -> None:
        self.deferred += self.paused
        self._interface.receive(sender, frame)

    def expects(self, sender: bytes, frame: bytes) -> bool:
        return self._interface.expects(sender, frame)

    def request(self, what: Any, done: Callable[[Any], None]) -> bool:
        op = cast(Op, what)

        def note(answer: Answer) -> None:
            self._loop.note(f"node {self.number} answers {op.action} at {self._loop.now} ns: {answer}".encode())
            done(answer)

        self.deferred += self.paused
        self._invoke(op, note)
        return True

    def _invoke(self, op: Op, done: Callable[[Answer], None]) -> None:
        clients = self._clients
        if clients is not None and op.action == RECOVER:  # the clients outlive their server
            clients.call(Call(HARNESS, RECOVER, [], RECOVER_SECONDS, result=True), done)
        elif clients is None or (self._server is None and not is_method_call(op.action)):
            done(NOT_RUNNING)
        elif op.action == READY:
            self._ask_if_ready(lambda problem: done(Answer("ok", problem is None)))
        else:
            call = adapter_calls.call_of(op, self._place, self._mesh.plan.operation_timeout_ns / SECOND)
            clients.call(call, partial(self._answered, op, done))

    def _answered(self, op: Op, done: Callable[[Answer], None], answer: Answer) -> None:
        self._note_answer(op, answer)
        done(adapter_calls.checked_answer(op, answer, self._place, self._subject.adapter_file))

    def _note_answer(self, op: Op, answer: Answer) -> None:
        has_written = answer.outcome == "ok" and op.action != "read" and op.object
        if has_written and self._server is not None and self.disk.follows_changes:
            self.note_ready()  # the node serves, whatever `ready` says

    def _name_files(self, files: list[str]) -> list[str]:
        endpoints = {f"socket:[{inode}]": pair.endpoint for inode, pair in self._interface.pairs.by_inode.items()}
        sockets = socket_words((endpoints[file] for file in files if file in endpoints), self._place.nodes)
        return sockets + super()._name_files([self._short_name(file) for file in files if file not in endpoints])

    def _short_name(self, file: str) -> str:
        """A container's file has the path by which its programs know it."""
        inner = self.disk.root and self.disk.root.inner_of(file)
        return inner or file.removeprefix(f"{self.disk.path}/")

    def why_not_ready(self) -> str | None:
        return self._problem

    def advice_on_start(self) -> list[str]:
        in_compose = bool(self._subject.compose)
        if self.crash is None:
            bound = (socket for sockets in self._interface.stack.tcp.values() for socket in sockets)
            listeners = [socket.address for socket in bound if socket.listening]
            return listener_advice(listeners, self._problem or "", in_compose=in_compose)
        if self.crash.startswith(SUCCESS) and not in_compose:
            return ["a server must stay in the foreground here, so turn off its option to run as a daemon"]
        return []

    def _look_after(self, span_ns: int, server: ProgramGroup) -> None:
        self._loop.at(self._loop.now + span_ns, self._look, server)

    def _look(self, server: ProgramGroup) -> None:
        """Take the next step of the set-up."""
        if server is not self._server:
            return
        to_set_up = self._mesh.to_set_up
        if self._is_importing():
            self._problem = "the adapter is still being imported"
            self._look_after(IMPORT_NS, server)
        elif problem := self._mesh.why_not_started():
            self._looked(server, problem)
        elif to_set_up[:1] == [self.number]:
            self._attempt("setup", self._subject.start_s, partial(self._has_tried_setup, server))
        elif to_set_up:
            self._looked(server, self._mesh.why_not_set_up)
        else:
            self._ask_if_ready(partial(self._looked, server))

    def _has_tried_setup(self, server: ProgramGroup, problem: str | None) -> None:
        if problem is None:
            del self._mesh.to_set_up[0]
            self._look(server)
        else:
            self._mesh.why_not_set_up = problem
            self._looked(server, problem)

    def _looked(self, server: ProgramGroup, problem: str | None) -> None:
        self._problem = problem
        if problem is not None:
            self._look_after(ATTEMPT_EVERY_NS, server)
        elif server is self._server:
            self.note_ready()

    def note_ready(self) -> None:
        self.disk.watch.ready()

    def _ask_if_ready(self, done: TellProblem) -> None:
        """Ask the client's `ready`.  Without that method, the node must answer a read or list its members."""
        reads = self._mesh.reads
        if problem := self._why_not_up():
            done(problem)
        elif self.number in self._mesh.idle or self._has("ready"):
            self._attempt("ready", ATTEMPT_SECONDS, done)
        elif reads:
            self._invoke(reads[0], lambda answer: done(answer.error and f"{reads[0].action}: {answer.error}"))
        else:
            self._attempt(adapter_calls.ready_action(self._subject), ATTEMPT_SECONDS, done)

    def _has(self, method: str) -> bool:
        return self._clients is not None and (method == LISTENS or method in (self._clients.methods or ()))

    def _attempt(self, method: str, timeout_s: float, done: TellProblem) -> None:
        """Call an optional method of the client."""
        if self._clients is None or not self._has(method):
            done(None)
            return
        call = Call(HARNESS, method, [], timeout_s, result=False)
        self._clients.call(call, lambda answer: done(adapter_calls.problem_of(method, answer)))


class TwinHost(ServerHost):
    """The machine of a twin.  It has its node's name and address, but its own directory, clients and randomness."""

    def __init__(self, mesh: ServerMesh, place: Place, make_node: MakeNode, *, seed: int, **machine: Any) -> None:
        own_seed = stream(seed, "twin", machine["loop"].now).getrandbits(63)
        super().__init__(mesh, replace(place, data=twin_path(place.data)), make_node, seed=own_seed, **machine)
        self._early_requests: list[tuple[Op, Callable[[Answer], None]]] | None = []
        self._loop.at(self._loop.now + IMPORT_NS, self._await_clients)

    def _apply_policy(self, server: Server) -> None:
        """A twin has none."""

    def _await_clients(self) -> None:
        if self._early_requests is None:
            return
        if self._is_importing():
            self._loop.at(self._loop.now + IMPORT_NS, self._await_clients)
            return
        requests, self._early_requests = self._early_requests, None
        for op, done in requests:
            self._invoke(op, done)

    def _invoke(self, op: Op, done: Callable[[Answer], None]) -> None:
        if self._early_requests is None:
            super()._invoke(op, done)
        else:
            self._early_requests.append((op, done))

    def discard(self) -> None:
        self._interface.has_power = False
        self.kill("keep")
        self.end_run()
        self._clients = self._early_requests = None
        self._leave_machine()
        confined.remove(self._place.data.parent)


class ServerMesh(LockstepMesh):
    label = staticmethod(label)
    content_of = staticmethod(content_of)

    def __init__(self, plan: Plan, subject: Subject, directory: Path) -> None:
        super().__init__(plan, subject, directory)
        nodes = range(plan.cluster.nodes)
        self.subjects = {node: subject.on_node(node) for node in nodes}
        ips = [self.address_of(node).partition("/")[0] for node in nodes]
        cluster = partial(cluster_of, len(nodes), plan.cluster.seeds, directory, link_limit(plan.faults))
        options = {node: chosen_options(self.subjects[node].options, plan.settings) for node in nodes}
        self.places = [cluster(options[node], roles=plan.roles, ips=ips)[node] for node in nodes]
        self.agents = [place.name.encode() for place in self.places]
        self.wall_start = WallStart(subject)
        self.named_pipes = NamedPipes()
        self.file_times = FileTimes()
        self.file_attributes = FileAttributes()
        self.lan = Lan()
        self.reads = adapter_calls.ready_reads(plan, subject)
        self.idle = adapter_calls.idle_nodes(plan)
        self.follows_changes = _needs_followed_disks(adapter_calls.as_at_start(plan))
        self.is_in_set_up = True
        self.absent_calls = AbsentCalls()
        present = adapter_calls.first_nodes(plan)
        self.turns = RoleStart(subject, present, self._warn)
        self.to_set_up = adapter_calls.nodes_to_set_up(present, self.idle, self.subjects)
        """The nodes whose `setup` has not succeeded yet, in their order."""
        self.why_not_set_up = "setup has not returned"
        self._recipes: dict[Path, Recipe] = {}
        allow_descriptors()
        dns = self.lan.dns = self._make_name_service()
        if dns is not None:
            self.places = list(map(dns.for_adapter, self.places))
        publish_names(directory, self.places, dns)

    def address_of(self, number: int) -> str:
        """Return its first address, with the length of its subnet's prefix."""
        return interface(number)

    def _make_name_service(self) -> NameService | None:
        return service_of_servers(self.plan, self.subject, self._tell, self.directory)

    def _tell(self, node: int, name: str, data: dict[str, Any]) -> None:
        self.backend.hosts[node].tell(name, data)

    def _warn(self, node: int, line: str) -> None:
        self._tell(node, "log", {"level": "harness", "text": line})

    def has_client(self, number: int) -> bool:
        return self.recipe(self.subjects[number]).has_client(needed=number not in self.idle)

    def why_not_started(self) -> str | None:
        """No client is asked whether its node is ready while there is a reason."""
        return self.turns.problem

    def recipe(self, subject: Subject) -> Recipe:
        file = subject.adapter_file
        if file not in self._recipes:
            self._recipes[file] = Recipe(file, needs_command=subject.kind.needs_command)
        return self._recipes[file]

    def make_host(self, number: int, make_node: MakeNode, **machine: Any) -> Host:
        self.prepare(number)
        return ServerHost(self, self.places[number], make_node, **machine)

    def prepare(self, number: int) -> None:
        place, subject = self.places[number], self.subjects[number]
        if first_to_prepare(place, subject.adapter_file):
            self.recipe(subject).prepare(place.nodes)
            self.wall_start.add_given([place.shared])

    def move_wall_start(self, folders: Iterable[Path], words: Iterable[str]) -> None:
        """Let the clocks suit the certificates that a node gets.  The clients of the nodes before it already run."""
        self.wall_start.add_given(folders, words)
        for host in cast(list[ServerHost], self.backend.hosts):
            host.follow_wall_start()

    def about_wall_start(self) -> str:
        return self.wall_start.explanation()

    def is_late(self, node: int, now: int) -> bool:
        return self.turns.is_late(now / SECOND)

    def start_failure(self) -> Failure | None:
        return self.turns.failure

    def last_look(self, done: Callable[[], None]) -> None:
        hosts = self.backend.hosts
        take_last_look(self.backend.loop, hosts, self.exits, lambda node: cast(Restarted, hosts[node].node), done)

    def end_set_up(self) -> None:
        self.exits.is_up = True
        self.is_in_set_up = False
        self.absent_calls.end_set_up()


def _needs_followed_disks(plan: Plan) -> bool:
    """Faults of the disk need it, and so does each later start of a node, whose syncs of unchanged files must be fast.

    A script and a user's own fault may inject any fault.
    """
    if plan.scheduling is not None and plan.scheduling.follows_disks:
        return True
    kinds = (Kill, Restart, NewAddress, Operator, Lag, Failover, Disk, SlowDisk, Join, Twins, Custom, ReactiveFault)
    return plan.is_open or any(isinstance(planned.fault, kinds) for planned in plan.faults)
