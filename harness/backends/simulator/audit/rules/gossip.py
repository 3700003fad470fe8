"""Pushes and pulls get the answers of the protocol (`gossip/coordinator`, `gossip/in_flight`, `ledger/reconcile`)."""

from __future__ import annotations

from collections import defaultdict
from typing import NamedTuple

from checkers.service.audit import Finding
from harness.backends.simulator.audit.broken import at_most, expect, require
from harness.backends.simulator.audit.heads import check_row, entries_of, is_in_row, tag_of
from harness.backends.simulator.audit.rules.bucket import Buckets
from harness.backends.simulator.audit.step import Rule, Step
from knhk_mesh.formats.commits import Commit, commit_id
from knhk_mesh.formats.frames import HEAD_BYTES, WANTS_MAX, Delta, Pull, Push, split_heads, unpack_head
from knhk_mesh.identity import AgentId
from knhk_mesh.node import Node
from knhk_mesh.security.validator import ANSWERS_A_SECOND, ANSWERS_BURST, EARNED_TIMES, FORGOTTEN_NS

HEADS_MAX = 64
LACKED_MAX = 1024
"""With more heads or more commits to send, the model would take too long.  Only the limits are checked then."""

Head = tuple[bytes, int, bytes]
"""The chain's tag, the seq and the commit's id."""


class _Shown(NamedTuple):
    size: int
    session: int
    since: int


class Gossip(Rule):
    finding = Finding.GOSSIP
    frame_kinds = (Push, Pull)

    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self._log = node.replica.log
        self._answers = Buckets(ANSWERS_A_SECOND, ANSWERS_BURST, self.config.quota_share)
        self._shown: dict[AgentId, _Shown] = {}
        self._under_way: defaultdict[AgentId, dict[bytes, int]] = defaultdict(dict)  # when each commit was sent
        self._roots: dict[AgentId, bytes] = {}
        self._last_round: list[AgentId] = []
        self._was_converged = False

    def forget(self, peer: AgentId) -> None:
        self._answers.forget(peer)
        for by_peer in (self._shown, self._under_way, self._roots):
            by_peer.pop(peer, None)

    def after_gossip_timer(self, step: Step) -> None:
        if step.is_round:
            is_converged = {self._roots.get(peer) for peer in self._last_round} == {self._log.root()}
            rule = "a node reports when it has got the root of all peers of its last round"
            expect(len(step.events("converged")), int(is_converged and not self._was_converged), rule)
            self._was_converged, self._last_round = is_converged, self.node.gossip.last_round

    def after_taken(self, step: Step) -> None:
        frame = step.frame
        if "pull-throttled" in step.refused:
            require(not step.sent, "a throttled pull gets no answer")
        elif isinstance(frame, Push):
            self._roots[step.peer] = frame.root
            is_answered = frame.root != self._log.root() and "push-throttled" not in step.refused
            expect(bool(step.sent), is_answered, "a push gets a pull if the roots differ")
            if is_answered:
                self._check_pulls(step, is_answer=False)
        elif isinstance(frame, Pull):
            self._roots[step.peer] = frame.root
            heads = [unpack_head(entry) for entry in split_heads(frame.heads)]
            self._check_deltas(step, frame, heads)
            self._check_pull_back(step, frame, heads)

    def _check_pulls(self, step: Step, *, is_answer: bool) -> None:
        log = self._log
        for peer, pull in step.frames(Pull):
            expect((peer, pull.root), (step.peer, log.root()), "a pull goes to the sender, with the node's root")
            expect(pull.answer, is_answer, "only the answer to a pull forbids a pull back")
            require(log.held.keys().isdisjoint(pull.wants), "a pull wants no commit that the node holds")
            require(pull.wants or not len(self.node.replica.pending), "a pull wants the past of the waiting commits")
            at_most(len(pull.heads) // HEAD_BYTES, self.config.pull_heads_max, "a pull has at most `pull_heads_max`")
            if len(log.heads) <= HEADS_MAX:
                check_row((pull.heads, pull.low, pull.high), entries_of(log.heads.values()))

    def _check_pull_back(self, step: Step, pull: Pull, heads: list[Head]) -> None:
        unknown = [head for head in heads if head[2] not in self._log.held]
        pulls = step.frames(Pull)
        expect(bool(pulls), bool(unknown) and not pull.answer, "a pull gets a pull back if it has an unknown head")
        if not pulls:
            return
        self._check_pulls(step, is_answer=True)
        if len(self._log.heads) <= HEADS_MAX:
            lengths = {tag_of(*key): len(chain.commits) for key, chain in self._log.chains.items()}
            forks = {commit for tag, seq, commit in unknown if seq < lengths.get(tag, 0)}
            if len(unknown) <= WANTS_MAX // 2:
                require(forks <= set(pulls[0][1].wants), "a pull back wants the heads that show a fork")

    def _check_deltas(self, step: Step, pull: Pull, heads: list[Head]) -> None:
        now, peer = step.now, step.peer
        self._reward(step, pull)
        oldest = now - max(self.config.gossip_interval_ns // 2, 2 * self.node.topology.round_trip(peer))
        under_way = self._under_way[peer] = {commit: at for commit, at in self._under_way[peer].items() if at > oldest}

        deltas = [(effect, frame) for effect, frame in step.sent if isinstance(frame, Delta)]
        at_most(len(deltas), self.config.delta_frames_max, "an answer has at most `delta_frames_max` deltas")
        sent: list[bytes] = []
        for effect, delta in deltas:
            room = self._answers.available(now, peer)
            at_most(sum(wire.size for wire in delta.commits), room, "the quota of bytes in answers binds")
            self._answers.take(now, peer, min(room, len(effect.frame)))
            sent += [commit_id(wire.header) for wire in delta.commits]
        require(under_way.keys().isdisjoint(set(sent).difference(pull.wants)), "a commit under way is not sent again")

        if (lacked := self._lacked(pull, heads)) is not None:
            wanted = [self._log.held[commit] for commit in pull.wants if commit in self._log.accepted]
            due = [commit for commit in lacked if commit.id not in under_way]
            if not wanted:  # a wanted commit may bring its ancestors
                expect(sent, [commit.id for commit in due[: len(sent)]], "a pull gets what its sender lacks, in order")
            self._check_complete(step, [*due, *wanted], sent, len(deltas), may_have_more=bool(wanted))
        under_way.update(dict.fromkeys(sent, now))

    def _check_complete(
        self, step: Step, due: list[Commit], sent: list[bytes], frames: int, *, may_have_more: bool
    ) -> None:
        sent_ids = set(sent)
        left_bytes = sum(commit.wire.size for commit in due if commit.id not in sent_ids)
        if left_bytes and frames < self.config.delta_frames_max:
            next_bytes = self.config.frame_bytes_max if may_have_more else left_bytes
            rule = "a pull gets all that its sender lacks or wants, within the limits"
            require(next_bytes > self._answers.available(step.now, step.peer), rule)

    def _reward(self, step: Step, pull: Pull) -> None:
        """A peer that shows new commits earns bytes for answers."""
        table = self.node.replica.heads
        size = table.shown_by(table.compare(pull.heads))
        shown = self._shown.get(step.peer)
        if shown is None or (shown.session != pull.session and step.now - shown.since >= FORGOTTEN_NS):
            shown = _Shown(0, pull.session, step.now)
        self._answers.give(step.now, step.peer, max(0, size - shown.size) * EARNED_TIMES)
        self._shown[step.peer] = _Shown(max(size, shown.size), shown.session, shown.since)

    def _lacked(self, pull: Pull, heads: list[Head]) -> list[Commit] | None:
        """The commits after the peer's heads, in the order of acceptance.  None for a case without a model."""
        log = self._log
        claims = {tag: (seq, commit) for tag, seq, commit in heads}
        if log.rivals or len(log.heads) > HEADS_MAX or len(claims) < len(heads) or self.node.replica.heads._shared:
            return None
        lacked: list[Commit] = []
        for key, chain in log.chains.items():
            tag = tag_of(*key)
            if not is_in_row(tag, pull.low, pull.high):
                continue
            seq, commit = claims.get(tag, (-1, b""))
            if seq < 0 or (seq < len(chain.commits) and chain.commits[seq].id == commit):
                lacked += chain.commits[seq + 1 :]
            elif commit in log.held:  # a false claim
                return None
        return sorted(lacked, key=lambda commit: log.accepted[commit.id]) if len(lacked) <= LACKED_MAX else None
