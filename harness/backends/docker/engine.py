"""Connects to the Docker engine, checks and builds images, and turns the engine's errors into one line each."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import cache
from typing import Any

from docker.errors import APIError, DockerException, ImageNotFound, NotFound
from requests import RequestException

from checkers.words import clip
from harness.backends.docker.sources import LABEL, digest_of_sources
from harness.support.engine_choice import SOCKET, chosen_context, chosen_engine, engine_client
from harness.support.errors import HostError

NODE_IMAGE = "knhk-node"
RELAY_IMAGE = "knhk-relay"
LIAR_IMAGE = "knhk-liar"
OWN_IMAGES = (NODE_IMAGE, RELAY_IMAGE, LIAR_IMAGE)
TIMEOUT_S = 60
FREEZE_TRIES = 20
SILENCES = ("filenotfound", "no such file", "refused", "connection aborted", "name or service not known")
"""Parts of the messages, in lower case, by which the library `requests` says that no engine answers."""


def connect() -> Any:
    """Return a client of the Docker engine that the user has chosen.  Raises HostError."""
    try:
        client = engine_client(TIMEOUT_S)
    except (DockerException, OSError) as error:
        raise HostError(f"docker: {reason(error)}") from None
    except (ValueError, ImportError) as error:  # a malformed address, or one that needs a missing package
        raise HostError(f"docker: {_bad_address(error)}") from None
    return client


def is_podman(client: Any) -> bool:
    """Raises the engine's errors."""
    return any("Podman" in component["Name"] for component in client.version().get("Components") or ())


def is_expected() -> bool:
    """Return whether a Docker engine should answer here: DOCKER_HOST is set, or this user may use its socket.

    A context alone is not enough.  It stays chosen while Docker Desktop does not run.
    """
    try:
        socket = chosen_engine().socket if chosen_context() else SOCKET
    except HostError:
        return False
    return bool(os.environ.get("DOCKER_HOST")) or socket is None or os.access(socket, os.W_OK)


def remedy(problem: str) -> str:
    """Return what the user can do to get a Docker engine that answers.

    The text is empty if `problem` is a lack of permission, because `problem` then says what to do.  If the user has
    chosen an engine, the text is about that choice and not about installing an engine.
    """
    named = os.environ.get("DOCKER_HOST")
    if "permission" in problem:
        return ""
    if named:
        return f"DOCKER_HOST is {named}: unset it, or name an engine that answers"
    if context := chosen_context():
        return f'start the engine of the context "{context}", or choose another context'
    if SOCKET.exists():
        return f"start dockerd: {SOCKET} exists, but no engine answers there"
    return "on Debian: apt install docker.io, then start dockerd"


@contextmanager
def engine_errors(doing: str) -> Iterator[None]:
    """Turn errors of the Docker engine into a HostError of one line, which begins with `doing`."""
    try:
        yield
    except (DockerException, OSError) as error:
        raise HostError(f"{doing}: {reason(error)}") from None


def until_frozen(pause: Callable[[], object]) -> None:
    """Call `pause` until the engine has frozen its container.

    A process freezes only when it gets a processor, and the engine waits for that for a fraction of a second.  So on a
    busy machine it may give up, and let the container go on.
    """
    for tries in range(1, FREEZE_TRIES + 1):
        try:
            pause()
            return
        except APIError as error:
            if "unable to freeze" not in str(error.explanation) or tries == FREEZE_TRIES:
                raise


def reason(error: BaseException) -> str:
    """Return one line about an error of a call to the Docker engine, with a remedy if one is known.

    The class of the error shows whether the engine answered; the text does not.  For example, "no such file" may mean
    that the engine's socket is missing, that an image lacks a program, or that a file of this machine is missing.
    """
    said = " ".join(str(getattr(error, "explanation", None) or error).split())
    lower = said.lower()
    if not isinstance(error, DockerException | RequestException):
        return clip(said, 300)
    if not isinstance(error, APIError):
        return _no_answer(said)
    if isinstance(error, ImageNotFound) or "no such image" in lower:
        return f"the image is missing ({clip(said, 200)}); {how_to_get(said)}"
    if "no space left" in lower:
        return f"the disk is full ({clip(said, 200)})"
    if "is already in use by container" in lower:
        return f"the name is taken ({clip(said, 200)}); python -m harness clean removes what was left behind"
    return clip(said, 300)


def _no_answer(said: str) -> str:
    """Return one line about an error that is not an answer of the Docker engine."""
    lower, engine = said.lower(), chosen_engine()
    host = f" ({engine.chosen_by} is {engine.address})" if engine.chosen_by else ""
    if "permission denied" in lower:
        return "permission to use the Docker daemon is denied: join the group docker, or be root"
    if any(one in lower for one in SILENCES):
        return f"no Docker daemon answers: start dockerd, or set DOCKER_HOST{host}"
    if "timed out" in lower:
        return f"the Docker daemon does not answer in time ({clip(said, 200)})"
    return f"{clip(said, 300)}{host}"


def _bad_address(error: BaseException) -> str:
    said = " ".join(str(error).split())
    engine = chosen_engine()
    return f"{engine.chosen_by or 'the engine'} cannot be used: {engine.address!r}: {clip(said, 200)}"


def how_to_get(image: str) -> str:
    """Return how to get an image.  Our own images are built from a checkout."""
    if any(own in image for own in OWN_IMAGES):
        return "compose/build-images in a checkout of knhk-harness makes it"
    return "build it, or docker pull it: it is the subject's own"


def is_gone(error: APIError) -> bool:
    """Return whether a call failed because its Docker object is already removed, or is being removed."""
    return isinstance(error, NotFound) or "removal" in str(error)


@cache
def problem_here(images: tuple[str, ...]) -> str | None:
    """Return one line if containers of these images cannot run here, else None."""
    try:
        client = connect()
        try:
            with engine_errors("docker"):
                client.ping()
                for image in images:
                    try:
                        found = client.images.get(image)
                    except ImageNotFound:
                        return f"no image {image}: {how_to_get(image)}"
                    if image in OWN_IMAGES and _is_stale(found):
                        return (
                            f"image {image} was built from other files than these: compose/build-images builds it again"
                        )
        finally:
            client.close()
    except HostError as error:
        return str(error)
    return None


def _is_stale(image: Any) -> bool:
    """Return whether one of our images was built from other files than those in this checkout."""
    here = digest_of_sources()
    return here is not None and image.labels.get(LABEL) != here
