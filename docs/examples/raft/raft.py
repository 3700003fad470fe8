"""Registers on Raft.  "§" names a section of Ongaro's thesis, "Consensus: Bridging Theory and Practice" (2014).

Each node takes requests, and passes them to the leader until they are done.  A node answers an update when it has
applied the update itself.  It answers a read when it has applied the read index that the leader has named.

A frame is the JSON list [kind, term, *fields], and the method `on_KIND` handles it.  A record is [kind, *fields].
"""

import json
from collections import deque
from dataclasses import dataclass
from typing import NamedTuple

from knhk import node

MS = 1_000_000
ELECTION_NS = (300 * MS, 600 * MS)
HEARTBEAT_NS = 100 * MS
RETRY_NS = 300 * MS
REQUEST_NS_MAX = 2000 * MS
BATCH_MAX = 8  # entries per frame
HEADER_BYTES_MAX = 200  # all of a frame but its entries, or its key and value
SNAPSHOT_EVERY = 16  # applied entries; so few that a short run has snapshots
READS_MAX = 1000  # reads that wait at the leader

FOLLOWER, CANDIDATE, LEADER = "follower", "candidate", "leader"

encode = json.JSONEncoder(separators=(",", ":"), check_circular=False).encode
decode = json.JSONDecoder().decode


class Entry(NamedTuple):
    term: int
    command: list | None  # the arguments of `Store.apply`; None is the no-op


class Durable(NamedTuple):
    """The state that the disk holds once the first `records` records are synced."""

    records: int
    term: int
    voted_for: str | None
    last_index: int
    last_term: int


@dataclass(slots=True)
class Progress:
    """The leader's view of one follower."""

    next_index: int
    match_index: int = 0
    round: int = 0  # the newest round of heartbeats that the follower has answered
    commit_sent: int = 0
    commit_awaited: int = 0  # the follower needs this commit index to answer a client


@dataclass(slots=True)
class Pending:
    """A client's request at the node that took it."""

    request: node.Request
    since: int
    sent_at: int | None = None
    read_index: int | None = None


class Store:
    """The state machine: registers, and sessions that make a repeated command harmless (§6.3).

    A session is one life of a node, and numbers its requests.  The session has finished with all below `floor`.
    """

    def __init__(self, snapshot):
        self.values, self.sessions = decode(snapshot)

    def snapshot(self):
        return encode([self.values, self.sessions])

    def apply(self, session, number, floor, action, key, value):
        old_floor, results = self.sessions.get(session, (0, {}))
        if number < old_floor or str(number) in results:
            return
        results = {other: result for other, result in results.items() if int(other) >= floor}
        results[str(number)] = self.update(action, key, value)
        self.sessions[session] = (max(floor, old_floor), results)

    def update(self, action, key, value):
        if action == "cas":
            expected, value = value
            if self.values.get(key) != expected:
                return False
        self.values[key] = value
        return True

    def result(self, session, number):
        """Whether the command changed its register; None if the command has not been applied."""
        return self.sessions.get(session, (0, {}))[1].get(str(number))


class Node:
    StateMachine, actions = Store, ("read", "write", "cas")

    def __init__(self, config, records):
        self.config, self.name, self.peers = config, config.name, config.peers
        self.majority = (len(self.peers) + 1) // 2 + 1
        self.now, self.effects = 0, []

        self.term, self.voted_for = 0, None
        self.snapshot_index, self.snapshot_term, self.snapshot = 0, 0, "[{},{}]"
        self.log = []  # the entries after the snapshot
        for record in records:
            self.recover(*decode(record.decode()))
        self.written = len(records)
        self.durable = self.state()
        self.held = deque()  # (records to wait for, Send)

        self.role, self.leader, self.election_at = FOLLOWER, None, 0
        self.store = self.StateMachine(self.snapshot)
        self.commit_index = self.applied_index = self.snapshot_index
        self.chunks_of, self.chunks = None, {}  # a snapshot that is arriving
        self.votes = set()
        self.progress, self.noop_index, self.round = {}, 0, 0
        self.reads = deque()  # (round to wait for, origin, session, number, read index)

        self.session = f"{config.random.getrandbits(48):x}"  # a late frame must not fit a request after a restart
        self.requests, self.pending = 0, {}

    # The five calls

    def start(self, now):
        self.now = now.monotonic
        self.start_election_timer()
        return self.flush()

    def receive(self, now, peer, frame):
        self.now = now.monotonic
        kind, term, *fields = decode(frame.decode())
        if term > self.term:
            self.enter_term(term)
        if term == self.term or kind in ("propose", "read", "read_index"):  # a client's request outlives terms
            getattr(self, "on_" + kind)(peer, *fields)
        elif kind in ("request_vote", "append", "snapshot"):
            self.send(peer, "newer_term")  # not a usual reply, which could pass for one to a request of this term
        return self.flush()

    def timer(self, now, name):
        self.now = now.monotonic
        if name == "retry":
            self.retry_requests()
        elif name == "heartbeat" and self.role == LEADER:
            self.send_heartbeats()
        elif name == "election" and self.role != LEADER:
            self.check_election_timeout()
        return self.flush()

    def persisted(self, now, token):
        self.now, self.durable = now.monotonic, token
        while self.held and self.held[0][0] <= token.records:
            self.effects.append(self.held.popleft()[1])
        if self.role == CANDIDATE and token.term == self.term:
            self.count_vote(self.name)
        elif self.role == LEADER:
            self.advance_commit()
        return self.flush()

    def submit(self, now, request):
        self.now = now.monotonic
        if request.action == "leader":
            return [node.Answer(request, self.leader)]
        if request.action == "digest":
            return [node.Answer(request, self.store.values)]
        if request.action not in self.actions:
            return [node.Refuse(request, f"there is no action {request.action}")]
        if not self.fits_a_frame([request.object, request.value]):
            return [node.Refuse(request, "the value is too large for a frame")]
        self.take_request(request)
        return self.flush()

    # Effects

    def flush(self):
        effects, self.effects = self.effects, []
        return effects

    def message(self, peer, kind, *fields):
        return node.Send(peer, encode([kind, self.term, *fields]).encode())

    def fits_a_frame(self, payload):
        return len(encode(payload)) + HEADER_BYTES_MAX <= self.config.frame_bytes_max

    def send(self, peer, kind, *fields):
        if peer == self.name:
            getattr(self, "on_" + kind)(peer, *fields)
        else:
            self.effects.append(self.message(peer, kind, *fields))

    def send_after_sync(self, peer, kind, *fields):
        """Send a promise.  It waits for all records so far, also if an earlier copy of the request wrote them."""
        if self.durable.records == self.written:
            self.send(peer, kind, *fields)
        else:
            self.held.append((self.written, self.message(peer, kind, *fields)))

    # The disk (§3.8)

    def state(self):
        return Durable(self.written, self.term, self.voted_for, self.last_index, self.last_term)

    def persist(self, *record):
        self.written += 1
        self.effects.append(node.Persist(encode(record).encode(), token=self.state()))

    def recover(self, kind, *fields):
        {"vote": self.put_vote, "entries": self.put_entries, "snapshot": self.put_snapshot}[kind](*fields)

    def save_vote(self, term, voted_for):
        self.put_vote(term, voted_for)
        self.persist("vote", term, voted_for)

    def save_entries(self, first_index, entries):
        self.put_entries(first_index, entries)
        self.persist("entries", first_index, entries)

    def save_snapshot(self, index, term, snapshot):
        self.put_snapshot(index, term, snapshot)
        self.persist("snapshot", index, term, snapshot)

    def put_vote(self, term, voted_for):
        self.term, self.voted_for = term, voted_for

    def put_entries(self, first_index, entries):
        """Replace the log from `first_index` on."""
        self.log[first_index - self.snapshot_index - 1 :] = [Entry(*entry) for entry in entries]

    def put_snapshot(self, index, term, snapshot):
        """Keep the entries after the snapshot only if they continue it (§5.1)."""
        self.log = self.log[index - self.snapshot_index :] if self.has_entry(index, term) else []
        self.snapshot_index, self.snapshot_term, self.snapshot = index, term, snapshot

    # The log, whose first index is 1

    @property
    def last_index(self):
        return self.snapshot_index + len(self.log)

    @property
    def last_term(self):
        return self.log[-1].term if self.log else self.snapshot_term

    def entry_at(self, index):
        return self.log[index - self.snapshot_index - 1]

    def term_at(self, index):
        return self.snapshot_term if index == self.snapshot_index else self.entry_at(index).term

    def has_entry(self, index, term):
        """The snapshot has only committed entries, so they match those of the current leader."""
        return index <= self.snapshot_index or (index <= self.last_index and self.term_at(index) == term)

    def indexes_of_term(self, term):
        return [index for index, entry in enumerate(self.log, self.snapshot_index + 1) if entry.term == term]

    # Terms and elections (§3.3, §3.4)

    def enter_term(self, term):
        if self.role == LEADER:
            self.reads.clear()
            self.start_election_timer()
        self.role, self.leader = FOLLOWER, None
        self.save_vote(term, None)

    def on_newer_term(self, peer):
        """`receive` has already entered the term."""

    def postpone_election(self):
        """Move only the deadline, because a new timer for each frame is costly."""
        self.election_at = self.now + self.config.random.randint(*ELECTION_NS)

    def start_election_timer(self):
        self.postpone_election()
        self.effects.append(node.SetTimer("election", self.election_at - self.now))

    def check_election_timeout(self):
        if self.now < self.election_at:
            self.effects.append(node.SetTimer("election", self.election_at - self.now))
        else:
            self.become_candidate()

    def become_candidate(self):
        self.role, self.leader, self.votes = CANDIDATE, None, set()
        self.save_vote(self.term + 1, self.name)  # `persisted` counts this vote
        self.start_election_timer()
        for peer in self.peers:
            self.send_after_sync(peer, "request_vote", self.last_index, self.last_term)

    def on_request_vote(self, peer, last_index, last_term):
        is_up_to_date = (last_term, last_index) >= (self.last_term, self.last_index)  # §3.6.1
        if is_up_to_date and self.voted_for in (None, peer):
            self.save_vote(self.term, peer)
            self.postpone_election()
            self.send_after_sync(peer, "vote")

    def on_vote(self, peer):
        if self.role == CANDIDATE:
            self.count_vote(peer)

    def count_vote(self, voter):
        self.votes.add(voter)
        if len(self.votes) >= self.majority:
            self.become_leader()

    def become_leader(self):
        self.role, self.leader = LEADER, self.name
        self.progress = {peer: Progress(self.last_index + 1) for peer in self.peers}
        self.noop_index = self.append_command(None)  # it commits the entries of earlier terms
        self.send_heartbeats()
        self.forward_all()

    def follow(self, leader):
        self.role = FOLLOWER
        self.postpone_election()
        if self.leader != leader:
            self.leader = leader
            self.forward_all()

    # Replication: the leader (§3.5)

    def append_command(self, command):
        """The leader sends the entry while its own disk still writes (§10.2.1)."""
        self.save_entries(self.last_index + 1, [Entry(self.term, command)])
        return self.last_index

    def send_heartbeats(self):
        self.round += 1
        self.replicate_to_all()
        self.effects.append(node.SetTimer("heartbeat", HEARTBEAT_NS))

    def replicate_to_all(self):
        for peer in self.peers:
            self.replicate(peer)

    def replicate(self, peer):
        """Send the next batch, and assume that it arrives.  If it is lost, the follower rejects a later one."""
        progress = self.progress[peer]
        if progress.next_index <= self.snapshot_index:
            self.send_snapshot(peer)
            return
        previous = progress.next_index - 1
        entries = self.batch_after(previous)
        self.send(peer, "append", self.round, previous, self.term_at(previous), entries, self.commit_index)
        progress.next_index += len(entries)
        progress.commit_sent = min(self.commit_index, previous + len(entries))

    def batch_after(self, index):
        start = index - self.snapshot_index
        entries = self.log[start : start + BATCH_MAX]
        while len(entries) > 1 and not self.fits_a_frame(entries):
            entries.pop()
        return entries

    def on_accepted(self, peer, round, index):
        if self.role != LEADER:
            return
        progress = self.progress[peer]
        progress.match_index = max(progress.match_index, index)  # replies can overtake each other
        progress.next_index = max(progress.next_index, index + 1)
        self.advance_commit()
        self.count_round(peer, round)
        if progress.next_index <= self.last_index:
            self.replicate(peer)

    def on_rejected(self, peer, round, conflict_index, conflict_term):
        """Go back by a whole term at a time, but never behind what the follower has accepted."""
        if self.role != LEADER:
            return
        progress, shared = self.progress[peer], self.indexes_of_term(conflict_term)
        next_index = max(shared[-1] + 1 if shared else conflict_index, progress.match_index + 1)
        if next_index < progress.next_index:
            progress.next_index = next_index
            self.replicate(peer)
        self.count_round(peer, round)

    def reached_by_majority(self, own, others):
        return sorted([own, *others])[-self.majority]

    def advance_commit(self):
        matches = [progress.match_index for progress in self.progress.values()]
        index = self.reached_by_majority(self.durable.last_index, matches)
        if index > self.commit_index and self.term_at(index) == self.term:  # only entries of this term count (§3.6.2)
            self.commit(index)
            self.announce_commit()

    def announce_commit(self):
        """Tell the followers whose clients wait.  The others learn the commit index from their next frame."""
        for peer, progress in self.progress.items():
            if progress.commit_sent < min(progress.commit_awaited, self.commit_index):
                self.replicate(peer)

    # Replication: the follower (§3.5)

    def on_append(self, peer, round, previous, previous_term, entries, leader_commit):
        self.follow(peer)
        if not self.has_entry(previous, previous_term):
            self.send(peer, "rejected", round, *self.conflict_at(previous))
            return
        self.merge_entries(previous + 1, entries)
        matched = previous + len(entries)
        self.send_after_sync(peer, "accepted", round, matched)
        self.commit(min(leader_commit, matched))  # entries after `matched` may be those of an old leader

    def conflict_at(self, index):
        """Return the first index of the term that conflicts, and that term; or the end of a log that is too short."""
        if index > self.last_index:
            return self.last_index + 1, None
        return self.indexes_of_term(self.term_at(index))[0], self.term_at(index)

    def merge_entries(self, first_index, entries):
        """Cut the log only at a conflict, because a late frame must not remove accepted entries."""
        for offset, (term, _) in enumerate(entries):
            if not self.has_entry(first_index + offset, term):
                self.save_entries(first_index + offset, entries[offset:])
                return

    # The state machine and its snapshots (§5.1)

    def commit(self, index):
        if index <= self.commit_index:
            return
        self.commit_index = index
        while self.applied_index < self.commit_index:
            self.applied_index += 1
            if command := self.entry_at(self.applied_index).command:
                self.store.apply(*command)
        self.answer_requests()
        if self.applied_index - self.snapshot_index >= SNAPSHOT_EVERY:
            self.save_snapshot(self.applied_index, self.term_at(self.applied_index), self.store.snapshot())

    def send_snapshot(self, peer):
        size = self.config.frame_bytes_max // 3  # JSON's escapes can double a chunk
        chunks = [self.snapshot[start : start + size] for start in range(0, len(self.snapshot), size)]
        for number, chunk in enumerate(chunks):
            self.send(peer, "snapshot", self.round, self.snapshot_index, self.snapshot_term, number, len(chunks), chunk)
        self.progress[peer].next_index = self.snapshot_index + 1

    def on_snapshot(self, peer, round, index, term, number, count, chunk):
        self.follow(peer)
        if index > self.commit_index:  # a late snapshot must not take the state machine back
            snapshot = self.collect_chunk(index, number, count, chunk)
            if snapshot is None:
                return
            self.install_snapshot(index, term, snapshot)
        self.send_after_sync(peer, "accepted", round, index)

    def collect_chunk(self, index, number, count, chunk):
        """Return the snapshot once it is whole."""
        if self.chunks_of != (self.term, index):
            self.chunks_of, self.chunks = (self.term, index), {}
        self.chunks[number] = chunk
        return "".join(self.chunks[part] for part in range(count)) if len(self.chunks) == count else None

    def install_snapshot(self, index, term, snapshot):
        self.save_snapshot(index, term, snapshot)
        self.store = self.StateMachine(snapshot)
        self.commit_index = self.applied_index = index
        self.answer_requests()

    # Requests: the leader (§6.2, §6.4).  Another node ignores them, and their origin tries again.

    def on_propose(self, origin, command):
        if self.role == LEADER:
            self.await_commit(origin, self.append_command(command))
            self.replicate_to_all()

    def on_read(self, origin, session, number):
        if self.role != LEADER or len(self.reads) >= READS_MAX:
            return
        index = max(self.commit_index, self.noop_index)  # a new leader's commit index may be behind
        self.reads.append((self.round + 1, origin, session, number, index))  # only a later round proves leadership
        if len(self.reads) == 1:
            self.send_heartbeats()
            self.release_reads()

    def count_round(self, peer, round):
        if round > self.progress[peer].round:
            self.progress[peer].round = round
            self.release_reads()

    def release_reads(self):
        if not self.reads:
            return
        confirmed = self.reached_by_majority(self.round, [progress.round for progress in self.progress.values()])
        while self.reads and self.reads[0][0] <= confirmed:
            _, origin, session, number, index = self.reads.popleft()
            self.send(origin, "read_index", session, number, index)
            self.await_commit(origin, index)
        if self.reads and self.reads[0][0] > self.round:  # these reads share the next round
            self.send_heartbeats()
        self.announce_commit()

    def await_commit(self, origin, index):
        if progress := self.progress.get(origin):
            progress.commit_awaited = max(progress.commit_awaited, index)

    # Requests: the node that the client has asked

    def take_request(self, request):
        if not self.pending:
            self.effects.append(node.SetTimer("retry", RETRY_NS))
        self.requests += 1
        self.pending[self.requests] = Pending(request, self.now)
        self.forward(self.requests)

    def forward(self, number):
        pending = self.pending.get(number)
        if pending is None or self.leader is None:
            return
        request, pending.sent_at = pending.request, self.now
        if request.action == "read":
            self.send(self.leader, "read", self.session, number)
        else:
            command = [self.session, number, min(self.pending), request.action, request.object, request.value]
            self.send(self.leader, "propose", command)

    def forward_all(self):
        for number in list(self.pending):
            self.forward(number)

    def retry_requests(self):
        for number, pending in list(self.pending.items()):
            if self.now - pending.since >= REQUEST_NS_MAX:
                self.give_up(number)
            elif pending.sent_at is None or self.now - pending.sent_at >= RETRY_NS:
                self.forward(number)
        if self.pending:
            self.effects.append(node.SetTimer("retry", RETRY_NS))

    def give_up(self, number):
        """An update that was sent may still take effect, so its client gets no answer."""
        pending = self.pending.pop(number, None)
        if pending and (pending.sent_at is None or pending.request.action == "read"):
            self.effects.append(node.Refuse(pending.request, "no leader with a majority"))

    def on_read_index(self, peer, session, number, index):
        if session == self.session and number in self.pending:
            self.pending[number].read_index = index
            self.answer_requests()

    def answer_requests(self):
        for number, pending in list(self.pending.items()):
            if answer := self.answer_to(number, pending):
                self.effects.append(answer)
                del self.pending[number]

    def answer_to(self, number, pending):
        request = pending.request
        if request.action == "read":
            is_ready = pending.read_index is not None and pending.read_index <= self.applied_index
            return node.Answer(request, self.store.values.get(request.object)) if is_ready else None
        changed = self.store.result(self.session, number)
        if changed is None:
            return None
        return node.Answer(request) if changed else node.Refuse(request, "the register has another value")
