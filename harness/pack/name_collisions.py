"""Keeps the names in packed code intact when a secret has the same text as one of them.

A test password is often an ordinary word, such as "node" or "admin".  Redacting it everywhere would break this code:

    PASSWORD = "node"
    start(node, "node.py", options["node"])

So `record_collisions` first finds the secrets that also occur as a *name*: an identifier outside of strings and
comments, a key in a config file, a part of a file name, or a keyword of the plan.  `hits_to_redact` then selects only
those occurrences of such a secret that the secret search would report on their own, such as the one after `PASSWORD =`
or one in a URL.  The other occurrences stay, and `final_scan` lists them for the user to review.

Languages are parsed only roughly, with regular expressions.  To keep a parsing mistake from leaking a real secret, a
value that looks random is never taken for a name.
"""

from __future__ import annotations

import re
from bisect import bisect_right
from collections.abc import Iterator, Mapping
from functools import lru_cache
from pathlib import PurePath

from harness.pack import secret_search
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
_STRINGS_AND_COMMENTS = {
    **dict.fromkeys(CODE, (_SLASHES, _RAW, _TRIPLE, _LONG_DOUBLE, _BACKTICKS, _CHARACTER)),
    **dict.fromkeys((".js", ".mjs", ".cjs", ".ts", ".proto"), (_SLASHES, _DOUBLE, _SINGLE, _BACKTICKS)),
    **dict.fromkeys((".rb", ".exs"), (_HASH, _TRIPLE, _LONG_DOUBLE, _SINGLE)),
    ".py": (_HASH, _TRIPLE, _DOUBLE, _SINGLE),
    ".clj": (r";[^\n]*", _LONG_DOUBLE),
    ".sql": (r"--[^\n]*|/\*.*?\*/", r"'[^']*'", _DOUBLE),
}
"""The patterns for the strings and comments of each language, by file suffix.  Everything else counts as names."""
_TEMPLATE_FIELD = re.compile(r"""\{(?P<name>[A-Za-z_][\w.]*)""")
"""Matches a name within a template string, as in f"{node.ip}" and `${node}`."""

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
_NAME_PATTERNS = {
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
"""The patterns for the names in config files and scripts.  Any other word there may be an unquoted value."""
_PLAN_KEYWORD = re.compile(
    r'"(?:fault|type|workload|action|object|name|campaign|checker|level|transport|at|disk)":\s*"(?P<name>[^"]*)"'
)
_MARKER = "KnhkMark{}x"
"""A unique word that temporarily replaces one occurrence of a secret."""


def record_collisions(secrets: Secrets, texts: Mapping[str, str], plan: str = "") -> None:
    """Add each secret that is also a name to `secrets.also_names`.

    `texts` has the text of each packed file by its path, and `plan` is the plan as JSON.
    """
    file_names = "\n".join(texts)
    hits = list(_word_hits(secrets, file_names))
    for source, text in (*texts.items(), ("plan.json", plan)):
        hits += [hit for hit in _word_hits(secrets, text) if _is_within_name(text, source, hit)]
    hits += _word_hits(secrets, "\n".join(_PLAN_KEYWORD.findall(plan)))
    secrets.also_names.update(hit.secret for hit in hits if hit.is_whole)


def hits_to_redact(secrets: Secrets, text: str, source: str = "") -> list[Hit]:
    """Return the occurrences of secrets in `text` that should be redacted.

    `source` is the name of the file, which selects the syntax.  Without it, the text is a log or a message.
    """
    hits = secrets.hits(text)
    ambiguous = [hit for hit in hits if hit.secret in secrets.also_names and _is_unencoded(text, hit)]
    if not ambiguous:
        return hits
    outside_names = [hit for hit in ambiguous if hit.is_whole and not _is_within_name(text, source, hit)]
    return [*set(hits).difference(ambiguous), *_hits_in_secret_position(text, source, outside_names)]


def redact_value(secrets: Secrets, name: str, value: str) -> str:
    """Return the value of a variable or a field, redacted.

    If the value is a secret that is also a name, `name` decides: DB_PASSWORD=gateway is redacted, ROLE=gateway is not.
    """
    secret = secrets.found.get(value)
    if secret is not None and value in secrets.also_names and (is_secret_name(name) or name == secret.name):
        secrets.replaced.add(value)
        return secret.placeholder
    return secrets.hidden(value, hits=hits_to_redact(secrets, value))


def _is_within_name(text: str, source: str, hit: Hit) -> bool:
    """Return whether the hit lies within a name of this file."""
    spans = _name_spans(text, source)
    index = bisect_right(spans, (hit.start, len(text)))
    return index > 0 and hit.end <= spans[index - 1][1]


def _word_hits(secrets: Secrets, text: str) -> Iterator[Hit]:
    """Yield the occurrences of secrets that could be names: those that are neither encoded nor random."""
    return (hit for hit in secrets.hits(text) if _is_unencoded(text, hit) and not looks_random(hit.secret))


def _is_unencoded(text: str, hit: Hit) -> bool:
    """Return whether the secret occurs literally, rather than in an encoding such as Base64."""
    return text[hit.start : hit.end] in hit.secret


def _hits_in_secret_position(text: str, source: str, hits: list[Hit]) -> list[Hit]:
    """Return the hits whose surroundings mark them as secrets, such as `password = ` before them.

    To tell the occurrences apart, replace each with its own marker, and see which markers the secret search finds.
    """
    hits_by_marker: dict[str, Hit] = {}
    parts, position = [], 0
    for hit in sorted(hits, key=lambda hit: (hit.start, -hit.end)):
        if hit.start >= position:
            marker = _MARKER.format(len(hits_by_marker))
            hits_by_marker[marker] = hit
            parts += [text[position : hit.start], marker]
            position = hit.end
    if not hits_by_marker:
        return []
    marked = "".join([*parts, text[position:]])
    candidates = Secrets()
    if source:
        secret_search.find_in_file(candidates, marked, source)
    # Treat `password == "x"` like an assignment, so that a server expects the placeholder that its client now sends.
    with_comparisons = re.sub("[=!]==?", "=", marked)
    found = {*candidates.found, *(value for _, value in named_in_log(with_comparisons))}
    return [hit for marker, hit in hits_by_marker.items() if marker in found]


@lru_cache(maxsize=1)
def _name_spans(text: str, source: str) -> list[Span]:
    """Return the ranges of a file that contain names, in order and without overlaps."""
    syntax = _syntax_of(text, PurePath(source))
    if syntax in _STRINGS_AND_COMMENTS:
        return list(_code_spans(text, re.compile("|".join(_STRINGS_AND_COMMENTS[syntax]), re.DOTALL)))
    found = (match for pattern in _NAME_PATTERNS.get(syntax, ()) for match in re.finditer(pattern, text, re.MULTILINE))
    spans: list[Span] = []
    for start, end in sorted(match.span("name") for match in found):
        if spans and start < spans[-1][1]:
            spans[-1] = (spans[-1][0], max(end, spans[-1][1]))
        else:
            spans.append((start, end))
    return spans


def _syntax_of(text: str, file: PurePath) -> str:
    """Return the usual suffix of the file's format, also for a Dockerfile and for a script without a suffix."""
    if file.name.startswith(("Dockerfile", "Containerfile")):
        return ".dockerfile"
    if not file.suffix and (interpreter := re.match(r"#!.*(python|node|sh)", text)):
        return {"python": ".py", "node": ".js", "sh": ".sh"}[interpreter[1]]
    return file.suffix.lower()


def _code_spans(text: str, strings_and_comments: re.Pattern[str]) -> Iterator[Span]:
    """Yield the ranges outside of strings and comments, and the template fields within them."""
    position = 0
    for match in strings_and_comments.finditer(text):
        yield position, match.start()
        yield from (field.span("name") for field in _TEMPLATE_FIELD.finditer(text, *match.span()))
        position = match.end()
    yield position, len(text)
