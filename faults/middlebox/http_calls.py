"""Pairs the requests of one HTTP/1 connection with its responses, and finds the places at which an error can hit."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass, field
from http import HTTPStatus
from typing import NamedTuple

from faults.middlebox.http_choice import Moment
from faults.middlebox.http_framing import (
    CannotFollow,
    Content,
    FinalStatus,
    Framing,
    Reader,
    RequestHead,
    ResponseHead,
)
from faults.middlebox.protocols import UNREADABLE, UPGRADED, route_of

PIPELINED_MAX = 10_000
_WITHOUT_BODY = (HTTPStatus.NO_CONTENT, HTTPStatus.NOT_MODIFIED)


@dataclass
class Call:
    method: bytes
    route: str
    lacks: set[Moment] = field(default_factory=lambda: {"before", "after", "body"})
    """The moments that it has not had so far."""
    has_successor: bool = False
    """Whether the server has got a later request on the connection."""
    has_passed: bool = False


class Begun(NamedTuple):
    """The head of the request is complete."""

    call: Call
    is_pipelined: bool


class Chance(NamedTuple):
    """An error can hit the call.  The caller must still get the response's new bytes up to the offset `at`."""

    call: Call
    moment: Moment
    at: int = 0


class Passed(NamedTuple):
    """No error can hit the call any more."""

    call: Call


Step = Begun | Chance | Passed


class Calls:
    """Those of one connection.  Whether it is kept alive is left to its ends.  Both methods raise CannotFollow."""

    def __init__(self) -> None:
        self.turned_into = ""
        """After CannotFollow: the protocol that no error has hit, or "" if the connection has had no such calls."""
        self._requests, self._responses = Reader(of_requests=True), Reader(of_requests=False)
        self._unanswered: deque[Call] = deque()
        self._is_within_request = False
        self._is_interim = False

    def read_requests(self, data: bytes) -> Iterator[Step]:
        # An error in place of these bytes would also take the rest of an earlier request, or overtake its response.
        is_first = not self._is_within_request and not self._unanswered
        for part in self._requests.read(data):
            if isinstance(part, RequestHead):
                call = self._begin(part)
                yield Begun(call, is_pipelined=not is_first)
                if is_first:
                    yield _chance(call, "before")
                is_first = False
            elif not isinstance(part, Content):
                self._is_within_request = False

    def _begin(self, head: RequestHead) -> Call:
        self.turned_into = UNREADABLE
        framing = self._requests.declared_framing() or 0
        if framing == "until-close" or len(self._unanswered) >= PIPELINED_MAX:
            raise CannotFollow
        self._requests.expect_body(framing)
        self._is_within_request = True
        if self._unanswered:
            self._unanswered[-1].has_successor = True
        self._unanswered.append(Call(head.method, route_of(head.method, head.target)))
        return self._unanswered[-1]

    def read_responses(self, data: bytes) -> Iterator[Step]:
        for part in self._responses.read(data):
            if not self._unanswered:  # such as a 408, with which a server closes an idle connection
                self.turned_into = ""
                raise CannotFollow
            call = self._unanswered[0]
            if isinstance(part, FinalStatus):
                yield _chance(call, "after", part.at)
            elif isinstance(part, ResponseHead):
                yield from self._read_head(call, part.status)
            elif isinstance(part, Content):
                if not call.has_passed:
                    yield _chance(call, "body", part.at + part.length // 2)
                    yield from _pass(call)
            elif not self._is_interim:
                yield from _pass(self._unanswered.popleft())

    def _read_head(self, call: Call, status: int) -> Iterator[Step]:
        is_tunnel = call.method == b"CONNECT" and 200 <= status < 300
        if is_tunnel or status == HTTPStatus.SWITCHING_PROTOCOLS:
            yield from _pass(call)
            self.turned_into = UPGRADED
            raise CannotFollow
        self._is_interim = status < 200
        framing = self._framing_of_response(call, status)
        self._responses.expect_body(framing)
        if framing == "until-close":  # no caller could notice a cut
            yield from _pass(call)

    def _framing_of_response(self, call: Call, status: int) -> Framing:
        if self._is_interim or status in _WITHOUT_BODY or call.method == b"HEAD":
            return 0
        framing = self._responses.declared_framing()
        return "until-close" if framing is None else framing


def _chance(call: Call, moment: Moment, at: int = 0) -> Chance:
    call.lacks.discard(moment)
    return Chance(call, moment, at)


def _pass(call: Call) -> Iterator[Passed]:
    if not call.has_passed:
        call.has_passed = True
        yield Passed(call)
