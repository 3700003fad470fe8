"""Finds the env files of a compose project, and decides which of their values may be packed.

A project does not start without the files that its `env_file` keys name, but any value in them may be private.  So
`copies` packs a *stand-in* for each: a file with the same variables, no comments, and placeholders for the values.

A server does not start with a placeholder for its port, though.  So a value is kept if it reveals nothing new: each of
its words is a small number, a common setting such as `debug`, or a word that occurs in the packed files anyway.
`PORT=7000` is kept, whereas `TENANT=acme` becomes `TENANT=SECRET_1`.
"""

from __future__ import annotations

import os
import re
from collections.abc import Container, Iterable, Iterator
from contextlib import suppress
from pathlib import Path

import yaml

from harness.support.env_files import variables_in
from harness.support.texts import read_head

STAND_IN_HEADER = "# A stand-in for the sender's env file. Private values are replaced with placeholders.\n"
_REFERENCE = re.compile(r"\$(?:(\w+)|\{(\w+)(?::?-([^}]*)|:?\?[^}]*)?\})")
"""Matches `$NAME`, `${NAME}`, `${NAME:-default}` and `${NAME:?error}`."""
_COMMON_SETTING = re.compile(
    r"\d{1,5}(?:[kmgt]i?b?|[num]?s|[hdb])?|true|false|yes|no|on|off|none|auto|always|never|enabled?|disabled?|localhost"
    r"|trace|debug|info|notice|warn|warning|error|fatal|json|text|dev|development|test|staging|prod|production"
    r"|local|default|utc|utf",
    re.IGNORECASE,
)


def env_files_of(compose_files: Iterable[Path], project_directory: Path) -> set[Path]:
    """Return the existing files that the compose files name under `env_file`.

    The YAML is read directly, because the output of `docker compose config` no longer names these files.
    """
    variables = {variable.name: variable.value for variable in variables_in(project_directory / ".env")}
    variables.update(os.environ)

    def expand(reference: re.Match[str]) -> str:
        bare_name, braced_name, default = reference.groups()
        return variables.get(bare_name or braced_name) or default or ""

    files = set()
    for compose_file in compose_files:
        text = read_head(compose_file)
        if "env_file" not in text:
            continue
        with suppress(yaml.YAMLError, RecursionError):
            for name in _env_file_names(yaml.load(text, yaml.BaseLoader)):
                # Paths are relative to an included file's own directory, but to the project's in an override file.
                for directory in (compose_file.parent, project_directory):
                    file = directory / _REFERENCE.sub(expand, name)
                    if file.is_file():
                        files.add(Path(os.path.normpath(file)))
    return files


def _env_file_names(node: object, *, is_env_file: bool = False) -> Iterator[str]:
    """Yield the paths under each `env_file` key of a YAML tree.  `is_env_file` says that `node` is below such a key."""
    if isinstance(node, str) and is_env_file:
        yield node
    elif isinstance(node, list):
        for item in node:
            yield from _env_file_names(item, is_env_file=is_env_file)
    elif isinstance(node, dict):
        for key, item in node.items():
            yield from _env_file_names(item, is_env_file=key == "env_file" or (is_env_file and key == "path"))


def words_in(text: str) -> list[str]:
    """Return the runs of letters and digits in the text, in lower case."""
    return re.findall(r"[^\W_]+", text.lower())


def reveals_nothing_new(value: str, public_words: Container[str]) -> bool:
    """Return whether a value consists only of common settings and `public_words`.

    The known secrets in `value` must already be redacted.
    """
    if re.search(r"\d{3,}[ -]\d{3,}[ -]\d", value):  # a card number or a phone number
        return False
    # Placeholders, URL schemes and references to other variables are not private.
    rest = re.sub(r"SECRET_\d+|\b[a-z]+://|\$\{?[A-Z_]+\b", " ", value)
    return all(word in public_words or _COMMON_SETTING.fullmatch(word) for word in words_in(rest))
