"""Decides which files of this machine the runner sees, and where it may write."""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path

from docker.types import Mount

from harness.backends.containers.tools import outermost, tool_paths
from harness.subjects.compose.project import Spec
from harness.subjects.subject import Subject, previous_of
from harness.support.engine_choice import client_directory
from harness.support.errors import BadInput, require

DOCKER_CONFIG = Path("/run/knhk/docker")
"""It has only the user's plugins.  So the runner gets no passwords of registries."""
PLUGINS = ("docker-compose", "docker-buildx")
OWN = tuple(map(Path, ("/proc", "/sys", "/dev", "/etc/hosts", "/etc/resolv.conf", "/run/knhk")))
"""The container has its own of these, which nothing may cover."""


def files_of(subject: Subject) -> list[Path]:
    """Return the files and directories that a run of this subject reads."""
    found = [subject.directory, *map(Path, subject.python_path)]
    found += [file.parent for file in (subject.file, *subject.adapter_files, *subject.compose_files) if file]
    if subject.compose_project is not None:
        found += map(Path, _named_in(subject.compose_project.config))
    if subject.previous:
        with suppress(BadInput):  # the command says so, if it needs that version
            previous = previous_of(subject)
            found += [previous.directory, *(file.parent for file in previous.adapter_files)]
    return found


def _named_in(config: Spec) -> Iterator[str]:
    """Yield the paths of this machine that a compose project names."""
    for service in config.get("services", {}).values():
        yield from (mount["source"] for mount in service.get("volumes", ()) if mount["type"] == "bind")
        if build := service.get("build"):
            yield build["context"]
            yield str(Path(build["context"], build.get("dockerfile", "")))
    for section in ("secrets", "configs"):
        yield from (entry["file"] for entry in config.get(section, {}).values() if "file" in entry)


def mounts_for(readable: Iterable[Path], writable: Sequence[Path]) -> list[Mount]:
    """Return the runner's mounts, beside those of `tool_options`.  The directories in `writable` must exist."""
    programs = [Path(folder) for folder in os.get_exec_path() if Path(folder).is_absolute()]
    programs += [Path(docker).resolve() for docker in [shutil.which("docker")] if docker]
    named = [path for path in _with_targets([Path.cwd(), *readable, *programs]) if _can_be_bound(path)]
    tools = tool_paths()
    read = outermost([*tools, *named])

    # A link that the runner sees leads to the resolved path by itself.  Any other link needs a mount of its own.
    unseen = [path for path in _with_targets(writable) if not any(map(path.is_relative_to, read))]
    written = outermost([*unseen, *(path.resolve() for path in writable)])
    read = [path for path in read if path not in tools and not any(map(path.is_relative_to, written))]
    return [
        *(Mount(str(path), str(path), type="bind", read_only=True) for path in read),
        *(Mount(str(path), str(path), type="bind") for path in written),
        *_plugins(),
    ]


def _with_targets(paths: Iterable[Path]) -> list[Path]:
    """Return each path as it is named, and without its links."""
    return [Path(form(path)) for path in paths for form in (os.path.abspath, os.path.realpath)]


def _can_be_bound(path: Path) -> bool:
    is_link_at_the_top = Path(*path.parts[:2]).is_symlink() and path.resolve().is_relative_to("/usr")  # as /bin is
    is_own = any(own.is_relative_to(path) or path.is_relative_to(own) for own in OWN)
    return path.is_relative_to("/dev/shm") or not (is_own or is_link_at_the_top)


def _plugins() -> Iterator[Mount]:
    """Plugins that are installed for all users lie in /usr."""
    folder = client_directory() / "cli-plugins"
    for name in PLUGINS:
        if os.access(folder / name, os.X_OK):
            target = DOCKER_CONFIG / "cli-plugins" / name
            yield Mount(str(target), str((folder / name).resolve()), type="bind", read_only=True)


def make_writable(directory: Path) -> None:
    """Make the directory as the user.  Raises BadInput if the user may not write there, because the runner could."""
    try:
        directory.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        raise BadInput(str(directory), "", f"cannot be written: {error.strerror}") from None
    require(os.access(directory, os.W_OK), str(directory), "", "cannot be written: Permission denied")
