"""Waits in virtual time to see whether the nodes that a restart policy has started again stay down."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from checkers.service.restarts import STAYS_DOWN
from harness.backends.adapter_calls import ATTEMPT_EVERY_S
from harness.backends.simulator.host import Host
from harness.backends.simulator.loop import Loop
from harness.backends.supervision.exits import Exits, LastLook, Restarted
from harness.plan.limits import SECOND


def take_last_look(
    loop: Loop, hosts: Sequence[Host], exits: Exits, life_of: Callable[[int], Restarted], done: Callable[[], None]
) -> None:
    """Call `done` at once if there is nothing to wait for."""
    is_undisturbed = all(host.is_alive and not host.paused for host in hosts)
    lives = {node: life_of(node) for node in exits.last_exits} if is_undisturbed else {}
    last_look = LastLook(exits, lives, loop.now / SECOND)

    def look() -> None:
        for node, data in last_look.look(loop.now / SECOND):
            hosts[node].tell(STAYS_DOWN, data)
        if last_look.is_over:
            done()
        else:
            loop.at(loop.now + int(ATTEMPT_EVERY_S * SECOND), look)

    look()
