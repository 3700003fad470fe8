"""The ambush for a Byzantine protocol: forces view changes, and has the Byzantine nodes lie during each.

A *view* is the time of one leader.  Safety bugs tend to hide in the change of views, when some nodes have locked or
decided a proposal that the new leader does not know.  `Ambusher` starts a `ViewChangeRunner` with the plan's script,
which has one `faults.ambush_script.ViewChange` for each change.  The runner brings that state about in four steps:

1. **Wait for a leader.**  With all links open, it writes until a leader proposes that gives a Byzantine node the drawn
   role: the old leader, the new leader, or a voter.
2. **Interrupt the view.**  From a drawn phase on, such as the votes, messages reach only a few correct nodes, the
   *witnesses*.  Only they may lock or decide.  The next views may be interrupted too, each without the last witnesses,
   so that different nodes lock rival proposals.
3. **Force the change.**  It partitions the witnesses away.  The other nodes time out, and need a Byzantine node for
   their quorum.  If that node is to be the new leader, the proposals of the leaders before it are blocked.
4. **Lie.**  During the change, the Byzantine nodes send volleys of forged messages.  As the old leader, a Byzantine
   node lies from step 1 on.

In a `ViewChange`, `step` is the number of the phase at which the view is interrupted, and `further_breaks` is the
number of following views that are interrupted too.  With `keeps_witness`, step 3 leaves the witnesses connected.
`ProposalTracker` infers the leader and the phases from the messages, and must not learn from those during a fault.

Times are in *rounds*.  One round is about the subject's view timeout.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from random import Random

from faults.ambush_script import ViewChange
from faults.kinds.liar import Liar, draw_ways
from harness.backends.steps import Step
from harness.run.reactive.ambush.fault_clock import FaultClock, Link, links_between
from harness.run.reactive.ambush.proposals import ObservedMessage, ProposalTracker
from harness.run.reactive.ambush.requests import Requests
from harness.run.tasks import Future, spawn

PAUSE_ROUNDS = 0.3
"""The time without faults before each view change."""
WRITE_INTERVAL_ROUNDS, WRITES_MAX = 0.1, 8
"""The pace and the maximum number of the writes that make leaders propose, until a suitable one does."""
INTERRUPTION_ROUNDS = 0.15
"""How long the messages of an interrupted view are blocked."""
PROPOSAL_TIMEOUT_ROUNDS = 3.0
"""The longest wait for the proposal of a new leader."""
NEW_LEADER_ROUNDS = 0.3
"""The time that the new leader gets before the witnesses return."""
LEADERS_SKIPPED_MAX = 2
"""The maximum number of correct leaders that are silenced so that a Byzantine node gets to lead."""
LIES_PER_VOLLEY = 8


class ViewChangeRunner:
    """Plays the view changes of a script.  `played` is the number of those that have begun."""

    def __init__(self, script: Sequence[ViewChange], byzantine: tuple[int, ...], clock: FaultClock) -> None:
        self.played = 0
        self._script, self._byzantine, self._clock = script, byzantine, clock
        self._nodes = range(clock.plan.electable)
        self._correct = [node for node in self._nodes if node not in byzantine]
        self._requests = Requests(clock, on_answer=lambda *_: None)
        self._tracker = ProposalTracker(clock)
        self._listener: Callable[[ObservedMessage], None] | None = None  # set by the step that is waiting

    def start(self) -> None:
        self._clock.listen(["send"], self._on_message)
        spawn(self._play_script())

    async def _play_script(self) -> None:
        # First learn the order in which the nodes lead.
        await self._write_until_proposal(lambda: len(self._tracker.successors) == len(self._nodes), Random(0))
        for view_change in self._script:
            await self._clock.sleep(PAUSE_ROUNDS)
            self.played += 1
            await self._play(view_change, Random(view_change.seed))

    async def _play(self, view_change: ViewChange, random: Random) -> None:
        clock = self._clock
        faulty_max = len(self._byzantine)  # with more nodes away, the rest would have no quorum
        lying = Liar(
            nodes=self._byzantine,
            seed=view_change.seed,
            round_ns=clock.round_ns,
            rate=1,
            ways=draw_ways(random),
            volley=LIES_PER_VOLLEY,
            only_volleys=True,
        )

        # Wait for a leader.
        lies_as_old_leader = view_change.role == "old-leader"
        lies = clock.start_lying(lying) if lies_as_old_leader else []
        await self._write_until_proposal(lambda: self._is_leader_suitable(view_change), random)

        # Interrupt the view.
        self._tracker.is_learning = False
        old_leader = self._tracker.leader
        witnesses = random.sample(self._correct, min(view_change.witnesses, len(self._correct)))
        await self._interrupt_view(view_change.step, witnesses)
        for _ in range(view_change.further_breaks):
            witnesses = await self._interrupt_next_view(view_change.step, witnesses[:faulty_max], random)

        # Force the change, and lie.
        if not witnesses and old_leader is not None and old_leader in self._correct:
            witnesses = [old_leader]  # if it stayed, it would only send its proposal again
        away = [] if view_change.keeps_witness else witnesses[:faulty_max]
        present = [node for node in self._nodes if node not in away]
        writer = random.choice([node for node in self._correct if node in present])
        clock.repartition(links_between([away, present]))
        self._requests.write(writer, 1)
        if not lies_as_old_leader:
            lies = clock.start_lying(lying)
        await self._wait_for_new_leader(view_change, away, present)

        self._requests.read_watched(writer)
        await clock.sleep(NEW_LEADER_ROUNDS)
        clock.lift(lies)
        clock.repartition(())
        self._tracker.is_learning = view_change.learns_after

    async def _write_until_proposal(self, is_suitable: Callable[[], bool], random: Random) -> None:
        """Write until a proposal comes while `is_suitable` is true.  After WRITES_MAX writes, any proposal will do."""
        for _ in range(WRITES_MAX):
            self._requests.write(random.choice(self._correct), 1)
            if await self._next_proposer(lambda _: is_suitable(), WRITE_INTERVAL_ROUNDS) is not None:
                return
        self._requests.write(random.choice(self._correct), 1)
        await self._next_proposer(lambda _: True, PROPOSAL_TIMEOUT_ROUNDS)

    async def _interrupt_next_view(self, phase: int, away: list[int], random: Random) -> list[int]:
        """Partition the nodes `away` from the rest, and interrupt the next leader's view.  Return its one witness."""
        present = [node for node in self._nodes if node not in away]
        partition = links_between([away, present])
        self._clock.repartition(partition)
        correct = [node for node in self._correct if node in present] or present
        self._requests.write(random.choice(correct), 1)
        leader = await self._next_proposer(lambda node: node in present, PROPOSAL_TIMEOUT_ROUNDS)
        # The witness will be partitioned away.  If it were the next leader, that would cost a further timeout.
        successor = None if leader is None else self._tracker.successors.get(leader)
        witness = random.choice([node for node in correct if node != successor] or correct)
        await self._interrupt_view(phase, [witness], partition)
        return [witness]

    async def _interrupt_view(self, phase: int, witnesses: list[int], already_blocked: Iterable[Link] = ()) -> None:
        """Block a node's links to all but the witnesses as soon as it sends a message of this phase or a later one.

        Phase 0 is the proposal.  The next proposal counts as a later phase.
        """
        phases = self._tracker.phases()
        proposal_kind = phases[0]
        blocked_kinds = [*phases[min(phase, len(phases) - 1) :], proposal_kind]
        blocked_links = set(already_blocked)

        def silence(node: int) -> None:
            links = {(node, peer) for peer in self._nodes if peer != node and peer not in witnesses}
            if not links <= blocked_links:
                blocked_links.update(links)
                self._clock.call_soon(self._clock.repartition, set(blocked_links))

        def on_message(message: ObservedMessage) -> None:
            if message.kind in blocked_kinds:
                silence(message.node)

        if blocked_kinds[0] == proposal_kind and self._tracker.leader is not None:  # its proposal is in flight already
            silence(self._tracker.leader)
        self._listener = on_message
        await self._clock.sleep(INTERRUPTION_ROUNDS)
        self._listener = None

    async def _wait_for_new_leader(self, view_change: ViewChange, away: list[int], present: list[int]) -> None:
        """Wait for a present node's proposal.  If a Byzantine node is to lead, silence correct leaders before it."""
        partition = links_between([away, present])
        for skipped in range(LEADERS_SKIPPED_MAX + 1):
            leader = await self._next_proposer(lambda node: node in present, PROPOSAL_TIMEOUT_ROUNDS)
            waits_for_byzantine = view_change.role == "new-leader" and skipped < LEADERS_SKIPPED_MAX
            if leader is None or leader in self._byzantine or not waits_for_byzantine:
                return
            self._clock.repartition([*partition, *((leader, peer) for peer in present if peer != leader)])
            await self._clock.sleep(INTERRUPTION_ROUNDS)
            self._clock.repartition(partition)

    def _is_leader_suitable(self, view_change: ViewChange) -> bool:
        """Return whether replacing the current leader would give a Byzantine node the role that the script names."""
        leader = self._tracker.leader
        leaders_rotate = len(self._tracker.successors) >= len(self._nodes) - 1
        if leader is None or not leaders_rotate:  # waiting would bring no other leader
            return True
        if view_change.role == "old-leader":
            return leader in self._byzantine
        next_is_byzantine = self._tracker.successors.get(leader) in self._byzantine
        if view_change.role == "new-leader":
            return next_is_byzantine
        return not next_is_byzantine and leader not in self._byzantine

    def _next_proposer(self, is_awaited: Callable[[int], bool], timeout_rounds: float) -> Future[int | None]:
        """Wait until a node that `is_awaited` sends a proposal.  The result is that node, or None after the timeout."""
        proposer: Future[int | None] = Future()

        def on_message(message: ObservedMessage) -> None:
            if message.is_proposal and is_awaited(message.node):
                self._listener = None
                self._clock.call_soon(proposer.set, message.node)  # by then, it has sent to all its peers

        self._listener = on_message
        self._clock.call_later(timeout_rounds, proposer.set)
        return proposer

    def _on_message(self, step: Step) -> None:
        if step.what and step.node in self._nodes and step.peer in self._nodes:
            message = self._tracker.observe(step)
            if self._listener is not None:
                self._listener(message)
