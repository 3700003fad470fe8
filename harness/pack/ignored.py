"""Decides which files Git and Docker ignore.

Ignored files are often private, so `privacy` keeps them out of a packed folder unless the user names them.  `knhk init`
also uses the rules of Docker, when it writes a CI job.

Git answers for its own files.  For Docker, each pattern is relative to the build context, and `!` can include any file
again.  The Docker SDK matches these patterns.

Unlike Git, this module also obeys a .gitignore in a project without a repository, and for a file that was added with
`git add --force`.
"""

from __future__ import annotations

import os
import posixpath
import subprocess
from pathlib import Path, PurePosixPath
from tempfile import TemporaryDirectory

from harness.plan.reading import read_text
from harness.support.errors import BadInput

GIT_TIMEOUT_S = 30


class GitIgnores:
    """Tells which paths Git ignores.  It asks once for all entries of a directory.

    `root` is the root of the project.  The ignore files above it apply only if they are in the same repository.
    """

    def __init__(self, root: Path) -> None:
        self._root = root
        self._answers: dict[tuple[Path, Path], dict[str, Path]] = {}

    def ignored_by(self, path: Path) -> Path | None:
        """Return the file with the rule that ignores this file or directory, or None.  Raises OSError and BadInput."""
        start = self._root if path.is_relative_to(self._root) else path.parent
        top = next(filter(_is_repository, (start, *start.parents)), start)
        trees = [top]  # a submodule has its own rules, and those of the outer repository count, too
        directory = top
        for name in path.relative_to(top).parts:
            if directory != top and directory.is_symlink():  # Git looks behind no link; the caller asks for its target
                break
            if directory != top and _is_repository(directory):
                trees.append(directory)
            for tree in trees:
                if (tree, directory) not in self._answers:
                    self._answers[tree, directory] = _ignored_entries(tree, directory)
                if name in self._answers[tree, directory]:
                    return self._answers[tree, directory][name]
            directory /= name
        return None


def _is_repository(directory: Path) -> bool:
    return (directory / ".git").exists()


def _ignored_entries(tree: Path, directory: Path) -> dict[str, Path]:
    """Return the ignore file for each ignored name in a directory of the work tree `tree`."""
    levels = [level for level in (directory, *directory.parents) if level.is_relative_to(tree)]
    # Git takes no notice of a file in UTF-16, although its author means to ignore something.  `read_text` refuses it.
    rules = [read_text(level / ".gitignore") for level in levels if (level / ".gitignore").is_file()]
    if not directory.is_dir() or not (rules or _is_repository(tree)):
        return {}
    paths = b"".join(b"./%b\0" % os.fsencode(entry.relative_to(tree)) for entry in directory.iterdir())
    with TemporaryDirectory() as empty:
        repository = tree / ".git" if _is_repository(tree) else Path(empty)
        if not _is_repository(tree):
            _git(tree, "init", "--quiet", "--bare", empty)
        options = (f"--git-dir={repository}", f"--work-tree={tree}")
        fields = _git(tree, *options, "check-ignore", "--no-index", "--verbose", "--stdin", "-z", input=paths).split(
            "\0"
        )
    matches = zip(fields[0::4], fields[2::4], fields[3::4], strict=False)
    return {Path(path).name: tree / file for file, pattern, path in matches if not pattern.startswith("!")}


def _git(tree: Path, *arguments: str, input: bytes = b"") -> str:
    """Return the output of Git.  Raises BadInput."""
    problem = "only Git can tell which files it ignores here"
    try:
        done = subprocess.run(["git", *arguments], cwd=tree, input=input, capture_output=True, timeout=GIT_TIMEOUT_S)
    except FileNotFoundError:
        raise BadInput(str(tree), "", f"{problem}; install git") from None
    except subprocess.TimeoutExpired:
        raise BadInput(str(tree), "", f"{problem}, and it did not answer in {GIT_TIMEOUT_S} s") from None
    if done.returncode not in (0, 1):  # 1 means that nothing is ignored
        raise BadInput(str(tree), "", f"{problem}, and it says: {' '.join(os.fsdecode(done.stderr).split())}")
    return os.fsdecode(done.stdout)


class DockerIgnores:
    """The .dockerignore rules of one image build.  `file` is None if there are none.  Raises BadInput."""

    def __init__(self, context: Path, dockerfile: Path) -> None:
        self.context = context
        candidates = (dockerfile.with_name(f"{dockerfile.name}.dockerignore"), context / ".dockerignore")
        self.file = next(filter(Path.is_file, candidates), None)
        lines = read_text(self.file).splitlines() if self.file else []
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
