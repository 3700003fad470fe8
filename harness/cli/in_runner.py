"""The one place that decides whether a command runs in the runner container, and what it may write there."""

from __future__ import annotations

import argparse
import os
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from harness.support.errors import BadInput, HostError
from harness.support.places import HARNESS
from harness.support.runner_directories import abandoned_directories

if TYPE_CHECKING:
    from harness.fit.fit import RunTarget

OF_A_SUBJECT = ("run", "sweep", "list", "check-subject", "campaigns", "nightly")
OF_A_STORED_RUN = ("replay", "shrink", "keep")


def run_if_needed(options: argparse.Namespace, arguments: Sequence[str]) -> int | None:
    """Run the command in the runner, and return its exit code.  Return None if this process must run it."""
    if options.command != "clean" and abandoned_directories():  # `clean` does this itself, and says so
        from harness.backends.containers.runner.leftovers import remove_dead_runners

        remove_dead_runners()
    if os.geteuid() == 0 or options.command not in (*OF_A_SUBJECT, *OF_A_STORED_RUN):
        return None
    if getattr(options, "dask", None):  # its workers make the containers, and the runner could not reach them
        return None
    from harness.backends.containers.runner.need import needs_runner

    try:
        where = entry_target(options)
    except BadInput:  # the command says it, in its own order
        return None
    return _run_inside(options, arguments, where) if needs_runner(where.backend, where.subject) else None


def _run_inside(options: argparse.Namespace, arguments: Sequence[str], where: RunTarget) -> int:
    from harness.backends.containers.compose.program import build_for
    from harness.backends.containers.runner.files import files_of
    from harness.backends.containers.runner.launch import run_in_runner

    build_for(where.subject)  # the runner has neither a network nor the passwords of registries
    command = [sys.executable, "-P", str(HARNESS.resolve() / "__main__.py"), *arguments]
    readable = [*files_of(where.subject), *_named_paths(options)]
    environment = _commit_for_runner(options) if options.command == "nightly" else None
    try:
        return run_in_runner(command, readable=readable, writable=written_by(options), environment=environment).code
    except HostError as error:
        raise BadInput("", "", str(error)) from None


def _commit_for_runner(options: argparse.Namespace) -> dict[str, str]:
    import msgspec

    from harness.nightly.commit import HANDED_OVER, commit_under_test

    commit = commit_under_test(options.project, options.subject or options.project.subject, options.nights)
    return {HANDED_OVER: msgspec.json.encode(commit).decode()}


def entry_target(options: argparse.Namespace) -> RunTarget:
    """Return the subject of a command, and its backend.  Of several backends, return the one with containers."""
    from harness.report.stored import run_to_keep
    from harness.run.target import read_replay, where_to
    from harness.search.known_bugs import corpus

    if options.command == "replay" and corpus.is_entry_file(options.plan):
        return corpus.entry_target(corpus.read_entry(options.plan), options.plan, options.project)
    if options.command == "replay":
        return read_replay(options.plan, backend=options.backend, subject=options.subject).where
    if options.command in OF_A_STORED_RUN:
        run = run_to_keep(options.run) if options.command == "keep" else options.run
        return read_replay(run, backend=None, subject=None).where
    subject = options.subject or options.project.subject
    if options.command == "campaigns":
        backend = options.project.backend(options.subject)
    elif options.command == "nightly":
        backend = options.backend or "docker"
    elif options.command == "check-subject":
        backend = options.backend or options.project.backend(options.subject)
    else:
        backend = options.backend if "backend_given" in options else options.project.backend(options.subject)
    return where_to(backend, subject)


def written_by(options: argparse.Namespace) -> list[Path]:
    """Return the directories in which a command writes."""
    if options.command == "list":
        return []
    for_junit = [options.junit.parent] if getattr(options, "junit", None) else []
    if options.command == "nightly":
        return [options.nights, *for_junit]
    if options.command not in ("shrink", "keep"):
        return [getattr(options, "store", None) or options.project.store, *for_junit]
    run = options.run if options.run.is_dir() else options.run.parent  # the smallest schedule is stored beside its run
    return [run, options.project.corpus] if options.command == "keep" else [run]


def _named_paths(options: argparse.Namespace) -> list[Path]:
    """Return the project and the paths on the command line.  What a file refers to lies in its directory."""
    project = options.project
    values = [part for value in vars(options).values() for part in (value if isinstance(value, list) else [value])]
    values += [project.root, project.corpus, *project.folders]
    paths = [value for value in values if isinstance(value, Path)]
    return [path if path.is_dir() and not path.is_symlink() else path.parent for path in paths if path.exists()]
