"""Computes which commits a peer lacks from the branch heads that it claims.

Both sides describe their accepted set by one 48-byte entry for each branch head.  If both have the same entry, the
chain is equal.  Otherwise the peer lacks the commits after the last one that both know.

If this node does not know a head of the peer, it sends nothing of that chain.  If the head is beyond the end of this
node's chain, the peer is ahead.  Otherwise there is a fork, and this node requests the head by id (`forked_from`).
Once it holds both branches, it sends what the peer lacks of them.

An entry names its chain by a tag of 8 bytes.  A Byzantine author can find two chains with the same tag.  The heads of
such chains are told apart by their commits' ids.

A peer with false claims only harms itself: it gets fewer commits than it lacks.
"""

from __future__ import annotations

import heapq
from collections.abc import Iterable, Iterator, Sequence
from itertools import filterfalse, islice
from typing import NamedTuple

from knhk_mesh.archive.lists import GrowingList, Lists
from knhk_mesh.formats.commits import Commit, WireCommit
from knhk_mesh.formats.frames import HEAD_BYTES, TAG_BYTES, chain_tag, pack_head, split_heads, unpack_head
from knhk_mesh.ledger.log import Chain, CommitLog

_ID = TAG_BYTES + 8
"""The position of the commit's id in an entry."""

Row = tuple[bytes, bytes, bytes]
ROWS_MAX = 8
"""The most pulls of one exchange.  Of a larger table, each exchange compares another part."""
SORTED_AT_ONCE_MAX = 512
WANT_ANCESTORS_MAX = 256
"""How many commits back along its chain are sent with a commit that was requested by id."""


class Comparison(NamedTuple):
    """The entries (branch heads) that only this node has, those that only the peer has, and all of the peer's."""

    only_ours: list[bytes]
    only_theirs: list[bytes]
    theirs: set[bytes]


class HeadTable:
    """The branch heads of a log, each as a 48-byte entry.

    Compares them with a peer's heads, to find the commits that the peer lacks.
    """

    __slots__ = (
        "_all_bytes", "_bytes", "_chains", "_entries", "_entry_of", "_log", "_shared", "_sizes", "_tags", "_whole_row",
    )  # fmt: skip

    def __init__(self, log: CommitLog) -> None:
        self._log = log
        self._entries: dict[bytes, Chain] = {}
        self._entry_of: dict[bytes, bytes] = {}  # id of a branch head -> its entry
        self._tags: dict[tuple[bytes, bytes], bytes] = {}
        self._chains: dict[bytes, Chain] = {}
        self._shared: set[bytes] = set()  # the tags of more than one chain
        # tag -> for each commit of the chain, the total bytes of the chain up to it
        self._bytes: dict[bytes, GrowingList[int]] = {}
        self._sizes: Lists[int] = Lists(log.store, b"z", int)
        self._all_bytes = 0  # total bytes of the commits in `_bytes`
        self._whole_row: bytes | None = None  # None if a commit was accepted since it was computed

    def snapshot(self) -> tuple[int, dict[bytes, int]]:
        """What does not follow from the log: the total bytes, and the length of each list of sizes."""
        return self._all_bytes, {tag: len(sizes) for tag, sizes in self._bytes.items()}

    def restore(self, snapshot: tuple[int, dict[bytes, int]]) -> None:
        """Fill this empty table after the log has loaded a checkpoint."""
        self._all_bytes, lengths = snapshot
        for key in self._log.chains:
            self._add_chain(key, lengths[chain_tag(*key)])
        for head in self._log.heads.values():
            self._add_entry(head)

    def _add_chain(self, key: tuple[bytes, bytes], length: int = 0) -> bytes:
        tag = self._tags[key] = chain_tag(*key)
        if tag in self._chains:
            self._shared.add(tag)
        self._chains[tag] = self._log.chains[key]
        self._bytes[tag] = self._sizes.open(b"".join(key), length)
        return tag

    def _add_entry(self, head: Commit) -> None:
        key = (head.author, head.incarnation)
        entry = self._entry_of[head.id] = pack_head(self._tags[key], head)
        self._entries[entry] = self._log.chains[key]
        self._whole_row = None

    def accepted(self, commit: Commit) -> None:
        """Update the entries after the log has accepted `commit`."""
        key = (commit.author, commit.incarnation)
        tag = self._tags.get(key) or self._add_chain(key)
        sizes, commits = self._bytes[tag], self._chains[tag].commits
        if len(sizes) < len(commits) and commits[len(sizes)] is commit:  # the commit is on the main branch
            sizes.append((sizes[-1] if sizes else 0) + commit.wire.size)
            self._all_bytes += commit.wire.size
        old = self._entry_of.pop(commit.prev, None)
        if old is not None:
            del self._entries[old]
        self._add_entry(commit)

    def start_at(self, draw: float) -> bytes:
        """The chain tag of a random entry, at which a `row` may start.

        `draw` is uniform in [0, 1), and every entry has the same chance.  A uniform tag would be wrong: an author
        chooses the tags of its chains, and could prevent the selection of another chain.
        """
        entry = next(islice(self._entries, int(draw * len(self._entries)), None), bytes(TAG_BYTES))
        return entry[:TAG_BYTES]

    def row(self, *, entries_max: int, start: bytes) -> Row:
        """(entries, low, high) for a pull: at most `entries_max` entries, and the range of chain tags that they cover.

        If all entries fit, low and high are empty.  Otherwise the row begins at the tag `start`, or at the first tag if
        there are none after it.
        """
        if len(self._entries) <= entries_max:
            if self._whole_row is None:
                self._whole_row = b"".join(self._entries)
            return self._whole_row, b"", b""
        ordered = sorted(self._entries)
        first = next((at for at, entry in enumerate(ordered) if entry[:TAG_BYTES] >= start), 0)
        end = first + entries_max
        part = ordered[first:end]
        low = part[0][:TAG_BYTES] if first else bytes(TAG_BYTES)
        if end >= len(ordered):
            return b"".join(part), low, b""
        high = ordered[end][:TAG_BYTES]
        return b"".join(entry for entry in part if entry[:TAG_BYTES] < high), low, high

    def rows(self, *, entries_max: int, start: bytes) -> Iterator[Row]:
        """The rows from `start` once around the table.  One row alone would hardly ever cover the first tags."""
        at, wrapped = start, False
        for _ in range(ROWS_MAX):
            _, low, high = row = self.row(entries_max=entries_max, start=at)
            yield row
            wrapped = wrapped or not any(low)
            if (wrapped and (not high or (at < start <= high))) or high == at:
                return
            at = high

    def compare(self, heads: bytes) -> Comparison:
        """Compare `heads`, a peer's row, with this node's entries.  The order of the results is deterministic."""
        theirs = set(split_heads(heads))
        ours = self._entries
        only_ours = list(filterfalse(theirs.__contains__, ours))
        return Comparison(only_ours, sorted(theirs.difference(ours)), theirs)

    def shown_by(self, comparison: Comparison) -> int:
        """The total bytes of this node's commits that the peer's heads include.  Side branches do not count.

        Only heads that differ are examined.  If both name the last commit of a chain, the peer has the whole chain.
        """
        shown: dict[bytes, int] = {}  # for each chain whose last commit the peer does not name
        lacked = 0
        for entry in comparison.only_ours:
            if self._entries[entry].commits[-1].id == entry[_ID:]:
                tag = entry[:TAG_BYTES]
                shown[tag] = 0
                lacked += self._bytes[tag][-1]
        for entry in comparison.only_theirs if shown else ():
            tag, seq, commit = unpack_head(entry)
            if tag in shown:
                chain = self._chains[tag]
                if seq < len(chain.commits) and chain.commits[seq].id == commit:
                    shown[tag] = max(shown[tag], self._bytes[tag][seq])
        return self._all_bytes - lacked + sum(shown.values())

    def lacks_any(self, comparison: Comparison) -> bool:
        """Whether the peer names a commit that this log does not hold."""
        held = self._log.held
        return any(entry[_ID:] not in held for entry in comparison.only_theirs)

    def forked_from(self, comparison: Comparison, limit: int) -> list[bytes]:
        """Up to `limit` ids of the peer's heads that show a fork, to be requested by id.

        This node does not hold these heads, and has another commit at their place in the chain.  If two chains have the
        same tag, all their heads that this node does not hold are requested.
        """
        found = []
        for entry in comparison.only_theirs:
            tag, seq, commit = unpack_head(entry)
            chain = self._chains.get(tag)
            if chain is None or (seq >= len(chain.commits) and tag not in self._shared):
                continue
            if commit not in self._log.held:
                found.append(commit)
        return found[:limit]

    def lacked_by_peer(
        self, comparison: Comparison, low: bytes, high: bytes, wants: Sequence[bytes]
    ) -> Iterator[Commit]:
        """The accepted commits that the peer lacks, in the order of acceptance, each once.

        `low` and `high` limit the chain tags that the peer's row covers.  `wants` are ids that the peer requests.
        """
        differing: dict[bytes, Chain] = {}
        for entry in comparison.only_ours:
            tag = entry[:TAG_BYTES]
            if covers(low, high, tag):
                differing[tag] = self._entries[entry]
        if not differing and not wants:
            return iter(())
        claims: dict[bytes, list[tuple[int, bytes]]] = {}
        for entry in comparison.only_theirs:
            tag, seq, commit = unpack_head(entry)
            claims.setdefault(tag, []).append((seq, commit))
        parts: list[Sequence[Commit]] = []
        starts: dict[bytes, int] = {}
        for tag, chain in differing.items():
            start, branches = self._after(chain, claims.get(tag, []), comparison.theirs)
            parts.extend(branches)
            if not chain.forked:
                starts[tag] = start
        for want in wants:
            if want not in self._log.accepted:
                continue
            wanted = self._log.held[want]
            # Do not send the part of the chain before `start`: the peer has it, and it would come first.
            # The same holds for a chain outside this row.  Another row says how much of it the peer has.
            tag = self._tags[wanted.author, wanted.incarnation]
            is_compared = starts.get(tag, wanted.seq + 1) <= wanted.seq or not covers(low, high, tag)
            parts.append([wanted] if is_compared else self._back_from(wanted))
        return _each_once(self._by_place(parts))

    def _place(self, commit: Commit) -> int:
        return self._log.accepted[commit.id]

    def _by_place(self, parts: list[Sequence[Commit]]) -> Iterable[Commit]:
        """The commits of all parts in the order of acceptance.  Each part is in that order already.

        A few commits are sorted at once.  Many are merged lazily, because most will not fit the frames.
        """
        if sum(map(len, parts)) <= SORTED_AT_ONCE_MAX:
            return sorted((commit for part in parts for commit in part), key=self._place)
        return heapq.merge(*parts, key=self._place)

    def _after(
        self, chain: Chain, claims: list[tuple[int, bytes]], theirs: set[bytes]
    ) -> tuple[int, list[Sequence[Commit]]]:
        """The commits of `chain` that the peer's heads do not include: first the main branch, then side branches.

        `claims` are the peer's heads of this chain, (seq, id), that this node does not have.  Also returns the seq at
        which the main branch begins.
        """
        if chain.forked:  # Rare case: then a head that both nodes have is also a claim.
            both = [unpack_head(entry) for entry, owner in self._entries.items() if owner is chain and entry in theirs]
            claims = [*claims, *((seq, commit) for _, seq, commit in both)]
        start = 0
        held = self._log.held
        for seq, commit in claims:
            if commit in held and held[commit].incarnation != chain.commits[0].incarnation:
                continue  # the head of another chain with the same tag
            on_branch = seq < len(chain.commits) and chain.commits[seq].id == commit
            if on_branch or seq >= len(chain.commits):
                start = max(start, seq + 1)
            elif not chain.forked:
                start = len(chain.commits)
        branch = chain.commits[start:]  # this reads no commit yet
        if not chain.forked:
            return start, [branch]
        known = {commit for _, commit in claims}
        return start, [branch, *(self._side_branch(chain, head, known) for head in self._heads_of(chain))]

    def _heads_of(self, chain: Chain) -> list[Commit]:
        return [self._log.heads[entry[_ID:]] for entry, owner in self._entries.items() if owner is chain]

    def _side_branch(self, chain: Chain, head: Commit, known: set[bytes]) -> list[Commit]:
        """The commits from the main branch, or from a commit that the peer has, up to `head`, oldest first."""
        path: list[Commit] = []
        commit = head
        while commit.id not in known:
            if commit.seq < len(chain.commits) and chain.commits[commit.seq].id == commit.id:
                break
            path.append(commit)
            if not commit.seq:
                break
            commit = self._log.held[commit.prev]
        return path[::-1]

    def _back_from(self, commit: Commit) -> list[Commit]:
        path = [commit]
        while path[-1].seq and len(path) < WANT_ANCESTORS_MAX:
            path.append(self._log.held[path[-1].prev])
        return path[::-1]


def covers(low: bytes, high: bytes, tag: bytes) -> bool:
    return low <= tag and (not high or tag < high)


def _each_once(commits: Iterable[Commit]) -> Iterator[Commit]:
    last = b""
    for commit in commits:
        if commit.id != last:
            last = commit.id
            yield commit


def entries_that_fit(frame_bytes_max: int) -> int:
    """The number of head entries that fit into a pull with its other fields."""
    return max(1, (frame_bytes_max - 4096) // HEAD_BYTES)


def pack_deltas(commits: Iterator[Commit], *, frame_bytes_max: int, frames_max: int) -> Iterator[list[WireCommit]]:
    """Split the commits into at most `frames_max` batches.  Each batch fits into one frame.

    The remaining commits are sent later, because the peer's next pull still lacks them.
    """
    room = frame_bytes_max - 64
    batch: list[WireCommit] = []
    used = 0
    frames = 0
    for commit in commits:
        size = commit.wire.size
        if batch and used + size > room:
            yield batch
            frames += 1
            if frames == frames_max:
                return
            batch, used = [], 0
        batch.append(commit.wire)
        used += size
    if batch:
        yield batch
