"""The protocol on a connection, over any transport.  It takes and returns bytes, and uses no socket and no clock.

    acceptor                                dialler
    greeting with a nonce ----------------> has checked that the other end holds the peer's key
            <------------------- proof: agent id, and a signature of both ids, the greeting and the network
    total (8)          -------------------> connected: from now on the dialler sends frames
            <------------------- length (4), frame; length 0 is a ping
    total (8)          ------------------->

The connection's certificate proves the acceptor's key.  The dialler's proof cannot be replayed, because the nonce is
new for each connection.  It cannot be relayed, because it names the acceptor, and only the holder of the acceptor's key
can send the nonce over this connection.  A TLS exporter would do the same, but neither Python's `ssl` nor aioquic
offers one.

`handshake` has the layout of the greeting and the proof.  With discovery the acceptor cannot know every dialler, so the
dialler appends its admission.  A dialler also answers a greeting of another protocol version, so that the acceptor can
name it.  The acceptor then closes the connection, and neither end takes any further byte.

`total` is the acknowledgement: the number of bytes received after the proof.  A ping has returned when `total` includes
it.  The acceptor sends `total` at once after a ping, after each ACKNOWLEDGE_BYTES, and on a slow link after
ACKNOWLEDGE_INTERVAL_NS.

The two classes never raise an exception because of received bytes.  `failed` is the reason why the connection must be
closed, and further bytes are ignored.  It does not matter how the bytes were split on their way.
"""

from __future__ import annotations

from collections import deque

from knhk_mesh.admission import Admission
from knhk_mesh.identity import AGENT_ID_BYTES, SIGNATURE_BYTES, UNKNOWN_AGENT, AgentId, Signer
from knhk_mesh.transport import LENGTH_BYTES, TransportConfig
from knhk_mesh.transport.handshake import (
    ANONYMOUS,
    HELLO_BYTES,
    MAGIC,
    MAGIC_ADMISSION,
    Introduction,
    make_greeting,
    make_proof,
    proof_size,
    read_greeting,
    read_proof,
)

TOTAL_BYTES = 8
PING = bytes(LENGTH_BYTES)
ACKNOWLEDGE_BYTES = 64 * 1024
ACKNOWLEDGE_INTERVAL_NS = 200_000_000
PINGS_MAX = 64


class DiallerChannel:
    """The end that sends frames to `peer`.  Times are monotonic nanoseconds.

    `other` is the acceptor's introduction, once it has greeted.  `failed` is bad-magic (the other end uses another
    protocol), other-version (it goes on although its version differs) or bad-total (it acknowledges bytes that were not
    sent, or fewer than before).
    """

    def __init__(
        self,
        signer: Signer,
        *,
        network: str,
        peer: AgentId,
        config: TransportConfig,
        admission: Admission | None = None,
        own: Introduction = ANONYMOUS,
    ) -> None:
        self.connected = False
        self.other: Introduction | None = None
        self.failed: str | None = None
        self.queued_bytes = 0
        self.sent = 0
        self.round_trip_ns: int | None = None
        self.heard_at: int | None = None
        self._signer = signer
        self._network = network
        self._peer = peer
        self._magic, self._admission = (MAGIC, b"") if admission is None else (MAGIC_ADMISSION, admission.signature)
        self._config = config
        self._buffer = b""
        self._own = own
        self._queue: deque[bytes] = deque()
        self._given = 0
        self._acknowledged = 0
        self._pings: deque[tuple[int, int]] = deque()  # (total after the ping, time when it was sent)

    @property
    def greeted(self) -> bool:
        return self.other is not None

    @property
    def has_other_version(self) -> bool:
        """Whether the acceptor has greeted with a protocol version that is not this node's."""
        return self.other is not None and self.other.version != self._own.version

    def receive(self, now: int, data: bytes) -> bytes:
        """Process received bytes.  Returns bytes to send at once."""
        if self.failed is not None:
            return b""
        self._buffer += data
        out = b""
        if not self.greeted:
            if not self._magic.startswith(self._buffer[: len(MAGIC)]):
                self.failed = "bad-magic"
            if self.failed is not None or len(self._buffer) < HELLO_BYTES:
                return b""
            out = self._prove(self._buffer[:HELLO_BYTES])
            self._buffer = self._buffer[HELLO_BYTES:]
        if self.has_other_version and self._buffer:
            self.failed = "other-version"
            return b""
        whole = len(self._buffer) // TOTAL_BYTES * TOTAL_BYTES
        for at in range(0, whole, TOTAL_BYTES):
            self._take_total(now, int.from_bytes(self._buffer[at : at + TOTAL_BYTES], "big"))
        self._buffer = self._buffer[whole:]
        return out

    def _prove(self, greeting: bytes) -> bytes:
        self.other = read_greeting(greeting)
        proof = make_proof(self._signer, self._own, network=self._network, acceptor=self._peer, greeting=greeting)
        return proof + self._admission

    def _take_total(self, now: int, total: int) -> None:
        if self.failed is not None or not self._acknowledged <= total <= self._given:
            self.failed = "bad-total"
            return
        self.connected = True
        self.heard_at = now
        self._acknowledged = total
        while self._pings and self._pings[0][0] <= total:
            self.round_trip_ns = now - self._pings.popleft()[1]

    @property
    def idle(self) -> bool:
        """Whether no frame waits and all sent bytes are acknowledged."""
        return not self._queue and self._acknowledged == self._given

    @property
    def backlog(self) -> int:
        """The bytes that wait for the window, or for the peer's acknowledgement."""
        return self.queued_bytes + self._given - self._acknowledged

    @property
    def queued(self) -> int:
        """The number of frames that wait for the window."""
        return len(self._queue)

    def queue(self, frame: bytes) -> str | None:
        """Queue a frame.  If it is dropped, returns the reason: unconnected, unsendable (empty or too long), full."""
        if not self.connected:
            return "unconnected"
        if not 0 < len(frame) <= self._config.frame_bytes_max:
            return "unsendable"
        size = LENGTH_BYTES + len(frame)
        if self.queued_bytes + size > self._config.queue_bytes_max:
            return "full"
        self._queue.append(len(frame).to_bytes(LENGTH_BYTES, "big") + frame)
        self.queued_bytes += size
        return None

    def take(self) -> bytes:
        """The queued frames that fit into the window.  They must be sent now."""
        room = self._config.window_bytes - (self._given - self._acknowledged)
        taken: list[bytes] = []
        size = 0
        while self._queue and size + len(self._queue[0]) <= room:
            one = self._queue.popleft()
            taken.append(one)
            size += len(one)
        self.queued_bytes -= size
        self.sent += len(taken)
        self._given += size
        return b"".join(taken)

    def ping(self, now: int) -> bytes:
        """The bytes of a ping, to be sent after those of `take`.  Empty while PINGS_MAX pings are unanswered."""
        if not self.connected or len(self._pings) >= PINGS_MAX:
            return b""
        self._given += len(PING)
        self._pings.append((self._given, now))
        return PING


class AcceptorChannel:
    """The end that receives frames.  `nonce` has NONCE_BYTES new random bytes.

    Only `members` may dial, or with an `admission` all agents that its authority has admitted.

    `peer` is the dialler after its authentication, and `claimed` the id that it has sent.  `other` is its introduction,
    if its proof holds.  `total` counts the bytes received since then.  `failed` is stranger, bad-proof, own-key,
    other-version or oversized.
    """

    def __init__(
        self,
        me: AgentId,
        *,
        network: str,
        nonce: bytes,
        members: frozenset[AgentId],
        config: TransportConfig,
        admission: Admission | None = None,
        own: Introduction = ANONYMOUS,
    ) -> None:
        self.other: Introduction | None = None
        self.peer: AgentId | None = None
        self.claimed = UNKNOWN_AGENT
        self.failed: str | None = None
        self.heard_at: int | None = None
        self.hello = make_greeting(MAGIC if admission is None else MAGIC_ADMISSION, own, nonce)
        self.total = 0
        self._me = me
        self._network = network
        self._version = own.version
        self._members = members
        self._admission = admission
        self._config = config
        self._buffer = bytearray()
        self._acknowledged = -1
        self._acknowledged_at = 0
        self._pinged = False

    def receive(self, now: int, data: bytes) -> list[bytes]:
        """Process received bytes.  Returns the complete frames, including those before an error."""
        if self.failed is not None:
            return []
        self._buffer += data
        if self.peer is None:
            proof_end = proof_size(self._buffer)
            size = proof_end if self._admission is None else proof_end + SIGNATURE_BYTES
            if len(self._buffer) < size:
                return []
            self._check_proof(bytes(self._buffer[:proof_end]), bytes(self._buffer[proof_end:size]))
            if self.failed is not None:
                self._buffer.clear()
                return []
            del self._buffer[:size]
            self.total += len(self._buffer)
        else:
            self.total += len(data)
        self.heard_at = now
        return self._split()

    def _check_proof(self, proof: bytes, shown_admission: bytes) -> None:
        dialler = self.claimed = proof[:AGENT_ID_BYTES]
        admission = self._admission
        if not (dialler in self._members if admission is None else admission.admits(dialler, shown_admission)):
            self.failed = "stranger"
            return
        self.other = read_proof(proof, network=self._network, acceptor=self._me, greeting=self.hello)
        if self.other is None:
            self.failed = "bad-proof"
        elif dialler == self._me:
            self.failed = "own-key"
        elif self.other.version != self._version:
            self.failed = "other-version"
        else:
            self.peer = dialler

    def _split(self) -> list[bytes]:
        buffer = self._buffer
        frames: list[bytes] = []
        at, end, most = 0, len(buffer), self._config.frame_bytes_max
        with memoryview(buffer) as view:
            while end - at >= LENGTH_BYTES:
                begin = at + LENGTH_BYTES
                length = int.from_bytes(view[at:begin], "big")
                if length > most:
                    self.failed = "oversized"
                    break
                if end - begin < length:
                    break
                at = begin + length
                if length:
                    frames.append(bytes(view[begin:at]))
                else:
                    self._pinged = True
        del buffer[:at]
        return frames

    def acknowledgement(self, now: int) -> bytes:
        """The acknowledgement to send now, or no bytes.  The module's docstring says when one is needed."""
        if self.peer is None or self.failed is not None:
            return b""
        owed = self.total - self._acknowledged
        late = owed > 0 and now - self._acknowledged_at >= ACKNOWLEDGE_INTERVAL_NS
        if self._acknowledged >= 0 and not self._pinged and owed < ACKNOWLEDGE_BYTES and not late:
            return b""
        self._acknowledged, self._acknowledged_at, self._pinged = self.total, now, False
        return self.total.to_bytes(TOTAL_BYTES, "big")
