"""Carries out faults on simulated hosts and links, and ends them.

Faults may overlap.  A host stays paused or dead while any fault holds it so.  Its wall clock is off by the sum of the
skews in force.  So the end of one fault never undoes another.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from functools import partial
from typing import Any, NamedTuple

from checkers.evidence.excuses import EXCUSED
from checkers.evidence.stops import STOPPED
from faults.byzantine import Liar
from faults.client_toxics import ClientToxics
from faults.fault import Proof
from faults.kinds.byzantine import Byzantine
from faults.kinds.client_toxic import ClientToxic
from faults.kinds.cut import Cut
from faults.kinds.dead_connection import DeadConnection
from faults.kinds.disconnect import Disconnect
from faults.kinds.disk import Disk
from faults.kinds.dns import Dns
from faults.kinds.http_error import HttpError
from faults.kinds.in_middlebox import MiddleboxFault
from faults.kinds.join import Join
from faults.kinds.kill import DAMAGES, POWER_LOSSES, Kill
from faults.kinds.kind import BaseFault
from faults.kinds.lag import Lag
from faults.kinds.leave import Leave
from faults.kinds.liar import Liar as SigningLiar
from faults.kinds.lie import Lie
from faults.kinds.link import Link
from faults.kinds.lost_reply import LostReply
from faults.kinds.member import Member
from faults.kinds.new_address import NewAddress
from faults.kinds.old_messages import OldMessages
from faults.kinds.pause import Pause
from faults.kinds.pause_holder import IN_NODE, PauseHolder
from faults.kinds.reset import Reset
from faults.kinds.restart import Restart
from faults.kinds.restore import Restore
from faults.kinds.skew import Skew
from faults.kinds.slow_disk import SlowDisk
from faults.kinds.small_frames import SmallFrames
from faults.kinds.stranger import Stranger
from faults.kinds.twins import Twins
from faults.kinds.upgrade import Upgrade, Version
from faults.planned import PlannedFault
from faults.resets import Resets
from harness.backends.damage import proof_of
from harness.backends.simulator.host import Host
from harness.backends.simulator.lags import LagWatch
from harness.backends.simulator.liars import SimulatedLiars
from harness.backends.simulator.lifecycle import Lifecycle
from harness.backends.simulator.loop import Loop
from harness.backends.simulator.name_faults import NameFaults
from harness.backends.simulator.network import Edge, SimulatedNetwork
from harness.backends.simulator.strangers import Strangers
from harness.backends.simulator.twins import SimulatedTwins
from harness.backends.skew_stops import RESTART_NS, SkewStops
from harness.backends.support import DAMAGE
from harness.backends.undone import UNDONE
from harness.plan.plan import Plan

STROBE_FLIPS_MAX = 100_000


class SimulatedFaults(NameFaults):
    """Starts and ends faults on one simulated cluster."""

    def __init__(
        self,
        hosts: list[Host],
        network: SimulatedNetwork,
        loop: Loop,
        *,
        settle: Callable[[Collection[Edge]], None],
        drop_in_flight: Callable[[Collection[Edge]], int],
        deliver_old: Callable[[OldMessages], int],
        strangers: Strangers,
        twins: SimulatedTwins,
        liars: SimulatedLiars,
        versions: list[Version],
        plan: Plan,
    ) -> None:
        super().__init__(hosts, loop, strangers, versions, plan)
        self._network = network
        self._settle = settle
        self._drop_in_flight = drop_in_flight
        self._deliver_old = deliver_old
        self._twins = twins
        self._liars = liars
        self._counted: dict[str, dict[int, int]] = {}  # fault -> node -> what was counted when it began
        self._remarks: dict[str, Proof] = {}
        self._flips: dict[str, int] = {}
        self._unskewed: dict[str, tuple[Skew, set[int]]] = {}  # fault -> its nodes that have not yet run under it
        self._skew_stops = SkewStops(plan)
        self._stopped: set[int] = set()  # the nodes that have stopped under a skew, and wait for their restart
        self._lags: dict[str, LagWatch] = {}
        self._injected_at = -1
        self.lost_power: set[int] = set()
        self.resets = Resets()
        self.client_toxics = ClientToxics(plan.seed)

    def inject(self, planned: PlannedFault) -> Proof:
        """Start a fault.  Its start is part of the trace hash."""
        self._loop.note(b"inject " + planned.id.encode())
        if self._injected_at < self._loop.now:
            self._observe_clocks()
        self._injected_at = self._loop.now
        self.times.has_begun(planned)
        return HANDLERS[type(planned.fault)].inject(self, planned.id, planned.fault) or {}

    def lift(self, planned: PlannedFault) -> Proof:
        """End a fault, and return its observed effects."""
        self._loop.note(b"lift " + planned.id.encode())
        self.times.has_ended(planned)
        self._observe_clocks()
        return HANDLERS[type(planned.fault)].lift(self, planned.id, planned.fault)

    def inject_links(self, fault: str, links: Cut | Link) -> None:
        self._network.apply(fault, links)

    def cut(self, fault: str, cut: Cut) -> Proof:
        self.inject_links(fault, cut)
        lost = self._drop_in_flight(cut.links) if cut.in_flight else 0
        return {"bites": lost, "dropped": lost} if lost else {}

    def deliver_old(self, fault: str, old: OldMessages) -> None:
        self._remarks[fault] = {"bites": self._deliver_old(old)}

    def count_old(self, fault: str, old: OldMessages) -> Proof:
        return self._remarks.pop(fault)

    def lift_links(self, fault: str, links: Cut | Link) -> Proof:
        counts = self._network.lift(fault, links)
        return {"bites": sum(counts.values()), **counts}

    def lift_slow_links(self, fault: str, link: Link) -> Proof:
        evidence = self.lift_links(fault, link)
        self._settle(link.links)
        return evidence

    def begin_resets(self, fault: str, resets: Reset | LostReply) -> None:
        self.resets.apply(fault, resets)

    def end_resets(self, fault: str, resets: Reset | LostReply) -> Proof:
        return self.resets.lift(fault)

    def begin_in_middlebox(self, name: str, fault: MiddleboxFault) -> None:
        self._network.middlebox.install(fault.policy()).apply(name, fault)

    def end_in_middlebox(self, name: str, fault: MiddleboxFault) -> Proof:
        return self._network.middlebox.install(fault.policy()).lift(name)

    def begin_client_toxic(self, fault: str, toxic: ClientToxic) -> None:
        self.client_toxics.apply(fault, toxic)

    def end_client_toxic(self, fault: str, toxic: ClientToxic) -> Proof:
        return self.client_toxics.lift(fault)

    def count_frames(self, fault: str, small: SmallFrames) -> Proof:
        return {"bites": self._network.measured, "dropped": self._network.too_large, "largest": self._network.largest}

    def disconnect(self, fault: str, disconnect: Disconnect) -> None:
        self._network.apply(fault, self._all_links_of(disconnect.nodes))

    def reconnect(self, fault: str, disconnect: Disconnect) -> Proof:
        return self.lift_links(fault, self._all_links_of(disconnect.nodes))

    def _all_links_of(self, nodes: tuple[int, ...]) -> Cut:
        """Return a cut of all links of these nodes, which is the same as to take their network away."""
        count = len(self._hosts)
        links = [(a, b) for a in range(count) for b in range(count) if a != b and (a in nodes or b in nodes)]
        return Cut(links=tuple(links))

    def pause(self, fault: str, pause: Pause) -> None:
        if pause.one_thread:
            self._stop_threads(fault, pause)
            return
        self._counted[fault] = {node: self._hosts[node].deferred for node in pause.nodes}
        for node in pause.nodes:
            self._holders.setdefault(node, set()).add(fault)
            self._hosts[node].pause()
            self._skew_stops.pause(node, self._loop.now)

    def resume(self, fault: str, pause: Pause) -> Proof:
        if pause.one_thread:
            return self._release_threads(fault, pause)
        before = self._counted.pop(fault)
        deferred = sum(self._hosts[node].deferred - count for node, count in before.items())
        late_restarts = sum(self._hosts[node].killed and self._holders[node] == {fault} for node in pause.nodes)
        for node in pause.nodes:
            if self._holders[node] == {fault} and not self._hosts[node].is_stopping_a_thread():
                self._skew_stops.resume(node, self._loop.now)
        self._release(fault, pause.nodes)
        return {"bites": deferred + late_restarts, "deferred": deferred}

    def _stop_threads(self, fault: str, pause: Pause) -> None:
        """This fault holds no node, so it delays neither a restart nor the end of a pause."""
        for node in pause.nodes:
            self._hosts[node].stop_thread(fault, pause.one_thread)
            self._skew_stops.pause(node, self._loop.now)  # the thread may be the one that watches the clock

    def _release_threads(self, fault: str, pause: Pause) -> Proof:
        stopped = 0
        for node in pause.nodes:
            host = self._hosts[node]
            if not host.paused:
                self._skew_stops.resume(node, self._loop.now)
            stopped += host.release_thread(fault)
            if host.is_stopping_a_thread():
                self._skew_stops.pause(node, self._loop.now)
        return {"bites": stopped, "threads": stopped}

    def pause_holder(self, fault: str, pause: PauseHolder) -> Proof:
        """The run's clients already send nothing."""
        return IN_NODE if self._hosts[pause.node].has_clients else {}

    def kill(self, fault: str, kill: Kill) -> None:
        alive = [node for node in kill.nodes if self._hosts[node].is_alive or node in self._stopped]
        self.has_hit_disks |= kill.disk in (*POWER_LOSSES, *DAMAGES)
        spared = kill.disk in POWER_LOSSES and self._plan.spares_disks
        if kill.disk in POWER_LOSSES and not spared:
            self.lost_power.update(kill.nodes)
            self._remarks[fault] = self._limits_of_power_loss(kill.nodes)
        fate = "keep" if kill.disk in DAMAGES else kill.disk
        lost = {node: self._hosts[node].kill(fate, spares_disk=spared) for node in kill.nodes}
        if kill.disk in DAMAGES:
            changes = {node: self._damage(fault, kill.disk, node) for node in kill.nodes if self._hosts[node].killed}
            self._remarks[fault] = proof_of(changes)
            alive = [node for node in changes if changes[node]]
        self._counted[fault] = {node: lost[node].changes for node in alive}
        for node in kill.nodes:
            if undone := lost[node].undone:
                self._hosts[node].tell(UNDONE, undone.event(fault))
            self._holders.setdefault(node, set()).add(fault)

    def _damage(self, fault: str, how: str, node: int) -> str:
        host = self._hosts[node]
        if change := host.disk.damage(how, self._plan, fault, node):
            host.lost_disk = True
            host.tell(EXCUSED, {"fault": fault, "why": change})
        return change

    def restart(self, fault: str, kill: Kill) -> Proof:
        killed = self._counted.pop(fault)
        self._release(fault, kill.nodes)
        names = ",".join(map(str, kill.nodes))
        bit = {"bites": len(killed), "bit": len(killed), "of": len(kill.nodes), **self._remarks.pop(fault, {})}
        return {**bit, "disk": kill.disk, "nodes": names, "records_lost": sum(killed.values())}

    def watch_lag(self, fault: str, lag: Lag) -> None:
        self._lags[fault] = LagWatch(lag, self._hosts)

    def end_lag(self, fault: str, lag: Lag) -> Proof:
        return self._lags.pop(fault).proof()

    def start_twins(self, fault: str, twins: Twins) -> None:
        self.stop(fault, twins)
        self._twins.start(fault, twins)
        self._release(fault, twins.nodes)

    def stop_twins(self, fault: str, twins: Twins) -> Proof:
        self.stop(fault, twins)
        proof = self._twins.stop(fault, twins)
        self._release(fault, twins.nodes)
        return proof

    def begin_lies(self, fault: str, lies: Lie | SigningLiar) -> None:
        self._liars.begin(fault, lies)

    def end_lies(self, fault: str, lies: Lie | SigningLiar) -> Proof:
        return self._liars.end(fault, lies)

    def lie(self, fault: str, lies: Byzantine) -> None:
        for liar in filter(None, map(self._liar, lies.nodes)):
            liar.lie(fault, lies.strategy)

    def stop_lying(self, fault: str, lies: Byzantine) -> Proof:
        liars = {node: self._liar(node) for node in lies.nodes}
        counts = {node: liar.stop(fault) if liar is not None else 0 for node, liar in liars.items()}
        return {"bites": sum(counts.values()), **{f"node{node}": count for node, count in counts.items()}}

    def _liar(self, node: int) -> Liar | None:
        """Return the Byzantine node; None if it has crashed.  Faults never kill a Byzantine node."""
        liar = self._hosts[node].node
        assert liar is None or isinstance(liar, Liar)
        return liar

    def skew(self, fault: str, skew: Skew) -> None:
        self._flips[fault] = 0
        self._unskewed[fault] = (skew, set(skew.nodes))
        self._skew_stops.begin(fault)
        for host in self._hosts:
            host.stops_under_skew = partial(self._stops_under_skew, host)
        self._turn(fault, skew)

    def _stops_under_skew(self, host: Host, why: str) -> bool:
        if not self._skew_stops.may_stop(self._loop.now):
            return False
        host.kill("keep")
        host.tell(STOPPED, {"error": why})
        self._stopped.add(host.number)
        self._loop.at(self._loop.now + RESTART_NS, self._restart_stopped, host.number)
        return True

    def _restart_stopped(self, node: int) -> None:
        self._stopped.discard(node)
        for fault, step in self._skew_stops.take_steps(self._loop.now).items():
            for skewed in step.nodes:
                self._hosts[skewed].set_wall_offset(fault, 0)
        self._restart(node)

    def _observe_clocks(self) -> None:
        """Note the nodes that run with a wrong clock.  A step stays, so it also counts for a dead or paused node."""
        for skew, nodes in self._unskewed.values():
            nodes -= {
                node
                for node in nodes
                if (skew.mode == "step" or not self._holders.get(node))
                and (skew.mode == "strobe" or self._hosts[node].wall_offset_ns)
            }

    def _turn(self, fault: str, skew: Skew) -> None:
        """Set the offset of the nodes' wall clocks.  In the mode "strobe", switch it off or on after each period."""
        flips = self._flips.get(fault)
        if flips is None:
            return  # the fault was lifted meanwhile
        offset = int(skew.offset_ms * 1e6) if flips % 2 == 0 else 0
        for node in skew.nodes:
            self._hosts[node].set_wall_offset(fault, offset)
        if skew.mode == "strobe" and flips < STROBE_FLIPS_MAX:
            self._flips[fault] = flips + 1
            self._loop.at(self._loop.now + int(skew.period_ms * 1e6), self._turn, fault, skew)

    def unskew(self, fault: str, skew: Skew) -> Proof:
        flips = self._flips.pop(fault)
        self._skew_stops.end(fault, skew, self._loop.now)
        seen = len(skew.nodes) - len(self._unskewed.pop(fault)[1])
        if skew.mode != "step":
            for node in skew.nodes:
                self._hosts[node].set_wall_offset(fault, 0)
        return {"bites": flips if seen and skew.mode == "strobe" else seen, "flips": flips}


class Handler(NamedTuple):
    """The functions that start and end one kind of fault.

    Each gets the SimulatedFaults, the fault's id, and the fault.
    """

    inject: Callable[[SimulatedFaults, str, Any], Proof | None]
    lift: Callable[[SimulatedFaults, str, Any], Proof]


HANDLERS: dict[type[BaseFault], Handler] = {
    Cut: Handler(SimulatedFaults.cut, SimulatedFaults.lift_links),
    OldMessages: Handler(SimulatedFaults.deliver_old, SimulatedFaults.count_old),
    Link: Handler(SimulatedFaults.inject_links, SimulatedFaults.lift_slow_links),
    Reset: Handler(SimulatedFaults.begin_resets, SimulatedFaults.end_resets),
    LostReply: Handler(SimulatedFaults.begin_resets, SimulatedFaults.end_resets),
    DeadConnection: Handler(SimulatedFaults.begin_in_middlebox, SimulatedFaults.end_in_middlebox),
    HttpError: Handler(SimulatedFaults.begin_in_middlebox, SimulatedFaults.end_in_middlebox),
    ClientToxic: Handler(SimulatedFaults.begin_client_toxic, SimulatedFaults.end_client_toxic),
    Dns: Handler(NameFaults.break_look_ups, NameFaults.repair_look_ups),
    NewAddress: Handler(NameFaults.stop_movable, NameFaults.move),
    Disconnect: Handler(SimulatedFaults.disconnect, SimulatedFaults.reconnect),
    Pause: Handler(SimulatedFaults.pause, SimulatedFaults.resume),
    PauseHolder: Handler(SimulatedFaults.pause_holder, lambda *_: {"bites": 1}),
    Kill: Handler(SimulatedFaults.kill, SimulatedFaults.restart),
    Skew: Handler(SimulatedFaults.skew, SimulatedFaults.unskew),
    Byzantine: Handler(SimulatedFaults.lie, SimulatedFaults.stop_lying),
    SigningLiar: Handler(SimulatedFaults.begin_lies, SimulatedFaults.end_lies),
    Lie: Handler(SimulatedFaults.begin_lies, SimulatedFaults.end_lies),
    Twins: Handler(SimulatedFaults.start_twins, SimulatedFaults.stop_twins),
    Join: Handler(Lifecycle.stop, Lifecycle.join),
    Leave: Handler(Lifecycle.stop, Lifecycle.stay_away),
    Lag: Handler(SimulatedFaults.watch_lag, SimulatedFaults.end_lag),
    Member: Handler(Lifecycle.stop_member, Lifecycle.start_member),
    Restart: Handler(Lifecycle.stop, Lifecycle.start_again),
    Restore: Handler(Lifecycle.back_up, Lifecycle.restore),
    Upgrade: Handler(Lifecycle.stop, Lifecycle.upgrade),
    Disk: Handler(Lifecycle.break_disks, Lifecycle.repair_disks),
    SlowDisk: Handler(Lifecycle.slow_disks, Lifecycle.hasten_disks),
    Stranger: Handler(Lifecycle.start_strangers, Lifecycle.stop_strangers),
    SmallFrames: Handler(lambda *_: None, SimulatedFaults.count_frames),  # the links have the limit from the start
}
OF_PROCESSES = ("restart", "pause-thread", *DAMAGE)
"""These need a process or files, which only some simulated subjects have."""
_HANDLED = {name for fault in HANDLERS for name in fault.capabilities()}
CAPABILITIES = ("trigger", "crash-points", "ambush", "scenes", *sorted(_HANDLED - {"corrupt", *OF_PROCESSES}))
"""The capabilities of the simulator.

`corrupt` is missing, because simulated links deliver only authenticated frames.
"""
