"""Finds the secrets in the files, variables and logs that go into a packed folder.

`knhk pack` writes that folder, so that its user (the *sender*) can give a failed run to someone else.

The module `copies` calls the `find_in_*` functions before it writes anything.  They add each secret to a `Secrets`,
which then redacts it in every file.  `final_scan` calls the `possible_secrets_*` functions on the redacted files.

A value is judged by its name and by how it looks:

    a name that ends like `password`, or the password in a URL   redacted
    a token in the format of a known service                     redacted
    a random value under a name that hints at a secret           redacted
    a random value of an environment variable                    redacted
    only a random value, or only a hinting name                  listed: it may be a hash or an ID that the run needs

A name *hints at a secret* if it contains a keyword such as `token`, or the word `key` or `auth`.  So
`MASTER_KEY: h3Zt8Qw1Xv6Bn0Rk` is redacted, whereas `MASTER_KEY: swordfish` and `CLUSTER_ID: h3Zt8Qw1Xv6Bn0Rk` are
listed for the sender to review.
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
from harness.pack.texts import read_head
from harness.pack.token_formats import find_tokens
from harness.run.programs.builds import files_below
from harness.support.random_words import looks_random, random_words
from harness.support.secret_values import PREFIX, Secrets, is_secret_name, is_value, named_in_log
from harness.support.settings_in_files import Setting, settings_in

ENVIRONMENT = "the environment"
"""The source of a secret that comes from an environment variable, as the output names it."""
ALLOWLIST_COMMENT = "pragma: allowlist secret"
"""Marks a line as free of secrets.  The scanner detect-secrets uses the same comment, so many projects have it."""
SECRET_CHARS_MIN = 6
"""A shorter value occurs in any log by chance."""
RANDOM_VARIABLE_CHARS_MIN = 16
"""A random value of this length is a secret in any environment variable, whatever its name."""
WITHHELD_FILES_MAX, WITHHELD_BYTES_MAX = 200, 64 << 10
"""How many of the ignored files are searched, and up to which size."""
KEY_FILE_CHARS_MAX, KEY_FILE_LINES_MAX = 1000, 5
"""In a private file below this size, a random word on one of the first lines is a secret."""
REMEMBERED_LINES_MAX = 100_000
"""How many distinct lines of a log are remembered, in order to skip their duplicates."""

_ONE_WORD = re.compile(r"[\w+/=.-]+")
_HASH_LABEL = re.compile(r"(?i:sha-?\d+|md5|hash|digest|checksum|commit|revision|integrity)\W{0,5}(?:[\w./-]*[:=@])?$")
"""Matches the text before a value that is labelled as a hash, as in `image@sha256:`."""
_HEX_ID = re.compile(r"(?:.*[^A-Za-z\d])?(?:0x)?[\da-fA-F-]+")
_KEYWORD = re.compile(
    r"secret|token|passw(?:or)?d|pwd|contrase[nñ]a|_pass\b|(?:db|database|key)_?pass"
    r"|(?:account|api|auth|client|database|db|nessus|priv|private|service)_?key|recaptcha_.*key",
    re.IGNORECASE,
)
_LOCK_FILE = re.compile(
    r"(?:\.lock|\.lock\.json|\.lockfile|\.sum|go\.mod|package-lock\.json|pnpm-lock\.yaml"
    r"|(?:Cartfile|Package)\.resolved|cabal\.project\.freeze)$"
)
"""The lock files of package managers are full of hashes, so their random words are not listed."""


def hints_at_a_secret(name: str) -> bool:
    """Return whether the name of a setting suggests a secret, as `api_keys` does and `pub_key` does not."""
    if _is_public(name):
        return False
    has_keyword = _KEYWORD.search(re.sub("[.-]", "_", name)) is not None
    return has_keyword or is_secret_name(name) or bool(_words_of(name) & {"key", "keys", "auth"})


def _is_public(name: str) -> bool:
    return bool(_words_of(name) & {"pub", "public"})


def _words_of(name: str) -> set[str]:
    """Split a name in snake case or camel case into lower-case words."""
    return {word.lower() for word in re.findall(r"[A-Z]?[a-z]+|[A-Z]+(?![a-z])", name)}


def _is_hinted_random_value(setting: Setting) -> bool:
    """Return whether a setting has a random value and a name that hints at a secret.

    The name of the enclosing table counts, too, as in {"priv_key": {"value": ...}}.
    """
    if not looks_random(setting.value) or "://" in setting.value or " " in setting.value or not setting.names:
        return False
    *tables, name = setting.names
    if hints_at_a_secret(name):
        return True
    is_in_hinting_table = bool(tables) and hints_at_a_secret(tables[-1]) and not _is_public(name)
    return is_in_hinting_table and bool(_ONE_WORD.fullmatch(setting.value))


def find_in_file(secrets: Secrets, text: str, source: str) -> None:
    """Add the secrets in the text of a file.  `source` is the file's name, whose suffix selects the syntax."""
    _find_by_file_name(secrets, text, source)
    secrets.find_in_file(text, source)
    allowlisted = _allowlisted_lines(text)
    for setting in filter(_is_hinted_random_value, settings_in(text, source)):
        if setting.line not in allowlisted:
            secrets.add(".".join(setting.names[-2:]), setting.value, source, spellings=setting.spellings)
    for description, token in find_tokens(text):
        secrets.add(description, token, source)


def _find_by_file_name(secrets: Secrets, text: str, source: str) -> None:
    """Add the content of a file that holds a single value and is named like a secret, such as db_password.txt."""
    name = PurePath(source).name
    content = text.removeprefix("\ufeff").strip()
    has_structure = "\n" in content or re.search(r"[=:] |=[^=]|^[{\[]", content)
    if has_structure:
        return
    if is_secret_name(name.rsplit(".", 1)[0]) or _is_hinted_random_value(Setting((name,), content, 1)):
        secrets.add(name, content, source)


def _allowlisted_lines(text: str) -> set[int]:
    return {number for number, line in enumerate(text.split("\n"), 1) if ALLOWLIST_COMMENT in line}


def find_in_private_file(secrets: Secrets, text: str, source: str) -> None:
    """Add the secrets of a file that is not packed, because a program may have logged what it read there."""
    find_in_file(secrets, text, source)
    if len(text) < KEY_FILE_CHARS_MAX:
        for line in text.splitlines()[:KEY_FILE_LINES_MAX]:
            if _ONE_WORD.fullmatch(line) and looks_random(line):
                secrets.add(PurePath(source).name, line, source)


def find_in_withheld(secrets: Secrets, withheld: Mapping[Path, Withheld], packed_text: str) -> None:
    """Add the secrets of the files that Git or Docker ignores.  They are not packed, but the logs may quote them.

    An ignored file may also be build output, with lines like `token: string`.  So a value that also occurs in
    `packed_text`, the text of all packed files, counts only if it looks random.
    """
    named_first = sorted(withheld, key=lambda path: not withheld[path].is_named)
    files = (file for path in named_first for file in (files_below(path) if path.is_dir() else [path]))
    small_files = (file for file in files if file.is_file() and file.stat().st_size <= WITHHELD_BYTES_MAX)
    candidates = Secrets()
    for file in islice(small_files, WITHHELD_FILES_MAX):
        text = read_head(file)
        if "\0" not in text:
            find_in_private_file(candidates, text, file.name)
    for value, candidate in candidates.found.items():
        if looks_random(value) or value not in packed_text:
            secrets.add_as_it_is(candidate.name, value, candidate.source)


def find_in_variables(secrets: Secrets, variables: Mapping[str, str], source: str) -> None:
    """Add the secrets among environment variables.  The path of an existing file is no secret, even if it is random."""
    secrets.find_in_table(variables, source)
    for name, value in variables.items():
        is_long_word = len(value) >= RANDOM_VARIABLE_CHARS_MIN and _ONE_WORD.fullmatch(value)
        has_hinting_name = is_secret_name(name) or _is_hinted_random_value(Setting((name,), value, 1))
        if looks_random(value) and (is_long_word or has_hinting_name) and not os.path.lexists(value):
            secrets.add_as_it_is(name, value, source)
        for description, token in find_tokens(value):
            secrets.add(description, token, source)


def logged_variables(logs: Sequence[Path]) -> dict[str, str]:
    """Return the environment variables whose secrets occur in a log.

    A library may read and log a variable that no packed file mentions.
    """
    candidates = Secrets()
    for name, value in os.environ.items():
        find_in_variables(candidates, {name: value}, name)
    if not candidates.found:
        return {}
    logged = set()
    for log in logs:
        with log.open(encoding="utf-8", errors="replace") as lines:
            logged |= {hit.secret for line in lines for hit in candidates.finder.hits(line)}
    long_enough = [secret for secret in logged if len(secret) >= SECRET_CHARS_MIN]
    return {name: value for name, value in os.environ.items() if any(secret in value for secret in long_enough)}


def find_in_logs(secrets: Secrets, logs: Sequence[Path], public_words: Container[str]) -> None:
    """Add the secrets that occur only in logs, such as the value in `password=hunter2`.

    `public_words` are the words of the packed code.  Such a word is no secret, as in "token=expired", and redacting it
    would break that code.
    """
    for log in logs:
        for _, text in _distinct_lines(log):
            for name, value in (*named_in_log(text), *find_tokens(text)):
                value = re.split(r"…|\.\.\.", value)[0]  # what follows an ellipsis may belong to something else
                is_known = any(hit.end - hit.start >= len(value) - 2 for hit in secrets.finder.hits(value))
                is_public_word = value.lower() in public_words and not any(map(str.isdigit, value))
                if len(value) >= SECRET_CHARS_MIN and not is_known and not is_public_word:
                    secrets.add(name, value, log.name)


def _distinct_lines(log: Path) -> Iterator[tuple[int, str]]:
    """Yield the number and the text of each line, without duplicates.  In JSON, each string counts as a line."""
    seen: set[str] = set()
    with log.open("rb") as lines:
        for number, line in enumerate(lines, 1):
            texts = [line.decode(errors="replace")]
            if log.suffix in (".json", ".jsonl"):
                with suppress(msgspec.DecodeError, UnicodeError):
                    texts = list(_strings_in(msgspec.json.decode(line)))
            for text in texts:
                if len(text) > SECRET_CHARS_MIN and text not in seen:
                    yield number, text
            if len(seen) < REMEMBERED_LINES_MAX:
                seen.update(texts)


def _strings_in(value: object) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, dict | list):
        for item in value.values() if isinstance(value, dict) else value:
            yield from _strings_in(item)


def possible_secrets_in_file(secrets: Secrets, text: str, file_name: str) -> Iterator[tuple[int, str]]:
    """Yield the line number and the reason for each possible secret in a file that is already redacted."""
    allowlisted = _allowlisted_lines(text)
    for setting in settings_in(text, file_name):
        name = setting.names[-1] if setting.names else ""
        is_suspicious = len(setting.value) >= SECRET_CHARS_MIN and not setting.value.isdigit() and _is_suspicious(name)
        is_safe = setting.line in allowlisted or PREFIX in setting.value or secrets.is_harmless(setting.value)
        if is_suspicious and not is_safe:
            yield setting.line, f"the value of {name}"
    if _LOCK_FILE.search(file_name):
        return
    for number, line in enumerate(text.split("\n"), 1):
        if number not in allowlisted and any(_unexplained_random_words(secrets, line)):
            yield number, "a random word"


def _is_suspicious(name: str) -> bool:
    """Return whether the name alone is a reason to list a value.

    A bare `key` is usually the key of a map, and `secrets` in a compose file lists the names of secrets.
    """
    return name.lower() not in ("key", "keys", "secrets") and hints_at_a_secret(name)


def possible_secrets_in_log(secrets: Secrets, log: Path) -> Iterator[tuple[int, str]]:
    """Yield the line number and the reason for the first occurrence of each random word in a log.

    Hexadecimal IDs are skipped, because logs are full of them.
    """
    seen: set[str] = set()
    for number, text in _distinct_lines(log):
        words = {word for word in _unexplained_random_words(secrets, text) if not _HEX_ID.fullmatch(word)}
        if not words <= seen:
            yield number, "a random word"
        seen |= words


def _unexplained_random_words(secrets: Secrets, line: str) -> Iterator[str]:
    """Yield the random words of a line that are neither labelled as hashes nor placeholders."""
    for match in random_words(line):
        text_before = line[max(0, match.start() - 40) : match.start()]
        is_hash = _HASH_LABEL.search(text_before) or re.match(r"sha\d+-", match[0])
        if not is_hash and is_value(match[0]) and not secrets.is_harmless(match[0]):
            yield match[0]
