"""The ambush for a subject with a leader: deposes one leader after another, each at a drawn moment.

An *ambush* is a fault that times partitions and restarts by the nodes' messages.  `Ambusher` starts a `TermRunner` with
the plan's script.  The script has one `faults.ambush_script.LeaderTerm` for each leader, which gives the choices below.
The runner first waits until the cluster serves, and lets `leader_detector` learn what a leader sends.  Then it goes
through this cycle:

1. **A node is elected.**  It gets reads of the latest acknowledged writes, and new writes.
2. **It is deposed:** at once, after some messages, at its first acknowledged write, or after a while.  A new partition
   leaves one majority, and drops the messages in flight.  Nodes of that majority may restart, or get old messages.
3. **The runner waits for the next leader.**  If it detects none in time, it takes the busiest node of the majority.

In step 2, a term may instead ask for *rivals*.  All links are then blocked until two nodes have asked for votes.  The
other nodes get the requests of both candidates, and may get them again later.

Two more events get a reaction at any time:

- **A node sends news:** a kind of message that its link has not carried lately, such as a vote.  The node may then be
  restarted, which tests that it remembers its vote.  Or it may get old messages.
- **A write succeeds.**  It is read on each other node that may think it leads, to catch a stale read.

These fields of a term choose among the variants:

    fall          when the leader is deposed: "at-once", "at-message", "at-answer" or "later"
    then          the next majority is "with-it" or "without-it" (the leader), or "rivals" come first
    narrow        the next majority shares as few nodes as possible with the last one
    scattered     the nodes outside the majority cannot reach each other either
    hasty         the followers restart when the leader is deposed
    late_writes   the number of writes that the leader gets after it is deposed

`restarts`, `old_messages`, `repeats` (news arrives twice) and `floods` (many old messages, not a few) are chances.

Times are in *rounds*.  One round is about the subject's election timeout.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from itertools import cycle, permutations
from random import Random

from faults.ambush_script import LeaderTerm
from harness.backends.steps import Step
from harness.run.reactive.ambush.archive import MessageArchive
from harness.run.reactive.ambush.fault_clock import FaultClock, Link, links_between
from harness.run.reactive.ambush.leader_detector import LeaderDetector
from harness.run.reactive.ambush.requests import Requests, Write
from harness.run.tasks import Future, spawn

OBSERVE_ROUNDS = 0.5
"""How long the traffic is observed to find the busiest node."""
RETRY_ROUNDS = 0.05
"""The pause before a failed write is retried."""
ANSWER_TIMEOUT_ROUNDS = 1.0
"""The longest wait for a leader's first acknowledgement."""
ELECTION_TIMEOUT_ROUNDS = 2.5
"""The longest wait for the next leader."""
RESTARTS_MAX, DELIVERIES_MAX = 3, 8
"""The most restarts, and deliveries of old messages, in one term.

If messages are told apart only by their size, many look like news.  Without a limit, the nodes would never serve.
"""
NO_TERM = LeaderTerm(seed=0)
"""The current term before the script begins and after it ends.  All its chances are zero, so news has no effect."""


class TermRunner:
    """Plays the terms of a script.  `played` is the number of terms that have begun."""

    def __init__(self, script: Sequence[LeaderTerm], clock: FaultClock) -> None:
        self.played = 0
        self._script, self._clock = script, clock
        self._nodes = range(clock.plan.electable)
        self._detector = LeaderDetector(
            clock, on_news=self._on_news, on_candidacy=self._on_candidacy, on_elected=self._on_elected
        )
        self._requests = Requests(clock, self._on_answer)
        self._archive = MessageArchive(clock)
        self._term = NO_TERM
        self._random = Random(0)
        self._generation = 0  # counts elections and partitions, so that outdated timers can be ignored
        self._leader: int | None = None
        self._old_leader_to_read: int | None = None  # a deposed leader that may not have noticed yet
        self._majority: list[int] = []
        # The conditions that depose the current leader: a number of its messages, or its first acknowledgement.
        self._messages_until_deposed = 0
        self._last_counted_at = 0
        self._deposes_at_answer = False
        # What is left of the current term's limits:
        self._restarts_left = self._deliveries_left = self._retries_left = 0
        self._candidates: list[int] | None = None  # a list only while the runner waits for two rivals
        self._rival_requests: list[Step] = []  # their requests for votes, until the next partition
        self._first_write_done: Future[None] = Future()
        self._last_news_at: dict[int, int] = {}
        self._last_cross_read: tuple[int, int] | None = None  # the generation and writer in `_read_on_other_leaders`

    def start(self) -> None:
        self._clock.listen(["send"], self._on_message)
        spawn(self._find_first_leader())

    async def _find_first_leader(self) -> None:
        """Wait until the cluster serves, learn what a leader sends, and begin the first term."""
        clock, requests = self._clock, self._requests
        if requests.can_write:
            for node in cycle(self._nodes):
                if requests.last_acknowledged:
                    break
                self._first_write_done = clock.sleep(ELECTION_TIMEOUT_ROUNDS)  # an answer ends this wait early
                requests.write(node, 1)
                await self._first_write_done
                await clock.sleep(RETRY_ROUNDS)
        else:
            await clock.sleep(ELECTION_TIMEOUT_ROUNDS)
        self._detector.reset_traffic()
        await clock.sleep(OBSERVE_ROUNDS / 2)
        requests.write(self._detector.busiest(self._nodes), 1)  # so that the traffic has more than heartbeats
        await clock.sleep(OBSERVE_ROUNDS / 2)
        self._begin_term(self._detector.learn())

    def _unless_outdated(self, action: Callable[[], None]) -> Callable[[], None]:
        """Return a callback that calls `action`, unless an election or a partition has come in between."""
        generation = self._generation

        def call() -> None:
            if generation == self._generation:
                action()

        return call

    def _next_generation(self) -> None:
        """Cancel the timers and the conditions that would depose the previous leader."""
        self._generation += 1
        self._messages_until_deposed = 0
        self._deposes_at_answer = False

    # Reactions to what the nodes do

    def _on_message(self, message: Step) -> None:
        if message.node not in self._nodes or message.peer not in self._nodes:
            return
        self._archive.add(message)
        self._detector.observe(message)
        if not self._messages_until_deposed:
            return
        link, now = (message.node, message.peer), self._clock.now()
        # Messages of the same nanosecond, such as a broadcast, count as one.
        if now > self._last_counted_at and self._leader in link and self._is_open(link):
            self._messages_until_deposed -= 1
            self._last_counted_at = now
            if not self._messages_until_deposed:
                self._depose_soon()

    def _is_open(self, link: Link) -> bool:
        return link not in self._clock.blocked_links

    def _on_elected(self, node: int) -> None:
        self._clock.call_soon(self._begin_term, node)

    def _on_news(self, message: Step) -> None:
        if self._last_news_at.get(message.node) != self._clock.now():
            self._last_news_at[message.node] = self._clock.now()
            self._clock.call_soon(self._react_to_news, message.node)  # by then, it has sent to all its peers

    def _react_to_news(self, node: int) -> None:
        """Perhaps restart a node that has sent news, duplicate what it has sent, or give it old messages."""
        sent = self._detector.last_burst(node)
        arriving = [message for message in sent if self._is_open((node, message.peer))]
        is_reply = len(sent) == 1  # a vote goes to one peer, and a request for votes goes to all
        if arriving and is_reply and self._happens(self._term.restarts):
            self._restart(node)
            return
        if self._happens(self._term.repeats):
            self._deliver([message for message in arriving if not message.is_stream])
        if self._happens(self._term.old_messages) or (self._rival_requests and self._term.old_messages):
            self._deliver_old_messages(node)

    def _on_candidacy(self, node: int) -> None:
        if self._candidates is None or node in self._candidates or node == self._leader:
            return
        self._candidates.append(node)
        if len(self._candidates) == 2:
            self._clock.call_soon(self._release_rivals, self._candidates)
            self._candidates = None

    def _release_rivals(self, rivals: list[int]) -> None:
        """Open all links except those between the rivals, and deliver their requests for votes in a random order."""
        self._repartition(links_between([[rival] for rival in rivals]), list(self._nodes))
        self._rival_requests = [
            request
            for rival in rivals
            for request in self._detector.last_candidacy(rival)
            if request.peer not in rivals
        ]
        self._random.shuffle(self._rival_requests)
        self._clock.deliver(self._rival_requests)

    def _on_answer(self, node: int, write: Write | None, succeeded: bool) -> None:
        self._first_write_done.set()
        is_awaited = self._deposes_at_answer and node == self._leader
        if not succeeded:
            if is_awaited and self._retries_left:  # a new leader may not serve yet
                self._retries_left -= 1
                self._clock.call_later(RETRY_ROUNDS, self._unless_outdated(lambda: self._requests.write(node, 1)))
            return
        if write is not None and self._leader is not None:
            self._read_on_other_leaders(node, write)
        if is_awaited:
            self._deposes_at_answer = False
            self._depose_soon()

    def _read_on_other_leaders(self, writer: int, write: Write) -> None:
        """Read an acknowledged write on each other node that may think it leads.

        Of several writes in a row that `writer` acknowledges, only the first is read, until the next election or
        partition.
        """
        if self._last_cross_read == (self._generation, writer):
            return
        self._last_cross_read = self._generation, writer
        for node in self._nodes:
            is_old_leader = node in (self._clock.paused_node, self._old_leader_to_read)
            if node != writer and (is_old_leader or self._detector.seems_to_lead(node)):
                self._requests.read(node, write)

    # The cycle of terms

    def _begin_term(self, leader: int) -> None:
        """Take the script's next term for this leader: send its requests, and arrange when it is deposed."""
        self._leader = leader
        self._next_generation()
        if self.played == len(self._script):
            self._finish(leader)
            return
        term = self._term = self._script[self.played]
        self._random = Random(term.seed)
        self.played += 1
        self._restarts_left, self._deliveries_left, self._retries_left = RESTARTS_MAX, DELIVERIES_MAX, term.retries
        when, writes = term.fall, term.writes
        if self._rival_requests:  # both rivals may have won, so give each the time to acknowledge a write
            when, writes = "later", max(writes, 1)
        if when == "at-once":
            self._depose_soon()
            return
        if when == "at-message":
            self._messages_until_deposed = term.messages
            self._last_counted_at = self._clock.now()
        self._deposes_at_answer = when == "at-answer" and self._requests.gets_answers
        if term.reads and (last_write := self._requests.last_acknowledged):
            self._requests.read_watched(leader)  # reads the latest writes that earlier leaders have acknowledged
            reachable = [node for node in self._nodes if self._is_open((leader, node))]
            self._requests.read(self._random.choice(reachable), last_write)
        self._requests.write(leader, writes)
        timeout_rounds = ANSWER_TIMEOUT_ROUNDS if self._deposes_at_answer else self._random.uniform(0.3, 0.7)
        self._clock.call_later(timeout_rounds, self._unless_outdated(self._depose))

    def _finish(self, leader: int) -> None:
        """End the script, once: read from the last leader and write to it, and end the partition a little later."""
        if self._term is not NO_TERM:
            self._term = NO_TERM
            self._requests.read_watched(leader)
            self._requests.write(leader, 1)
            self._clock.call_later(OBSERVE_ROUNDS, self._clock.repartition, ())

    def _depose_soon(self) -> None:
        self._clock.call_soon(self._unless_outdated(self._depose))

    def _depose(self) -> None:
        """End the current term by a new partition, and restart other nodes or give them old messages."""
        term, leader = self._term, self._leader
        assert leader is not None
        # In a `hasty` term all followers restart, and so may replace the leader before it notices.
        self._old_leader_to_read = leader if term.hasty else None
        followers = [node for node in self._nodes if node != leader]
        self._random.shuffle(followers)
        if term.narrow:  # the next majority shall share as few nodes as possible with the last
            followers.sort(key=lambda node: node in self._majority)
        if term.then == "rivals":
            self._repartition(list(permutations(self._nodes, 2)), followers)
            self._candidates = []
            targets = followers
        else:
            targets = self._form_next_majority(leader, followers)
        self._requests.write(leader, term.late_writes)
        for node in targets:
            if term.hasty or self._happens(term.restarts * 2 / len(targets)):
                self._restart(node)
            elif self._happens(term.old_messages):
                self._deliver_old_messages(node)
        if term.then == "with-it":  # the leader is in the new majority, so it goes on leading unless it restarts
            has_restarted = self._happens(term.restarts) and self._restart(leader)
            if not has_restarted:
                self._begin_term(leader)

    def _form_next_majority(self, leader: int, followers: list[int]) -> list[int]:
        """Partition the cluster so that one majority remains.  Return the targets for restarts and old messages."""
        term = self._term
        order = [leader, *followers] if term.then == "with-it" else [*followers, leader]
        size = len(self._nodes) // 2 + 1
        if self._clock.plan.keeps_size:  # a Byzantine protocol, whose quorum is 2f + 1 of 3f + 1 nodes
            size = len(self._nodes) - (len(self._nodes) - 1) // 3
        majority, minority = order[:size], order[size:]
        in_both_majorities = [node for node in majority if node in self._majority and node != leader]
        groups = [majority, *([node] for node in minority)] if term.scattered else [majority, minority]
        self._repartition(links_between(groups), majority, pause=leader if term.paused else None)
        self._majority = majority
        return in_both_majorities if term.narrow and in_both_majorities else followers

    def _repartition(self, links: list[Link], electable: list[int], *, pause: int | None = None) -> None:
        """Block these links.  If no election is detected in time, the busiest of `electable` counts as the leader."""
        self._next_generation()
        self._candidates = None
        self._rival_requests = []
        self._clock.repartition(links, pause=pause)
        self._archive.start_epoch()

        def assume_leader() -> None:
            self._begin_term(self._detector.busiest(electable))

        observe_from = ELECTION_TIMEOUT_ROUNDS - OBSERVE_ROUNDS
        self._clock.call_later(observe_from, self._unless_outdated(self._detector.reset_traffic))
        self._clock.call_later(ELECTION_TIMEOUT_ROUNDS, self._unless_outdated(assume_leader))

    # Restarts and old messages

    def _happens(self, chance: float) -> bool:
        return self._random.random() < chance

    def _restart(self, node: int) -> bool:
        """Restart a node, and give it old messages if the term has any.  Return whether that was allowed."""
        if not self._restarts_left or not self._clock.restart(node):
            return False
        self._restarts_left -= 1
        if self._term.old_messages:
            self._deliver_old_messages(node)
        return True

    def _deliver_old_messages(self, node: int) -> None:
        """Give a node the rivals' requests again if there are any, and otherwise messages from the archive."""
        if requests := [request for request in self._rival_requests if request.peer == node and not request.is_stream]:
            self._deliver(requests[::-1])  # reversed, so that a node that forgot its vote now votes for the other rival
            return
        draw = self._archive.draw_flood if self._happens(self._term.floods) else self._archive.draw_few
        self._deliver(draw(node, self._random))

    def _deliver(self, messages: list[Step]) -> None:
        if messages and self._deliveries_left:
            self._deliveries_left -= 1
            self._clock.deliver(messages)
