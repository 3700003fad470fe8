"""Reads the tables of a 64-bit ELF file (elf(5)).  The functions raise `struct.error` if the file is cut short."""

from __future__ import annotations

import mmap
import struct
from collections.abc import Iterator
from typing import NamedTuple

HEADER = struct.Struct("<32xQQ8xH2xH2x")  # where the segments and the sections are, and their numbers
SEGMENT = struct.Struct("<IIQQ8xQ16x")
SECTION = struct.Struct("<4xIQ8xQQI20x")
SYMBOL = struct.Struct("<IB3xQQ")
PT_LOAD, PF_X = 1, 1
SHT_SYMTAB, SHT_DYNSYM = 2, 11
SHF_ALLOC, SHF_EXECINSTR = 2, 4
STT_FUNC = 2

Content = bytes | mmap.mmap


class Segment(NamedTuple):
    type: int
    rights: int
    start: int
    address: int
    size: int


class Section(NamedTuple):
    type: int
    flags: int
    start: int
    size: int
    link: int


class Function(NamedTuple):
    name: bytes
    address: int
    size: int


def file_size(header: bytes) -> int:
    """The table of sections comes last in a file."""
    _, sections_at, _, count = HEADER.unpack(header)
    return int(sections_at + count * SECTION.size)


def code_segments(content: Content) -> list[Segment]:
    start, _, count, _ = HEADER.unpack_from(content)
    segments = map(Segment._make, SEGMENT.iter_unpack(content[start : start + count * SEGMENT.size]))
    return [segment for segment in segments if segment.type == PT_LOAD and segment.rights & PF_X]


def sections(content: Content) -> list[Section]:
    _, start, _, count = HEADER.unpack_from(content)
    return list(map(Section._make, SECTION.iter_unpack(content[start : start + count * SECTION.size])))


def functions(content: Content) -> Iterator[Function]:
    all_sections = sections(content)
    for table in all_sections:
        if table.type not in (SHT_SYMTAB, SHT_DYNSYM):
            continue
        for name_at, kind, address, size in SYMBOL.iter_unpack(content[table.start : table.start + table.size]):
            if kind & 0xF == STT_FUNC:
                begin = all_sections[table.link].start + name_at
                yield Function(content[begin : content.find(b"\0", begin)], address, size)
