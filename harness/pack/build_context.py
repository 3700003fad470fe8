"""Finds the files of its context that the build of an image reads: those that COPY, ADD or a mount of RUN names.

All stages count.  A variable in a name may stand for anything, so its whole directory counts.
Cannot see: the ONBUILD instructions of a base image.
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
from harness.pack.texts import beginning_of

ALL = "**"
_INSTRUCTION = re.compile(r"^[ \t]*(COPY|ADD|RUN)[ \t]+((?:--\S+[ \t]+)*)(.*)", re.IGNORECASE | re.MULTILINE)


class Build:
    """`spec` is the `build` of a service.  Raises OSError."""

    def __init__(self, spec: Mapping[str, Any]) -> None:
        self.context = Path(spec["context"])
        self.dockerfile = Path(os.path.normpath(self.context / spec.get("dockerfile", "Dockerfile")))
        self.ignores = DockerIgnores(self.context, self.dockerfile)
        self._sources = list(sources_in(spec.get("dockerfile_inline") or beginning_of(self.dockerfile)))

    def reads(self, path: Path) -> bool:
        """Whether the build reads this file, or may read one below this directory."""
        name = PurePosixPath(path.relative_to(self.context))
        if path.is_dir():
            is_copied = any(may_match_below(name, source) for source in self._sources)
            return is_copied and not self.ignores.ignores_all_below(path)
        return any(matches_in_docker(name, source) for source in self._sources) and not self.ignores.ignores(path)


def sources_in(dockerfile: str) -> Iterator[str]:
    """Yield the pattern of each source in the context."""
    escape = "`" if re.match(r"(?:#.*\n)*#\s*escape\s*=\s*`", dockerfile, re.IGNORECASE) else "\\"
    lines = [line for line in dockerfile.splitlines() if line.strip() and not line.lstrip().startswith("#")]
    joined = re.sub(rf"{re.escape(escape)}[ \t]*\n", "", "\n".join(lines))
    for instruction, options, arguments in _INSTRUCTION.findall(joined):
        if instruction.upper() == "RUN":
            sources = list(_mounted_by(options.split()))
        elif "--from=" in options:
            sources = []
        else:
            sources = _words_of(arguments)[:-1]
        for source in sources:
            if "$" in source:
                source = source.partition("$")[0].rpartition("/")[0]
            yield source if source.strip("./") else ALL


def _mounted_by(options: list[str]) -> Iterator[str]:
    for option in options:
        if option.startswith("--mount="):
            pairs = (part.partition("=") for part in option.removeprefix("--mount=").split(","))
            mount = {key: value.strip("\"'") for key, _, value in pairs}
            if mount.get("type", "bind") == "bind" and "from" not in mount:
                yield mount.get("source") or mount.get("src") or "."


def _words_of(arguments: str) -> list[str]:
    with suppress(ValueError):
        if arguments.startswith("["):
            return list(map(str, json.loads(arguments)))
    with suppress(ValueError):
        return shlex.split(arguments)
    return arguments.split()
