"""Compares the programs of a stored run with those that a replay finds."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from checkers.history import ProgramEntry
from harness.pack.asked_version import with_version

HASH_SHOWN = 12


class OtherBuild(NamedTuple):
    """`before` or `now` is None if only the other run has this program."""

    name: str
    before: ProgramEntry | None
    now: ProgramEntry | None

    def line(self) -> str:
        return (
            f"another build of {self.name}: the stored run had {_build(self.before)}; this one has {_build(self.now)}"
        )


def other_builds(before: Sequence[ProgramEntry], now: Sequence[ProgramEntry]) -> list[OtherBuild]:
    """An older run has not recorded its programs, and then nothing is known to differ."""
    if not before or not now:
        return []
    in_both = {program.sha256 for program in before} & {program.sha256 for program in now}
    gone = {program.name: with_version(program) for program in before if program.sha256 not in in_both}
    new = {program.name: with_version(program) for program in now if program.sha256 not in in_both}
    return [OtherBuild(name, gone.get(name), new.get(name)) for name in gone | new]


def _build(program: ProgramEntry | None) -> str:
    if program is None:
        return "none"
    digest = f"sha256 {program.sha256[:HASH_SHOWN]}"
    return f"{program.version} ({digest})" if program.version else digest
