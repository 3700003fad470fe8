"""Records the id of each image that a run's containers have."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress

from checkers.history import ProgramEntry
from harness.backends.registry import has_virtual_time
from harness.subjects.images import engine
from harness.subjects.images.cache import unpacked
from harness.subjects.subject import Subject
from harness.support.errors import BadInput, HostError

IMAGE_PREFIX = "image of "
"""Begins the name of a program that is an image.  The service follows.  The version is the image's name."""


def is_image(program: ProgramEntry) -> bool:
    return program.name.startswith(IMAGE_PREFIX)


def image_names(subject: Subject, backend: str) -> dict[str, str]:
    """Return the image of each service.  A subject that is no compose project counts as one service."""
    if subject.compose_project is not None:
        return subject.compose_project.images()
    uses_image = backend == "docker" or (has_virtual_time(backend) and subject.kind.has_adapter)
    return {subject.name: subject.image} if subject.image and uses_image else {}


def images_on(backend: str, names: Mapping[str, str]) -> Iterator[ProgramEntry]:
    """An image that cannot be had is left out, because the run reports it."""
    ids = {}
    for name in dict.fromkeys(names.values()):
        with suppress(BadInput, HostError):
            # Real containers have the engine's image, even if an archive has one of the same name.
            ids[name] = unpacked(name).id if has_virtual_time(backend) else engine.inspect(name).engine_id
    for service, name in names.items():
        if name in ids:
            yield ProgramEntry(f"{IMAGE_PREFIX}{service}", ids[name].removeprefix("sha256:"), name)
