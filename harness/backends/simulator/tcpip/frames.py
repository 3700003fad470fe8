"""The frames between the network stacks of simulated nodes.  The first byte of a frame is its kind."""

from __future__ import annotations

import struct

from harness.backends.simulator.message_kinds import Content

KINDS = ("UDP", "SYN", "SYN-ACK", "TCP", "FIN", "window", "ACK", "RST", "UDP", "UDP to all", "port unreachable")
DATAGRAM, SYN, SYN_ACK, DATA, FIN, WINDOW_UPDATE, ACK, RESET, CONNECTED, TO_ALL, UNREACHABLE = range(len(KINDS))
"""CONNECTED is a datagram of a connected socket.  Only that learns of a closed port, so no other gets an answer."""
DATAGRAMS = (DATAGRAM, CONNECTED, TO_ALL)
UDP = struct.Struct(">BHH")
"""Kind, source port and target port.  In place of the target port, TO_ALL has an index into `Lan.targets`."""
SEGMENT = struct.Struct(">BHHIII")
"""Kind, source port, target port, the connection's random id, this segment's number, and the next expected one."""


def refusal_of(frame: bytes) -> bytes | None:
    """Return the kernel's answer to a frame that belongs to no socket."""
    kind = frame[0]
    if kind > RESET:
        if kind != CONNECTED or len(frame) < UDP.size:
            return None
        _, source, target = UDP.unpack_from(frame)
        return UDP.pack(UNREACHABLE, target, source)
    if len(frame) < SEGMENT.size or kind in (DATAGRAM, RESET):  # two hosts would answer each other's resets for ever
        return None
    _, source, target, id, _, _ = SEGMENT.unpack_from(frame)
    return SEGMENT.pack(RESET, target, source, id, 0, 0)


def resets_for(segment: bytes) -> tuple[bytes, bytes]:
    """Return the reset for the segment's receiver, and that for its sender."""
    _, source, target, id, _, _ = SEGMENT.unpack_from(segment)
    return SEGMENT.pack(RESET, source, target, id, 0, 0), SEGMENT.pack(RESET, target, source, id, 0, 0)


def payload_of(frame: bytes) -> bytes:
    header = UDP if frame[0] in DATAGRAMS else SEGMENT
    return frame[header.size :]


def content_of(frame: bytes) -> Content:
    payload = payload_of(frame)
    if frame[0] in DATAGRAMS or not payload:
        return Content(payload)
    _, _, _, connection, number, _ = SEGMENT.unpack_from(frame)
    return Content(payload, connection.to_bytes(4), number)
