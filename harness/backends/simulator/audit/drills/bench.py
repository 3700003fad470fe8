"""A node on a test bench: the drill moves its clock, confirms its writes, and plays its peers."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from itertools import count
from random import Random

from msgspec.structs import replace

from harness.backends.simulator.audit.followed import FollowedNode, Parts
from knhk_mesh.config import MILLISECOND, STRATEGIES, NodeConfig
from knhk_mesh.effects import Effect, Instant, Persist, Reply, Send, SetTimer
from knhk_mesh.formats.commits import NO_COMMIT, Commit, make_commit
from knhk_mesh.formats.frames import FREE_FRAMES, Ask, Echo, Frame, Frontier, Probe, Standing, encode_frame
from knhk_mesh.identity import AgentId, Signer
from knhk_mesh.node import Node
from knhk_mesh.quorum.roster_history import roster_tag
from knhk_mesh.requests import ClientOperation, Command, Result, Write

REQUESTS_WAITING_MAX = 24
PENDING_COMMITS_MAX = 6


def with_tiny_limits(config: NodeConfig, random: Random) -> NodeConfig:
    """Return a configuration whose limits a few inputs reach, with a drawn strategy."""
    return replace(
        config,
        quota_share=0.025,
        pending_commits_max=PENDING_COMMITS_MAX,
        pending_bytes_max=random.choice((1500, 1 << 20)),
        requests_waiting_max=REQUESTS_WAITING_MAX,
        gate_local_writes=False,
        strategy=random.choice(STRATEGIES),
        fanout=random.randint(2, 3),
        gossip_interval_ns=100 * MILLISECOND,
        probe_interval_ns=100 * MILLISECOND,
        rebalance_interval_ns=300 * MILLISECOND,
        stable_timeout_ns=800 * MILLISECOND,
        observe=(),
    )


class Bench:
    """Starts `node`.  `sent` has its frames and `results` its answers, by the number of the request.

    While `has_slow_disk` is set, no write becomes durable.
    """

    def __init__(
        self, node: FollowedNode, parts: Parts, signers: Sequence[Signer], now: Instant, random: Random
    ) -> None:
        self.node, self.parts, self.now, self.random = node, parts, now, random
        self.signers = {signer.agent_id: signer for signer in signers}
        self.sent: list[Send] = []
        self.results: dict[int, Result] = {}
        self.has_slow_disk = False
        self._written = self._durable = 0
        self._timers: dict[str, int] = {}
        self._requests = count()
        self._numbers: Counter[tuple[AgentId, bool]] = Counter()
        self._carry_out(node.start(now))

    def new_node(self, signer: Signer, nodes: dict[AgentId, Node], **changes: object) -> Bench:
        """Start a node with an empty disk, without voters and discovery, and add it to `nodes`.

        `changes` are to the configuration, and include the `peers` and `faulty`.
        """
        config = replace(self.parts.config, roster=None, discovery=None, quota_share=1.0, **changes)
        parts = self.parts._replace(config=config, signer=signer)
        node = FollowedNode(parts, self.random, [], reporter=self.node.follower.reporter, peers=nodes)
        nodes[signer.agent_id] = node
        return Bench(node, parts, [], self.now, self.random)

    def peers(self) -> list[AgentId]:
        """The peers whose frames the node takes, in a drawn order."""
        registry = self.node.registry
        peers = [peer.agent_id for peer in registry.get_all_peers()]
        peers = [peer for peer in peers if peer in self.signers and registry.admits(peer)]
        return self.random.sample(peers, len(peers))

    def submit(self, command: Command) -> int:
        """Returns the number of the request."""
        request = next(self._requests)
        self._carry_out(self.node.submit(self.now, request, command))
        return request

    def ask(self, command: Command) -> Result | None:
        """Returns the answer, if it comes at once."""
        return self.results.get(self.submit(command))

    def write(self, *operations: ClientOperation) -> Result | None:
        return self.ask(Write(operations))

    def leave(self) -> None:
        self._carry_out(self.node.leave(self.now))

    def deliver(self, peer: AgentId, data: bytes) -> None:
        self._carry_out(self.node.receive(self.now, peer, data))

    def send(self, peer: AgentId, kind: Callable[..., Frame], *fields: object) -> None:
        """Let `peer` send a frame with its next number.  `fields` are those after the session and the number."""
        stream = peer, kind in FREE_FRAMES
        self._numbers[stream] += 1
        self.deliver(peer, encode_frame(kind(0, self._numbers[stream], *fields)))

    def skip(self, span_ns: int) -> None:
        """Let time pass as in a pause: afterwards each timer that is due fires once."""
        self.now = Instant(self.now.monotonic + span_ns, self.now.wall + span_ns)
        self._carry_out([])
        for timer, at in list(self._timers.items()):
            if at <= self.now.monotonic:
                self._carry_out(self.node.timer(self.now, timer))

    def answer(
        self,
        peers: Sequence[AgentId],
        sent: Sequence[Send],
        *,
        enrolled: bytes | None = None,
        frontier: Sequence[bytes] = (),
    ) -> None:
        """Let `peers` answer the probes and the requests for their frontiers in `sent`.

        Without `enrolled`, they have enrolled the node's present incarnation.
        """
        roster = self.node.config.roster
        standing = None if roster is None else Standing(roster_tag(roster), "votes", True)
        for effect in sent:
            frame = self.node.follower.decoded(effect.frame) if effect.peer in peers else None
            if isinstance(frame, Probe):
                self.send(effect.peer, Echo, frame.nonce, frame.incarnation if enrolled is None else enrolled, standing)
            elif isinstance(frame, Ask):
                self.send(effect.peer, Frontier, frame.nonce, list(frontier), standing)

    def take_sent(self) -> list[Send]:
        sent, self.sent = self.sent, []
        return sent

    def become_healthy(self) -> None:
        """Let all peers answer until the node could be healthy and enrolled."""
        peers = self.peers()
        for _ in range(4):
            self.take_sent()
            self.skip(self.node.config.probe_interval_ns)
            self.answer(peers, self.take_sent())
            if self.node.member.detector.may_write(self.now.monotonic):
                return

    def chain(self, author: AgentId, length: int, *, disk: bytes = b"", deps: Sequence[Commit] = ()) -> list[Commit]:
        """A new chain of valid commits without operations.  Its incarnation ends with `disk`."""
        incarnation = self.random.randbytes(16 - len(disk)) + disk
        clock = max([self.node.config.network_start_ms << 16, *(dep.clock for dep in deps)])
        first = self._commit(author, incarnation, 0, NO_COMMIT, [dep.id for dep in deps], clock + 1)
        return [first, *self.branch(first, length - 1)]

    def branch(self, after: Commit, length: int) -> list[Commit]:
        """Commits that continue the chain of `after`.  Their clocks are drawn, so each call gives another branch."""
        commits = []
        for _ in range(length):
            clock = after.clock + self.random.randint(1, 1 << 32)
            after = self._commit(after.author, after.incarnation, after.seq + 1, after.id, [], clock)
            commits.append(after)
        return commits

    def _commit(
        self, author: AgentId, incarnation: bytes, seq: int, prev: bytes, deps: list[bytes], clock: int
    ) -> Commit:
        signer, network = self.signers[author], self.node.replica.network
        return make_commit(signer, network=network, incarnation=incarnation, seq=seq, prev=prev, deps=deps, clock=clock)

    def _carry_out(self, effects: Sequence[Effect]) -> None:
        for effect in effects:
            if isinstance(effect, Send):
                self.sent.append(effect)
            elif isinstance(effect, SetTimer):
                self._timers[effect.timer] = effect.at
            elif isinstance(effect, Reply):
                self.results[effect.request] = effect.result
            elif isinstance(effect, Persist):
                self._written = effect.token
        if self._durable < self._written and not self.has_slow_disk:
            self._durable = self._written
            self._carry_out(self.node.persisted(self.now, self._durable))
