"""Makes a subject's text storable if it has half of a surrogate pair.

Such a half comes from a program that cuts UTF-16 in the middle of a character, or from bytes that Python has decoded
with `surrogateescape`.  UTF-8 cannot hold it, and msgspec neither writes nor reads it.  So it becomes the six
characters of its escape, such as `\\ud83d`.  Unlike a question mark, the escape keeps two different values different.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any, TypeVar, cast

import msgspec

T = TypeVar("T")

_ESCAPE = re.compile(rb"\\(?:ud[89ab]\w\w\\ud[c-f]\w\w|(?P<half>ud[89a-f]\w\w)|.)", re.IGNORECASE)
"""Each escape of JSON matches, so that the second of two backslashes begins none."""


def escaped(value: T) -> T:
    """Return a copy of a text, or of lists, dicts and structs with texts, in which each half is escaped."""
    return cast(T, _escaped(value))


def _escaped(value: Any) -> Any:
    if isinstance(value, str):
        return value if value.isascii() else value.encode(errors="backslashreplace").decode()
    if isinstance(value, dict):
        return {_escaped(key): _escaped(part) for key, part in value.items()}
    if type(value) in (list, tuple, set, frozenset):
        return type(value)(map(_escaped, value))
    if isinstance(value, msgspec.Struct):
        return msgspec.structs.replace(value, **_escaped(msgspec.structs.asdict(value)))
    return value


_encode = msgspec.json.Encoder(enc_hook=lambda _other: None).encode


def storable(value: T) -> T:
    """Do what `escaped` does.  It is much faster for a value without a half, which it returns as it is."""
    try:
        _encode(value)
    except UnicodeEncodeError:
        return escaped(value)
    except (TypeError, ValueError, RecursionError):  # whoever stores the value says what is wrong with it
        pass
    return value


def decode_json(text: bytes | bytearray | msgspec.Raw) -> Any:
    """Do what `msgspec.json.decode` does, but escape each half in place of refusing the text."""
    try:
        return msgspec.json.decode(text)
    except msgspec.DecodeError:
        return msgspec.json.decode(with_halves_replaced(bytes(text), lambda half: b"\\" + half.lower()))


def with_halves_replaced(text: bytes, replaced: Callable[[bytes], bytes]) -> bytes:
    """Return a JSON text in which `replaced` has changed the escape of each half."""
    return _ESCAPE.sub(lambda found: replaced(found[0]) if found["half"] else found[0], text)
