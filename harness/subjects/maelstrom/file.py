"""Checks the keys of a subject's file that has `maelstrom`, and has the defaults for such a program."""

from __future__ import annotations

import os
import re
import shutil
from collections.abc import Callable, Collection, Sequence
from itertools import takewhile
from pathlib import Path

from harness.subjects.kinds import MAELSTROM
from harness.subjects.maelstrom.workloads import NAMES
from harness.support.errors import BadInput, require

KEY = "maelstrom"
KEYS = (
    "name", KEY, "types", "nodes", "tolerates", "consistency", "durable", "majority", "route", "round_s", "deadline_s",
    "timeout_s", "start_s", "deterministic", "offers", "latency", "unclaimed", "quorum", "ticks",
)  # fmt: skip
"""The keys that mean something for such a program."""
TIMEOUT_S, LIN_KV_TIMEOUT_S = 5.0, 1.0
"""Maelstrom's clients wait so long."""
DEADLINE_S = 20.0
"""Maelstrom rests for 10 s before its final reads.  Our faults also lose and delay messages until the heal."""
SCRIPT = re.compile(r"[\w./][\w./-]*\.(py|js|mjs|ts|rb|jar|dll|exs|clj|lua|php|pl|sh)")
"""An argument that must be a file.  Its interpreter would report that it is missing from the node's own directory."""
ENV = "env"
"""Gives the program variables, as in ["env", "BATCH=8", "./node"]."""
_SETTING = re.compile(r"\w+=.*", re.DOTALL)


def check_keys(written: Collection[str], *, tolerates: Sequence[str], offers: Sequence[str], source: str) -> None:
    """Raise BadInput for what such a program cannot have.  `written` has the keys in its file."""
    for key in written:
        require(key in KEYS, source, key, f"does not belong beside {KEY}, which takes {', '.join(KEYS[2:])}")
    for index, word in enumerate(tolerates):
        problem = f'"{word}" is no fault that a Maelstrom program can get; one of {", ".join(MAELSTROM.on_request)}'
        require(word in MAELSTROM.on_request, source, f"tolerates[{index}]", problem)
    for index, offer in enumerate(offers):
        problem = f'a Maelstrom program cannot offer "{offer}", but only {", ".join(MAELSTROM.offers)}'
        require(offer in MAELSTROM.offers, source, f"offers[{index}]", problem)


def timeout_s_of(workload: str) -> float:
    return LIN_KV_TIMEOUT_S if workload == "lin-kv" else TIMEOUT_S


def workload_in(types: tuple[str, ...], source: str) -> str:
    """Return Maelstrom's name of the one workload."""
    choices = ", ".join(NAMES)
    require(len(types) == 1, source, "types", f'must name one workload, such as ["broadcast"]; one of {choices}')
    require(types[0] in NAMES, source, "types[0]", f"{types[0]!r:.60} is no workload of Maelstrom; one of {choices}")
    return types[0]


def command_of(words: Sequence[str], directory: Path, source: str) -> tuple[str, ...]:
    """Return the words that start the program from any directory."""
    require(bool(words and words[0]), source, KEY, 'names no program; write "./node", or ["python3", "node.py"]')
    require(not any("\0" in word for word in words), source, KEY, "has a null character")
    settings = list(takewhile(_SETTING.fullmatch, words[1:-1])) if words[0] == ENV else []
    launcher = []
    if settings and not words[len(settings) + 1].startswith("-"):  # the program after them must exist, too
        launcher = [_program(ENV, directory, source), *settings]
    program, *arguments = map(os.path.expanduser, words[len(launcher) :])
    found = _program(program, directory, source)
    return *launcher, found, *(_argument(argument, directory, source) for argument in arguments)


def _program(word: str, directory: Path, source: str) -> str:
    """Return the path of the program.  A bare name is a file beside the subject's file, or else a program in PATH."""
    file = directory / word
    if _is(Path.is_file, file):
        remedy = f'run chmod +x on it, or put its interpreter first, as in ["python3", "{word}"]'
        require(os.access(file, os.X_OK), source, KEY, f"{file} is not executable; {remedy}")
        return str(file)
    if "/" not in word and (in_path := shutil.which(word)):
        return str(Path(in_path).absolute())
    if " " in word:
        problem = f'there is no program {word!r:.80}; give arguments as a list, as in ["python3", "node.py"]'
    elif _is(Path.is_dir, file):
        problem = f"{file} is a directory, and no program"
    elif "/" in word:
        problem = f"there is no program {file}; build it first"
    else:
        problem = f"there is no program {word!r:.80} in {directory} or in PATH"
    raise BadInput(source, KEY, problem)


def _argument(word: str, directory: Path, source: str) -> str:
    """A node runs in a directory of its own, so a file beside the subject's file needs its whole path.

    A directory counts only if it is written as a path.  A word such as "broadcast" may name one by chance.
    """
    path = directory / word
    is_written_as_path = "/" in word or word == "."
    if _is(Path.is_file, path) or (is_written_as_path and _is(Path.is_dir, path)):
        return str(path)
    require(not SCRIPT.fullmatch(word), source, KEY, f"there is no file {path}")
    return word


def _is(question: Callable[[Path], bool], path: Path) -> bool:
    try:
        return question(path)
    except OSError:  # for example, the word is a script that is too long for a file's name
        return False
