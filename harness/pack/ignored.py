"""Decides which files Git and Docker ignore.  Such files are often private, so `pack` takes none on its own.

The two syntaxes differ.  For Git, a pattern without a slash matches at any depth, each directory may have its own file,
and nothing below an ignored directory can be brought back.  For Docker, each pattern begins at the build's context, and
`!` can bring back any file.  Dulwich reads Git's patterns, and Docker's own library matches Docker's.

A .gitignore also counts in a project without a repository, and for a file that was added with `git add --force`.
"""

from __future__ import annotations

import os
import posixpath
from contextlib import suppress
from io import BytesIO
from pathlib import Path, PurePosixPath
from typing import TYPE_CHECKING, NamedTuple

from harness.pack.texts import decoded

if TYPE_CHECKING:
    from dulwich.ignore import Pattern


class _Rules(NamedTuple):
    file: Path
    base: Path
    """The directory at which the patterns begin."""
    patterns: list[Pattern]


class GitIgnores:
    """`root` is the project's.  Without a repository, the files above it do not count."""

    def __init__(self, root: Path) -> None:
        self._root = root
        self._rules: dict[tuple[Path, Path], list[_Rules]] = {}
        self._answers: dict[tuple[Path, Path], Path | None] = {}

    def ignored_by(self, path: Path) -> Path | None:
        """Return the file whose rule ignores this file or directory.  Raises OSError."""
        start = self._root if path.is_relative_to(self._root) else path.parent
        repositories = (directory for directory in (start, *start.parents) if (directory / ".git").exists())
        return self._ignored_by(path, next(repositories, start))

    def _ignored_by(self, path: Path, top: Path) -> Path | None:
        if path == top:
            return None
        if (path, top) not in self._answers:
            self._answers[path, top] = self._ignored_by(path.parent, top) or self._own_rule(path, top)
        return self._answers[path, top]

    def _own_rule(self, path: Path, top: Path) -> Path | None:
        """The last line that matches decides, in the nearest file that has such a line."""
        is_directory = path.is_dir()
        for rules in reversed(self._rules_in(path.parent, top)):
            name = os.fsencode(path.relative_to(rules.base))
            for pattern in reversed(rules.patterns):
                if pattern.matches(name, is_directory):
                    return rules.file if pattern.is_exclude else None
        return None

    def _rules_in(self, directory: Path, top: Path) -> list[_Rules]:
        if (directory, top) not in self._rules:
            above = [] if directory == top else self._rules_in(directory.parent, top)
            files = [*_excludes_of(directory), directory / ".gitignore"]
            self._rules[directory, top] = [*above, *(_read(file, directory) for file in files if file.is_file())]
        return self._rules[directory, top]


def _excludes_of(directory: Path) -> list[Path]:
    """Return the user's and the repository's own lists, if a repository begins here."""
    from dulwich.ignore import default_user_ignore_filter_path
    from dulwich.repo import Repo

    if not (directory / ".git").exists():
        return []
    with suppress(Exception), Repo(directory) as repository:  # Dulwich has an error for each format that it lacks
        of_the_user = Path(default_user_ignore_filter_path(repository.get_config_stack())).expanduser()
        return [of_the_user, Path(os.path.normpath(repository.commondir()), "info", "exclude")]
    return [directory / ".git" / "info" / "exclude"]


def _read(file: Path, base: Path) -> _Rules:
    from dulwich.ignore import IgnoreFilter, read_ignore_patterns

    content = _text_of(file).replace("\r", "\n").encode(errors="surrogateescape")
    return _Rules(file, base, IgnoreFilter(read_ignore_patterns(BytesIO(content))).patterns)


def _text_of(file: Path) -> str:
    """Git and Docker cannot read the UTF-16 that PowerShell writes, but its author has meant to ignore these files."""
    return decoded(file.read_bytes()).text.removeprefix("\ufeff")


class DockerIgnores:
    """The rules of one build.  Raises OSError."""

    def __init__(self, context: Path, dockerfile: Path) -> None:
        self.context = context
        candidates = (dockerfile.with_name(f"{dockerfile.name}.dockerignore"), context / ".dockerignore")
        self.file = next(filter(Path.is_file, candidates), None)
        lines = _text_of(self.file).splitlines() if self.file else []
        self._patterns = [line.strip() for line in lines if line.strip() and not line.startswith("#")]

    def ignores(self, path: Path) -> bool:
        """The last pattern that matches the path, or a directory above it, decides."""
        if path == self.context or not path.is_relative_to(self.context):
            return False
        name = PurePosixPath(path.relative_to(self.context))
        for pattern in reversed(self._patterns):
            if matches_in_docker(name, pattern.removeprefix("!").strip()):
                return not pattern.startswith("!")
        return False

    def ignores_all_below(self, directory: Path) -> bool:
        if not self.ignores(directory):
            return False
        name = PurePosixPath(directory.relative_to(self.context))
        return not any(may_match_below(name, pattern[1:].strip()) for pattern in self._patterns if pattern[0] == "!")


def matches_in_docker(name: PurePosixPath, pattern: str) -> bool:
    """Whether a pattern of .dockerignore or of COPY matches this path, or a directory above it."""
    from docker.utils.fnmatch import fnmatchcase

    pattern = _cleaned(pattern).replace("[^", "[!")
    return any(fnmatchcase(str(path), pattern) for path in (name, *name.parents[:-1]))


def may_match_below(directory: PurePosixPath, pattern: str) -> bool:
    beginning = _cleaned(pattern).split("/")[: len(directory.parts)]
    return any("**" in part for part in beginning) or matches_in_docker(directory, "/".join(beginning))


def _cleaned(pattern: str) -> str:
    return posixpath.normpath(f"/{pattern}").lstrip("/")
