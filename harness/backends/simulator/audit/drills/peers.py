"""Drills in which peers misbehave.  The rules judge what the node does."""

from __future__ import annotations

from harness.backends.simulator.audit.broken import require
from harness.backends.simulator.audit.drills.bench import PENDING_COMMITS_MAX, Bench
from harness.backends.simulator.audit.heads import check_heads, entries_of
from harness.backends.simulator.audit.indexes import check_buffers, check_indexes
from knhk_mesh.config import MILLISECOND, PeerConfig
from knhk_mesh.formats.commits import Commit, WireCommit
from knhk_mesh.formats.frames import Delta, Propose, Pull, Push, encode_frame
from knhk_mesh.ledger.replica import DISK_BYTES, INCARNATION_SECONDS, INCARNATIONS_BURST
from knhk_mesh.requests import ClientOperation, Read
from knhk_mesh.security import validator as limits

SECOND = 1000 * MILLISECOND


def floods(bench: Bench) -> None:
    """A peer exceeds each quota, waits until it has earned some tokens, and exceeds the quota again."""
    share, random = bench.node.config.quota_share, bench.random
    bench.become_healthy()
    for peer in bench.peers()[:1]:
        for _ in range(2):
            for _ in range(int(limits.PUSHES_BURST * share) + 2):
                bench.send(peer, Push, random.randbytes(32))
                bench.send(peer, Pull, random.randbytes(32), b"", b"", b"", [], True)
            bench.skip(random.randint(1, 3 * SECOND))
        bench.skip(10 * SECOND)
        proposed = [commit.wire for commit in bench.chain(peer, 8)]
        for _ in range(int(limits.VOTES_BURST * share) // len(proposed) + 3):
            bench.send(peer, Propose, proposed)
        for _ in range(int(limits.FRAMES_BURST * share)):
            bench.send(peer, Push, bench.node.replica.log.root())
        bench.skip(SECOND)
        invalid = [WireCommit(b"", b"", b"", b"")] * (int(limits.COMMITS_BURST * share) + 3)
        bench.send(peer, Delta, invalid)
        bench.skip(100 * SECOND)


def replays(bench: Bench) -> None:
    """A peer's frames come twice, out of order, at the edge of the window, and from many sessions."""
    random, root, window = bench.random, bench.node.replica.log.root(), limits.WINDOW_BITS
    jumps = (-window - 1, -window, -window + 1, -2, -1, 0, 1, 2, window - 1, window, window + 1)
    for peer in bench.peers()[:1]:
        session, greatest = 1, dict.fromkeys(range(1, limits.SESSIONS_REMEMBERED + 4), 0)
        for _ in range(90):
            if random.random() < 0.3:
                session = random.choice(list(greatest))
            number = max(0, greatest[session] + random.choice(jumps))
            greatest[session] = max(greatest[session], number)
            bench.deliver(peer, encode_frame(Push(session, number, root)))
        bench.skip(10 * SECOND)


def new_chains(bench: Bench) -> None:
    """A peer begins too many chains.  Another peer passes one of them on, and depends on a second."""
    peers = bench.peers()
    for author in peers[:1]:
        first = [bench.chain(author, 1)[0] for _ in range(INCARNATIONS_BURST + 4)]
        for _ in range(2):
            bench.send(author, Delta, [commit.wire for commit in first])
        for other in peers[1:2]:
            bench.send(other, Delta, [first[-1].wire, bench.chain(other, 1, deps=[first[-2]])[0].wire])
            bench.send(author, Delta, [first[-2].wire])
        bench.skip(SECOND)
        disk = first[0].incarnation[-DISK_BYTES:]
        bench.send(author, Delta, [bench.chain(author, 1, disk=disk)[0].wire for _ in range(8)])
        bench.skip(INCARNATION_SECONDS * SECOND)
        bench.send(author, Delta, [commit.wire for commit in first])


def missing_pasts(bench: Bench) -> None:
    """Commits of two peers arrive in any order, and more of them wait than the limit allows."""
    peers = bench.peers()[:2]
    commits: list[Commit] = []
    for peer in peers:
        commits += bench.chain(peer, PENDING_COMMITS_MAX + 2, deps=commits[2:3])
    for commit in [*bench.random.sample(commits, len(commits)), *commits]:
        sender = bench.random.choice(peers)
        bench.send(sender, Delta, [commit.wire])
        if bench.random.random() < 0.3:
            bench.send(sender, Push, bytes(32))
        check_buffers(bench.node)
    bench.skip(10 * SECOND)


def slow_peers(template: Bench) -> None:
    """Each peer of a new node answers after a delay of its own, or never.  Halfway, the delays are drawn anew.

    Most runs have too few nodes to tell a near peer from a random one, so the drill invents its peers.
    """
    random = template.random
    peers = [random.randbytes(32) for _ in range(9)]
    regions = template.parts.config.region, "far"
    bench = template.new_node(
        template.parts.signer,
        {},
        peers=tuple(PeerConfig(peer, "drill:1", random.choice(regions)) for peer in peers),
        faulty=random.randint(0, 2),
        strategy=random.choice(("nearest", "hybrid", "region")),
        fanout=random.randint(2, 5),
    )
    delays_ns = [delay * MILLISECOND for delay in (1, 10, 11, 90)]
    for _ in range(2):
        delay_of = {peer: random.choice([*delays_ns, None]) for peer in peers}
        for _ in range(4):
            bench.take_sent()
            bench.skip(bench.node.config.probe_interval_ns)
            sent, waited_ns = bench.take_sent(), 0
            for delay_ns in delays_ns:
                bench.skip(delay_ns - waited_ns)
                waited_ns = delay_ns
                bench.answer([peer for peer in peers if delay_of[peer] == delay_ns], sent)


def faulty_peer(bench: Bench) -> None:
    """A peer sends garbage until it is shunned, and recovers in steps of uneven length."""
    random = bench.random
    for peer in bench.peers()[:1]:
        for _ in range(13):
            bench.deliver(peer, b"garbage")
        for _ in range(10):
            bench.skip(random.choice((130 * MILLISECOND, 170 * MILLISECOND, 2 * SECOND)))
            bench.send(peer, Push, bench.node.replica.log.root())
        bench.skip(60 * SECOND)


def forks(bench: Bench) -> None:
    """A peer forks its chain, and another peer depends on the second branch.  Then the node's own key has forked.

    The node takes no write afterwards, so this drill comes after the others of its run.
    """
    peers, random, log = bench.peers(), bench.random, bench.node.replica.log
    if len(peers) < 2:
        return
    author, other = peers[:2]
    first = bench.chain(author, 4)
    second = bench.branch(first[1], random.randint(1, 4))
    bench.send(author, Delta, [commit.wire for commit in first])
    bench.send(other, Pull, bytes(32), b"".join(entries_of(second[-1:])), b"", b"", [], False)
    depending = bench.chain(other, 1, deps=second[-1:])
    bench.send(other, Delta, [commit.wire for commit in (*second, *depending)])
    require(all(commit.id in log.accepted for commit in second), "the past of an accepted commit is accepted")
    for _ in range(3):
        check_heads(bench.node.replica, random)
    own = bench.chain(bench.node.agent_id, 2)
    bench.send(other, Delta, [commit.wire for commit in (*own, *bench.branch(own[0], 1))])
    bench.write(ClientOperation("drill", "gset", "add", 1))
    check_indexes(bench.node)


def fickle_voters(bench: Bench) -> None:
    """Voters change what they say of the node's enrolment.  Then their frontiers have a commit that comes late."""
    peers, node = bench.peers()[:12], bench.node
    for _ in range(5):
        bench.take_sent()
        bench.skip(node.config.probe_interval_ns)
        sent = bench.take_sent()
        for peer in peers:
            bench.answer([peer], sent, enrolled=bench.random.choice((None, None, b"", bytes(16))))
    for author in peers[:1]:
        (late,) = bench.chain(author, 1)
        bench.submit(Read("drill", "gset", "quorum"))
        bench.answer(peers, bench.take_sent(), frontier=[late.id])
        bench.send(author, Delta, [late.wire])
