"""Writes the files of `init`, and prints what was done.  An existing file is at most extended."""

from __future__ import annotations

import os
from collections.abc import Sequence
from pathlib import Path

from harness.plan.reading import read_bytes
from harness.support.errors import BadInput
from harness.support.output import say


def create(directory: Path, name: Path, content: bytes) -> bool:
    """Write a file below `directory` if it is missing.  Return whether it was written."""
    path = directory / name
    if os.path.lexists(path):
        say(f"left  {path}: it exists")
        return False
    if not _stays_inside(path, directory):
        return False
    write(path, content, append=False)
    say(f"wrote {path}")
    return True


def ignore(directory: Path, name: Path, patterns: Sequence[str]) -> None:
    """Add folders to a .gitignore or .dockerignore below `directory`, unless a line of that file names them."""
    path = directory / name
    if not os.path.lexists(path):
        create(directory, name, _lines(patterns))
        return
    if not _stays_inside(path, directory):
        return
    try:
        before = read_bytes(path)
    except BadInput as error:
        say(f"left  {path}: {error.problem}, and add {', '.join(patterns)}")
        return
    named = {line.strip().strip(b"/") for line in before.splitlines()}
    if missing := [pattern for pattern in patterns if os.fsencode(pattern.strip("/")) not in named]:
        write(path, as_new_lines(before, _lines(missing)), append=True)
        say(f"added {', '.join(missing)} to {path}")


def _lines(patterns: Sequence[str]) -> bytes:
    return os.fsencode("".join(f"{pattern}\n" for pattern in patterns))


def as_new_lines(before: bytes, lines: bytes) -> bytes:
    """Return what to append to a file with the content `before`, so that it ends with these lines, in its style."""
    if before and not before.endswith(b"\n"):
        lines = b"\n" + lines
    return lines.replace(b"\n", b"\r\n") if b"\r\n" in before else lines


def replace(directory: Path, name: Path, content: bytes) -> bool:
    """Give a file below `directory` a new content, in one step.  Return whether that was done."""
    path = directory / name
    if not _stays_inside(path, directory):
        return False
    target = path.resolve()
    new = target.with_name(f".{target.name}.{os.getpid()}")
    write(new, content, append=False)
    new.replace(target)
    return True


def _stays_inside(path: Path, directory: Path) -> bool:
    if Path(os.path.realpath(path)).is_relative_to(directory.resolve()):
        return True
    say(f"left  {path}: it would be outside the project")
    return False


def write(path: Path, content: bytes, *, append: bool) -> None:
    """Write all of `content` or nothing, because a second `init` would not repair half a file."""
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        with path.open("ab" if append else "xb", buffering=0) as file:
            size = file.tell()
            try:
                while content:
                    content = content[file.write(content) :]
            except BaseException:
                if append:
                    file.truncate(size)
                else:
                    path.unlink()
                raise
    except OSError as error:
        raise BadInput(str(error.filename or path), "", f"cannot be written: {error.strerror}") from None
