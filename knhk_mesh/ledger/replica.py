"""The replica of one node: its log and state, the waiting commits, and the node's own chain.

It gets operations of clients (`write`) and commits of other nodes (`merge`).  Both add commits to the log and the
state, and return journal records.  The node sends no effect that depends on a record before that record is durable.

The replica writes *fences*.  When a commit brings a proof, the node first signs a commit that contains the proof, and
whose past is everything that it had accepted.  Only then it holds the other commit (see `log`).

Each process writes a chain of its own.  A node cannot tell its newest disk from an older copy, so the next slot of an
earlier chain may be used already.  Commits that the copy lacks come back from the peers.

Only members write commits, so a later roster must keep former members.  Known limit: two Byzantine members can start
chains for each other as fast as they can send commits.  An endorsement of each new chain by f + 1 members would limit
that, and is not implemented.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Container, Iterable, Mapping, Sequence
from typing import Any

import msgspec

from knhk_mesh.archive.tables import Store
from knhk_mesh.config import NodeConfig
from knhk_mesh.crdt.write_time import WriteTime
from knhk_mesh.effects import Changes, Event, Instant, RandomSource, Record
from knhk_mesh.errors import BadCommit, ConfigError
from knhk_mesh.formats.commits import (
    DEPENDENCIES_MAX,
    INCARNATION_BYTES,
    NO_COMMIT,
    Commit,
    Operation,
    Proof,
    WireCommit,
    commit_id,
    decode_wire,
    encode_wire,
    make_commit,
    network_id,
    open_commit,
    reopen_commit,
)
from knhk_mesh.identity import AgentId, Signer
from knhk_mesh.ledger.log import CLOCK_ALLOWANCE_MS, CommitLog, LogSnapshot
from knhk_mesh.ledger.named_dots import operations_of
from knhk_mesh.ledger.pending import PendingCommits
from knhk_mesh.ledger.reconcile import HeadTable
from knhk_mesh.ledger.state import StateSnapshot, VersionedState
from knhk_mesh.security.quotas import TokenBucket

OpenCommit = Callable[[bytes, WireCommit], Commit]

INCARNATIONS_BURST = 8
"""The number of new chains that an author may send at once.  After that, one more is allowed every INCARNATION_SECONDS.

The limit is needed because every chain stays in the heads for ever.  A chain that another member sends, or that another
author's commit depends on, is always accepted.  Otherwise its author could keep some members from having the commits
that others have.
"""
INCARNATION_SECONDS = 10
RESTARTS_PER_INCARNATION = 50
"""So many chains from restarts with a known disk count as one new chain.  A crash loop must not delay writes."""
DISK_BYTES = 8
"""The names of all chains that were written with one disk end with so many equal bytes."""


class ReplicaSnapshot(msgspec.Struct, frozen=True):
    """The part of a replica that is in a checkpoint, and in no table."""

    log: LogSnapshot
    state: StateSnapshot
    heads: tuple[int, dict[bytes, int]]
    incarnation: bytes | None
    last_own: bytes | None
    last_own_follows_all: bool
    disks: set[tuple[AgentId, bytes]]


class Replica:
    """The commits that one node holds, the state that follows from them, and the node's own chain of commits.

    Commits of authors outside `members` are refused; None allows all authors.
    """

    def __init__(
        self,
        config: NodeConfig,
        signer: Signer,
        *,
        random: RandomSource,
        opener: OpenCommit = open_commit,
        members: Container[AgentId] | None = None,
        store: Store | None = None,
    ) -> None:
        self.network = network_id(config.network)
        self.log = CommitLog(network_start_ms=config.network_start_ms, store=store)
        self.state = VersionedState(self.log)
        self.heads = HeadTable(self.log)
        self.pending = PendingCommits(commits_max=config.pending_commits_max, bytes_max=config.pending_bytes_max)
        self.incarnation: bytes | None = None
        self._signer = signer
        self._random = random
        self._open = opener
        self.chain = b""  # the incarnation in the commits of this process
        self.last_own: Commit | None = None  # the newest commit of this node, also of an earlier process
        # False after a commit of this node has come back from the peers, because the disk was an older copy
        self.last_own_follows_all = True
        self._next_seq = 0
        self._tip = NO_COMMIT
        self._members = members
        self._beginnings: dict[AgentId, TokenBucket] = {}
        self._disks: set[tuple[AgentId, bytes]] = set()
        self.verified = 0

    def snapshot(self) -> ReplicaSnapshot:
        return ReplicaSnapshot(
            log=self.log.snapshot(),
            state=self.state.snapshot(),
            heads=self.heads.snapshot(),
            incarnation=self.incarnation,
            last_own=None if self.last_own is None else self.last_own.id,
            last_own_follows_all=self.last_own_follows_all,
            disks=self._disks,
        )

    def restore(self, snapshot: ReplicaSnapshot) -> None:
        """Load a checkpoint into this empty replica.  `recover` then takes the later records."""
        self.log.restore(snapshot.log)
        self.state.restore(snapshot.state)
        self.heads.restore(snapshot.heads)
        self.incarnation = snapshot.incarnation
        self.last_own = None if snapshot.last_own is None else self.log.held[snapshot.last_own]
        self.last_own_follows_all = snapshot.last_own_follows_all
        self._disks = snapshot.disks

    def reports_of_own(self, records: Iterable[Record]) -> list[Event]:
        """The events that report this node's own commits among `records`, which a checkpoint covers."""
        commits = (reopen_commit(decode_wire(record.data)) for record in records if record.kind == "commit")
        own = (commit for commit in commits if commit.author == self._signer.agent_id)
        return [event for commit in own for event in self._reports_of(commit)]

    def forget_peer(self, peer: AgentId) -> None:
        self._beginnings.pop(peer, None)

    def recover(
        self, records: Iterable[Record], *, intact: bool = False, reports: bool = True, first_place: int = 0
    ) -> list[Event]:
        """Load the records of this node's journal, in order.  Raises ConfigError if this node cannot have written them.

        The commits were verified before the records were written.  If checksums show the records to be `intact`,
        that is not repeated.  With `reports`, the returned events report this node's own commits again, because the
        events from before a crash may be lost.
        """
        events: list[Event] = []
        for place, record in enumerate(records, first_place):
            if record.kind == "incarnation":
                self.incarnation = record.data
            elif record.kind == "commit":
                commit = self._recover_commit(place, record.data, intact=intact)
                if reports and commit is self.last_own:
                    events += self._reports_of(commit)
        return events

    def _recover_commit(self, place: int, data: bytes, *, intact: bool) -> Commit:
        try:
            wire = decode_wire(data)
            commit = reopen_commit(wire) if intact else self._opened(wire)
        except (BadCommit, msgspec.MsgspecError) as error:
            raise ConfigError(f"journal record {place} is no commit of this network: {error}") from None
        if self.log.missing_past(commit):
            raise ConfigError(f"journal record {place} is a commit whose past is not in the journal")
        me = self._signer.agent_id
        own = commit.author == me
        for proof in [] if own else self.log.new_proofs(commit):
            if proof.author != me:
                raise ConfigError(
                    f"journal record {place} brings a proof of {proof.author.hex()} before this node's fence"
                )
            self.log.learn(me, proof)  # as in `_take_in`: a node writes no fence against itself
        self._hold(commit)
        if own:
            self.last_own = commit
            if commit.proof is not None and commit.accused is not None:
                self.log.learn(commit.accused, commit.proof)
        return commit

    def _reports_of(self, own: Commit) -> list[Event]:
        if own.proof is None or own.accused is None:
            return [committed(own, self.log.held)]
        return [_proven(own.accused, own.proof), committed(own, self.log.held)]

    def begin(self) -> list[Record]:
        """Name the chain of this process.  If the journal has no incarnation, choose one and return its record.

        `incarnation` names the disk, and its first chain.
        """
        if self.incarnation is not None:
            self.chain = self._random_bytes(INCARNATION_BYTES - DISK_BYTES) + self.incarnation[-DISK_BYTES:]
            return []
        self.chain = self.incarnation = self._random_bytes(INCARNATION_BYTES)
        return [Record("incarnation", self.incarnation)]

    def _random_bytes(self, count: int) -> bytes:
        return self._random.getrandbits(8 * count).to_bytes(count, "big")

    def write(
        self,
        now: Instant,
        operations: Sequence[Operation] = (),
        proof: Proof | None = None,
        *,
        dots_ahead: Sequence[bytes] = (),
        time: WriteTime = (),
    ) -> tuple[Commit, Changes]:
        """Sign and accept this node's next commit.  Its past is everything that the node has accepted.

        Each item of `dots_ahead` becomes a commit right before it (`named_dots`).  `time` is that of its writes to
        registers that have none of their own.
        """
        commits: list[Commit] = []
        # A proven author's own commits are not accepted, so they cannot join heads.  It names as many as it can.
        can_join = self._signer.agent_id not in self.log.proofs
        while can_join and len(self._other_heads()) > DEPENDENCIES_MAX:
            # There are more heads than one commit may name.  Commits without operations join them first.
            commits.append(self._append(now, (), None))
        commits += [self._append(now, (), None, dots) for dots in dots_ahead]
        commits.append(self._append(now, operations, proof, time=time))
        changes: Changes = []
        for commit in commits:
            changes += [_record(commit), committed(commit, self.log.held)]
        return commits[-1], changes

    def _other_heads(self) -> list[bytes]:
        return [one for one in self.log.frontier if one != self._tip]

    def _append(
        self,
        now: Instant,
        operations: Sequence[Operation],
        proof: Proof | None,
        dots_ahead: bytes = b"",
        time: WriteTime = (),
    ) -> Commit:
        assert self.chain
        deps = self._other_heads()[:DEPENDENCIES_MAX]
        floor = self.log.clock_of(deps if self._next_seq == 0 else [self._tip, *deps])
        wall = (now.wall // 1_000_000) << 16
        commit = make_commit(
            self._signer,
            network=self.network,
            incarnation=self.chain,
            seq=self._next_seq,
            prev=self._tip,
            deps=deps,
            clock=min(max(wall, floor + 1), floor + (CLOCK_ALLOWANCE_MS << 16)),
            operations=operations,
            proof=proof,
            dots_ahead=dots_ahead,
            time=time,
        )
        self._next_seq, self._tip = commit.seq + 1, commit.id
        self.last_own = commit
        self._hold(commit)
        return commit

    def merge(
        self,
        now: Instant,
        wires: Sequence[WireCommit],
        *,
        source: AgentId = b"",
        may_open: Callable[[], bool] = lambda: True,
    ) -> tuple[Changes, list[tuple[AgentId, BadCommit]]]:
        """Add commits that `source` sent.  Also returns the senders of invalid commits, each with the error.

        A waiting commit may turn out to be invalid when `source` sends its past.  Then the sender of the waiting commit
        is returned.  A commit without its whole past waits.  Known commits are ignored.  A new commit is dropped before
        the expensive checks if `may_open()` is false.
        """
        out: Changes = []
        accepted: list[Commit] = []
        bad: list[tuple[AgentId, BadCommit]] = []
        ready: deque[tuple[Commit, AgentId]] = deque()
        for wire in wires:
            identity = commit_id(wire.header)
            if identity in self.log.held or identity in self.pending or not may_open():
                continue
            try:
                commit = self._opened(wire)
                self._check_members(commit)
            except BadCommit as error:
                bad.append((source, error))
                continue
            missing = self.log.missing_past(commit)
            if missing:
                self.pending.add(commit, missing, source)
                continue
            ready.append((commit, source))
            while ready:
                one, bringer = ready.popleft()
                if one.id in self.log.held:
                    continue
                if not self._may_begin(now, one, bringer):
                    continue
                try:
                    self.log.check(one)
                except BadCommit as error:
                    bad.append((bringer, error))
                    continue
                newly, came = self._take_in(now, one)
                accepted += newly
                out += came
                ready.extend(self.pending.arrived(one.id))
        if accepted:
            out.append(Event("accepted", {"ids": [one.id.hex() for one in accepted]}))
        return out, bad

    def _opened(self, wire: WireCommit) -> Commit:
        """The commit in `wire`.  Signatures are counted here, because the opener may have a cache."""
        self.verified += 1
        commit = self._open(self.network, wire)
        if commit.proof is not None:
            self.verified += 2
        return commit

    def _check_members(self, commit: Commit) -> None:
        """Raise BadCommit for authors and accused agents that are no members.  Anyone can create a key that forks."""
        if self._members is None:
            return
        if commit.author not in self._members:
            raise BadCommit("stranger", "its author is no member")
        if commit.accused is not None and commit.accused not in self._members:
            raise BadCommit("proof", "it accuses somebody who is no member")

    def _may_begin(self, now: Instant, commit: Commit, source: AgentId) -> bool:
        """False if `source` starts a new own chain with `commit`, and has started too many lately.

        Gossip sends such a commit again later.
        """
        if commit.seq or source not in (commit.author, b"") or self.pending.awaited_by_another(commit):
            return True
        bucket = self._beginnings.get(commit.author)
        cost = INCARNATION_SECONDS * RESTARTS_PER_INCARNATION
        if bucket is None:
            bucket = TokenBucket(rate=RESTARTS_PER_INCARNATION, burst=INCARNATIONS_BURST * cost, now=now.monotonic)
            self._beginnings[commit.author] = bucket
        return bucket.take(now.monotonic, INCARNATION_SECONDS if _disk(commit) in self._disks else cost)

    def _take_in(self, now: Instant, commit: Commit) -> tuple[list[Commit], Changes]:
        """Sign an own commit with each new proof that `commit` brings (a fence), then hold `commit`.

        Returns the newly accepted commits, each after its past.
        """
        fences: list[Commit] = []
        out: Changes = []
        for proof in self.log.new_proofs(commit):
            liar = proof.author
            if liar != self._signer.agent_id:
                fence, came = self.write(now, (), proof)
                fences.append(fence)
                out += came
            self.log.learn(liar, proof)
            out.append(_proven(liar, proof))
        return [*fences, *self._hold(commit)], [*out, _record(commit)]

    def _hold(self, commit: Commit) -> list[Commit]:
        if not commit.seq:
            self._disks.add(_disk(commit))
        newly = self.log.hold(commit)
        for one in newly:
            self.state.fold(one)
            self.heads.accepted(one)
        if commit.author == self._signer.agent_id:
            self._note_own(commit)
        return newly

    def _note_own(self, commit: Commit) -> None:
        """This node has written `commit` now, or before it lost its disk.  Then a peer has brought it back."""
        self.last_own_follows_all = len(self.log.frontier) == 1 and commit.id in self.log.frontier
        if self.last_own is None or self.last_own_follows_all:
            self.last_own = commit


def _disk(commit: Commit) -> tuple[AgentId, bytes]:
    return commit.author, commit.incarnation[-DISK_BYTES:]


def _record(commit: Commit) -> Record:
    return Record("commit", encode_wire(commit.wire))


def _plain(value: Any) -> Any:
    """`value` with all byte strings in hex, so that every output format can show it."""
    if isinstance(value, (int, str)):
        return value
    if isinstance(value, bytes):
        return value.hex()
    if isinstance(value, dict):
        return {key: _plain(item) for key, item in value.items()}
    if isinstance(value, (list, tuple)):
        return [_plain(item) for item in value]
    return value


def _plain_operation(operation: Operation) -> dict[str, Any]:
    plain = msgspec.structs.asdict(operation)
    plain["value"] = _plain(operation.value)
    del plain["time"]
    if operation.time:
        plain["time"] = list(operation.time)
    return plain


def _proven(agent: AgentId, proof: Proof) -> Event:
    return Event("proven", {"agent": agent.hex(), "proof": _plain(msgspec.structs.asdict(proof))})


def committed(commit: Commit, held: Mapping[bytes, Commit] = {}) -> Event:
    """The event with which an author reports its commit.  `held` has the commits with its dots, if some went ahead."""
    data = {
        "id": commit.id.hex(),
        "author": commit.author.hex(),
        "incarnation": commit.incarnation.hex(),
        "seq": commit.seq,
        "prev": commit.prev.hex() if commit.seq else None,
        "deps": [dep.hex() for dep in commit.deps],
        "clock": commit.clock,
        "operations": [_plain_operation(operation) for operation in operations_of(commit, held)],
        "accuses": commit.accused.hex() if commit.accused else None,
    }
    if commit.time:
        data["time"] = list(commit.time)
    return Event("committed", data)
