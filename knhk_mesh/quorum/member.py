"""What a node does as a member of the mesh: detect partitions, vote, get certificates, decide whether it may write.

`Member` connects parts that each decide one question: `partition` (can a quorum be reached?), `enrolment` (may this
node vote?), `ballots` (votes and certificates), `catch_up` (reconciled with a quorum?), `other_voters` (do enough
of them vote?), `epoch_change` (has this node the stable writes of former epochs?).  Most calls return records and
effects.  The node holds the effects back until the records are durable.

A node without a roster accepts only local writes.  It probes its peers for their round trips, and to find out whether
it reaches any of them.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import Literal

from knhk_mesh.config import VOTE_BYTES, NodeConfig
from knhk_mesh.effects import Changes, Event, Instant, RandomSource, Record, Reply, Send
from knhk_mesh.errors import BadCertificate, InvalidRequest, NoQuorum, Overloaded, VotersDiffer
from knhk_mesh.formats.certificates import Certificate
from knhk_mesh.formats.commits import DEPENDENCIES_MAX, Commit, Verify, commit_id
from knhk_mesh.formats.frames import (
    CERTIFICATES_MAX,
    FRONTIER_MAX,
    PROBE_BYTES,
    VOTES_MAX,
    Ask,
    Certificates,
    Echo,
    Frontier,
    Probe,
    Propose,
    Standing,
    Votes,
    Voting,
)
from knhk_mesh.gossip.coordinator import GossipCoordinator
from knhk_mesh.gossip.outbox import Outbox
from knhk_mesh.identity import AgentId, Signer, verify
from knhk_mesh.ledger.reconcile import pack_deltas
from knhk_mesh.ledger.replica import Replica
from knhk_mesh.partition import ContactDetector, PartitionDetector
from knhk_mesh.quorum.ballots import Ballots, Voter
from knhk_mesh.quorum.catch_up import CatchUp
from knhk_mesh.quorum.enrolment import Enrolment
from knhk_mesh.quorum.epoch_change import EpochChange
from knhk_mesh.quorum.other_voters import OtherVoters, lost_journal
from knhk_mesh.quorum.roster_history import RosterHistory, short_ids
from knhk_mesh.requests import Indefinite, Refusal, Result, Written
from knhk_mesh.security.validator import ByzantineValidator
from knhk_mesh.topology.probe_sample import ProbeSample

MemberFrame = Probe | Echo | Ask | Frontier | Propose | Votes | Certificates
RoundTrip = Callable[[AgentId, int, int], None]
"""Called for each measured round trip, with the peer, the round trip in ns, and the monotonic time."""

PROPOSE_FRAMES_MAX = 2
PULL_AGAIN_NS = 5_000_000
ANY_NONCE = bytes(PROBE_BYTES)
"""For a change of epoch, any frontier from the new epoch is recent enough."""
EPOCH_PATIENCE_NS = 5_000_000_000
"""A voter that has not begun its epoch after this time reports what it waits for."""


class Member:
    """A node's part in quorums: it detects partitions, votes, gets certificates, and decides whether it may write.

    `measured` is called for every measured round trip.  `round_trip` returns the mean round trip to a peer in ns.
    `identity_durable` says whether this node's incarnation and its enrolments are on disk.  Its argument is the list of
    new records that are not in the journal yet.  `is_settled` takes the time, and fills that field of a frontier.
    `sample` probes the peers that the detector does not probe.
    """

    def __init__(
        self,
        config: NodeConfig,
        signer: Signer,
        replica: Replica,
        gossip: GossipCoordinator,
        validator: ByzantineValidator,
        outbox: Outbox,
        *,
        random: RandomSource,
        measured: RoundTrip,
        round_trip: Callable[[AgentId], int],
        identity_durable: Callable[[Sequence[Record]], bool],
        is_settled: Callable[[int], bool],
        verify: Verify = verify,
        sample: ProbeSample | None = None,
    ) -> None:
        roster = config.roster
        quorum = roster.quorum_size if roster is not None else 1
        peers = [peer.agent_id for peer in config.peers]
        self._config = config
        self._me = signer.agent_id
        self._replica = replica
        self._gossip = gossip
        self._validator = validator
        self._outbox = outbox
        self._measured = measured
        self._identity_durable = identity_durable
        self._is_settled = is_settled
        self._requests: dict[
            bytes, tuple[int, Written]
        ] = {}  # commit -> the request, and its answer after the certification
        self._fresh: list[Certificate] = []  # certificates since the last round of probes
        room = (config.frame_bytes_max - 512) // (quorum * VOTE_BYTES + 256)
        self._certificates_a_frame = min(CERTIFICATES_MAX, max(1, room))
        self._sample = sample
        self.heard_last: AgentId | None = None
        self.detector: PartitionDetector
        probed, interval_ns, misses = config.always_probed, config.probe_interval_ns, config.probe_misses
        if roster is None and sample is not None:
            self.detector = ContactDetector(probed, interval_ns=interval_ns, misses=misses, random=random)
            asked = []  # without a quorum, gossip alone reconciles the node
        else:
            self.detector = PartitionDetector(
                probed, quorum_size=quorum, interval_ns=interval_ns, misses=misses, random=random
            )
            asked = peers
        self.catch_up = CatchUp(
            asked,
            quorum_size=quorum,
            timeout_ns=config.stable_timeout_ns,
            accepted=replica.log.accepted.__contains__,
            random=random,
            remembers=lambda: self._remembers(self._standing()),
        )
        self.enrolment = Enrolment(
            epoch=roster.epoch if roster is not None else 0,
            members=len(peers) + 1,
            quorum_size=quorum,
        )
        self.ballots: Ballots | None = None
        self.voter: Voter | None = None
        self.others: OtherVoters | None = None
        self._rosters: RosterHistory | None = None
        self._change: EpochChange | None = None  # made by `recover`
        self._report_obstacle_at: int | None = None
        if roster is not None:
            self.others = OtherVoters(roster)
            self._rosters = RosterHistory(roster, self._me, config.folder_id)
            self.ballots = Ballots(roster, verify=verify, store=replica.log.store)
            self.voter = Voter(roster, signer, replica.log, self.enrolment)
        self._recovering = False
        self._began = False
        self._repeats = 0
        self._round_trip = round_trip
        self._pulled: dict[AgentId, int] = {}

    def recover_votes(self, records: Sequence[Record]) -> None:
        """Load the votes and certificates among the journal's next `records`.  Raises ConfigError."""
        for record in records:
            if record.kind == "vote" and self.voter is not None:
                self.voter.recover(record.data)
            elif record.kind == "certificate" and self.ballots is not None:
                self.ballots.recover(record.data)

    def recover(self, records: Sequence[Record]) -> None:
        """Load the enrolments and rosters from the `records` of the journal's summary.  Raises ConfigError."""
        for record in records:
            if record.kind == "enrolled":
                self.enrolment.recover(record.data)
        if self._rosters is not None and (roster := self._config.roster) is not None:
            self._rosters.recover(records, has_run=self._replica.incarnation is not None)
            self._change = EpochChange(roster, self._me, self._rosters, self._replica.log.accepted.__contains__)

    def start(self, now: Instant, *, knows_peers: bool = False) -> list[Record]:
        """Start the partition detector, and return the record of a new roster.  `on_timer` sends the first probes."""
        self.detector.start(now.monotonic)
        if knows_peers and isinstance(self.detector, ContactDetector):
            self.detector.expect_peers()
        self._report_obstacle_at = now.monotonic + EPOCH_PATIENCE_NS
        return self._rosters.started() if self._rosters is not None else []

    @property
    def voting(self) -> Voting | Literal["no roster"]:
        standing = self._standing()
        return "no roster" if standing is None else standing.voting

    @property
    def has_been_voter(self) -> bool:
        """Whether this node has a roster, and had one before its start."""
        return self._rosters is not None and self._rosters.was_stored

    @property
    def not_voting(self) -> list[AgentId]:
        """The voters that will not vote until an operator acts, ascending.  This node may be one of them."""
        if self.others is None:
            return []
        own = [self._me] if self.enrolment.abstains else []
        return sorted([*own, *self.others.not_voting])

    def _standing(self) -> Standing | None:
        change = self._change
        if change is None:
            return None
        voting: Voting = "enrolling"
        if self.enrolment.abstains:
            voting = "abstains"
        elif self.enrolment.may_vote and change.has_begun:
            voting = "votes"
        return change.standing(voting)

    def _remembers(self, standing: Standing | None) -> bool:
        """Whether the journal of this voter is known to have all that it has voted for in this epoch."""
        roster = self._config.roster
        if standing is None or roster is None:
            return True
        return standing.voting == "votes" or standing.complete_in == roster.epoch

    @property
    def _open_change(self) -> EpochChange | None:
        """The change of epoch, as long as this voter has not begun the new one."""
        return self._change if self._change is not None and not self._change.has_begun else None

    def _has_this_roster(self, standing: Standing | None) -> bool:
        return standing is not None and self._change is not None and standing.roster == self._change.tag

    # Clients

    def gate(self, now: Instant, level: str) -> Refusal | None:
        """The reason why a write is refused now, or None."""
        if level == "stable" and self.ballots is None:
            return Refusal("a stable write needs a roster of voters, and this node has no roster", InvalidRequest)
        if level == "stable" and len(self.ballots or ()) >= self._config.requests_waiting_max:
            return Refusal("overloaded: too many writes wait for their certificates; nothing was written", Overloaded)
        if level == "stable" and len(self.not_voting) > self._config.faulty:
            return Refusal(f"{self._too_few_votes()}; nothing was written", NoQuorum)
        if not self.gated(level) or self.detector.may_write(now.monotonic):
            return None
        if self._open_change is not None:
            return Refusal(f"{self._open_change.obstacle()}; nothing was written", NoQuorum)
        status = self.detector.status(now.monotonic)
        reached = f"{status.reachable} of {status.required} members reached"
        return Refusal(f"{status.state}: {reached}; nothing was written", NoQuorum)

    def _too_few_votes(self) -> str:
        assert self.others is not None and self._config.roster is not None
        first = self.not_voting[0]
        reason = self.others.not_voting.get(first) or lost_journal(self._config.roster.epoch)
        return f"too few voters vote, without {short_ids(self.not_voting)}: node {short_ids([first])} {reason}"

    def gated(self, level: str) -> bool:
        """Whether this node refuses writes of this level while it is cut off from a quorum or recovers from that."""
        return level == "stable" or self._config.gate_local_writes

    def certify(self, since: int, request: int, commit: Commit, written: Written) -> Changes:
        """Start to collect votes for `commit`.  The votes of a quorum are its certificate.

        When the certificate is complete, `request` is answered with `written` and the certificate.  If that takes too
        long `since` the request came, the answer is `Indefinite`.
        """
        assert self.ballots is not None and self.voter is not None
        self._requests[commit.id] = (request, written)
        own, records = self.voter.vote(commit)
        complete, out = self.ballots.begin(since, commit, own, self._me)
        if complete:
            return [*records, *out, *self._certified(complete)]
        return [*records, *(frame for peer in self._config.peers for frame in self._propose(peer.agent_id, [commit]))]

    def after_quorum(self, now: Instant, request: int, serve: Callable[[int], Changes]) -> Changes:
        """Accept all that a quorum had accepted, and then call `serve` with the time.

        So a quorum read or a stable write sees the stable writes before it.  `request` is refused if that is not
        possible in time.
        """
        if self.voter is None:
            why = "a quorum read needs a roster of voters, and this node has no roster"
            return [Reply(request, Refusal(why, InvalidRequest))]
        if self._open_change is not None:
            return [Reply(request, Refusal(self._open_change.obstacle(), NoQuorum))]
        if self.detector.state == "partitioned":
            return [Reply(request, Refusal("cut off: this node is partitioned", NoQuorum))]
        if len(self.catch_up) >= self._config.requests_waiting_max:
            return [Reply(request, Refusal("overloaded: too many requests wait for a quorum", Overloaded))]

        def done(complete: bool, later: int) -> Changes:
            if not complete:
                return [Reply(request, Refusal("cut off: no quorum of members answered in time", NoQuorum))]
            if self.catch_up.has_counted_outsiders:
                why = "too few voters have this node's list of voters and its epoch; give each voter the same"
                return [Reply(request, Refusal(why, VotersDiffer))]
            return serve(later)

        begins = self.catch_up.begin(now.monotonic, done)
        return [*(self._ask() if begins else ()), *self._settle(now)]

    # Time

    def on_timer(self, now: Instant, *, stalled: bool = False, may_recover: bool = True) -> Changes:
        """Send probes, update the partition state, repeat frames that may have been lost, and give up late requests.

        While the disk is too slow (`stalled`), proposals and requests to other members are not repeated.  Without
        `may_recover`, a recovering node stays so.
        """
        monotonic = now.monotonic
        if not self._began and not self._identity_durable(()):
            return []
        self._began = True
        out: Changes = [*self.detector.detect_partition(monotonic), *self._probe(monotonic)]
        if self._open_change is not None:
            out += self._pursue_change(monotonic, self._open_change, stalled=stalled)
        elif self.detector.state == "partitioned":
            out += self._give_up("partitioned: this node can no longer reach a quorum")
        elif self.detector.state == "recovering" and may_recover:
            self._recover_with_quorum(monotonic)
        begins, late = self.catch_up.expire(monotonic, everything=self.detector.state == "partitioned")
        out += late
        if (begins or len(self.catch_up)) and not stalled:
            out += self._ask()
        out += self._pursue_certificates(monotonic, stalled=stalled)
        return [*out, *self._settle(now)]

    def _pursue_change(self, monotonic: int, change: EpochChange, *, stalled: bool) -> Changes:
        """Ask the other voters for their frontiers.  If that takes long, report once what this voter waits for."""
        out: Changes = []
        if self._report_obstacle_at is not None and monotonic >= self._report_obstacle_at:
            self._report_obstacle_at = None
            out.append(Event("epoch-waits", {"reason": change.obstacle()}))
        outbox = self._outbox
        for peer in self._config.peers if not stalled else ():
            out.append(outbox.send(peer.agent_id, Ask(outbox.session, outbox.next(peer.agent_id), ANY_NONCE)))
        return out

    def _probe(self, monotonic: int) -> list[Send]:
        incarnation, outbox = self._replica.incarnation, self._outbox
        assert incarnation is not None
        probes = self.detector.probe(monotonic)
        if self._sample is not None:
            probes += self._sample.probe(monotonic, also=self.heard_last if self.voter is None else None)
        return [
            outbox.send(peer, Probe(outbox.session, outbox.next(peer, free=True), nonce, incarnation), free=True)
            for peer, nonce in probes
        ]

    def _pursue_certificates(self, monotonic: int, *, stalled: bool) -> Changes:
        """Propose commits without certificates again, give up late ones, and send new certificates to all members."""
        if self.ballots is None:
            return []
        assert self.voter is not None
        complete, out = self.ballots.add_own(self._me, self.voter.vote)
        out += self._certified(complete)
        late = self.ballots.expired(monotonic - self._config.stable_timeout_ns)
        out += self._answer(late, Indefinite("no certificate in time: it may yet be certified"))
        for one in self._config.peers if not stalled else ():
            out += self._propose(one.agent_id, self.ballots.lacking(one.agent_id))
        return [*out, *self._spread(), *(() if stalled else self._repeat_contested())]

    def _recover_with_quorum(self, monotonic: int) -> None:
        """Start to accept everything that a quorum has accepted.  After that, this recovering node is healthy."""
        if self._recovering:
            return
        self._recovering = True
        since = self.detector.status(monotonic).since

        def done(complete: bool, later: int) -> Changes:
            self._recovering = False
            # the reconciliation belongs to this recovery, not to an earlier one
            if complete and self.detector.status(later).since == since:
                has_all = not self.catch_up.has_counted_outsiders
                records = self._rosters.caught_up() if self._rosters is not None and has_all else []
                return [*records, *self.detector.handle_recovery(later)]
            return []

        self.catch_up.begin(monotonic, done)  # the timer sends the requests

    def _give_up(self, why: str) -> list[Reply]:
        return self._answer(self.ballots.abandon(), Indefinite(why)) if self.ballots is not None else []

    def _answer(self, commits: Iterable[bytes], result: Result) -> list[Reply]:
        waited = [self._requests.pop(commit, None) for commit in commits]
        return [Reply(found[0], result) for found in waited if found is not None]

    # Frames

    def on_frame(self, now: Instant, peer: AgentId, frame: MemberFrame) -> Changes:
        """Process a frame from another member.  Gossip frames (push, pull, delta) go to `GossipCoordinator` instead."""
        match frame:
            case Probe(nonce=nonce, incarnation=incarnation):
                return self._echo(peer, nonce, incarnation)
            case Echo():
                return self._echoed(now, peer, frame)
            case Ask(nonce=nonce):
                return self._tell_frontier(now, peer, nonce)
            case Frontier():
                wanted = self._take_frontier(now, peer, frame)
                return [*([self._gossip.pull(peer, wanted)] if wanted else ()), *self._settle(now)]
            case _ if self._open_change is not None or (self.others is not None and self.others.has_other_roster(peer)):
                # Votes count under one roster only.  The sender is not to blame while an operator restarts the voters.
                self._validator.rejected["other-roster"] += 1
                return []
            case Propose():
                return self._proposed(now, peer, frame)
            case Votes():
                return self._voted(now, peer, frame)
            case Certificates():
                return self._keep(now, peer, frame)

    def _take_frontier(self, now: Instant, peer: AgentId, frame: Frontier) -> list[bytes]:
        """Returns the ids that this node must request.

        Only a voter that has begun the epoch of this roster counts for a quorum.  But a node that has no quorum
        without voters of another roster still ends its recovery with them.  Otherwise a program that waits for
        "healthy" would never get the `VotersDiffer` that explains the mistake.
        """
        if self._open_change is not None:
            return self._open_change.answered(peer, frame)
        if self.others is None:
            return self.catch_up.answered(peer, frame.nonce, frame.ids)
        if self._has_this_roster(frame.standing):
            assert frame.standing is not None
            if not frame.standing.has_begun:
                return []
            return self.catch_up.answered(peer, frame.nonce, frame.ids, remembers=self._remembers(frame.standing))
        status = self.detector.status(now.monotonic)
        if status.reachable - len(self.others.not_voting) >= status.required:
            return []
        return self.catch_up.answered(peer, frame.nonce, frame.ids, is_outsider=True)

    def on_sampled_probe(self, now: Instant, peer: AgentId, frame: Probe | Echo) -> list[Send]:
        """Process a probe or an echo of a peer that is no voter.  It enrols no peer, and counts for no quorum."""
        assert self._sample is not None
        if isinstance(frame, Probe):
            outbox = self._outbox
            return [outbox.send(peer, Echo(outbox.session, outbox.next(peer, free=True), frame.nonce, b""), free=True)]
        sent_at = self._sample.echoed(peer, frame.nonce, now.monotonic)
        if sent_at is not None and self.voter is None:
            self.detector.reached(peer, sent_at)
        return []

    def accepted(self, now: Instant) -> Changes:
        """Called after commits were accepted.  Sends the votes that waited for them.

        Also ends the reconciliation with a quorum, if this node now has everything that the quorum had.
        """
        return [*self._vote(now), *self._settle(now)]

    def _echo(self, peer: AgentId, nonce: bytes, incarnation: bytes) -> Changes:
        enrolled, records = self.enrolment.heard(peer, incarnation) if self.voter is not None else (b"", [])
        if not self._identity_durable(records):
            enrolled = b""  # a later echo will have it; the echo itself need not wait for the disk
        outbox = self._outbox
        echo = Echo(outbox.session, outbox.next(peer, free=True), nonce, enrolled, self._standing())
        return [*records, outbox.send(peer, echo, free=True)]

    def _echoed(self, now: Instant, peer: AgentId, echo: Echo) -> Changes:
        round_trip = self.detector.echoed(peer, echo.nonce, now.monotonic)
        if round_trip is None:
            return []  # an invented or repeated nonce proves nothing
        self._measured(peer, round_trip, now.monotonic)
        if self.others is None:
            return []
        out: Changes = [*self.others.heard(peer, echo.standing)]
        if self._has_this_roster(echo.standing):
            assert self._replica.incarnation is not None
            out += self.enrolment.told(peer, echo.enrolled, self._replica.incarnation)
        return out

    def _ask(self) -> list[Send]:
        outbox = self._outbox
        return [
            outbox.send(peer, Ask(outbox.session, outbox.next(peer), nonce)) for peer, nonce in self.catch_up.asks()
        ]

    def _tell_frontier(self, now: Instant, peer: AgentId, nonce: bytes) -> Changes:
        gathered: Changes = []
        if len(self._replica.log.frontier) > DEPENDENCIES_MAX:
            _, gathered = self._replica.write(now)  # a commit without operations joins the heads
        outbox = self._outbox
        ids = list(self._replica.log.frontier)[:FRONTIER_MAX]
        is_settled = self._is_settled(now.monotonic)
        frontier = Frontier(outbox.session, outbox.next(peer), nonce, ids, self._standing(), is_settled)
        return [*gathered, outbox.send(peer, frontier)]

    def _settle(self, now: Instant) -> Changes:
        """End the reconciliation with a quorum if it is complete, and begin the next one if it is requested.

        A node without a roster is a quorum by itself, so it needs no answers.
        """
        if self._change is not None:
            self._change.settle()
        out: Changes = []
        begins = True
        while begins:
            begins, effects = self.catch_up.settle(now.monotonic)
            out += effects
            out += self._ask() if begins else ()
        return out

    def _propose(self, peer: AgentId, commits: Sequence[Commit]) -> list[Send]:
        outbox = self._outbox
        batches = pack_deltas(
            iter(commits), frame_bytes_max=self._config.frame_bytes_max, frames_max=PROPOSE_FRAMES_MAX
        )
        return [outbox.send(peer, Propose(outbox.session, outbox.next(peer), batch)) for batch in batches]

    def _proposed(self, now: Instant, peer: AgentId, frame: Propose) -> Changes:
        if self.voter is None:
            return []
        out = self._gossip.merge_state(now, frame.commits, source=peer)
        self.voter.asked(peer, [commit_id(wire.header) for wire in frame.commits])
        out += self._vote(now)
        lacking = self.voter.lacks(peer)
        if lacking and self._may_pull(now.monotonic, peer):
            out.append(self._gossip.pull(peer, lacking))
        return [*out, *self._settle(now)]

    def _may_pull(self, now: int, peer: AgentId) -> bool:
        """Whether to ask `peer` again for commits that its proposals need.

        True if the peer has had time to answer the last request.  `now` is then stored as the time of the new one.
        """
        if now - self._pulled.get(peer, -PULL_AGAIN_NS) < PULL_AGAIN_NS + 2 * self._round_trip(peer):
            return False
        self._pulled[peer] = now
        return True

    def _vote(self, now: Instant) -> Changes:
        if self.voter is None:
            return []
        outbox = self._outbox
        due, records = self.voter.due(partial(self._validator.may_vote, now.monotonic))
        out: Changes = [*records]
        for author, votes in due:
            for at in range(0, len(votes), VOTES_MAX):
                part = votes[at : at + VOTES_MAX]
                out.append(outbox.send(author, Votes(outbox.session, outbox.next(author), part)))
        return out

    def _voted(self, now: Instant, peer: AgentId, frame: Votes) -> Changes:
        if self.ballots is None:
            return []
        complete, out, bad = self.ballots.take(peer, frame.votes)
        for reason in bad:
            self._validator.charge_vote(now, peer, reason)
        return [*out, *self._certified(complete)]

    def _certified(self, certificates: list[Certificate]) -> list[Reply]:
        """The answers to the stable writes that these certificates complete.

        Also stores the certificates until they are sent to all members.
        """
        self._fresh += certificates
        replies = []
        for certificate in certificates:
            found = self._requests.pop(certificate.statement[-32:], None)
            if found is not None:
                request, written = found
                replies.append(Reply(request, Written(written.commit, written.resolved, certificate)))
        return replies

    def _spread(self) -> list[Send]:
        """Send the new certificates to every member in few frames.  No client waits for them."""
        outbox = self._outbox
        frames = []
        for at in range(0, len(self._fresh), self._certificates_a_frame):
            part = self._fresh[at : at + self._certificates_a_frame]
            for peer in self._config.peers:
                sequence = outbox.next(peer.agent_id)
                frames.append(outbox.send(peer.agent_id, Certificates(outbox.session, sequence, part)))
        self._fresh = []
        return frames

    def _repeat_contested(self) -> list[Send]:
        """Send one frame with certificates of forked slots.  Peers and certificates take turns.

        An author sends its certificate only once.  Two certificates for one slot, from two sides of a partition, would
        otherwise never meet on one node, and no node would report the conflict.
        """
        assert self.ballots is not None
        kept, peers = self.ballots.certificates, self._config.peers
        contested = [kept[commit] for commit in self._replica.log.rivals if commit in kept]
        if not contested or not peers:
            return []
        lap, place = divmod(self._repeats, len(peers))
        self._repeats += 1
        starts = range(0, len(contested), self._certificates_a_frame)
        part = contested[starts[lap % len(starts)] :][: self._certificates_a_frame]
        peer, outbox = peers[place].agent_id, self._outbox
        return [outbox.send(peer, Certificates(outbox.session, outbox.next(peer), part))]

    def _keep(self, now: Instant, peer: AgentId, frame: Certificates) -> Changes:
        out: Changes = []
        if self.ballots is None:
            return out
        for certificate in frame.certificates:
            try:
                out += self.ballots.keep(certificate)
            except BadCertificate as error:
                self._validator.charge_vote(now, peer, error.reason)
        return out
