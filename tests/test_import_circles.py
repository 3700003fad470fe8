"""No modules import each other in a circle, not even inside a function or for types.

The contracts in pyproject.toml order folders.  They leave out imports for types, and the modules beside the packages.
"""

import ast
import graphlib
from pathlib import Path

import grimp
import pytest

from tests.test_repository import PACKAGES, ROOT, plant

BACKWARD_IMPORTS = {
    # A map holds values of each other type, and is itself in the registry of types.
    ("checkers.types.ormap", "checkers.types"),
    ("knhk_mesh.crdt.ormap", "knhk_mesh.crdt"),
    # For types only.  These are parts of a `Mesh`, which checks the laws after each of their steps.
    ("checkers.laws.links", "checkers.laws.mesh"),
    ("checkers.laws.member", "checkers.laws.mesh"),
}


def imports_of(packages: tuple[str, ...], single_files: list[Path]) -> set[tuple[str, str]]:
    """Return each pair of an importer and a module that it imports.  grimp reads only packages."""
    graph = grimp.build_graph(*packages, include_external_packages=True, cache_dir=None)
    pairs = {(module, used) for module in graph.modules for used in graph.find_modules_directly_imported_by(module)}
    for file in single_files:
        for statement in ast.walk(ast.parse(file.read_text())):
            if isinstance(statement, ast.Import):
                pairs.update((file.stem, alias.name) for alias in statement.names)
            elif isinstance(statement, ast.ImportFrom):
                pairs.add((file.stem, statement.module))
                pairs.update((file.stem, f"{statement.module}.{alias.name}") for alias in statement.names)
    return pairs


def circle_in(imports: set[tuple[str, str]]) -> list[str]:
    sorter = graphlib.TopologicalSorter()
    for importer, used in sorted(imports):
        sorter.add(used, importer)
    try:
        sorter.prepare()
    except graphlib.CycleError as error:
        return error.args[1]
    return []


@pytest.mark.smoke
def test_our_modules_form_no_circle():
    imports = imports_of(PACKAGES, sorted(ROOT.glob("api/knhk_*.py")))
    assert ("knhk_pytest", "harness.api.pytest_runner") in imports
    assert not BACKWARD_IMPORTS - imports, "this exception is no longer needed"
    assert circle_in(imports - BACKWARD_IMPORTS) == []


@pytest.mark.parametrize(
    ("source", "circle"),
    [
        ("import json", set()),
        ("if TYPE_CHECKING:\n    from shop.till import Till", {"shop.drawer", "shop.till"}),
        ("def open():\n    import shop.till", {"shop.drawer", "shop.till"}),
        ("from . import till", {"shop.drawer", "shop.till"}),
        ("from plugin import NAME", {"plugin", "shop.drawer", "shop.till"}),
    ],
)
def test_a_hidden_circle_is_found(tmp_path, monkeypatch, source, circle):
    files = {
        "plugin.py": "def start():\n    from shop import till",
        "shop/__init__.py": "",
        "shop/till.py": "import shop.drawer",
        "shop/drawer.py": source,
    }
    plant(tmp_path, files)
    monkeypatch.syspath_prepend(tmp_path)
    assert set(circle_in(imports_of(("shop",), [tmp_path / "plugin.py"]))) == circle
