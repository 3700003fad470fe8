"""The nightly workflow that `init` writes: where it gets the harness and the project's images, and what it keeps."""

from __future__ import annotations

import json
import os
import re
from importlib import metadata
from pathlib import Path
from urllib.parse import quote, urlsplit

import msgspec

from harness.plan.reading import decode, read_bytes
from harness.support.errors import BadInput
from harness.support.places import HARNESS

TEMPLATE = HARNESS / "templates" / "nightly.yml"


class Images(msgspec.Struct):
    """The keys of a subject's file that name images.  A job must pull them, because the harness pulls none."""

    compose: list[str] | str = []
    image: str = ""

    @property
    def compose_files(self) -> list[str]:
        return [self.compose] if isinstance(self.compose, str) else self.compose


def images_of(directory: Path, subject: Path) -> Images:
    """Return the images of the subject's file, with paths from `directory`, where a job runs.

    The file need not be usable yet, so only these keys are read.  Other commands report its mistakes.
    """
    try:
        content = read_bytes(directory / subject)
        named = decode(content, Images, msgspec.toml.decode, source=str(subject), kind="TOML")
    except BadInput:
        return Images()
    files = [Path(os.path.normpath(subject.parent / file)).as_posix() for file in named.compose_files]
    return Images(compose=files, image=named.image)


def workflow_text(*, source: str, store: str, images: Images) -> str:
    """Return the template with these values in its `env`."""
    values = {
        "KNHK_SOURCE": source,
        "COMPOSE_FILE": ":".join(images.compose_files),
        "KNHK_IMAGES": images.image,
        "NIGHTS": Path(store, "nights").as_posix(),
    }

    def filled_in(line: re.Match[str]) -> str:
        # GitHub evaluates "${{" also inside quotes.
        value = values[line[1]].replace("${{", "${{ '${{' }}")
        return f"  {line[1]}: {json.dumps(value, ensure_ascii=False)}"

    return re.sub(r'(?m)^  ([A-Z_]+): ".*"', filled_in, read_bytes(TEMPLATE).decode())


def harness_source() -> str:
    """Return the URL that this harness was installed from, without credentials.  Return "" if CI could not use it."""
    try:
        origin = json.loads(metadata.distribution("knhk-harness").read_text("direct_url.json") or "{}")
        url = urlsplit(origin["url"])
        # A query may hold a token, and the URL may not work without it.
        if url.scheme != "https" or url.query or url.hostname in (None, "localhost", "127.0.0.1", "::1"):
            return ""
        source = f"https://{url.netloc.rpartition('@')[2]}{url.path}"
        if vcs := origin.get("vcs_info"):
            source = f"{vcs['vcs']}+{source}@{vcs['commit_id']}"
        if folder := origin.get("subdirectory"):
            source += f"#subdirectory={quote(folder)}"
    except (metadata.PackageNotFoundError, KeyError, TypeError, ValueError):
        return ""
    return source
