"""Tells a client that a packet filter has reset its connection within its node.

A filter's `reject` answers only the sender of a reply.  The client would wait until its timeout.  So the switch reads
the node's loopback device, and sends the other reset when it has seen a reply and then the filter's answer.  If that
answer was the client's own, the second reset meets no connection.
"""

from __future__ import annotations

import socket
from contextlib import suppress

from faults.switch.datagrams import IP
from faults.switch.ports import BUFFER_BYTES, ETH_P_IP, inside
from faults.switch.segments import Segment, data_segment, reset_frame, reset_segment

HEADERS_BYTES = 128
BATCH = 256


class LoopbackResets:
    """For the network namespace with this descriptor.  Raises OSError."""

    def __init__(self, namespace: int) -> None:
        with inside(namespace):
            self.socket = socket.socket(socket.AF_PACKET, socket.SOCK_RAW | socket.SOCK_NONBLOCK)
            self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, BUFFER_BYTES)
            self.socket.bind(("lo", ETH_P_IP))
            self._sender = socket.socket(socket.AF_INET, socket.SOCK_RAW | socket.SOCK_NONBLOCK, socket.IPPROTO_RAW)
        self._latest: dict[int, Segment] = {}  # by its target port

    def take(self) -> None:
        with suppress(OSError):
            for _ in range(BATCH):
                self._see(self.socket.recv(HEADERS_BYTES))

    def _see(self, frame: bytes) -> None:
        if data := data_segment(frame):
            self._latest[data.target_port] = data
        elif reset := reset_segment(frame):
            reply = self._latest.pop(reset.source_port, None)
            if reply and (reply.source_port, reply.acknowledged) == (reset.target_port, reset.sequence):
                packet = reset_frame(reply, bytes(6))[IP:]
                self._sender.sendto(packet, (socket.inet_ntoa(reply.target), 0))

    def close(self) -> None:
        self.take()
        self.socket.close()
        self._sender.close()
