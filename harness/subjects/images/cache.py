"""Gives the unpacked tree of an image, from the user's cache.  An image is unpacked once for each id.

One process at a time unpacks, in the folder WORK.  A rename puts the finished image in its place, so a reader does not
wait.  WORK is removed on each exit.  After a SIGKILL, the next process that unpacks removes it, and so does `clean`.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import cache
from pathlib import Path
from typing import Any, NamedTuple

from harness.subjects.images import engine
from harness.subjects.images.archive import Archive, StoredImage
from harness.subjects.images.archives import find_in_archives, named_paths, wrong_platform
from harness.subjects.images.configuration import read_configuration
from harness.subjects.images.directory import cache_directory, cache_errors, cache_path, exclusive
from harness.subjects.images.eviction import evict, hold
from harness.subjects.images.layers import read_layers
from harness.subjects.images.names import DIGEST
from harness.subjects.images.streams import Damaged
from harness.subjects.images.tree import merged
from harness.subjects.images.writing import make_plain_folder, write_tree
from harness.support import confined
from harness.support.errors import BadInput, HostError
from harness.support.output import say
from harness.support.progress import state_of

__all__ = ["Image", "cache_directory", "configuration_id", "forget_names", "is_in_archive", "unpacked"]

IMAGES = Path("images", "v1")
"""Raise the version if an image would be unpacked differently, because the old tree would give other runs."""
WORK, WORK_LOCK = "work", "work.lock"
ROOT, CONFIGURATION = "root", "config.json"
PROGRESS_EVERY_S = 10


class Image(NamedTuple):
    id: str
    """The digest of its configuration, as "sha256:...".  It is the same from the engine and from an archive."""
    root: Path
    """The unpacked tree.  All runs share it, so nothing may be written there."""
    config: dict[str, Any]
    """The object `config` of its configuration: Env, Cmd, Entrypoint, User, Volumes, Healthcheck and so on."""
    created_ns: int
    """When it was built, since 1970.  It is 0 if the image does not say."""


def is_in_archive(name: str) -> bool:
    """Raises BadInput if an archive cannot be read, or if the archives have the image only for other platforms."""
    return find_in_archives(name) is not None


def unpacked(name: str) -> Image:
    """Return the image from the archives, or else from the engine.  Raises BadInput and HostError.

    A process gets the same image for a name each time, even if the name moves to another image meanwhile.  Only
    `forget_names` ends that.
    """
    return _unpacked(name, named_paths(), cache_directory() / IMAGES)


def forget_names() -> None:
    """Let `unpacked` look up each name again.  A build moves a name to another image."""
    _unpacked.cache_clear()


def configuration_id(engine_id: str) -> str:
    """Return the id of an image that an engine calls `engine_id`.  The two differ with containerd's image store.

    That is known only for an image that was unpacked from the engine.  Otherwise return `engine_id`.
    """
    with suppress(OSError, HostError):
        if DIGEST.fullmatch(engine_id):
            return f"sha256:{_folder_of(engine_id, cache_path() / IMAGES).readlink()}"
    return engine_id


@cache
def _unpacked(name: str, _archives: tuple[Path, ...], images: Path) -> Image:
    stored = find_in_archives(name)
    with cache_errors():
        images.mkdir(parents=True, exist_ok=True)
        if stored is not None:
            folder = _from_archive(name, stored, images)
        else:
            folder = _from_engine(name, images)
        try:
            configuration = read_configuration((folder / CONFIGURATION).read_bytes())
        except Damaged as error:
            raise HostError(f"{folder}: {error}; `knhk clean` empties the cache") from None
    return Image(configuration.id, folder / ROOT, configuration.config, configuration.created_ns)


def _folder_of(digest: str, images: Path) -> Path:
    return images / digest.removeprefix("sha256:")


def _from_archive(name: str, stored: StoredImage, images: Path) -> Path:
    folder = _folder_of(stored.configuration.id, images)
    if hold(folder):
        return folder
    with _work_folder(images) as work:
        if not hold(folder):  # another process may have unpacked it while this one waited
            try:
                with _progress(name) as tell:
                    _unpack(stored, work, folder, tell)
            except Damaged as error:
                raise BadInput(str(stored.archive.path), f"image {name}", str(error)) from None
    return folder


def _from_engine(name: str, images: Path) -> Path:
    image = engine.inspect(name)
    if not image.platform.fits_here():
        raise HostError(f"image {name}: {wrong_platform([image.platform])}")
    folder = _folder_of(image.engine_id, images)
    if not hold(folder):
        with _work_folder(images) as work:
            if not hold(folder):
                try:
                    _save_and_unpack(image, work, folder)
                except Damaged as error:
                    raise HostError(f"image {name}, as the engine saves it: {error}") from None
    return folder.resolve() if folder.is_symlink() else folder


def _save_and_unpack(image: engine.EngineImage, work: Path, by_engine_id: Path) -> None:
    """If the engine's id is not that of the configuration, a link remembers which image it means."""
    saved = work / "saved.tar"
    with _progress(image.name) as tell:
        engine.save(image, saved, lambda share: tell(share / 2))
        stored = next((found for found in Archive(saved).all_images() if isinstance(found, StoredImage)), None)
        if stored is None:
            raise Damaged("it has no image for this machine")
        folder = _folder_of(stored.configuration.id, by_engine_id.parent)
        if not hold(folder):
            _unpack(stored, work, folder, lambda share: tell((1 + share) / 2))
    if folder != by_engine_id:
        by_engine_id.unlink(missing_ok=True)
        by_engine_id.symlink_to(folder.name)


def _unpack(stored: StoredImage, work: Path, folder: Path, tell: Callable[[float], None]) -> None:
    contents, finished = work / "contents", work / "image"
    make_plain_folder(contents)
    make_plain_folder(finished)
    write_tree(merged(read_layers(stored, contents, tell)), contents, finished / ROOT)
    confined.remove(contents)  # until now, each file has had one link too many
    (finished / CONFIGURATION).write_bytes(stored.configuration.text)
    finished.rename(folder)
    hold(folder)
    evict(folder.parent, trash=work)


@contextmanager
def _work_folder(images: Path) -> Iterator[Path]:
    work = images / WORK
    with exclusive(images / WORK_LOCK):
        confined.remove(work)
        try:
            make_plain_folder(work)
            yield work
        finally:
            confined.remove(work)


@contextmanager
def _progress(name: str) -> Iterator[Callable[[float], None]]:
    what = f"unpacking the image {name}"
    say(what, file=sys.stderr)
    with state_of(what, every_s=PROGRESS_EVERY_S) as show:
        yield lambda share: show(share, what if sys.stderr.isatty() else f"{share:.0%}")
