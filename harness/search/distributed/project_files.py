"""Lists the files of the user's project, so that several machines can test the same code.

`project_transfer` sends these files to Dask workers.  `tested_code` hashes them, so that `knhk join` can check that the
shards of a search have tested the same version.

We cannot know which files a program reads, so the list has whole folders: the project's root, and each other folder
that the subject file or a campaign names.  It leaves out stores of runs, virtual environments, and hidden folders,
unless Git tracks files in them.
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
"""The maximum number of files from each of the top folders."""
GIT_TIMEOUT_S = 30
SYSTEM_FOLDERS = (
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
"""These are never listed.  A compose file that mounts one means the folder of the machine on which it runs."""
ENVIRONMENT_MARKERS = ("pyvenv.cfg", "conda-meta")
"""A folder that contains one of these is a virtual environment."""

Campaigns = Sequence[tuple[Campaign, RunTarget]]
"""The campaigns of a search, each with its backend and its subject."""


class ProjectFiles(NamedTuple):
    """The files of a project.  All paths are absolute."""

    folders: list[Path]
    """The top folders, none of which lies in another.  One may be a single file."""
    sources: list[Path]
    """The files that Git does not ignore.  Outside of a repository, that is all files."""
    ignored: list[Path]
    """The files that Git ignores, such as a compiled program."""
    empty_folders: list[Path]


def project_files(campaigns: Campaigns) -> ProjectFiles:
    """Return the files that the campaigns may need, those nearest to the top first.  The reference mesh needs none."""
    found = ProjectFiles(_top_folders(campaigns), [], [], [])
    for folder in found.folders:
        tracked = _git_ls_files(folder, "--recurse-submodules")
        not_ignored = tracked | _git_ls_files(folder, "--others", "--exclude-standard")
        tracked_folders = {parent for file in tracked for parent in file.parents}
        paths = _walk(folder, tracked_folders) if folder.is_dir() else iter([folder])
        for path in islice(paths, FILES_MAX):
            if path.is_dir():
                found.empty_folders.append(path)
            elif not not_ignored or path in not_ignored:  # if Git lists nothing, this is no repository
                found.sources.append(path)
            else:
                found.ignored.append(path)
    return found


def _top_folders(campaigns: Campaigns) -> list[Path]:
    """Return the outermost paths that the subject files and the campaigns name, and the project's root."""
    paths: list[Path] = []
    subjects_by_file = {where.subject.file: where.subject for _, where in campaigns if where.subject.file}
    for subject in subjects_by_file.values():
        paths += files_of(subject)
    for campaign, _ in campaigns:
        if campaign.names_code:
            paths += map(Path, campaign.python_path)
    if paths and (root := find_project().root) is not None:
        paths.append(root)
    resolved = (path.resolve() for path in paths)
    return outermost(path for path in resolved if not _belongs_to_machine(path))


def _belongs_to_machine(path: Path) -> bool:
    """Return whether each machine uses its own copy of a path, so that it is no part of the project.

    That holds for system folders, installed packages, devices, sockets, and the harness itself, which is only compared.
    An example in the harness's checkout is a project like any other.
    """
    is_harness = path == ROOT or path.is_relative_to(ROOT / "harness")
    is_special_or_missing = not path.is_dir() and not path.is_file()
    return is_harness or is_special_or_missing or is_installed(path) or any(map(path.is_relative_to, SYSTEM_FOLDERS))


def _git_ls_files(folder: Path, *options: str) -> set[Path]:
    """Return the files that `git ls-files` lists in a folder.  Return none without Git, or outside of a repository."""
    try:
        listing = subprocess.run(
            ["git", "ls-files", "-z", *options], cwd=folder, capture_output=True, timeout=GIT_TIMEOUT_S, check=True
        )
    except (OSError, subprocess.SubprocessError):
        return set()
    return {folder / os.fsdecode(name) for name in listing.stdout.split(b"\0") if name}


def _walk(top: Path, tracked_folders: set[Path]) -> Iterator[Path]:
    """Yield the files and the empty folders below `top`, breadth first."""
    queue = deque([top])
    while queue:
        folder = queue.popleft()
        with suppress(OSError):  # the subject cannot read that folder either
            entries = sorted(folder.iterdir())
            if not entries:
                yield folder
            for entry in entries:
                if entry.is_file():
                    yield entry
                elif entry.is_dir() and os.access(entry, os.X_OK) and _should_enter(entry, tracked_folders):
                    queue.append(entry)


def _should_enter(folder: Path, tracked_folders: set[Path]) -> bool:
    """Return whether a subfolder is part of the project.  A symbolic link is followed, unless it leads to a parent."""
    if folder.is_symlink() and folder.resolve() in (parent.resolve() for parent in folder.parents):
        return False
    if folder in tracked_folders:
        return True
    is_hidden_or_cache = folder.name.startswith(".") or folder.name == "__pycache__"
    is_environment = any((folder / marker).exists() for marker in ENVIRONMENT_MARKERS)
    has_runs = is_store(folder) or (folder / "nights.jsonl").exists()
    return not (is_hidden_or_cache or is_environment or has_runs)
