"""Refuses an image for another processor, unless the engine emulates that processor.

No engine says what it emulates.  So the program of such an image is started once, without a network or volumes.
"""

from __future__ import annotations

import secrets
import tempfile
from pathlib import Path

from harness.backends.containers.container import Container
from harness.backends.docker.engine import engine_errors
from harness.backends.docker.workshop import Workshop
from harness.subjects.images.archives import wrong_platform
from harness.subjects.images.configuration import Platform
from harness.support.errors import HostError

TRIAL_S = 5.0
NOT_FOR_THIS_PROCESSOR = "exec format error"

_runnable_images: set[str] = set()


def require_runnable(workshop: Workshop, container_id: str) -> None:
    """Raises HostError."""
    api = workshop.client.api
    with engine_errors(f"container {container_id[:12]}"):
        container = api.inspect_container(container_id)
        image_id, settings = container["Image"], container["Config"]
        if image_id in _runnable_images:
            return
        platform = Platform(architecture=api.inspect_image(image_id).get("Architecture", ""))
        command = [container["Path"], *(container["Args"] or ())]
        if not platform.fits_here() and NOT_FOR_THIS_PROCESSOR in _first_words(workshop, image_id, command).lower():
            raise HostError(f"image {settings['Image']}: {wrong_platform([platform])}")
    _runnable_images.add(image_id)


def _first_words(workshop: Workshop, image_id: str, command: list[str]) -> str:
    made = workshop.make_plain_container(f"trial-{secrets.token_hex(3)}", image_id, command, network_mode="none")
    with tempfile.NamedTemporaryFile("r", errors="replace") as log:
        trial = Container(workshop.client.api, made.id, name="a test container", log=Path(log.name))
        try:
            trial.start(lambda code: None)
            trial.wait(TRIAL_S)
        except HostError as error:
            return str(error)
        finally:
            trial.remove()
        return log.read()
