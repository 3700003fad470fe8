"""Checkpoints change nothing: a node equals its *shadow*, which has replayed the whole journal and never compacts.

So does a node that starts from the last checkpoint.  And a node keeps no more in memory than its cache allows.
"""

from __future__ import annotations

from random import Random

from harness.backends.simulator.audit.broken import at_most, expect, require
from harness.backends.simulator.audit.followed import FollowedNode, Parts
from harness.backends.simulator.audit.restart import lasting_state
from harness.backends.simulator.memory_archive import MemoryArchive
from knhk_mesh.crdt.dotted import Dotted
from knhk_mesh.crdt.ormap import ORMap
from knhk_mesh.node import Node


def check_compaction(node: FollowedNode, parts: Parts) -> None:
    """Call this at the end of a run, because it brings old data back into the node's memory."""
    archive = node.checkpoints.store.archive
    if not isinstance(archive, MemoryArchive) or archive.snapshot() is None:
        return
    _check_cache(node)
    journal, reopened = node.follower.journal, archive.reopened(node.follower.journal)
    config, signer, opener, verify, _ = parts
    shadow = Node(config, signer, random=Random(0), opener=opener, verify=verify, records=journal)
    restarted = Node(config, signer, random=Random(0), opener=opener, verify=verify, archive=reopened)
    expect(reopened.discards, [], "a start uses the last checkpoint")
    expected = _whole_state(shadow)
    for one, rule in ((node, "compaction keeps"), (restarted, "a checkpoint keeps")):
        for name, value in _whole_state(one).items():
            expect(value, expected[name], f"{rule} {name}")


def _check_cache(node: Node) -> None:
    store = node.checkpoints.store
    at_most(store.cached_bytes, node.config.cache_bytes, "the cache stays within its limit")
    cached = {(table.name, key) for table, keys, _ in store._cached for key in keys}
    for name, table in store._tables.items():
        others = table._in_memory.keys() - table._unsaved.keys() - table._saving.keys()
        require(all((name, key) in cached for key in others), "a saved entry is in memory only while it is cached")


def _whole_state(node: Node) -> dict[str, object]:
    """Also what would show only at a later write, remove or pull."""
    replica, log = node.replica, node.replica.log
    awaited, removable = {}, {}
    for name, state in replica.state.data.items():
        if isinstance(state, Dotted):
            removed = ((key, dot) for key, dots in state._removed.items() for dot in dots)
            awaited[name] = {(key, dot) for key, dot in removed if dot[0] not in log.accepted}
        if isinstance(state, ORMap):
            removable[name] = {key: state.prepare("remove", key) for key in state._present}
    return {
        **lasting_state(node),
        "the removes of adds that may still come": awaited,
        "the updates that a remove from a map names": removable,
        "the order of acceptance": dict(log.accepted),
        "the frontier": log.frontier.keys(),
        "the chains": {key: ([one.id for one in chain.commits], chain.forked) for key, chain in log.chains.items()},
        "the sizes of the chains": {tag: list(sizes) for tag, sizes in replica.heads._bytes.items()},
        "the slots beside the chains": dict(log._other_slots),
        "the rivals": log.rivals.keys(),
        "the authors that each past accuses": (log._accusations, dict(log._accused_in_past)),
        "the known disks": replica._disks,
    }
