"""Retransmits a node's TCP segments each second, if its kernel cannot be told to.

TCP doubles its wait after each loss.  So after a partition it can stay silent for as long as the partition lasted, and
a correct server misses its deadline.  Since Linux 6.15, `tcp_rto_max_ms` limits the wait.  For an older kernel, the
switch keeps each segment that it has dropped, or whose answer it may drop, until the sender has got the
acknowledgement.  When a connection has waited for `RTO_MAX_MS`, the switch sends the oldest segment again.  The peer's
answer ends the back-off, and the kernel sends the rest.

The invariant: the switch sends only what the node's kernel would send later.  So it repeats no reset, no bare
acknowledgement, no keep-alive, and nothing of a connection that the kernel has given up.  A peer that would never learn
of a dead connection does not learn of it from the switch.  A repeated segment meets the link's faults like any other.

An older kernel still gives up only after its usual time: 2 minutes for a `connect`, and 15 for unacknowledged data.
"""

from __future__ import annotations

import sys
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

from faults.link import MILLISECOND
from faults.middlebox.tcp import is_before
from faults.resets import EPHEMERAL
from faults.switch import segments
from faults.switch.ports import RTO_MAX_MS, inside
from faults.switch.segments import ACK, RST, SYN, Ends, Header

TICK_NS = 200 * MILLISECOND
"""How often the switch looks for connections that have waited long enough."""
WAIT_NS = RTO_MAX_MS * MILLISECOND - TICK_NS
CONNECTIONS_MAX = 4096
"""Of one node.  The connection that has waited longest is then left to the kernel."""
SEGMENTS_MAX = 512
"""Of one connection.  A later segment is kept when the kernel retransmits it."""
_TIME_WAIT = "06"


class _Sent(NamedTuple):
    header: Header
    frame: bytes
    at: int
    was_dropped: bool

    def frame_at(self, now: int) -> bytes:
        """With its old timestamp, the sender would take the whole partition for one round trip."""
        if self.header.flags & SYN and self.header.flags & ACK:
            return self.frame  # a listener may accept only the echo of a timestamp that it has sent
        return segments.with_later_timestamp(self.frame, (now - self.at) // MILLISECOND)


@dataclass(slots=True)
class _Connection:
    ends: Ends
    waits_since: int
    unacknowledged: deque[_Sent] = field(default_factory=deque)
    acknowledged: int = 0
    has_zero_window: bool = False
    window_probe: _Sent | None = None
    is_backing_off: bool = False
    """Whether the kernel has retransmitted the oldest segment."""

    def keep(self, sent: _Sent) -> None:
        queue = self.unacknowledged
        if queue and not is_before(queue[0].header.sequence, sent.header.sequence):
            if queue[0].header.sequence == sent.header.sequence:
                queue.popleft()
            queue.appendleft(sent)
            self.waits_since, self.is_backing_off = sent.at, True
        elif not queue or is_before(queue[-1].header.end, sent.header.end):
            queue.append(sent)
        if len(queue) > SEGMENTS_MAX:
            queue.pop()

    def acknowledge(self, header: Header, now: int) -> None:
        queue = self.unacknowledged
        while queue and not is_before(header.acknowledged, queue[0].header.end):
            queue.popleft()
            self.waits_since, self.is_backing_off = now, False
        self.acknowledged = header.acknowledged
        self.has_zero_window = header.window == 0
        if not self.has_zero_window:
            self.window_probe = None

    def is_window_probe(self, header: Header) -> bool:
        """A probe has no data, and an old number, which makes the peer answer."""
        return self.has_zero_window and is_before(header.sequence, self.acknowledged)

    def to_repeat(self) -> list[_Sent]:
        if not self.unacknowledged:
            return [self.window_probe] if self.window_probe else []
        oldest, *later = self.unacknowledged
        if self.is_backing_off:
            return [oldest]
        # The kernel suspects no loss yet, so it would not send the rest.  Its first timeout is that long if it has
        # taken an earlier partition for one round trip.
        return [oldest, *(sent for sent in later if sent.was_dropped)]


class Retransmissions:
    """The connections of one network namespace that wait for an acknowledgement, or for room in the peer's window."""

    def __init__(self, namespace: int) -> None:
        self._namespace = namespace
        self._waiting: dict[bytes, _Connection] = {}

    @property
    def is_idle(self) -> bool:
        return not self._waiting

    def sent(self, frame: bytes, now: int, *, was_dropped: bool, may_lose_answer: bool) -> None:
        """Note a frame that the node has sent."""
        key = segments.connection_key(frame)
        if not (was_dropped or may_lose_answer or key in self._waiting):
            return  # to read each header would halve the speed of the switch
        header = segments.header_of(frame)
        if header is None:
            return
        if header.flags & (SYN | RST):  # a SYN may use the ports of an earlier connection
            self._waiting.pop(key, None)
        sent = _Sent(header, frame, now, was_dropped)
        if header.end != header.sequence and not header.flags & RST:
            self._connection(key, header.ends, now).keep(sent)
        elif key in self._waiting and self._waiting[key].is_window_probe(header):
            self._waiting[key].window_probe = sent

    def received(self, frame: bytes, now: int) -> None:
        """Note a frame that has reached the node."""
        key = segments.connection_key_of_answer(frame)
        if key not in self._waiting and not segments.has_zero_window(frame):
            return
        header = segments.header_of(frame)
        if header is None:
            return
        if header.flags & RST:
            self._waiting.pop(key, None)
        elif header.flags & ACK:
            connection = self._connection(key, header.ends.turned(), now)
            connection.acknowledge(header, now)
            if not connection.unacknowledged and not connection.has_zero_window:
                del self._waiting[key]

    def forget(self) -> None:
        self._waiting.clear()

    def due(self, now: int, is_cut_off: Callable[[bytes], bool]) -> list[bytes]:
        """Return the frames to send again now.  `is_cut_off` says whether that is useless for an IP address."""
        is_crowded = len(self._waiting) > CONNECTIONS_MAX // 2  # then find the closed ones even during a partition
        overdue = {}
        for key, connection in self._waiting.items():
            if now - connection.waits_since >= WAIT_NS:
                connection.waits_since = now
                if is_crowded or not is_cut_off(connection.ends.target):
                    overdue[key] = connection
        if not overdue:
            return []
        sockets = _open_sockets(self._namespace)
        frames = []
        for key, connection in overdue.items():
            ends = connection.ends
            if _socket_key(ends.source_port, ends.target, ends.target_port) in sockets:
                frames += [sent.frame_at(now) for sent in connection.to_repeat()]
            else:
                del self._waiting[key]
        return frames

    def _connection(self, key: bytes, ends: Ends, now: int) -> _Connection:
        if key not in self._waiting:
            if len(self._waiting) >= CONNECTIONS_MAX:
                del self._waiting[next(iter(self._waiting))]
            self._waiting[key] = _Connection(ends, now)
        return self._waiting[key]


def _socket_key(port: int, peer: bytes, peer_port: int) -> tuple[int, bytes, int]:
    """The port that a client has dialled does not count, because the rules for Toxiproxy change it in the packets."""
    return (port, peer, 0 if port in EPHEMERAL else peer_port)


def _open_sockets(namespace: int) -> set[tuple[int, bytes, int]]:
    """Ask the kernel, because it gives a connection up without a packet, for example after TCP_USER_TIMEOUT."""
    lines = []
    with inside(namespace):
        for table in ("tcp", "tcp6"):
            with suppress(FileNotFoundError):  # a kernel without IPv6
                lines += Path("/proc/thread-self/net", table).read_text().splitlines()[1:]
    sockets = set()
    for line in lines:
        _, local, remote, state, _ = line.split(maxsplit=4)
        if state != _TIME_WAIT:
            port = local.partition(":")[2]
            peer, _, peer_port = remote.partition(":")
            ipv4 = int(peer[-8:], 16).to_bytes(4, sys.byteorder)  # in tcp6, it is the end of a mapped address
            sockets.add(_socket_key(int(port, 16), ipv4, int(peer_port, 16)))
    return sockets
