"""Lists what a checkout offers to users.  To pin a release, run this in its checkout:

PYTHONPATH=. python tests/released/surface.py > tests/released/RELEASE/surface.txt
"""

from __future__ import annotations

import argparse
import ast
import re
import tomllib
from collections.abc import Iterator
from pathlib import Path

from harness.cli import build_parser

PACKAGES = ("checkers", "faults", "harness", "knhk_mesh")


def commands(root: Path) -> Iterator[tuple[str, list[str]]]:
    """Yield the scripts, the make targets, the campaigns, and the flags of each command."""
    yield "scripts", list(tomllib.loads((root / "pyproject.toml").read_text())["project"]["scripts"])
    yield "make", re.findall(r"^([a-z]+):", (root / "Makefile").read_text(), re.MULTILINE)
    yield "campaigns", [path.stem for path in (root / "harness/campaigns").rglob("*.toml")]
    yield from _flags("knhk", build_parser())
    plugin = "".join(path.read_text() for path in _modules(root) if "pytest" in path.name)
    yield "pytest", re.findall(r'addoption\(\s*"([\w-]+)"', plugin)
    for program in ("knhk_mesh", "faults/relay_udp"):
        source = (root / program / "__main__.py").read_text()
        yield program, re.findall(r'add_(?:parser\(\s*"|argument\(\s*"(?=-))([\w-]+)"', source)


def _flags(command: str, parser: argparse.ArgumentParser) -> Iterator[tuple[str, list[str]]]:
    yield command, [flag for action in parser._actions for flag in action.option_strings]
    for action in parser._actions:
        if isinstance(action, argparse._SubParsersAction):
            for name, subparser in action.choices.items():
                yield from _flags(f"{command} {name}", subparser)


def _modules(root: Path) -> list[Path]:
    return sorted([*root.glob("*.py"), *(path for package in PACKAGES for path in (root / package).rglob("*.py"))])


def imports(root: Path) -> Iterator[tuple[str, list[str]]]:
    """Yield the public names that each module defines or exports."""
    for path in _modules(root):
        module = ".".join(path.relative_to(root).with_suffix("").parts).removesuffix(".__init__")
        names = [name for statement in ast.parse(path.read_text()).body for name in _defined(statement)]
        yield f"import {module}", [name for name in names if not name.startswith("_")]


def _defined(statement: ast.stmt) -> list[str]:
    match statement:
        case ast.FunctionDef(name) | ast.AsyncFunctionDef(name) | ast.ClassDef(name) | ast.AnnAssign(ast.Name(name)):
            return [name]
        case ast.Assign([ast.Name("__all__")], value):
            return list(ast.literal_eval(value))
        case ast.Assign(targets):
            found = [node for target in targets for node in ast.walk(target) if isinstance(node, ast.Name)]
            return [node.id for node in found if isinstance(node.ctx, ast.Store)]
        case ast.ImportFrom(names=aliases):
            return [alias.name for alias in aliases if alias.asname == alias.name]
    return []


if __name__ == "__main__":
    for place, offered in (*commands(Path()), *imports(Path())):
        print(f"{place}:", *sorted(set(offered)))
