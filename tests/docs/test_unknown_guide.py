"""The list of reasons for unknown covers every checker.  It and its guide quote only words that the code can print."""

import ast
import re
from functools import cache
from pathlib import Path

from checkers.compose import CHECKERS
from checkers.service.progress import FOR_FAILING_ACTIONS

ROOT = Path(__file__).parents[2]
REFERENCE = "reference/unknown.md"


def rows(page: str) -> list[list[str]]:
    text = (ROOT / "docs" / page).read_text(encoding="utf-8")
    return [line.split("|")[1:-1] for line in text.splitlines() if line.startswith("| ")]


@cache
def strings_of_the_code() -> str:
    files = [*(ROOT / "checkers").rglob("*.py")]
    for folder in ("run", "search", "outcome", "fit", "subjects", "backends/real", "backends/local"):
        files += (ROOT / "harness" / folder).rglob("*.py")
    nodes = (node for file in files for node in ast.walk(ast.parse(file.read_text(encoding="utf-8"))))
    return "\n".join(node.value for node in nodes if isinstance(node, ast.Constant) and isinstance(node.value, str))


def quoted_reasons(page: str) -> list[str]:
    cells = [re.sub("`.*?`", "", cell) for row in rows(page) for cell in row]
    return [reason for cell in cells for reason in re.findall(r'"(.*?)"', cell)]


def reasons_missing_from_the_code(page: str) -> list[str]:
    pieces = [piece.strip() for reason in quoted_reasons(page) for piece in reason.split("...")]
    assert pieces
    return [piece for piece in pieces if piece not in strings_of_the_code()]


def test_each_checker_has_a_row() -> None:
    named = {name for first, *_ in rows(REFERENCE) for name in re.findall(r"`([\w-]+)`", first)}
    assert CHECKERS.keys() - named == set()
    assert len(quoted_reasons(REFERENCE)) > len(CHECKERS)


def test_each_quoted_reason_is_in_the_code() -> None:
    assert reasons_missing_from_the_code(REFERENCE) == []


def test_the_guide_shows_the_remedy_that_the_code_prints() -> None:
    assert f"what to do: {FOR_FAILING_ACTIONS}\n" in (ROOT / "docs/guides/unknown.md").read_text(encoding="utf-8")
