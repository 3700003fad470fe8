"""The simulator as a backend: hosts, links and faults on one virtual clock."""

from __future__ import annotations

import re
import struct
from collections.abc import Callable, Collection, Iterator
from functools import partial
from heapq import heappush
from typing import Any, Protocol

from checkers.exposure.protocols import USES
from faults.fault import Proof
from faults.kinds.join import Join
from faults.kinds.kill import Kill
from faults.kinds.leave import Leave
from faults.kinds.old_messages import OldMessages
from faults.kinds.restart import Restart
from faults.link import LinkPolicy
from faults.middlebox.tcp import Segment
from faults.planned import Action, PlannedFault, Trigger
from faults.streams import stream
from harness.backends.backend import Answer, FaultDone, NodeObserver, Op
from harness.backends.disk_watch import IDLE, OUTSIDE, UNSEEN, UNUSED, idle_disks
from harness.backends.middlebox import early_kinds
from harness.backends.outside_disk import files_with_data
from harness.backends.simulator.byzantine_storms import end_byzantine_causes
from harness.backends.simulator.disk import sync_ns_max_of
from harness.backends.simulator.faults import SimulatedFaults
from harness.backends.simulator.garbage import rare_collections
from harness.backends.simulator.heap import sample_times, tell_heaps
from harness.backends.simulator.host import Connections, Host, Mesh
from harness.backends.simulator.invariants import KEY, Invariants
from harness.backends.simulator.liars import SimulatedLiars
from harness.backends.simulator.look import view_nodes
from harness.backends.simulator.loop import Loop, WorkDone
from harness.backends.simulator.messages import MessageRecorder, Messages, reference_label, text_label
from harness.backends.simulator.network import Edge, SimulatedNetwork
from harness.backends.simulator.python_mesh import PythonMesh, stranger_name
from harness.backends.simulator.reference_mesh import NETWORK, ReferenceMesh
from harness.backends.simulator.steps import Steps
from harness.backends.simulator.storm import KIB_BITS, Meter, Storm, Work, storm_event
from harness.backends.simulator.strangers import Strangers
from harness.backends.simulator.twins import SimulatedTwins
from harness.backends.simulator.view import Look, Seen, View
from harness.backends.simulator.wiretap import Wiretap, needs_wiretap
from harness.backends.steps import Listener
from harness.plan.bounds import Allowance
from harness.plan.plan import Plan, byzantine_seats, link_limit, nodes_under
from harness.plan.start_date import midnight_ns
from harness.subjects.sans_io.watchdog.interrupt import Hung, guarded
from harness.support.errors import BadInput
from harness.support.system import local_backend

CLIENT_LATENCY_NS = 200_000
"""The latency in one direction between a client and its node.  No fault affects this path."""

NOTE = struct.Struct(">QHHI")


class ReadableLan(Connections, Protocol):
    """A `lan` also translates its frames for the middlebox."""

    def greeting_in(self, frame: bytes) -> re.Match[bytes] | None: ...
    def segment_of(self, source: int, target: int, frame: bytes) -> Segment | None: ...
    def frame_of(self, segment: Segment) -> bytes: ...


class SimulatorBackend:
    """One simulated cluster for one run of `plan`.  `harness.backends.backend.Backend` documents the methods.

    Its nodes are those of `mesh`, by default of the reference mesh.  `ended` says that a hang, a storm or one of the
    `invariants` has ended the run.
    """

    name = "sim"
    network_name = NETWORK
    allowance = Allowance()

    def __init__(
        self,
        plan: Plan,
        mesh: Mesh | None = None,
        *,
        loop: Loop | None = None,
        label: Callable[[bytes], str] = text_label,
        invariants: Invariants | None = None,
    ) -> None:
        self.invariants = invariants
        self.loop = loop or Loop()
        self.network = SimulatedNetwork(
            plan.cluster, seed=plan.seed, frame_limit=link_limit(plan.faults), tell=self._tell, now=self.now
        )
        self.hosts: list[Host] = []
        self.frames_delivered = 0
        self._traffic = [0] * plan.cluster.nodes
        self._plan, self._nodes = plan, plan.cluster.nodes
        self._short_ways: dict[int, LinkPolicy] = {}
        self._open_short_ways()
        self.ended = False
        self._has_quick_disks = False
        self._meter = plan.work and Meter(self.loop, plan.work)
        self.recorder: MessageRecorder | None = None
        self._mesh = mesh or ReferenceMesh(plan)
        self._label = reference_label if isinstance(self._mesh, ReferenceMesh) else label
        self._ids = self._mesh.agents
        self._number_of = {agent: number for number, agent in enumerate(self._ids)}
        self._strangers = Strangers(plan, self._mesh, self.hosts, self.network, self.loop, self._number_of)
        self._twins = SimulatedTwins(self.hosts, self._ids, self.network, self.loop, self._number_of.get)
        self._liars = SimulatedLiars(plan, self.hosts, self._mesh.names(), self.network, self.loop)
        versions = getattr(mesh, "versions", [])
        self.faults = SimulatedFaults(
            self.hosts,
            self.network,
            self.loop,
            settle=self._settle,
            drop_in_flight=self._drop_in_flight,
            deliver_old=self._deliver_old,
            strangers=self._strangers,
            twins=self._twins,
            liars=self._liars,
            versions=versions,
            plan=plan,
        )
        self._resets = self.faults.resets
        self._middlebox = self.network.middlebox
        self._lan: ReadableLan | None = getattr(mesh, "lan", None)
        if self._lan is not None:
            self._lan.resets = self._resets
            self._lan.client_toxics = self.faults.client_toxics
            for kind in early_kinds(plan):
                self._middlebox.install(kind.policy())
        self.steps = Steps(plan)
        self._wiretap = Wiretap(self.steps, self._mesh.content_of) if needs_wiretap(plan) else None

    def _tell(self, node: int, name: str, data: dict[str, Any]) -> None:
        self.hosts[node].tell(name, data)

    def _open_short_ways(self) -> None:
        """Let frames on plain links bypass `network.send`, unless the size of each frame must be looked at."""
        if not self.network.frame_limit:
            self._short_ways = self.network.links

    def agents(self) -> list[str]:
        return [agent.hex() for agent in self._ids]

    def record_messages(self) -> Messages:
        """Return a record that gets the messages between the members from now on.  The run stays the same."""
        self.recorder = MessageRecorder(self._label, self._lan)
        self._short_ways = {}
        return self.recorder.record

    def look_at(self, look: Look, seen: Seen, *, origin: int = 0) -> None:
        """Give `seen` a view of the nodes, before all that is planned later for that time.  `origin` is the time 0."""

        def view() -> None:
            trace_hash = self.trace_hash()
            seen(View(trace_hash, view_nodes(look, self.hosts, self._twins.of.values())))

        self.loop.schedule(origin + look.at_ns, view)

    def set_quick_disks(self, are_quick: bool) -> None:
        """Let slow disks sync as fast as ordinary ones, or end that.  It also holds for nodes that start later."""
        self._has_quick_disks = are_quick
        for host in self.hosts:
            host.disk.is_quick = are_quick

    def start(self, observer: NodeObserver) -> None:
        for number in range(self._plan.cluster.nodes):
            host = self._mesh.make_host(
                number,
                partial(self._mesh.make_node, number),
                loop=self.loop,
                seed=self._plan.seed,
                transmit=self._transmit,
                observer=observer,
                sync_ns_max=sync_ns_max_of(self._plan, number),
                wall_start_ns=midnight_ns(self._plan.start_date),
            )
            if self._plan.machines.any_wake_order:
                host.wake_order = stream(self._plan.seed, "wake", number)
            host.disk.is_quick = self._has_quick_disks
            host.would_miss_fault = partial(self.faults.times.would_miss_change, number)
            self.hosts.append(host)
        self._watch_hosts()
        self._liars.tap(self._number_of.get)
        for at in sample_times(self._plan):
            self.loop.at(at, tell_heaps, self.hosts)
        if self._plan.quick_disks_after_load:
            self.loop.at(self._plan.load_ns, self.set_quick_disks, True)
        if isinstance(self._mesh, ReferenceMesh):
            self._mesh.begin_audit(self.loop)
        self._guard(self._boot)

    def _boot(self) -> None:
        late = nodes_under(Join, self._plan.faults)
        for host in self.hosts:
            host.killed = host.number in late
            if not host.killed:
                host.boot()
        if self.invariants is not None:
            self.invariants.watch(self.hosts, self._end)

    def _end(self) -> None:
        self.ended = self.loop.stopped = True

    def _guard(self, work: Callable[[], None]) -> None:
        """Do `work`.  If a call of a user's class does not return, that node has crashed, and the run ends.

        A storm ends the run, too.  A Byzantine node only crashes in both cases.  Raises BadInput if an invariant is
        itself wrong.
        """
        try:
            with rare_collections(self._nodes):
                work = partial(self._outlasting_byzantine_storms, work)
                guarded(work, may_crash=self._byzantine_names()) if isinstance(self._mesh, PythonMesh) else work()
        except Storm as storm:
            self.ended = True
            node, data = storm_event(storm, self._work_in(storm), self._label)
            self.hosts[node].tell("storm", data)
            self.loop.heap.clear()
            self.loop.agenda.clear()
        except Hung as error:
            self.ended = True
            if self.invariants is not None and self.invariants.running:
                raise BadInput(self.invariants.source, KEY, str(error)) from None
            names = [*self.agents(), *map(stranger_name, self.agents())]
            self.hosts[names.index(error.node) % len(self.hosts)].tell("crashed", {"error": str(error)})
        if self.invariants is not None and self.invariants.problem is not None:
            raise self.invariants.problem

    def _byzantine_names(self) -> list[str]:
        return [self._ids[node].hex() for node in byzantine_seats(self._plan)]

    def _outlasting_byzantine_storms(self, work: Callable[[], None]) -> None:
        """A storm is raised between two events, so the loop can go on."""
        while True:
            try:
                return work()
            except Storm as storm:
                _, data = storm_event(storm, self._work_in(storm), self._label)
                hosts = (*self.hosts, *self._twins.of.values())
                if not self._meter or not end_byzantine_causes(data, self._plan, hosts):
                    raise
                self._meter.refill()

    def _work_in(self, storm: Storm) -> Iterator[Work]:
        for _, _, call, arguments in storm.entries:
            if call == self._deliver:
                yield Work(arguments[0], "", *arguments[1:])
            elif work_of := getattr(getattr(call, "__self__", None), "work_of", None):
                yield from work_of(call, arguments)
        for host in self.hosts:
            yield from host.backlog()

    def now(self) -> int:
        return self.loop.now

    def call_at(self, at: int, call: Callable[[], None]) -> None:
        self.loop.schedule(at, call)

    def when(self, trigger: Trigger, call: Callable[[], None]) -> None:
        self.steps.when(trigger, call)
        self._watch_hosts()

    def listen(self, actions: Collection[Action], listener: Listener) -> None:
        self.steps.listen(actions, listener)

    def end_load(self) -> None:
        if self._plan.quick_disks_after_load:
            self.set_quick_disks(True)

    def count_work(self, done: Callable[[int], None]) -> None:
        """Give `done` the number of events so far.  Unlike processor time, it is the same in each replay."""
        done(self.loop.events)

    def _watch_hosts(self) -> None:
        for host in self.hosts:
            if self.steps.watches(host.number):
                host.watch = partial(self.steps.reach, host.number)

    def run(self, until: int | None = None) -> None:
        self.loop.stopped = self.ended  # a script stops the run after each step
        self._guard(partial(self.loop.run, until))

    def stop(self) -> None:
        self.loop.stopped = True

    def work_done(self) -> WorkDone:
        return self.loop.work_done()

    def trace_hash(self) -> str:
        """Return the hash over every delivered frame, journal write and fault of the run."""
        return self.loop.trace_hash()

    def invoke(self, node: int, ask: Op, done: Callable[[Answer], None]) -> None:
        self._strangers.learn(ask)
        if self._meter:
            self._meter.add_operations(1 + len(ask.also))
        self.loop.at(self.loop.now + CLIENT_LATENCY_NS, self._arrive, node, ask, done)

    def _arrive(self, node: int, ask: Op, done: Callable[[Answer], None]) -> None:
        def answer(result: Any) -> None:
            reply = Answer("info", error="connection reset") if result is None else self._mesh.to_answer(result)
            self.loop.at(self.loop.now + CLIENT_LATENCY_NS, done, reply)

        host = self.hosts[node] if node < len(self.hosts) else self._twins.of.get(node - len(self.hosts))
        if host is None or not host.request(self._mesh.to_request(ask), answer):
            self.loop.at(self.loop.now + CLIENT_LATENCY_NS, done, Answer("fail", error="connection refused"))

    def _transmit(self, source: int, peer: bytes, frame: bytes) -> None:
        target = self._number_of.get(peer)
        if target is None:  # an agent without an address
            return
        loop, size = self.loop, len(frame)
        self._traffic[source] += size
        loop.events += 1 + (size >> KIB_BITS)
        link = self._short_ways.get(source * self._nodes + target)
        if link is not None and link.plain:
            heappush(loop.heap, (link.arrival(loop.now), loop.count(), self._deliver, (source, target, frame)))
        else:
            arrivals = self.network.send(loop.now, source, target, frame)
            if self.recorder is not None:
                self.recorder.sent(loop.now, source, target, frame, arrivals, is_lie=self._liars.is_lying)
                if self.recorder.record.full_at is not None:
                    self._open_short_ways()
            for at, arriving in arrivals:
                loop.at(at, self._deliver, source, target, arriving)
        if self._wiretap is not None:
            self._wiretap.sent(source, target, frame)
        elif self.steps.watched:
            self.steps.reach(source, "send")

    def _deliver(self, source: int, target: int, frame: bytes, *, is_forged: bool = False) -> None:
        self.frames_delivered += 1
        loop = self.loop
        loop.note(NOTE.pack(loop.now, source, target, len(frame)) + frame)
        host = self._twins.route(source, target, frame) if self._twins.of else self.hosts[target]
        if self._lan is not None and not is_forged:
            if self._resets.in_force and self._resets_connection(source, target, frame, host):
                return
            if greeting := self._lan.greeting_in(frame):
                self._middlebox.protocols.note(source, greeting)
            if self._middlebox.policies and self._is_intercepted(self._lan, source, target, frame):
                return
        if self.recorder is not None:
            self.recorder.arrived(loop.now, source, target, frame, host)
        if host is not None:
            if host.node is not None:
                host.received_bytes += len(frame)
            host.deliver(self._ids[source], frame)
        if target in self._strangers.at:
            self._strangers.deliver(target, self._ids[source], frame)
        if self._wiretap is not None:
            is_received = host is not None and host.node is not None and not host.paused
            self._wiretap.arrived(source, target, frame, is_received=is_received)

    def _is_intercepted(self, lan: ReadableLan, source: int, target: int, frame: bytes) -> bool:
        """Show a frame to the middlebox, and deliver what that puts in its place."""
        arriving = lan.segment_of(source, target, frame)
        forged = None if arriving is None else self._middlebox.intercept(arriving)
        if forged is None:
            return False
        now = self.loop.now
        if self.recorder is not None:
            self.recorder.arrived(now, source, target, frame, None)
        for segment in forged:
            forged_frame = lan.frame_of(segment)
            if self.recorder is not None:
                self.recorder.sent(now, *segment.flow.link, forged_frame, [(now, forged_frame)])
            self._deliver(*segment.flow.link, forged_frame, is_forged=True)
        return True

    def _resets_connection(self, source: int, target: int, segment: bytes, host: Host | None) -> bool:
        """Return whether a fault hits the segment.  Its receiver then gets a reset now, and its sender over the link.

        A segment is hit when it arrives, so a fault also meets a reply that is under way.  A node that is down, or that
        does not know the connection, refuses the segment by itself.
        """
        if self._lan is None or host is None or host.node is None or not host.expects(self._ids[source], segment):
            return False
        now = self.loop.now
        resets = self._lan.resets_in_place_of(now, (source, target), segment)
        if resets is None:
            return False
        for_receiver, for_sender = resets
        arrivals = self.network.send(now, target, source, for_sender)
        if self.recorder is not None:
            self.recorder.arrived(now, source, target, segment, None)
            self.recorder.sent(now, source, target, for_receiver, [(now, for_receiver)])
            self.recorder.sent(now, target, source, for_sender, arrivals)
        self._deliver(source, target, for_receiver)
        for at, arriving in arrivals:
            self.loop.at(at, self._deliver, target, source, arriving)
        return True

    def _in_flight(self) -> Iterator[tuple[int, int, bytes]]:
        """Yield the source, the target and the bytes of each frame that is under way."""
        return (arguments for _, _, call, arguments in self.loop.heap if call == self._deliver)

    def _drop_in_flight(self, links: Collection[Edge]) -> int:
        """Lose the frames that are under way on these links.  Return how many there were."""
        cut = set(links)
        lost = [sent for sent in self._in_flight() if sent[:2] in cut]
        if lost:
            self.loop.cancel(self._deliver, lambda source, target, frame: (source, target) in cut)
        if self.recorder is not None:
            for source, target, frame in lost:
                self.recorder.arrived(self.loop.now, source, target, frame, None)
        return len(lost)

    def _deliver_old(self, old: OldMessages) -> int:
        """Let earlier messages arrive now.  Return how many there are."""
        if self._wiretap is None:  # a script has injected the fault, so nothing was kept
            return 0
        now, delivered = self.loop.now, 0
        for sent in old.messages:
            link = (sent.source, sent.target)
            in_flight = [] if old.copies else [one[2] for one in self._in_flight() if one[:2] == link]
            frame = self._wiretap.take(sent, copies=old.copies, in_flight=in_flight)
            if frame is None:
                continue
            if self.recorder is not None:
                self.recorder.sent_again(now, *link, frame)
            self.loop.at(now, self._deliver, *link, frame)
            delivered += 1
        return delivered

    def begin_load(self) -> None:
        """Steps and messages are numbered from here on."""
        self.steps.count_anew()
        self.faults.times.begin_load()
        self._liars.begin_load()
        if self._wiretap is not None:
            self._wiretap.forget()

    def _keeps_all_in_memory(self) -> bool:
        """Return whether the plan kills nodes that claim durability, and no node has written to its data directory."""
        has_kills = any(isinstance(planned.fault, Kill) for planned in self._plan.faults)
        if not has_kills or self._plan.spares_disks:
            return False
        return all(host.disk.directory() is not None and not host.disk.written() for host in self.hosts)

    def hear(self, done: Callable[[], None]) -> None:
        """Record the traffic of each node, and the work of each node that counts it.  Then call `done`.

        All other events were recorded when they happened.
        """
        in_memory = self._keeps_all_in_memory()
        for host in self.hosts:
            host.tell_work()
            traffic: dict[str, Any] = {"bytes": self._traffic[host.number]}
            if len(self._plan.roles) > 1:
                traffic["to"] = self.network.reached_from(host.number)
            host.tell("traffic", traffic)
            needs_disk = not self._plan.spares_disks and host.number in self.faults.lost_power
            if in_memory or (needs_disk and not host.disk.written()):
                host.tell(UNUSED, {})
            if files := files_with_data(host.written_outside()):
                host.tell(OUTSIDE, {**files, "needs_disk": needs_disk})
        for node, data in self._middlebox.protocols.listed():
            self._tell(node, USES, data)
        triggers = [fault.start for fault in self._plan.faults if isinstance(fault.start, Trigger)]
        awaited_writers = sorted({trigger.node for trigger in triggers if trigger.after == "persist"})
        for node in awaited_writers:
            if why := self.hosts[node].disk.uncontrolled():
                why = f"the simulator does not see each write to the disk: {why}; this needs {local_backend()}"
                self.hosts[node].tell(UNSEEN, {"why": why})
        if self.faults.has_hit_disks or awaited_writers:
            for node in idle_disks({host.number: host.disk.written() for host in self.hosts}):
                self.hosts[node].tell(IDLE, {})
        if self.invariants is not None and not self.ended:
            self.invariants.report()
        if isinstance(self._mesh, ReferenceMesh):
            self._mesh.finish_audit()
        done()

    def inject(self, planned: PlannedFault, done: FaultDone) -> None:
        """Start a fault.  Nodes that leave with notice first get one gossip interval for their last messages."""
        fault = planned.fault
        if isinstance(fault, Restart):
            proof: Proof = {"stopped": len(fault.nodes)}
            self.faults.terminate(planned.id, fault, partial(self._inject, planned, done, proof))
            return
        leaving = fault.nodes if isinstance(fault, Leave) and fault.notice else ()
        if notices := sum(self.hosts[node].give_notice() for node in leaving):
            at = self.loop.now + self._plan.cluster.gossip_interval_ns
            self.loop.at(at, self._shut_down, leaving, partial(self._inject, planned, done, {"notices": notices}))
        else:
            self._inject(planned, done, {})

    def _shut_down(self, nodes: tuple[int, ...], done: Callable[[], None]) -> None:
        running = set(nodes)

        def has_ended(node: int) -> None:
            running.remove(node)
            if not running:
                done()

        for node in sorted(running):
            self.hosts[node].shut_down(partial(has_ended, node))

    def _inject(self, planned: PlannedFault, done: FaultDone, proof: Proof) -> None:
        done(proof | self.faults.inject(planned), None)

    def lift(self, planned: PlannedFault, done: FaultDone) -> None:
        done(self.faults.lift(planned), None)

    def _settle(self, links: Collection[Edge]) -> None:
        """Deliver frames sooner on links from which a fault was lifted, if this fault had delayed them."""
        by = {link: (link, self.network.link(*link).settle(self.loop.now)) for link in self.network.used(links)}
        self.loop.hasten(self._deliver, lambda source, target, frame: by.get((source, target)))

    def drift(self) -> None:
        """Return None, because nothing is late in virtual time."""
