"""Decides which of the files that a run needs may leave the project, and remembers those that may not.

A file stays behind if Git ignores it, or if it is a link to such a file or to a place outside the project.  The user
overrules this by naming the file, or a directory above it.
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
    reason: str
    is_named: bool
    """Whether the subject's code or settings name it.  Otherwise it only lies in a directory that the run uses."""


class Privacy:
    """`is_own` says whether a path lies in the project.  Each method raises OSError."""

    def __init__(self, root: Path, included: Sequence[Path], is_own: Callable[[Path], bool]) -> None:
        self._git = GitIgnores(root)
        self._is_own = is_own
        self.allowed = set(included)
        """The files and directories that the user has named."""
        self.withheld: dict[Path, Withheld] = {}

    def admits(self, file: Path) -> bool:
        """For a file that the subject names."""
        if reason := self._reason_against(file):
            self.withheld[file] = Withheld(reason, is_named=True)
        return not reason

    def files_below(
        self, directory: Path, is_wanted: Callable[[Path], bool], builds: Sequence[DockerIgnores] = ()
    ) -> Iterator[Path]:
        """Yield the wanted files that may leave, without stored runs, hidden directories and installed packages."""
        if (reason := self._reason_against(directory)) and not self._has_allowed(directory):
            self.withheld[directory] = Withheld(reason, is_named=True)
            return
        for parent, directories, names in os.walk(directory):
            if PLAN in names:
                directories.clear()
                continue
            entered = [name for name in directories if not name.startswith(".") and name not in SKIPPED_DIRECTORIES]
            directories.clear()
            for path in sorted(filter(is_wanted, (Path(parent, name) for name in (*entered, *names)))):
                reason = self._reason_against(path, builds)
                if path.is_dir() and (not reason or self._has_allowed(path)):
                    directories.append(path.name)
                elif reason:
                    self.withheld.setdefault(path, Withheld(reason, is_named=False))
                elif path.is_file():
                    yield path

    def _has_allowed(self, directory: Path) -> bool:
        return any(path.is_relative_to(directory) for path in self.allowed)

    def _reason_against(self, path: Path, builds: Sequence[DockerIgnores] = ()) -> str:
        if not self.allowed.isdisjoint((path, *path.parents)):
            return ""
        if rules := self._git.ignored_by(path):
            return f"{_short(rules)} ignores it"
        for build in builds:
            is_ignored = build.ignores_all_below(path) if path.is_dir() else build.ignores(path)
            if build.file is not None and is_ignored:
                return f"{build.file.name} ignores it"
        target = path.resolve()
        if target != path and not self._is_own(target):
            return "it is a link that leaves the project"
        if target != path and self._reason_against(target, builds):
            return "it is a link to an ignored file"
        return ""


def _short(rules: Path) -> str:
    return ".git/info/exclude" if rules.parts[-2:] == ("info", "exclude") else rules.name
