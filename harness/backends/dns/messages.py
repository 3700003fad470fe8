"""Reads a query of DNS, and writes its answer (RFC 1035), also with EDNS (RFC 6891)."""

from __future__ import annotations

import struct
from collections.abc import Sequence
from typing import NamedTuple

HEADER = struct.Struct("!6H")
_QUESTION_END, _RECORD = struct.Struct("!HH"), struct.Struct("!HHIH")
"""What follows the name: the type and the class.  A record also has its TTL, and the length of its data."""
TYPE_A, TYPE_PTR, TYPE_OPT, TYPE_ANY = 1, 12, 41, 255
CLASS_IN, CLASS_ANY = 1, 255
FORMAT_ERROR, SERVER_FAILURE, NO_SUCH_NAME, NOT_IMPLEMENTED, REFUSED, BAD_VERSION = 1, 2, 3, 4, 5, 16
IS_RESPONSE, OPCODE, AUTHORITATIVE, TRUNCATED = 0x8000, 0x7800, 0x0400, 0x0200
RECURSION_DESIRED, RECURSION_AVAILABLE, CHECKING_DISABLED = 0x0100, 0x0080, 0x0010
DNSSEC_OK = 0x8000
"""In the TTL of an OPT record."""
LABEL_BYTES_MAX, NAME_BYTES_MAX, POINTER = 63, 255, 0xC0
_NAME_OF_QUESTION = (POINTER << 8 | HEADER.size).to_bytes(2)
PLAIN_UDP_BYTES, UDP_BYTES_MAX, TCP_BYTES_MAX = 512, 4096, 0xFFFF


class Edns(NamedTuple):
    udp_bytes: int
    version: int
    flags: int


class Query(NamedTuple):
    id: int
    flags: int
    error: int = 0
    """The code for a query that cannot be looked up, or 0."""
    name: str = ""
    """In lower case, and without the last dot."""
    type: int = 0
    question: bytes = b""
    """As it came, because an asker may compare the case of its letters."""
    edns: Edns | None = None


class Record(NamedTuple):
    """Of the name that was asked for."""

    type: int
    ttl_s: int
    data: bytes


def encoded_name(name: str) -> bytes:
    labels = [*name.encode().split(b"."), b""]
    return b"".join(bytes([len(label)]) + label for label in labels)


def read_query(message: bytes) -> Query | None:
    """Return None for what must get no answer: a response, or less than a header."""
    if len(message) < HEADER.size:
        return None
    id, flags, questions, *record_counts = HEADER.unpack_from(message)
    if flags & IS_RESPONSE:
        return None
    unreadable = Query(id, flags, NOT_IMPLEMENTED if flags & OPCODE else FORMAT_ERROR)
    if questions != 1:
        return unreadable
    try:
        labels, at = _read_name(message, HEADER.size, may_point=False)
        type, class_ = _QUESTION_END.unpack_from(message, at)
        end = at + _QUESTION_END.size
        edns = _read_edns(message, end, sum(record_counts))
    except (IndexError, ValueError, struct.error):
        return unreadable
    error = 0
    if edns is not None and edns.version:
        error = BAD_VERSION
    elif flags & OPCODE:
        error = NOT_IMPLEMENTED
    elif class_ not in (CLASS_IN, CLASS_ANY):
        error = REFUSED
    name = b".".join(label.lower().replace(b".", b"\\.") for label in labels).decode(errors="replace")
    return Query(id, flags, error, name, type, message[HEADER.size : end], edns)


def _read_name(message: bytes, start: int, *, may_point: bool) -> tuple[list[bytes], int]:
    """Return the labels up to any pointer, and where the name ends."""
    labels: list[bytes] = []
    at = start
    while length := message[at]:
        if may_point and length >= POINTER:
            return labels, at + 2
        labels.append(message[at + 1 : at + 1 + length])
        at += 1 + length
        if length > LABEL_BYTES_MAX or at - start >= NAME_BYTES_MAX:
            raise ValueError("too long")
    return labels, at + 1


def _read_edns(message: bytes, at: int, records: int) -> Edns | None:
    """Options, such as cookies, are ignored."""
    edns = None
    for _ in range(records):
        labels, at = _read_name(message, at, may_point=True)
        type, class_, ttl, length = _RECORD.unpack_from(message, at)
        at += _RECORD.size + length
        if at > len(message):
            raise ValueError("cut off")
        if type == TYPE_OPT:
            if edns is not None or labels:
                raise ValueError("only the root may have an OPT record, and only one")
            edns = Edns(udp_bytes=class_, version=ttl >> 16 & 0xFF, flags=ttl & 0xFFFF)
    return edns


def write_answer(query: Query, code: int, records: Sequence[Record], *, over_tcp: bool) -> bytes:
    """An answer that is too long has the flag TC and only the records that fit.  The asker then tries TCP."""
    options = b""
    bytes_max = PLAIN_UDP_BYTES
    if query.edns is not None:
        ttl = (code >> 4) << 24 | query.edns.flags & DNSSEC_OK  # it begins with the upper bits of the code
        options = b"\0" + _RECORD.pack(TYPE_OPT, UDP_BYTES_MAX, ttl, 0)
        bytes_max = min(max(query.edns.udp_bytes, PLAIN_UDP_BYTES), UDP_BYTES_MAX)
    if over_tcp:
        bytes_max = TCP_BYTES_MAX

    copied = query.flags & (OPCODE | RECURSION_DESIRED | CHECKING_DISABLED)
    flags = IS_RESPONSE | RECURSION_AVAILABLE | copied | code & 0xF
    if code in (0, NO_SUCH_NAME):
        flags |= AUTHORITATIVE
    room = bytes_max - HEADER.size - len(query.question) - len(options)
    answers = []
    for type, ttl_s, data in records:
        encoded = _NAME_OF_QUESTION + _RECORD.pack(type, CLASS_IN, ttl_s, len(data)) + data
        room -= len(encoded)
        if room < 0:
            flags |= TRUNCATED
            break
        answers.append(encoded)
    header = HEADER.pack(query.id, flags, bool(query.question), len(answers), 0, bool(options))
    return b"".join([header, query.question, *answers, options])
