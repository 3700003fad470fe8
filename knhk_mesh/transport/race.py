"""Dials each address of a name, and keeps the first connection on which the peer proves its key.

The addresses are dialled in turn, as in Happy Eyeballs (RFC 8305).  The next one starts when one fails, or after a
short delay.  So a dead address costs only that delay, and another program at the first address does not hide the peer.

If sockets are scarce, only some addresses are dialled at once.  Each race then begins at a random one, so that dead
addresses cannot keep the others from their turn.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable

from knhk_mesh.effects import RandomSource
from knhk_mesh.identity import AgentId
from knhk_mesh.transport.carrier import DialledConnection, Handler

Connect = Callable[[AgentId, str, Handler], DialledConnection]
"""Start a connection to one "ip:port", without waiting.  The handler is never called during this call."""

DELAY_S = 0.25
ALL_STARTED_S = 1.5
"""With many addresses the delay is shorter, so that the last one starts well within the life of an attempt."""
OPENED = "opened"
NOBODY_THERE = ("unreachable", "no-route")


class Race:
    """A connection to `peer` at `address`.  `lookup` gives the IP addresses of that.

    `tried` has what has happened at each of them so far: OPENED, or the reason of the failure.  Until the name is
    found, it has one entry for `address` itself.  `sockets` is the most that are open at once.
    """

    def __init__(
        self,
        peer: AgentId,
        address: str,
        handler: Handler,
        *,
        lookup: asyncio.Future[list[str]],
        connect: Connect,
        sockets_max: int,
        random: RandomSource,
    ) -> None:
        self.agent = peer
        self.remote_host = ""
        self.tried = {address: "slow-lookup"}
        self.sockets = 1
        self.handler = handler
        self._sockets_max = sockets_max
        self._random = random
        self._address = address
        self._connect = connect
        self._lookup = lookup
        self._waiting: deque[str] = deque()
        self._running: dict[str, DialledConnection] = {}
        self._winner: DialledConnection | None = None
        self._delay_s = DELAY_S
        self._timer: asyncio.TimerHandle | None = None
        self._is_closed = False
        lookup.add_done_callback(self._looked_up)

    def _looked_up(self, lookup: asyncio.Future[list[str]]) -> None:
        if self._is_closed:
            return
        targets = lookup.result()
        if not targets:
            self.tried = {self._address: "unknown-name"}
            self._fail("unknown-name")
            return
        self.tried = {}
        self._waiting.extend(targets)
        self.sockets = min(len(targets), self._sockets_max)
        if self.sockets < len(targets):
            self._waiting.rotate(int(self._random.random() * len(targets)))
        self._delay_s = min(DELAY_S, ALL_STARTED_S / len(targets))
        self._start_next()

    def _start_next(self) -> None:
        self._cancel_timer()
        target = self._waiting.popleft()
        self.tried[target] = "attempt-timeout"  # unless anything else happens
        self._running[target] = self._connect(self.agent, target, _Leg(self, target))
        if self._waiting and len(self._running) < self.sockets:
            self._timer = asyncio.get_running_loop().call_later(self._delay_s, self._start_next)

    def won(self, target: str) -> None:
        """The peer has proven its key at `target`.  The other connections are closed."""
        winner = self._winner = self._running.pop(target)
        self._close_others()
        self.tried[target] = OPENED
        self.agent, self.remote_host = winner.agent, winner.remote_host
        self.handler.opened()

    def lost(self, target: str, reason: str) -> None:
        """The connection to `target` has ended, or was never established."""
        if self._winner is not None:
            self._fail(reason)
            return
        del self._running[target]
        self.tried[target] = reason
        if self._waiting:
            self._start_next()
        elif not self._running:
            answers = [outcome for outcome in self.tried.values() if outcome not in NOBODY_THERE]
            self._fail(answers[0] if answers else reason)

    def _fail(self, reason: str) -> None:
        self.close()
        self.handler.closed(reason)

    def write(self, data: bytes) -> None:
        if self._winner is not None:
            self._winner.write(data)

    def close(self) -> None:
        """Close the connection, or end the race."""
        self._is_closed = True
        self._lookup.remove_done_callback(self._looked_up)
        self._close_others()
        if self._winner is not None:
            self._winner.close()

    def _close_others(self) -> None:
        self._cancel_timer()
        while self._running:
            self._running.popitem()[1].close()

    def _cancel_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None


class _Leg:
    """The `Handler` of the connection to one address.  Only the winner receives data: the others are closed by then."""

    def __init__(self, race: Race, target: str) -> None:
        self._race = race
        self._target = target

    def opened(self) -> None:
        self._race.won(self._target)

    def received(self, data: bytes) -> None:
        if self._race.tried[self._target] == OPENED:
            self._race.handler.received(data)

    def closed(self, reason: str) -> None:
        self._race.lost(self._target, reason)
