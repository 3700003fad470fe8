"""Carries out the fault `scenes`: many short faults in a row, with a health check after each.

A bug in a mature server usually needs a state, an event, and a fault soon after that event.  Faults at random times
seldom have all three.  A *scene* brings them about, for example: "node 2 is down; 40 writes; node 2 starts again; 3 ms
later the leader is paused".  The plan has a script of scenes, which `faults.kinds.scene_script` draws part by part.
The nemesis creates a `SceneRunner`, which plays that script in the simulator.

    play.py           plays one scene, from its initial state to the end of its fault
    targets.py        guesses the leader, and turns a scene's relative nodes into node numbers
    scene_faults.py   builds the ordinary faults of a scene
    requests.py       sends reads and writes of the subject's own types
    health_check.py   checks between two scenes that the nodes serve and agree
    fault_clock.py    gives each action its own nanosecond, and waits for a time or for a node's step

Each scene begins with an acknowledged write, and ends with a read on each node.  No write comes between the end of its
fault and these reads, because a write can hide a loss.  For the same reason, scenes send their own load in place of
planned writes.

If the nodes do not serve again, or stay different, the load ends at once.  A restart in a later scene could otherwise
fix them, and the checkers would find a healthy cluster at the end of the run.

`harness.fit.faults.scenes` says which faults the scenes may use.  To shrink a failure, `harness.shrink.smaller_script`
deletes scenes, and `harness.shrink.frozen` replaces the rest by the ordinary faults and operations that they started.
"""

from __future__ import annotations

from faults.fault import Proof
from faults.kinds.scenes import Scenes
from harness.run.reactive.actor import ReactiveNemesis, RunParts
from harness.run.reactive.scenes.fault_clock import FaultClock
from harness.run.reactive.scenes.health_check import HealthCheck
from harness.run.reactive.scenes.play import ScenePlayer
from harness.run.reactive.scenes.requests import Requests
from harness.run.reactive.scenes.targets import TargetPicker
from harness.run.tasks import spawn


class SceneRunner:
    """The actor of the fault `scenes`: plays the script's scenes one after the other."""

    def __init__(self, scenes: Scenes, nemesis: ReactiveNemesis, run: RunParts) -> None:
        self._script = scenes.script
        self._clock = FaultClock(scenes, nemesis, run)
        self._targets = TargetPicker(self._clock)
        self._requests = Requests(self._clock)
        self._health = HealthCheck(self._clock, self._requests)
        self._played = 0

    async def start(self, nemesis: ReactiveNemesis) -> Proof:
        self._clock.start_listening()
        spawn(self._run())
        return {}

    async def stop(self, nemesis: ReactiveNemesis) -> Proof:
        self._clock.is_stopped = True
        return {"scenes": self._played}

    async def _run(self) -> None:
        if reason := await self._play_script():
            await self._clock.end_load(reason)

    async def _play_script(self) -> str:
        """Play all scenes.  Return why the load must end now, or "" if it goes on."""
        await self._health.find_serving_nodes()
        for number, scene in enumerate(self._script):
            if not await self._health.accepts_write():
                return "no node takes a write"
            await ScenePlayer(scene, number, self._clock, self._targets, self._requests).play()
            self._played += 1
            if problem := await self._health.read_each_node():
                return problem
        return "" if self._clock.plan_has_other_work else "all scenes are played"
