"""Ends each leader's term at a drawn moment.  `faults.ambush_script.LeaderTerm` has what one scene draws.

    a node rises       It gets reads of what was acknowledged last, and writes.  It falls at once, after some messages,
                       at its first acknowledged write, or after a while.
    a leader falls     A partition leaves one majority, and the messages under way are lost.  Nodes of that majority may
                       restart, or get old messages.
    rivals             No message passes until two nodes have called.  Then all others hear both, and hear them again
                       whenever they have sent news.
    a node sends news  It may restart at once, as a voter that forgets its vote.  Or it may get old messages.
    a write succeeds   It is read on each other node that seems to lead.

If no node rises in time, the busiest node of the majority is taken for the leader.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from itertools import cycle, permutations
from random import Random

from faults.ambush_script import LeaderTerm
from harness.backends.steps import Step
from harness.run.reactive.ambush.archive import Archive
from harness.run.reactive.ambush.fault_clock import FaultClock, Link, links_between
from harness.run.reactive.ambush.lookout import Lookout
from harness.run.reactive.ambush.requests import Requests, Write
from harness.run.tasks import Future, spawn

CALM_ROUNDS, RETRY_ROUNDS = 0.5, 0.05
ANSWER_ROUNDS, RISE_ROUNDS = 1.0, 2.5
"""The longest waits for a leader's first answer, and for the next leader."""
RESTARTS_MAX, DELIVERIES_MAX = 3, 8
"""In one scene.  Where kinds are sizes, much is news, and the nodes would never come to serve."""
NO_TERM = LeaderTerm(seed=0)
"""Before the first scene and after the last, nothing follows from news."""


class TermRunner:
    def __init__(self, script: Sequence[LeaderTerm], clock: FaultClock) -> None:
        self.played = 0
        self._script, self._clock = script, clock
        self._nodes = range(clock.plan.electable)
        self._lookout = Lookout(clock, on_news=self._on_news, on_call=self._on_call, on_rise=self._on_rise)
        self._requests = Requests(clock, self._on_answer)
        self._archive = Archive(clock)
        self._term = NO_TERM
        self._random = Random(0)
        self._turn = 0
        """Rises and falls count up, so that a wait of an earlier turn does nothing when it ends."""
        self._leader: int | None = None
        self._fallen: int | None = None  # if it is to be read
        self._majority: list[int] = []
        self._awaited_messages = self._last_message_at = 0
        self._awaits_answer = False
        self._restarts_left = self._deliveries_left = self._retries_left = 0
        self._callers: list[int] | None = None  # while rivals are awaited
        self._calls: list[Step] = []  # of the rivals, until the next partition
        self._probe: Future[None] = Future()  # ends with the answer to a write of the opening
        self._news_at: dict[int, int] = {}
        self._checked: tuple[int, int] | None = None  # the turn and the node of the last write that was read elsewhere

    def begin(self) -> None:
        self._clock.listen(["send"], self._on_message)
        spawn(self._open())

    async def _open(self) -> None:
        """Wait until the nodes serve, and then learn what a leader sends."""
        for node in cycle(self._nodes):
            if self._requests.last_acknowledged or not self._requests.can_write:
                break
            self._probe = self._sleep(RISE_ROUNDS)
            self._requests.write(node, 1)
            await self._probe
            await self._sleep(RETRY_ROUNDS)
        if not self._requests.can_write:
            await self._sleep(RISE_ROUNDS)
        self._lookout.count_anew()
        await self._sleep(CALM_ROUNDS / 2)
        self._requests.write(self._lookout.busiest(self._nodes), 1)
        await self._sleep(CALM_ROUNDS / 2)
        self._rise(self._lookout.learn())

    def _sleep(self, rounds: float) -> Future[None]:
        over: Future[None] = Future()
        self._clock.later(rounds, over.set)
        return over

    def _in_this_turn(self, act: Callable[[], None]) -> Callable[[], None]:
        turn = self._turn

        def unless_outdated() -> None:
            if turn == self._turn:
                act()

        return unless_outdated

    def _next_turn(self) -> None:
        self._turn += 1
        self._awaited_messages, self._awaits_answer = 0, False

    # What the nodes do

    def _on_message(self, message: Step) -> None:
        if message.node not in self._nodes or message.peer not in self._nodes:
            return
        self._archive.file(message)
        self._lookout.see(message)
        link, now = (message.node, message.peer), self._clock.now()
        # A message to all peers counts once.
        if self._awaited_messages and now > self._last_message_at and self._leader in link and self._is_open(link):
            self._awaited_messages, self._last_message_at = self._awaited_messages - 1, now
            if not self._awaited_messages:
                self._clock.soon(self._in_this_turn(self._fall))

    def _is_open(self, link: Link) -> bool:
        return link not in self._clock.cut

    def _on_rise(self, node: int) -> None:
        self._clock.soon(self._rise, node)

    def _on_news(self, message: Step) -> None:
        if self._news_at.get(message.node) != self._clock.now():
            self._news_at[message.node] = self._clock.now()
            self._clock.soon(self._after_news, message.node)  # by then, it has sent all that it sends at once

    def _after_news(self, node: int) -> None:
        news = self._lookout.last_burst(node)
        heard = [message for message in news if self._is_open((node, message.peer))]
        is_an_answer = len(news) == 1
        if heard and is_an_answer and self._happens(self._term.restarts):
            self._restart(node)
            return
        if self._happens(self._term.repeats):
            self._deliver([message for message in heard if not message.is_stream])
        if self._happens(self._term.old_messages) or (self._calls and self._term.old_messages):
            self._deliver_old(node)

    def _on_call(self, node: int) -> None:
        if self._callers is None or node in self._callers or node == self._leader:
            return
        self._callers.append(node)
        if len(self._callers) == 2:
            self._clock.soon(self._let_rivals_be_heard, self._callers)
            self._callers = None

    def _let_rivals_be_heard(self, rivals: list[int]) -> None:
        self._partition(links_between([[rival] for rival in rivals]), list(self._nodes))
        self._calls = [call for rival in rivals for call in self._lookout.last_call(rival) if call.peer not in rivals]
        self._random.shuffle(self._calls)
        self._clock.deliver(self._calls)

    def _on_answer(self, node: int, write: Write | None, has_succeeded: bool) -> None:
        self._probe.set()
        if not has_succeeded:
            if self._awaits_answer and node == self._leader and self._retries_left:  # it may not serve yet
                self._retries_left -= 1
                self._clock.later(RETRY_ROUNDS, self._in_this_turn(lambda: self._requests.write(node, 1)))
            return
        if write is not None and self._leader is not None and self._checked != (self._turn, node):
            self._checked = self._turn, node
            for other in self._nodes:
                if other != node and (
                    other in (self._clock.paused, self._fallen) or self._lookout.seems_to_lead(other)
                ):
                    self._requests.read(other, write)
        if self._awaits_answer and node == self._leader:
            self._awaits_answer = False
            self._clock.soon(self._in_this_turn(self._fall))

    # What the ambush does

    def _rise(self, leader: int) -> None:
        self._leader = leader
        self._next_turn()
        if self.played == len(self._script):
            self._end(leader)
            return
        term = self._term = self._script[self.played]
        self._random = Random(term.seed)
        self.played += 1
        self._restarts_left, self._deliveries_left, self._retries_left = RESTARTS_MAX, DELIVERIES_MAX, term.retries
        fall = "later" if self._calls else term.fall  # both rivals shall come to answer a write
        if fall == "at-once":
            self._clock.soon(self._in_this_turn(self._fall))
            return
        if fall == "at-message":
            self._awaited_messages, self._last_message_at = term.messages, self._clock.now()
        self._awaits_answer = fall == "at-answer" and self._requests.gets_answers
        if term.reads and (last := self._requests.last_acknowledged):
            self._requests.read_watched(leader)
            reached = [node for node in self._nodes if self._is_open((leader, node))]
            self._requests.read(self._random.choice(reached), last)
        self._requests.write(leader, max(term.writes, 1) if self._calls else term.writes)
        at_the_latest = ANSWER_ROUNDS if self._awaits_answer else self._random.uniform(0.3, 0.7)
        self._clock.later(at_the_latest, self._in_this_turn(self._fall))

    def _end(self, leader: int) -> None:
        """The script is over.  The last leader gets the reads, and the partition ends a little later."""
        if self._term is not NO_TERM:
            self._term = NO_TERM
            self._requests.read_watched(leader)
            self._requests.write(leader, 1)
            self._clock.later(CALM_ROUNDS, self._clock.repartition, ())

    def _fall(self) -> None:
        term, leader = self._term, self._leader
        assert leader is not None
        self._fallen = leader if term.hasty else None
        others = [node for node in self._nodes if node != leader]
        self._random.shuffle(others)
        if term.narrow:
            others.sort(key=lambda node: node in self._majority)
        if term.then == "rivals":
            self._partition(list(permutations(self._nodes, 2)), others)
            self._callers = []
        else:
            others = self._to_next_majority(leader, others)
        self._requests.write(leader, term.late_writes)
        for node in others:
            if term.hasty or self._happens(term.restarts * 2 / len(others)):
                self._restart(node)
            elif self._happens(term.old_messages):
                self._deliver_old(node)
        if term.then == "with-it" and not (self._happens(term.restarts) and self._restart(leader)):
            self._rise(leader)

    def _to_next_majority(self, leader: int, others: list[int]) -> list[int]:
        """Return the nodes at which restarts and old messages aim."""
        term = self._term
        order = [leader, *others] if term.then == "with-it" else [*others, leader]
        size = len(self._nodes) // 2 + 1
        if self._clock.plan.keeps_size:  # a quorum of 3f + 1 nodes is more than a majority
            size = len(self._nodes) - (len(self._nodes) - 1) // 3
        majority, rest = order[:size], order[size:]
        in_both = [node for node in majority if node in self._majority and node != leader]
        groups = [majority, *([node] for node in rest)] if term.scattered else [majority, rest]
        self._partition(links_between(groups), majority, pause=leader if term.paused else None)
        self._majority = majority
        return in_both if term.narrow and in_both else others

    def _partition(self, links: list[Link], electable: list[int], *, pause: int | None = None) -> None:
        self._next_turn()
        self._callers, self._calls = None, []
        self._clock.repartition(links, pause=pause)
        self._archive.next_partition()
        self._clock.later(RISE_ROUNDS - CALM_ROUNDS, self._in_this_turn(self._lookout.count_anew))
        self._clock.later(RISE_ROUNDS, self._in_this_turn(lambda: self._rise(self._lookout.busiest(electable))))

    def _happens(self, chance: float) -> bool:
        return self._random.random() < chance

    def _restart(self, node: int) -> bool:
        if not self._restarts_left or not self._clock.restart(node):
            return False
        self._restarts_left -= 1
        if self._term.old_messages:
            self._deliver_old(node)
        return True

    def _deliver_old(self, node: int) -> None:
        if calls := [call for call in self._calls if call.peer == node and not call.is_stream]:
            self._deliver(calls[::-1])  # a node that has forgotten its answer shall now hear the other rival first
            return
        draw = self._archive.flood if self._happens(self._term.floods) else self._archive.few
        self._deliver(draw(node, self._random))

    def _deliver(self, messages: list[Step]) -> None:
        if messages and self._deliveries_left:
            self._deliveries_left -= 1
            self._clock.deliver(messages)
