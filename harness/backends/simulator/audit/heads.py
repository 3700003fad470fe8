"""A node finds out from a peer's heads which commits the peer lacks, and how many bytes it has.

Each prefix of the accepted commits is a state that a peer could have, because a commit is accepted after its past.  So
the heads of a prefix are a question to which the right answer is known: the rest of the commits.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import lru_cache
from random import Random

from harness.backends.simulator.audit.broken import at_most, expect, require
from knhk_mesh.formats.commits import Commit
from knhk_mesh.formats.frames import TAG_BYTES, chain_tag, pack_head, split_heads
from knhk_mesh.ledger.reconcile import ROWS_MAX, Row
from knhk_mesh.ledger.replica import Replica

tag_of = lru_cache(maxsize=4096)(chain_tag)


def entries_of(heads: Iterable[Commit]) -> list[bytes]:
    return [pack_head(tag_of(head.author, head.incarnation), head) for head in heads]


def is_in_row(tag: bytes, low: bytes, high: bytes) -> bool:
    return low <= tag and (not high or tag < high)


def check_row(row: Row, entries: Iterable[bytes]) -> None:
    heads, low, high = row
    inside = {entry for entry in entries if is_in_row(entry[:TAG_BYTES], low, high)}
    expect(set(split_heads(heads)), inside, "a row of heads has all heads within its bounds")


def check_heads(replica: Replica, random: Random) -> None:
    log = replica.log
    if len({tag_of(*key) for key in log.chains}) < len(log.chains):  # two chains with one tag get extra commits
        return
    accepted = [log.held[commit] for commit in sorted(log.accepted, key=log.accepted.__getitem__)]
    _check_rows(replica, random)
    _check_prefix(replica, accepted, random.randint(0, len(accepted)))


def _check_rows(replica: Replica, random: Random) -> None:
    table, entries = replica.heads, entries_of(replica.log.heads.values())
    entries_max = random.randint(1, len(entries) + 1)
    rows = list(table.rows(entries_max=entries_max, start=table.start_at(random.random())))
    for row in rows:
        check_row(row, entries)
        at_most(len(split_heads(row[0])), entries_max, "a row of heads stays within its limit")
    if len(rows) < ROWS_MAX and not replica.log.rivals:
        found = {entry for row in rows for entry in split_heads(row[0])}
        expect(found, set(entries), "the rows of one exchange have all heads")
        at_most(len(rows), -(-len(entries) // entries_max) + 1, "an exchange goes once around the heads")


def _check_prefix(replica: Replica, accepted: list[Commit], length: int) -> None:
    table, chains = replica.heads, replica.log.chains
    prefix, rest = accepted[:length], accepted[length:]
    continued = {commit.prev for commit in prefix}
    comparison = table.compare(b"".join(entries_of(commit for commit in prefix if commit.id not in continued)))
    require(not table.lacks_any(comparison), "a node lacks nothing of a peer that is behind")
    require(not table.forked_from(comparison, 1), "a node requests no head that it holds")

    main = {commit.id for chain in chains.values() for commit in chain.commits}
    forked = {key for key, chain in chains.items() if chain.forked}
    lacked = list(table.lacked_by_peer(comparison, b"", b"", ()))
    if not forked:
        size = sum(commit.wire.size for commit in prefix)
        expect(table.shown_by(comparison), size, "a peer's heads show the bytes of its commits")
    found = [commit.id for commit in lacked if (commit.author, commit.incarnation) not in forked]
    expected = [commit.id for commit in rest if (commit.author, commit.incarnation) not in forked]
    expect(found, expected, "a peer that is behind gets what it lacks, in the order of acceptance")
    side = {commit.id for commit in rest} - main
    require(side <= {commit.id for commit in lacked}, "a peer gets the side branches that it lacks")
