"""Finds the code in an ELF file (elf(5)) that pyelftools has opened.  The functions raise ELFError."""

from __future__ import annotations

from collections.abc import Iterator

from elftools.elf.constants import P_FLAGS
from elftools.elf.elffile import ELFFile
from elftools.elf.sections import SymbolTableSection
from elftools.elf.segments import Segment


def code_segments(elf: ELFFile) -> list[Segment]:
    return [segment for segment in elf.iter_segments("PT_LOAD") if segment["p_flags"] & P_FLAGS.PF_X]


def functions_in(elf: ELFFile) -> Iterator[tuple[str, range]]:
    """Yield the name and the addresses of each function."""
    for table in elf.iter_sections():
        for symbol in table.iter_symbols() if isinstance(table, SymbolTableSection) else ():
            if symbol["st_info"]["type"] == "STT_FUNC":
                yield symbol.name, range(symbol["st_value"], symbol["st_value"] + symbol["st_size"])
