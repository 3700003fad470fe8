"""ARCHITECTURE.md and the docstring of each package name only Python files that exist."""

import ast
import re

from tests.test_repository import ROOT, modules, plant

FILE_NAME = re.compile(r"[\w/]*\w\.py\b")


def missing_files(root):
    """A path begins in the folder of its map, or in a folder above that."""
    maps = {root / "ARCHITECTURE.md": (root / "ARCHITECTURE.md").read_text()}
    for path in modules(root):
        if path.name == "__init__.py":
            maps[path] = ast.get_docstring(ast.parse(path.read_text()))
    missing = []
    for path, text in maps.items():
        place = path.relative_to(root)
        for name in FILE_NAME.findall(text):
            if name != "__init__.py" and not any((root / folder / name).is_file() for folder in place.parents):
                missing.append(f"{place}: {name}")
    return missing


def test_each_named_file_exists():
    assert missing_files(ROOT) == []


def test_a_stale_name_is_found(tmp_path):
    files = {
        "ARCHITECTURE.md": "`faults/link.py` and `harness/link.py`",
        "faults/__init__.py": '"""link.py and gone.py"""',
        "faults/link.py": "",
    }
    plant(tmp_path, files)
    assert missing_files(tmp_path) == ["ARCHITECTURE.md: harness/link.py", "faults/__init__.py: gone.py"]
