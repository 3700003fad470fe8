"""Runs the reference mesh in the simulator: makes its nodes, and translates requests and results."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from hashlib import blake2b
from random import Random
from typing import Any

from msgspec.structs import replace

from faults.byzantine import Liar
from harness.backends.backend import Answer, Op
from harness.backends.simulator.audit.followed import Parts
from harness.backends.simulator.audit.run_audit import RunAudit
from harness.backends.simulator.host import Host, MakeNode, Mesh
from harness.backends.simulator.loop import Loop
from harness.backends.simulator.mesh_host import MeshHost
from harness.backends.simulator.signatures import Signatures, SimulatedSigner
from harness.plan.bounds import EPOCH
from harness.plan.plan import Plan, PlannedCluster, strategy_seats
from knhk_mesh.admission import Admission, admit
from knhk_mesh.archive.interface import Archive
from knhk_mesh.config import DiscoveryConfig, NodeConfig, PeerConfig
from knhk_mesh.effects import Record
from knhk_mesh.formats.certificates import Certificate, Roster, sign_roster
from knhk_mesh.formats.commits import Commit, Verify, WireCommit, network_id, open_commit
from knhk_mesh.identity import Signer
from knhk_mesh.node import Node
from knhk_mesh.requests import (
    CertificateOf,
    ClientOperation,
    Command,
    Converged,
    Digest,
    Digests,
    Indefinite,
    Kept,
    Members,
    Read,
    Refusal,
    Result,
    Status,
    StatusReport,
    Value,
    View,
    Wait,
    Write,
    Written,
)

NETWORK = "simulated"
FOREIGN_NETWORK = "another"
AUTHORITY = -1
"""The number of the roster's signer.  No node has this number."""
OPENED_MAX = 500_000
"""At most this many decoded commits are remembered.  Then all are forgotten, and are decoded again when needed."""
CHECKPOINT_OPERATIONS = 2000
"""A smaller load hardly reaches the usual interval of checkpoints.  Its nodes use dicts, which are faster."""


class ReferenceMesh(Mesh):
    """Makes the nodes of one run of the reference mesh, Byzantine ones among them."""

    def __init__(self, plan: Plan) -> None:
        signatures = Signatures()
        self._signers = [node_signer(plan.seed, number, signatures) for number in range(plan.cluster.nodes)]
        self.agents = [signer.agent_id for signer in self._signers]
        self._cluster = plan.cluster
        self._settings = {setting.name: setting.value for setting in plan.settings if not setting.is_option}
        self._has_archives = "checkpoint_bytes" in self._settings or len(plan.operations) >= CHECKPOINT_OPERATIONS
        self._roster = make_roster(plan, self.agents)
        self._authority = node_signer(plan.seed, AUTHORITY, signatures)
        self._liars = strategy_seats(plan)
        self._opener = memoised_opener(signatures.verify)
        self._verify = signatures.verify
        self._make_signer = partial(SimulatedSigner, signatures=signatures)
        self._hosts: dict[int, Host] = {}
        self._audit = RunAudit(plan, self._signers, self._tell)

    def make_host(self, number: int, make_node: MakeNode, **machine: Any) -> Host:
        host = MeshHost(number, make_node, **machine)
        self._hosts.setdefault(number, host)  # a stranger's host comes later
        return host

    def _tell(self, number: int, name: str, data: dict[str, Any]) -> None:
        self._hosts[number].tell(name, data)

    def begin_audit(self, loop: Loop) -> None:
        for at, number, wait in self._audit.planned_waits():
            loop.at(at, self._begin_wait, number, wait)

    def _begin_wait(self, number: int, wait: Wait) -> None:
        """The audit judges the answer.  A node gets one wait at a time, so that clients' requests still have room."""
        host = self._hosts[number]
        if isinstance(host.node, Node) and not host.paused and not len(host.node.convergence):
            host.request(wait, lambda result: None)

    def finish_audit(self) -> None:
        running = [number for number, host in self._hosts.items() if host.node is not None]
        self._audit.finish(running, self._hosts[0].instant())

    def make_node(
        self, number: int, random: Random, records: list[Record], archive: Archive | None = None
    ) -> Node | Liar:
        """Return node `number`, made from the records on its disk.  If the plan says so, it is a Byzantine node."""
        signer = self._signers[number]
        admission = admit(self._authority, network_id(NETWORK), signer.agent_id) if self._cluster.seeds else None
        config = replace(node_config(self._cluster, self.agents, number, self._roster, admission), **self._settings)
        parts = Parts(config, signer, self._opener, self._verify, self._make_signer)
        if number in self._liars:  # it searches all commits of its node, so they must be in memory
            return Liar(self._audit.make_node(number, parts, random, records), signer, random=random)
        return self._audit.make_node(number, parts, random, records, archive if self._has_archives else None)

    def stranger(self, number: int) -> tuple[bytes, MakeNode]:
        """Links authenticate the sender, so members see the stranger's own id."""
        signatures = Signatures()
        signer = SimulatedSigner(blake2b(self.agents[number], digest_size=32).digest(), signatures)
        alone = replace(self._cluster, seeds=(), gate_local_writes=False)
        config = replace(node_config(alone, self.agents, number), network=FOREIGN_NETWORK)
        make = partial(Node, config, signer, opener=memoised_opener(signatures.verify), verify=signatures.verify)
        return signer.agent_id, lambda random, records, archive=None: make(random=random, records=records)

    @staticmethod
    def to_request(ask: Op) -> Command:
        """Turn a request of the harness into a request of the mesh."""
        if ask.action == "digest":
            return Digest()
        if ask.action == "members":
            return Members()
        if ask.action == "status":
            return Status()
        if ask.action == "certificate":
            return CertificateOf(bytes.fromhex(ask.value))
        if ask.action == "read":
            return Read(ask.object, ask.type, "quorum" if ask.level == "quorum" else "local")
        operations = [ClientOperation(one.object, one.type, one.action, one.value) for one in (ask, *ask.also)]
        return Write(tuple(operations), "stable" if ask.level == "stable" else "local")

    @staticmethod
    def to_answer(result: Result) -> Answer:
        """Turn a result of the mesh into an answer for the harness."""
        match result:
            case Written():
                return Answer(
                    "ok",
                    value=result.resolved,
                    commit=result.commit.hex(),
                    certificate=_certificate(result.certificate),
                )
            case Value():
                return Answer("ok", value=result.value, visible=[head.hex() for head in result.visible])
            case Digests():
                return Answer("ok", value={"root": result.root.hex(), "digest": result.digest.hex()})
            case StatusReport():
                return Answer(
                    "ok", value={"accepted": result.accepted, "pending": result.pending, "active": result.active}
                )
            case View():
                return Answer("ok", value=[agent.hex() for agent in result.members])
            case Converged():
                return Answer("ok")
            case Indefinite():
                return Answer("info", error=result.reason)
            case Refusal():
                return Answer("fail", error=result.reason)
            case Kept():
                return Answer("ok", certificate=_certificate(result.certificate))


def node_signer(seed: int, number: int, signatures: Signatures) -> Signer:
    """Return the signer of node `number`.  Its key comes from the seed, so it is only for simulated clusters."""
    key = blake2b(b"%d/%d" % (seed, number), digest_size=32, person=b"knhk.simkey").digest()
    return SimulatedSigner(key, signatures)


def make_roster(plan: Plan, agents: list[bytes]) -> Roster | None:
    """Return the signed roster of a simulated cluster; None if its campaign has none."""
    if not plan.cluster.roster:
        return None
    authority = node_signer(plan.seed, AUTHORITY, Signatures())
    faulty = plan.cluster.faulty
    return sign_roster(authority, network=network_id(NETWORK), epoch=EPOCH, faulty=faulty, members=agents)


def node_config(
    cluster: PlannedCluster,
    agents: list[bytes],
    number: int,
    roster: Roster | None = None,
    admission: Admission | None = None,
) -> NodeConfig:
    """Return the configuration of node `number` of a simulated cluster.

    With an `admission` the node discovers its peers.  It then knows only the seeds, and the ids in the roster.
    """
    nodes = [PeerConfig(agent, f"node{other}:7000", cluster.regions[other]) for other, agent in enumerate(agents)]
    peers, discovery = [*nodes[:number], *nodes[number + 1 :]], None
    if admission is not None:
        discovery = DiscoveryConfig(admission, nodes[number].addr, tuple(nodes[seed] for seed in cluster.seeds))
        peers = [PeerConfig(peer.agent_id, "") for peer in peers] if roster is not None else []
    return NodeConfig(
        network=NETWORK,
        roster=roster,
        gate_local_writes=cluster.gate_local_writes,
        probe_interval_ns=cluster.probe_interval_ns,
        probe_misses=cluster.probe_misses,
        observe=cluster.observe,
        region=cluster.regions[number],
        peers=tuple(peers),
        discovery=discovery,
        faulty=cluster.faulty,
        fanout=cluster.fanout,
        strategy=cluster.strategy,
        gossip_interval_ns=cluster.gossip_interval_ns,
        frame_bytes_max=cluster.frame_bytes_max,
        pending_commits_max=cluster.limits.pending_commits,
        pending_bytes_max=cluster.limits.pending_bytes,
        requests_waiting_max=cluster.limits.requests_waiting,
        quota_share=cluster.limits.quota_share,
    )


def memoised_opener(verify: Verify) -> Callable[[bytes, WireCommit], Commit]:
    """Return a function like `open_commit`, which checks and decodes a commit, but with a memory.

    All simulated nodes share one process, so each valid commit is opened only once.  An invalid commit is checked each
    time, because a node may refuse it once and accept it the next time.
    """
    opened: dict[tuple[bytes, bytes, bytes, bytes], Commit] = {}

    def opener(network: bytes, wire: WireCommit) -> Commit:
        key = (wire.header, wire.signature, wire.deps, wire.body)
        found = opened.get(key)
        if found is None:
            if len(opened) >= OPENED_MAX:
                opened.clear()
            found = opened[key] = open_commit(network, wire, verify)
        return found

    return opener


def _certificate(certificate: Certificate | None) -> dict[str, Any] | None:
    """Return a certificate as the node contract describes it, with everything in hex."""
    if certificate is None:
        return None
    votes = [[voter.hex(), signature.hex()] for voter, signature in certificate.votes]
    return {"statement": certificate.statement.hex(), "votes": votes}
