"""The core of a node.  These methods take the time and return effects.

    start(now)                   once, before anything else
    receive(now, peer, frame)    a frame from a peer; the connection has authenticated the peer
    timer(now, timer)            a timer that the node had set
    persisted(now, token)        a Persist effect, and all before it, is durable
    submit(now, request, what)   a client's request; the Reply effect has the same number
    abandon(now, request)        the client no longer waits for the answer
    leave(now)                   the node goes for good, after `is_leaving` and a hand-over

With an archive, the shell also calls `take_checkpoint` after `persisted`, and writes what it gets (`checkpoints`).

An effect is released only when all records that it depends on are durable (`output_commit`).

**The write gate.** Some writes are only for healthy nodes.  Such a write is refused while the node is not healthy.  The
node checks again before it releases the answer, because its state may have changed while the disk was writing
(docs/specification 2 and 8).
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Sequence
from functools import partial

from knhk_mesh.archive.interface import Archive, Checkpoint
from knhk_mesh.checkpoints import Checkpoints
from knhk_mesh.config import NodeConfig
from knhk_mesh.convergence import Convergence
from knhk_mesh.crdt import InvalidOperation
from knhk_mesh.discovery.exchange import Discovery
from knhk_mesh.discovery.former import Authors
from knhk_mesh.effects import Changes, Effect, Event, Instant, RandomSource, Record, Reply, Send, SetTimer
from knhk_mesh.errors import BadFrame, ConfigError, InvalidRequest, NoQuorum, Overloaded
from knhk_mesh.formats.commits import Verify, check_name, open_commit
from knhk_mesh.formats.frames import (
    Ask,
    Certificates,
    Delta,
    Echo,
    Frontier,
    Hello,
    Known,
    Peers,
    Probe,
    Propose,
    Pull,
    Push,
    Votes,
    is_free,
)
from knhk_mesh.gossip.coordinator import GossipCoordinator
from knhk_mesh.gossip.outbox import Outbox
from knhk_mesh.identity import AgentId, Signer, verify
from knhk_mesh.ledger.prepare import prepare_operations
from knhk_mesh.ledger.replica import OpenCommit, Replica
from knhk_mesh.output_commit import OutputCommit
from knhk_mesh.partition import ContactDetector
from knhk_mesh.peer_registry.registry import PeerRegistry
from knhk_mesh.peer_registry.selection import PeerInfo
from knhk_mesh.quorum.ballots import ASKED_A_PEER_MAX
from knhk_mesh.quorum.member import Member, MemberFrame
from knhk_mesh.quorum.voter_lists import HeardLists, VoterLists
from knhk_mesh.requests import (
    CertificateOf,
    Command,
    Digest,
    Digests,
    Indefinite,
    Kept,
    Members,
    Read,
    Refusal,
    Result,
    Status,
    StatusReport,
    Value,
    View,
    Wait,
    Write,
    Written,
)
from knhk_mesh.security.validator import ByzantineValidator
from knhk_mesh.telemetry import PhaseTimes, TickSource, no_ticks
from knhk_mesh.topology.manager import TopologyManager
from knhk_mesh.topology.probe_sample import ProbeSample

GOSSIP_TIMER = "gossip"
PROBE_TIMER = "probe"
TOLD_EVERY_ROUNDS = 10
"""The number of rounds between two reports of selections and resources."""
EFFECTS_A_CALL_MAX = 4096
"""The most effects that one call can add before the node notices that its disk has stalled."""
HAS_LEFT = "this node is leaving the mesh, or has left it; restart it to join again"
REPORTED_AGAIN_RECORDS = 8192
"""A start also reports the node's own commits in so many records before its checkpoint."""


class Node:
    """One member of the mesh.  `records` is the content of its journal, in order.  A new or wiped disk has none.

    A node with an `archive` reads its journal from there, and makes checkpoints.  Without one, all stays in memory.
    `Replica.recover` explains `records_are_intact` and `reports_again`.
    """

    def __init__(
        self,
        config: NodeConfig,
        signer: Signer,
        *,
        random: RandomSource,
        ticks: TickSource = no_ticks,
        phases: Callable[[TickSource], PhaseTimes] = PhaseTimes,
        opener: OpenCommit = open_commit,
        verify: Verify = verify,
        records: Iterable[Record] = (),
        records_are_intact: bool = False,
        reports_again: bool = True,
        archive: Archive | None = None,
    ) -> None:
        if config.roster is not None and signer.agent_id not in config.roster.members:
            raise ConfigError("roster: does not name this node")
        self.agent_id = signer.agent_id
        self.config = config
        self.phases = phases(ticks)
        self.registry = PeerRegistry(
            signer.agent_id,
            random=random,
            dial_backoff_max_ns=config.dial_backoff_max_ns,
        )
        self._configured = frozenset(peer.agent_id for peer in config.peers)
        self.checkpoints = Checkpoints(config, signer.agent_id, archive)
        store = self.checkpoints.store
        self._authors = Authors({signer.agent_id, *self._configured}, store)
        self.replica = Replica(config, signer, random=random, opener=opener, members=self._authors, store=store)
        self.validator = ByzantineValidator(
            self.registry, frame_bytes_max=config.frame_bytes_max, quota_share=config.quota_share
        )
        outbox = Outbox(random)
        self.topology = TopologyManager(
            self.registry,
            random=random,
            faulty=config.faulty,
            strategy=config.strategy,
            region=config.region,
            rebalance_interval_ns=config.rebalance_interval_ns,
        )
        self.gossip = GossipCoordinator(
            config,
            self.registry,
            self.replica,
            self.validator,
            outbox,
            select=self.topology.select_peers,
            round_trip=self.topology.round_trip,
            random=random,
            phases=self.phases,
        )
        self._output = OutputCommit()
        self._sample: ProbeSample | None = None
        if config.probe_interval_ns:
            self._sample = ProbeSample(
                self.registry,
                size=config.probe_sample,
                excluded=frozenset(config.always_probed),
                window_ns=config.probe_interval_ns * config.probe_misses,
                random=random,
                measured=self.topology.measured,
            )
        self.member = Member(
            config,
            signer,
            self.replica,
            self.gossip,
            self.validator,
            outbox,
            random=random,
            measured=self.topology.measured,
            round_trip=self.topology.round_trip,
            identity_durable=self._output.identity_durable,
            is_settled=self._is_settled,
            verify=verify,
            sample=self._sample,
        )
        self._restored_operations = 0
        self._recovered = self._replay(records, intact=records_are_intact, reports=reports_again)
        summary = self.checkpoints.summary.records()
        self.member.recover(summary)
        self.discovery: Discovery | None = None
        self._voter_lists: VoterLists | None = None
        self._heard_lists = HeardLists(summary)
        if config.roster is not None and not self.member.has_been_voter:
            self._heard_lists.check(config.roster)
        if config.discovery is not None:
            if config.roster is not None and config.discovery.authority is not None:
                self._voter_lists = VoterLists(config.roster)
            self.discovery = Discovery(
                config,
                signer,
                self.registry,
                self.validator,
                outbox,
                authors=self._authors,
                forget=self._forget_peer,
                random=random,
                verify=verify,
                voters_tag=self._voter_lists.tag if self._voter_lists is not None else b"",
            )
            self.discovery.recover(summary)
            self.gossip.introduce = self.discovery.records_for
        self.convergence = Convergence(
            self.replica, self.registry, outbox, self.discovery, peer_timeout_ns=config.peer_timeout_ns
        )
        self.outbox = outbox
        self._probing = bool(config.probe_interval_ns)
        self._next_probe = 0
        self._picked: list[list[str]] = []
        self._gated: set[int] = set()
        self._random = random
        self._next_round = 0
        self._started = 0
        self.is_leaving = False
        """The shell sets this while it hands the node's data over, and resets it if that fails."""
        self._journal_bytes_at_start = self.checkpoints.journal_bytes

    def _replay(self, records: Iterable[Record], *, intact: bool, reports: bool) -> list[Event]:
        """Load the checkpoint and the records after it.  Returns the events that report own commits again."""
        checkpoints, replica = self.checkpoints, self.replica
        events: deque[Event] = deque(maxlen=2 * REPORTED_AGAIN_RECORDS)
        if checkpoints.snapshot is not None:
            replica.restore(checkpoints.snapshot.replica)
            self._restored_operations = replica.state.folded
            if reports:
                events += replica.reports_of_own(checkpoints.records_before(REPORTED_AGAIN_RECORDS))
        for first_place, batch in checkpoints.replay(records, replica):
            events += replica.recover(batch, intact=intact, reports=reports, first_place=first_place)
            self.member.recover_votes(batch)
            self._authors.former.recover(batch)
        return list(events)

    def start(self, now: Instant) -> list[Effect]:
        """Call this first.  Registers the peers, sets the first timers, and chooses an incarnation on a new disk."""
        for peer in self.config.peers if self.discovery is None else ():
            self.registry.register_peer(
                PeerInfo(agent_id=peer.agent_id, addr=peer.addr, public_key=peer.agent_id, region=peer.region)
            )
        # The time after which a silent peer becomes dormant begins now, not in the first gossip round.
        self.registry.prune_stale_peers(now.monotonic, self.config.peer_timeout_ns)
        self._started = now.monotonic
        records = self.replica.begin()
        assert self.replica.incarnation is not None
        self._next_round = now.monotonic + int(self._random.random() * self.config.gossip_interval_ns)
        started = Event("started", {"incarnation": self.replica.incarnation.hex(), "held": len(self.replica.log.held)})
        out: Changes = [*records, *self._recovered, started, SetTimer(GOSSIP_TIMER, self._next_round)]
        self._recovered = []
        if self.discovery is not None:
            out += self.discovery.start(now)
        for liar in self.replica.log.proofs:
            self.registry.prove_faulty(liar)
        if not self._probing:
            self.member.detector.state = "healthy"  # without probes nothing is detected
        else:
            out += self.member.start(now, knows_peers=self.convergence.expects_peers)
            self._next_probe = now.monotonic + int(self._random.random() * self.config.probe_interval_ns)
            out.append(SetTimer(PROBE_TIMER, self._next_probe))
        return self._release(out)

    def leave(self, now: Instant) -> list[Effect]:
        """Tell the peers that this node leaves, and refuse writes from now on.  Does nothing with static peers."""
        if self.discovery is None:
            return []
        self.is_leaving = True
        # The peers will not answer any more, so open waits could never end.
        refusals = [Reply(request, Refusal(HAS_LEFT)) for request in self.convergence.abandon_all()]
        return self._release([*self.discovery.leave(now), *refusals])

    def abandon(self, now: Instant, request: int) -> list[Effect]:
        """Forget the wait or the read with this number, if it is still open.  It then gets no Reply."""
        self.convergence.abandon(request)
        self._output.abandon(request)
        return []

    def _is_settled(self, now: int) -> bool:
        """Whether this node may confirm the wait of a peer.  `convergence` says why it may not at its start and end."""
        knows_members = self.discovery is None or now - self._started >= self.convergence.settling_ns
        return knows_members and not self.is_leaving

    def receive(self, now: Instant, peer: AgentId, frame: bytes) -> list[Effect]:
        """Process a frame from `peer`.

        An invalid frame is counted and dropped.  The peer loses reputation if it is responsible.
        """
        store = self.checkpoints.store
        lookups = store.lookups
        if self.discovery is not None and (introduced := self.discovery.introduce(now, peer, frame)):
            effects = [*self._release(introduced), *self._receive(now, peer, frame)]
        else:
            effects = self._receive(now, peer, frame)
        if store.lookups != lookups and self.registry.admits(peer):
            self.validator.charge_lookups(now.monotonic, peer, store.lookups - lookups)
        return effects

    def _receive(self, now: Instant, peer: AgentId, frame: bytes) -> list[Effect]:
        start = self.phases.now()
        if self._stalled and not is_free(frame):
            self.validator.rejected["stalled"] += 1
            return []
        try:
            message = self.validator.validate_message(now, peer, frame)
        except BadFrame:
            return []
        finally:
            self.phases.validate(self.phases.now() - start)
        self.registry.touch_peer(peer, now.monotonic)
        self.member.heard_last = peer
        self.convergence.heard(now.monotonic, peer, message.session)
        if isinstance(message, Push):
            self.convergence.shown(peer, message.root)
            return self._release_and_settle(now, self.gossip.on_push(now, peer, message))
        if isinstance(message, Pull):
            self.convergence.shown(peer, message.root, message.heads)
            return self._release_and_settle(now, self.gossip.on_pull(now, peer, message))
        if isinstance(message, Delta):
            return self._took_in(now, partial(self.gossip.merge_state, now, message.commits, source=peer))
        if isinstance(message, (Hello, Known, Peers)):
            return self._release(self._on_discovery_frame(now, peer, message))
        if isinstance(message, (Probe, Echo)) and self._sample is not None and self._sample.covers(peer):
            return self._release(self.member.on_sampled_probe(now, peer, message))
        if isinstance(message, Frontier) and self.convergence.takes(peer, message):
            return self._release_and_settle(now, [])
        return self._on_member_frame(now, peer, message)

    def _on_discovery_frame(self, now: Instant, peer: AgentId, frame: Hello | Known | Peers) -> Changes:
        if self.discovery is None:
            return []
        out = self.discovery.on_frame(now, peer, frame)
        if isinstance(frame, Hello) and self._voter_lists is not None:
            out += self._voter_lists.heard(peer, frame.voters_tag)
        elif isinstance(frame, Hello):
            out += self._heard_lists.heard(frame.voters_tag)
        return out

    def _on_member_frame(self, now: Instant, peer: AgentId, frame: MemberFrame) -> list[Effect]:
        # A discovered peer must not count towards a quorum.  It may ask for the frontier, in order to catch up.
        if peer not in self._configured and not isinstance(frame, Ask):
            self.validator.rejected["no-voter"] += 1
            return []
        has_other_voters = self._voter_lists is not None and self._voter_lists.differs(peer)
        if has_other_voters and isinstance(frame, (Propose, Votes, Certificates)):
            self.validator.rejected["other-voters"] += 1
            return []
        take = partial(self.member.on_frame, now, peer, frame)
        return self._took_in(now, take) if isinstance(frame, Propose) else self._release(take())

    def _release_and_settle(self, now: Instant, out: Sequence[Record | Effect]) -> list[Effect]:
        """Release `out`, and the answers to the waits for convergence that are over now."""
        if len(self.convergence):
            out = [*out, *self.convergence.settle(now.monotonic)]
        return self._release(out)

    def _took_in(self, now: Instant, take: Callable[[], Changes]) -> list[Effect]:
        """Call `take`, which merges commits, and then handle newly accepted commits and newly proven authors."""
        log = self.replica.log
        accepted, proven = len(log.accepted), len(log.proofs)
        out = take()
        if len(log.proofs) != proven:
            for liar in log.proofs:
                self.registry.prove_faulty(liar)
        if len(log.accepted) != accepted:
            out += self.member.accepted(now)
        return self._release_and_settle(now, out)

    def timer(self, now: Instant, timer: str) -> list[Effect]:
        """Run a round of gossip or of probes, and set the timer for the next one.

        Rounds that were missed during a pause are skipped.
        """
        if timer == GOSSIP_TIMER:
            out: Changes = [] if self.discovery is None else self.discovery.absence.review(now.monotonic)
            if not self._stalled:
                out += [*self.gossip.check_convergence(), *self.gossip.gossip_round(now)]
                out += self._observations()
                if len(self.convergence):
                    out += self.convergence.round(now.monotonic)
            if self.discovery is not None:
                out += self.discovery.round(stalled=self._stalled)
            self._next_round = _following(self._next_round, self.config.gossip_interval_ns, now)
            return self._release([*out, SetTimer(GOSSIP_TIMER, self._next_round)])
        if timer == PROBE_TIMER:
            if isinstance(self.member.detector, ContactDetector) and not self.convergence.expects_peers:
                self.member.detector.expect_no_peers()
            out = [
                *self.member.on_timer(now, stalled=self._stalled, may_recover=not self._must_compare_voters(now)),
                *self.topology.rebalance_topology(now.monotonic),
            ]
            self._next_probe = _following(self._next_probe, self.config.probe_interval_ns, now)
            return self._release([*out, SetTimer(PROBE_TIMER, self._next_probe)])
        return []

    def _forget_peer(self, peer: AgentId) -> None:
        """Drop what each part has about a peer that the discovery has forgotten."""
        self.registry.remove_peer(peer)
        for part in (self.replica, self.validator, self.outbox, self.topology, self.gossip, self.convergence):
            part.forget_peer(peer)
        if self._voter_lists is not None:
            self._voter_lists.forget_peer(peer)

    @property
    def _stalled(self) -> bool:
        """Whether too many effects wait for the disk."""
        return len(self._output) >= self.config.requests_waiting_max

    def _observations(self) -> list[Event]:
        """The events that `config.observe` requests, once every TOLD_EVERY_ROUNDS gossip rounds.  Otherwise none."""
        observe = self.config.observe
        events = []
        if "selections" in observe:
            self._picked.append([peer.hex()[:16] for peer in self.gossip.last_round])
        if not observe or self.gossip.rounds % TOLD_EVERY_ROUNDS:
            return []
        if "selections" in observe:
            available = self.registry.selectable_count()
            events.append(Event("selected", {"rounds": self._picked, "available": available, "k": self.config.fanout}))
            self._picked = []
        if "resources" in observe:
            events.append(Event("resources", {"used": self._used(), "limits": self._limits()}))
        return events

    def _used(self) -> dict[str, int]:
        """The present use of each limited resource."""
        replica, member = self.replica, self.member
        return {
            "held_back": len(self._output),
            "pending_commits": len(replica.pending),
            "pending_bytes": replica.pending.bytes,
            "proposals": member.voter.waiting if member.voter is not None else 0,
            "stable_writes": len(member.ballots) if member.ballots is not None else 0,
            "quorum_reads": len(member.catch_up),
        }

    def _limits(self) -> dict[str, int]:
        config = self.config
        return {
            "held_back": config.requests_waiting_max + EFFECTS_A_CALL_MAX,
            "pending_commits": config.pending_commits_max,
            "pending_bytes": config.pending_bytes_max,
            "proposals": ASKED_A_PEER_MAX * len(config.peers),
            "stable_writes": config.requests_waiting_max,
            "quorum_reads": config.requests_waiting_max + 1,
        }

    def work(self) -> dict[str, int]:
        """Counts of the node's work since its start, by name.  Equal runs give equal counts on every machine.

        Encoded and decoded bytes are those of frames and journal records.  Signatures of commits and proofs count as
        verified even if the result was cached.
        """
        outbox, replica, ballots = self.outbox, self.replica, self.member.ballots
        records = self.discovery.table.verified if self.discovery is not None else 0
        return {
            "frames_sent": outbox.sent.total(),
            "bytes_sent": outbox.sent_bytes,
            "bytes_encoded": outbox.sent_bytes + self.checkpoints.journal_bytes - self._journal_bytes_at_start,
            "bytes_decoded": self.validator.decoded_bytes + self.checkpoints.replayed_bytes,
            "signatures_verified": replica.verified + records + (ballots.verified if ballots is not None else 0),
            "operations_folded": replica.state.folded - self._restored_operations,
        }

    def persisted(self, now: Instant, token: int) -> list[Effect]:
        """Call this when all records up to `token` are durable.  Returns the effects that waited for them."""
        free = self._output.persisted(token)
        return [self._gate_again(now, one) for one in free] if self._gated else free

    def take_checkpoint(self) -> Checkpoint | None:
        """The checkpoint that the shell must write now, if any.  It then calls `checkpoints.saved`."""
        written, durable = self._output.tokens
        return self.checkpoints.take(self.replica, written=written, durable=durable)

    def _gate_again(self, now: Instant, effect: Effect) -> Effect:
        """`effect`, or an `Indefinite` answer instead of it.

        The answer changes if it confirms a write that only healthy nodes may do, and this node is no longer healthy.
        """
        if not isinstance(effect, Reply) or effect.request not in self._gated:
            return effect
        self._gated.discard(effect.request)
        if not isinstance(effect.result, Written) or self.member.detector.may_write(now.monotonic):
            return effect
        return Reply(
            effect.request,
            Indefinite(
                "cut off when the disk had it: it is written here, and what the others know of it is not certain"
            ),
        )

    def submit(self, now: Instant, request: int, what: Command) -> list[Effect]:
        """Process the client's request `what`.  Exactly one Reply with the number `request` follows, now or later."""
        if isinstance(what, Read) and what.level == "local":
            return self._release([Reply(request, self._read(what))])
        if self._stalled:
            return self._release(
                [Reply(request, Refusal("overloaded: too many effects wait for the disk", Overloaded))]
            )
        if isinstance(what, Wait):
            return self._release(self._begin_wait(now, request, what))
        needs_quorum = isinstance(what, (Write, Read)) and what.level != "local"
        if needs_quorum and (refusal := self._refusal_of_voters(now)) is not None:
            return self._release([Reply(request, refusal)])
        if isinstance(what, Write):
            return self._release(self._write(now, request, what))
        if isinstance(what, Read):
            return self._release(self.member.after_quorum(now, request, lambda _: [Reply(request, self._read(what))]))
        return self._release([Reply(request, self._answer(now, what))])

    def _begin_wait(self, now: Instant, request: int, what: Wait) -> Changes:
        if len(self.convergence) >= self.config.requests_waiting_max:
            return [Reply(request, Refusal("overloaded: too many requests wait for the peers", Overloaded))]
        if self.discovery is not None and self.discovery.left:
            return [Reply(request, Refusal(HAS_LEFT))]
        return self.convergence.begin(now, request, what)

    def _refusal_of_voters(self, now: Instant) -> Refusal | None:
        """Why the lists of voters allow no stable write and no quorum read now, or None."""
        if self._voter_lists is None:
            return None
        if self._must_compare_voters(now):
            return Refusal("recovering: this node has not yet compared its voters with a peer's", NoQuorum)
        return self._voter_lists.refusal(self.live_peers(now), self.member.detector.reachable(now.monotonic))

    def _must_compare_voters(self, now: Instant) -> bool:
        """A node that is its only voter needs no peer for a quorum.  It still gives the peers time to contradict."""
        if self._voter_lists is None or self._configured or self._voter_lists.has_heard_a_peer:
            return False
        return self.convergence.expects_peers and now.monotonic - self._started < self.config.peer_timeout_ns

    def _answer(self, now: Instant, what: Digest | CertificateOf | Status | Members) -> Result:
        if isinstance(what, Digest):
            state = self.replica.state
            return Digests(root=state.merkle_root, digest=state.digest(), heads=tuple(state.version))
        if isinstance(what, CertificateOf):
            kept = self.member.ballots.certificates if self.member.ballots is not None else {}
            return Kept(kept.get(what.commit))
        if isinstance(what, Members):
            return View(tuple(sorted([self.agent_id, *self.live_peers(now)])))
        return self._status(now)

    def live_peers(self, now: Instant) -> list[AgentId]:
        """The peers that this node has heard within the peer timeout."""
        return self.registry.heard_since(now.monotonic - self.config.peer_timeout_ns)

    def _write(self, now: Instant, request: int, what: Write) -> Changes:
        def commit(monotonic: int) -> Changes:
            return self._commit(Instant(monotonic, now.wall), request, what, since=now.monotonic)

        if what.level == "stable" and self._refusal_of_write(now, what) is None:
            return self.member.after_quorum(now, request, commit)
        return commit(now.monotonic)

    def _refusal_of_write(self, now: Instant, what: Write) -> Refusal | None:
        if self.agent_id in self.replica.log.proofs:
            return Refusal("this node's own key is proven to have forked: nobody would take in what it writes")
        if self.is_leaving:
            return Refusal(HAS_LEFT)
        return self.member.gate(now, what.level)

    def _commit(self, now: Instant, request: int, what: Write, *, since: int) -> Changes:
        """Make the commit of a write that was requested at the time `since`, unless the node refuses it now."""
        if (refusal := self._refusal_of_write(now, what)) is not None:
            return [Reply(request, refusal)]
        try:
            prepared = prepare_operations(self.replica.state, what.operations, now.wall)
        except InvalidOperation as error:
            return [Reply(request, Refusal(str(error), InvalidRequest))]
        commit, out = self.replica.write(now, prepared.operations, dots_ahead=prepared.dots_ahead, time=prepared.time)
        written = Written(commit=commit.id, resolved=prepared.resolved)
        if self.member.gated(what.level):
            self._gated.add(request)
        if what.level == "stable":
            return [*out, *self.member.certify(since, request, commit, written)]
        return [*out, Reply(request, written)]

    def _read(self, what: Read) -> Result:
        state = self.replica.state
        try:
            check_name(what.object)
            return Value(value=state.shown(what.type, what.object).value(), visible=tuple(state.version))
        except InvalidOperation as error:
            return Refusal(str(error), InvalidRequest)

    def _status(self, now: Instant) -> StatusReport:
        replica = self.replica
        return StatusReport(
            root=replica.log.root(),
            monotonic=now.monotonic,
            wall=now.wall,
            rounds=self.gossip.rounds,
            peers=self.registry.peer_count(),
            active=self.registry.active_peer_count(now.monotonic),
            accepted=len(replica.log.accepted),
            pending=len(replica.pending),
            proven=tuple(sorted(replica.log.proofs)),
            rejected=dict(self.validator.rejected),
            sent=dict(self.outbox.sent),
            partition=self.member.detector.status(now.monotonic),
            voting=self.member.voting,
            not_voting=tuple(self.member.not_voting),
            suspected=tuple(sorted(self.registry.suspected())),
            proofs=dict(replica.log.proofs),
            used=self._used(),
            round_trips=self.topology.measure_latency(),
            work=self.work(),
        )

    def _release(self, out: Sequence[Record | Effect]) -> list[Effect]:
        """The effects that may leave the node now, first a Persist effect for the records in `out`.

        The other effects wait until the records are durable.
        """
        records = [one for one in out if isinstance(one, Record)]
        effects = [one for one in out if not isinstance(one, Record)]
        if self.discovery is not None:
            effects = [one for one in effects if not isinstance(one, Send) or self.discovery.may_send(one)]
        if self.registry.changes:
            effects = [*self._standing(), *effects]
        if records:
            self.checkpoints.written(records)
        free = self._output.release(records, effects)
        for effect in free if self._gated else ():
            if isinstance(effect, Reply):  # the answer is already on its way and needs no second check
                self._gated.discard(effect.request)
        return free

    def _standing(self) -> list[Event]:
        """Take the changes of suspected peers out of the registry, and return them as events."""
        changes, self.registry.changes = self.registry.changes, []
        return [
            Event("suspected" if suspected else "cleared", {"agent": agent.hex(), "score": score})
            for agent, suspected, score in changes
        ]


def _following(at: int, interval: int, now: Instant) -> int:
    """The next time of a timer that was due at `at`.  It stays in step with the interval and is after `now`."""
    missed = max(0, (now.monotonic - at) // interval)
    return at + (missed + 1) * interval
