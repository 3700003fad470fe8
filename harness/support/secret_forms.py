"""Finds known secrets in a text: as they are, encoded, or cut off.

Each secret has several *forms*, such as its Base64 and its spelling in a URL.  Each form is divided into short
*anchors*.  One pass over the text finds the anchors of all secrets, and each hit is extended to both sides while the
text agrees with the form.  That gives the whole form, or a *piece* of it.  The beginning and the end of a form are
always anchors, and any piece of 11 characters has one.

Cannot see: a hash of a secret, an encrypted one, or two encodings on top of each other, except for JSON within JSON.
"""

from __future__ import annotations

import html
import json
import re
from base64 import b64encode
from collections.abc import Iterable, Iterator
from itertools import groupby
from typing import NamedTuple
from urllib.parse import quote, quote_plus

ANCHOR = 6
PIECE, RANDOM_PIECE = 12, 8
"""So many bytes of a secret give it away, even without a sign that they were cut off."""
SECRET_MAX = 4096
CUTS = ("...", "…", "***")
_TO_URL_SAFE = str.maketrans("+/", "-_")


class Form(NamedTuple):
    text: str
    secret: str
    width: float = 1
    """The characters that stand for one byte of the secret."""


class Hit(NamedTuple):
    start: int
    end: int
    secret: str
    is_whole: bool


def forms_of(secret: str) -> list[Form]:
    spelling = secret[:SECRET_MAX]
    raw = spelling.encode(errors="surrogateescape")
    in_json = json.dumps(spelling)[1:-1]
    in_url = quote(raw, safe="")
    escaped = [
        spelling,
        in_json,
        json.dumps(spelling, ensure_ascii=False)[1:-1],
        json.dumps(in_json)[1:-1],
        in_json.replace("/", r"\/"),
        re.sub("[<>&]", lambda sign: f"\\u{ord(sign[0]):04x}", in_json),  # as Go writes JSON
        repr(spelling)[1:-1],
        repr(raw)[2:-1],
        spelling.replace("$", "$$"),  # as Compose writes it
        html.escape(spelling),
        html.escape(spelling, quote=False),
        in_url,
        re.sub("%..", lambda escape: escape[0].lower(), in_url),
        quote(raw),
        quote_plus(raw),
    ]
    forms = [Form(text, secret) for text in escaped]
    forms += [Form(text, secret, 4 / 3) for text in _in_base64(raw)]
    if len(raw) >= ANCHOR:
        forms += [Form(text, secret, 2) for text in (raw.hex(), raw.hex().upper())]
        forms += [Form(gap.join(map(str, raw)), secret, 4) for gap in (" ", ", ")]  # as Go and Rust print bytes
    return list(dict.fromkeys(forms))


def _in_base64(raw: bytes) -> Iterator[str]:
    """Within a longer value, the Base64 of a secret depends on its offset.  Its neighbours change only the edges."""
    texts = [b64encode(raw).decode()]
    for offset in range(3) if len(raw) >= ANCHOR else ():
        first, last = (8 * offset + 5) // 6, 8 * (offset + len(raw)) // 6
        texts.append(b64encode(bytes(offset) + raw).decode()[first:last])
    for text in texts:
        yield text
        yield text.translate(_TO_URL_SAFE)


class Finder:
    def __init__(self, secrets: Iterable[str]) -> None:
        self._anchors: dict[str, list[tuple[Form, int]]] = {}
        for secret in secrets:
            for form in forms_of(secret):
                last = max(0, len(form.text) - ANCHOR)
                for offset in (*range(0, last, ANCHOR), last):
                    self._anchors.setdefault(form.text[offset : offset + ANCHOR], []).append((form, offset))
        self._pattern = re.compile(_any_of(sorted(self._anchors)) if self._anchors else "(?!)")

    def hits(self, text: str) -> Iterator[Hit]:
        """Yield the whole forms and the telling pieces.  They may overlap."""
        reached: dict[tuple[Form, int], int] = {}
        position = 0
        while match := self._pattern.search(text, position):
            at = match.start()
            position = at + 1
            for length in range(1, len(match[0]) + 1):  # a short form may be the beginning of a longer anchor
                for form, offset in self._anchors.get(match[0][:length], ()):
                    origin = at - offset
                    if reached.get((form, origin), 0) > at:
                        continue
                    start, end = _extended(text, at, form.text, origin)
                    reached[form, origin] = end
                    is_whole = end - start == len(form.text)
                    counts = _is_no_part_of_a_word if is_whole else _is_telling
                    if counts(text, start, end, form):
                        yield Hit(start, end, form.secret, is_whole)


def _extended(text: str, at: int, form: str, origin: int) -> tuple[int, int]:
    """Return the range around `at` in which the text agrees with a form that would begin at `origin`."""
    start = end = at
    while start > max(0, origin) and text[start - 1] == form[start - 1 - origin]:
        start -= 1
    while end < min(len(text), origin + len(form)) and text[end] == form[end - origin]:
        end += 1
    return start, end


def is_plain(value: str) -> bool:
    """A short word or number may be a part of an innocent one, as "admin" is of "administrator"."""
    return len(value) < PIECE and (value.isalpha() or value.isdigit())


def _is_no_part_of_a_word(text: str, start: int, end: int, form: Form) -> bool:
    if not is_plain(form.text) or (form.width > 1 and len(form.text) >= RANDOM_PIECE):
        return True
    begins = not text[max(0, start - 1) : start].isalnum() or text.endswith(("\\n", "\\r", "\\t"), 0, start)
    return begins and not text[end : end + 1].isalnum()


def _is_telling(text: str, start: int, end: int, form: Form) -> bool:
    piece = text[start:end]
    size = len(piece) / form.width
    if "://" in form.secret or len(set(piece)) < 4:  # any log has pieces of URLs, and rows of zeros
        return False
    if text.startswith(CUTS, end) or text.endswith(CUTS, 0, start):
        return size >= ANCHOR
    is_mixed = any(map(str.isdigit, piece)) and any(map(str.isalpha, piece))
    if is_mixed or form.width > 1:
        return size >= RANDOM_PIECE
    return size >= PIECE and end == len(text)  # a limit of length may have cut the text here


def _any_of(words: Iterable[str]) -> str:
    """Return a pattern for sorted words in the form of a tree.  A flat list would be tried word by word."""
    branches = []
    may_end = False
    for first, group in groupby(words, key=lambda word: word[:1]):
        if first:
            branches.append(re.escape(first) + _any_of(word[1:] for word in group))
        else:
            may_end = True
    if not branches:
        return ""
    if may_end:
        return f"(?:{'|'.join(branches)})?"
    return branches[0] if len(branches) == 1 else f"(?:{'|'.join(branches)})"
