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
def sources() -> list[str]:
    files = [*(ROOT / "checkers").rglob("*.py")]
    for folder in ("run", "search", "outcome", "fit", "subjects", "backends/real", "backends/local"):
        files += (ROOT / "harness" / folder).rglob("*.py")
    return [file.read_text(encoding="utf-8") for file in files]


@cache
def strings_in(source: str) -> str:
    nodes = ast.walk(ast.parse(source))
    return "\n".join(node.value for node in nodes if isinstance(node, ast.Constant) and isinstance(node.value, str))


def is_in_a_string_of_the_code(text: str) -> bool:
    """Parsing is slow, so this parses only the files that have each word of `text`."""
    words = re.findall(r"\w+", text)
    candidates = (source for source in sources() if all(word in source for word in words))
    return any(text in strings_in(source) for source in candidates)


def quoted_reasons(page: str) -> list[str]:
    cells = [re.sub("`.*?`", "", cell) for row in rows(page) for cell in row]
    return [reason for cell in cells for reason in re.findall(r'"(.*?)"', cell)]


def reasons_missing_from_the_code(page: str) -> list[str]:
    pieces = [piece.strip() for reason in quoted_reasons(page) for piece in reason.split("...")]
    assert pieces
    return [piece for piece in pieces if not is_in_a_string_of_the_code(piece)]


def test_each_checker_has_a_row() -> None:
    named = {name for first, *_ in rows(REFERENCE) for name in re.findall(r"`([\w-]+)`", first)}
    assert CHECKERS.keys() - named == set()
    assert len(quoted_reasons(REFERENCE)) > len(CHECKERS)


def test_each_quoted_reason_is_in_the_code() -> None:
    assert reasons_missing_from_the_code(REFERENCE) == []


def test_the_guide_shows_the_remedy_that_the_code_prints() -> None:
    assert f"what to do: {FOR_FAILING_ACTIONS}\n" in (ROOT / "docs/guides/unknown.md").read_text(encoding="utf-8")
