"""Keeps the names in code and settings as they are, even if a secret has the same text.

A test's password is often a usual word, such as "node" or "admin".  If the packed files have that word as a name, a
placeholder in each of its places would break them.  Strings refer to names, too, as "node.py" and options["node"] do.
So such a secret is replaced only where the search for secrets would find it: behind `password =`, or in a URL.  Its
other places stay, and the sender is told.

A name is a word of code outside of its strings and comments, a key of settings, a part of a file's name, or a word of
the plan's format.  A value that looks random is never taken for a name, so no mistake about a syntax lets it stay.
"""

from __future__ import annotations

import re
from bisect import bisect_right
from collections.abc import Iterator, Mapping
from functools import lru_cache
from pathlib import PurePath

from harness.pack import secret_search as search
from harness.support.random_words import looks_random
from harness.support.secret_forms import Hit
from harness.support.secret_values import Secrets, is_secret_name, named_in_log
from harness.support.settings_in_files import CODE

Span = tuple[int, int]

_TRIPLE = r'''"""(?:\\.|.)*?"""|\'\'\'(?:\\.|.)*?\'\'\''''
_DOUBLE, _SINGLE = r'"(?:\\.|[^"\\\n])*"', r"'(?:\\.|[^'\\\n])*'"
_LONG_DOUBLE, _BACKTICKS, _CHARACTER = r'"(?:\\.|[^"\\])*"', r"`[^`]*`", r"'(?:\\.|[^'\\])'"
_HASH, _SLASHES = r"#[^\n]*", r"//[^\n]*|/\*.*?\*/"
_RAW = r'\br(?P<hashes>#+)".*?"(?P=hashes)|R"(?P<tag>\w*)\(.*?\)(?P=tag)"'
"""The raw strings of Rust and C++, which may have quotes."""
_NO_CODE = {
    **dict.fromkeys(CODE, (_SLASHES, _RAW, _TRIPLE, _LONG_DOUBLE, _BACKTICKS, _CHARACTER)),
    **dict.fromkeys((".js", ".mjs", ".cjs", ".ts", ".proto"), (_SLASHES, _DOUBLE, _SINGLE, _BACKTICKS)),
    **dict.fromkeys((".rb", ".exs"), (_HASH, _TRIPLE, _LONG_DOUBLE, _SINGLE)),
    ".py": (_HASH, _TRIPLE, _DOUBLE, _SINGLE),
    ".clj": (r";[^\n]*", _LONG_DOUBLE),
    ".sql": (r"--[^\n]*|/\*.*?\*/", r"'[^']*'", _DOUBLE),
}
"""The strings and comments of each language."""
_FIELD = re.compile(r"""\{(?P<name>[A-Za-z_][\w.]*)""")
"""The name in a template, as in f"{node.ip}" and `${node}`."""

_KEY = r"""["']?(?P<name>[\w.-]+)["']?[ \t]*"""
_SECTION = r"""^[ \t]*\[+(?P<name>[\w."' -]+)\]+[ \t\r]*(?:[#;].*)?$"""
_ASSIGNED = rf"(?:^|[{{,])[ \t]*{_KEY}="
_MAPPED = rf"(?:^|[{{,])[ \t]*(?:- )?{_KEY}:(?!\S)"
_VARIABLE = r"\$\{?(?P<name>\w+)"
_SHELL = (
    _VARIABLE,
    r"(?<![\w-])(?P<name>\w+)=",
    r"(?:^|[;&|]|\$\()[ \t]*(?:(?:exec|then|do|else|if|RUN|CMD|ENTRYPOINT) )*(?P<name>[\w./-]+)(?=[ \t(;\n])",
    r"^#!(?P<name>.*)",
)
_NAMES = {
    **dict.fromkeys((".ini", ".cfg", ".cnf", ".properties"), (_SECTION, rf"^[ \t]*{_KEY}[=:]")),
    **dict.fromkeys((".yaml", ".yml"), (_MAPPED, _VARIABLE, r"^[ \t]*image:[ \t]+(?P<name>\S+)")),
    **dict.fromkeys((".sh", ".bash"), _SHELL),
    ".conf": (_SECTION, rf"^[ \t]*{_KEY}[= \t]"),
    ".toml": (_SECTION, _ASSIGNED),
    ".json": (r'[{,]\s*"(?P<name>[\w.-]+)"\s*:',),
    ".xml": (r"</?(?P<name>[\w:.-]+)", r"\s(?P<name>[\w:.-]+)="),
    ".dockerfile": (
        *_SHELL,
        r"^(?:FROM|ARG|USER|WORKDIR) (?P<name>[^=\n]+)",
        r'^(?:CMD|ENTRYPOINT) \["(?P<name>[^"]+)',
    ),
}
"""Where the other formats have names.  Any other word there may be a value without quotes."""
_IN_PLAN = re.compile(
    r'"(?:fault|type|workload|action|object|name|campaign|checker|level|transport|at|disk)":\s*"(?P<name>[^"]*)"'
)
_MARK = "KnhkMark{}x"


def note_names(secrets: Secrets, texts: Mapping[str, str], plan: str = "") -> None:
    """Tell `secrets` which of its values are also names.  `texts` has each packed file by its name."""
    file_names = "\n".join(texts)
    hits = list(_plain_hits(secrets, file_names))
    for source, text in (*texts.items(), ("plan.json", plan)):
        hits += [hit for hit in _plain_hits(secrets, text) if is_name(text, source, hit)]
    hits += _plain_hits(secrets, "\n".join(_IN_PLAN.findall(plan)))
    secrets.also_names.update(hit.secret for hit in hits if hit.is_whole)


def hits_to_replace(secrets: Secrets, text: str, source: str = "") -> list[Hit]:
    """Return the places of the secrets in a file's text.  Without a `source`, the text is a log or a message."""
    hits = secrets.hits(text)
    in_doubt = [hit for hit in hits if hit.secret in secrets.also_names and _is_plain(text, hit)]
    if not in_doubt:
        return hits
    values = [hit for hit in in_doubt if hit.is_whole and not is_name(text, source, hit)]
    return [*set(hits).difference(in_doubt), *_found_by_their_place(text, source, values)]


def hidden_value(secrets: Secrets, name: str, value: str) -> str:
    """Return the value of a variable or a field, with placeholders."""
    secret = secrets.found.get(value)
    if secret is not None and value in secrets.also_names and (is_secret_name(name) or name == secret.name):
        secrets.replaced.add(value)
        return secret.placeholder
    return secrets.hidden(value, hits=hits_to_replace(secrets, value))


def is_name(text: str, source: str, hit: Hit) -> bool:
    """Whether the hit lies within a name of this file."""
    spans = _name_spans(text, source)
    index = bisect_right(spans, (hit.start, len(text)))
    return index > 0 and hit.end <= spans[index - 1][1]


def _plain_hits(secrets: Secrets, text: str) -> Iterator[Hit]:
    return (hit for hit in secrets.hits(text) if _is_plain(text, hit) and not looks_random(hit.secret))


def _is_plain(text: str, hit: Hit) -> bool:
    """Whether the secret stands there as it is, and not in an encoding."""
    return text[hit.start : hit.end] in hit.secret


def _found_by_their_place(text: str, source: str, hits: list[Hit]) -> list[Hit]:
    """Put another word in each place, and see which of these words the search takes for secrets."""
    by_mark: dict[str, Hit] = {}
    parts, position = [], 0
    for hit in sorted(hits, key=lambda hit: (hit.start, -hit.end)):
        if hit.start >= position:
            mark = _MARK.format(len(by_mark))
            by_mark[mark] = hit
            parts += [text[position : hit.start], mark]
            position = hit.end
    if not by_mark:
        return []
    marked = "".join([*parts, text[position:]])
    candidates = Secrets()
    if source:
        search.find_in_file(candidates, marked, source)
    with_comparisons = re.sub("[=!]==?", "=", marked)  # a server must expect the word that its client now sends
    found = {*candidates.found, *(value for _, value in named_in_log(with_comparisons))}
    return [hit for mark, hit in by_mark.items() if mark in found]


@lru_cache(maxsize=1)
def _name_spans(text: str, source: str) -> list[Span]:
    """Return the parts of a file that have names, in order and without overlaps."""
    syntax = _syntax_of(text, PurePath(source))
    if syntax in _NO_CODE:
        return list(_code_in(text, re.compile("|".join(_NO_CODE[syntax]), re.DOTALL)))
    found = (match for pattern in _NAMES.get(syntax, ()) for match in re.finditer(pattern, text, re.MULTILINE))
    spans: list[Span] = []
    for start, end in sorted(match.span("name") for match in found):
        if spans and start < spans[-1][1]:
            spans[-1] = (spans[-1][0], max(end, spans[-1][1]))
        else:
            spans.append((start, end))
    return spans


def _syntax_of(text: str, file: PurePath) -> str:
    """Return the suffix that is usual for the file's format."""
    if file.name.startswith(("Dockerfile", "Containerfile")):
        return ".dockerfile"
    if not file.suffix and (interpreter := re.match(r"#!.*(python|node|sh)", text)):
        return {"python": ".py", "node": ".js", "sh": ".sh"}[interpreter[1]]
    return file.suffix.lower()


def _code_in(text: str, no_code: re.Pattern[str]) -> Iterator[Span]:
    position = 0
    for match in no_code.finditer(text):
        yield position, match.start()
        yield from (field.span("name") for field in _FIELD.finditer(text, *match.span()))
        position = match.end()
    yield position, len(text)
