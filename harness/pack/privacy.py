"""Decides which of the user's files `knhk pack` may copy into a bug report, and records those that are withheld.

The module `files` asks here before it adds a file to the report.  A file is withheld if Git ignores it, or if it is a
symbolic link to an ignored file or to a place outside the project.  In a mounted build context, .dockerignore applies,
too.  The user overrules all this by naming the file or one of its parents, for example with `--include`.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

from harness.pack.ignored import DockerIgnores, GitIgnores
from harness.run.programs.builds import SKIPPED_DIRECTORIES
from harness.run.records.store import PLAN


class Withheld(NamedTuple):
    """Why a file or directory is not packed."""

    reason: str
    is_named: bool
    """Whether the subject's code or settings name the path.  Otherwise it is only in a directory that the run uses."""


class Privacy:
    """The filter for the files of one packed folder.  Each method raises OSError and BadInput."""

    def __init__(self, root: Path, included: Sequence[Path], is_in_project: Callable[[Path], bool]) -> None:
        self._git = GitIgnores(root)
        self._is_in_project = is_in_project
        self.allowed = set(included)
        """The files and directories that the user has named."""
        self.withheld: dict[Path, Withheld] = {}
        """The paths that were asked for and refused so far."""

    def admits(self, file: Path) -> bool:
        """Return whether a file that the subject names may be packed.  If not, record it in `withheld`."""
        if reason := self._reason_to_withhold(file):
            self.withheld[file] = Withheld(reason, is_named=True)
        return not reason

    def files_below(
        self, directory: Path, is_wanted: Callable[[Path], bool], builds: Sequence[DockerIgnores] = ()
    ) -> Iterator[Path]:
        """Yield the wanted files below `directory` that may be packed, and record the others in `withheld`.

        Stored runs, hidden directories and installed packages are skipped.  `builds` adds the rules of .dockerignore.
        """
        if (reason := self._reason_to_withhold(directory)) and not self._contains_allowed(directory):
            self.withheld[directory] = Withheld(reason, is_named=True)
            return
        for parent, directories, names in os.walk(directory):
            if PLAN in names:  # the directory is a stored run
                directories.clear()
                continue
            subdirectories = [
                name for name in directories if not name.startswith(".") and name not in SKIPPED_DIRECTORIES
            ]
            directories.clear()  # os.walk enters only the directories that are put back below
            for path in sorted(filter(is_wanted, (Path(parent, name) for name in (*subdirectories, *names)))):
                reason = self._reason_to_withhold(path, builds)
                if path.is_dir() and (not reason or self._contains_allowed(path)):
                    directories.append(path.name)
                elif reason:
                    self.withheld.setdefault(path, Withheld(reason, is_named=False))
                elif path.is_file():
                    yield path

    def _contains_allowed(self, directory: Path) -> bool:
        return any(path.is_relative_to(directory) for path in self.allowed)

    def _reason_to_withhold(self, path: Path, builds: Sequence[DockerIgnores] = ()) -> str:
        """Return why the path must not be packed, or "" if it may be."""
        if not self.allowed.isdisjoint((path, *path.parents)):
            return ""
        if ignore_file := self._git.ignored_by(path):
            return f"{_display_name(ignore_file)} ignores it"
        for build in builds:
            is_ignored = build.ignores_all_below(path) if path.is_dir() else build.ignores(path)
            if build.file is not None and is_ignored:
                return f"{build.file.name} ignores it"
        target = path.resolve()
        if target != path and not self._is_in_project(target):
            return "it is a link that leaves the project"
        if target != path and self._reason_to_withhold(target, builds):
            return "it is a link to an ignored file"
        return ""


def _display_name(ignore_file: Path) -> str:
    return ".git/info/exclude" if ignore_file.parts[-2:] == ("info", "exclude") else ignore_file.name
