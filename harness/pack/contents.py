"""What a folder has and lacks, for its sender and for its reader."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from checkers.history import ProgramEntry
from harness.pack.last_search import Doubt
from harness.pack.privacy import Withheld
from harness.run.records.packed import Packed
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
    stand_ins: list[str]
    """The files that have placeholders in place of the sender's values."""
    masked: list[Path]
    """The sender's files of variables in which a value has a placeholder only because it may be private."""
    withheld: dict[Path, Withheld]
    """The ignored files and directories that the run may need.  Only the sender sees all their names."""
    doubts: tuple[Doubt, ...] = ()
    """What may be a secret, and is in the folder.  Only the sender sees this list."""

    def omissions(self) -> Iterator[str]:
        yield from (f"{file}: {reason}" for file, reason in self.left_out.items())
        yield from (f"{path}: it lies outside the project, and is needed at this path" for path in self.outside)
        yield from (f"the private values of {file}: it has placeholders" for file in self.stand_ins)
        for secret in self.secrets:
            yield f"the value of {secret.name}, from {secret.source}: {secret.placeholder} stands in its place"

    def warnings(self) -> Iterator[str]:
        yield from (f"since the run there is {line}" for line in self.rebuilt)
        for file in self.with_senders_paths:
            yield f"{file} has an absolute path of the sender; let it begin at the file's own directory"
        if self.problem:
            yield f"a replay of this folder has not shown the failure, so it has the stored run's files: {self.problem}"
