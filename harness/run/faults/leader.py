"""Finds the current leader by asking the nodes, and aims a fault at it.

The nemesis calls `find_leader` and `aim_at_leader` just before it starts a fault that the plan aims at the leader.  The
plan does not store which node that was, so a replay asks again.  `LeaderTracker` serves clients that follow the leader.

Each node answers the request "leader" with the name of a node, which counts as a vote.  Only a node that names itself
can win, because followers go on naming a dead leader.  A deposed leader may name itself, too.  So the node with the
most votes wins, and a tie gives no leader.

Throughout, `electable` is the number of nodes that can lead.  They are the first nodes of the cluster.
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

LEADER_REQUEST = Op("", "", "leader", client="nemesis/leader")
ANSWER_TIMEOUT_NS = SECOND
POLL_INTERVAL_NS = 100 * MILLISECOND
LEADER_TIMEOUT_NS = 10 * SECOND
"""How long a fault waits for an election.  It waits for the campaign's `deadline_s` if that is longer."""
QUOTED_ANSWERS_MAX = 7
"""The maximum number of answers in the message that no leader was found."""


def elected_leader(votes: Mapping[int, int], *, votes_min: int = 1) -> int | None:
    """Return the leader, or None.  `votes` maps each node that has answered to the node that it has named."""
    tally = Counter(candidate for candidate in votes.values() if votes.get(candidate) == candidate)
    most_votes = max([votes_min, *tally.values()])
    winners = [candidate for candidate, count in tally.items() if count == most_votes]
    return winners[0] if len(winners) == 1 else None


async def find_leader(
    backend: Backend, electable: int, *, timeout_ns: int, is_cancelled: Callable[[], bool]
) -> int | str:
    """Poll the nodes until one leads.  Return its number, or a line that says why no leader was found."""
    deadline = backend.now() + timeout_ns
    while True:
        found = await _poll_nodes(backend, electable)
        if is_cancelled():
            return found if isinstance(found, str) else "the leader was found only after the fault's end"
        if isinstance(found, int) or backend.now() >= deadline:
            return found
        await sleep(backend, POLL_INTERVAL_NS)


class LeaderTracker:
    """Polls the nodes between `start` and `stop`, and keeps in `leader` the latest leader that is one of `nodes`."""

    def __init__(self, backend: Backend, electable: int, nodes: Collection[int]) -> None:
        self.leader: int | None = None
        self._backend, self._electable, self._nodes = backend, electable, nodes
        self._started = self._stopped = False

    def start(self) -> None:
        if not self._started:
            self._started = True
            spawn(self._keep_polling())

    def stop(self) -> None:
        self._stopped = True

    async def _keep_polling(self) -> None:
        while not self._stopped:
            found = await _poll_nodes(self._backend, self._electable)
            if isinstance(found, int) and found in self._nodes:
                self.leader = found
            await sleep(self._backend, POLL_INTERVAL_NS)


def _poll_nodes(backend: Backend, electable: int) -> Future[int | str]:
    """Ask each electable node once.  The result is the leader, or a line that quotes the answers."""
    node_names = backend.agents()[:electable]
    majority = len(node_names) // 2 + 1
    votes: dict[int, int] = {}
    found: Future[int | str] = Future()

    def on_answer(node: int, answer: Answer) -> None:
        if answer.outcome == "ok" and answer.value in node_names:
            votes[node] = node_names.index(answer.value)
        if (leader := elected_leader(votes, votes_min=majority)) is not None:
            found.set(leader)  # do not wait for the other nodes, which cannot change a majority

    def on_done(answers: dict[int, Answer]) -> None:
        if (leader := elected_leader(votes)) is not None:
            found.set(leader)
            return
        quoted_nodes = sorted(answers)[:QUOTED_ANSWERS_MAX]
        quotes = (clip(repr(answers[node].error or answers[node].value), 120) for node in quoted_nodes)
        found.set(f"no leader was found; the nodes answered {', '.join(quotes)}")

    Survey(
        backend,
        range(len(node_names)),
        LEADER_REQUEST,
        timeout_ns=ANSWER_TIMEOUT_NS,
        started=lambda _: None,
        answered=on_answer,
        done=on_done,
    )
    return found


def aim_at_leader(planned: PlannedFault, leader: int, electable: int) -> PlannedFault:
    """Return the fault with its actual node numbers, now that the leader is known.

    A fault that aims at the leader is planned as if node 0 led.  So the electable nodes are rotated: if node 2 of three
    leads, the planned nodes 0, 1 and 2 become 2, 0 and 1.
    """
    fault = planned.fault
    note = f"node {leader} leads"
    if isinstance(fault, LinksFault):
        fault = replace(fault, links=rotated(fault.links, leader, electable))
    elif isinstance(fault, NodesFault):
        # `raised` rotates one node number, and `rotated` does that for both ends of each link.
        nodes = tuple(sorted(raised(node, leader, electable) for node in fault.nodes))
        fault = replace(fault, nodes=nodes)
        if nodes != (leader,):
            note += f"; on node {', '.join(map(str, nodes))}"
        if isinstance(fault, Dns) and fault.of:  # `of` has the nodes whose host names are affected
            name_owners = tuple(sorted(raised(node, leader, electable) for node in fault.of))
            if name_owners != fault.of:
                note += f"; the names are those of {node_words(name_owners)}"
            fault = replace(fault, of=name_owners)
    return replace(planned, fault=fault, leader=UNSET, leader_of=UNSET, what=f"{planned.what} ({note})")
