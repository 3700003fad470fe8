"""Finds the usual mistakes in an adapter's `command`, to explain why a node has not started.

Only a failed run gets this advice, because a program may well expect a word such as ">" or a relative path.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import pairwise
from pathlib import Path

from harness.run.programs.commands import start_commands
from harness.subjects.adapter.adapter import WrongAdapter
from harness.subjects.subject import Subject
from harness.support.errors import HostError

_OPERATOR = re.compile(r"&&?|\|\|?|;|<|[12&]?>>?(&[12]|/\S+)?|\$\w+|\$\{\w+\}")
_ASSIGNMENT = re.compile(r"[A-Za-z_]\w*=.*")
BUILTINS = ("cd", "export", "exec", "source", ".", "ulimit")


def command_advice(subject: Subject, nodes: int, error: HostError) -> list[str]:
    """Return a line for each mistake that may have caused `error`."""
    if not subject.kind.has_adapter or isinstance(error, WrongAdapter):
        return []
    failure = "\n".join([str(error), *getattr(error, "__notes__", ())])  # the notes have the end of the node's log
    lines: list[str] = []
    for start in start_commands(subject, nodes):
        lines += _about_shell(start.words)
        if not subject.image:  # a container does not see the project's files
            lines += _about_paths(start.words, subject.directory, failure)
    return list(dict.fromkeys(lines))


def _about_shell(words: Sequence[str]) -> Iterator[str]:
    operators = [word for word in words if _OPERATOR.fullmatch(word)]
    if _ASSIGNMENT.fullmatch(words[0]):
        yield f"no shell runs the command, so {words[0].partition('=')[0]} must come from a function environment(node)"
    elif words[0] in BUILTINS or operators:
        word = words[0] if words[0] in BUILTINS else operators[0]
        yield f'no shell runs the command, so {word!r} is a plain word; for a shell, return ["sh", "-c", "..."]'


def _about_paths(words: Sequence[str], directory: Path, failure: str) -> Iterator[str]:
    """Look for a file of the project that the command names by a relative path, and that the failure mentions."""
    for before, word in pairwise(words):
        if before == "-m":
            module = word.partition(".")[0]
            is_own = _has_file(directory, f"{module}/__init__.py", f"{module}/__main__.py", f"{module}.py")
            if is_own and re.search(rf"No module named '?{re.escape(module)}\b", failure):
                yield f"the command starts in node.data, so let environment(node) set PYTHONPATH to {directory}"
            continue
        path = Path(word.rpartition("=")[2])
        if not path.is_absolute() and path.name in failure and _has_file(directory, str(path)):
            whole = f'Path(__file__).parent / "{path}"'
            yield f"the command starts in node.data, so it needs the whole path of {path}, such as {whole}"


def _has_file(directory: Path, *names: str) -> bool:
    with suppress(OSError):  # a word may be too long for a name
        return any((directory / name).is_file() for name in names)
    return False
