"""Writes the responses that `http-error` gives to a caller."""

from __future__ import annotations

import json
from http import HTTPStatus

VERSION = b"HTTP/1.1 "
RETRY_AFTER_S = 1
_OF_PROXIES = (HTTPStatus.BAD_GATEWAY, HTTPStatus.GATEWAY_TIMEOUT)


def error_response(code: int, method: bytes, *, announces_close: bool = True) -> bytes:
    """Return the response from its status on, which follows a `VERSION`.

    A service's JSON shows a caller that ignores the status.  A proxy's HTML shows one that expects only JSON.
    """
    status = HTTPStatus(code)
    if status in _OF_PROXIES:
        type, body = "text/html", f"<html><body>{code} {status.phrase}</body></html>"
    else:
        type, body = "application/json", json.dumps({"error": status.phrase})
    head = [f"{code} {status.phrase}", f"Content-Type: {type}", f"Content-Length: {len(body)}"]
    if status is HTTPStatus.TOO_MANY_REQUESTS:
        head.append(f"Retry-After: {RETRY_AFTER_S}")
    if announces_close:
        head.append("Connection: close")
    if method == b"HEAD":
        body = ""
    return "\r\n".join([*head, "", body]).encode()
