"""Finds the programs that have changed between a stored run and its replay.

Each run records the hash of every server, jar, script, Python package and image that it uses.  `knhk replay` compares
those with the present ones, because another build has other timing and may pass by chance.  `knhk pack` compares them,
too, and warns if it packs another build than the one that failed.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from checkers.history import ProgramEntry
from harness.pack.asked_version import with_version
from harness.run.programs.images import is_image
from harness.subjects.images.cache import configuration_id

HASH_CHARS_SHOWN = 12


class OtherBuild(NamedTuple):
    """A program that differs.  `before` or `now` is None if only the other run has it."""

    name: str
    before: ProgramEntry | None
    now: ProgramEntry | None

    def line(self) -> str:
        """Return a message that names both builds."""
        if self.before is not None and self.now is not None and is_image(self.before):
            before, now = self.before.sha256[:HASH_CHARS_SHOWN], self.now.sha256[:HASH_CHARS_SHOWN]
            if self.before.version == self.now.version:
                return f"another image {self.now.version}: the stored run had the id {before}; this one has {now}"
            return (
                f"another image: the stored run had {self.before.version} (id {before}); "
                f"this one has {self.now.version} (id {now})"
            )
        before, now = _describe_build(self.before), _describe_build(self.now)
        return f"another build of {self.name}: the stored run had {before}; this one has {now}"


def other_builds(before: Sequence[ProgramEntry], now: Sequence[ProgramEntry]) -> list[OtherBuild]:
    """Return the images and files that differ.

    Return nothing if either list is empty, because nothing can be compared then.
    """
    if not before or not now:
        return []
    return [*other_images(before, now), *_other_files(_comparable_files(before, now), _comparable_files(now, before))]


def other_images(before: Sequence[ProgramEntry], now: Sequence[ProgramEntry]) -> list[OtherBuild]:
    """Return each image that differs, once for all services that use it.

    An image that only one list has is skipped, because a run may not have recorded all images.
    """
    removed, added = _images_not_in(before, now), _images_not_in(now, before)
    builds: dict[tuple[str, ...], OtherBuild] = {}
    for name in removed:
        if name in added:
            change = (removed[name].version, removed[name].sha256, added[name].version, added[name].sha256)
            builds.setdefault(change, OtherBuild(name, removed[name], added[name]))
    return list(builds.values())


def _images_not_in(programs: Sequence[ProgramEntry], others: Sequence[ProgramEntry]) -> dict[str, ProgramEntry]:
    """Return the images among `programs` that `others` lacks or has in another build, by name."""
    known = {_identity(image) for image in others if is_image(image)}
    return {image.name: image for image in programs if is_image(image) and _identity(image) not in known}


def _identity(image: ProgramEntry) -> tuple[str, str]:
    """Return a key that is equal for two entries of the same image, whichever kind of ID each has recorded."""
    return image.name, configuration_id(f"sha256:{image.sha256}")


def _comparable_files(programs: Sequence[ProgramEntry], others: Sequence[ProgramEntry]) -> list[ProgramEntry]:
    """Return the programs that are not images.

    If both runs recorded all their images, the image IDs say what ran, and source directories are skipped.
    """
    images = {program.name for program in programs if is_image(program)}
    knows_images = bool(images) and images == {program.name for program in others if is_image(program)}
    files = [program for program in programs if not is_image(program)]
    return [file for file in files if not (knows_images and file.name.endswith("/"))]


def _other_files(before: Sequence[ProgramEntry], now: Sequence[ProgramEntry]) -> list[OtherBuild]:
    """Return the files whose hash is in only one list.  A file that was merely renamed does not count."""
    in_both = {program.sha256 for program in before} & {program.sha256 for program in now}
    removed = {program.name: with_version(program) for program in before if program.sha256 not in in_both}
    added = {program.name: with_version(program) for program in now if program.sha256 not in in_both}
    return [OtherBuild(name, removed.get(name), added.get(name)) for name in removed | added]


def _describe_build(program: ProgramEntry | None) -> str:
    if program is None:
        return "none"
    digest = f"sha256 {program.sha256[:HASH_CHARS_SHOWN]}"
    return f"{program.version} ({digest})" if program.version else digest
