"""Times the faults of an ambush, and starts them.  It leaves out those that the subject or a role need not tolerate."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from itertools import permutations
from typing import Any

from faults.kinds.ambush import Ambush
from faults.kinds.cut import partition
from faults.kinds.kill import Kill
from faults.kinds.kind import BaseFault
from faults.kinds.liar import Liar
from faults.kinds.old_messages import Sent, old_messages
from faults.kinds.pause import Pause
from faults.roles import POWER_LOSS, exposed
from faults.words import node_words
from harness.backends.steps import Step
from harness.plan.limits import MILLISECOND
from harness.run.reactive.actor import ReactiveNemesis, RunParts, Strike

Link = tuple[int, int]
MOMENT_NS = 1
"""The length of a fault that ends at once."""
GAP_NS_MAX = 300


def links_between(groups: Sequence[Sequence[int]]) -> list[Link]:
    return [(source, target) for one, other in permutations(groups, 2) for source in one for target in other]


class FaultClock:
    """`cut` has the links of the present partition, and `paused` the node that is paused with it."""

    def __init__(self, ambush: Ambush, nemesis: ReactiveNemesis, run: RunParts) -> None:
        self.plan, self.clients, self.listen = run.plan, run.clients, nemesis.listen
        self.round_ns = ambush.round_ns
        self.now = run.backend.now
        self.is_over = False
        self.cut: set[Link] = set()
        self.paused: int | None = None
        self._means = ambush.means
        self._nemesis, self._backend = nemesis, run.backend
        self._in_force: list[Strike] = []
        self._acted_at = 0

    def soon(self, act: Callable[..., object], *arguments: Any) -> None:
        """Acts keep their order, and are so far apart that a fault of MOMENT_NS ends between two of them.

        With equal gaps, an act would often fall on the nanosecond in which an earlier request arrives.  These two
        might then change places in a frozen plan.
        """
        gap_ns = self._nemesis.random.randint(2 * MOMENT_NS, GAP_NS_MAX)
        self._acted_at = max(self._acted_at, self.now()) + gap_ns
        self._at(self._acted_at, act, arguments)

    def later(self, rounds: float, act: Callable[..., object], *arguments: Any) -> None:
        self._at(self.now() + int(rounds * self.round_ns), act, arguments)

    def _at(self, at_ns: int, act: Callable[..., object], arguments: tuple[Any, ...]) -> None:
        def unless_over() -> None:
            if not self.is_over and at_ns < self.plan.load_ns:
                act(*arguments)

        self._backend.call_at(at_ns, unless_over)

    def repartition(self, links: Iterable[Link], *, pause: int | None = None) -> None:
        """Replace the partition and the pause.  The new ones begin first, so that no message slips through."""
        ending, self._in_force = self._in_force, []
        self.cut = self._may_cut(links)
        self.paused = pause if pause is not None and self._may("pause", "pause", pause) else None
        if self.cut:
            self.soon(self._hold, *partition(self.cut, in_flight=True), self._in_force)
        if self.paused is not None:
            self.soon(self._hold, Pause(nodes=(self.paused,)), f"pause node {self.paused}", self._in_force)
        self.soon(self._end, ending)

    def _hold(self, fault: BaseFault, what: str, in_force: list[Strike]) -> None:
        in_force.append(self._nemesis.strike(fault, what))

    def _end(self, ending: list[Strike]) -> None:
        for strike in ending:
            if isinstance(strike.planned.fault, Pause):  # a read that was just sent shall wait at the node
                self._at(self.now() + MILLISECOND, strike.end, ())
            else:
                self.soon(strike.end)

    def cut_for(self, rounds: float, links: Iterable[Link], *, in_flight: bool) -> bool:
        """Return whether that is allowed, as the next two methods do."""
        if allowed := self._may_cut(links):
            self._strike_for(rounds, *partition(allowed, in_flight=in_flight))
        return bool(allowed)

    def pause_for(self, rounds: float, node: int) -> bool:
        if may_pause := self._may("pause", "pause", node):
            self._strike_for(rounds, Pause(nodes=(node,)), f"pause node {node}")
        return may_pause

    def restart(self, node: int, *, after_rounds: float = 0.0) -> bool:
        """A power loss takes all that a kill takes, so it comes first."""
        if node == self.paused:
            return False
        if self._may("kill-lose-unsynced", POWER_LOSS, node):
            kill = Kill(nodes=(node,), disk="lose-unsynced")
        elif self._may("kill-keep", "kill", node):
            kill = Kill(nodes=(node,))
        else:
            return False
        self._strike_for(after_rounds, kill, kill.describe(node_words(kill.nodes)))
        return True

    def may_restart(self, node: int) -> bool:
        return self._may("kill-keep", "kill", node) or self._may("kill-lose-unsynced", POWER_LOSS, node)

    def deliver(self, messages: Sequence[Step]) -> None:
        """Let messages arrive that were sent earlier."""
        if messages and "late" in self._means:
            sent = [Sent(step.node, step.peer, step.what, step.number) for step in messages]
            self._strike_for(0, *old_messages(sent, copies="duplicate" in self._means))

    def let_lie(self, liar: Liar) -> list[Strike]:
        """Return what `lift` needs."""
        in_force: list[Strike] = []
        self.soon(self._hold, liar, liar.describe(node_words(liar.nodes)), in_force)
        return in_force

    def lift(self, in_force: list[Strike]) -> None:
        self.soon(self._end, in_force)

    def _strike_for(self, rounds: float, fault: BaseFault, what: str) -> None:
        duration_ns = max(MOMENT_NS, int(rounds * self.round_ns))
        self.soon(lambda: self._nemesis.strike(fault, what, duration_ns=duration_ns))

    def _may(self, capability: str, word_of_roles: str, node: int) -> bool:
        roles = self.plan.roles
        return capability in self._means and (not roles or node in exposed(roles, word_of_roles))

    def _may_cut(self, links: Iterable[Link]) -> set[Link]:
        if not self.plan.roles:
            return set(links)
        ends = set(exposed(self.plan.roles, "partition"))
        return {link for link in links if ends.intersection(link)}
