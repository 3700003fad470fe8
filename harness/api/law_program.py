"""The command of a program that `laws` tests, for a type in any language (docs/reference/crdt-laws.md)."""

from __future__ import annotations

import atexit
import os
import re
import shlex
import sys
from collections.abc import Sequence
from math import inf
from pathlib import Path

from checkers.laws.errors import LawBroken, Untested
from checkers.laws.judge import Meaning, as_meaning
from checkers.laws.replica import Replica
from checkers.types.update import MeaningOf
from harness.api.law_calls import Connection, ProgramStopped
from harness.api.law_process import LineProcess, NoLine
from harness.api.law_replicas import Replicas
from harness.support.errors import BadInput, require

__tracebackhide__ = True
Command = str | os.PathLike[str] | Sequence[str | os.PathLike[str]]
TIMEOUT_S = 10.0
SHELL_WORDS = frozenset({"&&", "||", "|", ";", "<", ">", "2>", "2>&1"})


class Program:
    """A command whose process speaks JSON lines, with the methods of `Replica`.  Nothing is started yet.

    The command runs in `cwd`, which is relative to the folder of the calling file.  An answer may take `timeout_s`.
    """

    def __init__(self, command: Command, *, cwd: str | os.PathLike[str] = ".", timeout_s: float = TIMEOUT_S) -> None:
        self.words = _words_of(command)
        self.command = shlex.join(self.words)
        self.cwd = (folder_of_caller() / cwd).resolve()
        is_time = isinstance(timeout_s, int | float) and 0 < timeout_s < inf
        require(is_time, f"`{self.command}`", "timeout_s", f"{timeout_s!r} is not a number of seconds above 0")
        self.timeout_s = timeout_s

    def __repr__(self) -> str:
        return self.as_code(None)

    def as_code(self, folder: Path | None) -> str:
        """Return the Python that makes this program.  For a file in `folder`, it also holds in another checkout."""
        cwd = str(self.cwd)
        if folder is not None and self.cwd.parts[:2] == folder.parts[:2]:  # else they share only the root
            cwd = os.path.relpath(self.cwd, folder)
        arguments = [repr(self.command)]
        if cwd != ".":
            arguments.append(f"cwd={cwd!r}")
        if self.timeout_s != TIMEOUT_S:
            arguments.append(f"timeout_s={self.timeout_s!r}")
        return f"Program({', '.join(arguments)})"

    def start(self) -> type[Replica]:
        """Start the program for a script, and return the class of its replicas.  The program ends when Python ends."""
        running = Running(self)
        kind = running.__enter__()
        atexit.register(running.close)
        return kind


class Running:
    """Starts the program for a `with` block, and gives the class of its replicas.

    A failure that leaves the block gets a script that starts the program, and names `meaning`.  The script is for a
    file in `folder`, by default that of the caller.  This is no generator, because pytest would print the code of
    `contextlib` above our one line.
    """

    def __init__(
        self, program: Program, meaning: Meaning | MeaningOf | None = None, folder: Path | None = None
    ) -> None:
        self._program = program
        self._folder = (folder or folder_of_caller()).resolve()
        self._meaning_name = None if meaning is None else as_meaning(meaning).name

    def __enter__(self) -> type[Replica]:
        self._replicas = Replicas(self._connect)
        try:
            return self._replicas.make_class(_class_name(self._program.words))
        except BaseException:
            self.close()
            raise

    def __exit__(self, error_type: object, error: BaseException | None, traceback: object) -> None:
        self.close()
        if isinstance(error, LawBroken):
            self._rewrite(error)

    def close(self) -> None:
        self._replicas.close()

    def _connect(self) -> Connection:
        program = self._program
        try:
            return Connection(LineProcess(program.words, program.cwd, program.timeout_s), program.command)
        except NoLine as problem:
            raise Untested(f"`{program.command}`: the program {problem}") from None

    def _rewrite(self, broken: LawBroken) -> None:
        if isinstance(broken.__cause__, ProgramStopped):
            what = str(broken.__cause__)
        else:
            what = str(broken).partition("\n")[0]
        imports, *steps = broken.script.lines("Remote", self._meaning_name)
        lines = [what, f"{imports}, Program", f"Remote = {self._program.as_code(self._folder)}.start()", *steps]
        broken.args = ("\n    ".join(lines),)
        broken.__cause__ = None  # its traceback has only our code


def _class_name(words: list[str]) -> str:
    """The command as an identifier, such as node_yjs_mjs_text.  Hypothesis keeps examples under this name."""
    command = " ".join([Path(words[0]).name, *words[1:]])
    name = "_".join(re.findall("[A-Za-z0-9]+", command))
    return name if name.isidentifier() else f"program_{name}"


def _words_of(command: Command) -> list[str]:
    source = f"the command {command!r}"
    if isinstance(command, str):
        words = _split(command, source)
    elif isinstance(command, os.PathLike):
        words = [str(Path(command)) if Path(command).is_absolute() else f"./{command}"]
    else:
        are_words = isinstance(command, Sequence) and all(isinstance(word, str | os.PathLike) for word in command)
        require(are_words, source, "", 'it must be a string or a list of strings, such as ["node", "text.mjs"]')
        words = [os.fspath(word) for word in command]
    require(bool(words and words[0]), source, "", "it names no program")
    return words


def _split(command: str, source: str) -> list[str]:
    try:
        words = shlex.split(command)
    except ValueError as error:
        raise BadInput(source, "", str(error).lower()) from None
    needs_shell = any(word in SHELL_WORDS and f"'{word}'" not in command for word in words)
    require(not needs_shell, source, "", f"no shell reads it; write {['sh', '-c', command]!r}")
    return words


def folder_of_caller() -> Path:
    """Return the folder of the user's file that has called us.  Without such a file, it is the current folder."""
    frame = sys._getframe()
    while frame.f_back and frame.f_globals.get("__name__", "").startswith("harness.api.law"):
        frame = frame.f_back
    file = frame.f_globals.get("__file__")
    return Path(file).parent if file else Path.cwd()
