"""Runs the fault `crash-points`: decides when nodes crash, which ones, and for how long.

The nemesis calls `start` and `stop` of `Crasher`.  In between, the simulator reports each call of a node on a file.
The moment just before or after such a call is a *point*.  `points.PointPicker` chooses some points as *targets*, and a
node that reaches a target is killed there.

Crashes come in *bursts*.  Each burst waits until the cluster serves, adds a target, and ends after some time without a
crash.  If no node reaches a target by itself, the crasher *provokes* that by crashing a node elsewhere, because rare
points mostly come in a recovery or an election.

Times are in *rounds*.  One round is about the subject's election timeout.
"""

from __future__ import annotations

from checkers.history import Complete, Invoke
from faults.fault import Proof
from faults.kinds.crash_points import CrashPoints
from faults.kinds.kill import POWER_LOSSES, KillSpec
from faults.moments import moment_of
from harness.backends.steps import Step
from harness.run.reactive.actor import ReactiveNemesis, RunParts
from harness.run.reactive.crash_points.points import Point, PointPicker, is_on_data_file
from harness.run.tasks import sleep, spawn

BURST_CRASHES_PER_NODE = 2
"""A burst has at most this many crashes at targets, times the number of nodes."""
ALL_NODES_CHANCE = 0.25
"""The chance that all nodes crash together, so that none can restore another's data from its memory."""
DOWNTIME_MIN_ROUNDS = 0.02
"""The downtime after half of the crashes.  After the others, it is drawn between this and one round."""
RECOVERY_ROUNDS = 0.2
"""The time after a restart in which a node's calls belong to its recovery."""
BURST_END_ROUNDS = 1.5
"""A burst ends after this time without a crash.  It must be long enough for an election."""
SERVICE_TIMEOUT_ROUNDS = 6
"""The next burst begins after this time even if the cluster has not served."""
POLL_INTERVAL_ROUNDS = 0.25
PROVOKED_CRASH_CHANCE = 0.3
"""The chance that a provoked crash comes at a given call.  It is below 1, so that any frequent point can be hit."""
NO_FILES = "no crash points: the nodes have not created, truncated, synced, renamed or removed a file in node.data"
NO_HIT = "no crash came at a crash point: the nodes came to one too seldom, for example only while they start"


class Crasher:
    """The actor of one `crash-points` fault."""

    def __init__(self, fault: CrashPoints, nemesis: ReactiveNemesis, run: RunParts) -> None:
        self._fault = fault
        self._nemesis = nemesis
        self._backend = run.backend
        self._events = run.recorder.history.events
        self._random = nemesis.random
        self._nodes = fault.nodes
        self._picker = PointPicker(self._random, fault.nodes, loses_power=fault.disk in POWER_LOSSES)
        self._restarts_at: dict[int, int] = {}  # the time of each node's latest or coming restart
        self._provoked_node: int | None = None  # it crashes at one of its next calls
        self._crashes_left_in_burst = 0
        self._crash_count = 0
        self._points_hit: list[Point] = []
        self._is_stopped = False

    async def start(self, nemesis: ReactiveNemesis) -> Proof:
        nemesis.listen(self._fault.listens_to, self._on_file_call)
        spawn(self._run_bursts())
        return {}

    async def stop(self, nemesis: ReactiveNemesis) -> Proof:
        """Stop crashing nodes.  Return the number of crashes at points, under the stored key "bites"."""
        self._is_stopped = True
        if not self._picker.visits:
            return {"bites": 0, "skipped": NO_FILES}
        hits = self._points_hit
        if not hits:
            return {"bites": 0, "skipped": NO_HIT}
        return {"bites": len(hits), "points": len(self._picker.visits), "points_hit": len(set(hits))}

    async def _run_bursts(self) -> None:
        await self._wait_until_served()
        await self._sleep(self._random.uniform(POLL_INTERVAL_ROUNDS, 1))
        if not self._is_stopped:  # a restart of all nodes reveals the points of a recovery and of an election
            self._crash(self._nodes, None)
            self._picker.has_restarted_all = True
        await self._sleep(BURST_END_ROUNDS)
        while not self._is_stopped:
            await self._wait_until_served()
            self._picker.knows_common_points = True
            self._crashes_left_in_burst = BURST_CRASHES_PER_NODE * len(self._nodes)
            self._picker.add_target()
            if not await self._has_crash_within(self._random.uniform(POLL_INTERVAL_ROUNDS, 1)):
                await self._provoke()
            while await self._has_crash_within(BURST_END_ROUNDS):
                pass

    async def _wait_until_served(self) -> None:
        """Wait until a client's operation has begun and succeeded, or until the timeout."""
        first_unread = len(self._events)
        begun: set[int] = set()
        for _ in range(int(SERVICE_TIMEOUT_ROUNDS / POLL_INTERVAL_ROUNDS)):
            await self._sleep(POLL_INTERVAL_ROUNDS)
            for event in self._events[first_unread:]:
                if isinstance(event, Invoke) and event.by_client:
                    begun.add(event.op)
                elif isinstance(event, Complete) and event.outcome == "ok" and event.op in begun:
                    return
            first_unread = len(self._events)

    async def _provoke(self) -> None:
        """Crash a node at one of its next calls on a file, or after a short wait if that does not happen."""
        node = self._provoked_node = self._picker.node_to_provoke()
        if not await self._has_crash_within(POLL_INTERVAL_ROUNDS) and not self._is_stopped:
            self._crash(self._draw_victims(node), None)

    async def _has_crash_within(self, rounds: float) -> bool:
        """Wait for the whole time, and return whether a node has crashed meanwhile."""
        crashes_before = self._crash_count
        await self._sleep(rounds)
        return self._crash_count > crashes_before

    async def _sleep(self, rounds: float) -> None:
        await sleep(self._backend, int(rounds * self._fault.round_ns))

    def _on_file_call(self, step: Step) -> None:
        """Crash the node inside this call if it has reached a target, or perhaps if it is being provoked."""
        node = step.node
        if node not in self._nodes or not is_on_data_file(step):
            return
        point = Point(step.action, step.what, step.before, self._is_in_recovery(node))
        should_crash = self._picker.visit(point, node)
        if should_crash and self._crashes_left_in_burst:
            self._picker.record_crash(point, node)
        elif node != self._provoked_node or self._random.random() >= PROVOKED_CRASH_CHANCE:
            return
        self._points_hit.append(point)
        self._crash(self._draw_victims(node), step)

    def _is_in_recovery(self, node: int) -> bool:
        restart_at = self._restarts_at.get(node)
        return restart_at is not None and self._backend.now() < restart_at + RECOVERY_ROUNDS * self._fault.round_ns

    def _draw_victims(self, node: int) -> tuple[int, ...]:
        """Return the nodes to crash: `node` alone, or sometimes all nodes that are up."""
        if self._random.random() >= ALL_NODES_CHANCE:
            return (node,)
        now = self._backend.now()
        return tuple(other for other in self._nodes if other == node or self._restarts_at.get(other, 0) < now)

    def _crash(self, nodes: tuple[int, ...], step: Step | None) -> None:
        """Kill these nodes now for a drawn time.  `step` is the call inside which that happens, if any."""
        random, now = self._random, self._backend.now()
        downtime_rounds = random.choice((DOWNTIME_MIN_ROUNDS, random.uniform(DOWNTIME_MIN_ROUNDS, 1)))
        downtime_ns = int(downtime_rounds * self._fault.round_ns)
        self._restarts_at.update(dict.fromkeys(nodes, now + downtime_ns))
        self._provoked_node = None
        self._crashes_left_in_burst = max(0, self._crashes_left_in_burst - 1)
        self._crash_count += 1

        regions = [""] * len(self._nemesis.nodes)  # `draw` takes each node's region, which does not matter here
        kill, description = KillSpec(nodes=nodes, disk=self._fault.disk).draw(regions, random)
        if step is not None:
            description = f"{description} {moment_of(step.trigger(), nodes)}"
        self._nemesis.start_child(kill, description, duration_ns=downtime_ns, step=step)
