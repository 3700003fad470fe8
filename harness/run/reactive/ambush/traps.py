"""Strikes a node that has just sent or received something new.  This needs no leader, and sends no request.

A message is *new* if it differs from the last one of its kind on its link.  A trap waits for a new message of one kind.
Each kind that has been seen has the same chance, so a rare step of a protocol is hit as often as a heartbeat.  A kind
that has never been seen springs any trap.  If the awaited kind does not come, any new message will do.
"""

from __future__ import annotations

from collections.abc import Sequence
from random import Random

from faults.ambush_script import Trap
from harness.backends.steps import Step
from harness.run.reactive.ambush.fault_clock import FaultClock, links_between

PATIENCE_ROUNDS = 1.0
ANY_KIND = ""


class TrapRunner:
    def __init__(self, script: Sequence[Trap], clock: FaultClock) -> None:
        self.played = 0
        self._script, self._clock = script, clock
        self._nodes = range(clock.plan.cluster.nodes)
        self._last: dict[tuple[str, int, int, str], bytes] = {}
        self._kinds: set[str] = set()
        self._trap: Trap | None = None  # while one is set
        self._awaited = ANY_KIND

    def begin(self) -> None:
        self._clock.listen(["send", "receive"], self._on_message)
        self._prepare(0)

    def _prepare(self, busy_rounds: float) -> None:
        if self.played < len(self._script):
            trap = self._script[self.played]
            self._clock.later(busy_rounds + trap.wait, self._set, trap)

    def _set(self, trap: Trap) -> None:
        self._trap = trap
        self._awaited = Random(trap.seed).choice(sorted(self._kinds) or [ANY_KIND])
        self._clock.later(PATIENCE_ROUNDS, self._lose_patience, self.played)

    def _lose_patience(self, played: int) -> None:
        if played == self.played:
            self._awaited = ANY_KIND

    def _on_message(self, message: Step) -> None:
        if not message.what or message.peer not in self._nodes or message.peer == message.node:
            return
        place = (message.action, message.node, message.peer, message.what)
        is_new = self._last.get(place) != message.payload
        is_awaited = self._awaited in (ANY_KIND, message.what) or message.what not in self._kinds
        self._last[place] = message.payload
        self._kinds.add(message.what)
        trap = self._trap
        if trap is not None and trap.action == message.action and is_new and is_awaited and self._strike(trap, message):
            self._trap = None
            self.played += 1
            self._prepare(trap.length)

    def _strike(self, trap: Trap, message: Step) -> bool:
        """A fault that the node need not tolerate becomes a partition.  Return False if that is ruled out, too."""
        clock, node = self._clock, message.node
        peers = [peer for peer in self._nodes if peer != node]
        if trap.fault == "restart-unheard" and clock.may_restart(node):
            clock.cut_for(0, [(node, peer) for peer in peers], in_flight=True)
        if trap.fault in ("restart", "restart-unheard") and clock.restart(node, after_rounds=trap.length):
            return True
        if trap.fault == "pause" and clock.pause_for(trap.length, node):
            return True
        links = links_between([[node], [message.peer] if trap.fault == "cut-link" else peers])
        return clock.cut_for(trap.length, links, in_flight=Random(trap.seed).random() < 0.5)
