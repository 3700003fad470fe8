"""A drill of both waits, in a mesh of three new nodes: each wait ends soon after it has become true.

The rule `Waits` judges that it does not end sooner.  The third node may be down, and is then skipped.
"""

from __future__ import annotations

from harness.backends.simulator.audit.broken import Broken, expect
from harness.backends.simulator.audit.drills.bench import Bench
from knhk_mesh.config import PeerConfig
from knhk_mesh.identity import AgentId, Signer
from knhk_mesh.node import Node
from knhk_mesh.requests import CatchUpWithPeers, ClientOperation, Converged, HandOver, Wait

SPARE_ROUNDS = 4


class _SmallMesh:
    """Frames arrive at once.  The nodes have the configuration of `template`, without voters and discovery."""

    def __init__(self, template: Bench, signers: list[Signer]) -> None:
        self.benches: dict[AgentId, Bench] = {}
        self._template, self._signers = template, signers
        self._nodes: dict[AgentId, Node] = {}

    def start(self, signer: Signer) -> Bench:
        """Start a node with an empty disk."""
        peers = tuple(PeerConfig(other.agent_id, "drill:1") for other in self._signers if other is not signer)
        bench = self._template.new_node(signer, self._nodes, peers=peers, faulty=0, probe_interval_ns=0)
        self.benches[signer.agent_id] = bench
        return bench

    def round(self, *, is_cut: bool = False) -> None:
        for bench in self.benches.values():
            bench.skip(bench.node.config.gossip_interval_ns)
        while frames := [(agent, send) for agent, bench in self.benches.items() for send in bench.take_sent()]:
            for sender, send in frames:
                if send.peer in self.benches and not is_cut:
                    self.benches[send.peer].deliver(sender, send.frame)


def waits(template: Bench) -> None:
    random = template.random
    signers = [template.parts.make_signer(random.randbytes(32)) for _ in range(3)]
    mesh = _SmallMesh(template, signers)
    running = signers[: random.choice((2, 3))]
    waiter, *_ = [mesh.start(signer) for signer in running]
    down = tuple(signer.agent_id for signer in signers[len(running) :])

    for bench in mesh.benches.values():
        bench.write(ClientOperation("drill", "gset", "add", 1))
    _wait(mesh, waiter, down, cut_rounds=random.choice((0, 2)))
    for bench in mesh.benches.values():
        bench.write(ClientOperation("drill", "gset", "add", 2))
    _wait(mesh, waiter, down, cut_rounds=1)
    mesh.start(signers[1])  # the peer has lost what it has shown
    _wait(mesh, waiter, down, cut_rounds=0)


def _wait(mesh: _SmallMesh, waiter: Bench, down: tuple[AgentId, ...], *, cut_rounds: int) -> None:
    """The first `cut_rounds` lose all frames.  Of each kind of wait, a second begins while the first is open."""
    commands: list[Wait] = [CatchUpWithPeers(), HandOver()]
    requests = {waiter.submit(command): command for command in commands * 2}
    for _ in range(cut_rounds):
        mesh.round(is_cut=True)
    config = waiter.node.config
    rounds = SPARE_ROUNDS + (config.peer_timeout_ns // config.gossip_interval_ns if down else 0)
    for _ in range(rounds):
        if requests.keys() <= waiter.results.keys():
            break
        mesh.round()
    for request, command in requests.items():
        if request not in waiter.results:
            raise Broken("a wait ends on a working network", f"{type(command).__name__} is open after {rounds} rounds")
        expect(waiter.results[request], Converged(down), "a wait ends without the peers that are down")
