"""Each quota binds, and refuses nothing that is within it (`security/validator`, `ledger/replica`)."""

from __future__ import annotations

from checkers.service.audit import Finding
from harness.backends.simulator.audit.broken import at_most, expect, require
from harness.backends.simulator.audit.rules.bucket import Buckets
from harness.backends.simulator.audit.step import Opened, Rule, Step
from knhk_mesh.formats.frames import Delta, Known, Propose, Pull, Push, Votes
from knhk_mesh.identity import AgentId
from knhk_mesh.ledger.replica import INCARNATION_SECONDS, INCARNATIONS_BURST, RESTARTS_PER_INCARNATION
from knhk_mesh.node import Node
from knhk_mesh.security import validator as limits

NOT_METERED = frozenset({"stalled", "stranger", "shunned"})
"""A frame that is dropped for one of these reasons takes nothing from its sender's quota."""
NEW_DISK_TOKENS = INCARNATION_SECONDS * RESTARTS_PER_INCARNATION


class Quotas(Rule):
    finding = Finding.QUOTA
    frame_kinds = (Push, Pull, Known, Delta, Propose)

    def __init__(self, node: Node) -> None:
        super().__init__(node)
        share = self.config.quota_share
        self._frames = Buckets(limits.FRAMES_A_SECOND, limits.FRAMES_BURST, share)
        self._bytes = Buckets(limits.BYTES_A_SECOND, limits.BYTES_BURST, share)
        self._pushes = Buckets(limits.PUSHES_A_SECOND, limits.PUSHES_BURST, share)
        self._pulls = Buckets(limits.PULLS_A_SECOND, limits.PULLS_BURST, share)
        self._commits = Buckets(limits.COMMITS_A_SECOND, limits.COMMITS_BURST, share)
        self._votes = Buckets(limits.VOTES_A_SECOND, limits.VOTES_BURST, share)
        self._chains = Buckets(RESTARTS_PER_INCARNATION, INCARNATIONS_BURST * NEW_DISK_TOKENS)
        self._partly_seen: set[AgentId] = set()  # the peers whose quota of chains may be lower than the model's

    def forget(self, peer: AgentId) -> None:
        for buckets in (self._frames, self._bytes, self._pushes, self._pulls, self._commits, self._votes, self._chains):
            buckets.forget(peer)

    def after_frame(self, step: Step) -> None:
        if step.refused and not NOT_METERED.isdisjoint(step.refused):
            return
        is_within = self._frames.take(step.now, step.peer) and self._bytes.take(step.now, step.peer, step.size)
        if step.refused or not is_within:
            self._check_refusal(step, "throttled", is_within, "frames and bytes")

    def after_taken(self, step: Step) -> None:
        frame = step.frame
        if isinstance(frame, Push):
            if frame.root != self.node.replica.log.root():
                self._check_refusal(step, "push-throttled", self._pushes.take(step.now, step.peer), "pushes")
        elif isinstance(frame, Delta | Propose):
            self._check_commits(step, len(frame.commits))
            self._check_chains(step)
            for author, votes in step.frames(Votes):
                require(self._votes.take(step.now, author, len(votes.votes)), "the quota of votes binds")
        elif isinstance(frame, Pull) or self.node.discovery is not None:
            self._check_refusal(step, "pull-throttled", self._pulls.take(step.now, step.peer), "pulls")

    def _check_refusal(self, step: Step, reason: str, is_within: bool, what: str) -> None:
        if is_within:
            require(reason not in step.refused, f"{what} within the quota are taken")
        else:
            expect(step.refused.get(reason, 0), 1, f"the quota of {what} binds, and counts each refusal")

    def _check_commits(self, step: Step, count: int) -> None:
        require(self._commits.take(step.now, step.peer, step.verified), "the quota of commits binds")
        if throttled := step.refused.get("commit-throttled", 0):
            at_most(step.verified + throttled, count, "a commit is verified or throttled, and not both")
            if self.node.discovery is None:  # peer records share this quota
                require(not self._commits.available(step.now, step.peer), "commits within the quota are verified")

    def _check_chains(self, step: Step) -> None:
        """A commit whose past is held is itself held after the step, unless it is invalid or over this quota."""
        held = self.node.replica.log.held
        has_invalid = any(reason.startswith("commit-") and reason != "commit-throttled" for reason in step.refused)
        allowed: set[bytes] = set()
        over_quota: set[bytes] = set()
        for opened in step.opened:
            commit = opened.commit
            begins_own_chain = not commit.seq and commit.author == step.peer
            if begins_own_chain and (not opened.has_past or (has_invalid and commit.id not in held)):
                self._partly_seen.add(step.peer)
            elif opened.has_past and begins_own_chain and not opened.is_awaited:
                is_allowed = self._may_begin(step, opened)
                if step.peer not in self._partly_seen:
                    (allowed if is_allowed else over_quota).add(commit.id)
                elif not is_allowed:
                    over_quota.add(commit.id)
            elif opened.has_past:
                allowed.add(commit.id)
        require(held.keys().isdisjoint(over_quota - allowed), "the quota of new chains binds")
        require(has_invalid or allowed <= held.keys(), "a valid commit within the quotas is held if its past is")

    def _may_begin(self, step: Step, opened: Opened) -> bool:
        tokens = INCARNATION_SECONDS if opened.is_of_known_disk else NEW_DISK_TOKENS
        if step.peer in self._partly_seen and opened.commit.id not in self.node.replica.log.held:
            return False
        return self._chains.take(step.now, step.peer, tokens)
