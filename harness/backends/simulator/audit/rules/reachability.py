"""The round trips and the partition state follow from the probes and their echoes (`partition`, `topology`)."""

from __future__ import annotations

from collections import defaultdict

from checkers.service.audit import Finding
from harness.backends.simulator.audit.broken import at_most, expect, require
from harness.backends.simulator.audit.step import Rule, Step
from knhk_mesh.formats.frames import Echo, Probe
from knhk_mesh.identity import AgentId
from knhk_mesh.node import Node
from knhk_mesh.partition import RETURNS
from knhk_mesh.topology.round_trips import WINDOW, RoundTripReport

REPORT_EVERY_ROUNDS = 8


class Reachability(Rule):
    finding = Finding.REACHABILITY
    frame_kinds = (Probe, Echo)

    def __init__(self, node: Node) -> None:
        super().__init__(node)
        config = self.config
        self._window_ns = config.probe_interval_ns * config.probe_misses
        self._always = frozenset(config.always_probed)
        self._samples = bool(config.probe_interval_ns)
        self._needs_contact = config.roster is None and self._samples  # one peer is enough for such a node
        self._required = config.roster.quorum_size if config.roster is not None else 1
        self._probes: defaultdict[AgentId, dict[bytes, int]] = defaultdict(dict)  # the time of each open nonce
        self._proven: dict[AgentId, int] = {}  # the time of the newest probe that came back
        self._round_trips: defaultdict[AgentId, list[int]] = defaultdict(list)
        self._started = self._rounds = self._returns = 0
        self._is_partitioned = False

    def forget(self, peer: AgentId) -> None:
        self._round_trips.pop(peer, None)

    def after_start(self, step: Step) -> None:
        self._started = step.now
        discovery = self.node.discovery
        if not self._needs_contact:
            self._proven = dict.fromkeys(self._always, step.now)
        elif self.node.registry.peer_count() or (discovery is not None and discovery.has_seeds):
            self._required = 2

    def after_taken(self, step: Step) -> None:
        frame, peer = step.frame, step.peer
        if isinstance(frame, Probe):
            if self._samples or peer in self._always:
                echoes = [(receiver, echo.nonce) for receiver, echo in step.frames(Echo)]
                expect(echoes, [(peer, frame.nonce)], "a probe gets one echo with its nonce")
        elif isinstance(frame, Echo) and frame.nonce in self._probes[peer]:
            step.is_fresh_echo = True
            sent_at = self._probes[peer].pop(frame.nonce)
            self._round_trips[peer].append(step.now - sent_at)
            if self._needs_contact:
                self._required = 2
            if self._needs_contact or peer in self._always:
                self._proven[peer] = max(sent_at, self._proven.get(peer, sent_at))

    def after_probe_timer(self, step: Step) -> None:
        if not self.node.member._began:  # its incarnation is not durable yet
            return
        self._note_probes(step)
        self._check_state(step.now)
        self._rounds += 1
        if self._rounds % REPORT_EVERY_ROUNDS == 0:
            expected = {peer: _report(round_trips) for peer, round_trips in self._round_trips.items()}
            expect(self.node.topology.measure_latency(), expected, "the statistics are those of the last round trips")

    def _note_probes(self, step: Step) -> None:
        for peer, nonces in list(self._probes.items()):
            if peer not in self._always:
                self._probes[peer] = {nonce: at for nonce, at in nonces.items() if step.now - at <= self._window_ns}
            elif len(nonces) > self.config.probe_misses:
                del nonces[next(iter(nonces))]
        probes = step.frames(Probe)
        for peer, probe in probes:
            self._probes[peer][probe.nonce] = step.now
        probed = {peer for peer, _ in probes}
        expect(len(probes), len(probed), "a round probes a peer once")
        require(probed >= self._always, "each round probes all peers that quorums or the strategy depend on")
        at_most(len(probed - self._always), self.config.probe_sample + 1, "a round probes only a sample of the others")
        if self._samples and not self._always:
            sample = min(self.config.probe_sample, self.node.registry.selectable_count())
            require(len(probed) >= sample, "a round probes a whole sample")

    def _check_state(self, now: int) -> None:
        status = self.node.member.detector.status(now)
        reachable = 1 + sum(sent_at >= now - self._window_ns for sent_at in self._proven.values())
        expect(status.reachable, reachable, "a peer is reachable if it has echoed a recent probe")
        expect(status.required, self._required, "a node needs a quorum, or one peer if it has no roster")
        if self._needs_contact and now - self._started <= self._window_ns:
            return
        self._returns = self._returns + 1 if reachable >= self._required else 0
        self._is_partitioned = not self._returns or (self._is_partitioned and self._returns < RETURNS)
        rule = "a node is partitioned from when it reaches too few members until it has reached enough twice"
        expect(status.state == "partitioned", self._is_partitioned, rule)


def _report(round_trips: list[int]) -> RoundTripReport:
    ordered = sorted(round_trips[-WINDOW:])
    p99 = next(value for rank, value in enumerate(ordered, 1) if 100 * rank >= 99 * len(ordered))
    mean = sum(ordered) // len(ordered)
    return RoundTripReport(round_trips[-1], ordered[0], ordered[-1], mean, p99, len(round_trips))
