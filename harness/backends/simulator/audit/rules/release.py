"""An effect leaves as soon as its records are durable, and no sooner (`output_commit`).  Timers keep in step."""

from __future__ import annotations

from collections import deque

from checkers.service.audit import Finding
from harness.backends.simulator.audit.broken import Broken, expect, require
from harness.backends.simulator.audit.step import Rule, Step
from knhk_mesh.effects import Effect, Event, Persist, Record, Reply, Send, SetTimer
from knhk_mesh.node import GOSSIP_TIMER, PROBE_TIMER, Node


class Release(Rule):
    """Follows the frames and the replies.  A node adds events of its own, and may drop frames to strangers."""

    finding = Finding.RELEASE

    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self._written = self._durable = 0  # tokens
        self._waiting: deque[tuple[int, Send | Reply]] = deque()
        self._due: dict[str, int] = {}
        self._intervals = {GOSSIP_TIMER: self.config.gossip_interval_ns, PROBE_TIMER: self.config.probe_interval_ns}

    def after_step(self, step: Step) -> None:
        if self._written == self._durable and step.released == step.made:
            return
        records = [one for one in step.made if type(one) is Record]
        persists = [one for one in step.released if type(one) is Persist]
        require([record for one in persists for record in one.records] == records, "each record is written once")
        for persist in persists:
            self._written += 1
            expect(persist.token, self._written, "the tokens of the writes grow by one")
        self._durable = max(self._durable, step.durable)

        # A hello of a new peer has two releases.  The first holds only records and free frames.
        expected: list[Send | Reply] = []
        for one in step.made:
            if type(one) is Send and one.free:
                expected.append(one)
            elif isinstance(one, Send | Reply):
                self._waiting.append((self._written, one))
        while self._waiting and self._waiting[0][0] <= self._durable:
            expected.append(self._waiting.popleft()[1])
        self._compare([one for one in step.released if isinstance(one, Send | Reply)], expected)
        timers = [one for one in step.made if type(one) is SetTimer or (type(one) is Event and one.free)]
        require(all(one in step.released for one in timers), "timers and free events do not wait for the disk")

    def _compare(self, released: list[Send | Reply], expected: list[Send | Reply]) -> None:
        found, due = set(map(_name, released)), set(map(_name, expected))
        require(found <= due, "a frame or a reply waits until the records before it are durable")
        if self.node.discovery is None:
            expect(found, due, "a frame or a reply leaves when the records before it are durable")

    def after_start(self, step: Step) -> None:
        config = self.config
        timers = {GOSSIP_TIMER, PROBE_TIMER} if config.probe_interval_ns else {GOSSIP_TIMER}
        self._due = {one.timer: one.at for one in step.made if type(one) is SetTimer}
        expect(self._due.keys(), timers, "a start sets the timers that the configuration needs")
        for timer, at in self._due.items():
            require(0 <= at - step.now < self._intervals[timer], "the first round begins within one interval")

    def after_gossip_timer(self, step: Step) -> None:
        expect(step.is_round, not step.was_stalled, "a node makes a gossip round unless its disk has stalled")
        self._check_timer(step)

    def after_probe_timer(self, step: Step) -> None:
        self._check_timer(step)

    def _check_timer(self, step: Step) -> None:
        interval = self._intervals[step.timer]
        due = step.now + interval - (step.now - self._due[step.timer]) % interval
        self._due[step.timer] = due
        if SetTimer(step.timer, due) not in step.made:
            raise Broken("a timer stays in step with its interval", step.timer)


def _name(effect: Effect) -> tuple[str, int]:
    """The write gate may replace the result of a reply."""
    return ("reply", effect.request) if type(effect) is Reply else ("frame", id(effect))
