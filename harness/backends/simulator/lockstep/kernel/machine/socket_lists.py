"""The files of /proc/net that list a machine's TCP and UDP sockets (proc_net(5)).

Health checks look for a listener there, as by `netstat` or `ss`.  The kernel's own lists are empty.
"""

from __future__ import annotations

import socket
from collections.abc import Iterator

from harness.backends.simulator.lockstep.kernel.machine.socket_options import CLOSED, ESTABLISHED, tcp_state_of
from harness.backends.simulator.lockstep.kernel.machine.socket_pairs import Pair, Pairs
from harness.backends.simulator.tcpip.addresses import ANY, ANY6, MAPPED, Address
from harness.backends.simulator.tcpip.streams import StreamEndpoint

LISTS = {
    "tcp": (socket.AF_INET, socket.SOCK_STREAM),
    "tcp6": (socket.AF_INET6, socket.SOCK_STREAM),
    "udp": (socket.AF_INET, socket.SOCK_DGRAM),
    "udp6": (socket.AF_INET6, socket.SOCK_DGRAM),
}
HEADING = "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode\n"
QUEUES_AND_TIMERS = "00000000:00000000 00:00000000 00000000     0        0"
FURTHER_FIGURES = "1 0000000000000000 100 0 0 10 0"


def socket_list(name: str, pairs: Pairs) -> str | None:
    """Return the content of /proc/net/NAME, or None if the kernel's will do."""
    if name not in LISTS:
        return None
    pairs.collect()
    rows = (f"{number:4}: {row}\n" for number, row in enumerate(_rows(pairs, *LISTS[name])))
    return HEADING + "".join(rows)


def _rows(pairs: Pairs, family: int, kind: int) -> Iterator[str]:
    for pair in pairs.by_inode.values():
        endpoint = pair.endpoint
        if (endpoint.family, endpoint.type) != (family, kind) or not endpoint.address[1]:
            continue
        state = _state_of(pair)
        if kind == socket.SOCK_STREAM and state == CLOSED:
            continue
        own = _in_hex(endpoint.address, family)
        peer = _in_hex(endpoint.peer or (ANY, 0), family)
        yield f"{own} {peer} {state:02X} {QUEUES_AND_TIMERS} {pair.inode} {FURTHER_FIGURES}"


def _state_of(pair: Pair) -> int:
    if isinstance(pair.endpoint, StreamEndpoint):
        return tcp_state_of(pair.endpoint)
    return CLOSED if pair.endpoint.peer is None else ESTABLISHED


def _in_hex(address: Address, family: int) -> str:
    """Linux prints each word of four bytes as a number of the processor, so its bytes are reversed."""
    ip, port = address
    if family == socket.AF_INET6 and ":" not in ip:
        ip = ANY6 if ip == ANY else MAPPED + ip
    packed = socket.inet_pton(family, ip)
    words = (packed[at : at + 4][::-1].hex().upper() for at in range(0, len(packed), 4))
    return f"{''.join(words)}:{port:04X}"
