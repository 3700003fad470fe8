"""Searches the finished folder, whichever step has written a file.

A known secret that is still there is replaced; a file that cannot be edited is removed.  All that may be a secret and
stays is returned, so that the sender can look at it.

It also looks for each secret in Base64, in hexadecimal, with the escapes of URLs, JSON and HTML, and cut off.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from harness.pack import secret_search as search
from harness.pack.archives import Member, members_of
from harness.pack.names import hits_to_replace
from harness.pack.texts import decoded
from harness.run.records.packed import PAGE, README, SUBJECT
from harness.run.records.store import HISTORY, LOG, MESSAGES, NODES, PLAN
from harness.support.random_words import looks_random
from harness.support.secret_forms import Hit, is_plain
from harness.support.secret_values import Secrets

PRIVATE_KEY = re.compile(r"-----BEGIN [A-Z ]*PRIVATE KEY[A-Z ]*-----\s+[\w+/:-]{7}")
KEY_FROM = 256
"""A longer secret is a private key, which shares pieces with its certificate."""
_PROGRAMS = (b"\x7fELF", b"\xca\xfe\xba\xbe", b"\0asm", b"MZ")


class Doubt(NamedTuple):
    file: str
    line: int | None
    reason: str

    def __str__(self) -> str:
        return f"{self.file}: {self.reason}" if self.line is None else f"{self.file}:{self.line}: {self.reason}"


def is_certain(text: str, hit: Hit) -> bool:
    """Whether this is the secret, and no word or piece that code or a large file may have by chance."""
    if hit.is_whole:
        return len(hit.secret) >= 8 and not (is_plain(hit.secret) and text[hit.start : hit.end] == hit.secret)
    has_digit = any(map(str.isdigit, text[hit.start : hit.end]))
    is_cut = text.startswith(("...", "…"), hit.end) and hit.end - hit.start >= 10
    return len(hit.secret) < KEY_FROM and (is_cut or (looks_random(hit.secret) and has_digit))


def why_not_packed(secrets: Secrets, content: bytes) -> str:
    """Return the reason against a file that cannot be edited, or ""."""
    for member in members_of(content):
        text = decoded(member.content)
        place = f"{member.name} in it" if member.name else "it"
        if text.is_editable and PRIVATE_KEY.search(text.text):
            return f"{place} has a private key"
        for hit in secrets.finder.hits(text.text) if secrets.found else ():
            if is_certain(text.text, hit) and (hit.is_whole or hit.end - hit.start >= 16):
                secrets.replaced.add(hit.secret)
                return f"{place} has a secret, and cannot be edited"
    return ""


def remove_secrets(folder: Path, files: list[Path], secrets: Secrets) -> dict[str, str]:
    """Return the reason for each file that is removed.  Raises OSError."""
    removed = {}
    for file in files if secrets.found else ():
        name = file.relative_to(folder).as_posix()
        content = file.read_bytes()
        text = decoded(content)
        if text.is_editable or not name.startswith(f"{SUBJECT}/"):
            hits = [hit for hit in hits_to_replace(secrets, text.text, _source(name)) if is_certain(text.text, hit)]
            words = [hit for hit in hits if not text.text[hit.start : hit.end].isdigit()]  # a number of JSON must stay
            if words:
                file.write_bytes(text.encoded(secrets.with_placeholders(text.text, words)))
        elif reason := why_not_packed(secrets, content):
            file.unlink()
            removed[name] = reason
    return removed


def _source(name: str) -> str:
    """Only the subject's files have a syntax of their own.  All others are read as logs."""
    return name if name.startswith(f"{SUBJECT}/") else ""


def doubts_in(folder: Path, secrets: Secrets) -> list[Doubt]:
    """The page and the report repeat what the run's files have.  Raises OSError."""
    doubts: list[Doubt] = []
    for file in sorted(filter(Path.is_file, folder.rglob("*")), key=lambda file: (SUBJECT not in file.parts, file)):
        name = file.relative_to(folder).as_posix()
        found: list[Doubt] = []
        if any(is_certain(name, hit) for hit in secrets.finder.hits(name)):
            found.append(Doubt(name, None, "its name has a secret"))
        if name.startswith(f"{SUBJECT}/"):
            for member in members_of(file.read_bytes()):
                found += _in_member(secrets, name, member)
        elif name not in (PAGE, README):
            found += _left_in(secrets, name, decoded(file.read_bytes()).text, only_certain=True)
        if name in (LOG, HISTORY, MESSAGES, PLAN) or name.startswith(f"{NODES}/"):
            found += [Doubt(name, line, reason) for line, reason in search.doubts_in_log(secrets, file)]
        first_of_line = {(doubt.file, doubt.line): doubt for doubt in reversed(found)}
        doubts += sorted(first_of_line.values(), key=lambda doubt: (doubt.file, doubt.line or 0))
    return doubts


def _in_member(secrets: Secrets, file: str, member: Member) -> Iterator[Doubt]:
    name = f"{file}!{member.name}" if member.name else file
    text = decoded(member.content)
    if member.is_closed:
        yield Doubt(name, None, "an archive that could not be searched")
    elif text.is_editable:
        yield from _left_in(secrets, name, text.text, only_certain=False)
        own_name = member.name or re.sub(r"\.(gz|bz2|xz|zst)$", "", file)
        yield from (Doubt(name, line, reason) for line, reason in search.doubts_in_file(secrets, text.text, own_name))
    elif not member.name and not member.content.startswith(_PROGRAMS):
        yield Doubt(name, None, "no text, or too large; only the replaced secrets were looked for")


def _left_in(secrets: Secrets, name: str, text: str, *, only_certain: bool) -> Iterator[Doubt]:
    """A secret that is also a name is listed once for each file of the subject, because it may stand in most lines."""
    as_names: set[str] = set()
    for hit in secrets.finder.hits(text) if secrets.found else ():
        is_number = text[hit.start : hit.end].isdigit() and len(hit.secret) >= 8
        is_whole = hit.is_whole and (is_number or not only_certain)
        reason = f"the value of {secrets.found[hit.secret].name}"
        if hit.secret in secrets.also_names:
            if only_certain or hit.secret in as_names or not hit.is_whole:
                continue
            as_names.add(hit.secret)
            reason += ", which is also a name, and stays here and wherever else it may mean that name"
        if is_whole or is_certain(text, hit):
            yield Doubt(name, text.count("\n", 0, hit.start) + 1, reason)
