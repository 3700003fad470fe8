"""Lists the files of the project that a search tests.  Dask workers get them, and shards compare them.

The list has whole folders, because a program may read any file: the project's, and each other one that the subject file
names.  It leaves out stores, virtual environments, and the hidden folders that Git does not track.
"""

from __future__ import annotations

import os
import subprocess
from collections import deque
from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import islice
from pathlib import Path
from typing import NamedTuple

from harness.backends.containers.runner.files import files_of
from harness.backends.containers.tools import outermost
from harness.fit.fit import RunTarget
from harness.plan.campaign import Campaign
from harness.project import find_project
from harness.run.programs.imports import is_installed
from harness.run.records.store import is_store
from harness.support.places import ROOT

FILES_MAX = 50_000
GIT_S = 30
OF_THE_MACHINE = (
    "/bin",
    "/dev",
    "/etc",
    "/lib",
    "/proc",
    "/run",
    "/sys",
    "/usr/bin",
    "/usr/lib",
    "/usr/share",
    "/var/run",
)
"""A compose project may mount these, and then means those of the machine on which it runs."""
ENVIRONMENT_MARKS = ("pyvenv.cfg", "conda-meta")

Campaigns = Sequence[tuple[Campaign, RunTarget]]


class ProjectFiles(NamedTuple):
    """`ignored` are the files that Git ignores, such as a compiled program.  All paths are absolute."""

    folders: list[Path]
    sources: list[Path]
    ignored: list[Path]
    empty_folders: list[Path]


def project_files(campaigns: Campaigns) -> ProjectFiles:
    """Return at most FILES_MAX files of each folder, those nearest to its top first.  The reference mesh has none."""
    found = ProjectFiles(_folders_of(campaigns), [], [], [])
    for folder in found.folders:
        tracked = _listed_by_git(folder, "--recurse-submodules")
        in_git = tracked | _listed_by_git(folder, "--others", "--exclude-standard")
        tracked_folders = {above for file in tracked for above in file.parents}
        files = _walk(folder, tracked_folders) if folder.is_dir() else iter([folder])
        for file in islice(files, FILES_MAX):
            if file.is_dir():
                found.empty_folders.append(file)
            elif not in_git or file in in_git:
                found.sources.append(file)
            else:
                found.ignored.append(file)
    return found


def _folders_of(campaigns: Campaigns) -> list[Path]:
    named: list[Path] = []
    for subject in {where.subject.file: where.subject for _, where in campaigns if where.subject.file}.values():
        named += files_of(subject)
    for campaign, _ in campaigns:
        if campaign.names_code:
            named += map(Path, campaign.python_path)
    if named and (root := find_project().root) is not None:
        named.append(root)
    absolute = (path.resolve() for path in named)
    return outermost(path for path in absolute if not _is_of_the_machine(path))


def _is_of_the_machine(path: Path) -> bool:
    """The harness is compared, and never sent.  Its checkout counts as a project, and its examples as others."""
    is_harness = path == ROOT or path.is_relative_to(ROOT / "harness")
    is_special = not path.is_dir() and not path.is_file()
    return is_harness or is_special or is_installed(path) or any(map(path.is_relative_to, OF_THE_MACHINE))


def _listed_by_git(folder: Path, *options: str) -> set[Path]:
    """Return no files without Git, or outside of a repository."""
    try:
        listing = subprocess.run(
            ["git", "ls-files", "-z", *options], cwd=folder, capture_output=True, timeout=GIT_S, check=True
        )
    except (OSError, subprocess.SubprocessError):
        return set()
    return {folder / os.fsdecode(name) for name in listing.stdout.split(b"\0") if name}


def _walk(top: Path, tracked_folders: set[Path]) -> Iterator[Path]:
    """Yield the files and the empty folders, level by level.  A link is followed, unless it leads to a parent."""
    waiting = deque([top])
    while waiting:
        with suppress(OSError):  # the subject cannot read that folder either
            folder = waiting.popleft()
            if not (entries := sorted(folder.iterdir())):
                yield folder
            for entry in entries:
                if entry.is_file():
                    yield entry
                elif entry.is_dir() and os.access(entry, os.X_OK) and _is_of_the_project(entry, tracked_folders):
                    waiting.append(entry)


def _is_of_the_project(folder: Path, tracked_folders: set[Path]) -> bool:
    if folder.is_symlink() and folder.resolve() in (parent.resolve() for parent in folder.parents):
        return False
    if folder in tracked_folders:
        return True
    is_environment = any((folder / mark).exists() for mark in ENVIRONMENT_MARKS)
    has_runs = is_store(folder) or (folder / "nights.jsonl").exists()
    return not (folder.name.startswith(".") or folder.name == "__pycache__" or is_environment or has_runs)
