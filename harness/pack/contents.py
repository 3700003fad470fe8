"""The summary of a packed folder: what it contains, what was left out, and what may be wrong with it.

With `knhk pack`, one user (the *sender*) writes a folder from which another (the *recipient*) can replay a failed run.
`folder.write_folder` returns a `Contents`.  The command prints it for the sender, and `readme` turns it into the bug
report for the recipient.
"""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from checkers.history import ProgramEntry
from harness.pack.placeholders import Secret
from harness.pack.privacy import Withheld
from harness.run.records.packed import Packed
from harness.subjects.subject import Subject


class Contents(NamedTuple):
    name: str
    """The name of the folder."""
    packed: Packed
    """The content of pack.json."""
    anomalies: list[str]
    """The anomalies that make up the failure, each as "checker/anomaly"."""
    subject: Subject
    files: list[str]
    """The packed files of the subject, by their paths in the folder."""
    left_out: dict[str, str]
    """The files that were left out, each with the reason."""
    secrets: list[Secret]
    """The secrets that were redacted."""
    variables: dict[str, str | None]
    """The environment variables to set for a replay, redacted.  None if the value is private."""
    packages: list[ProgramEntry]
    """The Python packages that the packed code imports."""
    outside: list[str]
    """The paths outside the project that the run uses."""
    with_absolute_paths: list[str]
    """The packed files that refer to the sender's project or home directory by an absolute path."""
    rebuilt: list[str]
    """A message for each program that has changed since the run."""
    problem: str
    """Why the trial replay of the folder did not reproduce the failure.  Empty if it did, or if there was none."""
    stand_ins: list[str]
    """The env files and compose secrets that were rewritten with placeholders."""
    masked: list[Path]
    """The sender's env files in which a value was redacted only as a precaution."""
    withheld: dict[Path, Withheld]
    """The ignored files and directories that the run may need.  Only the sender sees all their names."""

    def omissions(self) -> Iterator[str]:
        """Yield a line for each file or value that the recipient does not get."""
        yield from (f"{file}: {reason}" for file, reason in self.left_out.items())
        yield from (f"{path}: it is outside the project, and a replay needs it at this path" for path in self.outside)
        yield from (f"the private values of {file}: replaced with placeholders" for file in self.stand_ins)
        for secret in self.secrets:
            yield f"the value of {secret.name}, from {secret.source}: redacted as {secret.placeholder}"

    def warnings(self) -> Iterator[str]:
        """Yield a line for each reason why the recipient may be unable to reproduce the failure."""
        yield from (f"since the run there is {line}" for line in self.rebuilt)
        for file in self.with_absolute_paths:
            yield f"{file} has an absolute path of the sender's machine; make it relative to the file's directory"
        if self.problem:
            yield f"a replay of this folder did not reproduce the failure, so it has the original run: {self.problem}"
