"""Asks the Docker engine for an image.  The library `docker` is slow to import, so only a call imports it."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any, NamedTuple

from checkers.words import clip
from harness.subjects.images.archives import VARIABLE, advice_for_pinned, named_paths
from harness.subjects.images.configuration import Platform
from harness.subjects.images.names import DIGEST
from harness.subjects.images.streams import BYTES_MAX, CHUNK_BYTES
from harness.support.engine_choice import chosen_engine, engine_client
from harness.support.errors import HostError

TIMEOUT_S = 60
SAVE_TIMEOUT_S = 1800
"""An engine may copy all layers before it sends the first byte."""


class EngineImage(NamedTuple):
    name: str
    engine_id: str
    """The digest of the configuration.  With containerd's image store, it is that of a manifest or an index."""
    platform: Platform
    size: int


def inspect(name: str) -> EngineImage:
    """Raises HostError."""
    with _engine(name, TIMEOUT_S) as api:
        found = api.inspect_image(name)
    if not DIGEST.fullmatch(engine_id := f"sha256:{found['Id'].removeprefix('sha256:')}"):
        raise HostError(f"image {name}: the engine gives it an id that is no digest of SHA-256")
    platform = Platform(found.get("Os") or "", found.get("Architecture") or "")
    return EngineImage(name, engine_id, platform, found.get("Size") or 0)


def save(image: EngineImage, file: Path, tell: Callable[[float], None]) -> None:
    """Write what `docker save` would write.  `tell` gets the share that is done.  Raises HostError and OSError."""
    with file.open("wb") as output:
        for chunk in _saved_chunks(image):
            output.write(chunk)
            if output.tell() > BYTES_MAX:
                raise HostError(f"image {image.name}: it has more than {BYTES_MAX >> 30} GiB")
            tell(min(1.0, output.tell() / max(1, image.size)))


def _saved_chunks(image: EngineImage) -> Iterator[bytes]:
    with _engine(image.name, SAVE_TIMEOUT_S) as api:
        yield from api.get_image(image.engine_id, chunk_size=CHUNK_BYTES)


@contextmanager
def _engine(name: str, timeout_s: int) -> Iterator[Any]:
    from docker.errors import APIError, DockerException, NotFound

    absent = f"no archive of {VARIABLE} has it, and " if named_paths() else ""
    advice = f"or name a file from `docker save` in {VARIABLE}{advice_for_pinned([name])}"
    try:
        with closing(engine_client(TIMEOUT_S)) as client:
            client.api.timeout = timeout_s
            yield client.api
    except NotFound:
        problem = f"{absent}the engine does not have it; the harness pulls no image, so build it, pull it, {advice}"
        raise HostError(f"image {name}: {problem}") from None
    except APIError as error:
        answer = clip(" ".join(str(error.explanation or error).split()), 300)
        raise HostError(f"image {name}: the engine answers: {answer}") from None
    except (DockerException, OSError, ValueError, ImportError) as error:  # the last two come of a wrong DOCKER_HOST
        if "permission denied" in str(error).lower():
            problem = "this user may not use the Docker engine; join the group docker"
        elif (engine := chosen_engine()).chosen_by:
            problem = f"no Docker engine answers at {engine.address}; correct {engine.chosen_by}"
        else:
            problem = "no Docker engine answers; start one"
        raise HostError(f"image {name}: {absent}{problem}, {advice}") from None
