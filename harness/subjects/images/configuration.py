"""Reads the configuration of an image: its id, its platform, how it starts, and the digests of its layers."""

from __future__ import annotations

import hashlib
import platform
import re
from datetime import UTC, datetime
from typing import Any, NamedTuple

import msgspec

from harness.subjects.images.streams import Damaged, decode

_ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64", "i686": "386", "armv7l": "arm"}
_FRACTION = re.compile(r"\.(\d+)")


class Platform(msgspec.Struct, frozen=True):
    """An image that leaves a field empty fits each machine."""

    os: str = ""
    architecture: str = ""

    def __str__(self) -> str:
        return f"{self.os or 'linux'}/{self.architecture}"

    def fits_here(self) -> bool:
        architecture = _ARCHITECTURES.get(self.architecture, self.architecture)
        return self.os in ("", "linux") and architecture in ("", this_platform().architecture)


class Configuration(NamedTuple):
    id: str
    text: bytes
    platform: Platform
    config: dict[str, Any]
    created_ns: int
    layer_digests: list[str]
    """Of the layers without their compression, from the lowest layer to the highest."""


class _RootFs(msgspec.Struct):
    diff_ids: list[str] | None = None


class _File(msgspec.Struct):
    rootfs: _RootFs
    os: str = ""
    architecture: str = ""
    created: str | None = None
    config: dict[str, Any] | None = None


def this_platform() -> Platform:
    machine = platform.machine().lower()
    return Platform("linux", _ARCHITECTURES.get(machine, machine))


def digest_of(content: bytes) -> str:
    return f"sha256:{hashlib.sha256(content).hexdigest()}"


def read_configuration(text: bytes) -> Configuration:
    """Raises Damaged."""
    file = decode(text, _File, "the configuration")
    return Configuration(
        id=digest_of(text),
        text=text,
        platform=Platform(file.os, file.architecture),
        config=file.config or {},
        created_ns=_nanoseconds(file.created) if file.created else 0,
        layer_digests=file.rootfs.diff_ids or [],
    )


def _nanoseconds(created: str) -> int:
    """`datetime` would drop all below a microsecond.  Some builders write the year 1 for "no time"."""
    try:
        moment = datetime.fromisoformat(_FRACTION.sub("", created))
    except ValueError:
        raise Damaged("the configuration has a `created` that is no time") from None
    seconds = int(moment.replace(tzinfo=moment.tzinfo or UTC).timestamp())
    fraction = _FRACTION.search(created)
    nanoseconds = int(fraction[1][:9].ljust(9, "0")) if fraction else 0
    return max(0, seconds * 10**9 + nanoseconds)
