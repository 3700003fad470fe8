"""Notes which protocols the nodes use with each other, and the routes of their HTTP calls.

This happens in each run, so it keeps nothing for a connection, and only looks at how a segment's data begins.
"""

from __future__ import annotations

import re
from functools import lru_cache

HTTP, HTTP2, TLS = "http", "http2", "tls"
UPGRADED, UNREADABLE = "upgraded", "unreadable"
"""What a connection may turn into after it has begun as HTTP.  Only a run with HTTP errors notices these."""
PIPELINED = "pipelined"
"""A request was sent before the response to an earlier one, so no error could keep it from the server."""
TOKEN = rb"[-!#$%&'*+.^_`|~0-9A-Za-z]{1,64}"
"""The form of a method."""
ROUTES_MAX = 100
"""Of one caller."""
ROUTE_LENGTH_MAX = 120

greeting_at = re.compile(
    rb"(?P<http2>PRI \* HTTP/2\.0\r\n)"
    rb"|(?P<http>[\r\n]{0,8}(?P<method>[A-Z][-_A-Z]{2,31}) (?P<target>[!-~]{1,8192}) HTTP/1\.[01]\r?\n)"
    rb"|(?P<tls>\x16\x03[\x00-\x04]..\x01\x00..\x03)",  # a record with a ClientHello
    re.DOTALL,
).match
"""Matches a caller's first bytes, at an offset in a frame.  The name of the outer group is the protocol."""
_METHODS = (b"POST", b"HEAD", b"PATCH", b"DELETE", b"OPTIONS", b"CONNECT", b"TRACE", b"QUERY")
_ENDS_OF_METHODS = {method[start:] for method in _METHODS for start in range(1, len(method))}
"""A segment begins with one of these if a request was split within its method."""
_ORIGIN = re.compile(r"^https?://[^/]*", re.IGNORECASE)
_VERSION = re.compile(r"v\d{1,2}(\.\d+|(alpha|beta)\d*)?")
_ID = re.compile(r"[\d%@=]|^[a-f]{8,}$|.{41}")


@lru_cache(maxsize=256)
def route_of(method: bytes, target: bytes) -> str:
    """Return for example "POST /v1/orders/*/pay".  The query is left out, and "*" stands for what looks like an id."""
    path = _ORIGIN.sub("", target.decode("ascii", "replace").partition("?")[0]) or "/"
    parts = ("*" if _ID.search(part) and not _VERSION.fullmatch(part) else part for part in path.split("/"))
    return f"{method.decode()} {'/'.join(parts)}"[:ROUTE_LENGTH_MAX]


class Protocols:
    def __init__(self) -> None:
        self.used: dict[tuple[int, str], set[str]] = {}
        """The routes, by the caller and the protocol.  Only HTTP has any."""

    def note(self, caller: int, greeting: re.Match[bytes]) -> None:
        if greeting.lastgroup != HTTP:
            self.note_protocol(caller, str(greeting.lastgroup))
        elif greeting["method"] not in _ENDS_OF_METHODS:
            self.note_call(caller, route_of(greeting["method"], greeting["target"]))

    def note_protocol(self, caller: int, protocol: str) -> None:
        self.used.setdefault((caller, protocol), set())

    def note_call(self, caller: int, route: str) -> None:
        routes = self.used.setdefault((caller, HTTP), set())
        if len(routes) < ROUTES_MAX:
            routes.add(route)

    def listed(self) -> list[tuple[int, dict[str, object]]]:
        """Return the node and the data of an event for each use of a protocol."""
        used = sorted(self.used.items())
        return [(caller, {"protocol": protocol, "names": sorted(routes)}) for (caller, protocol), routes in used]
