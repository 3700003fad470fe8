"""Plays one scene.  `Play.play` has its parts in their order, and `faults.kinds.scene_script.Scene` their values."""

from __future__ import annotations

from random import Random

from checkers.words import counted, duration
from faults.kinds.operator import Operator
from faults.kinds.scene_script import ELECTIONS, RETURNS, ROW_OF, End, Scene
from faults.moments import moment_of
from faults.words import node_words
from harness.backends.steps import Step
from harness.run.reactive.actor import SCENE_KEY, Strike
from harness.run.reactive.real_load import EARLY_MAX
from harness.run.reactive.scenes import scene_faults
from harness.run.reactive.scenes.fault_clock import FaultClock
from harness.run.reactive.scenes.requests import PATIENCE, Requests
from harness.run.reactive.scenes.targets import TargetPicker
from harness.run.tasks import spawn

STEPS_PATIENCE, STEPS_PATIENCE_AFTER_RETURN = 0.25, 1.0
"""If the victims do not take the awaited steps within so many rounds, the fault comes then."""
WRITE_AHEAD, REQUEST_AHEAD = 0.2, 0.005
"""So many rounds before a fault ends, the other nodes get their write, and a victim gets the request that waits."""
WAITING_WRITES = 0.25
"""The share of those requests that are writes."""
LOAD_READS, LOAD_DELETES = 0.3, 0.1
BURST_AT_ONCE = 4
ONE_WAY = 0.3
"""The share of the partitions that cut only one direction."""
END_WORDS: dict[End, str] = {
    "inward-first": "the inward ones first",
    "outward-first": "the outward ones first",
    "any-order": "in a drawn order",
}


class Play:
    def __init__(self, scene: Scene, number: int, clock: FaultClock, targets: TargetPicker, requests: Requests) -> None:
        self._scene, self._number, self._clock, self._targets, self._requests = scene, number, clock, targets, requests
        self._random = Random(scene.seed)
        self._away: dict[int, list[Strike]] = {}
        self._dead: set[int] = set()
        self._story: list[str] = []
        self._is_ending = False

    async def play(self) -> None:
        scene = self._scene
        if scene.rate:
            spawn(self._send_load())
        returning = await self._bring_about_state()
        leader = self._targets.leader(dead=self._dead)
        node = await self._cause_event(leader, returning)
        victims = self._targets.victims(scene.victim, self._may_be_hit(), node=node, leader=leader, random=self._random)
        step = await self._delay(victims)
        in_force = await self._start_fault(victims, step)
        self._requests.turn_to_next_object()
        await self._last(victims)
        without_helper = await self._cut_off_helper(victims) if scene.helper_goes else []
        await self._end(in_force, victims)
        await self._aftermath(victims, without_helper)

    # The state before

    async def _bring_about_state(self) -> int | None:
        """Return the node that is away for the event "restart" or "heal"."""
        scene, leader = self._scene, self._targets.leader()
        returning = None
        if scene.event in RETURNS:
            returning = await self._take_away(scene.node, "kill" if scene.event == "restart" else "partition", leader)
        if scene.absence:
            await self._take_away(scene.absent, scene.absence, leader)
        await self._clock.wait(scene.wait)
        for _ in range(min(scene.writes, EARLY_MAX)):
            await self._requests.send_early(leader)
        if (scene.writes or scene.deletes) and await self._finds_writer():
            if scene.helper_goes or scene.restarts_again:  # the burst must not replace the first write that was missed
                self._requests.turn_to_next_object()
            await self._send_burst()
            if scene.deletes:
                await self._clock.within(PATIENCE, self._requests.delete(self._requests.writer, self._random))
                self._story.append("a delete")
        return returning

    async def _take_away(self, place: int, how: str, leader: int) -> int | None:
        node = self._targets.at(place, [node for node in self._clock.exposed(how) if node not in self._away], leader)
        if node is None:
            return None
        if how == "kill":
            self._dead.add(node)
            fault = scene_faults.on_nodes("kill", [node], round_ns=self._clock.round_ns, random=self._random)
        else:
            fault = scene_faults.cut(self._links_of([node], "partition"), holds=self._scene.holds)
        self._away[node] = [await self._clock.strike(*fault)]
        self._story.append(f"node {node} is {'down' if how == 'kill' else 'cut off'}")
        return node

    async def _finds_writer(self) -> bool:
        """The absent node may have been the leader, so the others get the time for an election."""
        clock, requests = self._clock, self._requests
        if not requests.objects:
            return False
        until = clock.now() + clock.ns(ELECTIONS)
        while self._away and not await requests.write_on_any(self._takers_beside([])):
            if clock.now() >= until:
                return False
            await clock.wait(PATIENCE)
        return True

    async def _send_burst(self) -> None:
        """The burst ends when none of the writes that go together has succeeded."""
        requests, acknowledged = self._requests, 0
        for sent in range(0, self._scene.writes, BURST_AT_ONCE):
            count = min(BURST_AT_ONCE, self._scene.writes - sent)
            writes = [self._clock.within(1, requests.write(requests.writer)) for _ in range(count)]
            succeeded = sum([bool(await write) for write in writes])
            if not succeeded:
                break
            acknowledged += succeeded
        if acknowledged:
            self._story.append(counted(acknowledged, "write"))

    async def _send_load(self) -> None:
        """Half of the requests go to the last writer, because only a leader may serve."""
        clock, requests, random = self._clock, self._requests, Random(self._scene.seed + 1)
        while True:
            await clock.wait(random.expovariate(self._scene.rate))
            if self._is_ending:
                return
            node = random.choice((requests.writer, random.choice(clock.plan.takers)))
            draw = random.random()
            if draw < LOAD_READS:
                spawn(requests.read(node))
            elif draw < LOAD_READS + LOAD_DELETES and self._scene.deletes:
                spawn(requests.delete(node, random))
            else:
                spawn(requests.write(node, must_be_possible=False))

    # The event and the delay

    async def _cause_event(self, leader: int, returning: int | None) -> int:
        """Return the event's node."""
        scene, clock = self._scene, self._clock
        if returning is not None:
            if scene.leader_goes:
                await self._take_away(0, "partition", self._targets.leader(dead=self._away))
            await clock.lift(self._away.pop(returning))
            self._dead.discard(returning)
            self._story.append(f"node {returning} {'starts again' if scene.event == 'restart' else 'is back'}")
            return returning
        is_action = scene.event.startswith("action")
        among = self._operated() if is_action else [node for node in clock.plan.takers if node not in self._dead]
        node = self._targets.at(scene.node, among, leader)
        if node is None:
            return leader
        if is_action:
            action = await self._act(scene.action, node)
            if scene.event == "action-ends":
                await action.started
            self._story.append(f"{scene.action} {scene.event.removeprefix('action-')} on node {node}")
            return node
        if await self._requests.send_early(node):
            self._story.append(f"node {node} gets a request of the load")
        if self._requests.objects:
            is_read = scene.event == "read"
            spawn(self._requests.read(node) if is_read else self._requests.write(node, must_be_possible=False))
            self._story.append(f"node {node} gets a {'read' if is_read else 'write'}")
        return node

    def _operated(self) -> list[int]:
        """An operator acts only on the nodes of the first role."""
        alive = (node for node in self._clock.exposed("operator") if node not in self._dead)
        return [node for node in alive if node < self._clock.plan.electable]

    async def _act(self, action: str, node: int) -> Strike:
        operator = Operator(nodes=(node,), action=action)
        return await self._clock.strike(operator, operator.describe(node_words([node])), duration_ns=1)

    async def _delay(self, victims: list[int]) -> Step | None:
        """Return inside a step, if the scene awaits one and it has come."""
        scene, clock = self._scene, self._clock
        begun, step = clock.now(), None
        if scene.steps:
            patience = STEPS_PATIENCE_AFTER_RETURN if scene.event in RETURNS else STEPS_PATIENCE
            if scene.leader_goes:
                patience += ELECTIONS
            step = await clock.steps_of(victims, scene.awaited, scene.steps, rounds=patience)
        else:
            await clock.wait(scene.delay)
        self._story.append(f"a delay of {duration((clock.now() - begun) / 1e9)}")
        return step

    # The fault

    def _may_be_hit(self) -> list[int]:
        kind = self._scene.fault
        if kind == "operator":
            return self._operated()
        exposed = self._clock.exposed("pause" if kind == "thread" else kind)
        return [node for node in exposed if node not in self._dead]

    async def _start_fault(self, victims: list[int], step: Step | None) -> list[list[Strike]]:
        """Put the fault in force.  Return what must end, in the steps in which it ends."""
        scene, clock, random = self._scene, self._clock, self._random
        in_force = []
        if victims and scene.fault != "partition":
            in_force.append(await self._strike(victims, step))
        if scene.fault == "partition" or scene.end != "at-once":
            links = self._links_of(victims, "partition")
            holds = scene.fault != "partition" or scene.holds
            if scene.fault == "partition" and random.random() < ONE_WAY:
                links = scene_faults.in_one_direction(links, victims, random)
            for portion in scene_faults.in_order_of_return(links, victims, scene.end, random):
                in_force.append([await clock.strike(*scene_faults.cut(portion, holds=holds))])
        self._tell_story(victims)
        return in_force

    async def _strike(self, victims: list[int], step: Step | None) -> list[Strike]:
        scene, clock = self._scene, self._clock
        if scene.fault == "operator":
            return [await self._act(scene.fault_action, node) for node in victims]
        if scene.fault == "reset":
            return [await clock.strike(*scene_faults.reset(self._links_of(victims, "reset"), self._random))]
        fault, what = scene_faults.on_nodes(scene.fault, victims, round_ns=clock.round_ns, random=self._random)
        # A moment after a call on a file, the program has made its next calls, too.  So a crash comes inside the call.
        inside = step if scene.awaited in ("file", "sync") and scene.fault in ("kill", "power-loss") else None
        if inside is not None:
            what = f"{what} {moment_of(inside.trigger(), victims)}"
        strike = await clock.strike(fault, what, inside=inside)
        await strike.started  # SIGTERM takes its time
        return [strike]

    def _tell_story(self, victims: list[int]) -> None:
        scene = self._scene
        if victims:
            fault = scene.fault_action or ROW_OF[scene.fault].shown
            length = duration(self._clock.ns(scene.length) / 1e9)
            self._story.append(f"{fault} on {node_words(victims)} for {length}")
        if victims and scene.end != "at-once":
            self._story.append(f"the links return one by one, {END_WORDS[scene.end]}")
        if scene.helper_goes:
            self._story.append("then the busiest other node is cut off")
        if scene.restarts_again:
            self._story.append("at last a restart")
        self._clock.note(f"scene {self._number + 1}: {'; '.join(self._story)}", {SCENE_KEY: self._number})

    def _links_of(self, nodes: list[int], word: str) -> list[scene_faults.Edge]:
        return scene_faults.links_of(nodes, self._targets.nodes, self._clock.exposed(word))

    def _takers_beside(self, victims: list[int]) -> list[int]:
        return [node for node in self._clock.plan.takers if node not in victims and node not in self._away]

    # The length and the end

    async def _last(self, victims: list[int]) -> None:
        """The write comes late, when the others may have a new leader.  The victims cannot know of it."""
        length = self._scene.length
        await self._clock.wait(max(0.0, length - WRITE_AHEAD))
        if self._scene.writes_meanwhile:
            spawn(self._write_beside(victims))
        await self._clock.wait(max(0.0, min(length, WRITE_AHEAD) - REQUEST_AHEAD))
        self._let_request_wait(victims, may_write=self._scene.writes_meanwhile)
        await self._clock.wait(min(length, REQUEST_AHEAD))

    async def _write_beside(self, victims: list[int]) -> None:
        nodes = sorted(self._takers_beside(victims), key=lambda node: node != self._requests.writer)
        for node in nodes:
            await self._requests.send_early(node)
            if self._is_ending or await self._clock.within(WRITE_AHEAD / 2, self._requests.write(node)):
                return

    def _let_request_wait(self, victims: list[int], *, may_write: bool) -> None:
        takers = [node for node in victims if node in self._clock.plan.takers]
        if takers:
            node = self._random.choice(takers)
            spawn(self._requests.send_early(node))
            is_write = may_write and self._random.random() < WAITING_WRITES
            spawn(self._requests.write(node) if is_write else self._requests.read(node))

    async def _end(self, in_force: list[list[Strike]], victims: list[int]) -> None:
        """A victim that has answered gets the next read, so it may show what it knows after each step."""
        self._is_ending = True
        for place, strikes in enumerate(in_force):
            if place > 0:
                idle = [node for node in victims if not self._requests.waiting_at(node)]
                self._let_request_wait(idle, may_write=False)
                await self._clock.wait(self._scene.gap)
            await self._clock.lift(strikes)
        for strikes in self._away.values():
            await self._clock.lift(strikes)

    # What follows the end

    async def _cut_off_helper(self, victims: list[int]) -> list[Strike]:
        helper = self._targets.leader(dead=[*victims, *self._away])
        links = self._links_of([helper], "partition")
        return [await self._clock.strike(*scene_faults.cut(links, holds=False))] if links else []

    async def _aftermath(self, victims: list[int], without_helper: list[Strike]) -> None:
        clock = self._clock
        if not without_helper and not self._scene.restarts_again:
            return
        until = clock.now() + clock.ns(ELECTIONS)
        while clock.now() < until and not await self._is_read_by(victims):
            await clock.wait(PATIENCE)
        await clock.lift(without_helper)
        mortal = [node for node in victims if node in clock.exposed("kill")]
        if mortal and self._scene.restarts_again:
            fault, what = scene_faults.on_nodes("kill", mortal, round_ns=clock.round_ns, random=self._random)
            kill = await clock.strike(fault, what)
            await clock.lift([kill])

    async def _is_read_by(self, victims: list[int]) -> bool:
        takers = [node for node in victims if node in self._clock.plan.takers]
        return bool(takers and await self._clock.within(PATIENCE, self._requests.read(takers[0])))
