"""Decides whether two names mean the same image, as `redis` and `docker.io/library/redis:latest` do."""

from __future__ import annotations

import re

DIGEST = re.compile(r"sha256:[0-9a-f]{64}")
_HUB = re.compile(r"^((index\.|registry-1\.)?docker\.io/)?(library/(?=[^/]+$))?")


def short_name(name: str) -> str:
    """Return the name with a tag, and without the prefixes that Docker adds by itself."""
    name = _HUB.sub("", name.partition("@")[0])
    if ":" in name.rpartition("/")[2]:  # a colon before the last slash begins the registry's port
        return name
    return f"{name}:latest"


def name_for_saving(name: str) -> str:
    """Return the name under which an image goes into an archive.

    Without containerd's image store, `docker save` writes neither the name nor the digest of `redis@sha256:HEX`.  So
    such an image first gets the tag `pinned:HEX`.
    """
    _, is_pinned, digits = name.partition("@sha256:")
    return f"pinned:{digits}" if is_pinned else name


def digest_in(name: str) -> str | None:
    """Return the digest of `redis@sha256:...`, or of an id.  A tag beside a digest means nothing, as in Docker."""
    if "@" in name:
        return name.partition("@")[2]
    for digest in (name, f"sha256:{name}"):
        if DIGEST.fullmatch(digest):
            return digest
    return None
