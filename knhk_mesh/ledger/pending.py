"""Commits that wait for their past, within a limit.

A commit can only be held after its past.  A commit that arrives too early waits here, and its missing parents are
requested by id.  A commit that exceeds the limit is dropped, and gossip sends it again later.

The limit hits the peer that uses most of it: its oldest commits are dropped first.  So a Byzantine node that sends
commits with invented pasts only displaces its own.
"""

from __future__ import annotations

from collections import OrderedDict

from knhk_mesh.formats.commits import Commit
from knhk_mesh.identity import AgentId


class PendingCommits:
    """Keeps commits that arrived before their past.

    At most `commits_max` commits wait, with at most `bytes_max` wire bytes in total.
    """

    __slots__ = (
        "_brought", "_brought_bytes", "_bytes_max", "_commits", "_commits_max", "_lacks", "_roots", "_source",
        "_waiting_on", "bytes", "dropped",
    )  # fmt: skip

    def __init__(self, *, commits_max: int, bytes_max: int) -> None:
        self._commits_max = commits_max
        self._bytes_max = bytes_max
        self.bytes = 0
        self._commits: dict[bytes, Commit] = {}
        self._lacks: dict[bytes, dict[bytes, None]] = {}
        self._source: dict[bytes, AgentId] = {}  # id -> the peer that sent the commit first
        self._brought: dict[AgentId, OrderedDict[bytes, None]] = {}  # peer -> ids of its commits, oldest first
        self._brought_bytes: dict[AgentId, int] = {}
        self._waiting_on: dict[bytes, dict[bytes, None]] = {}  # parent's id -> ids of the commits that wait for it
        self._roots: dict[
            AgentId, OrderedDict[bytes, None]
        ] = {}  # peer -> ids to request for its commits; some may be outdated
        self.dropped = 0

    def __len__(self) -> int:
        return len(self._commits)

    def __contains__(self, commit_id: bytes) -> bool:
        return commit_id in self._commits

    def add(self, commit: Commit, missing: list[bytes], source: AgentId) -> None:
        """Store `commit`, which `source` sent, until the parents in `missing` are held.

        `missing` must not be empty.
        """
        assert missing
        if commit.id in self._commits:
            return
        self._commits[commit.id] = commit
        self.bytes += commit.wire.size
        self._source[commit.id] = source
        self._brought.setdefault(source, OrderedDict())[commit.id] = None
        self._brought_bytes[source] = self._brought_bytes.get(source, 0) + commit.wire.size
        self._lacks[commit.id] = dict.fromkeys(missing)
        for parent in missing:
            self._waiting_on.setdefault(parent, {})[commit.id] = None
            if parent not in self._commits:
                self._roots.setdefault(source, OrderedDict())[parent] = None
        while len(self._commits) > self._commits_max or self.bytes > self._bytes_max:
            self._remove(next(iter(self._brought[self._fullest()])))
            self.dropped += 1

    def _fullest(self) -> AgentId:
        """The peer whose commits are dropped first, because it uses most of the exceeded limit."""
        if len(self._commits) > self._commits_max:
            return max(self._brought, key=lambda source: len(self._brought[source]))
        return max(self._brought_bytes, key=self._brought_bytes.__getitem__)

    def arrived(self, parent: bytes) -> list[tuple[Commit, AgentId]]:
        """Called when `parent` is held.

        Removes and returns the commits that now have all parents, each with its sender.
        """
        ready = []
        for waiter in self._waiting_on.pop(parent, ()):
            lacks = self._lacks[waiter]
            lacks.pop(parent, None)
            if not lacks:
                ready.append((self._commits[waiter], self._source[waiter]))
                self._remove(waiter)
        return ready

    def awaited_by_another(self, commit: Commit) -> bool:
        """Whether a commit of another author waits for `commit`, and so depends on it."""
        waiters = self._waiting_on.get(commit.id, ())
        return any(self._commits[waiter].author != commit.author for waiter in waiters)

    def roots(self, limit: int) -> list[bytes]:
        """Up to `limit` ids of missing parents that do not wait here themselves.  This node should request them.

        Each peer whose commits wait gets the same share, and the peers take turns.  So a peer that invents parents
        cannot prevent requests for the parents of others.
        """
        if not self._roots:
            return []
        asked: dict[bytes, None] = {}
        share = max(1, limit // max(1, len(self._roots)))
        for source in list(
            self._roots
        ):  # `_roots_of` moves the source to the end, so the next call begins with the others
            if len(asked) >= limit:
                break
            asked.update(dict.fromkeys(self._roots_of(source, share)))
        return list(asked)[:limit]

    def _roots_of(self, source: AgentId, limit: int) -> list[bytes]:
        """Up to `limit` ids of parents that commits from `source` wait for, the least recently requested first."""
        roots = self._roots.pop(source)
        found: list[bytes] = []
        for _ in range(len(roots)):
            if len(found) == limit:
                break
            parent, _ = roots.popitem(last=False)
            if parent in self._waiting_on and parent not in self._commits:
                found.append(parent)
        roots.update(dict.fromkeys(found))
        if roots:
            self._roots[source] = roots
        return found

    def _remove(self, commit_id: bytes) -> None:
        commit = self._commits.pop(commit_id)
        for waiter in self._waiting_on.get(commit_id, ()):
            self._roots.setdefault(self._source[waiter], OrderedDict())[commit_id] = None
        self.bytes -= commit.wire.size
        source = self._source.pop(commit_id)
        brought = self._brought[source]
        del brought[commit_id]
        self._brought_bytes[source] -= commit.wire.size
        if not brought:
            del self._brought[source], self._brought_bytes[source]
        for parent in self._lacks.pop(commit_id):
            waiters = self._waiting_on.get(parent)
            if waiters is not None:
                waiters.pop(commit_id, None)
                if not waiters:
                    del self._waiting_on[parent]
                    self._no_root(parent)

    def _no_root(self, parent: bytes) -> None:
        """Stop the requests for a parent that no commit waits for any more."""
        for source in [one for one, roots in self._roots.items() if parent in roots]:
            del self._roots[source][parent]
            if not self._roots[source]:
                del self._roots[source]
