"""Keeps one connection to one peer: dials it without end, and notices when it has failed.

Attempts start at most `backoff_max_ns` apart, even while earlier ones are running.  So a repaired link is found soon.
An attempt lasts longer than that, so that a slow link can be connected, too.  The first attempt that connects is used.
While many peers are dead, each has fewer attempts at once, because a process may have as few as 256 file descriptors.

A connection on which nothing is received is closed, because QUIC and TCP need seconds to recover after a long
interruption.
"""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable

from knhk_mesh.admission import Admission
from knhk_mesh.effects import RandomSource
from knhk_mesh.identity import AgentId, Signer
from knhk_mesh.transport import LinkReport, Observer, TransportConfig
from knhk_mesh.transport.carrier import Handler, NamedConnection
from knhk_mesh.transport.channel import DiallerChannel
from knhk_mesh.transport.handshake import ANONYMOUS, Introduction
from knhk_mesh.transport.race import OPENED

Dial = Callable[[AgentId, str, Handler], NamedConnection]
"""Start a connection to the peer at "host:port", without waiting.  The handler is never called during this call."""
REFUSALS_MIN = 3
"""An acceptor refuses a proof by closing the connection.  A peer that stops at that moment looks the same, but once."""


class Attempt:
    """One attempt to connect to the peer, and the `Handler` of its connection."""

    def __init__(self, dialler: Dialler, channel: DiallerChannel, now: int) -> None:
        self.channel = channel
        self.begun = now
        self.connection: NamedConnection | None = None
        self._dialler = dialler

    def opened(self) -> None:
        """Nothing to do: the acceptor sends first."""

    def received(self, data: bytes) -> None:
        """Process bytes from the other end, whose key is verified."""
        now = time.monotonic_ns()
        out = self.channel.receive(now, data)
        assert self.connection is not None
        if self.channel.has_other_version:
            assert self.channel.other is not None
            dialler = self._dialler
            dialler.observer.other_version(dialler.peer, dialler.address, self.channel.other.version)
        if self.channel.failed is not None:
            self.connection.close()
            self.closed(self.channel.failed)
            return
        if out:
            self.connection.write(out)
        self._dialler.progressed(self, now)

    def closed(self, reason: str) -> None:
        """The attempt or its connection has ended."""
        self._dialler.lost(self, reason)


class Dialler:
    """Keeps a connection to one peer, and sends frames on it.

    Call `tick` many times a second.  It dials again and closes dead connections.  `counters` counts such events.
    `observer` learns if the peer keeps refusing this node's proof, or has another protocol version.  `tried` has
    the outcome at each IP address in the last attempt that failed.
    """

    def __init__(
        self,
        peer: AgentId,
        address: str,
        *,
        signer: Signer,
        network: str,
        config: TransportConfig,
        random: RandomSource,
        dial: Dial,
        counters: Counter[str],
        admission: Admission | None = None,
        own: Introduction = ANONYMOUS,
        observer: Observer | None = None,
    ) -> None:
        self.peer = peer
        self.address = address
        self.tried: dict[str, str] = {}
        self.was_connected = False
        self._signer = signer
        self._network = network
        self._admission = admission
        self._config = config
        self._random = random
        self._dial = dial
        self._counters = counters
        self._own = own
        self.observer = observer or Observer()
        self._refusals = 0
        self._current: Attempt | None = None
        self._connected_at = 0
        self._attempts: list[Attempt] = []
        self._backoff = config.backoff_min_ns
        self._next_attempt: int | None = None
        self._pinged_at = 0
        self._sent = 0
        self._dropped = 0

    def tick(self, now: int, *, starved: bool = False, sockets_max: int | None = None) -> None:
        """Send pings, close silent connections and late attempts, and start new attempts.

        While the process is `starved` of processor time, no attempt is added to running ones.  More handshakes would
        only slow down all of them.  Nor is one added if all would then have more than `sockets_max` sockets.
        """
        current = self._current
        if current is not None:
            heard_at = current.channel.heard_at
            assert heard_at is not None
            if now - heard_at >= self._config.silence_timeout_ns:
                self._give_up(current, "silent")
            elif now - self._pinged_at >= self._config.ping_interval_ns:
                self._ping(current, now)
            return
        for attempt in [one for one in self._attempts if now - one.begun >= self._config.attempt_life_ns]:
            self._give_up(attempt, "attempt-timeout")
        if self._attempts and (starved or not self._has_room(sockets_max)):
            return
        if self._next_attempt is None or now >= self._next_attempt:
            self._begin(now)

    def _has_room(self, sockets_max: int | None) -> bool:
        """Whether one more attempt fits, if it is as wide as the widest one that runs."""
        widths = [attempt.connection.sockets for attempt in self._attempts if attempt.connection is not None]
        return sockets_max is None or sum(widths) + max(widths) <= sockets_max

    def _begin(self, now: int) -> None:
        if len(self._attempts) >= self._config.attempts_max:
            # Keep the newest attempts: they find a repaired link first.  The oldest had the most time and failed.
            self._give_up(self._attempts[0], "attempt-timeout")
        channel = DiallerChannel(
            self._signer,
            network=self._network,
            peer=self.peer,
            config=self._config,
            admission=self._admission,
            own=self._own,
        )
        attempt = Attempt(self, channel, now)
        self._attempts.append(attempt)
        self._next_attempt = now + int(self._backoff * (0.8 + 0.2 * self._random.random()))
        self._backoff = min(2 * self._backoff, self._config.backoff_max_ns)
        self._counters["dialled"] += 1
        attempt.connection = self._dial(self.peer, self.address, attempt)

    def _give_up(self, attempt: Attempt, reason: str) -> None:
        assert attempt.connection is not None
        attempt.connection.close()
        self.lost(attempt, reason)

    def progressed(self, attempt: Attempt, now: int) -> None:
        """Bytes arrived on `attempt`.  It may now be connected, or have room for more frames."""
        if attempt is self._current:
            self.flush()
        elif attempt.channel.connected:
            assert self._current is None  # the other attempts were closed when the first connected
            self._current = attempt
            self.was_connected = True
            self._connected_at = now
            self._refusals = 0
            self._counters["connected"] += 1
            others = [one for one in self._attempts if one is not attempt]
            self._attempts = []
            for other in others:
                assert other.connection is not None
                other.connection.close()
            self._ping(attempt, now)

    def lost(self, attempt: Attempt, reason: str) -> None:
        """`attempt` has ended.

        If it had lasted long, the peer is dialled again at once, otherwise after the backoff.
        """
        channel = attempt.channel
        if channel.has_other_version:
            reason = "other-version"
        self._counters[reason] += 1
        lasted = time.monotonic_ns() - self._config.backoff_max_ns
        if attempt is not self._current:
            self._attempts.remove(attempt)
            self._note_failure(attempt, reason)
            if reason != "attempt-timeout" and attempt.begun <= lasted:
                # The attempt hung until the other side ended it.  A relay does that when its link is repaired.
                self._next_attempt = None
            return
        self._current = None
        self._sent += channel.sent
        self._dropped += channel.queued
        if channel.queued:
            self._counters["dropped-disconnected"] += channel.queued
        if self._connected_at <= lasted:
            self._backoff = self._config.backoff_min_ns
            self._next_attempt = None

    def _note_failure(self, attempt: Attempt, reason: str) -> None:
        if reason == "closed" and attempt.channel.greeted:
            reason = "refused-proof"
            self._refusals += 1
            if self._refusals == REFUSALS_MIN:
                self.observer.refused_by(self.peer, self.address)
        assert attempt.connection is not None
        tried = attempt.connection.tried
        self.tried = {target: reason if outcome == OPENED else outcome for target, outcome in tried.items()}

    @property
    def connected(self) -> bool:
        return self._current is not None

    @property
    def idle(self) -> bool:
        """Whether all queued frames are sent and acknowledged."""
        return self._current is None or self._current.channel.idle

    @property
    def backlog(self) -> int:
        return 0 if self._current is None else self._current.channel.backlog

    def send(self, frame: bytes) -> bool:
        """Queue a frame.  Returns False if it was dropped.  Call `flush` soon after."""
        reason = "unconnected" if self._current is None else self._current.channel.queue(frame)
        if reason is None:
            return True
        self._counters[f"dropped-{reason}"] += 1
        self._dropped += 1
        return False

    def flush(self) -> None:
        """Send the queued frames that fit into the window."""
        current = self._current
        if current is not None and current.channel.queued:
            data = current.channel.take()
            if data:
                assert current.connection is not None
                current.connection.write(data)

    def hurry(self) -> None:
        """Send the queued frames that fit into the window, and a ping, so that the peer acknowledges them at once."""
        if self._current is not None:
            self._ping(self._current, time.monotonic_ns())

    def _ping(self, current: Attempt, now: int) -> None:
        assert current.connection is not None
        self._pinged_at = now
        data = current.channel.take() + current.channel.ping(now)
        if data:
            current.connection.write(data)

    def report(self, now: int) -> LinkReport:
        """The state of the connection."""
        channel = self._current.channel if self._current is not None else None
        return LinkReport(
            agent=self.peer,
            connected=channel is not None,
            round_trip_ns=channel.round_trip_ns if channel is not None else None,
            last_echo_ns=now - channel.heard_at if channel is not None and channel.heard_at is not None else None,
            queued_bytes=channel.queued_bytes if channel is not None else 0,
            sent=self._sent + (channel.sent if channel is not None else 0),
            dropped=self._dropped,
        )

    def end(self) -> None:
        """Close the connection and all attempts."""
        attempts, current = self._attempts, self._current
        self._attempts, self._current = [], None
        for attempt in [*attempts, *([] if current is None else [current])]:
            assert attempt.connection is not None
            attempt.connection.close()
