"""The commands that set up and examine a project, a subject or this machine.  Each function returns the exit code."""

from __future__ import annotations

import os
import sys
from argparse import ArgumentParser
from collections.abc import Sequence
from pathlib import Path

from harness.backends.registry import BACKENDS
from harness.plan.campaign import Transport
from harness.project import Project
from harness.support.errors import EXIT_INVALID, EXIT_UNKNOWN, EXIT_VALID, HostError
from harness.support.output import say
from harness.support.runner_directories import RUNNER_VARIABLE


def init(
    directory: Path, *, template: str | None = None, compose: Sequence[Path] = (), maelstrom: str | None = None
) -> int:
    """Write the files that a project needs to begin."""
    from harness.cli.init import init, init_compose, init_maelstrom

    if maelstrom is not None:
        return init_maelstrom(directory, maelstrom)
    if compose:
        return init_compose(directory, compose)
    return init(directory, template=template)


def say_what_ci_lacks(project: Project) -> None:
    """Print a note if the project's CI jobs are older than its needs.  The runner container leaves that to its host."""
    from harness.cli.ci.jobs import outdated_lines

    if RUNNER_VARIABLE not in os.environ:
        for line in outdated_lines(project):
            say(line, file=sys.stderr)


def clean(*, everything: bool = False) -> int:
    """Remove what killed harnesses left on this machine and in its Docker engine, and empty the user's cache.

    With `everything`, also remove what harnesses in other PID namespaces, on other machines or before the last boot
    have made.  Such a harness may still run.  Return 1 if a leftover could not be removed, and 2 if an expected Docker
    engine did not answer.
    """
    parts = [kind.clean(everything) for kind in BACKENDS.values()]
    removed = [line for part in parts for line in part.removed]
    stays = [line for part in parts for line in part.stays]
    elsewhere = [line for part in parts for line in part.elsewhere]
    missed = any(part.unseen and part.expected for part in parts)
    for line in removed:
        say(f"removed {line}")
    for line in stays:
        say(f"STAYS: {line}")
    for line in elsewhere:
        say(f"not removed, because its harness may still run elsewhere (clean --all removes it): {line}")
    for part in parts:
        for line in part.unseen:
            say(f"could not look for {line}", file=sys.stderr)
    if not (removed or stays or elsewhere or missed):
        say("nothing was left behind")
    cache_has_failed = not _clean_cache()
    if stays or cache_has_failed:
        return EXIT_INVALID
    return EXIT_UNKNOWN if missed else EXIT_VALID


def _clean_cache() -> bool:
    """Return False if something could not be removed.  A cache that is in use stays, and that is no failure."""
    from harness.subjects.images.directory import Emptying, cache_path, empty_cache

    try:
        emptying = empty_cache()
    except HostError:  # a user without a home has no cache
        return True
    except OSError as error:
        say(f"STAYS: {error.filename or cache_path()}, in the cache: {error.strerror}")
        return False
    if emptying is Emptying.DONE:
        say(f"emptied the cache of images and starts, {cache_path()}")
    elif emptying is Emptying.IN_USE:
        say(f"not emptied, because a running harness uses it: the cache {cache_path()}")
    return True


def doctor() -> int:
    """Print what this machine can run.

    Return 2 if the simulator cannot run, or if DOCKER_HOST names an engine that cannot be used.
    """
    from harness.diagnose.doctor import examine, lines, ready_lines

    findings = []
    for finding in examine():
        findings.append(finding)
        say(*lines(finding))
    say(*ready_lines(findings))
    return EXIT_VALID if all(finding.ok for finding in findings if finding.needed) else EXIT_UNKNOWN


def completion(parser: ArgumentParser, shell: str) -> int:
    """Print the completion script for `shell`."""
    from harness.cli.completion import script

    say(*script(parser, shell).splitlines())
    return EXIT_VALID


def check_subject(
    path: Path | None, *, transport: Transport | None, backend: str | None = None, nodes: int | None = None
) -> int:
    """Check that a mesh fulfils the node contract.  Return 1 if it does not, and 2 if this machine cannot check it."""
    from harness.diagnose.check_subject.check import check_subject as check

    return check(path, transport=transport, backend=backend, nodes=nodes)
