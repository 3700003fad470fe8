"""What the CI jobs of a project need.

The subject file need not be usable yet: its client may be a template, or its program may not be built.  So only a few
keys are read here, and other commands report its mistakes.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

import msgspec

from harness.cli.ci.packages import further_packages
from harness.plan.reading import decode, read_bytes
from harness.project import Project
from harness.search.known_bugs.corpus_entry import read_entry
from harness.subjects.subject import default_backend, read_subject
from harness.support.errors import BadInput


class SubjectKeys(msgspec.Struct):
    """The keys of a subject file that matter for a job."""

    compose: list[str] | str = []
    image: str = ""
    previous: str = ""
    maelstrom: list[str] | str = []
    command: list[str] = []
    transports: tuple[str, ...] = ("quic", "tcp")
    ports: dict[str, Any] = {}

    def compose_files(self, subject: Path) -> list[Path]:
        names = [self.compose] if isinstance(self.compose, str) else self.compose
        return [Path(os.path.normpath(subject.parent / name)) for name in names]


class Needs(NamedTuple):
    """All paths begin at the root of the repository, where the steps of a job run."""

    project: str
    store: str
    tests: list[str]
    """The folders for pytest.  Only these paths begin at the project."""
    python_version: str
    packages: dict[str, str]
    compose_files: list[str]
    images: list[str]
    """A job must pull them, because the harness pulls none."""
    toxiproxy: bool
    has_subject: bool
    is_simulated: bool
    """Whether a sweep makes the same runs on any machine, so that it can judge a commit."""
    has_programs: bool
    """Whether the nodes are programs of this machine, which only the user can install or build."""


def repository_root(directory: Path) -> Path:
    """Return the root of the Git repository in which `directory` lies, or else `directory`."""
    directory = directory.resolve()
    return next((folder for folder in (directory, *directory.parents) if (folder / ".git").exists()), directory)


def needs_of(project: Project, directory: Path) -> Needs:
    """`directory` is the project's root, and `project` has absolute paths."""
    root = repository_root(directory)
    keys = keys_of(project.subject)
    compose_files = keys.compose_files(project.subject) if project.subject else []
    is_simulated = is_simulated_by_default(project.subject)
    is_in_images = bool(compose_files or keys.image)
    is_python = is_simulated and not keys.maelstrom
    tests = [folder for folder in (*project.folders, project.corpus) if folder.is_dir()]
    return Needs(
        project=_relative(directory, root),
        store=_relative(project.store, root),
        tests=[_relative(folder, directory) for folder in tests],
        python_version=f"{sys.version_info.major}.{sys.version_info.minor}",
        packages=further_packages(root),
        compose_files=[_relative(file, root) for file in compose_files],
        images=list(dict.fromkeys(filter(None, _images(project.subject, keys)))),
        toxiproxy=_needs_toxiproxy(keys, project.corpus),
        has_subject=project.root is not None,
        is_simulated=is_simulated,
        has_programs=project.subject is not None and not is_in_images and not is_python,
    )


def keys_of(subject: Path | None) -> SubjectKeys:
    """Return no keys if the file is missing or wrong."""
    if subject is None:
        return SubjectKeys()
    try:
        return decode(read_bytes(subject), SubjectKeys, msgspec.toml.decode, source=subject.name, kind="TOML")
    except BadInput:
        return SubjectKeys()


def is_simulated_by_default(subject: Path | None) -> bool:
    keys = keys_of(subject)
    if subject is None or keys.compose:
        return False
    if keys.maelstrom:
        return True
    try:
        return default_backend(read_subject(subject)) == "sim"
    except BadInput:
        return False


def _images(subject: Path | None, keys: SubjectKeys) -> Iterator[str]:
    yield keys.image
    if subject is not None and keys.previous.endswith(".toml"):
        yield keys_of(subject.parent / keys.previous).image


def _needs_toxiproxy(keys: SubjectKeys, corpus: Path) -> bool:
    """Toxiproxy carries the toxics of an adapter's ports, and the real TCP links of a command or of a class."""
    if keys.ports or (keys.command and "tcp" in keys.transports):
        return True
    return any(map(_is_over_real_tcp, corpus.rglob("*.json")))


def _is_over_real_tcp(known_bug: Path) -> bool:
    with suppress(BadInput):
        entry = read_entry(known_bug)
        return entry.backend != "sim" and entry.plan.cluster.transport == "tcp"
    return False


def _relative(path: Path, start: Path) -> str:
    return Path(os.path.relpath(path, start.resolve())).as_posix()
