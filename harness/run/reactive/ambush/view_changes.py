"""Forces view changes, and lets the Byzantine nodes lie in each.  A `ViewChange` has what a scene draws.

calm      All links are open.  The scene writes until a suitable leader proposes.
break     A drawn step of that leader's round reaches only the witnesses.  They may lock or decide, alone.
          Some scenes break the next rounds too, each without the last witnesses.  So nodes lock rival proposals.
change    The witnesses are cut off, and the others time out.  They need the liar for their quorum.  If the liar is
          to be the new leader, nobody hears the proposals of the leaders before it.
lie       Each step of the change may get a volley of lies.  An old leader has also lied before the break.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from random import Random

from faults.ambush_script import ViewChange
from faults.kinds.liar import Liar, draw_ways
from harness.backends.steps import Step
from harness.run.reactive.ambush.fault_clock import FaultClock, Link, links_between
from harness.run.reactive.ambush.requests import Requests
from harness.run.reactive.ambush.rounds import Rounds, Sent
from harness.run.tasks import Future, spawn

CALM_ROUNDS = 0.3
WRITE_EVERY_ROUNDS, WRITES_MAX = 0.1, 8
"""While a scene waits for its leader."""
BREAK_ROUNDS = 0.15
CHANGE_ROUNDS, AFTERMATH_ROUNDS = 3.0, 0.3
"""The longest wait for a new leader, and the time that it then gets before the witnesses return."""
LEADERS_SKIPPED_MAX = 2
VOLLEY = 8


class ViewChangeRunner:
    def __init__(self, script: Sequence[ViewChange], liars: tuple[int, ...], clock: FaultClock) -> None:
        self.played = 0
        self._script, self._liars, self._clock = script, liars, clock
        self._nodes = range(clock.plan.electable)
        self._correct = [node for node in self._nodes if node not in liars]
        self._requests = Requests(clock, lambda *_: None)
        self._rounds = Rounds(clock)
        self._watcher: Callable[[Sent], None] | None = None

    def begin(self) -> None:
        self._clock.listen(["send"], self._on_message)
        spawn(self._play())

    async def _play(self) -> None:
        await self._write_until(lambda: len(self._rounds.successors) == len(self._nodes), Random(0))
        for view_change in self._script:
            await self._sleep(CALM_ROUNDS)
            self.played += 1
            await self._scene(view_change, Random(view_change.seed))

    async def _scene(self, view_change: ViewChange, random: Random) -> None:
        clock = self._clock
        ways = draw_ways(random)
        liar = Liar(
            nodes=self._liars,
            seed=view_change.seed,
            round_ns=clock.round_ns,
            rate=1,
            ways=ways,
            volley=VOLLEY,
            only_volleys=True,
        )
        is_old_leader = view_change.role == "old-leader"
        lies = clock.let_lie(liar) if is_old_leader else []
        await self._write_until(lambda: self._suits(view_change), random)

        self._rounds.is_calm = False
        old_leader = self._rounds.leader
        witnesses = random.sample(self._correct, min(view_change.witnesses, len(self._correct)))
        await self._break_off(view_change.step, witnesses)
        for _ in range(view_change.further_breaks):
            witnesses = await self._break_next_round(view_change.step, witnesses[: len(self._liars)], random)

        if not witnesses and old_leader is not None and old_leader in self._correct:
            witnesses = [old_leader]  # it would only send its proposal again
        away = [] if view_change.keeps_witness else witnesses[: len(self._liars)]
        present = [node for node in self._nodes if node not in away]
        writer = random.choice([node for node in self._correct if node in present])
        clock.repartition(links_between([away, present]))
        self._requests.write(writer, 1)
        if not is_old_leader:
            lies = clock.let_lie(liar)
        await self._change(view_change, away, present)
        self._requests.read_watched(writer)
        await self._sleep(AFTERMATH_ROUNDS)
        clock.lift(lies)
        clock.repartition(())
        self._rounds.is_calm = view_change.learns_after

    async def _write_until(self, is_suitable: Callable[[], bool], random: Random) -> None:
        """Return at the proposal of a suitable leader, or at last at that of any."""
        for _ in range(WRITES_MAX):
            self._requests.write(random.choice(self._correct), 1)
            if await self._proposal(lambda _: is_suitable(), WRITE_EVERY_ROUNDS) is not None:
                return
        self._requests.write(random.choice(self._correct), 1)
        await self._proposal(lambda _: True, CHANGE_ROUNDS)

    async def _break_next_round(self, step: int, away: list[int], random: Random) -> list[int]:
        """Let the others change their leader, and return the witness of its round.

        The witness will be cut off.  If it were the next leader, that would cost a further timeout.
        """
        present = [node for node in self._nodes if node not in away]
        partition = links_between([away, present])
        self._clock.repartition(partition)
        correct = [node for node in self._correct if node in present] or present
        self._requests.write(random.choice(correct), 1)
        leader = await self._proposal(lambda node: node in present, CHANGE_ROUNDS)
        successor = None if leader is None else self._rounds.successors.get(leader)
        witness = random.choice([node for node in correct if node != successor] or correct)
        await self._break_off(step, [witness], partition)
        return [witness]

    async def _break_off(self, step: int, witnesses: list[int], already_cut: Iterable[Link] = ()) -> None:
        """Cut a node's links to all but the witnesses as soon as it has come to the step, or to a later one."""
        steps = self._rounds.steps()
        kinds = [*steps[min(step, len(steps) - 1) :], steps[0]]
        cut = set(already_cut)

        def silence(node: int) -> None:
            links = {(node, peer) for peer in self._nodes if peer != node and peer not in witnesses}
            if not links <= cut:
                cut.update(links)
                self._clock.soon(self._clock.repartition, set(cut))

        def watch(message: Sent) -> None:
            if message.kind in kinds:
                silence(message.node)

        if kinds[0] == steps[0] and self._rounds.leader is not None:
            silence(self._rounds.leader)
        self._watcher = watch
        await self._sleep(BREAK_ROUNDS)
        self._watcher = None

    async def _change(self, view_change: ViewChange, away: list[int], present: list[int]) -> None:
        partition = links_between([away, present])
        for skipped in range(LEADERS_SKIPPED_MAX + 1):
            leader = await self._proposal(lambda node: node in present, CHANGE_ROUNDS)
            waits_for_liar = view_change.role == "new-leader" and skipped < LEADERS_SKIPPED_MAX
            if leader is None or leader in self._liars or not waits_for_liar:
                return
            self._clock.repartition([*partition, *((leader, peer) for peer in present if peer != leader)])
            await self._sleep(BREAK_ROUNDS)
            self._clock.repartition(partition)

    def _suits(self, view_change: ViewChange) -> bool:
        """A leader that stays can only be replaced, so each scene takes it."""
        leader = self._rounds.leader
        if leader is None or len(self._rounds.successors) < len(self._nodes) - 1:
            return True
        if view_change.role == "old-leader":
            return leader in self._liars
        is_next = self._rounds.successors.get(leader) in self._liars
        return is_next if view_change.role == "new-leader" else not is_next and leader not in self._liars

    def _sleep(self, rounds: float) -> Future[None]:
        over: Future[None] = Future()
        self._clock.later(rounds, over.set)
        return over

    def _proposal(self, is_awaited: Callable[[int], bool], rounds: float) -> Future[int | None]:
        """Return the node that makes the next awaited proposal, or None if there is none in time."""
        leader: Future[int | None] = Future()

        def watch(message: Sent) -> None:
            if message.is_proposal and is_awaited(message.node):
                self._watcher = None
                self._clock.soon(leader.set, message.node)  # by then, the node has sent all that it sends at once

        self._watcher = watch
        self._clock.later(rounds, leader.set)
        return leader

    def _on_message(self, message: Step) -> None:
        if message.what and message.node in self._nodes and message.peer in self._nodes:
            sent = self._rounds.see(message)
            if self._watcher is not None:
                self._watcher(sent)
