"""The nemesis imports the actors of faults, so none of them may import the nemesis, not even for annotations."""

from __future__ import annotations

import ast
from importlib.util import resolve_name
from pathlib import Path

import pytest

import harness.run

RUN = Path(harness.run.__file__).parent
NEMESIS = "harness.run.nemesis"


def imported_names(source: str, package: str) -> set[str]:
    """Return each name that may be an imported module, wherever its statement stands."""
    names: set[str] = set()
    for statement in ast.walk(ast.parse(source)):
        if isinstance(statement, ast.Import):
            names.update(alias.name for alias in statement.names)
        elif isinstance(statement, ast.ImportFrom):
            module = resolve_name("." * statement.level + (statement.module or ""), package)
            names.add(module)
            names.update(f"{module}.{alias.name}" for alias in statement.names)
    return names


def imports_in_run() -> dict[str, set[str]]:
    imports = {}
    for file in RUN.rglob("*.py"):
        package = ".".join(file.parent.relative_to(RUN.parent.parent).parts)
        module = package if file.stem == "__init__" else f"{package}.{file.stem}"
        imports[module] = imported_names(file.read_text(), package)
    return imports


def test_nothing_that_the_nemesis_imports_imports_the_nemesis() -> None:
    imports = imports_in_run()
    reached: set[str] = set()
    waiting = [NEMESIS]
    while waiting:
        new = (imports[waiting.pop()] & imports.keys()) - reached
        reached |= new
        waiting.extend(new)

    assert {"harness.run.members", "harness.run.reactive.ambush.stage"} <= reached
    assert [module for module in sorted(reached) if NEMESIS in imports[module]] == []


@pytest.mark.parametrize(
    "source",
    [
        "if TYPE_CHECKING:\n    from harness.run.nemesis import Faults",
        "def start():\n    import harness.run.nemesis",
        "from harness.run import nemesis",
        "from ..nemesis import Injection",
    ],
)
def test_a_hidden_import_is_found(source: str) -> None:
    assert NEMESIS in imported_names(source, "harness.run.reactive")
