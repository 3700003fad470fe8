"""The guide for unknown verdicts covers every checker, and quotes only words that the code can print."""

import ast
import re
from pathlib import Path

from checkers.compose import CHECKERS

ROOT = Path(__file__).parents[2]
GUIDE = (ROOT / "docs/guides/unknown.md").read_text(encoding="utf-8")
ROWS = [line.split("|")[1:-1] for line in GUIDE.splitlines() if line.startswith("| ")]


def strings_of_the_code():
    files = [*(ROOT / "checkers").rglob("*.py")]
    for folder in ("run", "search", "outcome", "fit", "subjects", "backends/real", "backends/local"):
        files += (ROOT / "harness" / folder).glob("*.py")
    nodes = (node for file in files for node in ast.walk(ast.parse(file.read_text(encoding="utf-8"))))
    return "\n".join(node.value for node in nodes if isinstance(node, ast.Constant) and isinstance(node.value, str))


def test_each_checker_has_a_row():
    named = {name for first, *_ in ROWS for name in re.findall(r"`([\w-]+)`", first)}
    assert CHECKERS.keys() - named == set()


def test_each_quoted_reason_is_in_the_code():
    quoted = [reason for row in ROWS for cell in row for reason in re.findall(r'"(.*?)"', re.sub("`.*?`", "", cell))]
    pieces = [piece.strip() for reason in quoted for piece in reason.split("...")]
    strings = strings_of_the_code()
    assert len(quoted) > len(CHECKERS)
    assert [piece for piece in pieces if piece not in strings] == []
