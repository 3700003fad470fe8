"""What the scanner detect-secrets knows: the forms of services' tokens, and the words that hint at a secret.

Only its patterns are used.  Its own scan could ask a service whether a token is valid, and so send the token away.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import cache

from harness.support.random_words import looks_random

_NOT_BY_PATTERN = {
    "AzureStorageKeyDetector",  # it matches any 64 bytes in Base64, such as a signature
    "BasicAuthDetector",  # `harness.support.secret_values` finds the same, and more signs in a password
    "PrivateKeyDetector",  # it matches only the beginning of a key
}
LINE_MAX = 20_000


def has_keyword(name: str) -> bool:
    """Whether a word such as "secret" or "priv_key" is a part of the name."""
    return _keywords().search(re.sub("[.-]", "_", name)) is not None


def tokens_in(text: str) -> Iterator[tuple[str, str]]:
    """Yield the kind and the value of each token that has a service's own form."""
    for line in filter(looks_random, text.splitlines()):
        for kind, pattern in _patterns():
            for match in pattern.finditer(line, 0, LINE_MAX):
                longest = max(match.groups(""), key=len, default="")
                start, end = match.span(match.groups().index(longest) + 1 if looks_random(longest) else 0)
                is_within_a_word = line[start].isalnum() and line[max(0, start - 1) : start].isalnum()
                if not is_within_a_word:  # a long Base64 has any beginning somewhere
                    rest = re.split(r"[^\w-]", line[end:], maxsplit=1)[0] if line[end - 1].isalnum() else ""
                    yield kind, (line[start:end] + rest).strip(" \t\"'=:")


def is_lock_file(name: str) -> bool:
    """Such a file is full of hashes."""
    from detect_secrets.filters import heuristic

    return heuristic.is_lock_file(name) or name.endswith((".lock", ".sum", "go.mod"))


@cache
def _keywords() -> re.Pattern[str]:
    from detect_secrets.plugins.keyword import DENYLIST

    return re.compile("|".join(DENYLIST), re.IGNORECASE)


@cache
def _patterns() -> list[tuple[str, re.Pattern[str]]]:
    from detect_secrets.core.plugins.util import get_mapping_from_secret_type_to_class

    plugins = get_mapping_from_secret_type_to_class().items()
    chosen = [(kind, plugin) for kind, plugin in plugins if plugin.__name__ not in _NOT_BY_PATTERN]
    return [(kind, pattern) for kind, plugin in chosen for pattern in getattr(plugin, "denylist", ())]
