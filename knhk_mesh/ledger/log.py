"""The log of commits: which commits this node holds, which it has accepted, and which authors are proven Byzantine.

The rules of docs/specification/byzantine.md (Kleppmann, PaPoC 2022, for the pasts; Blocklace, arXiv 2402.08068, for
fences):

    * A commit is *held* when it is valid and its whole past is held.
    * Two held commits for one slot are a fork, and prove their author Byzantine. Before a node holds the second commit,
      it writes a *fence*: a commit with the proof, whose past is everything that the node had accepted.
    * A commit may depend directly on an author only if its past has no proof against that author.
    * *Accepted* are the commits of unproven authors, and everything in the past of those.

Why accepted commits are never retracted: a proof against X could only remove commits of X that are in no unproven
author's past.  But the fence has everything that this node had accepted in its past.

Why all nodes accept the same commits: the accepted set depends only on the held commits of unproven authors and on the
proofs.  Proofs are sent inside commits.  Every commit of X that a correct node has accepted is in the past of an
unproven author's commit, and that one reaches all nodes.

Whether a commit is valid depends only on the commit and its past, and never on this node.

All that grows with each commit is a table or a list of the store (`archive`), so an old commit is found like a new one.
"""

from __future__ import annotations

from collections.abc import Iterator, MutableMapping
from operator import attrgetter
from typing import NamedTuple

import msgspec

from knhk_mesh.archive.lists import GrowingList, Lists
from knhk_mesh.archive.tables import RecordFormat, Store
from knhk_mesh.errors import BadCommit, CheckpointDamaged
from knhk_mesh.formats.commits import NO_COMMIT, Commit, Proof, Slot, commit_id, decode_wire, make_proof, reopen_commit
from knhk_mesh.identity import AgentId
from knhk_mesh.ledger.merkle import MerkleSet

CLOCK_ALLOWANCE_MS = 600_000
"""The most that a commit's clock may be ahead of the greatest clock in its past."""

_NOBODY: frozenset[AgentId] = frozenset()
_COMMITS = RecordFormat(
    "commit",
    key_of=lambda data: commit_id(decode_wire(data).header),
    decode=lambda data: reopen_commit(decode_wire(data)),
)


class Chain:
    """The accepted commits of one (author, incarnation).

    `commits` is one branch without gaps, indexed by seq.  `forked` says that there are other branches.
    """

    __slots__ = ("commits", "forked")

    def __init__(self, commits: GrowingList[Commit] | None = None, *, forked: bool = False) -> None:
        self.commits: GrowingList[Commit] = [] if commits is None else commits
        self.forked = forked


class _ChainSnapshot(NamedTuple):
    author: AgentId
    incarnation: bytes
    length: int
    forked: bool


class LogSnapshot(msgspec.Struct, frozen=True):
    """The part of a log that is in no table.  Commits are given by their ids."""

    proofs: dict[AgentId, Proof]
    frontier: list[bytes]
    heads: list[bytes]
    chains: list[_ChainSnapshot]
    rivals: list[bytes]
    accusations: int


class CommitLog:
    """Holds commits and decides which are accepted.

    `network_start_ms` is the clock before the first commit, in milliseconds since 1970.
    """

    def __init__(self, *, network_start_ms: int, store: Store | None = None) -> None:
        self.store = store = store or Store()
        self._start_clock = network_start_ms << 16
        self.held = store.records(b"h", _COMMITS, sets_once=True)
        # id -> position in the order of acceptance; a commit comes after its past
        self.accepted: MutableMapping[bytes, int] = store.table(b"a", bytes, int, sets_once=True)
        self.proofs: dict[AgentId, Proof] = {}
        self.frontier: dict[bytes, None] = {}  # accepted commits that are in no accepted commit's past
        # branch heads: accepted commits that are not the `prev` of an accepted commit
        self.heads: dict[bytes, Commit] = {}
        self.chains: dict[tuple[AgentId, bytes], Chain] = {}
        self.rivals: dict[bytes, None] = {}  # held commits that share their slot with another
        self._branches = Lists(store, b"b", bytes, pack=attrgetter("id"), unpack=self._held_commit)
        # slot -> id, for the held commits that did not go onto the main branch of their chain
        self._other_slots: MutableMapping[Slot, bytes] = store.table(b"s", Slot, bytes)
        # only for commits whose set is not empty
        self._accused_in_past: MutableMapping[bytes, frozenset[AgentId]] = store.table(
            b"p", bytes, frozenset[AgentId], sets_once=True
        )
        self._accusations = 0  # number of held commits with a proof; while it is 0, no past has to be searched
        self._root = MerkleSet()

    def root(self) -> bytes:
        """The Merkle root over the branch heads (32 bytes).  Equal roots mean equal accepted sets."""
        return self._root.root()

    def snapshot(self) -> LogSnapshot:
        chains = [_ChainSnapshot(*key, len(chain.commits), chain.forked) for key, chain in self.chains.items()]
        return LogSnapshot(self.proofs, [*self.frontier], [*self.heads], chains, [*self.rivals], self._accusations)

    def restore(self, snapshot: LogSnapshot) -> None:
        """Load a checkpoint into this empty log, whose store has the checkpoint's tables."""
        self.proofs.update(snapshot.proofs)
        self.frontier.update(dict.fromkeys(snapshot.frontier))
        self.rivals.update(dict.fromkeys(snapshot.rivals))
        self._accusations = snapshot.accusations
        for head in snapshot.heads:
            self.heads[head] = self._held_commit(head)
            self._root.add(head)
        for author, incarnation, length, forked in snapshot.chains:
            self.chains[author, incarnation] = Chain(self._branches.open(author + incarnation, length), forked=forked)

    def _held_commit(self, identity: bytes) -> Commit:
        try:
            return self.held[identity]
        except KeyError:
            raise CheckpointDamaged("it lacks a commit of a chain") from None

    def commit_in(self, slot: Slot) -> Commit | None:
        """A held commit of this slot, however old, or None."""
        author, incarnation, seq = slot
        chain = self.chains.get((author, incarnation))
        if chain is not None and seq < len(chain.commits):
            return chain.commits[seq]
        other = self._other_slots.get(slot)
        return None if other is None else self._held_commit(other)

    def missing_past(self, commit: Commit) -> list[bytes]:
        """The direct parents of `commit` that are not held yet."""
        return [parent for parent in commit.parents if parent not in self.held]

    def check(self, commit: Commit) -> None:
        """Raise BadCommit unless `commit` is valid after its past, which must be held.

        Reasons: link (prev is not the slot before), clock, vouches (depends on an author against whom its past has a
        proof).
        """
        if commit.seq:
            prev = self.held[commit.prev]
            if (prev.author, prev.incarnation, prev.seq + 1) != commit.slot:
                raise BadCommit("link", "the previous commit is not the slot before")
        floor = self.clock_of(commit.parents)
        if not floor < commit.clock <= floor + (CLOCK_ALLOWANCE_MS << 16):
            raise BadCommit("clock", "not within the allowance after its past")
        accused = self.accused_before(commit)
        if accused:
            for dep in commit.deps:
                author = self.held[dep].author
                if author in accused and author != commit.author:
                    raise BadCommit("vouches", "depends on an author whom its own past proves faulty")

    def clock_of(self, parents: tuple[bytes, ...] | list[bytes]) -> int:
        """The greatest clock among `parents`, which must be held.  Without parents, the network's start."""
        return max((self.held[parent].clock for parent in parents), default=self._start_clock)

    def new_proofs(self, commit: Commit) -> list[Proof]:
        """The new proofs that `commit` brings: from a fork that it completes, or in its body.  Call `check` before."""
        proofs = []
        rival = self.commit_in(commit.slot)
        if rival is not None and rival.id != commit.id and commit.author not in self.proofs:
            proofs.append(make_proof(rival, commit))
        if commit.proof is not None and commit.accused not in self.proofs:
            already = proofs and commit.accused == commit.author
            if not already:
                proofs.append(commit.proof)
        return proofs

    def learn(self, author: AgentId, proof: Proof) -> None:
        """Mark `author` as proven Byzantine.

        This node must already hold its own fence against the author: a commit that contains the proof.
        """
        self.proofs.setdefault(author, proof)

    def hold(self, commit: Commit) -> list[Commit]:
        """Hold `commit`.  Returns the newly accepted commits: `commit`, and those of its past that were only held.

        There are none if the author is proven Byzantine.  Call `check` before, and `learn` for each new proof.
        """
        rival = self.commit_in(commit.slot)
        if rival is not None:
            assert rival.id != commit.id
            self.rivals[rival.id] = self.rivals[commit.id] = None
        self.held[commit.id] = commit
        accused = self.accused_before(commit)
        if accused:
            self._accused_in_past[commit.id] = accused
        self._accusations += commit.accused is not None
        if commit.author in self.proofs:
            self._other_slots.setdefault(commit.slot, commit.id)
            return []
        if all(map(self.accepted.__contains__, commit.parents)):
            newly = [commit]
        else:
            newly = list(self._unaccepted_past_first(commit))
        for one in newly:
            self._accept(one)
        return newly

    def accused_before(self, commit: Commit) -> frozenset[AgentId]:
        """The authors against whom the past of `commit` has a proof.  A proof in `commit` itself does not count."""
        accused = _NOBODY
        if not self._accusations:
            return accused
        for parent in commit.parents:
            inherited = self._accused_in_past.get(parent)
            if inherited is not None:
                accused = accused | inherited if accused else inherited
            by_parent = self.held[parent].accused
            if by_parent is not None and by_parent not in accused:
                accused = accused | {by_parent}
        return accused

    def _unaccepted_past_first(self, commit: Commit) -> Iterator[Commit]:
        """`commit` and its past as far as it is not accepted yet, each commit after its parents."""
        seen: set[bytes] = set()
        stack = [(commit, False)]
        while stack:
            one, expanded = stack.pop()
            if expanded:
                yield one
                continue
            if one.id in seen:
                continue
            seen.add(one.id)
            stack.append((one, True))
            stack.extend(
                (self.held[parent], False)
                for parent in one.parents
                if parent not in self.accepted and parent not in seen
            )

    def _accept(self, commit: Commit) -> None:
        self.accepted[commit.id] = len(self.accepted)
        for parent in commit.parents:
            self.frontier.pop(parent, None)
        self.frontier[commit.id] = None
        if commit.prev != NO_COMMIT and self.heads.pop(commit.prev, None) is not None:
            self._root.remove(commit.prev)
        self.heads[commit.id] = commit
        self._root.add(commit.id)
        key = (commit.author, commit.incarnation)
        chain = self.chains.get(key)
        if chain is None:
            chain = self.chains[key] = Chain(self._branches.open(commit.author + commit.incarnation))
        follows = not chain.commits if commit.seq == 0 else chain.commits[-1].id == commit.prev
        if follows:
            chain.commits.append(commit)
        else:
            chain.forked = True
            self._other_slots.setdefault(commit.slot, commit.id)
