"""Finds the one `maelstrom test` among shell commands, with its directory and its environment.

The commands before the test are followed as far as they change the directory or a variable.  Each other command, and
each word around the test that we do not know to be harmless, is returned as left out.  So no word vanishes unseen.
"""

from __future__ import annotations

import os
import re
from dataclasses import dataclass, field
from itertools import takewhile
from pathlib import Path
from typing import NamedTuple

from harness.subjects.maelstrom.shell_syntax import SOURCE, Command, commands_in
from harness.subjects.maelstrom.shell_words import Variables, Word, expanded
from harness.support.errors import require

EXAMPLE = '"maelstrom test -w broadcast --bin ./node"'
NO_VALUE = "has a variable or a placeholder without a value here"
CHARACTERS_MAX = 20_000
NESTING_MAX = 3
_NOT_RUN = "the harness does not run it"
_ASSIGNMENT = re.compile(r"([A-Za-z_]\w*)=(.*)", re.S)
_ASSIGNS_IN_MAKE = ("=", ":=", "::=", "?=")
_WITHOUT_EFFECT = ("time", "exec", "env", "command", "nohup", "if", "then", "else", "do", "{", "}", "fi", "done")
_LAUNCHER = re.compile(r"(?<!\S)(?:(?:\S*/)?java (?:-D\S+ )*-jar \S+|(?:\S*/)?lein run(?: --)?|\S+)$")
"""The words that start Maelstrom, at the end of those before "test"."""


class LeftOut(NamedTuple):
    words: str
    reason: str


class Place(NamedTuple):
    """Where a command runs.  `directory` is None after the `cd` that `unknown_cd` names."""

    directory: Path | None = Path()
    unknown_cd: str = ""


class Invocation(NamedTuple):
    """`words` are those after "test".  `environment` has each variable as NAME=value."""

    words: list[Word]
    place: Place
    environment: tuple[str, ...]


@dataclass
class Script:
    """Follows the commands of a text."""

    tests: list[Invocation] = field(default_factory=list)
    left_out: list[LeftOut] = field(default_factory=list)
    variables: Variables = field(default_factory=Variables)
    place: Place = field(default_factory=Place)
    exported: dict[str, str] = field(default_factory=dict)

    def read(self, text: str, depth: int = 0) -> None:
        is_recipe = _is_recipe(text)
        outer_places: list[Place] = []
        first_place = self.place
        for command in commands_in(text):
            if isinstance(command, Command):
                self._follow(command, depth)
            elif command == "(":
                outer_places.append(self.place)
            elif command == ")" and outer_places:
                self.place = outer_places.pop()
            elif command == "\n" and is_recipe:
                self.place = first_place
        self.place = first_place

    def _follow(self, command: Command, depth: int) -> None:
        prefix = list(takewhile(lambda word: word in _WITHOUT_EFFECT or _ASSIGNMENT.fullmatch(word), command.words))
        assignments = [word for word in prefix if word not in _WITHOUT_EFFECT]
        written = command.words[len(prefix) :]
        if not written:
            for assignment in assignments:
                self._assign(assignment)
        elif self._take_setting(written):
            self.left_out += [LeftOut(assignment, "it is only for another command") for assignment in assignments]
        elif not self._take_test(written, assignments) and not self._take_inner_text(written, assignments, depth):
            self.left_out.append(LeftOut(" ".join([*command.words, *command.redirections]), _NOT_RUN))
            return
        self.left_out += [LeftOut(words, "each run keeps its output in the store") for words in command.redirections]

    def _take_setting(self, written: list[str]) -> bool:
        """Follow a command that changes the directory or sets variables.  Return whether it is such a command."""
        name, *rest = written
        if name == "export" and rest and all(map(_ASSIGNMENT.fullmatch, rest)):
            self.exported |= self._environment(rest)
            self.variables.used.update([self._assign(assignment) for assignment in rest])
        elif name.isidentifier() and rest and rest[0] in _ASSIGNS_IN_MAKE:
            self._set(name, self._words(rest[1:]))
        elif name in ("cd", "pushd", "popd"):
            targets = [Word("~")] if written == ["cd"] else self._words(rest)
            self.place = self._place_after(targets, " ".join(written))
        else:
            return False
        return True

    def _words(self, written: list[str], *, splits: bool = True) -> list[Word]:
        directory = self.place.directory
        return [word for text in written for word in expanded(text, self.variables, directory, splits=splits)]

    def _assign(self, assignment: str) -> str:
        name, _, value = assignment.partition("=")
        self._set(name, self._words([value], splits=False))
        return name

    def _set(self, name: str, words: list[Word]) -> None:
        has_value = all(word.has_value for word in words)
        self.variables.values[name] = " ".join(word.text for word in words) if has_value else None

    def _environment(self, assignments: list[str]) -> dict[str, str]:
        """A value from another variable stays out.  It may be a secret, or right only on this machine."""
        environment = {}
        for assignment in assignments:
            [word] = self._words([assignment], splits=False)
            name, _, value = word.text.partition("=")
            if word.has_value and "$" not in assignment:
                environment[name] = f"{name}={os.path.expanduser(value)}"  # noqa: PTH111 - a value need not be a path
            else:
                self.left_out.append(LeftOut(assignment, "only a value without variables goes into the subject file"))
        return environment

    def _place_after(self, words: list[Word], command: str) -> Place:
        if len(words) != 1 or not words[0].has_value or words[0].text.startswith("-"):
            return Place(None, command)
        target = Path(os.path.expanduser(words[0].text.replace("\\", "/")))  # noqa: PTH111 - Path raises for an unknown user
        if target.is_absolute():
            return Place(target)
        return self.place if self.place.directory is None else Place(self.place.directory / target)

    def _take_test(self, written: list[str], assignments: list[str]) -> bool:
        words = self._words(written)
        at = _place_of_test(words)
        if at is None:
            return False
        before = " ".join(re.sub(r"\s", "_", word.text) for word in words[:at])
        if wrapper := _LAUNCHER.sub("", before).strip():
            self.left_out.append(LeftOut(wrapper, "the harness starts the program itself, on this machine"))
        environment = self.exported | self._environment(assignments)
        self.tests.append(Invocation(words[at + 1 :], self.place, tuple(environment.values())))
        return True

    def _take_inner_text(self, written: list[str], assignments: list[str], depth: int) -> bool:
        """The test may be one quoted word, as after `bash -c`, in package.json or in a sentence of a README."""
        if depth == NESTING_MAX or written[0] in ("echo", "printf"):
            return False
        for at, word in enumerate(written):
            inner = re.fullmatch(r"""(?:"[^"]*":)?(["'`])(.*\stest\s.*--bin.*)\1\W?""", word, re.S)
            if inner is None:
                continue
            if around := " ".join([*written[:at], *written[at + 1 :]]):
                self.left_out.append(LeftOut(around, "only the quoted command is read"))
            self.exported |= self._environment(assignments)
            self.read(re.sub(r'\\(["\\])', r"\1", inner[2]) if inner[1] == '"' else inner[2], depth + 1)
            return True
        return False


def find_test(text: str) -> tuple[Invocation, list[LeftOut]]:
    """Return the test, and all else that the text has.  Raises BadInput."""
    require(len(text) <= CHARACTERS_MAX, SOURCE, "", f"the text has more than {CHARACTERS_MAX:,} characters")
    script = Script()
    script.read(text)
    if not script.tests:  # it may stand in a comment, or after root's prompt
        script = Script()
        script.read(re.sub(r"(?m)^[ \t]*#+", "", text))
    tests = [test for test in script.tests if _has_bin(test.words)] or script.tests
    require(bool(tests), SOURCE, "", f"this is no `maelstrom test` line; give all of it in quotes, like {EXAMPLE}")
    require(len(tests) == 1, SOURCE, "", f"the text has {len(tests)} tests; give one of them")
    others = [" ".join(["test", *(word.text for word in test.words)]) for test in script.tests if test not in tests]
    unused = [name for name in script.variables.values if name not in script.variables.used]
    return tests[0], [
        *script.left_out,
        *(LeftOut(words, _NOT_RUN) for words in others),
        *(LeftOut(name, "the variable is neither used nor exported") for name in unused),
    ]


def _is_recipe(text: str) -> bool:
    """Make runs each line in a shell of its own, so a `cd` ends with its line.  It knows a recipe by its tabs."""
    later_lines = re.sub(r"\\[ \t]*\r?\n", " ", text).splitlines()[1:]
    return any(re.match(r"\t(?![\s-]*--)|\s*@", line) for line in later_lines)


def _place_of_test(words: list[Word]) -> int | None:
    """A variable of any name may start Maelstrom, so `--bin` is evidence, too."""
    texts = [word.text for word in words]
    if "test" not in texts[1:] or texts[0] in ("echo", "printf"):
        return None
    at = texts.index("test", 1)
    is_named = any("maelstrom" in text.lower() or Path(text).name == "lein" for text in texts[:at])
    is_variable = not words[at - 1].has_value and _has_bin(words[at:])
    return at if is_named or is_variable else None


def _has_bin(words: list[Word]) -> bool:
    return any(word.text.partition("=")[0] == "--bin" for word in words)
