"""Finds the optional actions that an adapter surely lacks, by reading its source.

A plan is made before any node starts, and the harness's process must not import an asyncio program.  So the adapter is
parsed, and not run.  The object with the actions is a server's `Client`, or what `start` makes and returns.  An action
is absent if that class and all its bases lie in the adapter or in modules beside it, and none of them uses the name.

In each doubt the action counts as present, as for a class from a library, a decorator or `__getattr__`.  If it is
absent after all, its operations are refused.  The opposite mistake would leave an action untested.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator
from functools import lru_cache
from pathlib import Path

from harness.subjects.adapter.adapter import OPTIONAL_ACTIONS

DEPTH_MAX = 10
"""Of bases and imports, which may form a circle."""
MAKE_ATTRIBUTES = frozenset({"__getattr__", "__getattribute__", "__new__", "__dict__", "setattr", "vars"})


class _Doubt(Exception):
    """The source does not show which methods the object has."""


def absent_actions(adapter: Path, *, is_asyncio: bool) -> set[str]:
    try:
        module = _parse(adapter)
        classes = list(_returned_classes(module)) if is_asyncio else ["Client"]
        names = _mentioned(module).union(*(_names_of_class(adapter, name, DEPTH_MAX) for name in classes))
    except _Doubt:
        return set()
    if not MAKE_ATTRIBUTES.isdisjoint(names):
        return set()
    return set(OPTIONAL_ACTIONS) - names


def _parse(file: Path) -> ast.Module:
    try:
        return _parsed(file.read_bytes())
    except (OSError, SyntaxError, ValueError, RecursionError):  # the run reports it
        raise _Doubt from None


@lru_cache(maxsize=16)
def _parsed(source: bytes) -> ast.Module:
    return ast.parse(source)


@lru_cache(maxsize=16)
def _mentioned(module: ast.Module) -> frozenset[str]:
    """Return all that the module defines or uses, also outside of its classes, as in `Client.cas = swap`."""
    names = set()
    for node in ast.walk(module):
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.alias):
            names.add(node.name)
        elif isinstance(node, ast.Name):
            names.add(node.id)
        elif isinstance(node, ast.Attribute):
            names.add(node.attr)
    return frozenset(names)


def _returned_classes(module: ast.Module) -> Iterator[str]:
    """Yield the names that `start` calls to make its result, as in `return Store()` or `store = Store()`."""
    start = _only_binding(module, "start")
    if not isinstance(start, ast.FunctionDef | ast.AsyncFunctionDef) or start.decorator_list:
        raise _Doubt
    results = [node.value for node in ast.walk(start) if isinstance(node, ast.Return)]
    if not results:
        raise _Doubt
    for result in results:
        made = result
        if isinstance(result, ast.Name):
            assignment = _only_binding(start, result.id)
            made = assignment.value if isinstance(assignment, ast.Assign) else None
        if not (isinstance(made, ast.Call) and isinstance(made.func, ast.Name)):
            raise _Doubt
        if any(_may_bind(statement, made.func.id) for statement in start.body):  # it is not the module's class
            raise _Doubt
        yield made.func.id


def _names_of_class(file: Path, name: str, depth: int) -> frozenset[str]:
    """Return what the modules of the class and of its bases mention."""
    if depth == 0:
        raise _Doubt
    module = _parse(file)
    binding = _only_binding(module, name)
    if isinstance(binding, ast.ImportFrom) and binding.module and not binding.level:
        original = next(alias.name for alias in binding.names if (alias.asname or alias.name) == name)
        sources = [(file.with_name(f"{binding.module}.py"), original)]
    elif isinstance(binding, ast.ClassDef) and not binding.decorator_list and not binding.keywords:
        sources = [(file, base.id) for base in binding.bases if isinstance(base, ast.Name)]
        if len(sources) < len(binding.bases):
            raise _Doubt
    else:
        raise _Doubt
    return _mentioned(module).union(*(_names_of_class(*source, depth - 1) for source in sources))


def _only_binding(scope: ast.Module | ast.FunctionDef | ast.AsyncFunctionDef, name: str) -> ast.stmt:
    """Return the one statement of the scope that gives `name` a value."""
    statements = [statement for statement in scope.body if _may_bind(statement, name)]
    if len(statements) != 1:
        raise _Doubt
    if isinstance(statements[0], ast.ImportFrom) and statements[0].names[0].name == "*":
        raise _Doubt
    return statements[0]


def _may_bind(node: ast.AST, name: str) -> bool:
    if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
        return node.name == name  # its body is another scope
    if isinstance(node, ast.alias):
        return (node.asname or node.name) in (name, "*")
    if isinstance(node, ast.Name):
        return node.id == name and isinstance(node.ctx, ast.Store)
    return any(_may_bind(child, name) for child in ast.iter_child_nodes(node))
