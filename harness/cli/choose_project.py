"""Chooses the project of a command, if that is not simply the one of the current directory.

1. A campaign or a known bug that the command names belongs to the project in which it lies.
2. Outside any project, a stored run belongs to the project in which it lies.
3. Outside any project, a command that names no file is about the project below the current directory.

`--subject` says what is tested, so it turns these rules off.  The command then runs in the project's root, exactly as
if the user had gone there.
"""

from __future__ import annotations

import argparse
import os
import sys
from collections.abc import Iterator
from contextlib import chdir, contextmanager
from pathlib import Path

from harness.project import SUBJECT_FILE, Project, find_project, project_below, project_of_file, subjects_in_sight
from harness.support.errors import require
from harness.support.output import say

TESTING = ("run", "sweep", "campaigns", "nightly", "list", "check-subject")
"""These commands test the reference mesh if they are given no subject."""
OF_A_STORED_RUN = ("replay", "shrink", "keep")
CAMPAIGN_OPTIONS = ("campaign", "campaigns")


def choose_project(options: argparse.Namespace) -> Project:
    """Return the project of the command.  Say so if it is not that of the current directory.  Raises BadInput."""
    here = find_project()
    if getattr(options, "subject", None) is not None:
        return here
    if files := _named_files(options, here):
        project = _project_of_files(files, here)
    elif here.root is None and (options.command in TESTING or _reads_missing_store(options, here)):
        project = project_below(Path()) or here
    else:
        project = here
    if project.root != here.root:
        say(f"note: this is the project in {os.path.relpath(project.root or '')}", file=sys.stderr)
    elif project.subject is None and options.command in TESTING and (subjects := subjects_in_sight(Path())):
        which = "the file here" if subjects[0] == Path(SUBJECT_FILE) else "your own subject"
        say(f"note: this is the reference mesh; for {which}, add --subject {subjects[0]}", file=sys.stderr)
    return project


def _named_files(options: argparse.Namespace, here: Project) -> list[Path]:
    if options.command in TESTING:
        return [path for path in _campaigns(options) if path.is_file()]
    if options.command not in OF_A_STORED_RUN:
        return []
    path: Path = options.plan if options.command == "replay" else options.run
    is_known_bug = path.is_file() and find_project(path.parent).lists(path)
    return [path] if is_known_bug or (here.root is None and path.exists()) else []


def _campaigns(options: argparse.Namespace) -> list[Path]:
    return [*getattr(options, "campaigns", ()), *filter(None, [getattr(options, "campaign", None)])]


def _project_of_files(files: list[Path], here: Project) -> Project:
    projects = {project.root: project for file in files if (project := project_of_file(file, here)) is not None}
    folders = " and ".join(os.path.relpath(root) for root in projects if root is not None)
    require(len(projects) <= 1, "", "", f"the campaigns belong to the projects in {folders}; run the command for each")
    return next(iter(projects.values()), here)


def _reads_missing_store(options: argparse.Namespace, here: Project) -> bool:
    return not here.store.exists() and here.store in vars(options).values()


@contextmanager
def in_project(options: argparse.Namespace) -> Iterator[None]:
    """Run the block in the root of the command's project, unless the current directory belongs to it."""
    root = options.project.root
    if options.command not in (*TESTING, *OF_A_STORED_RUN) or root in (None, find_project().root):
        yield
        return
    for name, value in vars(options).items():
        may_be_name = name in CAMPAIGN_OPTIONS
        if isinstance(value, list):
            setattr(options, name, [_absolute(part, may_be_name=may_be_name) for part in value])
        else:
            setattr(options, name, _absolute(value, may_be_name=may_be_name))
    with chdir(root):
        yield


def _absolute(value: object, *, may_be_name: bool) -> object:
    if isinstance(value, Project):
        return value.absolute()
    if isinstance(value, Path) and (value.is_file() or not may_be_name):
        return value.absolute()
    return value
