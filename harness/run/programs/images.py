"""Finds the ids of the container images that a run uses.

A tag such as "redis:7" can move to another image.  So `record` stores each image's id in the run's history, and a
replay compares it with the id that the tag has now.  An image is stored like any other program:

    ProgramEntry(name="image of cache", sha256=THE_ID, version="redis:7")
"""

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
"""The prefix of the name of a program that is an image.  The name of the service follows it."""


def is_image(program: ProgramEntry) -> bool:
    return program.name.startswith(IMAGE_PREFIX)


def image_names(subject: Subject, backend: str) -> dict[str, str]:
    """Return the name of each service's image.  A subject that is not a compose project counts as one service."""
    if subject.compose_project is not None:
        return subject.compose_project.images()
    # The simulator runs an adapter's server from the unpacked image.
    uses_image = backend == "docker" or (has_virtual_time(backend) and subject.kind.has_adapter)
    return {subject.name: subject.image} if subject.image and uses_image else {}


def images_on(backend: str, names: Mapping[str, str]) -> Iterator[ProgramEntry]:
    """Yield an entry for each service in `names`, with the id that its image has on this backend.

    An image that is not available is left out, because the run itself reports that.
    """
    ids = {}
    for name in dict.fromkeys(names.values()):
        with suppress(BadInput, HostError):
            # Real containers use the engine's image, even if an archive has one of the same name.
            ids[name] = unpacked(name).id if has_virtual_time(backend) else engine.inspect(name).engine_id
    for service, name in names.items():
        if name in ids:
            yield ProgramEntry(f"{IMAGE_PREFIX}{service}", ids[name].removeprefix("sha256:"), name)
