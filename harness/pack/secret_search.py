"""Searches the user's source for secrets.  Nothing says where a value in it came from, so this module has to guess.

A value is judged by its name and by how it looks:

    a name that ends like `password`, or the password in a URL or a command    a secret, which is redacted
    a random value under a name that hints at a secret                         a secret
    any other random word, another value under such a name, a likely password  a *suspect*, on which the user decides

A name *hints at a secret* if it has a word such as `token`, `key` or `auth`.  So `MASTER_KEY: h3Zt8Qw1Xv6Bn0Rk` is a
secret, whereas `MASTER_KEY: swordfish` and `CLUSTER_ID: h3Zt8Qw1Xv6Bn0Rk` are suspects.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import PurePath
from typing import NamedTuple

from harness.pack.placeholders import Placeholders
from harness.pack.settings_in_files import CODE, Setting, settings_in
from harness.support.random_words import looks_random, random_words
from harness.support.redaction import CHARACTERS_MIN
from harness.support.secret_names import BEFORE_A_QUOTE, IN_CODE, IN_SETTINGS, is_secret_name, is_value, named_in

ALLOWLIST_COMMENT = "pragma: allowlist secret"
"""Marks a line as free of secrets.  The scanner detect-secrets uses the same comment, so many projects have it."""

_WITHOUT_SIGNS = (".gradle", ".kts", ".sql", ".cql")
_ONE_WORD = re.compile(r"[\w+/=.-]+")
_HASH_LABEL = re.compile(r"(?i:sha-?\d+|md5|hash|digest|checksum|commit|revision|integrity)\W{0,5}(?:[\w./-]*[:=@])?$")
"""Matches the text before a value that is labelled as a hash, as in `image@sha256:`."""
_KEYWORD = re.compile(r"secret|token|passw(?:or)?d|pwd|(?:api|auth|priv|private)key", re.IGNORECASE)
_CHOSEN_PASSWORD = re.compile(r"(?=.*[a-z])(?=.*[A-Z])(?=.*\d)(?=.*[!#$&*?@-])[\w.!#$&*?@-]{8,64}")
"""What a person makes of the usual rules for passwords, as in "Maple!Otter77"."""
_LOCK_FILE = re.compile(r"(?:\.lock|\.lock\.json|\.lockfile|\.sum|go\.mod|-lock\.json|-lock\.yaml|\.resolved)$")
"""The lock files of package managers are full of hashes."""


class Found(NamedTuple):
    name: str
    value: str
    spellings: tuple[str, ...] = ()


class Suspect(NamedTuple):
    """A place that may have a secret.  `file` is its path in the folder, and `line` is 0 for the file as a whole."""

    file: str
    line: int
    reason: str
    value: str = ""

    @property
    def place(self) -> str:
        return f"{self.file}:{self.line}" if self.line else self.file


def hints_at_a_secret(name: str) -> bool:
    """Return whether the name of a setting suggests a secret, as `api_keys` does and `pub_key` does not."""
    words = {word.lower() for word in re.findall(r"[A-Z]?[a-z]+|[A-Z]+(?![a-z])", name)}
    if words & {"pub", "public"}:
        return False
    return bool(_KEYWORD.search(name) or is_secret_name(name) or words & {"key", "keys", "auth"})


def _is_hinted_random_value(setting: Setting) -> bool:
    """The name of the enclosing table counts, too, as in {"priv_key": {"value": ...}}."""
    is_random = looks_random(setting.value) and ":" not in setting.value and " " not in setting.value
    return is_random and hints_at_a_secret(".".join(setting.names[-2:]))


def secrets_in(text: str, file: str) -> Iterator[Found]:
    """Yield the secrets in the text of a file.  The suffix of its name selects the syntax."""
    name, suffix = PurePath(file).name, PurePath(file).suffix.lower()
    content = text.strip()
    is_one_value = "\n" not in content and not re.search(r"[=:] |=[^=]|^[{\[]", content)
    if is_one_value and (
        is_secret_name(name.rsplit(".", 1)[0]) or _is_hinted_random_value(Setting((name,), content, 1))
    ):
        yield Found(name, content)  # as in db_password.txt
    allowlisted = _allowlisted_lines(text)
    for setting in settings_in(text, file):
        is_named = bool(setting.names) and is_secret_name(setting.names[-1])
        if is_named or (_is_hinted_random_value(setting) and setting.line not in allowlisted):
            yield Found(setting.names[-1], setting.value, setting.spellings)
        elif suffix == ".py":  # an adapter has commands and settings in its strings
            yield from (Found(*named) for named in named_in(setting.value, IN_SETTINGS))
    patterns = [
        *IN_CODE,
        *(() if suffix in CODE else IN_SETTINGS),
        *(BEFORE_A_QUOTE if suffix in _WITHOUT_SIGNS else ()),
    ]
    yield from (Found(*named) for named in named_in(text, patterns))


def secrets_in_private(text: str, file: str) -> Iterator[Found]:
    """Yield the secrets of a file that is not packed, because a program may have logged what it read there."""
    yield from secrets_in(text, file)
    lines = text.splitlines()
    if len(lines) <= 5:  # it may have just a key
        yield from (Found(file, line) for line in lines if _ONE_WORD.fullmatch(line) and looks_random(line))


def is_also_a_name(value: str, texts: dict[str, str]) -> bool:
    """Return whether a secret is a word that the files also use otherwise, as a test password such as "node" often is.

    To replace such a word everywhere would break the code.  `texts` has the text of each file by its name.
    """
    if not re.fullmatch(r"[A-Za-z_]+", value) or looks_random(value):
        return False
    word = re.compile(rf"(?<![^\W_]){value}(?![^\W_])")
    for file, text in texts.items():
        if word.search(file):
            return True
        for line in filter(word.search, text.splitlines()):
            if not _is_secret_in(line, value, file) or len(word.findall(line)) > 1:
                return True
    return False


def _is_secret_in(line: str, value: str, file: str) -> bool:
    return any(found.value == value for found in secrets_in(line.strip(), file))


def _allowlisted_lines(text: str) -> set[int]:
    return {number for number, line in enumerate(text.split("\n"), 1) if ALLOWLIST_COMMENT in line}


def suspects_in(text: str, file: str, placeholders: Placeholders) -> list[Suspect]:
    """Return the possible secrets in a file that `placeholders` would leave there."""
    allowlisted = _allowlisted_lines(text)
    return [
        suspect
        for suspect in _suspects(text, file, placeholders)
        if suspect.line not in allowlisted
        and not placeholders.is_harmless(suspect.value)
        and suspect.value not in placeholders.by_spelling
    ]


def _suspects(text: str, file: str, placeholders: Placeholders) -> Iterator[Suspect]:
    for setting in settings_in(text, file):
        name = setting.names[-1] if setting.names else ""
        # A bare `key` is usually the key of a map, and `secrets` in a compose file lists the names of secrets.
        is_hinted = name.lower() not in ("key", "keys", "secrets") and hints_at_a_secret(name)
        if is_hinted and len(setting.value) >= CHARACTERS_MIN and not setting.value.isdigit():
            yield Suspect(file, setting.line, f"the value of {name}", setting.value)
        elif _CHOSEN_PASSWORD.fullmatch(setting.value):
            yield Suspect(file, setting.line, "a word that looks like a password", setting.value)
    kept = {found.value: found.name for found in secrets_in(text, file) if found.value not in placeholders.by_spelling}
    for number, line in enumerate(text.split("\n"), 1):
        for value, name in kept.items():
            if value in line and _is_secret_in(line, value, file):
                yield Suspect(file, number, f"the value of {name}, which is too common to replace everywhere", value)
        if not _LOCK_FILE.search(file):
            for word in _unexplained_random_words(placeholders.secrets.in_source(line)):
                if word not in placeholders.by_spelling.values():
                    yield Suspect(file, number, "a random word", word)


def _unexplained_random_words(line: str) -> Iterator[str]:
    """Yield the random words of a line that are not labelled as hashes."""
    for match in random_words(line):
        text_before = line[max(0, match.start() - 40) : match.start()]
        if not _HASH_LABEL.search(text_before) and not re.match(r"sha\d+-", match[0]) and is_value(match[0]):
            yield match[0]
