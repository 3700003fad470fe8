"""Lets Compose read a project, so that variables, `.env`, profiles, `extends` and `include` mean what they always do.

Compose must run as the user, in the user's environment.  A process that has neither gets the result handed in: the
variable HANDED_IN names a file that `hand_over` has written.
"""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
from collections.abc import Sequence
from contextlib import suppress
from functools import cache, partial
from pathlib import Path

from checkers.words import clip
from harness.subjects.compose.project import Spec
from harness.subjects.compose.secret_values import add_values
from harness.support.errors import BadInput, require

HANDED_IN = "KNHK_COMPOSE_CONFIGS"
UNSET_VARIABLES = "x-knhk-unset"
"""The key under which a project lists the variables that Compose has missed.  Compose ignores keys with `x-`."""
TIMEOUT_S = 60
ERROR_CHARACTERS_MAX = 400
NO_COMPOSE = "needs `docker compose` or `docker-compose`, version 2 or later; install Docker's Compose plugin"
PLUGIN, STANDALONE = ("docker", "compose"), ("docker-compose",)
_WARNING = re.compile(r'time="[^"]*" level=warning|WARN\[')
_UNSET = re.compile(r'The \\?"(\w+)\\?" variable is not set')
_SECCOMP = re.compile(r"seccomp[=:](.+)")

_configs: dict[str, Spec] = {}
"""The projects that this process has read, by their files."""


def read_config(files: Sequence[Path]) -> Spec:
    """Return the project that these files describe together.  Raises BadInput."""
    key = os.pathsep.join(map(str, files))
    if HANDED_IN in os.environ:
        _configs.update(json.loads(Path(os.environ[HANDED_IN]).read_bytes()))
    if key not in _configs:
        _configs[key] = _ask_compose(files)
    return _configs[key]


def forget_configs() -> None:
    """Let Compose read each project again.  Its files may have changed since an earlier command of this process."""
    _configs.clear()


def hand_over(file: Path) -> dict[str, str]:
    """Write the projects that were read so far.  Return the environment with which another process finds them."""
    file.touch(mode=0o600)  # they may hold passwords
    file.write_text(json.dumps(_configs))
    return {HANDED_IN: str(file)}


def compose_program() -> tuple[str, ...]:
    """Return the words that start Compose: Docker's plugin, or else the same program under its own name."""
    return _program_on(os.environ.get("PATH"))


@cache
def _program_on(path: str | None) -> tuple[str, ...]:
    if shutil.which(STANDALONE[0], path=path) and not _is_usable(PLUGIN) and _is_usable(STANDALONE):
        return STANDALONE
    return PLUGIN


def _is_usable(program: Sequence[str]) -> bool:
    """Version 1 is another program, which cannot print a project as JSON."""
    with suppress(OSError, subprocess.SubprocessError):
        command = [*program, "version", "--short"]
        done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, timeout=TIMEOUT_S, check=True)
        return not done.stdout.startswith(b"1.")
    return False


def _ask_compose(files: Sequence[Path]) -> Spec:
    for file in files:
        require(os.access(file, os.R_OK) and file.is_file(), str(file), "", "there is no such compose file")
    source = ", ".join(file.name for file in files)
    try:
        done = _compose([*_options(files), "config", "--format", "json"], files[0].parent)
        if done.returncode and _compose(["version"], files[0].parent).returncode:
            raise BadInput(source, "", NO_COMPOSE)
    except OSError:
        raise BadInput(source, "", NO_COMPOSE) from None
    except subprocess.TimeoutExpired:
        raise BadInput(source, "", f"`docker compose config` has not ended after {TIMEOUT_S} s") from None
    if done.returncode:
        errors = [line for line in done.stderr.splitlines() if not _WARNING.match(line)]
        raise BadInput(source, "", f"Compose refuses it: {clip(' '.join(errors), ERROR_CHARACTERS_MAX)}")
    try:
        config: Spec = json.loads(done.stdout)
    except ValueError:
        raise BadInput(source, "", NO_COMPOSE) from None
    if unset := sorted(set(_UNSET.findall(done.stderr))):
        config[UNSET_VARIABLES] = unset
    add_values(config, partial(_ask_again, files))
    _resolve_seccomp_profiles(config, files[0].parent)
    return config


def _options(files: Sequence[Path]) -> list[str]:
    return [word for file in files for word in ("--file", str(file))]


def _ask_again(files: Sequence[Path], options: Sequence[str], config_options: Sequence[str], text: str) -> Spec:
    arguments = [*_options(files), *options, "config", *config_options, "--format", "json"]
    try:
        config: Spec = json.loads(_compose(arguments, files[0].parent, text).stdout)
    except (OSError, subprocess.TimeoutExpired, ValueError):
        return {}
    return config


def _resolve_seccomp_profiles(config: Spec, directory: Path) -> None:
    """Compose leaves only these paths relative to the project's directory, and a run's project lies elsewhere."""
    for service in config.get("services", {}).values():
        for index, option in enumerate(service.get("security_opt", ())):
            if (profile := _SECCOMP.fullmatch(option)) and (directory / profile[1]).is_file():
                service["security_opt"][index] = f"seccomp={(directory / profile[1]).absolute()}"


def _compose(arguments: Sequence[str], directory: Path, text: str = "") -> subprocess.CompletedProcess[str]:
    """Compose looks for `.env` in its directory, too.  The result must not depend on where the user stands."""
    return subprocess.run(
        [*compose_program(), *arguments],
        cwd=directory,
        input=text,
        capture_output=True,
        encoding="utf-8",
        errors="replace",
        timeout=TIMEOUT_S,
    )
