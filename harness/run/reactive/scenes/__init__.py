"""Plays scenes: short faults, one after the other, each with a check behind it.

A bug of a mature server needs a state, an event, and a fault soon after that event.  Faults by the clock seldom have
all three.  A scene brings them about, and `faults.kinds.scene_script` draws each part on its own.

    play.py          plays one scene, from the state before to the end of its fault
    targets.py       says who leads, and which nodes a scene means
    scene_faults.py  makes the ordinary faults of a scene
    requests.py      sends reads and writes of the subject's own types
    service.py       the check between two scenes
    fault_clock.py   gives each act its own moment, and waits for a time or for a node's step

Each scene begins with an acknowledged write, and ends with a read on each node.  No write comes between its fault's end
and these reads, because a write can hide a loss.  If the nodes do not serve again, or stay different, the load ends at
once.  A later restart could otherwise mend them, and the checkers would find a healthy cluster after the heal.

Scenes send their own load, because a planned write could come between a fault and the reads that show its harm.
`harness.fit.faults.scenes` says which faults they may use, and `harness.shrink.smaller_script` deletes scenes.

Each act is an ordinary fault or operation.  So `harness.shrink.frozen` can replace the scenes by fixed steps.
"""

from __future__ import annotations

from faults.fault import Proof
from faults.kinds.scenes import Scenes
from harness.run.reactive.actor import ReactiveNemesis, RunParts
from harness.run.reactive.scenes.fault_clock import FaultClock
from harness.run.reactive.scenes.play import Play
from harness.run.reactive.scenes.requests import Requests
from harness.run.reactive.scenes.service import Service
from harness.run.reactive.scenes.targets import TargetPicker
from harness.run.tasks import spawn


class SceneRunner:
    def __init__(self, scenes: Scenes, nemesis: ReactiveNemesis, run: RunParts) -> None:
        self._script = scenes.script
        self._clock = FaultClock(scenes, nemesis, run)
        self._targets = TargetPicker(self._clock)
        self._requests = Requests(self._clock)
        self._service = Service(self._clock, self._requests)
        self._played = 0

    async def start(self, nemesis: ReactiveNemesis) -> Proof:
        self._clock.begin()
        spawn(self._run())
        return {}

    async def stop(self, nemesis: ReactiveNemesis) -> Proof:
        self._clock.is_over = True
        return {"scenes": self._played}

    async def _run(self) -> None:
        if reason := await self._play_all():
            await self._clock.end_load(reason)

    async def _play_all(self) -> str:
        """Return why the load must end now, or "" if it goes on."""
        clock, service = self._clock, self._service
        await service.get_to_know()
        for number, scene in enumerate(self._script):
            if not await service.takes_a_write():
                return "no node takes a write"
            await Play(scene, number, clock, self._targets, self._requests).play()
            self._played += 1
            if problem := await service.read_each_node():
                return problem
        return "" if clock.has_other_steps else "all scenes are played"
