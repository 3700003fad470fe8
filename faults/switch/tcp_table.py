"""Reads from /proc whose TCP connections a network namespace has.  The given processes share that namespace."""

from __future__ import annotations

import struct
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from ipaddress import ip_address
from pathlib import Path
from typing import NamedTuple

ESTABLISHED, LISTEN = "01", "0A"
SERVER_PORTS = range(54, 61000)
"""Our own name server and proxies listen on other ports."""
UDP_SERVER_PORTS = range(54, 32768)
"""The kernel gives the higher ones to clients."""


class _Socket(NamedTuple):
    name: str
    """As the link of a descriptor has it."""
    state: str
    port: int
    peer_port: int
    address: str
    """Its own, as /proc prints it."""


def ports_of_others(pids: Sequence[int]) -> set[int]:
    """Return the local ports of the open connections that are not those of these processes."""
    # The sockets are listed first.  Otherwise one that a process opens meanwhile would seem to be another's.
    sockets = list(_sockets(pids))
    own = set(_open_files(pids))
    return {entry.port for entry in sockets if entry.state == ESTABLISHED and entry.name not in own}


def dialled_by(pids: Sequence[int]) -> set[tuple[int, int]]:
    """Return the local port and the peer's port of each connection that one of these processes has dialled."""
    sockets = list(_sockets(pids))
    own = set(_open_files(pids))
    listening = {entry.port for entry in sockets if entry.state == LISTEN}
    return {(entry.port, entry.peer_port) for entry in sockets if entry.name in own and entry.port not in listening}


def listening_ports() -> set[int]:
    """Return those of the caller's namespace."""
    return {entry.port for entry in _sockets(["self"]) if entry.state == LISTEN}


def listeners() -> list[tuple[str, int]]:
    """Return the IP address and the port of each listening socket in the namespace of the calling thread."""
    return [(_ip_of(entry.address), entry.port) for entry in _sockets(["thread-self"]) if entry.state == LISTEN]


def _ip_of(printed: str) -> str:
    """/proc prints an address as words of 32 bits in the machine's byte order."""
    words = [int(printed[at : at + 8], 16) for at in range(0, len(printed), 8)]
    address = ip_address(struct.pack(f"={len(words)}I", *words))
    return str(getattr(address, "ipv4_mapped", None) or address)


def is_any_server_listening() -> bool:
    """Return whether a program in the calling thread's namespace waits for connections or datagrams."""
    here = ["thread-self"]
    tcp_ports = {entry.port for entry in _sockets(here) if entry.state == LISTEN}
    return has_server_port(tcp_ports, {entry.port for entry in _sockets(here, ("udp", "udp6"))})


def has_server_port(tcp_ports: Iterable[int], udp_ports: Iterable[int]) -> bool:
    return any(port in SERVER_PORTS for port in tcp_ports) or any(port in UDP_SERVER_PORTS for port in udp_ports)


def _sockets(pids: Sequence[int | str], tables: Sequence[str] = ("tcp", "tcp6")) -> Iterator[_Socket]:
    if not pids:
        return
    for table in tables:
        with suppress(OSError):
            for line in Path(f"/proc/{pids[0]}/net", table).read_text().splitlines()[1:]:
                fields = line.split()
                port, peer_port = (int(address.rpartition(":")[2], 16) for address in fields[1:3])
                yield _Socket(f"socket:[{fields[9]}]", fields[3], port, peer_port, fields[1].partition(":")[0])


def _open_files(pids: Sequence[int]) -> Iterator[str]:
    for pid in pids:
        with suppress(OSError):  # the process has ended
            for descriptor in Path(f"/proc/{pid}/fd").iterdir():
                with suppress(OSError):
                    yield descriptor.readlink().name
