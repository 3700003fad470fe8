"""Scans the finished folder for secrets, as the last step of `knhk pack`.

The earlier steps redact each file as they write it.  This scan is the safety net, whichever step wrote a file:

- `redact_remaining` replaces each known secret that is left, and deletes a file that has one but cannot be edited.
- `list_possible_secrets` returns whatever is still suspicious, for the user (the *sender*) to review.

A known secret is also found in Base64, in hexadecimal, escaped for a URL, JSON or HTML, and truncated.  Each such match
is a `Hit`, which covers either the whole secret or a piece of it.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from harness.pack import secret_search
from harness.pack.archives import Member, members_of
from harness.pack.name_collisions import hits_to_redact
from harness.pack.texts import decode_text
from harness.run.records.packed import PAGE, README, SUBJECT
from harness.run.records.store import HISTORY, LOG, MESSAGES, NODES, PLAN
from harness.support.random_words import looks_random
from harness.support.secret_forms import Hit, is_plain
from harness.support.secret_values import Secrets

PRIVATE_KEY = re.compile(r"-----BEGIN [A-Z ]*PRIVATE KEY[A-Z ]*-----\s+[\w+/:-]{7}")
PRIVATE_KEY_CHARS_MIN = 256
"""A secret this long counts as a private key.  A piece of it is no leak, because its certificate has such pieces."""
CERTAIN_CHARS_MIN = 8
"""A shorter secret may occur in a large file by chance."""
TRUNCATED_CHARS_MIN = 10
"""The shortest piece of a secret that counts as a leak if an ellipsis follows it."""
BINARY_PIECE_CHARS_MIN = 16
"""The shortest piece of a secret for which a binary file is left out."""
_EXECUTABLE_MAGIC = (b"\x7fELF", b"\xca\xfe\xba\xbe", b"\0asm", b"MZ")
"""The first bytes of Linux, Java or macOS, WebAssembly and Windows executables."""


class PossibleSecret(NamedTuple):
    """A place in the folder that the sender should review.  `line` is None if it is the file as a whole."""

    file: str
    line: int | None
    reason: str

    def __str__(self) -> str:
        return f"{self.file}: {self.reason}" if self.line is None else f"{self.file}:{self.line}: {self.reason}"


def is_certain(text: str, hit: Hit) -> bool:
    """Return whether the hit is surely the secret, rather than a word or a piece that occurs by chance."""
    matched = text[hit.start : hit.end]
    if hit.is_whole:
        is_ordinary_word = is_plain(hit.secret) and matched == hit.secret
        return len(hit.secret) >= CERTAIN_CHARS_MIN and not is_ordinary_word
    if len(hit.secret) >= PRIVATE_KEY_CHARS_MIN:
        return False
    is_truncated = text.startswith(("...", "…"), hit.end) and len(matched) >= TRUNCATED_CHARS_MIN
    return is_truncated or (looks_random(hit.secret) and any(map(str.isdigit, matched)))


def reason_to_leave_out(secrets: Secrets, content: bytes) -> str:
    """Return why a file that cannot be edited, such as an archive, must not be packed.  Return "" if it may be."""
    for member in members_of(content):
        decoded = decode_text(member.content)
        holder = f"{member.name} in it" if member.name else "it"
        if decoded.is_editable and PRIVATE_KEY.search(decoded.text):
            return f"{holder} has a private key"
        for hit in _all_hits(secrets, decoded.text):
            is_long_enough = hit.is_whole or hit.end - hit.start >= BINARY_PIECE_CHARS_MIN
            if is_long_enough and is_certain(decoded.text, hit):
                secrets.replaced.add(hit.secret)
                return f"{holder} has a secret, and cannot be edited"
    return ""


def redact_remaining(folder: Path, files: list[Path], secrets: Secrets) -> dict[str, str]:
    """Redact the known secrets in `files`, and delete a file of the subject that has one but cannot be edited.

    Return the reason for each deleted file, by its path in the folder.  Raises OSError.
    """
    if not secrets.found:
        return {}
    deleted = {}
    for file in files:
        name = file.relative_to(folder).as_posix()
        content = file.read_bytes()
        decoded = decode_text(content)
        if decoded.is_editable or not _belongs_to_subject(name):
            if hits := _replaceable_hits(secrets, decoded.text, name):
                file.write_bytes(decoded.encode(secrets.with_placeholders(decoded.text, hits)))
        elif reason := reason_to_leave_out(secrets, content):
            file.unlink()
            deleted[name] = reason
    return deleted


def _replaceable_hits(secrets: Secrets, text: str, name: str) -> list[Hit]:
    """Return the certain hits in a file, except for numbers: a placeholder for a number would break JSON."""
    source = name if _belongs_to_subject(name) else ""  # the other files have no syntax, and are read as logs
    hits = hits_to_redact(secrets, text, source)
    return [hit for hit in hits if is_certain(text, hit) and not text[hit.start : hit.end].isdigit()]


def list_possible_secrets(folder: Path, secrets: Secrets) -> list[PossibleSecret]:
    """List the possible secrets that remain in the folder, at most one for each line.  Raises OSError.

    The subject's files come first, because those are the ones that the sender can edit.
    """
    possible_secrets: list[PossibleSecret] = []
    for file in sorted(filter(Path.is_file, folder.rglob("*")), key=lambda file: (SUBJECT not in file.parts, file)):
        first_by_line: dict[tuple[str, int | None], PossibleSecret] = {}
        for found in _scan_file(secrets, file, file.relative_to(folder).as_posix()):
            first_by_line.setdefault((found.file, found.line), found)
        possible_secrets += sorted(first_by_line.values(), key=lambda found: (found.file, found.line or 0))
    return possible_secrets


def _scan_file(secrets: Secrets, file: Path, name: str) -> Iterator[PossibleSecret]:
    """Yield the possible secrets in one file.  `name` is its path in the folder."""
    if any(is_certain(name, hit) for hit in secrets.finder.hits(name)):
        yield PossibleSecret(name, None, "its name has a secret")
    if _belongs_to_subject(name):
        for member in members_of(file.read_bytes()):
            yield from _scan_member(secrets, name, member)
    elif name not in (PAGE, README):  # these two only quote the run's other files
        yield from _known_secrets_in(secrets, name, decode_text(file.read_bytes()).text, only_certain=True)
    if name in (LOG, HISTORY, MESSAGES, PLAN) or name.startswith(f"{NODES}/"):
        for line, reason in secret_search.possible_secrets_in_log(secrets, file):
            yield PossibleSecret(name, line, reason)


def _scan_member(secrets: Secrets, file: str, member: Member) -> Iterator[PossibleSecret]:
    """Yield the possible secrets in a file of the subject, or in one member of it if it is an archive."""
    name = f"{file}!{member.name}" if member.name else file
    decoded = decode_text(member.content)
    if member.is_unreadable:
        yield PossibleSecret(name, None, "an archive that could not be searched")
    elif decoded.is_editable:
        yield from _known_secrets_in(secrets, name, decoded.text, only_certain=False)
        uncompressed_name = member.name or re.sub(r"\.(gz|bz2|xz|zst)$", "", file)
        for line, reason in secret_search.possible_secrets_in_file(secrets, decoded.text, uncompressed_name):
            yield PossibleSecret(name, line, reason)
    elif not member.name and not member.content.startswith(_EXECUTABLE_MAGIC):
        yield PossibleSecret(name, None, "binary or too large, so it was searched only for the known secrets")


def _known_secrets_in(secrets: Secrets, name: str, text: str, *, only_certain: bool) -> Iterator[PossibleSecret]:
    """Yield the places where a known secret was not redacted.  With `only_certain`, skip likely coincidences.

    A secret that is also an identifier is listed once for each file, because it may occur in most lines.
    """
    listed_identifiers: set[str] = set()
    for hit in _all_hits(secrets, text):
        reason = f"the value of {secrets.found[hit.secret].name}"
        if hit.secret in secrets.also_names:
            if only_certain or hit.secret in listed_identifiers or not hit.is_whole:
                continue
            listed_identifiers.add(hit.secret)
            reason += ", which is also a name, and is kept wherever it may mean that name"
        is_long_number = text[hit.start : hit.end].isdigit() and len(hit.secret) >= CERTAIN_CHARS_MIN
        is_worth_listing = hit.is_whole and (is_long_number or not only_certain)
        if is_worth_listing or is_certain(text, hit):
            yield PossibleSecret(name, text.count("\n", 0, hit.start) + 1, reason)


def _all_hits(secrets: Secrets, text: str) -> Iterator[Hit]:
    if secrets.found:  # otherwise a pass over a large file would be wasted
        yield from secrets.finder.hits(text)


def _belongs_to_subject(name: str) -> bool:
    return name.startswith(f"{SUBJECT}/")
