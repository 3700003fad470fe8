"""Tells a word that a generator has drawn from one that a person has written.

Entropy does not tell them apart at the length of a usual password: 20 hexadecimal digits have less of it than a long
name of a class.  But a name consists mostly of syllables, and a drawn word does not.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

LENGTH_MIN = 12
_WORD = re.compile(rf"[A-Za-z0-9+/_-]{{{LENGTH_MIN},}}={{0,2}}")
_RUN = re.compile(r"[A-Za-z0-9]{10,}")
_PART = re.compile(r"[A-Z]?[a-z]+|[A-Z]+(?![a-z])|\d+")
_SPEAKABLE = re.compile(r"(?=.*[aeiouy])(?=.*[g-z])(?!.*(?:[^aeiouy]{5}|q[^u]|[jvzx][^aeiouytpc]))[a-z]{3,}", re.I)
_UUID = re.compile(r"[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}", re.IGNORECASE)


def looks_random(text: str) -> bool:
    """Whether the text has a random part, as `live_7Hq2xKd90PzrTw4c` has."""
    for word in _WORD.findall(text):
        is_in_both_cases = not word.islower() and not word.isupper()
        runs = [word] if is_in_both_cases and len(word) >= 20 and any(map(str.isdigit, word)) else []
        if _UUID.search(word) or any(map(_is_drawn, [*runs, *_RUN.findall(word)])):
            return True
    return False


def random_words(text: str) -> Iterator[re.Match[str]]:
    return (match for match in _WORD.finditer(text) if looks_random(match[0]))


def _is_drawn(run: str) -> bool:
    parts = _PART.findall(run)
    numbers = sum(map(str.isdigit, parts))
    if numbers == len(parts) or len(parts) < (3 if len(run) >= 16 else 4):
        return False
    syllables = sum(len(part) for part in parts if _SPEAKABLE.fullmatch(part))
    letters = sum(len(part) for part in parts if not part.isdigit())
    if letters < 4 and not run.isalnum():  # a date with its time
        return False
    return syllables <= letters * (0.75 if numbers >= 3 else 0.55)
