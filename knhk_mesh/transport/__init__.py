"""Sends frames between nodes over QUIC (`quic`) or over TLS on TCP (`tcp`).  Both have the same interface.

Every node dials one long-lived connection to each peer, and sends its frames on it.  So a link that is cut in one
direction does not affect the other.  Both ends are authenticated by the agents' keys before a frame is read, and must
have the same protocol version (`handshake`).  Frames are dropped when there is no connection or the queue is full.
Gossip repairs the loss, and an old frame would be useless.

A name may have several IP addresses.  A node listens on all of them (`listening`), and dials each (`names`, `race`).
`join_watch` and `copies` find out why nodes do not work together, and tell the `Observer`.

The counters of a transport:

    dialled, connected, accepted    own attempts, successful own attempts, authenticated connections of peers
    dropped-unconnected, -full      frames that `send_message` refused: there is no connection, the queue is full,
     -unsendable, -unknown-peer     the frame is empty or too long, the peer is unknown
     -disconnected                  frames that were in the queue when their connection ended
    silent, closed, unreachable     ended connections and attempts: nothing was received, the other end closed it,
     attempt-timeout                no program listens there, the attempt took too long
    unknown-name, no-route          attempts that failed because the name was not found, or the host cannot be reached
    own-key                         a dialler that has this node's key: a copy of its data folder
    wrong-certificate               the other end does not have the key of the dialled peer
    other-version                   the other end has another version of the protocol
    bad-address                     a discovered peer has advertised an address that cannot exist
    handshake-failed                the TLS or QUIC handshake failed
    bad-magic, bad-total            an acceptor that violated the protocol
    oversized, bad-stream           a dialler that violated the protocol; bad-stream is also for an acceptor
    stranger, bad-proof             a dialler that is no member, or that does not have the key of its agent id
     proof-timeout, crowded         a dialler that authenticates too late, or exceeds the limit of new connections
    garbage, unknown-connection     datagrams that are no QUIC, or belong to no connection
    pulls-put-off                   pulls that got no answer, because the link still carried earlier answers
    unsent, broken                  datagrams that the kernel refused, connections on which aioquic raised an exception
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping
from typing import NamedTuple, Protocol

import msgspec

from knhk_mesh.errors import ConfigError, MeshError
from knhk_mesh.identity import AgentId

Sink = Callable[[AgentId, bytes], None]
"""Takes the sender and its frame."""

MILLISECOND = 1_000_000
DATAGRAM_BYTES_MIN, DATAGRAM_BYTES_MAX = 1200, 1472
"""The first is QUIC's minimum, the second the most that fits an Ethernet frame."""
LENGTH_BYTES = 4


class TransportError(MeshError):
    """An address that cannot be used.  The message is one line that names it."""


class TransportConfig(msgspec.Struct, frozen=True, kw_only=True):
    """The limits and times of a transport.  Raises ConfigError, with the field's name, for invalid values."""

    frame_bytes_max: int = 64 * 1024
    window_bytes: int = 4 * 1024 * 1024
    """The most bytes that may be sent to a peer before it acknowledges them."""
    queue_bytes_max: int = 4 * 1024 * 1024
    """The most bytes that may wait for the window.  Beyond that, new frames are dropped."""
    ping_interval_ns: int = 250 * MILLISECOND
    silence_timeout_ns: int = 1500 * MILLISECOND
    """A connection on which nothing is received for this time is closed.  The end that dialled it dials again."""
    backoff_min_ns: int = 50 * MILLISECOND
    backoff_max_ns: int = 500 * MILLISECOND
    """The longest time between the starts of two attempts.  The first attempt that connects is used."""
    attempt_life_ns: int = 3000 * MILLISECOND
    attempts_max: int = 8
    dial_sockets_max: int = 128
    """The sockets that all attempts have together.  Each unconnected peer gets an equal share, at least one."""
    strangers_max: int = 64
    """The most connections that have not authenticated yet."""
    proof_timeout_ns: int = 3000 * MILLISECOND
    datagram_bytes_max: int = 1350
    """The size of the UDP payload.  It fits an Ethernet frame together with the headers of a tunnel."""

    def __post_init__(self) -> None:
        for field in self.__struct_fields__:
            if getattr(self, field) < 1:
                raise ConfigError(f"{field} is at least 1")
        frame = LENGTH_BYTES + self.frame_bytes_max
        for field in ("window_bytes", "queue_bytes_max"):
            if getattr(self, field) < frame:
                raise ConfigError(f"{field} holds at least one frame of frame_bytes_max")
        if self.silence_timeout_ns <= self.ping_interval_ns:
            raise ConfigError("silence_timeout_ns is longer than ping_interval_ns")
        if self.backoff_max_ns < self.backoff_min_ns:
            raise ConfigError("backoff_max_ns is at least backoff_min_ns")
        if not DATAGRAM_BYTES_MIN <= self.datagram_bytes_max <= DATAGRAM_BYTES_MAX:
            raise ConfigError(f"datagram_bytes_max is in {DATAGRAM_BYTES_MIN} .. {DATAGRAM_BYTES_MAX}")


class LinkReport(msgspec.Struct, frozen=True):
    """The state of the connection to a peer.  The last round trip and the age of the last echo are in ns, or None.

    `sent` and `dropped` count frames since the start, over all connections to this peer.
    """

    agent: AgentId
    connected: bool
    round_trip_ns: int | None
    last_echo_ns: int | None
    queued_bytes: int
    sent: int
    dropped: int


class Instance(NamedTuple):
    """One process of an agent.  `id` is new at each start."""

    id: bytes
    address: str
    """Where it says that it listens."""
    host: str = ""
    """The IP address at which this node has seen it.  Empty for this node itself."""


class Destination(NamedTuple):
    """A seed or a peer, and what has come of dialling it.  For a seed, `peer` is UNKNOWN_AGENT."""

    peer: AgentId
    address: str
    tried: dict[str, str]
    """The last outcome at each "ip:port", or at `address` if its name is not found.  `process.join_log` lists them."""
    was_reached: bool = False
    """Whether this node has ever had a connection to the peer at this address."""
    has_dialled: bool = False
    """Whether the peer has ever had a connection to this node."""
    is_dialling: bool = False
    """Whether it has one now."""


class Observer:
    """Is told why this node does not work with others.  A subclass overrides these methods, which do nothing."""

    def refused_by(self, peer: AgentId, address: str) -> None:
        """`peer` has refused this node several times in a row.  This is told once, and not for each dial."""

    def has_refused(self, claimed: AgentId) -> None:
        """This node has refused a dialler's admission.  `claimed` is the id that the dialler sent, without a proof."""

    def other_version(self, peer: AgentId, address: str, version: int) -> None:
        """`peer` has another protocol version.  This is told for each connection, whichever end has dialled."""

    def copies(self, agent: AgentId, first: Instance, second: Instance) -> None:
        """Two processes with the key `agent` run at once.  One may be this node.  This is told again and again."""

    def cannot_join(self, destinations: list[Destination]) -> None:
        """No peer has had connections in both directions yet.  This is told a few times at most."""

    def joined(self) -> None:
        """The node has joined, after `cannot_join`."""

    def cannot_dial_back(self, destination: Destination) -> None:
        """A peer dials this node, but has never been reached at its address.  This is told once."""


class Transport(Protocol):
    """Exchanges frames with all peers, over QUIC or TCP.  The package's docstring explains `counters`."""

    counters: Counter[str]

    @property
    def address(self) -> str:
        """The address "host:port" at which peers reach this transport, after `start`."""
        ...

    def receive_messages(self, sink: Sink) -> None:
        """Pass every received frame to `sink`.  Call it before `start`."""

    def report_to(self, observer: Observer) -> None:
        """Tell `observer` why connections fail.  Call it before `start`."""

    async def start(self) -> None:
        """Listen, and start to dial every peer.  Raises TransportError."""

    def set_peers(self, addresses: Mapping[AgentId, str]) -> None:
        """Dial exactly these peers from now on."""

    def find_seed(self, address: str, found: Callable[[str, AgentId], None]) -> None:
        """Call `found` with each agent that listens at `address`.  `seed_finder.SeedFinder` has the details."""

    def own_seeds(self) -> list[str]:
        """The addresses of the seeds that stand for no other node than this one."""
        ...

    def look_for_copy(self, address: str) -> None:
        """Ask for a few seconds whether another process with this node's key listens at `address`."""

    def send_message(self, peer: AgentId, frame: bytes) -> bool:
        """Queue `frame` for `peer`.  Returns False if it was dropped; `counters` then has the reason."""
        ...

    def backlog(self, peer: AgentId) -> int:
        """The bytes for `peer` that it has not acknowledged yet.  A new frame waits behind them."""
        ...

    def links(self) -> list[LinkReport]:
        """The state of the connection to each peer."""
        ...

    async def stop(self, drain_s: float = 1.0) -> None:
        """Wait at most `drain_s` for the acknowledgement of queued frames.  Then close everything."""
