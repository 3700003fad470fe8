"""One end of a TCP connection, over frames that may be lost, duplicated and reordered.

The invariant: the program reads a prefix of the bytes that its peer has written, each of them once.

Sequence numbers count segments, not bytes.  The SYN or SYN-ACK has number 0.  Data, window updates and the FIN take
the following ones.  Each segment also has the number that its sender expects next, which acknowledges all before it.
A segment is retransmitted until it is acknowledged.  One that comes too early waits for those before it.  Only a bare
ACK and a reset have no number, and are never retransmitted.

The states of RFC 9293 are flags here:

    SYN-SENT, SYN-RECEIVED    not `established`
    ESTABLISHED               `established`: the peer's SYN has come, and ours is acknowledged
    FIN-WAIT-1, FIN-WAIT-2    `fin_sent`
    CLOSE-WAIT                `fin_received`
    CLOSING, LAST-ACK         both, and a segment is not acknowledged yet
    CLOSED                    the stack has forgotten the connection.  `error` says why, and is 0 after two FINs

A sender may be ahead of what the peer's program has read by its own send buffer and the peer's receive buffer.
`send_window` is what is left of that.  A window update has the change of the window, not its size.  That is safe,
because it has a number and so counts exactly once.  It also makes probes of a zero window needless.

Left out, because they change only when bytes arrive: congestion control, Nagle's algorithm, fast retransmission and
estimates of the round trip.  A random id tells a connection from an earlier one between the same ports.  So all that is
left of TIME-WAIT is that the port stays taken: see `ports.PortUse`.
"""

from __future__ import annotations

import errno
import struct
from collections import deque
from collections.abc import Callable
from typing import NamedTuple, Protocol

from harness.backends.simulator.loop import do_nothing
from harness.backends.simulator.storm import KIB_BITS
from harness.backends.simulator.tcpip.addresses import Address
from harness.backends.simulator.tcpip.frames import ACK, DATA, FIN, RESET, SEGMENT, SYN_ACK, WINDOW_UPDATE
from harness.backends.simulator.tcpip.pieces import Pieces, Split
from harness.backends.simulator.tcpip.ports import Sharing

SEGMENT_BYTES = 8192
BUFFER_BYTES = 128 * 1024
"""The default size of a send buffer and of a receive buffer."""
LOOPBACK_SEGMENT_BYTES = 1 << 24
"""More than any window, so that a write arrives whole."""
FIN_WAIT_NS = 60 * 10**9
"""Linux keeps a closed connection so long, both in FIN-WAIT-2 and in TIME-WAIT."""
_WINDOW_CHANGE = struct.Struct(">i")
"""The payload of a window update or a SYN.  A window update without it opens the window by BUFFER_BYTES."""
NEVER = 1 << 62
TICK_NS = 50_000_000
"""An acknowledgement waits at most so long for data that it can go with."""
RTO_MIN_NS, RTO_MAX_NS = 200_000_000, 1_000_000_000
"""The first and the longest wait before a retransmission, as in the harness's namespaces."""
CONNECT_NS, SILENCE_NS = 127 * 10**9, 924 * 10**9
"""Linux gives up after these times without an acknowledgement: in the handshake, and later."""

# These are plain tuples, because each segment makes some, and a NamedTuple takes several times as long.
ConnectionKey = tuple[int, Address, int]
"""The local port, the peer, and the connection's id."""
_Segment = tuple[int, int, bytes]
"""The number, the kind and the payload."""


class Timers(Protocol):
    @property
    def now(self) -> int:
        """The node's virtual time, in nanoseconds."""

    def at(self, when: int, call: Callable[..., object], *arguments: object) -> None:
        """Make the call at this time, and then let the node's programs see what it has changed."""

    def spend(self, events: int) -> None:
        """Count work against the run's budget.  A negative number takes back work that no program has caused."""


class Wire(Protocol):
    """What a connection needs of its stack."""

    segment_bytes: int
    connections: dict[ConnectionKey, Connection]
    accepted: set[ConnectionKey]

    @property
    def node(self) -> Timers: ...
    def send(self, ip: str, frame: bytes, source: str) -> None: ...
    def probe_at(self, when: int) -> None: ...
    def is_instant(self, ip: str) -> bool: ...
    def enter_time_wait(self, connection: Connection) -> None: ...


class Keepalive(NamedTuple):
    idle_ns: int
    interval_ns: int
    probes: int


class Connection:
    """`syn` is the kind of this end's first segment: SYN if it connects, and SYN_ACK if it accepts."""

    def __init__(self, stack: Wire, address: Address, peer: Address, id: int, syn: int) -> None:
        self.ip, self.port = address
        self.peer = peer
        self.id = id
        self.changed: Callable[[], None] = do_nothing
        """Called when the socket may have become readable or writable."""
        self.error = 0
        self.established = False
        self.fin_sent = False
        self.fin_received = False
        self.is_instant = stack.is_instant(peer[0])
        self.sharing = Sharing()
        self.of_server = False
        """Whether a supervised server has this end, and not its clients."""
        self.refuses_data = False
        """After a shutdown of both directions, Linux answers new data with a reset."""
        self._closed = False  # by the program
        self._closed_at = 0
        self._ends_first = False
        self._stack = stack
        self._node = stack.node
        self._syn = syn

        # Sending.
        self.send_window = 2 * BUFFER_BYTES
        self._send_buffer = BUFFER_BYTES
        self._segment_bytes = LOOPBACK_SEGMENT_BYTES if self.is_instant else stack.segment_bytes
        self._queued: list[bytes] = []
        self._next_number = 0
        self._unacknowledged: deque[_Segment] = deque()
        self._waiting_since = 0  # for the next acknowledgement
        self._retransmit_at = 0
        self._ticking = False

        # Receiving.
        self.received = b""
        """What the program can read now."""
        self._held: list[bytes] = []  # has arrived, and is not readable yet
        self._pieces = None if self.is_instant else Pieces(id << 8 | syn)
        self._expected = 0
        self._out_of_order: dict[int, tuple[int, bytes]] = {}  # the kind and the payload, by the number
        self._owes_ack = False
        self._receive_buffer = BUFFER_BYTES
        self._advertised_buffer = BUFFER_BYTES  # the size that the peer knows
        self._read_since_update = 0

        # Time-outs.
        self._keepalive: Keepalive | None = None
        self._user_timeout_ns = 0
        self._heard_at = 0
        self._probed_at = 0
        self._unanswered_probes = 0

        stack.connections[self.port, peer, id] = self

    @property
    def has_dialled(self) -> bool:
        return self._syn != SYN_ACK

    def unacknowledged_ns(self) -> int:
        """Return how long this end has waited for an acknowledgement, or 0."""
        return self._node.now - self._waiting_since if self._unacknowledged else 0

    def open(self) -> None:
        """Send the SYN or the SYN-ACK.  It tells by how much the receive buffer differs from the default."""
        change = self._receive_buffer - self._advertised_buffer
        self._advertised_buffer = self._receive_buffer
        payload = _WINDOW_CHANGE.pack(change) if change else b""
        self._send_reliably(self._syn, payload)

    def remember(self) -> None:
        """Refuse late copies of this connection's SYN from now on.  Its data would reach the program twice."""
        self._stack.accepted.add((self.port, self.peer, self.id))

    def resize(self, send_buffer: int, receive_buffer: int) -> None:
        self.send_window += send_buffer - self._send_buffer
        self._send_buffer = send_buffer
        self._receive_buffer = receive_buffer
        self._update_window()

    def set_timeouts(self, keepalive: Keepalive | None, user_timeout_ns: int) -> None:
        self._keepalive = keepalive
        self._user_timeout_ns = user_timeout_ns
        if keepalive:
            first_probe_at = self._heard_at + keepalive.idle_ns
            self._stack.probe_at(max(first_probe_at, self._node.now))

    def keep_alive(self) -> int:
        """Send a probe or give up, if that is due.  Return when to look again.

        That is never later than `idle_ns` from now, because an answer may come at once and start the idle time anew.
        """
        keepalive = self._keepalive
        if keepalive is None or self._closed:
            return NEVER
        now = self._node.now
        if self._unacknowledged:  # these are sent again, and have their own limit
            return now + keepalive.idle_ns

        if self._unanswered_probes:
            due = self._probed_at + keepalive.interval_ns
        else:
            due = self._heard_at + keepalive.idle_ns
        if now < due:
            return min(due, now + keepalive.idle_ns)

        if self._has_probed_enough(keepalive):
            self._abort(errno.ETIMEDOUT)
            return NEVER
        self._unanswered_probes += 1
        self._probed_at = now
        self._transmit(self._next_number - 1, DATA, b"")  # an old number, which the peer acknowledges again
        return now + min(keepalive.interval_ns, keepalive.idle_ns)

    def _has_probed_enough(self, keepalive: Keepalive) -> bool:
        if not self._unanswered_probes:
            return False
        if self._user_timeout_ns:  # as on Linux, it replaces the number of probes
            return self._node.now - self._heard_at >= self._user_timeout_ns
        return self._unanswered_probes >= keepalive.probes

    def write(self, data: bytes) -> None:
        """The caller keeps within `send_window`."""
        self.send_window -= len(data)
        size = self._segment_bytes
        if 0 < len(data) <= size:  # the usual case, without the cost of a loop
            self._send_reliably(DATA, data)
            return
        for start in range(0, len(data), size):
            self._send_reliably(DATA, data[start : start + size])

    def queue(self, data: bytes) -> None:
        """Like `write`, but the data waits for `push`.  So several writes can share a segment."""
        self.send_window -= len(data)
        self._queued.append(data)

    def push(self) -> None:
        if self._queued:
            data = b"".join(self._queued)
            self._queued.clear()
            self.send_window += len(data)  # `write` takes it again
            self.write(data)

    def unacknowledged_bytes(self) -> int:
        sent = (data for _, kind, data in self._unacknowledged if kind == DATA)
        return sum(map(len, sent)) + sum(map(len, self._queued))

    def is_orphan(self) -> bool:
        """Whether no program has a socket for it: it is closed, or a listener still waits for its handshake."""
        return self._closed or (self._syn == SYN_ACK and not self.established)

    def holds_port(self) -> bool:
        return not self._closed or self._node.now < self._closed_at + FIN_WAIT_NS

    def is_finished(self) -> bool:
        return self.fin_received and self.fin_sent and not self._unacknowledged

    def give_up(self) -> None:
        """End a handshake that the program no longer wants."""
        self._abort(errno.ECONNRESET)

    def vanish(self) -> None:
        """End without a word to the peer."""
        self._end(errno.ECONNABORTED)

    def arrivals(self) -> tuple[int, ...]:
        """See `Endpoint.arrivals`."""
        return self.id, self._expected, sum(map(len, self._held))

    def read(self, size: int) -> bytes:
        data = self.received[:size]
        self.received = self.received[size:]
        self._read_since_update += len(data)
        if self._read_since_update >= self._advertised_buffer:
            self._update_window()
        return data

    def _update_window(self) -> None:
        """Tell the peer of a new size of the buffer, and of each full buffer that the program has read."""
        if not self.established or self.fin_received or self.error:
            return
        if change := self._receive_buffer - self._advertised_buffer:
            self._send_reliably(WINDOW_UPDATE, _WINDOW_CHANGE.pack(change))
            self._advertised_buffer = self._receive_buffer
        while self._read_since_update >= self._advertised_buffer:
            freed = self._read_since_update
            if self._advertised_buffer == BUFFER_BYTES:  # one buffer in each update, which then needs no payload
                freed = BUFFER_BYTES
            self._read_since_update -= freed
            payload = b"" if freed == BUFFER_BYTES else _WINDOW_CHANGE.pack(freed)
            self._send_reliably(WINDOW_UPDATE, payload)

    def shutdown(self) -> None:
        if not (self.fin_sent or self.error):
            self.push()
            self.fin_sent = True
            self._ends_first = not self.fin_received
            self._send_reliably(FIN)

    def close(self, *, reset: bool) -> None:
        """Data that the program has not read causes a reset, too."""
        self._closed = True
        self._closed_at = self._node.now
        if self.error:
            return
        self.push()
        has_unread_data = self.received or self._held
        if reset or has_unread_data or not self.established:
            self._abort(errno.ECONNABORTED)
        else:
            self.shutdown()

    def arrive(self, kind: int, number: int, acknowledged: int, data: bytes) -> None:
        """Take a segment from the peer.  It acknowledges all numbers below `acknowledged`."""
        if kind == RESET:
            self._end(errno.ECONNRESET if self.established else errno.ECONNREFUSED)
            return
        if self.refuses_data and kind == DATA and number >= self._expected:
            self._abort(errno.ECONNRESET)
            return
        now = self._heard_at = self._node.now
        self._unanswered_probes = 0

        unacknowledged = self._unacknowledged
        while unacknowledged and unacknowledged[0][0] < acknowledged:
            unacknowledged.popleft()
            self._waiting_since = now

        if kind != ACK:
            self._owes_ack = True  # also for a duplicate, since the first acknowledgement may be lost
            if number == self._expected:
                self._take(kind, data)
                while self._expected in self._out_of_order:
                    self._take(*self._out_of_order.pop(self._expected))
            elif number > self._expected:
                self._out_of_order[number] = kind, data

        if self._closed and (self.received or self._held):  # nobody will read this data
            self.close(reset=True)
            return
        if not self.established and acknowledged > 0 and self._expected > 0:  # both SYNs have arrived
            self.established = True
            self._update_window()

        # An acknowledgement waits for the next tick, unless the peer's `accept` needs it, or no tick will send it.
        is_finished = self.fin_received and self.fin_sent and not unacknowledged
        if self._owes_ack and (is_finished or kind == SYN_ACK or self.is_instant):
            self._transmit(0, ACK, b"")
        if is_finished:
            if self._ends_first:
                self._stack.enter_time_wait(self)
            self._end(0)
            return
        if self._owes_ack and not self._ticking:
            self._tick_later()
        self.changed()

    def _take(self, kind: int, data: bytes) -> None:
        """Take the segment that is next in order.  A fault may have changed the length of its payload."""
        self._expected += 1
        if kind == DATA:
            if self._held:
                self._held.append(data)
            elif self._pieces and (split := self._pieces.draw(len(data))):
                self._hold_back(data, split)
            else:
                self.received += data
        elif kind == WINDOW_UPDATE:
            self.send_window += _window_change(data, default=BUFFER_BYTES)
        elif kind == FIN:
            self._join_held()
            self.fin_received = True
        else:  # a SYN or a SYN-ACK
            self.send_window += _window_change(data, default=0)

    def _hold_back(self, data: bytes, split: Split) -> None:
        self.received += data[: split.at]
        self._held.append(data[split.at :])
        self._node.at(self._node.now + split.hold_ns, self._release_held)
        self._node.spend(-1)  # the program has not caused this timer

    def _join_held(self) -> None:
        self.received += b"".join(self._held)
        self._held.clear()

    def _release_held(self) -> None:
        if self._held:
            self._join_held()
            self.changed()

    def _send_reliably(self, kind: int, data: bytes = b"") -> None:
        """Give the segment the next number, send it, and keep it for retransmission."""
        if not self._unacknowledged:
            self._waiting_since = self._node.now
        number = self._next_number
        self._next_number = number + 1
        self._unacknowledged.append((number, kind, data))
        self._transmit(number, kind, data)
        needs_timer = not self.is_instant or kind == self._syn  # a full listener drops a SYN
        if needs_timer and not self._ticking:
            self._tick_later()

    def _transmit(self, number: int, kind: int, data: bytes) -> None:
        self._owes_ack = False  # each segment carries the acknowledgement
        ip, port = self.peer
        header = SEGMENT.pack(kind, self.port, port, self.id, number, self._expected)
        self._stack.send(ip, header + data, self.ip)

    def _tick_later(self) -> None:
        self._ticking = True
        self._node.at(self._node.now + TICK_NS, self._tick)

    def _tick(self) -> None:
        """One timer serves for giving up, retransmission and delayed acknowledgements.  A quiet connection has none."""
        self._ticking = False
        now = self._node.now
        waited_ns = self.unacknowledged_ns()
        default_limit_ns = SILENCE_NS if self.established else CONNECT_NS
        if waited_ns > (self._user_timeout_ns or default_limit_ns):
            self._end(errno.ETIMEDOUT)
        elif waited_ns >= RTO_MIN_NS and now >= self._retransmit_at:
            self._retransmit_at = now + min(waited_ns, RTO_MAX_NS)  # to wait as long again is an exponential back-off
            self._retransmit()
        elif self._owes_ack:
            self._transmit(0, ACK, b"")
        if self._unacknowledged:
            self._tick_later()

    def _retransmit(self) -> None:
        for number, kind, data in list(self._unacknowledged):
            self._transmit(number, kind, data)
            cost = 2 + (len(data) >> KIB_BITS)
            self._node.spend(-cost)  # the program has sent it only once

    def _abort(self, error: int) -> None:
        self._transmit(0, RESET, b"")
        self._end(error)

    def _end(self, error: int) -> None:
        self.error = error
        self._owes_ack = False
        self._unacknowledged.clear()
        self._queued.clear()
        self._join_held()  # what has arrived can still be read
        self._stack.connections.pop((self.port, self.peer, self.id), None)
        self.changed()


def _window_change(payload: bytes, *, default: int) -> int:
    if len(payload) != _WINDOW_CHANGE.size:
        return default
    return int(_WINDOW_CHANGE.unpack(payload)[0])
