"""Spreads peer records, and keeps the peer registry in step with them.

    A                                          B
    hello(A's record, digest of A's table) --> stores the record; equal digests: the exchange ends
                        <--------------------- known(fingerprints of B's table), to one such peer per round
    peers(the records that B lacks) ---------> stores the records, and greets each new peer

A node greets its seeds and its stored peers at its start.  Afterwards it greets them in turn, each at least once in
HELLO_ROUNDS gossip rounds.  A silent peer is greeted ever more rarely, and is then forgotten (`absence`).

A record says where a member is, and not that the member is alive.  Only a frame from the member itself shows that.  So
gossip cannot make a dead node live, nor a Byzantine node declare a correct one dead.  The price is n / HELLO_ROUNDS
hellos per node and round.

**A new authority**, as after a change of the shared secret, has admitted none of the stored peers.  Their commits are
still in the past of all later ones, and a new node accepts only the commits of members.  So a node that has the
authority's key *retires* its stored peers at its start, and spreads these records like others.  It greets them, and
sends them nothing else.  A peer that has got the new secret answers with a newer record, and is a member again.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Sequence
from itertools import chain, repeat

import msgspec

from knhk_mesh.admission import retire
from knhk_mesh.config import HELLO_ROUNDS, MILLISECOND, NodeConfig
from knhk_mesh.discovery.absence import Absence, Hooks
from knhk_mesh.discovery.former import Authors
from knhk_mesh.discovery.table import PeerTable
from knhk_mesh.effects import Changes, Instant, RandomSource, Record, Send
from knhk_mesh.errors import BadFrame
from knhk_mesh.formats.commits import Verify
from knhk_mesh.formats.frames import RECORDS_MAX, Hello, Known, Peers, decode_frame, is_hello
from knhk_mesh.formats.peer_records import VERSION_MAX, PeerRecord, decode_record, sign_record
from knhk_mesh.gossip.outbox import Outbox
from knhk_mesh.identity import UNKNOWN_AGENT, AgentId, Signer
from knhk_mesh.peer_registry.registry import PeerRegistry
from knhk_mesh.peer_registry.selection import PeerInfo
from knhk_mesh.security.validator import ByzantineValidator

HELLOS_MIN = 2
LONG_SILENT_MS = 1 << 40
"""The silence that is reported for a member which is absent or forgotten."""


class Discovery:
    """The discovery of one node.  It adds each admitted member to `authors`, whose commits the replica accepts.

    `routes` has the address of each peer that the transport must dial.  `revision` grows when the routes change.
    Each hello carries `voters_tag`.  `unvouched` has the stored peers of a former authority that are not retired.
    `forget` must drop what the node's other parts have about a peer.
    """

    def __init__(
        self,
        config: NodeConfig,
        signer: Signer,
        registry: PeerRegistry,
        validator: ByzantineValidator,
        outbox: Outbox,
        *,
        authors: Authors,
        forget: Callable[[AgentId], None],
        random: RandomSource,
        verify: Verify,
        voters_tag: bytes = b"",
    ) -> None:
        assert config.discovery is not None
        self.table = PeerTable(config.discovery.admission, verify)
        self.routes: dict[AgentId, str] = {}
        self.revision = 0
        self.left = False
        self.unvouched: set[AgentId] = set()
        self.own_seeds: list[str] = []
        """The seeds that the transport has found to be only this node, under another name."""
        self._voters_tag = voters_tag
        self._admitted: set[AgentId] = set()  # the peers that have not left and are not retired
        self._same_table: set[AgentId] = set()  # the peers that have once had the same table as this node
        self._config = config
        self._own = config.discovery
        self._signer = signer
        self._me = signer.agent_id
        self._registry = registry
        self._validator = validator
        self._outbox = outbox
        self._authors = authors
        self._random = random
        self._turns: deque[AgentId] = deque()
        self._differing: dict[AgentId, None] = {}
        self._found_seeds: dict[str, AgentId] = {}  # by address
        self._outdated_since: dict[AgentId, int] = {}  # peer -> since when its hellos have had only older records
        self._former = authors.former
        self._former.verify_with(self._vouched_former)
        self._forget_elsewhere = forget
        hooks = Hooks(self._route, self._is_always_dialled, self._admitted.__contains__, self._forget, forget)
        self.absence = Absence(config, signer.agent_id, registry, self.table, self._former, hooks, random)

    @property
    def has_seeds(self) -> bool:
        """Whether this node was told of another member that has not left.  The seeds may name this node, too."""
        own_addresses = {self._own.advertise, *self.own_seeds}
        others = [seed for seed in self._own.seeds if seed.agent_id != self._me and seed.addr not in own_addresses]
        return not all(self.has_left(self._found_seeds.get(seed.addr, seed.agent_id)) for seed in others)

    @property
    def looks_for_peers(self) -> bool:
        """Whether this node greets or visits a peer.  A visit to a forgotten one does not count."""
        return bool(self._without_tombstone([*(self.routes.keys() - self.absence.visits.keys()), *self.absence.absent]))

    def _without_tombstone(self, agents: Iterable[AgentId]) -> set[AgentId]:
        records = self.table.records
        return {agent for agent in agents if agent not in records or not records[agent].left}

    def recover(self, records: Iterable[Record]) -> None:
        """Load the peers from the journal's summary, and retire those of a former authority."""
        for entry in records:
            if entry.kind == "peer":
                self._recover(decode_record(entry.data))

    def _recover(self, record: PeerRecord) -> None:
        valid = self._vouched(record)
        if valid is None:
            if self._own.authority is None and record.agent != self._me and self.table.defect(record) == "unadmitted":
                self.unvouched.add(record.agent)
            return
        self._store(valid)
        if valid is not record and record.agent != self._me and not record.left:
            self._route(record.agent, record.address)

    def _vouched(self, record: PeerRecord) -> PeerRecord | None:
        """A stored record, or its retired form if a former authority had admitted it.  None if neither is valid.

        The journal keeps the former record, so each start retires it again, under the authority of that time.
        """
        defect = self.table.defect(record)
        if defect is None:
            return record
        if defect != "unadmitted" or self._own.authority is None:
            return None
        retirement = retire(self._own.authority, self._own.admission.network, record.agent)
        retired = msgspec.structs.replace(record, admission=retirement)
        return retired if self.table.defect(retired) is None else None

    def _vouched_former(self, record: PeerRecord) -> PeerRecord | None:
        valid = self._vouched(record)
        if record.agent not in self.table.records:
            self.table.remove(record.agent)  # the table remembers each retirement that it has verified
        return valid

    def start(self, now: Instant) -> Changes:
        """Greet the seeds and the stored peers.  A configured address is used until the peer's record arrives."""
        for agent in self.table.records.keys() - {self._me}:
            self.absence.add_stored(agent, now.monotonic)
        for seed in (*self._config.peers, *self._own.seeds):
            if seed.addr and seed.agent_id not in (self._me, UNKNOWN_AGENT):
                self._route(seed.agent_id, seed.addr)
        return self._announce(now)

    def found_seed(self, address: str, agent: AgentId) -> None:
        """Greet `agent` from now on.  It listens at the address of a seed whose id was not known."""
        former = self._found_seeds.get(address)
        self._found_seeds[address] = agent
        # A stranger at that address could show ever new keys, and each would be greeted for ever.
        if former is not None and former not in self.table.records and former not in self._found_seeds.values():
            self._route(former, None)
        if agent != self._me:
            self._route(agent, address)

    def has_left(self, agent: AgentId) -> bool:
        """Whether the agent was a member, and has left or is retired."""
        return agent in self.table.records and agent not in self._admitted and agent != self._me

    def may_send(self, send: Send) -> bool:
        """A seed or a retired peer has shown no admission, so it gets no data.  A voter may have no address yet."""
        return send.peer in self._admitted or (send.peer in self.routes and is_hello(send.frame))

    def knows_members_of(self, peers: Iterable[AgentId]) -> bool:
        """Whether this node has once learnt all the members that each of `peers` knew."""
        return self._same_table.issuperset(peers)

    def unknown_seeds(self) -> tuple[str, ...]:
        """The addresses of the seeds at which this node knows no member."""
        records = self.table.records
        known = {*self.own_seeds, *(record.address for record in records.values())}
        unknown = (seed for seed in self._own.seeds if seed.addr not in known)
        return tuple(seed.addr for seed in unknown if self._found_seeds.get(seed.addr, seed.agent_id) not in records)

    def has_met_all(self) -> bool:
        """Whether each seed, and each other node that this one greets, has shown an admission."""
        seeds = (self._found_seeds.get(seed.addr, seed.agent_id) for seed in self._own.seeds)
        greeted = self._without_tombstone(self.routes)
        return all(agent in self.table.records for agent in seeds) and self._admitted.issuperset(greeted)

    def leave(self, now: Instant) -> Changes:
        """Send this node's tombstone to all peers.  The node joins again at its next start."""
        if self.left:
            return []
        self.left = True
        return self._announce(now)

    def round(self, *, stalled: bool) -> list[Send]:
        """Greet the peers whose turn has come, and ask one peer with another table for its records."""
        count = min(len(self._turns), max(HELLOS_MIN, -(-len(self._turns) // HELLO_ROUNDS)))
        frames = [self._hello(self._turns[place]) for place in range(count)]
        self._turns.rotate(-count)
        differing, self._differing = list(self._differing), {}
        if differing and not stalled:
            # The choice is uniform, so a Byzantine node gains nothing by greeting first or often.
            peer, outbox = differing[int(self._random.random() * len(differing))], self._outbox
            frames.append(outbox.send(peer, Known(outbox.session, outbox.next(peer), self.table.fingerprints())))
        return frames

    def introduce(self, now: Instant, peer: AgentId, data: bytes) -> Changes:
        """If `data` is the hello of a peer that is unknown, has left or is retired, take its record.

        This comes before the validator, which refuses all frames of such a peer.
        """
        if peer in self._admitted or not is_hello(data):
            return []
        try:
            hello = decode_frame(data, bytes_max=self._config.frame_bytes_max)
        except BadFrame:
            return []
        assert isinstance(hello, Hello)
        if hello.record.agent != peer:
            return []
        out = self._merge(now, peer, [hello.record])
        if self.has_left(peer) and not hello.record.left and self._stays_outdated(now, peer, hello.record):
            self._route(peer, hello.record.address)
            out.append(self._hello(peer, about=peer))
        return out

    def on_frame(self, now: Instant, peer: AgentId, frame: Hello | Known | Peers) -> Changes:
        """Process a frame that the validator has passed."""
        if isinstance(frame, Peers):
            return self._merge(now, peer, frame.records, frame.silent_ms)
        if isinstance(frame, Known):
            if not self._validator.may_pull(now.monotonic, peer):
                return []
            records, outbox = self.table.missing_from(frame.fingerprints)[:RECORDS_MAX], self._outbox
            silent_ms = [self._silent_ms(record.agent, now.monotonic) for record in records]
            return [outbox.send(peer, Peers(outbox.session, outbox.next(peer), records, silent_ms))] if records else []
        out = self._merge(now, peer, [frame.record])
        if peer in self.routes and not self.has_left(peer):
            record = frame.record if self._stays_outdated(now, peer, frame.record) else self.table.records[peer]
            self._route(peer, record.address)
            if frame.table_digest == self.table.digest():
                self._same_table.add(peer)
            else:
                self._differing[peer] = None
        return out

    def _stays_outdated(self, now: Instant, peer: AgentId, greeted_with: PeerRecord) -> bool:
        """Whether a peer keeps greeting with a record that is older than the table's.

        A copy of its data folder may have signed the newer record, or the peer has lost its disk and its clock has gone
        back.  It must then be dialled at the address that it names, and learn of that record, so that it signs a newer.
        """
        if greeted_with.agent != peer or greeted_with.version >= self.table.records[peer].version:
            self._outdated_since.pop(peer, None)
            return False
        since = self._outdated_since.setdefault(peer, now.monotonic)
        return now.monotonic - since > self._config.peer_timeout_ns

    def _merge(
        self, now: Instant, source: AgentId, records: Iterable[PeerRecord], silent_ms: Sequence[int] = ()
    ) -> Changes:
        out: Changes = []
        for record, silence_ms in zip(records, chain(silent_ms, repeat(0)), strict=False):
            heard_at = now.monotonic - silence_ms * MILLISECOND
            if self.table.is_new(record):
                if source in self.table.records and not self._validator.may_open(now.monotonic, source):
                    break
                if defect := self.table.defect(record):
                    self._validator.charge_record(now, source, defect)
                    break
                is_known = record.agent in self.table.records or record.agent == self._me
                out += self._take(now, record) if is_known else self._take_unknown(now, source, record, heard_at)
            if record.agent in self.table.records and record.agent != self._me:
                self.absence.report(record.agent, heard_at)
                self.absence.settle(record.agent, now.monotonic)
        return out

    def _take(self, now: Instant, record: PeerRecord) -> Changes:
        """Put a valid, new record into the table, if the limits allow it."""
        if not self.table.has_room(now.monotonic, record.agent):
            self._validator.rejected["record-limit"] += 1
            return []
        if record.agent == self._me:  # signed before this node lost its disk
            self.table.put(record)
            return self._announce(now)
        stored = self._store(record)
        return [stored, self._hello(record.agent)] if record.agent in self._admitted else [stored]

    def _take_unknown(self, now: Instant, source: AgentId, record: PeerRecord, heard_at: int) -> Changes:
        """Take the valid record of a member that is new or forgotten."""
        agent, absence = record.agent, self.absence
        former = self._former.get(agent)
        is_newer = former is None or _rank(record) > _rank(former)
        if now.monotonic - heard_at >= absence.absent_after_ns and not self._is_always_dialled(agent):
            self.table.remove(agent)
            return [self._former.add(record)] if is_newer else []
        if former is not None and _rank(former) > _rank(record):
            record = self._vouched(former) or record
        if former is not None and self.table.crowding and agent != source:
            return []  # otherwise false reports could fill the table with the dead
        out = self._take(now, record)
        if agent in self.table.records:
            # A forgotten peer gets no second hour, unless this node hears it.
            silent_since = heard_at if former is None else now.monotonic - absence.forget_after_ns
            absence.add(agent, silent_since=silent_since, reported=heard_at)
        return out

    # Silent peers

    def records_for(self, peer: AgentId, agents: Iterable[AgentId]) -> list[Send]:
        """The frames that give `peer` those records of `agents` which the comparison of tables leaves out."""
        unshared = (agent for agent in dict.fromkeys(agents) if not self.table.is_shared(agent))
        found = (self.table.records.get(agent) or self._former.get(agent) for agent in unshared)
        records, outbox = [record for record in found if record is not None], self._outbox
        parts = [records[at : at + RECORDS_MAX] for at in range(0, len(records), RECORDS_MAX)]
        return [
            outbox.send(peer, Peers(outbox.session, outbox.next(peer), part, [LONG_SILENT_MS] * len(part)))
            for part in parts
        ]

    def _silent_ms(self, agent: AgentId, now: int) -> int:
        return 0 if agent == self._me else -(-self.absence.reported_silence(agent, now) // MILLISECOND)

    def _is_always_dialled(self, agent: AgentId) -> bool:
        """Whether the agent is a voter or a seed."""
        return any(peer.agent_id == agent for peer in self._config.peers) or self._seed_address(agent) is not None

    def _seed_address(self, agent: AgentId) -> str | None:
        seeds = self._own.seeds
        return next((seed.addr for seed in seeds if agent in (seed.agent_id, self._found_seeds.get(seed.addr))), None)

    def _forget(self, agent: AgentId) -> Record:
        record = self.table.records[agent]
        self._route(agent, None)
        self.table.remove(agent)
        self.absence.remove(agent)
        for agents in (self._admitted, self._same_table, self._authors.present):
            agents.discard(agent)
        self._outdated_since.pop(agent, None)
        self._differing.pop(agent, None)
        self._found_seeds = {address: found for address, found in self._found_seeds.items() if found != agent}
        self._forget_elsewhere(agent)
        return self._former.add(record)

    def _announce(self, now: Instant) -> Changes:
        """Sign a new record and send it to all peers.  The wall clock lets versions grow after the disk was lost."""
        former = self.table.records.get(self._me)
        version = min(VERSION_MAX, max(former.version + 1 if former else 0, now.wall // 1_000_000))
        own, region = self._own, self._config.region
        record = sign_record(
            self._signer, own.admission, version=version, address=own.advertise, region=region, left=self.left
        )
        return [self._store(record), *map(self._hello, self.routes)]

    def _store(self, record: PeerRecord) -> Record:
        agent = record.agent
        self.table.put(record)
        self._authors.present.add(agent)
        if agent != self._me:
            self._register(record)
        return Record("peer", msgspec.msgpack.encode(record))

    def _register(self, record: PeerRecord) -> None:
        agent = record.agent
        self._admitted.discard(agent)
        self.absence.visits.pop(agent, None)
        if self.table.is_retired(agent):
            if self._registry.get_peer(agent) is not None:
                self._registry.set_left(agent, True)
            return
        peer = PeerInfo(agent_id=agent, addr=record.address, public_key=agent, region=record.region)
        self._registry.register_peer(peer)
        self._registry.set_left(agent, record.left)
        # A seed is greeted after it has left, too.  It may return without its journal, and then knows no member.
        self._route(agent, self._seed_address(agent) if record.left else record.address)
        if not record.left:
            self._admitted.add(agent)

    def _route(self, peer: AgentId, address: str | None) -> None:
        if self.routes.get(peer) == address:
            return
        self.revision += 1
        if address is None:
            del self.routes[peer]
            self._turns.remove(peer)
            return
        if peer not in self.routes:
            # Nodes learn their peers in a similar order.  A random place keeps them from greeting one peer together.
            self._turns.insert(int(self._random.random() * (len(self._turns) + 1)), peer)
        self.routes[peer] = address

    def _hello(self, peer: AgentId, *, about: AgentId | None = None) -> Send:
        """A hello with the record of this node, or with that of `about`."""
        outbox = self._outbox
        digest = self.table.digest() + self._voters_tag
        hello = Hello(outbox.session, outbox.next(peer, free=True), self.table.records[about or self._me], digest)
        return outbox.send(peer, hello, free=True)


def _rank(record: PeerRecord) -> tuple[int, bytes]:
    return record.version, record.signature
