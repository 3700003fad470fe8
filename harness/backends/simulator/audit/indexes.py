"""Each index, sum and hash of a node equals what follows from the data that it indexes."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable
from hashlib import blake2b
from operator import itemgetter

from harness.backends.simulator.audit.broken import at_most, expect, require
from knhk_mesh.discovery.exchange import Discovery
from knhk_mesh.formats.commits import Commit
from knhk_mesh.ledger.log import CommitLog
from knhk_mesh.ledger.replica import DISK_BYTES, Replica
from knhk_mesh.node import Node
from knhk_mesh.peer_registry.selection import ShuffledPeers

FAN = 16


def check_indexes(node: Node) -> None:
    """Takes time in proportion to the node's whole state."""
    log = node.replica.log
    # Each lookup may go to the archive, so the tables are read only once.
    held, places = dict(log.held), dict(sorted(log.accepted.items(), key=itemgetter(1)))
    _check_log(log, held, places)
    _check_replica(node.replica, held, places)
    _check_registry(node)
    check_buffers(node)
    if node.discovery is not None:
        _check_discovery(node, node.discovery)


def check_buffers(node: Node) -> None:
    """Takes time in proportion to what waits in the node."""
    limits = node._limits()
    for name, used in node._used().items():
        at_most(used, limits[name], f"{name} stays within its limit")
    _check_pending(node.replica)
    catch_up, accepted = node.member.catch_up, node.replica.log.accepted
    if catch_up._nonce is not None:
        lacking = [commit for commits in catch_up._lacking.values() for commit in commits]
        require(accepted.keys().isdisjoint(lacking), "a reconciliation with a quorum waits for no accepted commit")


def _check_log(log: CommitLog, held: dict[bytes, Commit], places: dict[bytes, int]) -> None:
    expect((len(log.held), len(log.accepted)), (len(held), len(places)), "the log counts its commits")
    accepted = [held[commit] for commit in places]
    expect(list(places.values()), list(range(len(places))), "the accepted commits are numbered in their order")
    parents: set[bytes] = set()
    for commit in accepted:
        parents.update(commit.parents)
    require(parents <= places.keys(), "the past of an accepted commit is accepted")
    is_ordered = all(places[parent] < place for place, commit in enumerate(accepted) for parent in commit.parents)
    require(is_ordered, "a commit is accepted after its past")
    expect(log.frontier.keys(), places.keys() - parents, "the frontier has the commits in no accepted commit's past")
    heads = places.keys() - {commit.prev for commit in accepted}
    expect(log.heads.keys(), heads, "the heads are the accepted commits without a successor")
    expect(log.root(), _merkle_root(heads), "the root is the Merkle root of the heads")
    only_held = {held[commit].author for commit in held.keys() - places.keys()}
    require(only_held <= log.proofs.keys(), "each held commit of an unproven author is accepted")

    slots = Counter(commit.slot for commit in held.values())
    rivals = {commit.id for commit in held.values() if slots[commit.slot] > 1} if log.proofs else set()
    expect(log.rivals.keys(), rivals, "the rivals are the commits that share a slot")
    require({slot[0] for slot, count in slots.items() if count > 1} <= log.proofs.keys(), "each fork has its proof")

    sizes = Counter((commit.author, commit.incarnation) for commit in accepted)
    expect(log.chains.keys(), sizes.keys(), "each author and incarnation has a chain")
    for key, chain in log.chains.items():
        require([commit.seq for commit in chain.commits] == list(range(len(chain.commits))), "a chain has no gaps")
        expect(chain.forked, len(chain.commits) < sizes[key], "a chain is forked if it has a second branch")


def _merkle_root(heads: Iterable[bytes]) -> bytes:
    def hashed(name: bytes, parts: Iterable[bytes]) -> bytes:
        return blake2b(b"".join(parts), digest_size=32, person=b"knhk." + name).digest()

    by_first_byte = defaultdict(list)
    for head in sorted(heads):
        by_first_byte[head[0]].append(head)
    leaves = [hashed(b"leaf", ())] * FAN * FAN
    for first_byte, ids in by_first_byte.items():
        leaves[first_byte] = hashed(b"leaf", ids)
    return hashed(b"root", (hashed(b"inner", leaves[at : at + FAN]) for at in range(0, len(leaves), FAN)))


def _check_replica(replica: Replica, held: dict[bytes, Commit], places: dict[bytes, int]) -> None:
    disks = {(commit.author, commit.incarnation[-DISK_BYTES:]) for commit in held.values() if not commit.seq}
    expect(replica._disks, disks, "the known disks are those of the held chains")
    operations = sum(len(held[commit].operations) for commit in places)
    expect(replica.state.folded, operations, "each accepted operation is applied once")


def _check_pending(replica: Replica) -> None:
    pending, held = replica.pending, replica.log.held
    commits = pending._commits
    expect(pending.bytes, sum(commit.wire.size for commit in commits.values()), "the waiting bytes add up")
    expect(pending._source.keys(), commits.keys(), "each waiting commit has its sender")
    brought, waiting_on, lacks = defaultdict(set), defaultdict(set), {}
    for commit in commits.values():
        brought[pending._source[commit.id]].add(commit.id)
        lacks[commit.id] = {parent for parent in commit.parents if parent not in held}
        for parent in lacks[commit.id]:
            waiting_on[parent].add(commit.id)
    require(all(lacks.values()), "a commit waits only while its past is missing")
    expect({commit: set(ids) for commit, ids in pending._lacks.items()}, lacks, "a commit waits for what it lacks")
    found = {parent: set(ids) for parent, ids in pending._waiting_on.items()}
    expect(found, waiting_on, "each missing parent knows the commits that wait for it")
    found = {peer: set(ids) for peer, ids in pending._brought.items()}
    expect(found, brought, "each waiting commit counts for its sender")
    sizes = {peer: sum(commits[commit].wire.size for commit in ids) for peer, ids in brought.items()}
    expect(pending._brought_bytes, sizes, "the waiting bytes of each sender add up")
    requested = {parent for parents in pending._roots.values() for parent in parents}
    require(waiting_on.keys() - commits.keys() <= requested, "each missing parent is requested")


def _check_registry(node: Node) -> None:
    registry = node.registry
    selectable = [peer for peer in registry.get_all_peers() if registry.is_selectable(peer.agent_id)]
    _check_shuffled(registry._selectable)
    _check_shuffled(node.topology._near)
    if registry._regions is not None:
        for peers in registry._regions.values():
            _check_shuffled(peers)
        found = {(region, agent) for region, peers in registry._regions.items() for agent in peers._places}
        expect(found, {(peer.region, peer.agent_id) for peer in selectable}, "each selectable peer is in its region")


def _check_shuffled(peers: ShuffledPeers) -> None:
    places = {peer.agent_id: place for place, peer in enumerate(peers._items)}
    expect((peers._places, len(peers)), (places, len(places)), "a list of peers knows the place of each peer")


def _check_discovery(node: Node, discovery: Discovery) -> None:
    table = discovery.table
    shared = [record for agent, record in table.records.items() if table.is_shared(agent)]
    fingerprints = b"".join(sorted(record.fingerprint() for record in shared))
    expect(table.fingerprints(), fingerprints, "the fingerprints are those of the peer records")
    digest = blake2b(fingerprints, digest_size=len(table.digest()), person=b"knhk.peers").digest()
    expect(table.digest(), digest, "the digest is that of the peer records")
    expect(sorted(discovery._turns), sorted(discovery.routes), "each peer with a route has one turn to be greeted")
    peers = {agent: record for agent, record in table.records.items() if agent != node.agent_id}
    members = {agent for agent, record in peers.items() if not record.left and not table.is_retired(agent)}
    expect(discovery._admitted, members, "the admitted peers are those with a record that have not left")
    expect(node.registry.peer_count(), len(members), "the registry counts the admitted peers")
    present = members - discovery.absence.absent.keys()
    require(present <= discovery.routes.keys(), "each admitted peer has a route, unless it is absent")
    authors = {author for author, _ in node.replica.log.chains}
    require(all(agent in node._authors for agent in (*table.records, *authors)), "each member may write commits")
