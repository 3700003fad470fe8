"""Reads Python files without running them, and follows a name through the modules of the adapter's project.

A plan is made before any node starts, and the harness's process must not import an asyncio program.  So all that
planning knows of an adapter comes from here.  An installed package is not read.
"""

from __future__ import annotations

import ast
import warnings
from collections.abc import Iterator, Sequence
from functools import lru_cache
from importlib.util import decode_source
from pathlib import Path
from typing import NamedTuple

from harness.support.named import root_of

Function = ast.FunctionDef | ast.AsyncFunctionDef
Scope = ast.Module | ast.ClassDef | Function

DEPTH_MAX = 10
"""Of bases and imports, which may form a circle."""
BAD_LINES_MAX = 20


class Definition(NamedTuple):
    """What a name stands for: a function, a class, an assigned value, or an import that leaves the project."""

    file: Path
    node: ast.AST


@lru_cache(maxsize=32)
def parsed(source: bytes | str) -> ast.Module:
    """The result is shared, so do not change it.  Raises SyntaxError."""
    try:
        with warnings.catch_warnings(action="ignore"):
            return ast.parse(source)
    except (ValueError, RecursionError, MemoryError) as error:
        raise SyntaxError(str(error)) from None


def module_of(file: Path) -> ast.Module:
    """Leave out the lines that this Python cannot parse, such as those for a newer one.  The run reports them."""
    try:
        return _without_bad_lines(file.read_bytes())
    except (OSError, SyntaxError, ValueError, LookupError):
        return parsed("")


@lru_cache(maxsize=32)
def _without_bad_lines(source: bytes) -> ast.Module:
    lines = decode_source(source).split("\n")
    for _ in range(BAD_LINES_MAX):
        try:
            return parsed("\n".join(lines))
        except SyntaxError as error:
            if not error.lineno or error.lineno > len(lines):
                raise
            line = lines[error.lineno - 1]
            indent = line.removesuffix(line.lstrip())
            stand_in = indent + ("if True:" if line.rstrip().endswith(":") else "pass")
            lines[error.lineno - 1] = "" if stand_in == line else stand_in
    return parsed("")


def statements_of(scope: ast.AST) -> Iterator[ast.stmt]:
    """Yield the statements of a scope in their order, also those under `if`, `try` and `with`."""
    for child in ast.iter_child_nodes(scope):
        if isinstance(child, ast.stmt):
            yield child
        if isinstance(child, ast.stmt | ast.ExceptHandler | ast.match_case) and not isinstance(child, Scope):
            yield from statements_of(child)


@lru_cache(maxsize=256)
def bindings(scope: Scope, name: str) -> tuple[ast.stmt, ...]:
    """Return the statements of a scope that give `name` a value, or may do so by `import *`."""
    return tuple(statement for statement in statements_of(scope) if _binds(statement, name))


def _binds(node: ast.AST, name: str) -> bool:
    if isinstance(node, Function | ast.ClassDef):
        return node.name == name  # its body is another scope
    if isinstance(node, ast.alias):
        return (node.asname or node.name.partition(".")[0]) in (name, "*")
    if isinstance(node, ast.Name):
        return node.id == name and isinstance(node.ctx, ast.Store)
    if isinstance(node, ast.AnnAssign) and node.value is None:
        return False
    return any(_binds(child, name) for child in ast.iter_child_nodes(node) if not isinstance(child, ast.stmt))


def imports_all(node: ast.AST) -> bool:
    return isinstance(node, ast.ImportFrom) and node.names[0].name == "*"


def assigned_value(statement: ast.stmt) -> ast.expr | None:
    """Return the value of a plain assignment, but not of one that unpacks."""
    if isinstance(statement, ast.Assign) and not any(isinstance(to, ast.Tuple | ast.List) for to in statement.targets):
        return statement.value
    return statement.value if isinstance(statement, ast.AnnAssign) else None


def dotted_name(node: ast.AST) -> list[str]:
    """Return the parts of an expression such as `server.Store[int]`, or none if it is no name."""
    match node:
        case ast.Name(id=name):
            return [name]
        case ast.Attribute(value=owner, attr=name) if path := dotted_name(owner):
            return [*path, name]
        case ast.Subscript(value=generic):
            return dotted_name(generic)
    return []


class Project:
    """An adapter, and the modules that it can import from its own directory and from its project's root."""

    def __init__(self, adapter: Path) -> None:
        self.adapter = adapter
        self._directories = (adapter.parent, root_of(adapter.parent))

    def definitions(self, file: Path, path: Sequence[str], depth: int = DEPTH_MAX) -> list[Definition]:
        """Return all that a dotted name may stand for in a module.  There may be several under `if` or `try`."""
        if not path or depth == 0:
            return []
        found = []
        for statement in bindings(module_of(file), path[0]):
            found += self._follow(file, statement, path, depth - 1)
        return list(dict.fromkeys(found))

    def _follow(self, file: Path, statement: ast.stmt, path: Sequence[str], depth: int) -> list[Definition]:
        name, *rest = path
        itself = [Definition(file, statement)]
        if isinstance(statement, ast.Import | ast.ImportFrom):
            alias = next(alias for alias in statement.names if _binds(alias, name))
            original = alias.name.split(".") if alias.asname else [name]
            directories: Sequence[Path] = self._directories
            if isinstance(statement, ast.ImportFrom):
                original = [*filter(None, (statement.module or "").split(".")), *original]
                if statement.level:
                    directories = file.parents[statement.level - 1 : statement.level]
            imported = self._imported(directories, [*original, *rest], depth)
            return itself if imported is None else imported
        value = assigned_value(statement)
        if value is None:
            return [Definition(file, ast.Pass())] if rest else itself
        others = self.definitions(file, [*other, *rest], depth) if (other := dotted_name(value)) else []
        return others or [Definition(file, value)]

    def _imported(self, directories: Sequence[Path], path: Sequence[str], depth: int) -> list[Definition] | None:
        """Return None if no module of the project begins the dotted name."""
        for directory in directories:
            for length in reversed(range(1, len(path))):
                module = directory.joinpath(*path[:length])
                files = [module / "__init__.py", module.parent / f"{module.name}.py"]
                if file := next(filter(Path.is_file, files), None):
                    return self.definitions(file, path[length:], depth)
        return None
