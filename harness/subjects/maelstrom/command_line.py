"""Reads a `maelstrom test` line, as it stands in a README, a script or a Makefile.

The line is only split into words, and never run.  An option that is missing gets Maelstrom's default.  Each word is
read, or is named: in a refusal if the test cannot do without it, and otherwise in `unread` or `notes`.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator
from dataclasses import dataclass, field
from difflib import get_close_matches
from math import isfinite
from pathlib import Path
from typing import NamedTuple

from checkers.transactions.models import models_named
from harness.plan import limits
from harness.subjects.maelstrom.shell_script import EXAMPLE, NO_VALUE, LeftOut, Place, find_test
from harness.subjects.maelstrom.shell_syntax import DASHES, SOURCE
from harness.subjects.maelstrom.shell_words import Word
from harness.subjects.maelstrom.workloads import NAMES
from harness.support.errors import BadInput, require

SHORT_OPTIONS = {"-w": "--workload", "-n": "--node"}
WITH_VALUE = (
    "--availability", "--bin", "--concurrency", "--consistency-models", "--key-count", "--latency", "--latency-dist",
    "--max-txn-length", "--max-writes-per-key", "--nemesis", "--nemesis-interval", "--node", "--node-count", "--nodes",
    "--nodes-file", "--password", "--rate", "--ssh-private-key", "--test-count", "--time-limit", "--topology",
    "--username", "--workload",
)  # fmt: skip
SWITCHES = (
    "--leave-db-running", "--log-net-recv", "--log-net-send", "--log-stderr", "--logging-json", "--no-ssh",
    "--strict-host-key-checking",
)  # fmt: skip
DISTRIBUTIONS = ("constant", "uniform", "exponential")
TOPOLOGIES = ("grid", "line", "total", "tree", "tree2", "tree3", "tree4")
DEFAULT_NODES = 5
CLIENTS_MAX = KEYS_MAX = 1000

Options = dict[str, str]
"""The value of each option, by its long name.  A switch has the value ""."""


class MaelstromTest(NamedTuple):
    """What one line asks for.  `program` and `arguments` are relative to `directory`."""

    directory: Path
    program: str
    arguments: tuple[str, ...]
    environment: tuple[str, ...]
    """The program's variables, as NAME=value."""
    workload: str
    nodes: int
    clients: int
    time_limit_s: float
    rate: float
    latency_ms: float
    latency_distribution: str
    partitions: bool
    nemesis_interval_s: float
    availability: float | None
    consistency: str
    keys: int | None
    topology: str
    test_count: int
    given: tuple[str, ...]
    """The long names of the options in the line."""
    unread: tuple[LeftOut, ...]
    notes: tuple[str, ...]
    """How the words were read that might have meant something else."""


@dataclass
class _Reading:
    """What the words after "test" give.  Maelstrom passes those that are no option to the program."""

    options: Options = field(default_factory=dict)
    arguments: list[str] = field(default_factory=list)
    unread: list[LeftOut] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)


def read_line(line: str) -> MaelstromTest:
    """Raises BadInput."""
    invocation, left_out = find_test(line)
    reading = _read_words(invocation.words)
    options = reading.options
    require(bool(options.get("--bin")), SOURCE, "", f"the line has no --bin; write it like {EXAMPLE}")
    program = _program(reading)
    directory = _directory(invocation.place, program, reading)
    nodes = _nodes(options)
    time_limit_s = _number(options, "--time-limit", default=60, least=1, most=86_400)
    rate = _number(options, "--rate", default=5, least=0.01, most=100_000)
    too_many = f"{rate:g} a second for {time_limit_s:g} s are more than a run's {limits.OPERATIONS_MAX:,} operations"
    require(rate * time_limit_s <= limits.OPERATIONS_MAX, SOURCE, "--rate", too_many)
    return MaelstromTest(
        directory=directory,
        program=program,
        arguments=tuple(reading.arguments),
        environment=invocation.environment,
        workload=_choice(options, "--workload", tuple(NAMES), default="lin-kv"),
        nodes=nodes,
        clients=_clients(options.get("--concurrency", "1n"), nodes),
        time_limit_s=time_limit_s,
        rate=rate,
        latency_ms=_number(options, "--latency", default=0, least=0, most=60_000),
        latency_distribution=_choice(options, "--latency-dist", DISTRIBUTIONS, default="constant"),
        partitions=bool(_choice(options, "--nemesis", ("partition",), default="")),
        nemesis_interval_s=_number(options, "--nemesis-interval", default=10, least=0.01, most=86_400),
        availability=_availability(options),
        consistency=_consistency(options),
        keys=_count(options, "--key-count", most=KEYS_MAX),
        topology=_choice(options, "--topology", TOPOLOGIES, default="grid"),
        test_count=_count(options, "--test-count", most=1_000_000) or 1,
        given=tuple(options),
        unread=(*reading.unread, *left_out),
        notes=tuple(reading.notes),
    )


def _read_words(words: list[Word]) -> _Reading:
    reading = _Reading()
    has_options = True
    rest = iter(words)
    for word in rest:
        if has_options and word.text == "--":
            has_options = False
        elif has_options and word.text.startswith(("-", *DASHES)):
            _read_option(word, rest, reading)
        elif word.has_value:
            reading.arguments.append(word.text)
        else:
            reading.unread.append(LeftOut(word.text, f"it {NO_VALUE}; if it stands for options, they are missing"))
    if reading.arguments:
        reading.notes.append(f"the program gets the arguments {shlex.join(reading.arguments)}")
    return reading


def _read_option(word: Word, rest: Iterator[Word], reading: _Reading) -> None:
    """Take the option's value from `rest`, unless it follows an equals sign.  The last of an option counts."""
    written, equals, value = word.text.partition("=")
    name = _with_hyphens(written)
    name = SHORT_OPTIONS.get(name, name)
    if name not in (*WITH_VALUE, *SWITCHES):
        raise _unknown_option(written)
    if not written.isascii():
        reading.notes.append(f"{written} has a long dash, and is read as {name}; Maelstrom would not see that option")
    if name in WITH_VALUE and not equals:
        word = next(rest, Word("--"))
        value = word.text
        is_option = value in SHORT_OPTIONS or value.startswith(("--", *DASHES))
        require(not is_option, SOURCE, written, "needs a value")
    require(word.has_value, SOURCE, written, f"{value!r:.60} {NO_VALUE}; write its value")
    earlier = reading.options.get(name)
    if name == "--node" and earlier:  # it is given once for each node
        value = f"{earlier},{value}"
    elif earlier not in (None, value):
        reading.unread.append(LeftOut(f"{name} {earlier}", "the line has the option again, and the last one counts"))
    reading.options[name] = value


def _with_hyphens(option: str) -> str:
    if option.isascii():
        return option
    name = re.sub(f"[{DASHES}]", "-", option).lstrip("-")
    return f"-{name}" if len(name) == 1 else f"--{name}"


def _program(reading: _Reading) -> str:
    written = reading.options["--bin"]
    program = written.replace("\\", "/")
    if program != written:
        reading.notes.append(f"{written} is a path of Windows, and is read as {program}")
    return program


def _directory(place: Place, program: str, reading: _Reading) -> Path:
    """Return the directory of the test.  An unknown one matters only if the program's path is relative."""
    if place.directory is None:
        is_relative = not program.startswith(("/", "~"))
        problem = (
            f"{place.unknown_cd!r:.60} leads to a directory that is not known here; write the path of --bin from here"
        )
        require(not is_relative, SOURCE, "cd", f"{problem}, without the cd")
        reading.unread.append(LeftOut(place.unknown_cd, "its directory is not known here"))
        return Path()
    if place.directory != Path():
        reading.notes.append(f"the line's paths are read from the directory {place.directory}")
    return place.directory


def _unknown_option(written: str) -> BadInput:
    similar = get_close_matches(written, (*WITH_VALUE, *SWITCHES), n=1, cutoff=0.75)
    hint = f"did you mean {similar[0]}?" if similar else "options for the program go after --"
    return BadInput(SOURCE, "", f"{written!r:.60} is no option of `maelstrom test`; {hint}")


def _choice(options: Options, name: str, choices: tuple[str, ...], *, default: str) -> str:
    if name not in options:
        return default
    require(options[name] in choices, SOURCE, name, f"{options[name]!r:.60} is not one of {', '.join(choices)}")
    return options[name]


def _number(options: Options, name: str, *, default: float, least: float, most: float) -> float:
    if name not in options:
        return default
    problem = f"{options[name]!r:.60} is not a number from {least:g} to {most:,}"
    try:
        number = float(options[name])
    except ValueError:
        raise BadInput(SOURCE, name, problem) from None
    require(isfinite(number) and least <= number <= most, SOURCE, name, problem)
    return number


def _count(options: Options, name: str, *, most: int) -> int | None:
    if name not in options:
        return None
    value = options[name]
    fits = re.fullmatch(r"[0-9]{1,9}", value) is not None and 1 <= int(value) <= most
    require(fits, SOURCE, name, f"{value!r:.60} is not a whole number from 1 to {most:,}")
    return int(value)


def _nodes(options: Options) -> int:
    """As in Maelstrom, --node-count overrides the names of nodes."""
    most = int(limits.NODES.le or 0)
    if count := _count(options, "--node-count", most=most):
        return count
    require("--nodes-file" not in options, SOURCE, "--nodes-file", "is not read; give --node-count in its place")
    names = f"{options.get('--nodes', '')},{options.get('--node', '')}".replace(",", " ").split()
    require(len(names) <= most, SOURCE, "--nodes", f"names more than {most:,} nodes")
    return len(names) or DEFAULT_NODES


def _clients(concurrency: str, nodes: int) -> int:
    written = re.fullmatch(r"([0-9]{1,9})(n?)", concurrency)
    if written is None:
        raise BadInput(SOURCE, "--concurrency", f"{concurrency!r:.60} is not a number of clients, such as 10 or 2n")
    clients = int(written[1]) * (nodes if written[2] else 1)
    problem = f"{concurrency} gives {clients:,} clients, and a run has 1 to {CLIENTS_MAX:,}"
    require(1 <= clients <= CLIENTS_MAX, SOURCE, "--concurrency", problem)
    return clients


def _availability(options: Options) -> float | None:
    if "--availability" not in options:
        return None
    if options["--availability"] == "total":
        return 1.0
    try:
        return _number(options, "--availability", default=0, least=0, most=1)
    except BadInput as error:
        raise BadInput(SOURCE, error.place, f'{error.problem}, nor "total"') from None


def _consistency(options: Options) -> str:
    if "--consistency-models" not in options:
        return ""
    try:
        return ",".join(models_named(options["--consistency-models"]))
    except ValueError as error:
        raise BadInput(SOURCE, "--consistency-models", str(error)) from None
