"""The bound ports of one protocol on one node: which sockets may share a port, and which of them gets a frame."""

from __future__ import annotations

from typing import Generic, NamedTuple, Protocol, TypeVar
from zlib import crc32

from harness.backends.simulator.tcpip.addresses import ANY, ANY6, Address


class Bound(Protocol):
    address: Address
    peer: Address | None
    listening: bool

    def covers(self, ip: str) -> bool:
        """Whether the bound address includes this one."""

    def reuses_address(self) -> bool: ...
    def reuses_port(self) -> bool: ...


B = TypeVar("B", bound=Bound)


class Ports(dict[int, list[B]], Generic[B]):
    """The sockets on each port, the latest first."""

    def is_free_for(self, new: B) -> bool:
        ip, port = new.address
        for other in self.get(port, ()):
            if other is new:
                continue
            overlaps = other.covers(ip) or new.covers(other.address[0])
            if overlaps and not _may_share(new, other):
                return False
        return True

    def add(self, new: B) -> None:
        port = new.address[1]
        self[port] = [new, *self.get(port, ())]

    def remove(self, old: B) -> None:
        port = old.address[1]
        others = [other for other in self.pop(port, ()) if other is not old]
        if others:
            self[port] = others


def _may_share(new: Bound, other: Bound) -> bool:
    """SO_REUSEADDR shares an address only while no other socket listens on it."""
    if new.reuses_port() and other.reuses_port():
        return True
    return new.reuses_address() and other.reuses_address() and not other.listening


class Sharing(NamedTuple):
    """A connection keeps SO_REUSEADDR and SO_REUSEPORT of its socket."""

    reuses_address: bool = False
    reuses_port: bool = False


class PortUse(NamedTuple):
    """A connection, also one in TIME-WAIT, keeps other sockets from binding to its port."""

    address: Address
    sharing: Sharing

    def excludes(self, new: Bound) -> bool:
        ip, port = self.address
        if port != new.address[1] or not new.covers(ip):
            return False
        shares_address = self.sharing.reuses_address and new.reuses_address()
        shares_port = self.sharing.reuses_port and new.reuses_port()
        return not (shares_address or shares_port)


def receiver(sockets: list[B], sender: Address, ip: str) -> B | None:
    """Choose the socket that fits best.  A group with SO_REUSEPORT keeps each sender at one member."""
    open_to_sender = [bound for bound in sockets if bound.peer in (None, sender)]
    fitting = [bound for bound in open_to_sender if bound.covers(ip)]
    if not fitting:
        return None
    if len(fitting) > 1:
        best = max(map(_rank, fitting))
        fitting = [bound for bound in fitting if _rank(bound) == best]
        if fitting[0].reuses_port():
            sender_hash = crc32(repr(sender).encode())
            return fitting[sender_hash % len(fitting)]
    return fitting[0]


def _rank(bound: Bound) -> tuple[bool, bool, bool]:
    """The more specific socket wins."""
    ip = bound.address[0]
    has_one_address = ip not in (ANY, ANY6)
    is_connected = bound.peer is not None
    has_one_family = ip != ANY6
    return has_one_address, is_connected, has_one_family
