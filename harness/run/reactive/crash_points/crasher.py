"""The actor of the fault `crash-points`: when nodes crash, which ones, and for how long.  Lengths are in rounds."""

from __future__ import annotations

from checkers.history import Complete, Invoke
from faults.fault import Proof
from faults.kinds.crash_points import CrashPoints
from faults.kinds.kill import POWER_LOSSES, KillSpec
from faults.moments import moment_of
from harness.backends.steps import Step
from harness.run.reactive.actor import ReactiveNemesis, RunParts
from harness.run.reactive.crash_points.points import Point, Points, is_site
from harness.run.tasks import sleep, spawn

BURST_A_NODE = 2
"""A burst has at most so many crashes for each node."""
ALL_NODES_CHANCE = 0.25
"""The chance that all nodes die together, so that none can repair another from its memory."""
AT_ONCE = 0.02
"""Half of the nodes start again after this time, and the others within a round."""
RECOVERY = 0.2
"""The steps in this time after a restart belong to the recovery."""
QUIET = 1.5
"""A burst ends after this time without a crash.  It must be long enough for an election."""
PATIENCE = 6
"""The next burst begins after this time even if the cluster has not served."""
LOOK_EVERY = 0.25
NEXT_STEP_CHANCE = 0.3
"""The chance at each step of a node that is to die.  So any of its frequent points can be hit."""
NO_FILES = "no crash points: the nodes have not created, truncated, synced, renamed or removed a file in node.data"
NO_HIT = "no crash came at a crash point: the nodes came to one too seldom, for example only while they start"


class Crasher:
    def __init__(self, fault: CrashPoints, nemesis: ReactiveNemesis, run: RunParts) -> None:
        self._fault = fault
        self._nemesis = nemesis
        self._backend = run.backend
        self._events = run.recorder.history.events
        self._random = nemesis.random
        self._nodes = fault.nodes
        self._points = Points(self._random, fault.nodes, loses_power=fault.disk in POWER_LOSSES)
        self._restarts_at: dict[int, int] = {}
        self._doomed: int | None = None  # it dies at one of its next steps
        self._left_in_burst = 0
        self._crashes = 0
        self._points_hit: list[Point] = []
        self._is_over = False

    async def start(self, nemesis: ReactiveNemesis) -> Proof:
        nemesis.listen(self._fault.listens_to, self._see)
        spawn(self._play())
        return {}

    async def stop(self, nemesis: ReactiveNemesis) -> Proof:
        self._is_over = True
        if not self._points.visits:
            return {"bites": 0, "skipped": NO_FILES}
        hit = self._points_hit
        if not hit:
            return {"bites": 0, "skipped": NO_HIT}
        return {"bites": len(hit), "points": len(self._points.visits), "points_hit": len(set(hit))}

    async def _play(self) -> None:
        await self._await_service()
        await self._wait(self._random.uniform(LOOK_EVERY, 1))
        if not self._is_over:  # a restart of all nodes shows the points of a recovery and of an election
            self._crash(self._nodes, None)
            self._points.has_crashed = True
        await self._wait(QUIET)
        while not self._is_over:
            await self._await_service()
            self._points.knows_usual_points = True
            self._left_in_burst = BURST_A_NODE * len(self._nodes)
            self._points.add_target()
            if not await self._has_crash_within(self._random.uniform(LOOK_EVERY, 1)):
                await self._provoke()
            while await self._has_crash_within(QUIET):
                pass

    async def _await_service(self) -> None:
        """Wait until a client's operation has begun and succeeded."""
        seen = len(self._events)
        begun: set[int] = set()
        for _ in range(int(PATIENCE / LOOK_EVERY)):
            await self._wait(LOOK_EVERY)
            for event in self._events[seen:]:
                if isinstance(event, Invoke) and event.by_client:
                    begun.add(event.op)
                elif isinstance(event, Complete) and event.outcome == "ok" and event.op in begun:
                    return
            seen = len(self._events)

    async def _provoke(self) -> None:
        """Kill a node at one of its next steps, or by the clock if it takes none."""
        node = self._doomed = self._points.node_to_provoke()
        if not await self._has_crash_within(LOOK_EVERY) and not self._is_over:
            self._crash(self._dying_with(node), None)

    async def _has_crash_within(self, rounds: float) -> bool:
        before = self._crashes
        await self._wait(rounds)
        return self._crashes > before

    async def _wait(self, rounds: float) -> None:
        await sleep(self._backend, int(rounds * self._fault.round_ns))

    def _see(self, step: Step) -> None:
        node = step.node
        if node not in self._nodes or not is_site(step):
            return
        point = Point(step.action, step.what, step.before, self._is_in_recovery(node))
        is_due = self._points.visit(point, node)
        if is_due and self._left_in_burst:
            self._points.note_crash(point, node)
        elif node != self._doomed or self._random.random() >= NEXT_STEP_CHANCE:
            return
        self._points_hit.append(point)
        self._crash(self._dying_with(node), step)

    def _is_in_recovery(self, node: int) -> bool:
        restart_at = self._restarts_at.get(node)
        return restart_at is not None and self._backend.now() < restart_at + RECOVERY * self._fault.round_ns

    def _dying_with(self, node: int) -> tuple[int, ...]:
        if self._random.random() >= ALL_NODES_CHANCE:
            return (node,)
        now = self._backend.now()
        return tuple(other for other in self._nodes if other == node or self._restarts_at.get(other, 0) < now)

    def _crash(self, nodes: tuple[int, ...], step: Step | None) -> None:
        random, now = self._random, self._backend.now()
        down_ns = int(random.choice((AT_ONCE, random.uniform(AT_ONCE, 1))) * self._fault.round_ns)
        self._restarts_at.update(dict.fromkeys(nodes, now + down_ns))
        self._doomed = None
        self._left_in_burst = max(0, self._left_in_burst - 1)
        self._crashes += 1

        regions = [""] * len(self._nemesis.nodes)
        kill, what = KillSpec(nodes=nodes, disk=self._fault.disk).draw(regions, random)
        if step is not None:
            what = f"{what} {moment_of(step.trigger(), nodes)}"
        self._nemesis.strike(kill, what, duration_ns=down_ns, step=step)
