"""Finds the current leader, and aims a fault at it.

The leader is a node that names itself, because followers go on naming a dead leader.  A deposed leader may name itself,
too.  So the node that most answers name wins, and a tie gives no leader.

A plan stores that a fault aims, and not at which node.  So a replay asks for the leader again.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Mapping

from msgspec import UNSET
from msgspec.structs import replace

from checkers.words import clip
from faults.kinds.dns import Dns
from faults.kinds.kind import LinksFault, NodesFault, raised, rotated
from faults.planned import PlannedFault
from faults.words import node_words
from harness.backends.backend import Answer, Backend, Op
from harness.plan.limits import MILLISECOND, SECOND
from harness.run.load.survey import Survey
from harness.run.tasks import Future, sleep, spawn

QUESTION = Op("", "", "leader", client="nemesis/leader")
ANSWER_NS = SECOND
POLL_NS = 100 * MILLISECOND
SEARCH_NS = 10 * SECOND
"""A fault waits this long for an election, or for the campaign's `deadline_s` if that is longer."""


def elected_leader(named: Mapping[int, int], *, votes_min: int = 1) -> int | None:
    """Return the leader, given the node that each answering node has named."""
    votes = Counter(leader for leader in named.values() if named.get(leader) == leader)
    most = max([votes_min, *votes.values()])
    best = [leader for leader, count in votes.items() if count == most]
    return best[0] if len(best) == 1 else None


async def find_leader(backend: Backend, count: int, *, within_ns: int, cancelled: Callable[[], bool]) -> int | str:
    """Ask the first `count` nodes until one leads.  Return its number, or one line that says why there is none."""
    until = backend.now() + within_ns
    while True:
        found = await _ask(backend, count)
        if cancelled():
            return found if isinstance(found, str) else "the leader was found only after the fault's end"
        if isinstance(found, int) or backend.now() >= until:
            return found
        await sleep(backend, POLL_NS)


class LeaderTracker:
    """Knows the latest leader among `nodes`, for clients that follow it.  Asks only between `start` and `stop`."""

    def __init__(self, backend: Backend, count: int, nodes: Collection[int]) -> None:
        self.leader: int | None = None
        self._backend, self._count, self._nodes = backend, count, nodes
        self._started = self._stopped = False

    def start(self) -> None:
        if not self._started:
            self._started = True
            spawn(self._follow())

    def stop(self) -> None:
        self._stopped = True

    async def _follow(self) -> None:
        while not self._stopped:
            found = await _ask(self._backend, self._count)
            if isinstance(found, int) and found in self._nodes:
                self.leader = found
            await sleep(self._backend, POLL_NS)


def _ask(backend: Backend, count: int) -> Future[int | str]:
    agents = backend.agents()[:count]
    named: dict[int, int] = {}
    found: Future[int | str] = Future()

    def answered(node: int, answer: Answer) -> None:
        if answer.outcome == "ok" and answer.value in agents:
            named[node] = agents.index(answer.value)
        if (leader := elected_leader(named, votes_min=len(agents) // 2 + 1)) is not None:
            found.set(leader)  # a silent node cannot change a majority

    def done(answers: dict[int, Answer]) -> None:
        leader = elected_leader(named)
        texts = (clip(repr(answers[node].error or answers[node].value), 120) for node in sorted(answers)[:7])
        found.set(f"no leader was found; the nodes answered {', '.join(texts)}" if leader is None else leader)

    nodes = range(len(agents))
    Survey(backend, nodes, QUESTION, timeout_ns=ANSWER_NS, started=lambda _: None, answered=answered, done=done)
    return found


def aim_at_leader(planned: PlannedFault, leader: int, count: int) -> PlannedFault:
    """Return the fault on real nodes, if one of the first `count` nodes leads."""
    fault, real = planned.fault, f"node {leader} leads"
    if isinstance(fault, LinksFault):
        fault = replace(fault, links=rotated(fault.links, leader, count))
    elif isinstance(fault, NodesFault):
        nodes = tuple(sorted(raised(node, leader, count) for node in fault.nodes))
        fault = replace(fault, nodes=nodes)
        real += "" if nodes == (leader,) else f"; on node {', '.join(map(str, nodes))}"
        if isinstance(fault, Dns) and fault.of:
            named = tuple(sorted(raised(node, leader, count) for node in fault.of))
            real += "" if named == fault.of else f"; the names are those of {node_words(named)}"
            fault = replace(fault, of=named)
    return replace(planned, fault=fault, leader=UNSET, leader_of=UNSET, what=f"{planned.what} ({real})")
