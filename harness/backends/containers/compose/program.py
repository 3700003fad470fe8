"""Runs the program Compose on a project that the harness has written, and provides the images of a project."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import closing
from pathlib import Path

from checkers.words import clip
from harness.backends.local.processes import OWNER, owner_mark
from harness.subjects.compose.builds import build_images, builders
from harness.subjects.compose.process import run_compose
from harness.subjects.compose.project import ComposeProject
from harness.subjects.compose.refusals import refuse
from harness.subjects.images.archives import VARIABLE as ARCHIVES
from harness.subjects.images.archives import advice_for_pinned
from harness.subjects.images.cache import is_in_archive
from harness.subjects.subject import Subject
from harness.support.errors import BadInput, HostError

_provided: set[str] = set()
"""The images that this process has found or built."""


def compose(file: Path, name: str, *words: str, variables: Mapping[str, str]) -> None:
    """Run a command of Compose on the project `name`.  Raises HostError."""
    from harness.backends.docker.engine import engine_errors

    with engine_errors("docker compose"):
        run_compose(file, name, *words, variables={**variables, OWNER: owner_mark()})


def provide_images(project: ComposeProject, file: Path, *, archives: bool = False) -> None:
    """Build the images that have a `build`, once for each command.  No service's image is pulled.

    With `archives`, an image in one of the user's archives is taken from there.  If they have all, no engine is asked.
    Raises BadInput.  `file` is the project's first compose file.
    """
    refuse(image_refusals(project, file.name, archives=archives))
    build_images(project, file, archives=archives, variables={OWNER: owner_mark()})
    _provided.update(_from_engine(project, archives=archives))


def build_for(subject: Subject, *, archives: bool = False) -> None:
    """Build the images of a subject, if it is a compose project and this command has not done so.  Raises BadInput."""
    if subject.compose_project is not None:
        provide_images(subject.compose_project, subject.compose_files[0], archives=archives)


def image_refusals(project: ComposeProject, source: str, *, archives: bool = False) -> Iterator[BadInput]:
    """Yield a refusal for each service whose image is neither there nor built.  Raises BadInput without an engine."""
    missing = _missing_for(_from_engine(project, archives=archives), source, archives=archives)
    unobtainable = missing.difference(builders(project))
    for owner, image in project.images().items():
        if image in unobtainable:
            problem = f"the engine has no image {image}, and the harness pulls none"
            pull = f"docker compose pull {owner}" if owner in project.config["services"] else f"docker pull {image}"
            yield BadInput(source, f"services.{owner}.image", f"{problem}; run `{pull}`")


def _from_engine(project: ComposeProject, *, archives: bool) -> set[str]:
    """Return the images that the engine must have."""
    return {image for image in project.images().values() if not (archives and is_in_archive(image))}


def _missing_for(images: set[str], source: str, *, archives: bool) -> set[str]:
    if _provided.issuperset(images):
        return set()
    try:
        return _missing(images)
    except HostError as error:
        problem = str(error)
        if archives:
            problem = f"no archive in {ARCHIVES} has {clip(', '.join(sorted(images)), 300)}; {problem}"
            problem += advice_for_pinned(images)
        raise BadInput(source, "", problem) from None


def _missing(images: set[str]) -> set[str]:
    """The library `docker` is slow to import, and the simulator may need no engine."""
    from docker.errors import ImageNotFound

    from harness.backends.docker.engine import connect, engine_errors

    missing = set()
    with closing(connect()) as client, engine_errors("docker"):
        for image in images:
            try:
                client.api.inspect_image(image)
            except ImageNotFound:
                missing.add(image)
    return missing
