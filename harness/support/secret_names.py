"""Recognizes a secret by its name, or by its place in a URL or a command.

This is for values whose origin says nothing: those in a subject file, in a log, or in the source that `pack` copies.  A
value is a secret if its name ends like `password`, `token` or `api_key`.  No list of names is complete.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterable, Iterator, Mapping

from harness.support.random_words import looks_random

PREFIX = "SECRET_"
"""The placeholders of `pack` begin so."""

_ENDING = (
    r"(?:pass(?:word|wd|phrase)|(?<![a-z])pass|requirepass|masterauth|[_.-]pwd?|_auth|secret|token|credentials?|authorization"
    r"|(?:api|access|secret|private|auth|license|encrypt(?:ion)?|signing)[_.-]?key(?:[_.-]?id)?)"
)
_NAME = rf"(?<![\w.-])(?P<name>[\w.-]{{0,80}}{_ENDING})"
_QUOTED = r"""(?:[bu]?"(?P<double>(?:[^"\\\n]|\\.)+)"|[bu]?'(?P<single>(?:[^'\n]|'')+)')"""
_BARE = r"""(?P<bare>[^\s"'`\\<>-][^\s"'`\\<>]*)"""
_TYPE = r"(?::[ \t]*(?:&'\w+ )?[\w&?<>\[\]| ]{1,40}|[ \t]+string[ \t]*)"
URL_PASSWORD = re.compile(
    r"""://(?P<name>[^\s:/@"']{0,80}):(?!\d{1,5}[/,?])(?P<bare>[^\s"'@]{1,999}(?:@[^\s"'@/,:]{1,99})*)@"""
)
_IN_HEADER = r"\b(?P<name>Bearer|Basic) (?P<bare>(?=[\w.~+/-]*[\d=])[\w.~+/=-]{8,})"
_NEXT_WORD = r"""["', \t]+"""
"""What stands between two words of a command, in a shell or in a list."""
_LATER_WORD = rf"\b[^\n|;]{{0,300}}?{_NEXT_WORD}"
IN_CODE = (
    rf"""{_NAME}["'\]]{{0,2}}[ \t]*(?:{_TYPE}=|:=|=>|[:=])(?:[ \t]*|(?<==)\s*){_QUOTED}""",  # password = "x"
    rf"{_NAME}{_TYPE}?[ \t]*:?=[ \t]*`(?P<double>[^`\n]+)`",
    rf"\b(?P<name>(?:set|with)\w{{0,40}}{_ENDING})\({_QUOTED}",
    rf"(?<=[\s{{]:){_NAME} {_QUOTED}",  # Clojure's {:password "x"}
    rf"""(?<=["'])(?=--|(?-i:[A-Z_\d]+)["']){_NAME}["'],\s*{_QUOTED}""",  # "--password", "x"; getenv("PASSWORD", "x")
    URL_PASSWORD.pattern,
    _IN_HEADER,
    rf"(?P<name>auth|login|credentials)(?:[ \t]*[=:][ \t]*)?[(\[]\s*[^,()\n]+,\s*{_QUOTED}\s*,?\s*[)\]]",  # a pair
    rf"""\b(?P<name>mysql|mariadb)[\w-]*{_LATER_WORD}(?-i:-p)["']?{_BARE}""",
    rf"""\b(?P<name>curl){_LATER_WORD}(?-i:-u|--user)["', \t=]*[^\s:"']+:{_BARE}""",
    rf"\b(?P<name>redis-cli|valkey-cli){_LATER_WORD}(?-i:-a){_NEXT_WORD}{_BARE}",
    r"(?-i:\b(?P<name>PASSWORD|IDENTIFIED(?: WITH \w+)? BY))\s+'(?P<single>(?:[^'\n]|'')+)'",  # SQL
)
_PRIVATE_KEY = re.compile(r"-----BEGIN [A-Z ]*PRIVATE KEY-----(?:\s|\\+[nr])+([\w+/=\s\\]+?)(?:\s|\\+[nr])+-----END")
_ASSIGNED = rf"{_NAME}=(?!=){_BARE}"
_OPTION = rf"(?=--){_NAME}[ \t]+(?:{_QUOTED}|{_BARE})"
IN_SETTINGS = (
    _ASSIGNED,
    _OPTION,
    rf"^[ \t]*(?:- |export |ENV )?{_NAME}(?:[ \t]*[:=][ \t]*|[ \t]+)(?:{_QUOTED}|{_BARE})[ \t\r]*(?:#.*)?$",
    rf"\$\{{{_NAME}:?[-=](?P<bare>[^}}\s]+)\}}",  # the default of a variable
    rf"[{{,][ \t]*{_NAME}:[ \t]+{_BARE}(?=[ \t]*[,}}]|(?<=[,}}]))",  # in a table on one line
    rf"- (?=--){_NAME}\s+- {_BARE}",  # a command as a list of YAML
    rf"""(?<=["']){_NAME}["'][ \t]+value={_QUOTED}""",
    rf"<{_NAME}>(?P<bare>[^<\s]+)</",
)
_IN_LOGS = {
    "://": URL_PASSWORD,
    "bearer ": re.compile(_IN_HEADER),
    "basic ": re.compile(_IN_HEADER),
    **{
        word: re.compile(rf"""{word}(?:=["']?|["']?: ?["'])(?P<bare>[^\s"',;&]{{6,}})""", re.IGNORECASE)
        for word in ("password", "passwd", "passphrase", "secret", "api_key")
    },
}
"""Each pattern with a word that its matches have.  `token` is missing, because locks and rings have tokens, too."""
BEFORE_A_QUOTE = (rf"{_NAME}[ \t(]+{_QUOTED}",)  # password 'x'; in other files, that is often prose
_HINT = re.compile(rf"{_ENDING}|://|Bearer |Basic |IDENTIFIED |auth|login|mysql|mariadb|curl|-cli", re.IGNORECASE)
_NO_VALUE = re.compile(rf"(?i:true|false|yes|no|on|off|null|none|{_ENDING})|\W+|\W*{PREFIX}\d+\W*", re.DOTALL)
_REFERENCE = re.compile(r"(?:[a-z_]+\.)+[a-z_]*(?:token|password)|[$%]\W?\w+\W?|\.{0,2}/\S*/\S*|\{\S*")
"""The name of a variable or a field, or the path of a file that has the secret."""
_TEMPLATE = re.compile(r"""\$[{(]|\{\{|\{(?:\d?|[A-Za-z_][\w.\[\]()'"!: ]*)\}""")


def is_secret_name(name: str) -> bool:
    return re.fullmatch(_NAME, name, re.IGNORECASE) is not None


def is_value(text: str) -> bool:
    """Whether the text is more than a switch, a placeholder, a template, or a reference to a variable or a file."""
    if not text or _NO_VALUE.fullmatch(text) or _TEMPLATE.search(text):
        return False
    return not _REFERENCE.fullmatch(text) or looks_random(text)


def passwords_in_log(text: str) -> list[re.Match[str]]:
    """Return each password that its surroundings give away, in the group `bare`."""
    lowered = text.lower()  # to look for the words is much faster than the patterns
    return [match for word, pattern in _IN_LOGS.items() if word in lowered for match in pattern.finditer(text)]


def named_in_table(table: Mapping[str, object]) -> Iterator[tuple[str, str]]:
    """Yield the name and the value of each secret in a table and its nested ones.  A list may be a command."""
    for name, value in table.items():
        items = value if isinstance(value, list | tuple) else [value]
        words = [item for item in items if isinstance(item, str)]
        if is_secret_name(name):
            yield from ((name, word) for word in words if is_value(word))
        for text in dict.fromkeys([*words, shlex.join(words)] if len(words) > 1 else words):
            yield from named_in(text, IN_CODE + IN_SETTINGS)
        for item in items:
            if isinstance(item, Mapping):
                yield from named_in_table(item)


def named_in(text: str, patterns: Iterable[str]) -> Iterator[tuple[str, str]]:
    """Yield the name and the value of each secret that one of the patterns finds."""
    for key in _PRIVATE_KEY.findall(text):
        yield "a private key", key
    excerpt = _lines_with_hints(text)
    for pattern in patterns if excerpt else ():
        for match in re.finditer(pattern, excerpt, re.IGNORECASE | re.MULTILINE):
            parts = match.groupdict()
            value = parts.get("double") or parts.get("single") or parts["bare"].rstrip(",;)}")
            if is_value(value) and not _TEMPLATE.search(parts.get("bare") or ""):
                yield "the password in a URL" if pattern == URL_PASSWORD.pattern else match["name"].lstrip("-"), value


def _lines_with_hints(text: str) -> str:
    """The patterns are slow, so they get only these lines.  A value may stand in the line behind its name."""
    if not _HINT.search(text):
        return ""
    lines = text.split("\n")
    hinted = {number for number, line in enumerate(lines) if _HINT.search(line)}
    return "\n".join(line for number, line in enumerate(lines) if number in hinted or number - 1 in hinted)
