"""What a folder has and lacks, for its sender and for its reader."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from checkers.history import ProgramEntry
from harness.run.packed import Packed
from harness.subjects.subject import Subject
from harness.support.secret_values import Secret


class Contents(NamedTuple):
    name: str
    packed: Packed
    anomalies: list[str]
    subject: Subject
    files: list[str]
    """Those of the subject, as they are named in the folder."""
    left_out: dict[str, str]
    """The reason for each file."""
    secrets: list[Secret]
    variables: dict[str, str | None]
    """Those that the reader must set.  A value has placeholders; it is None if it stood in a file that is left out."""
    packages: list[ProgramEntry]
    """The Python packages that the packed code imports."""
    outside: list[str]
    """The paths outside the project that the run uses."""
    with_senders_paths: list[str]
    """The files whose code names the sender's project or home by an absolute path."""
    rebuilt: list[str]
    """A line for each program that has changed since the run."""
    problem: str
    """Why a replay of the folder has not shown the failure."""

    def omissions(self) -> Iterator[str]:
        yield from (f"{file}: {reason}" for file, reason in self.left_out.items())
        yield from (f"{path}: it lies outside the project, and is needed at this path" for path in self.outside)
        for secret in self.secrets:
            yield f"the value of {secret.name}, from {secret.source}: {secret.placeholder} stands in its place"

    def warnings(self) -> Iterator[str]:
        yield from (f"since the run there is {line}" for line in self.rebuilt)
        for file in self.with_senders_paths:
            yield f"{file} has an absolute path of the sender; let it begin at the file's own directory"
        if self.problem:
            yield f"a replay of this folder has not shown the failure, so it has the stored run's files: {self.problem}"
