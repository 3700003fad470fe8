"""The shared secret of `Mesh`: the authority's key that follows from it, and whether it looks random.

The key is one fast hash of the secret.  Whoever has seen one admission can try guesses offline, a great many each
second, and a node shows its admission to each address that it dials.  A slower hash gains little
over a random secret.
"""

from __future__ import annotations

import re
from hashlib import blake2b

from knhk_mesh.identity import SEED_BYTES, Signer

CHARACTERS_MIN = 16
RECIPE = 'python -c "import secrets; print(secrets.token_hex(32))"'
TRIPLES_MIN = 18
"""A random string of 20 characters has so many different runs of three."""
_WORD = re.compile(r"[A-Za-z][a-z]{2,}|[A-Z]{3,}")
_NOT_IN_WORDS = re.compile(r"(?=[a-z][A-Z][^a-z]|[A-Z]{2}[a-z]|[0-9][A-Za-z])")
"""Places like "aB7", "ABc" or "7a".  Random text has many of them."""


def authority_of(secret: str) -> Signer:
    encoded = secret.encode(errors="surrogatepass")
    return Signer(blake2b(encoded, digest_size=SEED_BYTES, person=b"knhk.secret").digest())


def looks_random(secret: str) -> bool:
    """False for a secret that is short, repeats itself, counts, or is made of words.  True proves nothing."""
    secret = secret.strip()
    triples = {secret[start : start + 3] for start in range(len(secret) - 2)}
    if sum(not _is_in_sequence(triple) for triple in triples) < TRIPLES_MIN:
        return False
    is_hexadecimal = re.fullmatch(r"[0-9a-fA-F-]+", secret) is not None
    return is_hexadecimal or not _is_words(secret)


def _is_in_sequence(triple: str) -> bool:
    """Whether it is like "aaa", "abc" or "321"."""
    first, second, third = map(ord, triple)
    return second - first == third - second and abs(second - first) <= 1


def _is_words(secret: str) -> bool:
    if " " in secret:
        return True
    letters_in_words = sum(map(len, _WORD.findall(secret)))
    return letters_in_words > len(secret) / 2 and len(_NOT_IN_WORDS.findall(secret)) <= 1
