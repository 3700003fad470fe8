"""Plays one scene: a short fault, with the state and the event that lead up to it.

Many bugs show only if a fault comes just after a certain event, and faults at random times seldom do.  A scene arranges
that.  `SceneRunner` creates a `ScenePlayer` for each scene of the plan's script.  `faults.kinds.scene_script.Scene` has
the drawn values, and `ScenePlayer.play` goes through these parts:

    1. state       take nodes away, and send a burst of writes       node 2 is down; 40 writes
    2. event       a request, an operator's action, or a return      node 2 starts again
    3. delay       wait for a time, or for steps of the victims      3 messages later
    4. fault       hit the *victims*, and keep requests coming       pause node 0 for 0.4 s
    5. end         lift the fault, at once or link by link           the inward links return first
    6. aftermath   optionally test what the victims have kept        restart node 0

A *step* is a message that a node sends or receives, or a call on a file.  Times are in *rounds*, and one round is about
the subject's election timeout.  The history gets one line that describes the scene, much like the right column above.

These fields of a scene choose its variants:

    absence, absent   a "kill" or a "partition" in part 1, and the position of the node that it takes away
    node              the position of the node at which the event happens
    leader_goes       the leader is partitioned away just before a node returns in part 2
    holds             partitions delay the messages until they end, and do not drop them
    helper_goes       before part 5, the busiest other node is partitioned away, so that it cannot repair a victim
    restarts_again    in part 6, the victims are killed and started again

A *position* names a node relative to the leader: 0 is the leader, and 1, 2 and so on are the other nodes.  The leader
is only a guess: it is the busiest node, the one that has sent most of the latest messages.

Reads and writes go to objects that accept them at any time, such as registers.  For other workloads, such as a lock,
`Requests.send_early` sends the next request of the planned load ahead of its time.  It does nothing if there is none.
Requests go only to `plan.takers`, the nodes that serve clients.
"""

from __future__ import annotations

from random import Random

from checkers.words import counted, duration
from faults.kinds.operator import Operator
from faults.kinds.scene_script import ELECTIONS, RETURNS, ROW_OF, End, Scene
from faults.moments import moment_of
from faults.words import node_words
from harness.backends.steps import Step
from harness.run.reactive.actor import SCENE_KEY, ChildFault
from harness.run.reactive.scenes import scene_faults
from harness.run.reactive.scenes.fault_clock import FaultClock
from harness.run.reactive.scenes.requests import REQUEST_TIMEOUT_ROUNDS, Requests
from harness.run.reactive.scenes.targets import TargetPicker
from harness.run.reactive.workload_requests import EARLY_REQUESTS_MAX
from harness.run.tasks import spawn

STEPS_TIMEOUT_ROUNDS = 0.25
"""If the victims have not taken the awaited steps within this time, the fault starts anyway."""
STEPS_TIMEOUT_AFTER_RETURN_ROUNDS = 1.0
"""The same timeout, if the event is the return of a node."""
ELECTIONS_TIMEOUT_ROUNDS = ELECTIONS
"""The longest wait for something that needs a new leader.  It is enough for several elections."""
WRITE_LEAD_ROUNDS = 0.2
"""How long before the end of a fault the nodes other than the victims get a write."""
REQUEST_LEAD_ROUNDS = 0.005
"""How long before the end of a fault a victim gets a request, which is then waiting when the victim comes back."""
VICTIM_WRITE_SHARE = 0.25
"""The share of the requests to a victim that are writes, if the scene allows writes during its fault."""
LOAD_READ_SHARE, LOAD_DELETE_SHARE = 0.3, 0.1
"""The mix of the background load.  The rest are writes."""
BURST_CONCURRENCY = 4
"""The number of writes of a burst that are in flight together."""
ONE_WAY_SHARE = 0.3
"""The share of the partitions that block only one direction."""
END_DESCRIPTIONS: dict[End, str] = {
    "inward-first": "the inward ones first",
    "outward-first": "the outward ones first",
    "any-order": "in a drawn order",
}


class ScenePlayer:
    """Plays the scene with this `number` in the script."""

    def __init__(self, scene: Scene, number: int, clock: FaultClock, targets: TargetPicker, requests: Requests) -> None:
        self._scene, self._number = scene, number
        self._clock, self._targets, self._requests = clock, targets, requests
        self._random = Random(scene.seed)
        self._absent: dict[int, ChildFault] = {}  # the nodes that were taken away, each with its kill or partition
        self._killed: set[int] = set()  # those of them that are down
        self._description: list[str] = []
        self._is_ending = False

    async def play(self) -> None:
        scene = self._scene
        if scene.rate:
            spawn(self._send_background_load())
        returning_node = await self._set_up_state()
        leader = self._targets.leader(excluding=self._killed)
        event_node = await self._cause_event(leader, returning_node)
        victims = self._targets.victims(
            scene.victim, self._allowed_victims(), event_node=event_node, leader=leader, random=self._random
        )
        step = await self._delay(victims)
        fault_groups = await self._start_fault(victims, step)
        self._requests.switch_object()  # a write during the fault must not overwrite an earlier one, and hide its loss
        await self._wait_out_fault(victims)
        peer_isolation = await self._isolate_busiest_peer(victims) if scene.helper_goes else []
        await self._end_faults(fault_groups, victims)
        await self._play_aftermath(victims, peer_isolation)

    async def _send_background_load(self) -> None:
        """Send random requests at the scene's rate, until its fault begins to end."""
        clock, requests = self._clock, self._requests
        random = Random(self._scene.seed + 1)
        while True:
            await clock.sleep(random.expovariate(self._scene.rate))
            if self._is_ending:
                return
            # At least half of the requests go to the last writer, because it may be that only a leader serves.
            node = random.choice((requests.last_writer, random.choice(clock.plan.takers)))
            draw = random.random()
            if draw < LOAD_READ_SHARE:
                spawn(requests.read(node))
            elif draw < LOAD_READ_SHARE + LOAD_DELETE_SHARE and self._scene.deletes:
                spawn(requests.delete(node, random))
            else:
                spawn(requests.write(node, unconditional=False))  # it may be a compare-and-set

    # 1. The state

    async def _set_up_state(self) -> int | None:
        """Take nodes away, and send writes.  Return the node whose return is the scene's event, if there is one."""
        scene, requests = self._scene, self._requests
        leader = self._targets.leader()
        returning_node = None
        if scene.event in RETURNS:  # the event is that a node comes back, so that node must first go away
            fault_name = "kill" if scene.event == "restart" else "partition"
            returning_node = await self._take_away(scene.node, fault_name, leader)
        if scene.absence:
            await self._take_away(scene.absent, scene.absence, leader)
        await self._clock.sleep(scene.wait)
        for _ in range(min(scene.writes, EARLY_REQUESTS_MAX)):
            await requests.send_early(leader)
        if (scene.writes or scene.deletes) and await self._wait_until_writable():
            # An absent node has just missed the write of `_wait_until_writable`.  The aftermath may make it lose that
            # write, so the burst goes to another object, where it cannot overwrite it.
            if scene.helper_goes or scene.restarts_again:
                requests.switch_object()
            await self._send_burst()
            if scene.deletes:
                delete = requests.delete(requests.last_writer, self._random)
                await self._clock.with_timeout(REQUEST_TIMEOUT_ROUNDS, delete)
                self._description.append("a delete")
        return returning_node

    async def _take_away(self, position: int, fault_name: str, leader: int) -> int | None:
        """Kill or partition the node at this position (0 is the leader).  Return it, or None if none may be hit."""
        candidates = [node for node in self._clock.nodes_allowing(fault_name) if node not in self._absent]
        node = self._targets.node_at(position, candidates, leader)
        if node is None:
            return None
        if fault_name == "kill":
            self._killed.add(node)
            fault = scene_faults.node_fault("kill", [node], round_ns=self._clock.round_ns, random=self._random)
        else:
            fault = scene_faults.partition_fault(self._links_of([node], "partition"), delays_messages=self._scene.holds)
        self._absent[node] = await self._clock.start_fault(*fault)
        self._description.append(f"node {node} is {'down' if fault_name == 'kill' else 'cut off'}")
        return node

    async def _wait_until_writable(self) -> bool:
        """Return whether writes can be sent.

        An absent node may have been the leader.  So if there is one, first retry a write until another node accepts it.
        """
        clock, requests = self._clock, self._requests
        if not requests.objects:
            return False
        deadline = clock.now() + clock.to_ns(ELECTIONS_TIMEOUT_ROUNDS)
        while self._absent and not await requests.write_on_any(self._serving_nodes_except([])):
            if clock.now() >= deadline:
                return False
            await clock.sleep(REQUEST_TIMEOUT_ROUNDS)
        return True

    async def _send_burst(self) -> None:
        """Send the scene's writes in small batches.  Stop early if a whole batch fails."""
        requests = self._requests
        acknowledged = 0
        for sent in range(0, self._scene.writes, BURST_CONCURRENCY):
            count = min(BURST_CONCURRENCY, self._scene.writes - sent)
            writes = [self._clock.with_timeout(1, requests.write(requests.last_writer)) for _ in range(count)]
            succeeded = sum([bool(await write) for write in writes])
            if not succeeded:
                break
            acknowledged += succeeded
        if acknowledged:
            self._description.append(counted(acknowledged, "write"))

    # 2. The event

    async def _cause_event(self, leader: int, returning_node: int | None) -> int:
        """Cause the scene's event, and return the node at which it happens.

        If the event is possible on no node, leave it out and return the leader.
        """
        scene = self._scene
        if returning_node is not None:
            await self._bring_back(returning_node)
            return returning_node
        is_action = scene.event.startswith("action")
        if is_action:
            candidates = self._operable_nodes()
        else:
            candidates = [node for node in self._clock.plan.takers if node not in self._killed]
        node = self._targets.node_at(scene.node, candidates, leader)
        if node is None:
            return leader
        if is_action:
            action = await self._start_operator_action(scene.action, node)
            if scene.event == "action-ends":
                await action.started  # an operator fault counts as started when its action has returned
            self._description.append(f"{scene.action} {scene.event.removeprefix('action-')} on node {node}")
        else:
            await self._send_event_request(node)
        return node

    async def _bring_back(self, node: int) -> None:
        scene = self._scene
        if scene.leader_goes:  # so that the next election needs the returning node
            await self._take_away(0, "partition", self._targets.leader(excluding=self._absent))
        await self._clock.lift([self._absent.pop(node)])
        self._killed.discard(node)
        self._description.append(f"node {node} {'starts again' if scene.event == 'restart' else 'is back'}")

    async def _send_event_request(self, node: int) -> None:
        """Send the read or the write that is the scene's event, without waiting for the answer."""
        requests = self._requests
        if await requests.send_early(node):
            self._description.append(f"node {node} gets a request of the load")
        if requests.objects:
            is_read = self._scene.event == "read"
            spawn(requests.read(node) if is_read else requests.write(node, unconditional=False))
            self._description.append(f"node {node} gets a {'read' if is_read else 'write'}")

    def _operable_nodes(self) -> list[int]:
        """Return the running nodes that may get an operator's action.  Only nodes of the first role may."""
        running = (node for node in self._clock.nodes_allowing("operator") if node not in self._killed)
        return [node for node in running if node < self._clock.plan.electable]

    async def _start_operator_action(self, action: str, node: int) -> ChildFault:
        operator = Operator(nodes=(node,), action=action)
        return await self._clock.start_fault(operator, operator.describe(node_words([node])), duration_ns=1)

    # 3. The delay

    async def _delay(self, victims: list[int]) -> Step | None:
        """Wait until the fault is due: for a time, or until the victims have taken a number of steps.

        Return the last of these steps, or None after a time or a timeout.  If a step is returned, its node is still in
        the middle of it, and goes on only when this coroutine next waits.
        """
        scene, clock = self._scene, self._clock
        begun = clock.now()
        step = None
        if scene.steps:
            timeout = STEPS_TIMEOUT_AFTER_RETURN_ROUNDS if scene.event in RETURNS else STEPS_TIMEOUT_ROUNDS
            if scene.leader_goes:
                timeout += ELECTIONS_TIMEOUT_ROUNDS
            step = await clock.wait_for_steps(victims, scene.awaited, scene.steps, timeout_rounds=timeout)
        else:
            await clock.sleep(scene.delay)
        self._description.append(f"a delay of {duration((clock.now() - begun) / 1e9)}")
        return step

    # 4. The fault

    def _allowed_victims(self) -> list[int]:
        """Return the running nodes whose role allows the scene's fault.  The fault "thread" pauses a single thread."""
        kind = self._scene.fault
        if kind == "operator":
            return self._operable_nodes()
        allowed = self._clock.nodes_allowing("pause" if kind == "thread" else kind)
        return [node for node in allowed if node not in self._killed]

    async def _start_fault(self, victims: list[int], step: Step | None) -> list[list[ChildFault]]:
        """Start the scene's fault.  Return its parts in groups, in the order in which the groups must end."""
        scene, clock, random = self._scene, self._clock, self._random
        is_partition = scene.fault == "partition"
        groups = []
        if victims and not is_partition:
            groups.append(await self._hit_victims(victims, step))
        # If the links are to return one by one, they must first be blocked, even if the fault is a pause or a kill.
        # Such an extra block only delays the messages.
        if is_partition or scene.end != "at-once":
            links = self._links_of(victims, "partition")
            delays_messages = not is_partition or scene.holds
            if is_partition and random.random() < ONE_WAY_SHARE:
                links = scene_faults.in_one_direction(links, victims, random)
            for batch in scene_faults.in_order_of_return(links, victims, scene.end, random):
                fault = scene_faults.partition_fault(batch, delays_messages=delays_messages)
                groups.append([await clock.start_fault(*fault)])
        self._record_description(victims)
        return groups

    async def _hit_victims(self, victims: list[int], step: Step | None) -> list[ChildFault]:
        """Start the scene's fault, which is no partition."""
        scene, clock, random = self._scene, self._clock, self._random
        if scene.fault == "operator":
            return [await self._start_operator_action(scene.fault_action, node) for node in victims]
        if scene.fault == "reset":
            return [await clock.start_fault(*scene_faults.reset_fault(self._links_of(victims, "reset"), random))]
        fault, description = scene_faults.node_fault(scene.fault, victims, round_ns=clock.round_ns, random=random)
        # Several calls on files can happen in the same simulated nanosecond.  A crash at a later time would miss the
        # moment between two of them, so it starts inside the awaited call.
        inside = step if scene.awaited in ("file", "sync") and scene.fault in ("kill", "power-loss") else None
        if inside is not None:
            description = f"{description} {moment_of(inside.trigger(), victims)}"
        child = await clock.start_fault(fault, description, inside=inside)
        await child.started  # a graceful restart begins with SIGTERM, which takes time
        return [child]

    def _record_description(self, victims: list[int]) -> None:
        """Complete the line that describes the scene, and add it to the history."""
        scene, parts = self._scene, self._description
        if victims:
            fault = scene.fault_action or ROW_OF[scene.fault].shown  # the fault's name for users
            length = duration(self._clock.to_ns(scene.length) / 1e9)
            parts.append(f"{fault} on {node_words(victims)} for {length}")
        if victims and scene.end != "at-once":
            parts.append(f"the links return one by one, {END_DESCRIPTIONS[scene.end]}")
        if scene.helper_goes:
            parts.append("then the busiest other node is cut off")
        if scene.restarts_again:
            parts.append("at last a restart")
        self._clock.record(f"scene {self._number + 1}: {'; '.join(parts)}", {SCENE_KEY: self._number})

    def _links_of(self, nodes: list[int], fault_name: str) -> list[scene_faults.Edge]:
        """Return the links between these nodes and the rest, as far as the roles allow this fault on them."""
        return scene_faults.links_of(nodes, self._targets.nodes, self._clock.nodes_allowing(fault_name))

    def _serving_nodes_except(self, victims: list[int]) -> list[int]:
        """Return the nodes that take clients' requests, without the victims and the absent nodes."""
        return [node for node in self._clock.plan.takers if node not in victims and node not in self._absent]

    async def _wait_out_fault(self, victims: list[int]) -> None:
        """Wait for the length of the fault.  Near its end, write to the other nodes, and send a victim a request.

        The write comes late, when the other nodes may have a new leader.  The victims cannot know of it.
        """
        length = self._scene.length
        await self._clock.sleep(max(0.0, length - WRITE_LEAD_ROUNDS))
        if self._scene.writes_meanwhile:
            spawn(self._write_to_other_nodes(victims))
        await self._clock.sleep(max(0.0, min(length, WRITE_LEAD_ROUNDS) - REQUEST_LEAD_ROUNDS))
        self._send_request_to_victim(victims, may_write=self._scene.writes_meanwhile)
        await self._clock.sleep(min(length, REQUEST_LEAD_ROUNDS))

    async def _write_to_other_nodes(self, victims: list[int]) -> None:
        """Try a write on each node that is no victim, until one acknowledges it or the fault begins to end."""
        requests = self._requests
        for node in requests.last_writer_first(self._serving_nodes_except(victims)):
            await requests.send_early(node)
            if self._is_ending or await self._clock.with_timeout(WRITE_LEAD_ROUNDS / 2, requests.write(node)):
                return

    def _send_request_to_victim(self, victims: list[int], *, may_write: bool) -> None:
        """Send a request to a random victim, without waiting for the answer."""
        serving_victims = [node for node in victims if node in self._clock.plan.takers]
        if serving_victims:
            node = self._random.choice(serving_victims)
            spawn(self._requests.send_early(node))
            is_write = may_write and self._random.random() < VICTIM_WRITE_SHARE
            spawn(self._requests.write(node) if is_write else self._requests.read(node))

    # 5. The end

    async def _end_faults(self, fault_groups: list[list[ChildFault]], victims: list[int]) -> None:
        """Lift the groups one after the other, and then bring the absent nodes back.

        Between two groups, an idle victim gets a read.  So it may show what it knows at each stage of its return.
        """
        self._is_ending = True
        for index, faults in enumerate(fault_groups):
            if index > 0:
                idle_victims = [node for node in victims if not self._requests.in_flight_at(node)]
                self._send_request_to_victim(idle_victims, may_write=False)
                await self._clock.sleep(self._scene.gap)
            await self._clock.lift(faults)
        await self._clock.lift(self._absent.values())

    # 6. The aftermath

    async def _isolate_busiest_peer(self, victims: list[int]) -> list[ChildFault]:
        """Partition away the busiest node that is neither a victim nor absent.  Return that partition, if allowed.

        That node is probably the leader.  It would otherwise repair what the fault has left half done on a victim.
        """
        peer = self._targets.leader(excluding=[*victims, *self._absent])
        links = self._links_of([peer], "partition")
        if not links:
            return []
        return [await self._clock.start_fault(*scene_faults.partition_fault(links, delays_messages=False))]

    async def _play_aftermath(self, victims: list[int], peer_isolation: list[ChildFault]) -> None:
        """Wait until a victim serves.  Then let the isolated peer return, and restart the victims if the scene says."""
        clock = self._clock
        if not peer_isolation and not self._scene.restarts_again:
            return
        deadline = clock.now() + clock.to_ns(ELECTIONS_TIMEOUT_ROUNDS)
        while clock.now() < deadline and not await self._victim_answers_read(victims):
            await clock.sleep(REQUEST_TIMEOUT_ROUNDS)
        await clock.lift(peer_isolation)
        killable = [node for node in victims if node in clock.nodes_allowing("kill")]
        if killable and self._scene.restarts_again:
            fault = scene_faults.node_fault("kill", killable, round_ns=clock.round_ns, random=self._random)
            kill = await clock.start_fault(*fault)
            await clock.lift([kill])

    async def _victim_answers_read(self, victims: list[int]) -> bool:
        serving_victims = [node for node in victims if node in self._clock.plan.takers]
        if not serving_victims:
            return False
        return bool(await self._clock.with_timeout(REQUEST_TIMEOUT_ROUNDS, self._requests.read(serving_victims[0])))
