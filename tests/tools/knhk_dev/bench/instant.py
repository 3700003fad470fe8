"""Imitates a mesh, to make long histories fast.  Its nodes do only what a history shows of them.

The runner carries out a plan on it as on any backend.  So a history of a million operations takes minutes, and has
everything that a real run writes: commits with their pasts, reads with the heads that they show, digests and faults.

The checkers' own folds compute the values that reads return.  A run therefore shows how fast the checkers
are, and not whether they are right.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from hashlib import blake2b
from typing import Any

from checkers.types import TYPES, Fold
from faults.kinds.cut import Cut
from faults.kinds.kill import Kill
from faults.planned import PlannedFault, Trigger
from faults.streams import stream
from harness.backends.backend import Answer, FaultDone, NodeObserver, Op
from harness.backends.simulator.loop import Loop
from harness.plan.bounds import Allowance
from harness.plan.plan import Plan

GOSSIP_NS = 5_000_000
"""The time after which a node fetches the commits of another node again."""
ANSWER_NS = 400_000
COMMIT_BYTES = 500

Commit = dict[str, Any]
"""The data of the event `committed`."""


class _Node:
    """The commits that one node has accepted, as their number for each author, and the values that follow."""

    def __init__(self, number: int, nodes: int) -> None:
        self.agent = _hash("node", number)
        self.known = [0] * nodes
        self.named = [0] * nodes
        """What `known` was right after the node's own last commit."""
        self.clock = 0
        self.sent = 0
        self.folds: dict[str, Fold] = {}
        self._seen: dict[tuple[str, Any], dict[tuple[str, int], None]] = {}
        """What the next operation on an object, or on one of its elements or keys, has to name: (commit, place)."""

    def value(self, ask: Op) -> Any:
        """What a read shows."""
        value = self._fold(ask.object, ask.type).value()
        return list(value) if TYPES[ask.type].shows == "elements" else value

    def _fold(self, name: str, kind: str) -> Fold:
        return self.folds.get(name) or self.folds.setdefault(name, TYPES[kind].fold())

    def prepare(self, ask: Op) -> dict[str, Any]:
        """The operation for a client's request."""
        value = ask.value
        if ask.action in TYPES[ask.type].names_seen:
            inner = ask.type == "ormap" and ask.action == "update"
            names = not inner or value[2] in TYPES[value[1]].names_seen
            seen = self._seen.get((ask.object, _about(ask.type, ask.action, value)), {}) if names else {}
            value = [value, [list(one) for one in sorted(seen)]]
        return {"object": ask.object, "type": ask.type, "action": ask.action, "value": value}

    def take(self, author: int, commit: Commit) -> None:
        """Accept a commit of node number `author`.  The node must have accepted the commit's past already."""
        self.known[author] += 1
        self.clock = max(self.clock, commit["clock"])
        for number, operation in enumerate(commit["operations"]):
            self._carry_out(operation, number, commit)

    def write(self, author: int, commit: Commit, asks: Sequence[Op]) -> None:
        """Fill the node's own new commit with a request, and accept it.  Each operation sees those before it."""
        self.known[author] += 1
        self.clock = commit["clock"]
        for number, ask in enumerate(asks):
            operation = self.prepare(ask)
            commit["operations"].append(operation)
            self._carry_out(operation, number, commit)

    def _carry_out(self, operation: dict[str, Any], number: int, commit: Commit) -> None:
        name, kind, action = operation["object"], operation["type"], operation["action"]
        self._fold(name, kind).take(operation, number, commit)
        if not TYPES[kind].names_seen:
            return
        seen = self._seen.setdefault((name, _about(kind, action, TYPES[kind].asked(operation))), {})
        if action in TYPES[kind].names_seen and (kind, action) != ("ormap", "update"):
            for one in operation["value"][1]:
                seen.pop(tuple(one), None)
        if (kind, action) not in (("orset", "remove"), ("ormap", "remove")):
            seen[commit["id"], number] = None


def _about(kind: str, action: str, asked: Any) -> Any:
    """The element or the key that a request is about.  None if it is about the whole object."""
    if kind == "ormap":
        return asked[0] if action == "update" else asked
    return asked if TYPES[kind].shows == "elements" else None


def _hash(*parts: Any) -> str:
    return blake2b(repr(parts).encode(), digest_size=32).hexdigest()


class InstantMesh:
    """A backend that imitates a mesh, to make long histories fast.  It can do the faults `cut` and `kill`.

    `harness.backends.backend.Backend` documents the methods.
    """

    name = "sim"
    network_name = "instant"
    allowance = Allowance()
    capabilities = ("cut", "kill-keep")

    def __init__(self, plan: Plan) -> None:
        self._loop = Loop()
        self._random = stream(plan.seed, "instant")
        self._nodes = [_Node(number, plan.cluster.nodes) for number in range(plan.cluster.nodes)]
        self._chains: list[list[Commit]] = [[] for _ in self._nodes]
        self._dead: set[int] = set()
        self._cut: set[tuple[int, int]] = set()
        self._dropped = 0
        self._observer: NodeObserver = lambda *_: None

    def agents(self) -> list[str]:
        return [node.agent for node in self._nodes]

    def start(self, observer: NodeObserver) -> None:
        self._observer = observer
        for number in range(len(self._nodes)):
            self._tell(number, "started", {"incarnation": self._nodes[number].agent[:32], "held": 0})
            self._loop.at(0, self._gossip, number)

    def _tell(self, number: int, event: str, data: dict[str, Any]) -> None:
        self._observer(number, event, self._loop.now, self._loop.now, data)

    def now(self) -> int:
        return self._loop.now

    def call_at(self, at: int, call: Callable[[], None]) -> None:
        self._loop.at(at, call)

    def when(self, trigger: Trigger, call: Callable[[], None]) -> None:
        raise NotImplementedError

    def invoke(self, node: int, ask: Op, done: Callable[[Answer], None]) -> None:
        answer = Answer("fail", error="connection refused") if node in self._dead else self._answer(node, ask)
        self._loop.at(self._loop.now + ANSWER_NS, done, answer)

    def _answer(self, number: int, ask: Op) -> Answer:
        node = self._nodes[number]
        if ask.action == "digest":
            return Answer("ok", value={"root": _hash("root", *node.known), "digest": _hash("values", *node.known)})
        if ask.action == "read":
            heads = [self._chains[author][count - 1]["id"] for author, count in enumerate(node.known) if count]
            return Answer("ok", value=node.value(ask), visible=sorted(heads))
        return Answer("ok", commit=self._commit(number, ask)["id"])

    def _commit(self, number: int, ask: Op) -> Commit:
        node, chain = self._nodes[number], self._chains[number]
        fresh = [author for author, count in enumerate(node.known) if author != number and count > node.named[author]]
        commit: Commit = {
            "id": _hash(number, len(chain)),
            "author": node.agent,
            "incarnation": node.agent[:32],
            "seq": len(chain),
            "prev": chain[-1]["id"] if chain else None,
            "deps": sorted(self._chains[author][node.known[author] - 1]["id"] for author in fresh),
            "clock": max(node.clock + 1, self._loop.now),
            "operations": [],
            "accuses": None,
        }
        chain.append(commit)
        node.write(number, commit, (ask, *ask.also))
        node.named = [*node.known]
        self._tell(number, "committed", commit)
        return commit

    def _gossip(self, number: int) -> None:
        """Fetch what another node has accepted, in the order in which it was written."""
        self._loop.at(self._loop.now + GOSSIP_NS, self._gossip, number)
        other = (number + 1 + int(self._random.random() * (len(self._nodes) - 1))) % len(self._nodes)
        node, peer = self._nodes[number], self._nodes[other]
        if self._dead & {number, other}:
            return
        if (other, number) in self._cut:
            self._dropped += 1
            return
        new = [
            (commit["clock"], author, commit)
            for author, count in enumerate(peer.known)
            for commit in self._chains[author][node.known[author] : count]
        ]
        for _, author, commit in sorted(new, key=lambda one: one[:2]):
            node.take(author, commit)
        if new:
            peer.sent += COMMIT_BYTES * len(new)
            self._tell(number, "accepted", {"ids": [commit["id"] for _, _, commit in new]})

    def hear(self, done: Callable[[], None]) -> None:
        for number, node in enumerate(self._nodes):
            self._tell(number, "work", {"counts": {"bytes_sent": node.sent}, "last": False})
            self._tell(number, "traffic", {"bytes": node.sent})
        done()

    def inject(self, planned: PlannedFault, done: FaultDone) -> None:
        fault = planned.fault
        if isinstance(fault, Kill):
            self._dead |= {*fault.nodes}
        elif isinstance(fault, Cut):
            self._cut |= {*fault.links}
            self._dropped = 0
        done({}, None)

    def lift(self, planned: PlannedFault, done: FaultDone) -> None:
        fault = planned.fault
        if isinstance(fault, Cut):
            self._cut.clear()
            done({"bites": self._dropped, "dropped": self._dropped}, None)
        elif isinstance(fault, Kill):
            self._dead.clear()
            for number in fault.nodes:
                self._tell(number, "started", {"incarnation": self._nodes[number].agent[:32], "held": 0})
            named = ",".join(map(str, fault.nodes))
            done({"bites": len(fault.nodes), "disk": fault.disk, "nodes": named}, None)

    def run(self) -> None:
        self._loop.run()

    def stop(self) -> None:
        self._loop.stopped = True

    def trace_hash(self) -> None:
        """Return None.  The trace is of no use here."""

    def drift(self) -> None:
        """Return None, because nothing is late in virtual time."""
