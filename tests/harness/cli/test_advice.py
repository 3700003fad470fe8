"""The commands that our messages advise can be parsed, and the keys that they advise exist.

The messages are read from the source, so a message that no test provokes is checked, too.
"""

import argparse
import ast
import re
import shlex
from collections.abc import Iterator
from functools import cache
from pathlib import Path

import msgspec
import pytest

from checkers.compose import CHECKERS
from harness.cli.parser import build_parser
from harness.diagnose.check_subject.pace import advice
from harness.plan.campaign import Campaign
from harness.subjects.roles import RoleTable
from harness.subjects.subject import Subject, read_subject
from tests.test_repository import ROOT

VALUE = "1"
"""Stands for each part of a message that only a run knows."""
COMMAND = re.compile(r"`(?:\./)?knhk ([a-z][^`]*)`|(?:^|: | {2})(?:\./)?knhk ([a-z].*?)(?=$| {2}|, and )")
OPTION = re.compile(r"(?:try|use|with|see|by|longer|;) (--[a-z][a-z-]+)")
KEY = re.compile(r"\b(?:raise|put|say|add|needs|with|has) `?(?:\w+\.)?([a-z_]{2,})(?: = |(?<=_s)\b)|\(([a-z_]+_s)\)")
NO_COMMANDS = ("is not tested on Python", "shrink searches for")
"""Sentences whose subject is knhk."""
NOT_OURS = {"--availability", "--bin", "--node-count"}
"""The options of `maelstrom test`."""


def text_of(node: ast.expr) -> str:
    if isinstance(node, ast.Constant):
        return str(node.value)
    if isinstance(node, ast.JoinedStr):
        return "".join(map(text_of, node.values))
    if isinstance(node, ast.FormattedValue):
        return text_of(node.value)
    if isinstance(node, ast.Call) and ast.unparse(node.func) == "knhk":
        return f"knhk {text_of(node.args[0])} {VALUE}"
    return "knhk" if ast.unparse(node) == "knhk_program()" else VALUE


def messages_in(node: ast.AST) -> Iterator[str]:
    if isinstance(node, ast.JoinedStr) or (isinstance(node, ast.Constant) and isinstance(node.value, str)):
        yield text_of(node)
    elif not (isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)):  # a docstring
        for child in ast.iter_child_nodes(node):
            yield from messages_in(child)


@cache
def messages() -> list[str]:
    files = [file for package in ("checkers", "faults", "harness") for file in sorted((ROOT / package).rglob("*.py"))]
    ours = [file for file in files if "templates" not in file.parts]
    return [message for file in ours for message in messages_in(ast.parse(file.read_text())) if " " in message]


def commands_in(texts: list[str]) -> set[str]:
    found = {quoted or plain for text in texts for quoted, plain in COMMAND.findall(text)}
    return {command for command in found if not command.startswith(NO_COMMANDS)}


def keys_in(texts: list[str]) -> set[str]:
    return {advised or named for text in texts for advised, named in KEY.findall(text)}


@cache
def subcommands() -> dict[str, argparse.ArgumentParser]:
    (action,) = (action for action in build_parser()._actions if isinstance(action, argparse._SubParsersAction))
    return dict(action.choices)


def is_parsed(command: str) -> bool:
    name, *words = shlex.split(re.sub(r"\b(LINE|N)\b", VALUE, command))
    if name not in subcommands():
        return False
    try:
        return not words or not subcommands()[name].parse_known_args(words)[1]  # a name alone may lack arguments
    except SystemExit:
        return False


def keys_of(*types: type) -> set[str]:
    _, structs = msgspec.json.schema_components(types, schema_hook=lambda _: {"type": "string"})
    return {key for struct in structs.values() for key in struct.get("properties", ())}


def test_each_advised_command_is_parsed():
    commands = commands_in(messages())
    assert len(commands) > 20 and {command for command in commands if not is_parsed(command)} == set()


def test_each_advised_option_exists():
    advised = {option for text in messages() for option in OPTION.findall(text)}
    known = {option for parser in subcommands().values() for option in parser._option_string_actions}
    known |= set(re.findall(r"--knhk-[a-z-]+", (ROOT / "api/knhk_pytest.py").read_text()))
    assert len(advised) > 8 and advised - known - NOT_OURS == set()


def test_each_advised_key_exists():
    known = keys_of(Campaign, RoleTable, *(checker.options for checker in CHECKERS.values())) | set(
        Subject.__struct_fields__
    )
    known.add("subject")  # of [tool.knhk]
    advised = keys_in(messages())
    assert len(advised) > 12 and advised - known == set()


def test_wrong_advice_is_found():
    wrong = [
        "`knhk swep` finds it",
        "to search longer: knhk shrink 1 --seconds 5",
        "raise patience_s, or say slow = true",
    ]
    assert [is_parsed(command) for command in commands_in(wrong)] == [False, False]
    assert keys_in(wrong) == {"patience_s", "slow"}


KINDS = {
    "adapter": 'adapter = "adapter.py"\ntypes = ["gset"]',
    "class": 'python = "mesh:Node"',
    "node contract": 'command = ["true", "{config}"]',
    "maelstrom": 'maelstrom = "true"\ntypes = ["g-set"]',
}


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("line", ["deadline_s = 90", "start_s = 90", "round_s = 9", "timeout_s = 9", "durable = false"])
def test_each_kind_of_subject_takes_the_keys_that_any_run_may_advise(tmp_path: Path, kind: str, line: str):
    (tmp_path / "adapter.py").write_text("async def start(node): ...\n")
    (tmp_path / "subject.toml").write_text(f'name = "x"\n{line}\n{KINDS[kind]}\n')
    ((key, value),) = msgspec.toml.decode(line).items()
    assert getattr(read_subject(tmp_path / "subject.toml"), key) == value


def test_an_advised_round_is_within_its_limits():
    trial = argparse.Namespace(subject=Subject(name="x", round_s=1.0))
    assert "round_s = 30 " in str(advice(trial, "a failover", 75.0, may_shorten=True))
