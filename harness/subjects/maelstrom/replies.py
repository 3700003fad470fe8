"""Checks a program's reply to a client, as Maelstrom does.

A reply has the type of its request with "_ok", the fields of that type, and no others.  A reply of another form does
not end the run.  The outcome of its operation is unknown, and the error says what was wrong.

Go writes an empty list or map as null, so null counts as empty.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import msgspec

from harness.subjects.maelstrom.messages import Body, as_text

NO_SUCH_KEY, PRECONDITION_FAILED, UNAVAILABLE, NOT_SUPPORTED = 20, 22, 11, 10
DEFINITE_ERRORS = {
    1: "node-not-found",
    NOT_SUPPORTED: "not-supported",
    UNAVAILABLE: "temporarily-unavailable",
    12: "malformed-request",
    14: "abort",
    NO_SUCH_KEY: "key-does-not-exist",
    21: "key-already-exists",
    PRECONDITION_FAILED: "precondition-failed",
    30: "txn-conflict",
}
"""These codes say that the request had no effect.  After any other code, it may have had one."""
_NAMES = DEFINITE_ERRORS | {0: "timeout", 13: "crash"}
_OF_EACH_REPLY = ("type", "in_reply_to", "msg_id")


class ErrorReply(Exception):
    """The program has answered with an error."""

    def __init__(self, body: Body) -> None:
        code = body.get("code")
        self.code = code if type(code) is int else None
        words = "error without an integer code" if self.code is None else f"error {self.code}"
        if self.code in _NAMES:
            words += f" ({_NAMES[self.code]})"
        if body.get("text"):
            words += f": {as_text(body['text'])}"
        super().__init__(words)

    @property
    def is_definite(self) -> bool:
        return self.code in DEFINITE_ERRORS


def is_not_supported(error: str) -> bool:
    """Whether a history's error is the reply by which a program says that it has no such request."""
    return error.startswith(str(ErrorReply({"code": NOT_SUPPORTED})))


class MalformedReply(Exception):
    """The message says what is wrong with the reply."""


def checked(reply: Body, request_type: str, fields: Mapping[str, Any]) -> Body:
    """Return the reply.  `fields` has the type of each field.  Raises ErrorReply and MalformedReply."""
    expected = f"{request_type}_ok"
    if reply.get("type") == "error":
        raise ErrorReply(reply)
    if reply.get("type") != expected:
        raise MalformedReply(f'the reply to {request_type} has the type {as_text(reply.get("type"))}, not "{expected}"')
    if type(reply.get("msg_id", 0)) is not int:
        raise MalformedReply(f'{expected} has a "msg_id" that is no integer; leave the field out if there is none')
    for name in reply:
        if name not in fields and name not in _OF_EACH_REPLY:
            raise MalformedReply(f"{expected} has the field {as_text(name)}, which does not belong there")
    for name, shape in fields.items():
        if name not in reply:
            raise MalformedReply(f'{expected} lacks the field "{name}"')
        try:
            msgspec.convert(reply[name], shape)
        except msgspec.ValidationError as error:
            raise MalformedReply(f'{expected} has a wrong "{name}": {error}') from None
    return reply
