"""Drills give a copy of a node the inputs that a run seldom has, such as wrong requests and floods.

After the run, a copy of a followed node is made from its journal.  The copy must know what the node knows.  It gets
tiny limits and a drawn strategy, and then the inputs of a few drills.  The same rules judge its steps, so most
drills only make inputs.  No other node hears the copy, and the run stays as it was.

    bench.py      the copy, with a clock, a disk and scripted peers
    requests.py   wrong requests, the largest valid ones, and too many
    batches.py    drawn operations of all types, against plain Python values
    peers.py      floods, replays, new chains, missing pasts, forks, and slow, faulty and fickle peers
    waits.py      both waits among three nodes
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from random import Random
from typing import NamedTuple
from zlib import crc32

from checkers.service.audit import Finding
from harness.backends.simulator.audit.drills import batches, peers, requests, waits
from harness.backends.simulator.audit.drills.bench import Bench, with_tiny_limits
from harness.backends.simulator.audit.followed import FollowedNode, Parts
from harness.backends.simulator.audit.indexes import check_buffers
from harness.backends.simulator.audit.restart import check_restart
from knhk_mesh.effects import Instant
from knhk_mesh.identity import Signer

DRILLS_A_RUN = 2


class Drill(NamedTuple):
    """`finding` is reported if the drill's own expectation fails, or if the mesh raises an error."""

    run: Callable[[Bench], None]
    finding: Finding


DRILLS = {
    "wrong requests": Drill(requests.wrong_requests, Finding.ANSWER),
    "overload": Drill(requests.overload, Finding.ANSWER),
    "batches": Drill(batches.batches, Finding.ANSWER),
    "floods": Drill(peers.floods, Finding.QUOTA),
    "replays": Drill(peers.replays, Finding.FRAME),
    "new chains": Drill(peers.new_chains, Finding.QUOTA),
    "missing pasts": Drill(peers.missing_pasts, Finding.INDEX),
    "slow peers": Drill(peers.slow_peers, Finding.SELECTION),
    "faulty peer": Drill(peers.faulty_peer, Finding.STANDING),
    "waits": Drill(waits.waits, Finding.ENDLESS_WAIT),
    "fickle voters": Drill(peers.fickle_voters, Finding.VOTE),
    "forks": Drill(peers.forks, Finding.INDEX),
}


def drills_of(campaign: str, seed: int) -> list[str]:
    """The drills take turns, so a few consecutive seeds have them all.  Each campaign begins at another place."""
    names = list(DRILLS)
    first = crc32(campaign.encode()) + seed * DRILLS_A_RUN
    places = sorted((first + number) % len(names) for number in range(DRILLS_A_RUN))
    return [names[place] for place in places]


def run_drills(
    names: Sequence[str], node: FollowedNode, parts: Parts, signers: Sequence[Signer], now: Instant, random: Random
) -> None:
    """Check a restart of `node`, and drill the restarted copy.  `signers` are those of all nodes of the run."""
    reporter = node.follower.reporter
    parts = parts._replace(config=with_tiny_limits(parts.config, random))
    try:
        copy = FollowedNode(parts, random, node.follower.journal, reporter=reporter, peers={})
        check_restart(node, copy)
        bench = Bench(copy, parts, signers, now, random)
    except Exception as error:
        reporter.report(Finding.RESTART, error)
        return
    for reporter.drill in names:
        drill = DRILLS[reporter.drill]
        reporter.check(drill.finding, drill.run, bench)
        reporter.check(Finding.INDEX, check_buffers, copy)
    reporter.drill = "leave"
    reporter.check(Finding.ANSWER, requests.leave, bench)
