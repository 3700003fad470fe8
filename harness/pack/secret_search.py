"""Finds the secrets that `pack` replaces, and the values that only may be secrets.

    a name that ends like `password`, or a URL's password     replaced
    a token in a service's own form                           replaced
    a random value, and a name that hints at a secret         replaced
    a random value of a variable                              replaced
    only a random value, or only such a name                  listed: it may be a hash or an id that the run needs

A name hints at a secret if the scanner knows a part of it, or if it has the word `key` or `auth`.
"""

from __future__ import annotations

import os
import re
from collections.abc import Container, Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import islice
from pathlib import Path, PurePath

import msgspec

from harness.pack.privacy import Withheld
from harness.pack.texts import beginning_of
from harness.pack.token_formats import find_tokens
from harness.run.programs.builds import files_below
from harness.support.random_words import looks_random, random_words
from harness.support.secret_values import PREFIX, Secrets, is_secret_name, is_value, named_in_log
from harness.support.settings_in_files import Setting, settings_in

ENVIRONMENT = "the environment"
ALLOWED = "pragma: allowlist secret"
"""With this comment, the scanner's users say that a line has no secret."""
SHORTEST = 6
"""A shorter value stands in any log by chance."""
WITHHELD_FILES_MAX, WITHHELD_BYTES_MAX = 200, 64 << 10
"""Of the ignored files, so many small ones are searched."""
_ONE_WORD = re.compile(r"[\w+/=.-]+")
_HASH = re.compile(r"(?i:sha-?\d+|md5|hash|digest|checksum|commit|revision|integrity)\W{0,5}(?:[\w./-]*[:=@])?$")
_ID = re.compile(r"(?:.*[^A-Za-z\d])?(?:0x)?[\da-fA-F-]+")
_KEYWORD = re.compile(
    r"secret|token|passw(?:or)?d|pwd|contrase[nñ]a|_pass\b|(?:db|database|key)_?pass"
    r"|(?:account|api|auth|client|database|db|nessus|priv|private|service)_?key|recaptcha_.*key",
    re.IGNORECASE,
)
_LOCK_FILES = (
    *(".lock", ".lock.json", ".lockfile", ".sum", "go.mod", "package-lock.json", "pnpm-lock.yaml"),
    *("Cartfile.resolved", "Package.resolved", "cabal.project.freeze"),
)


def _has_keyword(name: str) -> bool:
    return _KEYWORD.search(re.sub("[.-]", "_", name)) is not None


def hints_at_a_secret(name: str) -> bool:
    has_hint = is_secret_name(name) or _has_keyword(name) or bool(_words_of(name) & {"key", "keys", "auth"})
    return has_hint and not _is_public(name)


def _is_public(name: str) -> bool:
    return bool(_words_of(name) & {"pub", "public"})


def _words_of(name: str) -> set[str]:
    return {word.lower() for word in re.findall(r"[A-Z]?[a-z]+|[A-Z]+(?![a-z])", name)}


def find_in_file(secrets: Secrets, text: str, source: str) -> None:
    name = PurePath(source).name
    content = text.removeprefix("\ufeff").strip()
    is_one_value = "\n" not in content and not re.search(r"[=:] |=[^=]|^[{\[]", content)
    if is_one_value and (is_secret_name(name.rsplit(".", 1)[0]) or _is_hinted(Setting((name,), content, 1))):
        secrets.add(name, content, source)
    secrets.find_in_file(text, source)
    allowed = _allowed_lines(text)
    for setting in filter(_is_hinted, settings_in(text, source)):
        if setting.line not in allowed:
            secrets.add(".".join(setting.names[-2:]), setting.value, source, spellings=setting.spellings)
    for kind, token in find_tokens(text):
        secrets.add(kind, token, source)


def _allowed_lines(text: str) -> set[int]:
    return {number for number, line in enumerate(text.split("\n"), 1) if ALLOWED in line}


def _is_hinted(setting: Setting) -> bool:
    """The name of its table counts, too, as in {"priv_key": {"value": ...}}."""
    if not looks_random(setting.value) or "://" in setting.value or " " in setting.value or not setting.names:
        return False
    *above, name = setting.names
    in_hinting_table = any(map(hints_at_a_secret, above[-1:])) and not _is_public(name)
    return hints_at_a_secret(name) or (in_hinting_table and bool(_ONE_WORD.fullmatch(setting.value)))


def find_in_private_file(secrets: Secrets, text: str, source: str) -> None:
    """The file is not packed, but a program may log what it has read there."""
    find_in_file(secrets, text, source)
    for line in text.splitlines()[:5]:
        if _ONE_WORD.fullmatch(line) and looks_random(line) and len(text) < 1000:
            secrets.add(PurePath(source).name, line, source)


def find_in_withheld(secrets: Secrets, withheld: Mapping[Path, Withheld], packed_text: str) -> None:
    """The sender's run has read the ignored files, and may have logged their secrets.

    Such a file may also be a build's output, with words like `token: string`.  So a word of the packed code stays.
    """
    paths = sorted(withheld, key=lambda path: not withheld[path].is_named)
    files = (file for path in paths for file in (files_below(path) if path.is_dir() else [path]))
    small = (file for file in files if file.is_file() and file.stat().st_size <= WITHHELD_BYTES_MAX)
    candidates = Secrets()
    for file in islice(small, WITHHELD_FILES_MAX):
        if "\0" not in (text := beginning_of(file)):
            find_in_private_file(candidates, text, file.name)
    for value, (_, name, source) in candidates.found.items():
        if looks_random(value) or value not in packed_text:
            secrets.add_as_it_is(name, value, source)


def find_in_variables(secrets: Secrets, variables: Mapping[str, str], source: str) -> None:
    secrets.find_in_table(variables, source)
    for name, value in variables.items():
        is_long_word = len(value) >= 16 and _ONE_WORD.fullmatch(value)
        is_hinted = is_secret_name(name) or _is_hinted(Setting((name,), value, 1))
        if looks_random(value) and (is_long_word or is_hinted) and not os.path.lexists(value):
            secrets.add_as_it_is(name, value, source)
        for kind, token in find_tokens(value):
            secrets.add(kind, token, source)


def variables_shown_in(logs: Sequence[Path]) -> dict[str, str]:
    """Return the variables whose secrets stand in a log.  A library may read one that no packed file names."""
    candidates = Secrets()
    for name, value in os.environ.items():
        find_in_variables(candidates, {name: value}, name)
    shown = set()
    for log in logs if candidates.found else ():
        with log.open(encoding="utf-8", errors="replace") as lines:
            shown |= {hit.secret for line in lines for hit in candidates.finder.hits(line)}
    values = [value for value in shown if len(value) >= SHORTEST]
    return {name: whole for name, whole in os.environ.items() if any(value in whole for value in values)}


def find_in_logs(secrets: Secrets, logs: Sequence[Path], public_words: Container[str]) -> None:
    """A word of the packed code is no secret, as in "token=expired".  Its placeholder would break that code."""
    for log in logs:
        for _, text in texts_in(log):
            for name, value in (*named_in_log(text), *find_tokens(text)):
                value = re.split(r"…|\.\.\.", value)[0]  # what follows may be the end of something else
                is_known = any(hit.end - hit.start >= len(value) - 2 for hit in secrets.finder.hits(value))
                is_word = value.lower() in public_words and not any(map(str.isdigit, value))
                if len(value) >= SHORTEST and not is_known and not is_word:
                    secrets.add(name, value, log.name)


def texts_in(log: Path) -> Iterator[tuple[int, str]]:
    """Yield each line of a run's file with its number.  In JSON, each new string counts as a line."""
    seen: set[str] = set()
    with log.open("rb") as lines:
        for number, line in enumerate(lines, 1):
            texts = [line.decode(errors="replace")]
            if log.suffix in (".json", ".jsonl"):
                with suppress(msgspec.DecodeError, UnicodeError):
                    texts = list(_strings_in(msgspec.json.decode(line)))
            for text in texts:
                if len(text) > SHORTEST and text not in seen:
                    yield number, text
            if len(seen) < 100_000:
                seen.update(texts)


def _strings_in(value: object) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, dict | list):
        for item in value.values() if isinstance(value, dict) else value:
            yield from _strings_in(item)


def doubts_in_file(secrets: Secrets, text: str, name: str) -> Iterator[tuple[int, str]]:
    """Yield the line and the reason for each value that may be a secret.  The known ones are already replaced."""
    allowed = _allowed_lines(text)
    for setting in settings_in(text, name):
        own = setting.names[-1] if setting.names else ""
        is_doubtful = len(setting.value) >= SHORTEST and not setting.value.isdigit() and _is_telling_name(own)
        is_settled = setting.line in allowed or PREFIX in setting.value or secrets.is_harmless(setting.value)
        if is_doubtful and not is_settled:
            yield setting.line, f"the value of {own}"
    for number, line in enumerate([] if name.endswith(_LOCK_FILES) else text.split("\n"), 1):
        if number not in allowed and any(_random_words(secrets, line)):
            yield number, "a random word"


def _is_telling_name(name: str) -> bool:
    """A plain `key` is that of a map.  Compose's `secrets` has names."""
    return name.lower() not in ("key", "keys", "secrets") and hints_at_a_secret(name)


def doubts_in_log(secrets: Secrets, log: Path) -> Iterator[tuple[int, str]]:
    """Logs are full of hexadecimal ids, so these are not listed.  A word is listed where it comes first."""
    seen: set[str] = set()
    for number, text in texts_in(log):
        words = {word for word in _random_words(secrets, text) if not _ID.fullmatch(word)}
        if not words <= seen:
            yield number, "a random word"
        seen |= words


def _random_words(secrets: Secrets, line: str) -> Iterator[str]:
    for match in random_words(line):
        before = line[max(0, match.start() - 40) : match.start()]
        is_hash = _HASH.search(before) or re.match(r"sha\d+-", match[0])
        if not is_hash and is_value(match[0]) and not secrets.is_harmless(match[0]):
            yield match[0]
