"""Replaces secrets in the text of nodes and adapters, at the places where that text enters the harness.

Those places are the recorder of a run, the errors that end a run, the files that a run keeps, and whatever a user's
code prints in the harness's own process.  All reports are made from these, so no report needs to redact.

A value is a secret because of where it came from.  Each value of the environment is one, unless it is too short or
plainly public.  `harness.subjects.secrets` adds those of env files and of the subject file.  A secret becomes the name
of its variable, such as ${DATABASE_URL}.  So two runs with different secrets have the same history.

Checkers read data, and people read text, so the two are redacted differently:

    text   loses each secret, each telling piece of one, and each password that its surroundings give away
    data   loses only whole secrets.  So different values stay different, and a signature is not damaged by chance

A string of data that is only a number or a word in lower case stays, because it may be a keyword, such as "serving".
"""

from __future__ import annotations

import os
import re
import sys
from collections.abc import Container, Iterable, Iterator, Mapping
from contextlib import contextmanager, redirect_stderr, redirect_stdout
from functools import lru_cache
from pathlib import Path
from typing import Any, TextIO, TypeVar, cast
from urllib.parse import unquote

import msgspec

from harness.support.random_words import random_words
from harness.support.secret_forms import Finder, Hit, is_plain
from harness.support.secret_names import URL_PASSWORD, passwords_in_log

T = TypeVar("T")

CHARACTERS_MIN, DIGITS_MIN = 6, 8
"""A shorter value occurs in any log by chance."""
UNNAMED = "***"
"""Stands for a password whose origin is not known."""
TEXT_FIELDS = {"text", "texts", "error", "message", "traceback", "output", "note", "label", "stacks"}
BLOCK_BYTES = 16 << 20

_PUBLIC_NAME = re.compile(
    r"(SUDO_)?USER|LOGNAME|HOSTNAME|LANG(UAGE)?|LC_[A-Z]+|(COLOR)?TERM|TZ|DEBIAN_FRONTEND|SUDO_COMMAND"
    r"|DOCKER_(HOST|CONTEXT)|COMPOSE_(FILE|PROFILES|PROJECT_NAME)|(PYTEST|KNHK_HARNESS)_\w+"
    r"|GITHUB_(ACTION|ACTOR|EVENT|JOB|REF|REPOSITORY|RUN|SHA|WORKFLOW)(_ID|_NAME|_OWNER|_TYPE)?"
    r"|CI_(COMMIT|JOB|PIPELINE|PROJECT)_(BRANCH|ID|NAME|REF_NAME|SHA|SOURCE|STAGE)"
)
_PUBLIC_VALUE = re.compile(
    r"(?i)v?\d+(\.\d+)+(:\d+)?|localhost(:\d+)?|default|(en|dis)abled|always|warning|critical"
    r"|development|testing|staging|production"
)
_KEYWORD = re.compile(r"[a-z_-]+|\d+")


class Secrets:
    """Replaces each key of `placeholders` by its value."""

    def __init__(self, placeholders: Mapping[str, str]) -> None:
        self.placeholders = placeholders
        self.finder = Finder(placeholders)

    def in_text(self, text: str) -> str:
        text = self._replace(text, self.finder.hits(text))
        for password in passwords_in_log(text):
            text = text.replace(password[0], _without_password(password))
        return text

    def in_source(self, text: str) -> str:
        """Replace whole secrets, and nothing else."""
        return self._replace(text, (hit for hit in self.finder.hits(text) if hit.is_whole))

    def in_data(self, value: T) -> T:
        """Return a copy of a struct or of plain data.  Its TEXT_FIELDS count as text, except in a client's `value`."""
        return cast(T, self._copy(value, TEXT_FIELDS, is_text=False))

    def _copy(self, value: Any, text_fields: Container[str], *, is_text: bool) -> Any:
        if isinstance(value, str):
            return self.in_text(value) if is_text else self._in_string(value)
        if isinstance(value, msgspec.Struct):
            fields = self._copy(msgspec.structs.asdict(value), text_fields, is_text=is_text)
            return msgspec.structs.replace(value, **fields)
        if isinstance(value, dict):
            return {
                self._copy(key, (), is_text=False): self._copy(
                    item, () if key == "value" else text_fields, is_text=is_text or key in text_fields
                )
                for key, item in value.items()
            }
        if isinstance(value, list | tuple):
            items = [item if type(item) is int else self._copy(item, text_fields, is_text=is_text) for item in value]
            return getattr(value, "_make", type(value))(items)  # a named tuple takes its fields one by one
        return value

    def _in_string(self, text: str) -> str:
        if len(text) < CHARACTERS_MIN or _KEYWORD.fullmatch(text):
            return text
        return URL_PASSWORD.sub(_without_password, self.in_source(text))

    def _replace(self, text: str, hits: Iterable[Hit]) -> str:
        """Of hits that overlap, the one that begins first gives its placeholder to all."""
        parts = []
        position = 0
        for hit in sorted(hits, key=lambda hit: (hit.start, -hit.end, not hit.is_whole)):
            if hit.start >= position:
                parts += [text[position : hit.start], self.placeholders[hit.secret]]
            position = max(position, hit.end)
        return "".join([*parts, text[position:]])

    def in_file(self, file: Path) -> None:
        """Redact the copy of a node's file in place.  Raises OSError."""
        with file.open("r+b") as stream:
            if b"\0" not in stream.read(BLOCK_BYTES):
                text = file.read_bytes().decode(errors="surrogateescape")
                file.write_bytes("".join(map(self.in_text, text.splitlines(True))).encode(errors="surrogateescape"))
                return
            # A binary file keeps its offsets.  It also keeps short words, which may be a part of its format.
            for offset in range(0, file.stat().st_size, BLOCK_BYTES // 2):
                block = os.pread(stream.fileno(), BLOCK_BYTES, offset).rstrip(b"\0").decode("latin-1")
                for hit in self.finder.hits(block):
                    if hit.is_whole and not is_plain(hit.secret):
                        os.pwrite(stream.fileno(), b"*" * (hit.end - hit.start), offset + hit.start)


def _without_password(match: re.Match[str]) -> str:
    if re.fullmatch(r"\$\{[^}]+\}|SECRET_\d+", match["bare"]):  # it is a placeholder already
        return match[0]
    start, end = (position - match.start() for position in match.span("bare"))
    return match[0][:start] + UNNAMED + match[0][end:]


def secrets_of_variable(name: str, value: str) -> Iterator[str]:
    """Yield the value of a variable unless it is public, and each part that a program may print alone."""
    for match in URL_PASSWORD.finditer(value):
        yield from (password for password in (match["bare"], unquote(match["bare"])) if len(password) >= CHARACTERS_MIN)
    value = value.strip()
    is_short = len(value) < (DIGITS_MIN if value.isdigit() else CHARACTERS_MIN)
    if is_short or _PUBLIC_NAME.fullmatch(name) or _PUBLIC_VALUE.fullmatch(value) or _is_path(value):
        return
    yield value
    yield from (match["bare"] for match in passwords_in_log(value))
    yield from (word[0] for word in random_words(value))


def _is_path(value: str) -> bool:
    """Whether the value is a path of this machine, or begins a list of paths.  A key in Base64 may begin with "/"."""
    first = value.partition(os.pathsep)[0]
    top = re.match(r"/[^/]+", first)
    return os.path.lexists(top[0] if top else first) and "://" not in value


_of_subjects: dict[str, str] = {}
"""The names of the secrets that the subjects of this process have added, by their values."""
_public_words: frozenset[str] = frozenset()


def remember(names: Mapping[str, str], public_words: frozenset[str]) -> None:
    """Add secrets with their names.  From now on, a variable whose value is among `public_words` is no secret."""
    global _public_words
    _of_subjects.update(names)
    _public_words = public_words


def known_secrets(published: str = "") -> Secrets:
    """Return the secrets of this process, except for those in `published`, a text that a run stores in any case."""
    variables = frozenset(item for item in os.environ.items() if item[0] != "PYTEST_CURRENT_TEST")
    names = {value: name for value, name in _of_environment(variables).items() if value not in _public_words}
    names |= _of_subjects
    return _secrets(frozenset(item for item in names.items() if item[0] not in published))


@lru_cache(maxsize=1)
def _of_environment(variables: frozenset[tuple[str, str]]) -> dict[str, str]:
    return {secret: name for name, value in sorted(variables) for secret in secrets_of_variable(name, value)}


@lru_cache(maxsize=4)
def _secrets(names: frozenset[tuple[str, str]]) -> Secrets:
    return Secrets({value: f"${{{name}}}" for value, name in sorted(names)})


def redact(text: str) -> str:
    return known_secrets().in_text(text)


class _RedactedStream:
    def __init__(self, stream: TextIO) -> None:
        self._stream = stream

    def write(self, text: str) -> int:
        self._stream.write(redact(text))
        return len(text)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._stream, name)


@contextmanager
def redacted_prints() -> Iterator[None]:
    """Redact what a user's code prints or logs in this process while the block runs."""
    if isinstance(sys.stderr, _RedactedStream):
        yield
        return
    stdout, stderr = (cast(TextIO, _RedactedStream(stream)) for stream in (sys.stdout, sys.stderr))
    with redirect_stdout(stdout), redirect_stderr(stderr):
        yield
