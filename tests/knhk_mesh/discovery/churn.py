"""Simulated nodes that join a mesh and die, far more than a plan can have.  A frame needs a route, as in a transport.

python tests/knhk_mesh/discovery/churn.py NODES [WRITES]    print how the seed's memory and traffic develop
"""

import sys
from collections import Counter, deque
from functools import partial
from typing import NamedTuple

from harness.backends.simulator import heap
from harness.backends.simulator.loop import Loop
from harness.backends.simulator.mesh_host import MeshHost
from harness.backends.simulator.reference_mesh import node_signer
from harness.backends.simulator.signatures import Signatures
from knhk_mesh.admission import admit
from knhk_mesh.config import DiscoveryConfig, NodeConfig, PeerConfig
from knhk_mesh.formats.commits import network_id
from knhk_mesh.node import Node
from knhk_mesh.requests import ClientOperation, Write

SECOND = 1_000_000_000
LATENCY_NS = 1_000_000
ALIVE = 3


class Sample(NamedTuple):
    """The seed after so many nodes have `joined`.  Traffic is in bytes a second, since the last sample."""

    joined: int
    heap_bytes: int
    peers: int
    traffic: int
    traffic_to_the_dead: int


class World:
    """Node 0 is the usual seed.  `settings` are those of `NodeConfig`.  Frames between two `sides` are lost."""

    def __init__(self, **settings):
        self.loop = Loop()
        self.hosts = {}
        self.sides = {}
        self.sent = Counter()  # bytes, by (sender, whether the receiver is dead)
        self._settings = settings
        self._signatures = Signatures()
        self._numbers = {}

    def agent(self, number):
        return node_signer(0, number, self._signatures).agent_id

    def node(self, number):
        return self.hosts[number].node

    def join(self, number, seeds=(0,)):
        signer, authority = (node_signer(0, one, self._signatures) for one in (number, -1))
        discovery = DiscoveryConfig(
            admit(authority, network_id("churn"), signer.agent_id),
            f"node{number}:1",
            tuple(PeerConfig(self.agent(seed), f"node{seed}:1") for seed in seeds),
        )
        config = NodeConfig(network="churn", peers=(), faulty=0, discovery=discovery, **self._settings)
        make = partial(Node, config, signer, verify=self._signatures.verify)
        self._numbers[signer.agent_id] = number
        self.hosts[number] = MeshHost(
            number,
            lambda random, records, archive: make(random=random, archive=archive),
            loop=self.loop,
            seed=0,
            transmit=partial(self._transmit, signer.agent_id),
            observer=self._observe,
            sync_ns_max=0,
        )
        self.hosts[number].boot()

    def _observe(self, number, name, monotonic, wall, data):
        assert name != "crashed", data

    def _transmit(self, sender, source, peer, frame):
        if peer not in self.node(source).discovery.routes:
            return
        target = self._numbers.get(peer)
        host = self.hosts.get(target)
        self.sent[source, host is None or host.node is None] += len(frame)
        if host is not None and self.sides.get(source) == self.sides.get(target):
            self.loop.at(self.loop.now + LATENCY_NS, host.deliver, sender, frame)

    def increment(self, number):
        self.hosts[number].request(Write((ClientOperation("joins", "gcounter", "increment", 1),)), lambda result: None)

    def count(self, number):
        return self.node(number).replica.state.shown("gcounter", "joins").value()

    def run(self, seconds):
        self.loop.run(self.loop.now + int(seconds * SECOND))

    def live_peers(self, number):
        return sorted(map(self._numbers.get, self.node(number).live_peers(self.hosts[number].instant())))

    def known_peers(self, number):
        return sorted(self._numbers[peer.agent_id] for peer in self.node(number).registry.get_all_peers())


def churn(world, nodes, *, apart_s, samples=10, writes=False):
    """Let one node after the other join.  The oldest then dies, and each third one says that it leaves."""
    world.join(0)
    alive, since = deque(), 0
    for number in range(1, nodes + 1):
        world.join(number)
        alive.append(number)
        if writes:
            world.increment(number)
        world.run(apart_s)
        if len(alive) == ALIVE:
            host = world.hosts[alive[0]]
            if alive[0] % 3 == 0:
                host.give_notice()
            host.kill("wipe")
            del world.hosts[alive.popleft()]
        if number % (nodes // samples) == 0:
            seconds, since = (world.loop.now - since) / SECOND, world.loop.now
            to_live, to_dead = world.sent[0, False] / seconds, world.sent[0, True] / seconds
            world.sent.clear()
            size = heap._size([world.node(0)], set(), set())
            yield Sample(number, size, len(world.known_peers(0)), int(to_live + to_dead), int(to_dead))


if __name__ == "__main__":
    # The records of 5,000 nodes would not fill the usual cache, which would then look like growth.
    small_cache = World(cache_bytes=256 << 10, checkpoint_bytes=128 << 10)
    for sample in churn(small_cache, int(sys.argv[1]), apart_s=2, writes=len(sys.argv) > 2):
        print(sample, flush=True)
