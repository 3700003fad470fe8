"""Finds the values of secrets by their names, and puts placeholders in their place.

A value is a secret if its name ends like `password`, `token` or `api_key`, or if it is the password in a URL.  That is
a guess: a secret with another name is not found.  Each secret becomes a word such as SECRET_1, the same in all texts.
So a server and its client still agree on their password, and a run usually works with the placeholders.
"""

from __future__ import annotations

import ast
import json
import re
import shlex
from base64 import b64encode
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from pathlib import PurePath
from typing import NamedTuple
from urllib.parse import quote

PREFIX = "SECRET_"
DISTINCT_FROM = 4
"""A shorter value, such as "pw", is replaced only behind its name.  Elsewhere it is more likely something else."""
VALUE_CHARACTERS_MAX = 4096

_ENDING = (
    r"(?:pass(?:word|wd|phrase)|(?<![a-z])pass|requirepass|masterauth|[_.-]pwd|secret|token|credentials?|authorization"
    r"|(?:api|access|secret|private|auth|license|encrypt(?:ion)?|signing)[_.-]?key(?:[_.-]?id)?)"
)
_NAME = rf"(?<![\w.-])(?P<name>[\w.-]{{0,80}}{_ENDING})"
_QUOTED = r"""(?:[bu]?"(?P<double>[^"\n]+)"|[bu]?'(?P<single>[^'\n]+)')"""
_BARE = r"""(?P<bare>[^\s"'`\\<>-][^\s"'`\\<>]*)"""
_IN_CODE = (
    rf"""{_NAME}["'\]]{{0,2}}[ \t]*(?::[ \t]*\w+[ \t]*=|:=|[:=])[ \t]*{_QUOTED}""",  # password = "x"
    rf"""(?<=["'])(?=--|(?-i:[A-Z_\d]+)["']){_NAME}["'],\s*{_QUOTED}""",  # "--password", "x"; getenv("PASSWORD", "x")
    r"""://(?P<name>[^\s:/@"']{0,80}):(?P<bare>[^\s/@"']+)@""",
    r"""\b(?P<name>Bearer|Basic) (?P<bare>(?=[\w.~+/-]*[\d=])[\w.~+/=-]{8,})""",
)
_IN_SETTINGS = (
    rf"{_NAME}=(?!=){_BARE}",
    rf"(?=--){_NAME}[ \t]+(?:{_QUOTED}|{_BARE})",
    rf"^[ \t]*(?:- |export )?{_NAME}(?:[ \t]*[:=][ \t]*|[ \t]+)(?:{_QUOTED}|{_BARE})[ \t\r]*(?:#.*)?$",
    rf"\$\{{{_NAME}:?[-=](?P<bare>[^}}\s]+)\}}",  # the default of a variable
    rf"<{_NAME}>(?P<bare>[^<\s]+)</",
)
_IN_GRADLE = (rf"{_NAME}[ \t(]+{_QUOTED}",)  # password 'x'; in other files, that is often prose
_CODE = {".py", ".js", ".mjs", ".ts", ".go", ".rs", ".java", ".kt", ".rb", ".c", ".cc", ".cpp", ".cs", ".clj", ".exs"}
"""In such a file, a bare word behind a name is a variable."""
_NO_VALUE = re.compile(
    rf"(?i:true|false|yes|no|on|off|null|none|{_ENDING})|{PREFIX}\d+|\W+|[$%]\W?\w+\W?|.*\{{[^}}]*\}}?.*|\.{{0,2}}/\S*/\S*"
)
"""A switch, the name of a variable, a template, or the path of a file that has the secret."""


class Secret(NamedTuple):
    placeholder: str
    name: str
    source: str
    """The file in which it was found first, or words such as "the environment"."""


def is_secret_name(name: str) -> bool:
    return re.fullmatch(_NAME, name, re.IGNORECASE) is not None


class Secrets:
    """The secrets found so far.  `public` words hide nothing, such as "postgres" as that server's password."""

    def __init__(self, public: Iterable[str] = ()) -> None:
        self._public = {word.lower() for word in public}
        self.found: dict[str, Secret] = {}
        """By their values."""

    def add(self, name: str, value: str, source: str) -> None:
        if not 0 < len(value) <= VALUE_CHARACTERS_MAX or value.lower() in self._public or _NO_VALUE.fullmatch(value):
            return
        self.found.setdefault(value, Secret(f"{PREFIX}{len(self.found) + 1}", name, source))

    def find_in_table(self, table: Mapping[str, object], source: str) -> None:
        """Search variables, or a table of TOML or JSON with all that is nested in it."""
        for name, value in table.items():
            for item in value if isinstance(value, list | tuple) else [value]:
                if isinstance(item, Mapping):
                    self.find_in_table(item, source)
                elif isinstance(item, str) and is_secret_name(name):
                    self.add(name, item, source)
                elif isinstance(item, str):
                    self._search(item, _IN_CODE + _IN_SETTINGS, source)

    def find_in_command(self, words: Iterable[str], source: str) -> None:
        self._search(shlex.join(words), _IN_CODE + _IN_SETTINGS, source)

    def find_in_file(self, text: str, source: str) -> None:
        suffix = PurePath(source).suffix
        self._search(text, _IN_CODE if suffix in _CODE else _IN_CODE + _IN_SETTINGS, source)
        if suffix in (".gradle", ".kts"):
            self._search(text, _IN_GRADLE, source)
        if suffix == ".py":  # an adapter has commands and settings in its strings
            for literal in _strings_in(text):
                self._search(literal, _IN_SETTINGS, source)

    def _search(self, text: str, patterns: Iterable[str], source: str) -> None:
        if not re.search(rf"{_ENDING}|://|Bearer |Basic ", text, re.IGNORECASE):
            return
        for pattern in patterns:
            for match in re.finditer(pattern, text, re.IGNORECASE | re.MULTILINE):
                parts = match.groupdict()
                value = parts.get("double") or parts.get("single") or parts["bare"].rstrip(",;)}")
                self.add(match["name"].lstrip("-") or "the password in a URL", value, source)

    def hidden(self, text: str) -> str:
        """Return the text with a placeholder for each secret, also where JSON, a URL or Base64 has encoded it."""
        for value in sorted(self.found, key=len, reverse=True):  # one secret may contain another
            placeholder, name, _ = self.found[value]
            if len(value) < DISTINCT_FROM:
                text = re.sub(rf"({re.escape(name)}\W{{1,6}}){re.escape(value)}(?!\w)", rf"\g<1>{placeholder}", text)
                continue
            raw = value.encode(errors="surrogateescape")
            for form in (b64encode(raw).decode(), quote(raw, safe=""), json.dumps(value)[1:-1], value):
                if form in text:
                    text = re.sub(_pattern_of(form), placeholder, text)
        return text


def _pattern_of(value: str) -> str:
    """A short plain word or number may be a part of an innocent one, as "admin" is of "administrator"."""
    if len(value) < 12 and (value.isalpha() or value.isdigit()):
        return rf"(?:(?<![A-Za-z\d])|(?<=\\[nrt])){re.escape(value)}(?![A-Za-z\d])"
    return re.escape(value)


def _strings_in(code: str) -> Iterator[str]:
    with suppress(SyntaxError, ValueError, RecursionError):
        for node in ast.walk(ast.parse(code)):
            if isinstance(node, ast.Constant) and isinstance(node.value, str):
                yield node.value
