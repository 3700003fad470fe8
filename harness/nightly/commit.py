"""Asks git which commit a nightly run tests.  That is the commit of the user's project, and not that of the harness."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

import msgspec

from harness.project import Project
from harness.support.places import ROOT, in_checkout

GIT_S = 30.0
HANDED_OVER = "KNHK_RUNNER_COMMIT"
"""The runner container may have no git and no .git, so it gets the commit in this variable."""


class Commit(msgspec.Struct, frozen=True, omit_defaults=True):
    """`changed` says that the tree differed from the commit.  If `id` is empty, `problem` says why."""

    id: str = ""
    changed: bool = False
    problem: str = ""

    def __str__(self) -> str:
        if not self.id:
            return f"unknown, because {self.problem}"
        if self.changed:
            return f"{self.id[:12]}, with uncommitted changes"
        return self.id[:12]


def commit_under_test(project: Project, subject: Path | None, nights: Path) -> Commit:
    """`subject` is None for the reference mesh.  What the harness writes into its stores is no change."""
    if handed_over := os.environ.get(HANDED_OVER):
        return msgspec.json.decode(handed_over, type=Commit)
    directory = _directory_under_test(project, subject)
    if directory is None:
        return Commit(problem="the reference mesh is an installed package")
    try:
        return _ask_git(directory, stores=[project.store, nights])
    except FileNotFoundError:
        return Commit(problem="git is not installed")
    except subprocess.CalledProcessError as error:
        if not any((parent / ".git").exists() for parent in (directory, *directory.parents)):
            return Commit(problem="the project is not in a git checkout")
        first_line = os.fsdecode(error.stderr).partition("\n")[0]
        return Commit(problem=f"git says: {first_line.encode(errors='replace').decode()}")
    except (OSError, subprocess.TimeoutExpired):
        return Commit(problem="git did not answer")


def _directory_under_test(project: Project, subject: Path | None) -> Path | None:
    root = project.root.resolve() if project.root is not None else None
    if subject is None:
        return ROOT if in_checkout() else root
    if root is not None and subject.resolve().is_relative_to(root):
        return root
    return subject.resolve().parent


def _ask_git(directory: Path, *, stores: list[Path]) -> Commit:
    top = Path(_git(directory, "rev-parse", "--show-toplevel"))
    # A project may lie in the checkout of something else, such as a home directory.
    if not _git(directory, "ls-files") or not _git(directory, "rev-list", "--max-count=1", "--ignore-missing", "HEAD"):
        return Commit(problem="no file of the project is committed")
    left_out = [":(exclude,glob)**/__pycache__/**"]
    for store in map(Path.resolve, stores):
        if top in store.parents and not directory.is_relative_to(store):
            left_out.append(f":(exclude,literal){store.relative_to(top)}")
    changes = _git(top, "status", "--porcelain", "--untracked-files=all", "--", ".", *left_out)
    return Commit(_git(directory, "rev-parse", "HEAD"), changed=bool(changes))


def _git(directory: Path, *arguments: str) -> str:
    command = ["git", "--no-optional-locks", "-C", str(directory), *arguments]
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, timeout=GIT_S, check=True)
    return os.fsdecode(done.stdout).removesuffix("\n")
