"""The Python code that a subject's file names."""

from __future__ import annotations

import os
from pathlib import Path

from harness.subjects.compose.commands import NO_CLIENT
from harness.subjects.subject import Subject


def class_modules(subject: Subject) -> list[str]:
    """Return the module of the subject's class, if it has one.  It lies beside the subject's file."""
    return [subject.python.partition(":")[0]] if subject.python else []


def adapter_files(subject: Subject) -> list[Path]:
    """Return the user's adapter of each role."""
    names = [subject.adapter, *(table.adapter for table in subject.roles.values())]
    files = (Path(os.path.normpath(subject.directory / name)) for name in names if name not in ("", str(NO_CLIENT)))
    return list(dict.fromkeys(files))
