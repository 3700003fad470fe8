"""The secrets of a packed folder, each with its placeholder.

Each secret becomes a word such as SECRET_1, the same in all files.  So a server and its client still agree on their
password, and a run usually works with the placeholders.
"""

from __future__ import annotations

import re
from base64 import b64decode, b64encode
from collections.abc import Iterable
from typing import NamedTuple

from harness.support.redaction import Secrets
from harness.support.secret_names import PREFIX, is_value

DISTINCT_FROM = 4
"""A shorter value, such as "pw", is more likely something else wherever it occurs.  So it is not replaced."""
_HEX_KEY = re.compile(r"(?:[\da-fA-F]{16}){2,}")
_BASE64_KEY = re.compile(r"[A-Za-z\d+/]{22}==|[A-Za-z\d+/]{43}=|[A-Za-z\d+/]{86}==")


class Secret(NamedTuple):
    placeholder: str
    name: str
    source: str
    """The file in which it was found first, or words such as "the environment"."""


class Placeholders:
    """The secrets found so far.  `public` words hide nothing, such as "postgres" as that server's password."""

    def __init__(self, public: Iterable[str] = ()) -> None:
        self._public = {word.lower() for word in public}
        self.found: dict[str, Secret] = {}
        """By their values."""
        self.by_spelling: dict[str, str] = {}
        """The placeholder for each text that is replaced."""
        self._secrets = Secrets({})

    def is_harmless(self, value: str) -> bool:
        return value.lower() in self._public or not is_value(value)

    def add(self, name: str, value: str, source: str, *, spellings: Iterable[str] = ()) -> str:
        """Return the placeholder.  `spellings` are the texts by which a file writes the value, such as folded lines."""
        if value not in self.found:
            placeholder = self.by_spelling.get(value) or _placeholder(len(self.found) + 1, value)
            self.found[value] = Secret(placeholder, name, source)
            for spelling in (value, *spellings):
                if len(spelling) >= DISTINCT_FROM:
                    self.by_spelling.setdefault(spelling, placeholder)
        return self.found[value].placeholder

    @property
    def secrets(self) -> Secrets:
        if self._secrets.placeholders != self.by_spelling:
            self._secrets = Secrets(dict(self.by_spelling))
        return self._secrets

    def in_variable(self, value: str) -> str:
        """Return a variable's value with its placeholders.  It gets one even if it is too short or common for files."""
        return self.found[value].placeholder if value in self.found else self.secrets.in_source(value)


def _placeholder(number: int, value: str) -> str:
    """A program decodes a key, and checks its length.  So a key's placeholder has its encoding and its length."""
    word = f"{PREFIX}{number}"
    if _HEX_KEY.fullmatch(value):
        return word.encode().ljust(len(value) // 2, b".").hex()
    if _BASE64_KEY.fullmatch(value):
        return b64encode(word.encode().ljust(len(b64decode(value)), b".")).decode()
    return word
