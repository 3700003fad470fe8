"""Explains why a node has not started, by looking for common mistakes in the command that starts it.

The subject's adapter returns that command from its function `command`.  The harness runs it without a shell, in the
node's data directory.  So shell syntax does not work in it, and nor do paths that are relative to the project.

`harness.run.execution` asks for this advice only after a start has failed, because a program may well expect an
argument such as ">" or a relative path.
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

_SHELL_SYNTAX = re.compile(r"&&?|\|\|?|;|<|[12&]?>>?(&[12]|/\S+)?|\$\w+|\$\{\w+\}")
"""An operator, a redirection or a variable."""
_ASSIGNMENT = re.compile(r"[A-Za-z_]\w*=.*")
SHELL_BUILTINS = ("cd", "export", "exec", "source", ".", "ulimit")


def command_advice(subject: Subject, nodes: int, error: HostError) -> list[str]:
    """Return a line for each mistake that may have caused `error`.  `nodes` is the size of the cluster."""
    if not subject.kind.has_adapter or isinstance(error, WrongAdapter):
        return []
    failure = "\n".join([str(error), *getattr(error, "__notes__", ())])  # the notes have the end of the node's log
    lines: list[str] = []
    for command in start_commands(subject, nodes):
        lines += _shell_advice(command.words)
        if not subject.image:  # a container does not see the project's files
            lines += _path_advice(command.words, subject.directory, failure)
    return list(dict.fromkeys(lines))


def _shell_advice(words: Sequence[str]) -> Iterator[str]:
    """Yield a line if the command needs a shell."""
    shell_words = [word for word in words if _SHELL_SYNTAX.fullmatch(word)]
    if _ASSIGNMENT.fullmatch(words[0]):
        yield f"no shell runs the command, so {words[0].partition('=')[0]} must come from a function environment(node)"
    elif words[0] in SHELL_BUILTINS or shell_words:
        word = words[0] if words[0] in SHELL_BUILTINS else shell_words[0]
        yield f'no shell runs the command, so {word!r} is a plain word; for a shell, return ["sh", "-c", "..."]'


def _path_advice(words: Sequence[str], directory: Path, failure: str) -> Iterator[str]:
    """Yield a line for each file or module in `directory` that the command names relatively and `failure` mentions."""
    for previous, word in pairwise(words):
        if previous == "-m":  # as in `python -m server`
            module = word.partition(".")[0]
            is_in_project = _has_any_file(directory, f"{module}/__init__.py", f"{module}/__main__.py", f"{module}.py")
            if is_in_project and re.search(rf"No module named '?{re.escape(module)}\b", failure):
                yield f"the command starts in node.data, so let environment(node) set PYTHONPATH to {directory}"
            continue
        path = Path(word.rpartition("=")[2])  # also the path in `--config=server.conf`
        if not path.is_absolute() and path.name in failure and _has_any_file(directory, str(path)):
            example = f'Path(__file__).parent / "{path}"'
            yield f"the command starts in node.data, so it needs the whole path of {path}, such as {example}"


def _has_any_file(directory: Path, *names: str) -> bool:
    with suppress(OSError):  # an argument may be too long for a file name
        return any((directory / name).is_file() for name in names)
    return False
