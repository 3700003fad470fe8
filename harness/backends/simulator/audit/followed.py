"""A node of the reference mesh that shows each of its steps to the rules.  It behaves as any other node."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from random import Random
from typing import NamedTuple

from checkers.service.audit import Finding
from harness.backends.simulator.audit.broken import Reporter
from harness.backends.simulator.audit.rules import rules_for
from harness.backends.simulator.audit.step import Opened, Rule, Sent, Step
from knhk_mesh.archive.interface import Archive
from knhk_mesh.config import NodeConfig
from knhk_mesh.effects import Effect, Instant, Record, Send
from knhk_mesh.errors import BadFrame
from knhk_mesh.formats.commits import Commit, Verify, WireCommit
from knhk_mesh.formats.frames import FRAME_NAMES, Frame, decode_frame
from knhk_mesh.identity import AgentId, Signer
from knhk_mesh.ledger.replica import DISK_BYTES, OpenCommit
from knhk_mesh.node import GOSSIP_TIMER, Node
from knhk_mesh.requests import Command

Hooks = list[tuple[Finding, Callable[[Step], None]]]


class Parts(NamedTuple):
    """What a node is made from, except its journal and its random numbers."""

    config: NodeConfig
    signer: Signer
    opener: OpenCommit
    verify: Verify
    make_signer: Callable[[bytes], Signer]
    """Makes another key from 32 bytes, for a drill."""


class Follower:
    """Builds the steps of one process, and calls the rules.  `journal` has all records that the process has written.

    `step` is the running step.  It stays set if the node raises an error.
    """

    def __init__(self, node: Node, rules: Iterable[Rule], reporter: Reporter, records: Sequence[Record]) -> None:
        self.reporter = reporter
        self.journal = list(records)
        self.step: Step | None = None
        self._node = node
        self._rejected: dict[str, int] = {}
        self._validated = self._rounds = 0
        self.rules = rules = list(rules)
        each = _hooks(rules, "after_step")
        self.of_any = each
        self.of_start = each + _hooks(rules, "after_start")
        self.of_refused = each + _hooks(rules, "after_frame")
        self.of_gossip = each + _hooks(rules, "after_gossip_timer")
        self.of_probes = each + _hooks(rules, "after_probe_timer")
        self.of_request = each + _hooks(rules, "after_request")
        self.of_leave = each + _hooks(rules, "after_leave")
        self.of_taken: dict[type, Hooks] = {
            kind: self.of_refused + _hooks([rule for rule in rules if kind in rule.frame_kinds], "after_taken")
            for kind in FRAME_NAMES
        }

    def begin(self, now: Instant) -> Step:
        node = self._node
        step = self.step = Step(now.monotonic, len(node._output) >= node.config.requests_waiting_max)
        return step

    def end(self, step: Step, hooks: Hooks, released: list[Effect]) -> list[Effect]:
        """Complete `step`, and show it to `hooks`.  Returns `released`."""
        self.step = None
        if self.reporter.has_failed:
            return released
        node, validator = self._node, self._node.validator
        step.released = released
        if dict.__ne__(validator.rejected, self._rejected):  # the comparison of a Counter is slow
            before, self._rejected = self._rejected, dict(validator.rejected)
            grown = {reason: count - before.get(reason, 0) for reason, count in self._rejected.items()}
            step.refused = {reason: count for reason, count in grown.items() if count}
        if validator.validated != self._validated:
            self._validated, step.is_taken = validator.validated, True
            hooks = self.of_taken.get(type(step.frame), hooks)
        elif node.gossip.rounds != self._rounds:
            self._rounds, step.is_round = node.gossip.rounds, True
        for finding, hook in hooks:
            try:
                hook(step)
            except Exception as error:
                self.reporter.report(finding, error)
                break
        return released

    def note_made(self, made: Sequence[Record | Effect]) -> None:
        assert self.step is not None
        self.step.made += made
        for one in made:
            if type(one) is Send:
                self.step.sent.append(Sent(one, self.decoded(one.frame)))
            elif type(one) is Record:
                self.journal.append(one)

    def note_opened(self, step: Step, commit: Commit) -> None:
        replica = self._node.replica
        has_past = all(parent in replica.log.held for parent in commit.parents)
        waiters = replica.pending._waiting_on.get(commit.id, ())
        is_awaited = any(replica.pending._commits[waiter].author != commit.author for waiter in waiters)
        is_of_known_disk = (commit.author, commit.incarnation[-DISK_BYTES:]) in replica._disks
        step.opened.append(Opened(commit, has_past, is_awaited, is_of_known_disk))

    def decoded(self, data: bytes) -> Frame | None:
        try:
            return decode_frame(data, bytes_max=self._node.config.frame_bytes_max)
        except BadFrame:
            return None


class FollowedNode(Node):
    """`peers` has the newest process of each correct node, for the rules about waits."""

    def __init__(
        self,
        parts: Parts,
        random: Random,
        records: Sequence[Record],
        *,
        reporter: Reporter,
        peers: Mapping[AgentId, Node],
        archive: Archive | None = None,
    ) -> None:
        follower: Follower | None = None

        def opener(network: bytes, wire: WireCommit) -> Commit:
            if follower is None or follower.step is None:  # the node reads its journal
                return parts.opener(network, wire)
            follower.step.verified += 1
            commit = parts.opener(network, wire)
            follower.note_opened(follower.step, commit)
            return commit

        config, signer, _, verify, _ = parts
        super().__init__(config, signer, random=random, opener=opener, verify=verify, records=records, archive=archive)
        self.follower = follower = Follower(self, rules_for(self, peers), reporter, records)

    def start(self, now: Instant) -> list[Effect]:
        follower = self.follower
        return follower.end(follower.begin(now), follower.of_start, super().start(now))

    def leave(self, now: Instant) -> list[Effect]:
        follower = self.follower
        return follower.end(follower.begin(now), follower.of_leave, super().leave(now))

    def receive(self, now: Instant, peer: AgentId, frame: bytes) -> list[Effect]:
        follower = self.follower
        step = follower.begin(now)
        released = super().receive(now, peer, frame)
        step.peer, step.size, step.frame = peer, len(frame), follower.decoded(frame)
        return follower.end(step, follower.of_refused, released)

    def timer(self, now: Instant, timer: str) -> list[Effect]:
        follower = self.follower
        step = follower.begin(now)
        step.timer = timer
        hooks = follower.of_gossip if timer == GOSSIP_TIMER else follower.of_probes
        return follower.end(step, hooks, super().timer(now, timer))

    def persisted(self, now: Instant, token: int) -> list[Effect]:
        follower = self.follower
        step = follower.begin(now)
        step.durable = token
        return follower.end(step, follower.of_any, super().persisted(now, token))

    def submit(self, now: Instant, request: int, what: Command) -> list[Effect]:
        follower = self.follower
        step = follower.begin(now)
        step.request, step.command = request, what
        return follower.end(step, follower.of_request, super().submit(now, request, what))

    def _forget_peer(self, peer: AgentId) -> None:
        super()._forget_peer(peer)
        for rule in self.follower.rules:
            rule.forget(peer)

    def _release(self, out: Sequence[Record | Effect]) -> list[Effect]:
        if out:
            self.follower.note_made(out)
        return super()._release(out)


def _hooks(rules: Iterable[Rule], name: str) -> Hooks:
    """The methods of this name that the rules have overridden."""
    overriding = [rule for rule in rules if getattr(type(rule), name) is not getattr(Rule, name)]
    return [(rule.finding, getattr(rule, name)) for rule in overriding]
