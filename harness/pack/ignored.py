"""Decides which files Git and Docker ignore.

Ignored files are often private, so `privacy` keeps them out of a packed folder unless the user names them.  `knhk init`
also uses the rules of Docker, when it writes a CI job.

The two syntaxes differ.  For Git, a pattern without a slash matches at any depth, each directory may have its own file,
and nothing below an ignored directory can be included again.  For Docker, each pattern is relative to the build
context, and `!` can include any file again.  `gitignore` reads the files of Git, and the Docker SDK matches the
patterns of Docker.

Unlike Git, this module also obeys a .gitignore in a project without a repository, and for a file that was added with
`git add --force`.
"""

from __future__ import annotations

import posixpath
from pathlib import Path, PurePosixPath
from typing import NamedTuple

from harness.pack.gitignore import Rule, exclude_files, parse_rules
from harness.support.texts import decode_text


class _IgnoreFile(NamedTuple):
    path: Path
    base: Path
    """The directory to which the rules are relative."""
    rules: list[Rule]


class GitIgnores:
    """Tells which paths Git ignores, and caches the answers.

    `root` is the root of the project.  The ignore files above it apply only if they are in the same repository.
    """

    def __init__(self, root: Path) -> None:
        self._root = root
        self._ignore_files: dict[tuple[Path, Path], list[_IgnoreFile]] = {}
        self._answers: dict[tuple[Path, Path], Path | None] = {}

    def ignored_by(self, path: Path) -> Path | None:
        """Return the file with the rule that ignores this file or directory, or None.  Raises OSError."""
        start = self._root if path.is_relative_to(self._root) else path.parent
        repositories = (directory for directory in (start, *start.parents) if (directory / ".git").exists())
        return self._ignored_by(path, top=next(repositories, start))

    def _ignored_by(self, path: Path, top: Path) -> Path | None:
        """Like `ignored_by`, with the ignore files from the directory `top` downwards."""
        if path == top:
            return None
        if (path, top) not in self._answers:
            self._answers[path, top] = self._ignored_by(path.parent, top) or self._directly_ignored_by(path, top)
        return self._answers[path, top]

    def _directly_ignored_by(self, path: Path, top: Path) -> Path | None:
        """Return the file that ignores the path itself, whatever holds for its parents.

        The last matching rule decides, in the nearest file that has such a rule.
        """
        is_directory = path.is_dir()
        for ignore_file in reversed(self._ignore_files_for(path.parent, top)):
            relative_path = path.relative_to(ignore_file.base).as_posix()
            for rule in reversed(ignore_file.rules):
                if rule.matches(relative_path, is_directory=is_directory):
                    return None if rule.is_negated else ignore_file.path
        return None

    def _ignore_files_for(self, directory: Path, top: Path) -> list[_IgnoreFile]:
        """Return the ignore files that apply in `directory`, from the lowest precedence to the highest."""
        if (directory, top) not in self._ignore_files:
            inherited = [] if directory == top else self._ignore_files_for(directory.parent, top)
            paths = filter(Path.is_file, [*exclude_files(directory), directory / ".gitignore"])
            own = [_IgnoreFile(path, directory, parse_rules(_read_ignore_file(path))) for path in paths]
            self._ignore_files[directory, top] = [*inherited, *own]
        return self._ignore_files[directory, top]


def _read_ignore_file(file: Path) -> str:
    """Return the text of an ignore file, even if it is in the UTF-16 that PowerShell writes.

    Git and Docker cannot read UTF-16, but the author still meant to ignore these files.
    """
    return decode_text(file.read_bytes()).text.removeprefix("\ufeff")


class DockerIgnores:
    """The .dockerignore rules of one image build.  `file` is None if there are none.  Raises OSError."""

    def __init__(self, context: Path, dockerfile: Path) -> None:
        self.context = context
        candidates = (dockerfile.with_name(f"{dockerfile.name}.dockerignore"), context / ".dockerignore")
        self.file = next(filter(Path.is_file, candidates), None)
        lines = _read_ignore_file(self.file).splitlines() if self.file else []
        self._patterns = [line.strip() for line in lines if line.strip() and not line.startswith("#")]

    def ignores(self, path: Path) -> bool:
        """Return whether Docker ignores the path.  The last pattern that matches it or one of its parents decides."""
        if path == self.context or not path.is_relative_to(self.context):
            return False
        relative_path = PurePosixPath(path.relative_to(self.context))
        for pattern in reversed(self._patterns):
            if matches_in_docker(relative_path, pattern.removeprefix("!").strip()):
                return not pattern.startswith("!")
        return False

    def ignores_all_below(self, directory: Path) -> bool:
        """Return whether the directory is ignored, and no `!` pattern could include a file below it again."""
        if not self.ignores(directory):
            return False
        relative_path = PurePosixPath(directory.relative_to(self.context))
        exceptions = (pattern[1:].strip() for pattern in self._patterns if pattern.startswith("!"))
        return not any(may_match_below(relative_path, exception) for exception in exceptions)


def matches_in_docker(path: PurePosixPath, pattern: str) -> bool:
    """Return whether a pattern of .dockerignore or of COPY matches this path, or one of its parents."""
    from docker.utils.fnmatch import fnmatchcase

    pattern = _normalize(pattern).replace("[^", "[!")
    return any(fnmatchcase(str(candidate), pattern) for candidate in (path, *path.parents[:-1]))


def may_match_below(directory: PurePosixPath, pattern: str) -> bool:
    """Return whether a Docker pattern could match a path below `directory`, as `src/*.py` could below `src`."""
    leading_parts = _normalize(pattern).split("/")[: len(directory.parts)]
    return any("**" in part for part in leading_parts) or matches_in_docker(directory, "/".join(leading_parts))


def _normalize(pattern: str) -> str:
    """Remove `.`, `..` and outer slashes from a Docker pattern."""
    return posixpath.normpath(f"/{pattern}").lstrip("/")
