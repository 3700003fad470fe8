"""Compares the programs of a stored run with those that a replay finds."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from checkers.history import ProgramEntry
from harness.pack.asked_version import with_version
from harness.run.programs.images import is_image
from harness.subjects.images.cache import configuration_id

HASH_SHOWN = 12


class OtherBuild(NamedTuple):
    """`before` or `now` is None if only the other run has this program."""

    name: str
    before: ProgramEntry | None
    now: ProgramEntry | None

    def line(self) -> str:
        if self.before is not None and self.now is not None and is_image(self.before):
            before, now = self.before.sha256[:HASH_SHOWN], self.now.sha256[:HASH_SHOWN]
            if self.before.version == self.now.version:
                return f"another image {self.now.version}: the stored run had the id {before}; this one has {now}"
            return (
                f"another image: the stored run had {self.before.version} (id {before}); "
                f"this one has {self.now.version} (id {now})"
            )
        return (
            f"another build of {self.name}: the stored run had {_build(self.before)}; this one has {_build(self.now)}"
        )


def other_builds(before: Sequence[ProgramEntry], now: Sequence[ProgramEntry]) -> list[OtherBuild]:
    """An older run has not recorded its programs, and then nothing is known to differ."""
    if not before or not now:
        return []
    return [*other_images(before, now), *_other_files(_files(before, now), _files(now, before))]


def other_images(before: Sequence[ProgramEntry], now: Sequence[ProgramEntry]) -> list[OtherBuild]:
    """Return each image that differs, once for all its services.  An older run has not recorded each image."""
    gone, new = _images_not_in(before, now), _images_not_in(now, before)
    builds: dict[tuple[str, ...], OtherBuild] = {}
    for name in gone:
        if name in new:
            change = (gone[name].version, gone[name].sha256, new[name].version, new[name].sha256)
            builds.setdefault(change, OtherBuild(name, gone[name], new[name]))
    return list(builds.values())


def _images_not_in(programs: Sequence[ProgramEntry], others: Sequence[ProgramEntry]) -> dict[str, ProgramEntry]:
    known = {_identity(image) for image in others if is_image(image)}
    return {image.name: image for image in programs if is_image(image) and _identity(image) not in known}


def _identity(image: ProgramEntry) -> tuple[str, str]:
    return image.name, configuration_id(f"sha256:{image.sha256}")


def _files(programs: Sequence[ProgramEntry], others: Sequence[ProgramEntry]) -> list[ProgramEntry]:
    """If both runs know the id of each image, these ids say what ran.  The directories with their sources do not."""
    images = {program.name for program in programs if is_image(program)}
    knows_images = bool(images) and images == {program.name for program in others if is_image(program)}
    files = [program for program in programs if not is_image(program)]
    return [file for file in files if not (knows_images and file.name.endswith("/"))]


def _other_files(before: Sequence[ProgramEntry], now: Sequence[ProgramEntry]) -> list[OtherBuild]:
    in_both = {program.sha256 for program in before} & {program.sha256 for program in now}
    gone = {program.name: with_version(program) for program in before if program.sha256 not in in_both}
    new = {program.name: with_version(program) for program in now if program.sha256 not in in_both}
    return [OtherBuild(name, gone.get(name), new.get(name)) for name in gone | new]


def _build(program: ProgramEntry | None) -> str:
    if program is None:
        return "none"
    digest = f"sha256 {program.sha256[:HASH_SHOWN]}"
    return f"{program.version} ({digest})" if program.version else digest
