"""A node that becomes Byzantine on request: strategies change what the wrapped node receives and sends."""

from __future__ import annotations

from collections.abc import Sequence

from faults.byzantine.attacker import LIARS, Attacker, Strategy
from faults.byzantine.strategies import STRATEGIES
from knhk_mesh.effects import Effect, Instant, RandomSource, Send
from knhk_mesh.identity import AgentId, Signer
from knhk_mesh.node import GOSSIP_TIMER, Node
from knhk_mesh.requests import Command

__all__ = ["LIARS", "Liar"]


class Liar:
    """A node that is Byzantine while a strategy is in force.  Otherwise it behaves as `node`, which it wraps.

    `signer` is the key of `node`.
    """

    def __init__(self, node: Node, signer: Signer, *, random: RandomSource) -> None:
        self.node = node
        self._signer = signer
        self._random = random
        self._strategies: dict[str, Strategy] = {}  # by the fault's id; each fault has its own object
        self._former: dict[type[Strategy], Strategy] = {}  # those that are not in force

    def lie(self, fault: str, strategy: str) -> None:
        """Follow `strategy`, a key of STRATEGIES, until `stop` is called for `fault`.

        A strategy that is used again keeps its state, for example the slots that it has already used.
        """
        kind = STRATEGIES[strategy]
        used = self._former.pop(kind, None) or kind(Attacker(self.node, self._signer, random=self._random))
        used.attacker.lies = 0
        self._strategies[fault] = used
        used.begins()

    def stop(self, fault: str) -> int:
        """Stop the strategy of `fault`.  Returns how often the strategy acted for this fault."""
        used = self._strategies.pop(fault)
        self._former[type(used)] = used
        return used.attacker.lies

    def lies(self, fault: str) -> int:
        """How often the strategy of `fault` has acted for this fault so far."""
        return self._strategies[fault].attacker.lies

    def start(self, now: Instant) -> list[Effect]:
        """Start the wrapped node.  The strategies may change, drop or add frames that it sends."""
        return self._rewritten(now, self.node.start(now))

    def leave(self, now: Instant) -> list[Effect]:
        """Let the wrapped node leave.  The strategies may change its notice."""
        return self._rewritten(now, self.node.leave(now))

    def receive(self, now: Instant, peer: AgentId, frame: bytes) -> list[Effect]:
        """Show a peer's frame to the strategies, then pass it to the wrapped node unless a strategy drops it."""
        effects: list[Effect] = []
        for strategy in self._strategies.values():
            goes_on, beside = strategy.hears(now, peer, frame)
            effects += beside
            if not goes_on:
                return self._with_told(effects)
        return self._with_told([*effects, *self._rewritten(now, self.node.receive(now, peer, frame))])

    def timer(self, now: Instant, timer: str) -> list[Effect]:
        """Pass the timer to the wrapped node.  At the gossip timer, each strategy in force also does its own round."""
        effects = self._rewritten(now, self.node.timer(now, timer))
        if timer == GOSSIP_TIMER and self.node.registry.peer_count():
            for strategy in self._strategies.values():
                effects += strategy.round(now)
        return self._with_told(effects)

    def persisted(self, now: Instant, token: int) -> list[Effect]:
        """Tell the wrapped node that its journal is durable up to `token`.

        The strategies may change the frames that waited.
        """
        return self._rewritten(now, self.node.persisted(now, token))

    def submit(self, now: Instant, request: int, what: Command) -> list[Effect]:
        """Pass a client's request to the wrapped node.

        The strategies change only frames, not the answer to the client.
        """
        return self._rewritten(now, self.node.submit(now, request, what))

    def _rewritten(self, now: Instant, effects: Sequence[Effect]) -> list[Effect]:
        out = list(effects)
        for strategy in self._strategies.values():
            rewritten: list[Effect] = []
            for effect in out:
                rewritten += strategy.sends(now, effect) if isinstance(effect, Send) else [effect]
            out = rewritten
        return self._with_told(out)

    def _with_told(self, effects: list[Effect]) -> list[Effect]:
        """Put the reports to the harness before the effects, so that the harness knows a commit before it is sent."""
        told: list[Effect] = []
        for strategy in self._strategies.values():
            told += strategy.attacker.told
            strategy.attacker.told.clear()
        return [*told, *effects]
