"""The ambush for a subject without a leader: hits a node just when it has sent or received something new.

That is the moment at which a node may, for example, have confirmed data that it has not synced yet.  `Ambusher` starts
a `TrapRunner` with the plan's script, a list of `faults.ambush_script.Trap`.  The runner sends no requests.  For each
trap in turn, it does this:

1. It waits for the trap's `wait`, and then *arms* the trap with one of the kinds of messages seen so far.  Each kind
   has the same chance, so a rare step of the protocol is hit as often as a heartbeat.
2. It waits for a *new* message of that kind: one that differs from the last message of its kind on its link.  A kind
   that was never seen before fires the trap, too.  After KIND_TIMEOUT_ROUNDS, any new message does.
3. It starts the trap's fault on the node that has sent or received the message.

Times are in *rounds*.  One round is about the time in which the subject spreads a write.
"""

from __future__ import annotations

from collections.abc import Sequence
from random import Random

from faults.ambush_script import Trap
from harness.backends.steps import Step
from harness.run.reactive.ambush.fault_clock import FaultClock, links_between

KIND_TIMEOUT_ROUNDS = 1.0
"""How long an armed trap waits for its own kind of message."""
ANY_KIND = ""


class TrapRunner:
    """Arms the traps of a script one after the other.  `played` is the number of traps that have fired."""

    def __init__(self, script: Sequence[Trap], clock: FaultClock) -> None:
        self.played = 0
        self._script, self._clock = script, clock
        self._nodes = range(clock.plan.cluster.nodes)
        self._last_payloads: dict[tuple[str, int, int, str], bytes] = {}  # by action, node, peer and kind
        self._kinds_seen: set[str] = set()
        self._armed_trap: Trap | None = None
        self._awaited_kind = ANY_KIND

    def start(self) -> None:
        self._clock.listen(["send", "receive"], self._on_message)
        self._schedule_next_trap(previous_fault_rounds=0)

    def _schedule_next_trap(self, previous_fault_rounds: float) -> None:
        if self.played < len(self._script):
            trap = self._script[self.played]
            self._clock.call_later(previous_fault_rounds + trap.wait, self._arm, trap)

    def _arm(self, trap: Trap) -> None:
        self._armed_trap = trap
        self._awaited_kind = Random(trap.seed).choice(sorted(self._kinds_seen) or [ANY_KIND])
        self._clock.call_later(KIND_TIMEOUT_ROUNDS, self._accept_any_kind, self.played)

    def _accept_any_kind(self, trap_index: int) -> None:
        if trap_index == self.played:  # that trap has not fired yet
            self._awaited_kind = ANY_KIND

    def _on_message(self, message: Step) -> None:
        kind = message.what
        if not kind or message.peer not in self._nodes or message.peer == message.node:
            return
        key = (message.action, message.node, message.peer, kind)
        is_new = self._last_payloads.get(key) != message.payload
        is_awaited = self._awaited_kind in (ANY_KIND, kind) or kind not in self._kinds_seen
        self._last_payloads[key] = message.payload
        self._kinds_seen.add(kind)
        trap = self._armed_trap
        if trap is None or trap.action != message.action or not (is_new and is_awaited):
            return
        if self._start_fault(trap, message):
            self._armed_trap = None
            self.played += 1
            self._schedule_next_trap(trap.length)

    def _start_fault(self, trap: Trap, message: Step) -> bool:
        """Start the trap's fault on the message's node, or a partition if the node need not tolerate that fault.

        Return False if a partition is ruled out, too.
        """
        clock, node = self._clock, message.node
        peers = [peer for peer in self._nodes if peer != node]
        if trap.fault == "restart-unheard" and clock.may_restart(node):  # no peer gets what the node has just sent
            clock.partition_for(0, [(node, peer) for peer in peers], in_flight=True)
        if trap.fault in ("restart", "restart-unheard") and clock.restart(node, after_rounds=trap.length):
            return True
        if trap.fault == "pause" and clock.pause_for(trap.length, node):
            return True
        lost_peers = [message.peer] if trap.fault == "cut-link" else peers
        drops_in_flight = Random(trap.seed).random() < 0.5
        return clock.partition_for(trap.length, links_between([[node], lost_peers]), in_flight=drops_in_flight)
