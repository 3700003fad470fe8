"""One HTTP request of an adapter's client, with its errors mapped to refused or unknown.

A refusal says that the request has had no effect.  If it has had one, the checkers convict a correct system.  An
unknown outcome is never wrong, and only proves less.  So a request is refused in two cases alone.

    No connection was made.     No byte of the request has left.
    The adapter names a status. Its author knows what this server means by it.

No status is a refusal by itself.  A 503 or 504 often follows a write that a majority has yet to confirm.  A 400 may
come after a part of the work.  A proxy that repeats a request can answer 404, 409 or 412, because its first attempt
has succeeded.  A 303 even follows a success.

The request is made here, and not by `urllib` or another library, because those follow redirects or try again.  A
refused connection could then be that of a second request.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Mapping
from typing import TYPE_CHECKING, Any, NamedTuple

from harness.subjects.adapter.adapter import ERROR_CHARACTERS_MAX, Refused

if TYPE_CHECKING:
    from http.client import HTTPConnection, HTTPMessage

DONE = (200, 201, 204)
"""Other statuses from 200 on do not say that all was done: a 202 only promises an attempt."""
BODY_BYTES_MAX = 16 * 1024 * 1024


class HttpAnswer(NamedTuple):
    status: int
    headers: HTTPMessage
    body: bytes

    def json(self) -> Any:
        return json.loads(self.body)


def http_request(
    connection: HTTPConnection,
    method: str,
    path: str,
    body: bytes | str | None = None,
    *,
    headers: Mapping[str, str] | None = None,
    ok: Collection[int] = (),
    refused: Collection[int] = (),
) -> HttpAnswer:
    """Send the request once, and return the answer if its status is 200, 201, 204 or in `ok`.

    Raises Refused if no connection can be made, or if the status is in `refused`.  Each other exception leaves the
    outcome unknown; that of another status is a RuntimeError.
    """
    if connection.sock is None:
        try:
            connection.connect()
        except OSError as error:
            connection.close()  # a failed TLS handshake leaves the plain socket behind
            raise Refused(f"no connection to {connection.host}:{connection.port}: {error}") from None
    try:
        answer = _exchange(connection, method, path, body, headers or {})
    except BaseException:
        connection.close()  # a late answer must not pass for that of the next request
        raise
    if answer.status in refused:
        raise Refused(_summary(answer))
    if answer.status not in DONE and answer.status not in ok:
        raise RuntimeError(_summary(answer))
    return answer


def _exchange(
    connection: HTTPConnection, method: str, path: str, body: bytes | str | None, headers: Mapping[str, str]
) -> HttpAnswer:
    encoded = body.encode() if isinstance(body, str) else body  # `http.client` would take Latin-1
    connection.request(method, path, encoded, headers)
    with connection.getresponse() as response:
        if response.status < 200:
            raise RuntimeError(f"status {response.status}, which is no final answer")
        content = response.read(BODY_BYTES_MAX + 1)
        if len(content) > BODY_BYTES_MAX:
            raise RuntimeError(f"the answer has more than {BODY_BYTES_MAX} bytes")
        if response.length:  # with a limit, `read` does not complain about an early end
            raise ConnectionError(f"the answer ended {response.length} bytes early")
        return HttpAnswer(response.status, response.headers, content)


def _summary(answer: HttpAnswer) -> str:
    text = answer.body[:ERROR_CHARACTERS_MAX].decode(errors="replace")
    return " ".join([f"status {answer.status}", *text.split()])
