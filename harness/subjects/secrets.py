"""Finds the secrets that a subject gets from files: from env files, from Compose, and from its own `[options]`.

`harness.support.redaction` replaces them, together with those of the environment.
"""

from __future__ import annotations

import builtins
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from checkers import client_errors
from harness.subjects.compose.project import Spec
from harness.subjects.compose.secret_values import VALUE
from harness.support.env_files import is_env_file, variables_in
from harness.support.named import root_of
from harness.support.redaction import CHARACTERS_MIN, remember, secrets_of_variable
from harness.support.secret_names import named_in_table
from harness.support.texts import read_head

_WORD = re.compile(r"[A-Za-z_-]+")
_READ_BY_CHECKERS = [*dir(builtins), *(text for name, text in vars(client_errors).items() if name.isupper())]
"""The names of Python's exceptions, and the harness's own errors."""


def remember_secrets(sources: Sequence[Path], settings: Mapping[str, Any], compose: Spec) -> None:
    """`sources` are the subject file, its adapters and its compose files.  `settings` has their options and commands.

    A mere word that the sources or the names of their neighbours have is public, as in DB_NAME=orders beside orders.py.
    To redact it would hide nothing, and a failure would look different on a machine without that variable.
    """
    directories = sorted({directory for file in sources for directory in (file.parent, root_of(file.parent))})
    neighbours = [file for directory in directories for file in sorted(directory.glob("*"))]
    source_text = "\n".join(map(read_head, sources))
    services = [f"{name} {service.get('image')}" for name, service in compose.get("services", {}).items()]
    taken_names = _WORD.findall(" ".join([*(file.name for file in neighbours), *services, *_READ_BY_CHECKERS]))
    public_words = frozenset([*taken_names, *_WORD.findall(source_text)])

    variables = [*_of_env_files(neighbours), *_of_compose(compose, source_text)]
    names = {secret: name for name, value in variables for secret in secrets_of_variable(name, value)}
    names = {secret: name for secret, name in names.items() if secret not in public_words}
    for name, value in named_in_table({**settings, "services": compose.get("services", {})}):
        if len(value) >= CHARACTERS_MIN and value not in taken_names and value != "cluster":  # see `Host.cluster`
            names.setdefault(value, name)
    remember(names, public_words)


def _of_env_files(files: Iterable[Path]) -> Iterator[tuple[str, str]]:
    """Programs load such files without being told."""
    for file in filter(is_env_file, files):
        yield from ((variable.name, variable.value) for variable in variables_in(file))


def _of_compose(config: Spec, source_text: str) -> Iterator[tuple[str, str]]:
    """Yield the project's `secrets`, and each variable whose value the compose files do not spell out."""
    for name, entry in config.get("secrets", {}).items():
        yield name, read_head(Path(entry["file"])) if "file" in entry else entry.get(VALUE, "")
    for service in config.get("services", {}).values():
        for name, value in service.get("environment", {}).items():
            if value and value not in source_text:
                yield name, value.replace("$$", "$")
