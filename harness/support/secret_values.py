"""Finds the values of secrets by their names, and puts placeholders in their place.

A value is a secret if its name ends like `password`, `token` or `api_key`, or if it is the password in a URL.  No list
of names is complete, so do not extend this one.  `harness.pack.secret_search` also judges the values.

Each secret becomes a word such as SECRET_1, the same in all texts.  So a server and its client still agree on their
password, and a run usually works with the placeholders.
"""

from __future__ import annotations

import re
import shlex
from base64 import b64decode, b64encode
from collections.abc import Callable, Iterable, Iterator, Mapping
from pathlib import PurePath
from typing import NamedTuple

from harness.support.random_words import looks_random
from harness.support.secret_forms import Finder, Hit
from harness.support.settings_in_files import CODE, settings_in

PREFIX = "SECRET_"
DISTINCT_FROM = 4
"""A shorter value, such as "pw", is replaced only behind its name.  Elsewhere it is more likely something else."""
VALUE_CHARACTERS_MAX = 16384

_ENDING = (
    r"(?:pass(?:word|wd|phrase)|(?<![a-z])pass|requirepass|masterauth|[_.-]pwd|secret|token|credentials?|authorization"
    r"|(?:api|access|secret|private|auth|license|encrypt(?:ion)?|signing)[_.-]?key(?:[_.-]?id)?)"
)
_NAME = rf"(?<![\w.-])(?P<name>[\w.-]{{0,80}}{_ENDING})"
_QUOTED = r"""(?:[bu]?"(?P<double>(?:[^"\\\n]|\\.)+)"|[bu]?'(?P<single>(?:[^'\n]|'')+)')"""
_BARE = r"""(?P<bare>[^\s"'`\\<>-][^\s"'`\\<>]*)"""
_TYPE = r"(?::[ \t]*(?:&'\w+ )?[\w&?<>\[\]| ]{1,40}|[ \t]+string[ \t]*)"
_IN_CODE = (
    rf"""{_NAME}["'\]]{{0,2}}[ \t]*(?:{_TYPE}=|:=|=>|[:=])(?:[ \t]*|(?<==)\s*){_QUOTED}""",  # password = "x"
    rf"{_NAME}{_TYPE}?[ \t]*:?=[ \t]*`(?P<double>[^`\n]+)`",
    rf"\b(?P<name>(?:set|with)\w{{0,40}}{_ENDING})\({_QUOTED}",
    rf"(?<=[\s{{]:){_NAME} {_QUOTED}",  # Clojure's {:password "x"}
    rf"""(?<=["'])(?=--|(?-i:[A-Z_\d]+)["']){_NAME}["'],\s*{_QUOTED}""",  # "--password", "x"; getenv("PASSWORD", "x")
    r"""://(?P<name>[^\s:/@"']{0,80}):(?!\d{1,5}[/,?])(?P<bare>[^\s"'@]{1,999}(?:@[^\s"'@/,:]{1,99})*)@""",
    r"""\b(?P<name>Bearer|Basic) (?P<bare>(?=[\w.~+/-]*[\d=])[\w.~+/=-]{8,})""",
    r"(?-i:\b(?P<name>PASSWORD|IDENTIFIED(?: WITH \w+)? BY))\s+'(?P<single>(?:[^'\n]|'')+)'",  # SQL
)
_PRIVATE_KEY = re.compile(r"-----BEGIN [A-Z ]*PRIVATE KEY-----(?:\s|\\+[nr])+([\w+/=\s\\]+?)(?:\s|\\+[nr])+-----END")
_ASSIGNED = rf"{_NAME}=(?!=){_BARE}"
_OPTION = rf"(?=--){_NAME}[ \t]+(?:{_QUOTED}|{_BARE})"
_IN_SETTINGS = (
    _ASSIGNED,
    _OPTION,
    rf"^[ \t]*(?:- |export |ENV )?{_NAME}(?:[ \t]*[:=][ \t]*|[ \t]+)(?:{_QUOTED}|{_BARE})[ \t\r]*(?:#.*)?$",
    rf"\$\{{{_NAME}:?[-=](?P<bare>[^}}\s]+)\}}",  # the default of a variable
    rf"[{{,][ \t]*{_NAME}:[ \t]+{_BARE}(?=[ \t]*[,}}]|(?<=[,}}]))",  # in a table on one line
    rf"- (?=--){_NAME}\s+- {_BARE}",  # a command as a list of YAML
    rf"""(?<=["']){_NAME}["'][ \t]+value={_QUOTED}""",
    rf"<{_NAME}>(?P<bare>[^<\s]+)</",
)
_IN_LOGS = (*_IN_CODE, _ASSIGNED, _OPTION, rf"{_NAME}: ?(?![a-z]+\b(?![^\s.,;:])){_BARE}")  # not "token: expired"
_BEFORE_A_QUOTE = (rf"{_NAME}[ \t(]+{_QUOTED}",)  # password 'x'; in other files, that is often prose
_WITHOUT_SIGNS = (".gradle", ".kts", ".sql", ".cql")
_HINT = re.compile(rf"{_ENDING}|://|Bearer |Basic |IDENTIFIED ", re.IGNORECASE)
_NO_VALUE = re.compile(rf"(?i:true|false|yes|no|on|off|null|none|{_ENDING})|\W+|\W*{PREFIX}\d+\W*", re.DOTALL)
_REFERENCE = re.compile(r"(?:[a-z_]+\.)+[a-z_]*(?:token|password)|[$%]\W?\w+\W?|\.{0,2}/\S*/\S*|\{\S*")
"""The name of a variable or a field, or the path of a file that has the secret."""
_TEMPLATE = re.compile(r"""\$[{(]|\{\{|\{(?:\d?|[A-Za-z_][\w.\[\]()'"!: ]*)\}""")
_HEX_KEY = re.compile(r"(?:[\da-fA-F]{16}){2,}")
_BASE64_KEY = re.compile(r"[A-Za-z\d+/]{22}==|[A-Za-z\d+/]{43}=|[A-Za-z\d+/]{86}==")


class Secret(NamedTuple):
    placeholder: str
    name: str
    source: str
    """The file in which it was found first, or words such as "the environment"."""


def is_secret_name(name: str) -> bool:
    return re.fullmatch(_NAME, name, re.IGNORECASE) is not None


def is_value(text: str) -> bool:
    """Whether the text is more than a switch, a placeholder, a template, or a reference to a variable or a file."""
    if not text or _NO_VALUE.fullmatch(text) or _TEMPLATE.search(text):
        return False
    return not _REFERENCE.fullmatch(text) or looks_random(text)


def named_in_log(text: str) -> Iterator[tuple[str, str]]:
    """Yield the name and the value of each secret.  A log also has words such as `token=17`, of a lock or a ring."""
    for name, value in _named_in(text, _IN_LOGS):
        if len(value) >= 6 and not value.strip("-.,").isdigit():
            yield name, value


def _named_in(text: str, patterns: Iterable[str]) -> Iterator[tuple[str, str]]:
    for key in _PRIVATE_KEY.findall(text):
        yield "a private key", key
    excerpt = _lines_with_hints(text)
    for pattern in patterns if excerpt else ():
        for match in re.finditer(pattern, excerpt, re.IGNORECASE | re.MULTILINE):
            parts = match.groupdict()
            if _TEMPLATE.search(parts.get("bare") or ""):
                continue
            value = parts.get("double") or parts.get("single") or parts["bare"].rstrip(",;)}")
            yield match["name"].lstrip("-") or "the password in a URL", value


def _lines_with_hints(text: str) -> str:
    """The patterns are slow, so they get only these lines.  A value may stand in the line behind its name."""
    if not _HINT.search(text):
        return ""
    lines = text.split("\n")
    hinted = {number for number, line in enumerate(lines) if _HINT.search(line)}
    return "\n".join(line for number, line in enumerate(lines) if number in hinted or number - 1 in hinted)


class Secrets:
    """The secrets found so far.  `public` words hide nothing, such as "postgres" as that server's password."""

    def __init__(self, public: Iterable[str] = ()) -> None:
        self._public = {word.lower() for word in public}
        self.found: dict[str, Secret] = {}
        """By their values."""
        self.replaced: set[str] = set()
        """The values for which some text has got a placeholder."""
        self.also_names: set[str] = set()
        """The values that code or settings also have as names.  See `harness.pack.name_collisions`."""
        self._spellings: dict[str, str] = {}
        self._placeholders: set[str] = set()
        self._finder: Finder | None = None

    def is_harmless(self, value: str) -> bool:
        return value.lower() in self._public or value in self._placeholders or not is_value(value)

    def add(self, name: str, value: str, source: str, *, spellings: Iterable[str] = ()) -> None:
        """`spellings` are the texts by which a file writes the value, such as the lines of a folded string."""
        if not self.is_harmless(value):
            self.add_as_it_is(name, value, source, spellings=spellings)

    def add_as_it_is(self, name: str, value: str, source: str, *, spellings: Iterable[str] = ()) -> None:
        """For a value that is a secret even if it looks like a template."""
        if value not in self.found:
            self.found[value] = Secret(_placeholder(len(self.found) + 1, value), name, source)
            self._placeholders.add(self.found[value].placeholder)
        for spelling in (value, *spellings):
            if len(spelling) >= DISTINCT_FROM and spelling[:VALUE_CHARACTERS_MAX] not in self._spellings:
                self._spellings[spelling[:VALUE_CHARACTERS_MAX]] = value
                self._finder = None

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
        suffix = PurePath(source).suffix.lower()
        for setting in settings_in(text, source):
            if setting.names and is_secret_name(setting.names[-1]):
                self.add(setting.names[-1], setting.value, source, spellings=setting.spellings)
            elif suffix == ".py":  # an adapter has commands and settings in its strings
                self._search(setting.value, _IN_SETTINGS, source)
        self._search(text, _IN_CODE if suffix in CODE else _IN_CODE + _IN_SETTINGS, source)
        if suffix in _WITHOUT_SIGNS:
            self._search(text, _BEFORE_A_QUOTE, source)

    def _search(self, text: str, patterns: Iterable[str], source: str) -> None:
        for name, value in _named_in(text, patterns):
            if value not in self._spellings:
                self.add(name, value, source)

    @property
    def finder(self) -> Finder:
        if self._finder is None:
            self._finder = Finder(self._spellings)
        return self._finder

    def hits(self, text: str) -> list[Hit]:
        """Return each place of a secret, also where it is encoded or cut off.  A short one must follow its name."""
        hits = list(self.finder.hits(text))
        for value, secret in self.found.items():
            if len(value) < DISTINCT_FROM and value in text:
                behind_name = re.finditer(rf"{re.escape(secret.name)}\W{{1,6}}({re.escape(value)})(?!\w)", text)
                hits += [Hit(*match.span(1), value, is_whole=True) for match in behind_name]
        return hits

    def hidden(
        self, text: str, *, counts: Callable[[str, Hit], bool] = lambda text, hit: True, hits: list[Hit] | None = None
    ) -> str:
        """Return the text with a placeholder for each of the `hits`, by default for all.

        A mere piece of a secret is replaced only if it `counts`.
        """
        if hits is None:
            hits = self.hits(text)
        return self.with_placeholders(text, [hit for hit in hits if hit.is_whole or counts(text, hit)])

    def with_placeholders(self, text: str, hits: list[Hit]) -> str:
        """Of hits that overlap, the one that begins first gives its placeholder to all."""
        parts = []
        position = 0
        for hit in sorted(hits, key=lambda hit: (hit.start, -hit.end, not hit.is_whole)):
            if hit.start >= position:
                parts += [text[position : hit.start], self.found[hit.secret].placeholder]
                self.replaced.add(hit.secret)
            position = max(position, hit.end)
        return "".join([*parts, text[position:]])


def _placeholder(number: int, value: str) -> str:
    """A program decodes a key, and checks its length.  So a key's placeholder has its encoding and its length."""
    word = f"{PREFIX}{number}"
    if _HEX_KEY.fullmatch(value):
        return word.encode().ljust(len(value) // 2, b".").hex()
    if _BASE64_KEY.fullmatch(value):
        return b64encode(word.encode().ljust(len(b64decode(value)), b".")).decode()
    return word
