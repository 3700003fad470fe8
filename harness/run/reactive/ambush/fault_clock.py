"""Schedules the actions of an ambush, and starts its faults.

An ambush is a fault that reacts to the nodes' messages with partitions, pauses, restarts and old messages.  Its runners
decide what to do, and do it through one shared `FaultClock`.  The clock keeps three rules for them:

- Each fault starts at a nanosecond of its own.  So the order stays the same when the shrinker replaces the ambush by
  faults at fixed times.
- A fault is left out if the subject, or the role of its node, need not tolerate it.
- No action runs after the ambush has stopped or the load has ended.

Durations are in *rounds*.  One round is about the subject's election timeout.
"""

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
from harness.run.reactive.actor import ChildFault, ReactiveNemesis, RunParts
from harness.run.tasks import Future

Link = tuple[int, int]
"""A directed link: the sender and the receiver."""
DURATION_NS_MIN = 1
"""The duration of a fault that ends at once."""
GAP_NS_MIN, GAP_NS_MAX = 2 * DURATION_NS_MIN, 300
"""The gap between two actions.  A fault of the minimum duration ends within it."""


def links_between(groups: Sequence[Sequence[int]]) -> list[Link]:
    """Return all links, in both directions, whose ends are in different groups."""
    return [
        (source, target) for sources, targets in permutations(groups, 2) for source in sources for target in targets
    ]


class FaultClock:
    """The timers and the faults of one ambush."""

    def __init__(self, ambush: Ambush, nemesis: ReactiveNemesis, run: RunParts) -> None:
        self.plan, self.clients, self.listen = run.plan, run.clients, nemesis.listen
        self.round_ns = ambush.round_ns
        self.now = run.backend.now
        self.is_stopped = False
        self.blocked_links: set[Link] = set()
        """The links that the latest `repartition` blocks."""
        self.paused_node: int | None = None
        """The node that the latest `repartition` pauses."""
        self._capabilities = ambush.means
        self._nemesis, self._backend = nemesis, run.backend
        self._partition_faults: list[ChildFault] = []  # the faults of the latest `repartition`
        self._last_action_at = 0

    # Timers

    def call_soon(self, action: Callable[..., object], *arguments: Any) -> None:
        """Call `action` a few nanoseconds after the last action that was scheduled in this way.

        The gaps are random.  With equal gaps, an action would often fall on the nanosecond in which an earlier request
        arrives, and the two might change places in a plan with fixed times.
        """
        gap_ns = self._nemesis.random.randint(GAP_NS_MIN, GAP_NS_MAX)
        self._last_action_at = max(self._last_action_at, self.now()) + gap_ns
        self._call_at(self._last_action_at, action, arguments)

    def call_later(self, rounds: float, action: Callable[..., object], *arguments: Any) -> None:
        self._call_at(self.now() + int(rounds * self.round_ns), action, arguments)

    def sleep(self, rounds: float) -> Future[None]:
        """Wait for this time.  The wait never ends if the ambush stops first."""
        done: Future[None] = Future()
        self.call_later(rounds, done.set)
        return done

    def _call_at(self, at_ns: int, action: Callable[..., object], arguments: tuple[Any, ...]) -> None:
        def call_unless_stopped() -> None:
            if not self.is_stopped and at_ns < self.plan.load_ns:
                action(*arguments)

        self._backend.call_at(at_ns, call_unless_stopped)

    # Faults that last until they are replaced or lifted

    def repartition(self, links: Iterable[Link], *, pause: int | None = None) -> None:
        """Block these links and pause this node, in place of what the previous call has blocked and paused.

        The new faults start before the old ones end, so that no message slips through in between.
        """
        old_faults, self._partition_faults = self._partition_faults, []
        self.blocked_links = self._blockable(links)
        self.paused_node = pause if pause is not None and self._is_allowed("pause", "pause", pause) else None
        if self.blocked_links:
            self.call_soon(self._start, *partition(self.blocked_links, in_flight=True), self._partition_faults)
        if (node := self.paused_node) is not None:
            self.call_soon(self._start, Pause(nodes=(node,)), f"pause node {node}", self._partition_faults)
        self.lift(old_faults)

    def start_lying(self, fault: Liar) -> list[ChildFault]:
        """Have the Byzantine nodes send forged messages.

        Return a list to pass to `lift` later.  It is empty at first, and the fault is appended when it starts.
        """
        started: list[ChildFault] = []
        self.call_soon(self._start, fault, fault.describe(node_words(fault.nodes)), started)
        return started

    def lift(self, faults: list[ChildFault]) -> None:
        """End these faults, after all actions that are already scheduled by `call_soon`."""
        self.call_soon(self._end, faults)

    def _start(self, fault: BaseFault, description: str, started: list[ChildFault]) -> None:
        started.append(self._nemesis.start_child(fault, description))

    def _end(self, faults: list[ChildFault]) -> None:
        for child in faults:
            if isinstance(child.planned.fault, Pause):  # later, so that a read that was just sent waits at the node
                self._call_at(self.now() + MILLISECOND, child.end, ())
            else:
                self.call_soon(child.end)

    # Faults with a duration

    def partition_for(self, rounds: float, links: Iterable[Link], *, in_flight: bool) -> bool:
        """Block these links, and with `in_flight` drop the messages on them.  Return whether any may be blocked."""
        if allowed_links := self._blockable(links):
            self._start_for(rounds, *partition(allowed_links, in_flight=in_flight))
        return bool(allowed_links)

    def pause_for(self, rounds: float, node: int) -> bool:
        """Pause a node.  Return whether that is allowed."""
        if may_pause := self._is_allowed("pause", "pause", node):
            self._start_for(rounds, Pause(nodes=(node,)), f"pause node {node}")
        return may_pause

    def restart(self, node: int, *, after_rounds: float = 0.0) -> bool:
        """Kill a node, and start it again.  Return whether that is allowed.

        A power loss is preferred, because it loses all that a kill loses, and the unsynced data too.
        """
        if node == self.paused_node:
            return False
        if self._is_allowed("kill-lose-unsynced", POWER_LOSS, node):
            kill = Kill(nodes=(node,), disk="lose-unsynced")
        elif self._is_allowed("kill-keep", "kill", node):
            kill = Kill(nodes=(node,))
        else:
            return False
        self._start_for(after_rounds, kill, kill.describe(node_words(kill.nodes)))
        return True

    def may_restart(self, node: int) -> bool:
        return self._is_allowed("kill-keep", "kill", node) or self._is_allowed("kill-lose-unsynced", POWER_LOSS, node)

    def deliver(self, messages: Sequence[Step]) -> None:
        """Deliver messages that were sent earlier, if the subject must tolerate late messages."""
        if messages and "late" in self._capabilities:
            sent = [Sent(message.node, message.peer, message.what, message.number) for message in messages]
            self._start_for(0, *old_messages(sent, copies="duplicate" in self._capabilities))

    def _start_for(self, rounds: float, fault: BaseFault, description: str) -> None:
        duration_ns = max(DURATION_NS_MIN, int(rounds * self.round_ns))
        self.call_soon(lambda: self._nemesis.start_child(fault, description, duration_ns=duration_ns))

    # What is allowed

    def _is_allowed(self, capability: str, name_in_roles: str, node: int) -> bool:
        """Return whether the ambush may use a fault on `node`.

        A fault has two names.  `capability`, such as "kill-keep", must be among those that the subject tolerates.
        `name_in_roles`, such as "kill", must be in the `faults` of the node's role.
        """
        roles = self.plan.roles
        return capability in self._capabilities and (not roles or node in exposed(roles, name_in_roles))

    def _blockable(self, links: Iterable[Link]) -> set[Link]:
        """Return the links that have at least one end whose role allows partitions."""
        if not self.plan.roles:
            return set(links)
        allowed_nodes = set(exposed(self.plan.roles, "partition"))
        return {link for link in links if allowed_nodes.intersection(link)}
