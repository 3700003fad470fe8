"""Removes the results of an earlier search that a CI job would publish if the new search cannot start.

A workflow restores the folder of nightly runs, and publishes `latest` whatever the exit code.  So this module must also
work if the command line or the project's settings are wrong.
"""

from __future__ import annotations

import argparse
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from harness.project import likely_store


def remove_old_results(arguments: Sequence[str]) -> None:
    command = next(iter(arguments), "")
    if command not in ("sweep", "nightly", "join"):
        return
    parser = argparse.ArgumentParser(add_help=False)
    parser.add_argument("-h", "--help", nargs="?", const=True)
    parser.add_argument("--junit", type=Path, nargs="?")
    parser.add_argument("--nights", type=Path, nargs="?")
    options, _ = parser.parse_known_args(arguments)
    if options.help:
        return
    if options.junit is not None and _is_junit(options.junit):
        with suppress(OSError):  # the search names the problem when it writes the file
            options.junit.unlink()
    if command == "nightly":
        from harness.nightly.latest import unlink_latest

        unlink_latest(options.nights or likely_store() / "nights")


def _is_junit(path: Path) -> bool:
    """A command that is mistyped must not remove another file."""
    with suppress(OSError):
        if path.is_file():
            with path.open("rb") as stream:
                return b"<testsuite" in stream.read(1000)
    return False
