"""The lines of Maelstrom's protocol: one JSON object each, with `src`, `dest` and `body`."""

from __future__ import annotations

from typing import Any

import msgspec

from checkers.surrogates import decode_json, with_halves_replaced

Body = dict[str, Any]
LINE_SHOWN = 120


class ProtocolBroken(Exception):
    """The program cannot go on.  The message is one line with the program as its subject, such as "printed ..."."""


class Message(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The body stays as it was written, because only its receiver reads it."""

    id: int = 0
    src: str
    dest: str
    body: msgspec.Raw


_DECODER = msgspec.json.Decoder(Message)
_NO_JSON = (msgspec.DecodeError, UnicodeDecodeError, RecursionError)


def parse(line: bytes) -> Message:
    """Raises ProtocolBroken."""
    try:
        message = _decoded(line)
    except msgspec.ValidationError as error:
        raise ProtocolBroken(f"printed JSON that is no message ({error!s:.80}): {shown(line)}") from None
    except _NO_JSON:
        what = f"a line that is no JSON: {shown(line)}" if line.strip() else "an empty line"
        raise ProtocolBroken(f"printed {what}; standard output is only for messages, so log to stderr") from None
    if memoryview(message.body)[0] != ord("{"):
        raise ProtocolBroken(f"printed a message whose body is no object: {shown(line)}")
    return message


def _decoded(line: bytes) -> Message:
    """msgspec refuses half a surrogate pair even in a body that it only skips.  The receiver must get it unchanged."""
    try:
        return _DECODER.decode(line)
    except msgspec.DecodeError:
        masked = with_halves_replaced(line, lambda _half: b"\\ufffd")  # of the same length
        message = _DECODER.decode(masked)
    begin = masked.index(message.body)
    return msgspec.structs.replace(message, body=msgspec.Raw(line[begin : begin + len(message.body)]))


def body_of(message: Message) -> Body:
    """Raises ProtocolBroken."""
    try:
        body: Body = decode_json(message.body)
    except _NO_JSON as error:  # for example, a number is too large for a float
        raise ProtocolBroken(f"printed a body that cannot be read ({error}): {shown(bytes(message.body))}") from None
    return body


def line_of(id: int, src: str, dest: str, body: Body | msgspec.Raw) -> bytes:
    return msgspec.json.encode({"id": id, "src": src, "dest": dest, "body": body}) + b"\n"


def shown(text: bytes) -> str:
    """Return the start of a program's text, without characters that would act on a terminal."""
    start = text[:LINE_SHOWN].decode(errors="replace").strip()
    printable = "".join(character if character.isprintable() else "?" for character in start)
    return printable + ("..." if len(text.rstrip()) > LINE_SHOWN else "")


def as_text(value: Any) -> str:
    return shown(msgspec.json.encode(value))
