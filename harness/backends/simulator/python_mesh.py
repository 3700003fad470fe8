"""Runs a mesh class in Python (`harness/node.py`) in the simulator.

The host of a class carries out the class's own effects.  To translate each into an effect of the reference mesh would
take a tenth of a run.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from copy import deepcopy
from functools import partial
from hashlib import blake2b
from random import Random
from typing import Any

from checkers.values.decisions import DECIDED
from harness import node as own
from harness.backends.backend import Answer, Op
from harness.backends.simulator import class_fence
from harness.backends.simulator.disk import Lost
from harness.backends.simulator.host import Host, MakeNode, Mesh
from harness.backends.simulator.reference_mesh import FOREIGN_NETWORK, NETWORK
from harness.backends.simulator.voices import PythonVoice, Tap, Voice
from harness.plan.plan import Plan, link_limit
from harness.subjects import decisions
from harness.subjects.sans_io.node_class import CheckedNode
from harness.subjects.subject import frame_limit
from knhk_mesh.effects import Event, Record, Reply

Effect = own.Effect | Reply | Event
_new = tuple.__new__  # the constructor of a named tuple takes twice as long


def stranger_name(member: str) -> str:
    return blake2b(member.encode(), digest_size=32).hexdigest()


class PythonMesh(Mesh):
    """Makes the nodes of one run from `node_class`, a user's own mesh class, or from its `previous` version."""

    def __init__(self, plan: Plan, node_class: type, previous: type | None = None) -> None:
        class_fence.install()
        self.agents = [
            blake2b(b"%d/%d" % (plan.seed, number), digest_size=32).digest() for number in range(plan.cluster.nodes)
        ]
        self._names = {agent: agent.hex() for agent in self.agents}
        self.versions = [plan.cluster.start_as] * plan.cluster.nodes
        self._classes = {"current": node_class} | ({"previous": previous} if previous else {})
        self._link_limit = link_limit(plan.faults)
        self._cluster = plan.cluster
        self._shows_decisions = bool(plan.decisions_every_ns)

    def make_host(self, number: int, make_node: MakeNode, **machine: Any) -> Host:
        host = PythonHost(self._names, number, make_node, **machine)
        host.shows_decisions = self._shows_decisions
        return host

    def names(self) -> list[str]:
        return [*self._names.values()]

    def make_node(self, number: int, random: Random, records: list[Record], *, foreign: bool = False) -> Any:
        """Return node `number`, made from the records on its disk, or the stranger at its address."""
        cluster, names = self._cluster, [*self._names.values()]
        peers = tuple(names[other] for other in cluster.seeds or range(cluster.nodes) if other != number)
        config = own.Config(
            name=stranger_name(names[number]) if foreign else names[number],
            peers=peers,
            interval_ns=cluster.gossip_interval_ns,
            fanout=min(cluster.fanout, cluster.nodes - 1),
            random=random,
            frame_bytes_max=min(frame_limit(cluster), self._link_limit or frame_limit(cluster)),
            network=FOREIGN_NETWORK if foreign else NETWORK,
        )
        node_class, stored = self._classes[self.versions[number]], [record.data for record in records]
        reachable = names[:number] + names[number + 1 :]
        return PythonNode(
            CheckedNode(node_class, config, stored, reachable=reachable, link_drops=bool(self._link_limit))
        )

    def stranger(self, number: int) -> tuple[bytes, MakeNode]:
        """A class knows a sender only by its address, so the stranger's frames come under the member's name."""
        return self.agents[number], partial(self.make_node, number, foreign=True)

    def to_request(self, ask: Op) -> Op:
        """Return `ask` unchanged, because `PythonNode.submit` translates it."""
        return ask

    def to_answer(self, result: Answer) -> Answer:
        """Return `result` unchanged, because a PythonNode already gives an Answer."""
        return result


class PythonHost(Host):
    """`names` has the name by which a class knows each agent."""

    node: Any
    shows_decisions = False

    def __init__(self, names: dict[bytes, str], number: int, make_node: MakeNode, **machine: Any) -> None:
        super().__init__(number, make_node, **machine)
        self._another = partial(PythonHost, names, number, make_node)
        self._names = names
        self._agents = {name: agent for agent, name in names.items()}

    def instant(self) -> Any:
        now = self._loop.now
        return _new(own.Instant, (now, self.wall_start_ns + now + self.wall_offset_ns))

    def deliver(self, sender: bytes, frame: bytes) -> None:
        node = self.node
        if node is None or self.paused:
            super().deliver(sender, frame)
            return
        now = self._loop.now
        instant = _new(own.Instant, (now, self.wall_start_ns + now + self.wall_offset_ns))
        try:
            effects = node.checked.receive(instant, self._names[sender], frame)
            if node.batches:
                effects = node.continued(instant, effects)
        except Exception as error:
            self._crashed(error)
            return
        if self.after_step is not None:
            self.after_step(self)
        if effects:
            self._carry_out(effects)

    def _ask(self, call: Callable[..., Any], *arguments: Any) -> Any:
        """The step ends before its effects, because a trigger may kill the node between two of them."""
        effects = Host._ask(self, call, *arguments)
        if self.after_step is not None:
            self.after_step(self)
        return effects

    def kill(self, fate: str, *, spares_disk: bool = False) -> Lost:
        """A forked node may crash before the next question.  A crash can also leave it unable to answer."""
        if self.shows_decisions and self.node is not None and "problem" not in (shown := self.node.checked.decisions()):
            self.tell(DECIDED, shown)
        return super().kill(fate, spares_disk=spares_disk)

    def own_object(self) -> Any:
        return self.node.checked.own_object

    def tap(self, tap: Tap, *, speaks: bool) -> Voice:
        self._transmit = self._tapped(tap)
        return PythonVoice(
            [*self._names.values()][self.number],
            lambda: None if self.node is None else self.own_object(),
            is_paused=lambda: self.paused,
            soon=lambda call: self._loop.at(0, call),
        )

    def _carry_out(self, effects: list[Any]) -> None:
        for effect in effects:
            kind = type(effect)
            if kind is own.Send:
                self._transmit(self.number, self._agents[effect.peer], effect.frame)
            elif kind is own.SetTimer:
                self._set_timer(effect.name, self._loop.now + effect.after_ns)
            elif kind is own.Persist:
                self._persist(effect.token, (Record("", effect.record),))
            elif kind is own.Answer:
                request, value = effect.request, effect.value
                told = {"root": value, "digest": value} if request.action == "digest" else value
                self.reply(request.number, Answer("ok", told))
            elif kind is own.Refuse:
                self.reply(effect.request.number, Answer("fail", error=effect.reason))
            else:
                super()._carry_out([effect])
            if self.node is None:
                return  # a trigger killed the process between two effects


class PythonNode:
    """Turns a host's requests into those of a user's own class.

    `batches` has, for each open request with several writes, those that the node has not begun.  The node gets one
    after the other.
    """

    def __init__(self, node: CheckedNode) -> None:
        self.checked = self._node = node
        self.batches: dict[int, list[own.Request]] = {}
        self._partly_done: set[int] = set()
        # A host looks for the optional calls by their names.
        if node.has("leave"):
            self.leave = lambda now: self._ask(now, "leave")
        if node.has("persist_failed"):
            self.persist_failed = lambda now, token: self._ask(now, "persist_failed", token)

    def start(self, now: own.Instant) -> list[Effect]:
        return [Event("started", {}), *self._ask(now, "start")]

    def timer(self, now: own.Instant, timer: str) -> Sequence[Effect]:
        return self._ask(now, "timer", timer)

    def persisted(self, now: own.Instant, token: Any) -> Sequence[Effect]:
        return self._ask(now, "persisted", token)

    def submit(self, now: own.Instant, request: int, what: Op) -> Sequence[Effect]:
        if not what.object:
            if what.action == "status":
                return [Reply(request, Answer("ok", value={}))]
            if what.action == decisions.ACTION:
                return [Reply(request, Answer("ok", value=self._node.decisions()))]
            if what.action == "members" and (what.client.startswith("observer") or self._node.has("members")):
                return [Reply(request, Answer("ok", value=self._node.members(now)))]
        if what.also:
            self.batches[request] = [_request(request, op) for op in what.also]
        return self._ask(now, "submit", _request(request, what))

    def _ask(self, now: own.Instant, call: str, *arguments: Any) -> Sequence[Effect]:
        effects = self._node.call(call, now, *arguments)
        return self.continued(now, effects) if self.batches else effects

    def continued(self, now: own.Instant, effects: list[own.Effect]) -> list[Effect]:
        """Replace each answer inside a batch by the effects of the batch's next write."""
        replaced: list[Effect] = []
        for effect in effects:
            replaced += self._after(now, effect) if isinstance(effect, own.Answer | own.Refuse) else [effect]
        return replaced

    def _after(self, now: own.Instant, answer: own.Answer | own.Refuse) -> Sequence[Effect]:
        number = answer.request.number
        left = self.batches.pop(number, [])
        if left and isinstance(answer, own.Answer):
            self.batches[number] = left[1:]
            self._partly_done.add(number)
            return self._ask(now, "submit", left[0])
        partly = number in self._partly_done
        self._partly_done.discard(number)
        if partly and isinstance(answer, own.Refuse):
            return [Reply(number, Answer("info", error=f"only some writes were carried out: {answer.reason}"))]
        return [answer]


def _request(number: int, op: Op) -> own.Request:
    """A node may keep and change an argument.  The plan and the history must not change with it."""
    value = deepcopy(op.value) if isinstance(op.value, (list, dict)) else op.value
    return own.Request(number, op.action, op.object, op.type, value, op.client)
