"""Builds the images of a compose project once for each command, so that no run tests old code.

The engine's cache decides what has changed, because only the engine knows all that a build reads.  A failed build is
an error for the rest of the command, even if the old image is still there.

Two kinds of images are taken as they are, and a line says so:

    an image in the user's archives     the machine may have no engine
    that of an unchanged packed folder  the folder lacks ignored files and secrets, and its reader may lack the base
"""

from __future__ import annotations

import json
import re
import sys
import tempfile
from collections.abc import Mapping
from contextlib import suppress
from graphlib import TopologicalSorter
from hashlib import sha256
from pathlib import Path

from harness.subjects.compose import build_record
from harness.subjects.compose.process import run_compose
from harness.subjects.compose.project import ComposeProject, Spec
from harness.subjects.compose.secret_values import secrets_of
from harness.subjects.images import engine
from harness.subjects.images.archives import VARIABLE as ARCHIVES
from harness.subjects.images.cache import forget_names, is_in_archive
from harness.support.activity import doing
from harness.support.errors import BadInput, HostError
from harness.support.output import say
from harness.support.packed_files import is_as_packed
from harness.support.progress import state_of

TIMEOUT_S = 3600.0
PROGRESS_EVERY_S = 10
SAME_ID = {"BUILDX_NO_DEFAULT_ATTESTATIONS": "1"}
"""An attestation has the time of its build.  With containerd's image store, each build would then give a new id."""


def build_images(
    project: ComposeProject, file: Path, *, archives: bool = False, variables: Mapping[str, str] | None = None
) -> None:
    """Build each image that has a `build`, unless this command has done so.  Raises BadInput.

    `file` is the project's first compose file.  With `archives`, an image in the user's archives is not built.  Compose
    gets `variables` in its environment.
    """
    services = builders(project)
    if not services:
        return
    builds = {image: project.config["services"][service]["build"] for image, service in services.items()}
    settings = sha256(json.dumps(builds, sort_keys=True).encode()).hexdigest()
    used = set(project.images().values())
    archived = [image for image in services if archives and is_in_archive(image)]
    with build_record.locked() as record:
        for image in archived:
            if record.renews and (key := f"{image} in an archive") not in record.entries:
                record.entries[key] = [settings, ""]
                _say_not_built(image, f"it comes from {ARCHIVES}", "build it and save it again")
        if used.intersection(services).issubset(archived):  # any other image is only a base of these
            return
        for image, service in services.items():
            if image in archived:
                continue
            if record.entries.get(image, [""])[0] != settings:
                is_kept = _is_kept(image, file, renews=record.renews)
                error = "" if is_kept else _build(project, service, image, variables or {})
                record.entries[image] = [settings, error]
            if error := record.entries[image][1]:
                problem = f"{error}; `docker compose build {service}` shows all of its output"
                raise BadInput(file.name, f"services.{service}.build", problem)


def builders(project: ComposeProject) -> dict[str, str]:
    """Return the service that builds each image, in the order of building.

    An image comes after those that its build names, or it would get their old code.  A service without containers
    counts, too, because it may exist only to build such a base.
    """
    specs: dict[str, Spec] = project.config["services"]
    in_order = TopologicalSorter({name: spec.get("depends_on", {}) for name, spec in specs.items()}).static_order()
    services = {project.image_of_service(name): name for name in in_order if "build" in specs.get(name, ())}
    ordered: dict[str, str] = {}
    visited: set[str] = set()

    def visit(image: str) -> None:
        if image in visited:
            return
        visited.add(image)
        named = _images_named_by(specs[services[image]]["build"])
        for base in services:
            if base.removesuffix(":latest") in named or f"service:{services[base]}" in named:
                visit(base)
        ordered[image] = services[image]

    for image in services:
        visit(image)
    return ordered


def instructions_of(build: Spec) -> list[str]:
    """Return the lines of a build's Dockerfile, without comments.  Return none if it cannot be read."""
    text = build.get("dockerfile_inline", "")
    if not text:
        with suppress(OSError):  # for example, the context is a URL
            text = Path(build.get("context", ""), build.get("dockerfile", "Dockerfile")).read_text(errors="replace")
    return [line for line in text.splitlines() if not line.lstrip().startswith("#")]


def _images_named_by(build: Spec) -> set[str]:
    """Return the words of a build that may be names of images."""
    lines = [line for line in instructions_of(build) if re.search(r"^\s*(FROM|ARG)\s|from=", line, re.IGNORECASE)]
    for key in ("args", "additional_contexts"):
        lines += map(str, build.get(key, {}).values())
    words = re.findall(r"\w[\w./:-]*", " ".join(lines).replace("docker-image://", ""))
    return {word.removesuffix(":latest") for word in words}


def _is_kept(image: str, file: Path, *, renews: bool) -> bool:
    """Whether the engine has the image, and this command must take it as it is."""
    if renews and not is_as_packed(file):
        return False
    try:
        engine.inspect(image)
    except HostError:
        return False
    if renews:
        _say_not_built(image, "the engine has it, and the project is a packed folder", "run `docker compose build`")
    return True


def _say_not_built(image: str, reason: str, remedy: str) -> None:
    say(f"the image {image} is not built, because {reason}; to test newer code, {remedy}", file=sys.stderr)


def _build(project: ComposeProject, service: str, image: str, variables: Mapping[str, str]) -> str:
    """Return the error of the build, or ""."""
    what = f"building the image {image}"
    say(what, file=sys.stderr)
    forget_names()
    secrets = secrets_of(project.config)
    with tempfile.TemporaryDirectory() as directory, doing(what), state_of(what, every_s=PROGRESS_EVERY_S) as show:
        file = Path(directory, "compose.json")
        file.write_text(json.dumps(project.config | secrets.sections))
        try:
            run_compose(
                file,
                project.name,
                "build",
                service,
                variables={**SAME_ID, **secrets.environment, **variables},
                timeout_s=TIMEOUT_S,
                tell=lambda line: show(0, line),
            )
        except (HostError, OSError) as error:
            return str(error)
    return ""
