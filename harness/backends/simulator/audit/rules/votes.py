"""A member votes when it is enrolled, and passes on proposals, votes and certificates (`quorum`)."""

from __future__ import annotations

from checkers.service.audit import Finding
from harness.backends.simulator.audit.broken import expect, require
from harness.backends.simulator.audit.step import Rule, Step
from knhk_mesh.effects import Event, Reply
from knhk_mesh.formats.commits import ID_BYTES, commit_id
from knhk_mesh.formats.frames import FRONTIER_MAX, Ask, Certificates, Echo, Frontier, Propose, Pull, Votes
from knhk_mesh.identity import AgentId
from knhk_mesh.node import Node
from knhk_mesh.quorum.ballots import ASKED_A_PEER_MAX
from knhk_mesh.quorum.member import PULL_AGAIN_NS
from knhk_mesh.quorum.roster_history import roster_tag
from knhk_mesh.requests import Written


class Voting(Rule):
    """Only for a node with a roster."""

    finding = Finding.VOTE
    frame_kinds = (Echo, Ask, Frontier, Propose, Votes, Certificates)

    def __init__(self, node: Node) -> None:
        super().__init__(node)
        assert self.config.roster is not None
        self._quorum_size = self.config.roster.quorum_size
        self._roster_tag = roster_tag(self.config.roster)
        self._voters = {peer.agent_id for peer in self.config.peers}
        self._confirms: dict[AgentId, bool] = {}  # whether the peer has enrolled this node's present incarnation
        self._pulled: dict[AgentId, int] = {}
        self._certified: set[bytes] = set()  # the node's own commits since the last round of probes

    @property
    def _voting(self) -> str:
        confirmed = sum(self._confirms.values())
        if len(self._voters) + 1 - (len(self._confirms) - confirmed) < self._quorum_size:
            return "abstains"
        has_begun = self.node.member._open_change is None
        return "votes" if has_begun and 1 + confirmed >= self._quorum_size else "enrolling"

    def after_taken(self, step: Step) -> None:
        frame = step.frame
        if isinstance(frame, Ask):
            self._check_frontier(step, frame)
        elif step.peer not in self._voters:
            require(not step.frames(Votes), "only voters get votes")
        elif isinstance(frame, Echo) and step.is_fresh_echo:
            if frame.enrolled and frame.standing is not None and frame.standing.roster == self._roster_tag:
                self._confirms[step.peer] = frame.enrolled == self.node.replica.incarnation
            expect(self.node.member.voting, self._voting, "a node votes if a quorum has enrolled its incarnation")
        elif isinstance(frame, Propose):
            self._check_votes(step, frame)
            self._check_pull(step)
        elif isinstance(frame, Frontier):
            require(all(pull.answer for _, pull in step.frames(Pull)), "a pull for a frontier forbids a pull back")
        elif isinstance(frame, Votes):
            results = [reply.result for reply in step.made if type(reply) is Reply]
            self._certified.update(result.commit for result in results if isinstance(result, Written))
        elif isinstance(frame, Certificates) and not step.refused:
            ballots = self.node.member.ballots
            ids = {certificate.statement[-ID_BYTES:] for certificate in frame.certificates}
            require(ballots is not None and ids <= ballots.certificates.keys(), "a valid certificate is kept")

    def _check_frontier(self, step: Step, ask: Ask) -> None:
        frontier = list(self.node.replica.log.frontier)
        if not step.refused and len(frontier) <= FRONTIER_MAX:
            found = [(peer, answer.nonce, answer.ids) for peer, answer in step.frames(Frontier)]
            expect(found, [(step.peer, ask.nonce, frontier)], "a request for the frontier gets the whole frontier")

    def _check_votes(self, step: Step, proposal: Propose) -> None:
        log = self.node.replica.log
        voted = {vote.statement[-ID_BYTES:] for _, frame in step.frames(Votes) for vote in frame.votes}
        require(not voted or self._voting == "votes", "only an enrolled node votes")
        if self._voting == "votes" and not step.refused and len(proposal.commits) <= ASKED_A_PEER_MAX:
            proposed = (commit_id(wire.header) for wire in proposal.commits)
            due = {commit for commit in proposed if commit in log.accepted and log.held[commit].author == step.peer}
            require(due.difference(log.rivals) <= voted, "an accepted proposal gets its vote")

    def _check_pull(self, step: Step) -> None:
        voter = self.node.member.voter
        if voter is None or any(reason.startswith("other-") for reason in step.refused):  # another roster
            return
        pause_ns = PULL_AGAIN_NS + 2 * self.node.topology.round_trip(step.peer)
        is_due = bool(voter.lacks(step.peer)) and step.now - self._pulled.get(step.peer, -PULL_AGAIN_NS) >= pause_ns
        rule = "a node pulls what a proposal lacks, but not before its last pull could have an answer"
        expect(len(step.frames(Pull)), int(is_due), rule)
        if is_due:
            self._pulled[step.peer] = step.now

    def after_step(self, step: Step) -> None:
        ballots = self.node.member.ballots
        newest = next(reversed(ballots._open), None) if ballots is not None else None
        if newest is not None and any(_reports(effect, newest) for effect in step.made):
            expect({peer for peer, _ in step.frames(Propose)}, self._voters, "a stable write is proposed to all voters")

    def after_probe_timer(self, step: Step) -> None:
        ballots = self.node.member.ballots
        if ballots is None or not self.node.member._began:
            return
        frames = step.frames(Certificates)
        spread = {(peer, one.statement[-ID_BYTES:]) for peer, frame in frames for one in frame.certificates}
        due = {(peer, commit) for commit in self._certified for peer in self._voters}
        require(due <= spread, "a new certificate is sent to all voters")
        self._certified.clear()
        lacking = {peer for ballot in ballots._open.values() for peer in self._voters - ballot.votes.keys()}
        rule = "a stable write is proposed again to the voters whose votes it lacks, unless the disk has stalled"
        expect({peer for peer, _ in step.frames(Propose)}, set() if step.was_stalled else lacking, rule)


def _reports(effect: object, commit: bytes) -> bool:
    """Whether this is the event of a node that has just made this commit."""
    return isinstance(effect, Event) and effect.name == "committed" and effect.data["id"] == commit.hex()
