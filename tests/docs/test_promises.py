"""The table of promises names checks and planted bugs that exist, and each bug names the check beside it."""

import re
from functools import cache
from pathlib import Path
from typing import NamedTuple

import pytest

from checkers.compose import CHECKERS
from harness.support.places import ROOT
from knhk_dev.mutants import campaign_of, read_bugs

PAGE = ROOT / "docs" / "specification" / "promises.md"
PLANTED = ROOT / "tests" / "planted_bugs"
EMBEDDED = ROOT / "harness" / "embedded_mesh"
BY_CAMPAIGN = re.compile(r"`(?P<checker>\w+)` in `(?P<campaign>[\w-]+)`(?P<is_real>, on real nodes)?")
BY_TEST = re.compile(r"`(?P<file>test_\w+\.py)(?:::(?P<function>\w+))?`")


class Row(NamedTuple):
    promise: str
    check: str
    bugs: list[str]


def cells_of_the_table():
    lines = [line for line in PAGE.read_text(encoding="utf-8").splitlines() if line.startswith("| ")]
    return [[cell.strip() for cell in line.split("|")[1:-1]] for line in lines[1:]]


def rows():
    """The rows with a promise.  The others are the headings of groups."""
    promises = [cells for cells in cells_of_the_table() if not cells[0].startswith("**")]
    return [Row(promise, check, re.findall(r"`(\w+)`", bugs)) for promise, check, bugs in promises]


@cache
def planted_bugs():
    return {bug.name: bug for bug in read_bugs(PLANTED)}


def has_test(path, function):
    return path.is_file() and (not function or f"\ndef {function}(" in path.read_text(encoding="utf-8"))


def checker_of(finds):
    """The name in the table for a bug's FINDS.  A check of the public `Mesh` goes by the name of its module."""
    return finds.partition("/")[0].partition(":")[0].rpartition(".")[2]


def problems_of_a_campaign(check, bugs):
    checker, campaign = check["checker"], f"{check['campaign']}.toml"
    if checker not in CHECKERS and not (EMBEDDED / f"{checker}.py").is_file():
        yield f"no checker {checker}"
    for bug in bugs:
        shown_in = bug.where_local if check["is_real"] else bug.where
        if shown_in != campaign:
            yield f"{bug.name} shows in {shown_in}"
        elif bug.finds and checker_of(bug.finds) != checker:
            yield f"{bug.name} shows as {bug.finds}"
        else:
            campaign_of(PLANTED, campaign)  # raises if there is none


def problems_of_a_test(check, bugs):
    if not bugs and not any(has_test(path, check["function"]) for path in ROOT.glob(f"tests/**/{check['file']}")):
        yield "no such test"
    for bug in bugs:
        file, _, function = re.split(r"[ \[]", bug.where)[0].partition("::")
        if bug.path != "property" or Path(file).name != check["file"]:
            yield f"{bug.name} shows in {bug.where}"
        elif not has_test(ROOT / file, function):
            yield f"{bug.name} names no test that exists"


def problems(row):
    if unknown := [name for name in row.bugs if name not in planted_bugs()]:
        return [f"no planted bug {name}" for name in unknown]
    bugs = [planted_bugs()[name] for name in row.bugs]
    if (check := BY_CAMPAIGN.fullmatch(row.check)) and bugs:
        return list(problems_of_a_campaign(check, bugs))
    if (check := BY_TEST.fullmatch(row.check)) and (bugs or check["function"]):
        return list(problems_of_a_test(check, bugs))
    return ["a row needs a campaign or a file of tests with its planted bugs, or else a single test"]


def test_each_row_agrees_with_its_planted_bugs():
    assert rows()
    assert {row.promise: problems(row) for row in rows() if problems(row)} == {}


def test_each_component_of_the_specification_has_a_group():
    index = PAGE.with_name("README.md").read_text(encoding="utf-8")
    components = re.findall(r"^\| ([A-Z][\w ]+) \|", index.partition("\n## ")[0], re.M)
    assert len(components) == 7
    assert {f"**{component}**" for component in components} <= {cells[0] for cells in cells_of_the_table()}


@pytest.mark.parametrize(
    ("check", "bugs", "problem"),
    [
        ("`durability` in `power-cuts`", ["no_such_bug"], "no planted bug"),
        ("`no_such_checker` in `power-cuts`", ["missing_fsync"], "no checker"),
        ("`durability` in `baseline`", ["missing_fsync"], "shows in power-cuts"),
        ("`durability` in `power-cuts`, on real nodes", ["missing_fsync"], "shows in None"),
        ("`durability` in `flawed-commits`", ["commit_signature_removed"], "shows as acceptance/"),
        ("`durability` in `power-cuts`", [], "a row needs"),
        ("`test_mesh.py`", ["metric_renamed"], "shows in tests/"),
        ("`test_mesh.py::test_nothing`", [], "no such test"),
    ],
)
def test_a_wrong_row_is_found(check, bugs, problem):
    (found,) = problems(Row("A promise.", check, bugs))
    assert problem in found
