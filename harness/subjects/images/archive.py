"""Finds an image in one archive: in what `docker save` writes, or in an OCI layout.

The first has `manifest.json`, with the tags and the files of each image.  The second has `index.json`, which leads by
digests to further indexes, and at last to one manifest for each platform.  Since version 25, Docker writes both.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path, PurePosixPath
from typing import NamedTuple

import msgspec

from checkers.words import clip
from harness.subjects.images.archive_files import ArchiveFiles, open_files
from harness.subjects.images.configuration import Configuration, Platform, digest_of, read_configuration
from harness.subjects.images.names import DIGEST, digest_in, name_for_saving, short_name
from harness.subjects.images.streams import Damaged, decode

SAVED_INDEX, OCI_INDEX = "manifest.json", "index.json"
SUFFIX = re.compile(r"\.(tar|tgz|tar\.gz|tar\.zst)$")
FULL_NAME, REFERENCE = "io.containerd.image.name", "org.opencontainers.image.ref.name"
MANIFESTS_MAX = 1000
"""Below one entry of `index.json`."""
_TAG = re.compile(r"[\w.-]+")


class StoredImage(NamedTuple):
    archive: Archive
    configuration: Configuration
    layers: list[str]
    """Their names in the archive."""


class _Saved(msgspec.Struct, rename="pascal"):
    config: str
    repo_tags: list[str] | None = None
    layers: list[str] | None = None


class _Descriptor(msgspec.Struct):
    digest: str
    platform: Platform | None = None
    annotations: dict[str, str] | None = None


class _Manifest(msgspec.Struct):
    """An index has `manifests`, and the manifest of an image has the two other fields."""

    manifests: list[_Descriptor] | None = None
    config: _Descriptor | None = None
    layers: list[_Descriptor] | None = None


class Archive:
    """Methods raise Damaged and OSError."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.files: ArchiveFiles = open_files(path)
        self._saved: list[_Saved] = []
        self._indexed: list[_Descriptor] = []
        if not self.files.has(SAVED_INDEX) and not self.files.has(OCI_INDEX):
            raise Damaged(f"it has neither {SAVED_INDEX} nor {OCI_INDEX}; give what `docker save` writes, all of it")
        if self.files.has(SAVED_INDEX):
            self._saved = decode(self.files.read_json(SAVED_INDEX), list[_Saved], SAVED_INDEX)
        if self.files.has(OCI_INDEX):
            self._indexed = decode(self.files.read_json(OCI_INDEX), _Manifest, OCI_INDEX).manifests or []

    def find(self, name: str) -> Iterator[StoredImage | Platform]:
        """Yield each image with this name.  For one that does not fit this machine, yield only its platform."""
        if digest := digest_in(name):
            yield from self._with_digest(digest)
        if digest is None or name_for_saving(name) != name:
            yield from self._with_tag(name_for_saving(name))

    def _with_tag(self, name: str) -> Iterator[StoredImage | Platform]:
        for descriptor in self._indexed:
            if _is_among(name, self._names_of(descriptor)):
                yield from self._images_below(descriptor)
        for saved in self._saved:
            if _is_among(name, saved.repo_tags or []):
                yield self._saved_image(saved)

    def all_images(self) -> Iterator[StoredImage | Platform]:
        yield from map(self._saved_image, self._saved)
        for descriptor in self._indexed:
            yield from self._images_below(descriptor)

    def _with_digest(self, digest: str) -> Iterator[StoredImage | Platform]:
        """The digest is that of an index, of a manifest, or of a configuration."""
        for top in self._indexed:
            for descriptor, manifest in self._walk(top):
                has_this_id = manifest is not None and manifest.config is not None and manifest.config.digest == digest
                if descriptor.digest == digest or has_this_id:
                    yield from self._images_below(descriptor)
        for saved in self._saved:
            if digest_of(self.files.read_json(saved.config)) == digest:
                yield self._saved_image(saved)

    def _names_of(self, descriptor: _Descriptor) -> list[str]:
        annotations = descriptor.annotations or {}
        if FULL_NAME in annotations:
            return [annotations[FULL_NAME]]
        reference = annotations.get(REFERENCE, "latest")
        if _TAG.fullmatch(reference):  # many tools write only a tag, and take the archive's name as the repository
            return [reference, f"{SUFFIX.sub('', self.path.name)}:{reference}"]
        return [reference]

    def _walk(self, top: _Descriptor) -> Iterator[tuple[_Descriptor, _Manifest | None]]:
        """An index often lists platforms whose files were not saved.  Their manifest is None."""
        waiting = [top]
        for _ in range(MANIFESTS_MAX):
            descriptor = waiting.pop(0)
            manifest = None
            if self.files.has(_blob(descriptor)):
                manifest = decode(self._read_verified(_blob(descriptor)), _Manifest, _blob(descriptor))
                waiting += manifest.manifests or []
            yield descriptor, manifest
            if not waiting:
                return
        raise Damaged(f"an index leads to more than {MANIFESTS_MAX} manifests")

    def _images_below(self, top: _Descriptor) -> Iterator[StoredImage | Platform]:
        missing = []
        has_images = False
        for descriptor, manifest in self._walk(top):
            if manifest is None:
                missing.append(_blob(descriptor))
            elif manifest.config is not None:
                has_images = True
                if descriptor.platform is not None and not descriptor.platform.fits_here():
                    yield descriptor.platform
                else:
                    yield self._image(_blob(manifest.config), [_blob(layer) for layer in manifest.layers or []])
        if missing and not has_images:
            raise Damaged(f"the file {missing[0]} is missing")

    def _saved_image(self, saved: _Saved) -> StoredImage | Platform:
        return self._image(saved.config, saved.layers or [])

    def _image(self, config: str, layers: list[str]) -> StoredImage | Platform:
        configuration = read_configuration(self._read_verified(config))
        if not configuration.platform.fits_here():
            return configuration.platform
        if len(layers) != len(configuration.layer_digests):
            digests = len(configuration.layer_digests)
            raise Damaged(f"the manifest has {len(layers)} layers, but the configuration has {digests}")
        return StoredImage(self, configuration, layers)

    def _read_verified(self, name: str) -> bytes:
        """Both forms name a file after its digest."""
        content = self.files.read_json(name)
        expected = digest_in(PurePosixPath(name).name.removesuffix(".json"))
        if expected is not None and digest_of(content) != expected:
            raise Damaged(f"{clip(name, 100)} does not have the digest in its name")
        return content


def _blob(descriptor: _Descriptor) -> str:
    if not DIGEST.fullmatch(descriptor.digest):
        raise Damaged(f"{clip(descriptor.digest, 100)!r} is no digest of SHA-256")
    return f"blobs/{descriptor.digest.replace(':', '/')}"


def _is_among(name: str, names: list[str]) -> bool:
    """Podman puts `localhost/` before the name of an image that it has built."""
    tagged = [other for other in names if "@" not in other or ":" in other.partition("@")[0].rpartition("/")[2]]
    spellings = [*tagged, *(other.removeprefix("localhost/") for other in tagged)]
    return short_name(name) in map(short_name, spellings)
