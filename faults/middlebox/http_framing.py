"""Finds the parts of HTTP/1 messages in one direction of a connection (RFC 9112), however its bytes are split.

A server's parser refuses what is doubtful, and hides where a part begins.  This reader must do the opposite.  It
accepts all that a recipient may accept, such as a bare LF or a folded header, because a connection that it cannot
follow gets no faults.  And it gives each part's offset, because an error takes the place of the bytes from there on.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from typing import Literal, NamedTuple

from faults.middlebox.protocols import TOKEN

LINE_BYTES_MAX = 1 << 20
_REQUEST_LINE = re.compile(rb"(%b)\s+(\S+)\s+HTTP/1\.\d" % TOKEN)
_STATUS_LINE = re.compile(rb"HTTP/1\.\d\s+(\d{3})(\s.*)?", re.DOTALL)
_BEFORE_FINAL_STATUS = re.compile(rb"HTTP/1\.\d[ \t]+(?=[2-9])")
_CHUNK_LINE = re.compile(rb"([0-9A-Fa-f]+)\s*(;.*)?", re.DOTALL)
_LENGTH = re.compile(rb"\d{1,40}")
_BINARY = re.compile(rb"[\x00-\x08\x0e-\x1f]")
_CONTENT_LENGTH, _TRANSFER_ENCODING = b"content-length", b"transfer-encoding"

Framing = int | Literal["chunked", "until-close"]
"""How a body ends.  A number is its length."""


class CannotFollow(Exception):
    """The bytes are no HTTP/1."""


class RequestHead(NamedTuple):
    method: bytes
    target: bytes


class FinalStatus(NamedTuple):
    """The first digit of a status has shown that the response is not an interim one."""

    at: int


class ResponseHead(NamedTuple):
    status: int


class Content(NamedTuple):
    """Some bytes of a body that has a length or is chunked."""

    at: int
    length: int


class End(NamedTuple):
    """The message is complete."""


Part = RequestHead | FinalStatus | ResponseHead | Content | End


class Reader:
    """Reads requests, or else responses.  After each head, its user must call `expect_body` before it goes on."""

    def __init__(self, *, of_requests: bool) -> None:
        self._of_requests = of_requests
        self._read_line: Callable[[bytes], Part | None] = self._start_line
        self._line = bytearray()  # as far as it has come
        self._head: RequestHead | ResponseHead | None = None
        self._fields: dict[bytes, bytes] = {}  # only those about framing
        self._field_name = b""
        self._framing: Framing | None = None  # while a body is read
        self._content_left = 0  # of the body, or of its chunk

    def read(self, data: bytes) -> Iterator[Part]:
        """Yield the parts that these bytes bring, with offsets into them.  Raises CannotFollow."""
        at = 0
        while at < len(data) and self._framing != "until-close":
            if self._content_left:
                length = min(self._content_left, len(data) - at)
                self._content_left -= length
                yield Content(at, length)
                at += length
            else:
                end = data.find(b"\n", at) + 1 or len(data)
                yield from self._add_to_line(data[at:end], at)
                at = end
            if isinstance(self._framing, int) and not self._content_left:
                yield self._end()

    def declared_framing(self) -> Framing | None:
        """Return what the latest head says about its body, if anything (RFC 9112, 6.3).  Raises CannotFollow."""
        codings = [coding for coding in self._list(_TRANSFER_ENCODING) if coding != b"identity"]
        if codings:
            return "chunked" if codings[-1] == b"chunked" else "until-close"
        lengths = self._list(_CONTENT_LENGTH)
        if not lengths:
            return None
        if not all(map(_LENGTH.fullmatch, lengths)) or len(set(map(int, lengths))) > 1:
            raise CannotFollow
        return int(lengths[0])

    def expect_body(self, framing: Framing) -> None:
        self._framing = framing
        if isinstance(framing, int):
            self._content_left = framing
        else:
            self._read_line = self._chunk_line

    def _list(self, name: bytes) -> list[bytes]:
        elements = (element.strip() for element in self._fields.get(name, b"").lower().split(b","))
        return [element for element in elements if element]

    def _add_to_line(self, piece: bytes, at: int) -> Iterator[Part]:
        known = len(self._line)
        self._line += piece
        if len(self._line) > LINE_BYTES_MAX:
            raise CannotFollow
        if self._head is None:
            if _BINARY.search(piece):  # another protocol may never send the end of a line
                raise CannotFollow
            version = None if self._of_requests else _BEFORE_FINAL_STATUS.match(self._line)
            if version and version.end() >= known:
                yield FinalStatus(at + version.end() - known)
        if piece.endswith(b"\n"):
            line = bytes(self._line).rstrip(b"\r\n")
            self._line.clear()
            if (part := self._read_line(line)) is not None:
                yield part

    def _start_line(self, line: bytes) -> None:
        line = line.strip()
        if not line:
            return
        if self._of_requests and (request := _REQUEST_LINE.fullmatch(line)):
            self._head = RequestHead(request[1], request[2])
        elif not self._of_requests and (status := _STATUS_LINE.fullmatch(line)):
            self._head = ResponseHead(int(status[1]))
        else:
            raise CannotFollow
        self._fields, self._field_name = {}, b""
        self._read_line = self._field_line

    def _field_line(self, line: bytes) -> Part | None:
        if not line:
            return self._head
        is_folded = line.startswith((b" ", b"\t"))
        if is_folded:
            addition = line
        else:
            name, _, value = line.partition(b":")
            self._field_name, addition = name.rstrip().lower(), b"," + value
        if self._field_name in (_CONTENT_LENGTH, _TRANSFER_ENCODING):
            joined = self._fields[self._field_name] = self._fields.get(self._field_name, b"") + addition
            if len(joined) > LINE_BYTES_MAX:
                raise CannotFollow
        return None

    def _chunk_line(self, line: bytes) -> None:
        size = _CHUNK_LINE.fullmatch(line)
        if size is None:
            raise CannotFollow
        self._content_left = int(size[1], 16)
        self._read_line = self._end_of_chunk if self._content_left else self._trailer_line

    def _end_of_chunk(self, line: bytes) -> None:
        if line:
            raise CannotFollow
        self._read_line = self._chunk_line

    def _trailer_line(self, line: bytes) -> End | None:
        return None if line else self._end()

    def _end(self) -> End:
        self._head = self._framing = None
        self._read_line = self._start_line
        return End()
