"""Finds the files that an image build reads from its build context.

A compose service with `build: .` has the whole project as its context, but `pack` should take only what the image
needs.  So `files` asks this module which paths the Dockerfile names in COPY, ADD or `RUN --mount=type=bind`.

All stages count.  A variable may expand to anything, so `COPY src/${NAME}.py /` selects all of src/.  The ONBUILD
instructions of a base image are not seen.
"""

from __future__ import annotations

import json
import os
import re
import shlex
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path, PurePosixPath
from typing import Any

from harness.pack.ignored import DockerIgnores, matches_in_docker, may_match_below
from harness.support.texts import read_head

WHOLE_CONTEXT = "**"
_INSTRUCTION = re.compile(r"^[ \t]*(COPY|ADD|RUN)[ \t]+((?:--\S+[ \t]+)*)(.*)", re.IGNORECASE | re.MULTILINE)


class Build:
    """The image build of one compose service.  `spec` is the `build` table of the service.  Raises OSError."""

    def __init__(self, spec: Mapping[str, Any]) -> None:
        self.context = Path(spec["context"])
        self.dockerfile = Path(os.path.normpath(self.context / spec.get("dockerfile", "Dockerfile")))
        self.ignores = DockerIgnores(self.context, self.dockerfile)
        self._sources = list(_source_patterns(spec.get("dockerfile_inline") or read_head(self.dockerfile)))

    def reads(self, path: Path) -> bool:
        """Return whether the build reads this file, or may read a file below this directory."""
        relative_path = PurePosixPath(path.relative_to(self.context))
        if path.is_dir():
            is_copied = any(may_match_below(relative_path, source) for source in self._sources)
            return is_copied and not self.ignores.ignores_all_below(path)
        return any(matches_in_docker(relative_path, source) for source in self._sources) and not self.ignores.ignores(
            path
        )


def _source_patterns(dockerfile: str) -> Iterator[str]:
    """Yield a pattern for each path that the text of a Dockerfile takes from the build context."""
    # A directive in the first lines may change the character that continues a line.
    escape = "`" if re.match(r"(?:#.*\n)*#\s*escape\s*=\s*`", dockerfile, re.IGNORECASE) else "\\"
    lines = [line for line in dockerfile.splitlines() if line.strip() and not line.lstrip().startswith("#")]
    joined = re.sub(rf"{re.escape(escape)}[ \t]*\n", "", "\n".join(lines))
    for instruction, options, arguments in _INSTRUCTION.findall(joined):
        if instruction.upper() == "RUN":
            sources = list(_bind_mount_sources(options.split()))
        elif "--from=" in options:  # it copies from another stage or image
            sources = []
        else:
            sources = _split_arguments(arguments)[:-1]  # the last argument is the destination
        for source in sources:
            if "$" in source:  # keep only the directory before the first variable
                source = source.partition("$")[0].rpartition("/")[0]
            yield source if source.strip("./") else WHOLE_CONTEXT


def _bind_mount_sources(options: list[str]) -> Iterator[str]:
    """Yield the paths of the context that the options of a RUN instruction mount."""
    for option in options:
        if option.startswith("--mount="):
            pairs = (part.partition("=") for part in option.removeprefix("--mount=").split(","))
            mount = {key: value.strip("\"'") for key, _, value in pairs}
            if mount.get("type", "bind") == "bind" and "from" not in mount:
                yield mount.get("source") or mount.get("src") or "."


def _split_arguments(arguments: str) -> list[str]:
    """Split the arguments of COPY or ADD, which are either a JSON list or words."""
    with suppress(ValueError):
        if arguments.startswith("["):
            return list(map(str, json.loads(arguments)))
    with suppress(ValueError):
        return shlex.split(arguments)
    return arguments.split()
