"""Reads TCP segments in Ethernet frames, and makes the resets that end their connections.

A kernel accepts a reset only with the sequence number that it expects next (RFC 5961).  A segment has that number for
both ends, unless other data is under way.  An end that ignores its reset gets one from its peer with the next segment.
"""

from __future__ import annotations

import struct
from typing import NamedTuple

from faults.switch.datagrams import IP, fragment_of

TCP = IP + 20
PROTOCOL = 6
SYN, RST = 0x02, 0x04
_DATA_OFFSET, _FLAGS = TCP + 12, TCP + 13
_IP_HEADER = struct.Struct("!BBHIBBH4s4s")
_TCP_HEADER = struct.Struct("!HHIIBBHHH")


class Segment(NamedTuple):
    source: bytes
    target: bytes
    source_port: int
    target_port: int
    sequence: int
    acknowledged: int

    def turned(self) -> Segment:
        """Return the segment that its receiver would send next."""
        return Segment(self.target, self.source, self.target_port, self.source_port, self.acknowledged, self.sequence)


def data_segment(frame: bytes) -> Segment | None:
    """Return None unless the frame has a segment with data of an open connection."""
    segment = _segment(frame)
    if segment is None or frame[_FLAGS] & (SYN | RST):
        return None
    packet_bytes = int.from_bytes(frame[IP + 2 : IP + 4])
    header_bytes = _IP_HEADER.size + 4 * (frame[_DATA_OFFSET] >> 4)
    return segment if packet_bytes > header_bytes else None


def reset_segment(frame: bytes) -> Segment | None:
    segment = _segment(frame)
    return segment if segment and frame[_FLAGS] & RST else None


def _segment(frame: bytes) -> Segment | None:
    """Return None for another protocol, a fragment, or a packet with IP options."""
    if len(frame) < TCP + _TCP_HEADER.size or frame[IP] != 0x45 or frame[IP + 9] != PROTOCOL or fragment_of(frame):
        return None
    *_, source, target = _IP_HEADER.unpack_from(frame, IP)
    source_port, target_port, sequence, acknowledged, *_ = _TCP_HEADER.unpack_from(frame, TCP)
    return Segment(source, target, source_port, target_port, sequence, acknowledged)


def reset_frame(segment: Segment, sender_mac: bytes) -> bytes:
    """Return a frame with a reset in the segment's place.  The switch fills in the receiver's MAC address."""
    source, target, source_port, target_port, sequence, _ = segment
    tcp = bytearray(_TCP_HEADER.pack(source_port, target_port, sequence, 0, 5 << 4, RST, 0, 0, 0))
    pseudo_header = source + target + struct.pack("!HH", PROTOCOL, len(tcp))
    tcp[16:18] = _checksum(pseudo_header + tcp)
    ip = bytearray(_IP_HEADER.pack(0x45, 0, _IP_HEADER.size + len(tcp), 0, 64, PROTOCOL, 0, source, target))
    ip[10:12] = _checksum(bytes(ip))
    return bytes(6) + sender_mac + b"\x08\x00" + ip + tcp


def _checksum(data: bytes) -> bytes:
    """The sum of the 16-bit words, with its carries added, is the number's remainder by 0xFFFF."""
    return (-int.from_bytes(data) % 0xFFFF).to_bytes(2)
