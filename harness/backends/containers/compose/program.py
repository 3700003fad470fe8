"""Runs the program Compose on a project that the harness has written, and builds the images that a project lacks."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing
from pathlib import Path

from checkers.words import clip
from harness.backends.local.processes import OWNER, owner_mark
from harness.subjects.compose.config import compose_program
from harness.subjects.compose.project import ComposeProject
from harness.subjects.compose.refusals import refuse
from harness.subjects.compose.secret_values import secrets_of
from harness.subjects.images.archives import VARIABLE as ARCHIVES
from harness.subjects.images.archives import advice_for_pinned
from harness.subjects.images.cache import is_in_archive
from harness.support.activity import doing
from harness.support.errors import BadInput, HostError
from harness.support.output import say
from harness.support.progress import state_of

TIMEOUT_S = 120.0
BUILD_TIMEOUT_S = 3600.0

_provided: set[str] = set()
"""The images that this process has found or built."""


def compose(
    file: Path,
    name: str,
    *words: str,
    variables: Mapping[str, str],
    timeout_s: float = TIMEOUT_S,
    tell: Callable[[str], None] | None = None,
) -> None:
    """Run a command of Compose on the project `name`.  `tell` gets its last line each second.  Raises HostError."""
    from harness.backends.docker.engine import engine_errors

    command = [*compose_program(), "--progress", "plain", "--project-name", name, "--file", str(file), *words]
    environment = {key: value for key, value in os.environ.items() if not key.startswith("COMPOSE_")}
    environment |= {**variables, OWNER: owner_mark()}
    until = time.monotonic() + timeout_s
    with tempfile.TemporaryFile() as output, engine_errors("docker compose"):
        # Ctrl-C must not reach Compose: the engine would still finish its last container, after the clean-up.
        child = subprocess.Popen(
            command,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            cwd=file.parent,  # Compose would read a `.env` in the user's current directory
            env=environment,
            start_new_session=True,
        )
        try:
            while not _has_ended(child):
                if time.monotonic() > until:
                    raise HostError(f"docker compose {words[0]} did not end in {timeout_s:g} s")
                if tell is not None:
                    tell(_last_line(output.fileno()))
        finally:
            child.terminate()  # `docker` passes this signal on to its plugin
            if not _has_ended(child):
                child.kill()
                child.wait()
        if child.returncode:
            raise HostError(f"docker compose {words[0]}: {_last_line(output.fileno())}")


def _has_ended(child: subprocess.Popen[bytes]) -> bool:
    try:
        child.wait(1.0)
    except subprocess.TimeoutExpired:
        return False
    return True


def _last_line(descriptor: int) -> str:
    tail = os.pread(descriptor, 4096, max(0, os.fstat(descriptor).st_size - 4096))
    lines = tail.decode(errors="replace").strip().splitlines()
    return clip(lines[-1].strip(), 300) if lines else "it said nothing"


def provide_images(project: ComposeProject, source: str, *, archives: bool = False) -> None:
    """Build each missing image that has a `build`, as `docker compose up` does.  No service's image is pulled.

    With `archives`, an image in one of the user's archives is not missing.  If they have all, no engine is asked.
    Raises BadInput.  `source` is the file that its message names.
    """
    refuse(image_refusals(project, source, archives=archives))
    wanted = _from_engine(project, archives=archives)
    missing = _missing_for(wanted, source, archives=archives)
    builders = _builders(project)
    for image in [image for image in builders if image in missing]:
        try:
            _build(project, builders[image], image)
        except HostError as error:
            problem = f"{error}; `docker compose build {builders[image]}` shows all of its output"
            raise BadInput(source, f"services.{builders[image]}.build", problem) from None
    _provided.update(wanted)


def image_refusals(project: ComposeProject, source: str, *, archives: bool = False) -> Iterator[BadInput]:
    """Yield a refusal for each service whose image is neither there nor built.  Raises BadInput without an engine."""
    missing = _missing_for(_from_engine(project, archives=archives), source, archives=archives)
    unobtainable = missing.difference(_builders(project))
    for owner, image in project.images().items():
        if image in unobtainable:
            problem = f"the engine has no image {image}, and the harness pulls none"
            pull = f"docker compose pull {owner}" if owner in project.config["services"] else f"docker pull {image}"
            yield BadInput(source, f"services.{owner}.image", f"{problem}; run `{pull}`")


def _builders(project: ComposeProject) -> dict[str, str]:
    """Return the service that builds each image, in the order of building."""
    built = [container for container in project.in_build_order() if "build" in container.spec]
    return {project.image_of(container): container.service for container in built}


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


def _build(project: ComposeProject, service: str, image: str) -> None:
    what = f"building the image {image}"
    say(what, file=sys.stderr)
    with tempfile.TemporaryDirectory() as directory, doing(what), state_of(what, every_s=10) as show:
        file = Path(directory, "compose.json")
        secrets = secrets_of(project.config)
        file.write_text(json.dumps(project.config | secrets.sections))
        compose(
            file,
            project.name,
            "build",
            service,
            variables=secrets.environment,
            timeout_s=BUILD_TIMEOUT_S,
            tell=lambda line: show(0, line),
        )
