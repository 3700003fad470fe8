"""What an adapter's source shows: whether it starts a program, and which methods the object with the actions has.

That object is a server's `Client`, or what `start` makes and returns.  The source can mislead, so a started node
confirms the hooks that a plan depends on.
"""

from __future__ import annotations

import ast
from collections.abc import Iterable, Iterator
from functools import lru_cache
from pathlib import Path
from typing import NamedTuple

from harness.subjects.adapter.source import (
    DEPTH_MAX,
    Definition,
    Function,
    Project,
    assigned_value,
    bindings,
    dotted_name,
    imports_all,
    module_of,
    statements_of,
)

Assignment = ast.Assign | ast.AnnAssign
MAKE_ATTRIBUTES = frozenset({"__getattr__", "__getattribute__", "__new__", "__dict__", "setattr", "vars"})


class Lineage(NamedTuple):
    """A class and its bases, in the order in which a method is looked up."""

    classes: list[tuple[Path, ast.ClassDef]]
    is_complete: bool
    """False if a base lies outside the project, or a decorator or a metaclass may add methods."""


def starts_a_program(adapter: Path) -> bool:
    """Whether the adapter is that of an asyncio or threaded program.  A server's may have a helper named `start`."""
    project = Project(adapter)
    starts = [start.node for start in project.definitions(adapter, ["start"]) if not imports_all(start.node)]
    if not starts:
        return False
    is_named = not all(map(imports_all, bindings(module_of(adapter), "start")))
    if is_named and any(isinstance(start, ast.AsyncFunctionDef | ast.ImportFrom) for start in starts):
        return True
    commands = project.definitions(adapter, ["command"])
    if all(imports_all(command.node) for command in commands):  # without a command, a Client belongs to the program
        clients = project.definitions(adapter, ["Client"])
        return not commands or all(imports_all(client.node) for client in clients)
    return False


def has_hook(adapter: Path, name: str, *, is_asyncio: bool) -> bool:
    """Whether the object with the actions has this method, and it can be called with one argument.

    An action of a workload may have the same name, but needs a further argument for its object.  If the source does not
    show the object's class, a method of any class in the adapter counts.
    """
    project = Project(adapter)
    lineages = lineages_of_actions(adapter, is_asyncio=is_asyncio)
    answers = [_takes_one_argument(project, lineage, name) for lineage in lineages]
    if any(answer is not None for answer in answers):
        return any(answers)
    if all(map(_shows_all_methods, lineages)):
        return False
    classes = [node for node in ast.walk(module_of(adapter)) if isinstance(node, ast.ClassDef)]
    return any(_takes_one_argument(project, _lineage(project, Definition(adapter, node)), name) for node in classes)


def lineages_of_actions(adapter: Path, *, is_asyncio: bool) -> list[Lineage]:
    """Return one lineage for each class that the object with the actions may have."""
    project = Project(adapter)
    if is_asyncio:
        classes = [made for start in project.definitions(adapter, ["start"]) for made in _results(project, start)]
    else:
        classes = project.definitions(adapter, ["Client"])
    return [_lineage(project, definition) for definition in classes] or [Lineage([], is_complete=False)]


def _results(project: Project, start: Definition) -> Iterator[Definition]:
    """Yield what `start` calls to make its result, as in `return Store()` or `store = Store()`."""
    file, function = start
    if not isinstance(function, Function):
        yield start
        return
    unknown = Definition(file, function)
    if function.decorator_list:
        yield unknown
    for result in [node.value for node in statements_of(function) if isinstance(node, ast.Return)]:
        values = [result]
        if isinstance(result, ast.Name):
            values = [assigned_value(statement) for statement in bindings(function, result.id)]
        for value in values or [None]:
            path = dotted_name(value.func) if isinstance(value, ast.Call) else []
            is_of_the_module = path and not bindings(function, path[0])
            yield from (project.definitions(file, path) if is_of_the_module else []) or [unknown]


def _lineage(project: Project, definition: Definition, depth: int = DEPTH_MAX) -> Lineage:
    file, node = definition
    if not isinstance(node, ast.ClassDef) or depth == 0:
        return Lineage([], is_complete=False)
    classes = [(file, node)]
    is_complete = not node.decorator_list and not node.keywords
    for base in node.bases:
        # In `class Client(Client)`, the base is an earlier meaning of the name.
        meanings = [meaning for meaning in project.definitions(file, dotted_name(base)) if meaning != definition]
        inherited = [_lineage(project, meaning, depth - 1) for meaning in meanings]
        is_complete = is_complete and bool(inherited) and all(lineage.is_complete for lineage in inherited)
        classes += [entry for lineage in inherited for entry in lineage.classes]
    shared_bases_last = reversed(dict.fromkeys(reversed(classes)))
    return Lineage(list(shared_bases_last), is_complete)


def _shows_all_methods(lineage: Lineage) -> bool:
    return lineage.is_complete and all(MAKE_ATTRIBUTES.isdisjoint(mentioned(node)) for _, node in lineage.classes)


@lru_cache(maxsize=64)
def mentioned(scope: ast.AST) -> frozenset[str]:
    """Return all names that a module or a class defines or uses."""
    names = set()
    for node in ast.walk(scope):
        if isinstance(node, Function | ast.alias):
            names.add(node.name)
        elif isinstance(node, ast.Name):
            names.add(node.id)
        elif isinstance(node, ast.Attribute):
            names.add(node.attr)
    return frozenset(names)


def _takes_one_argument(project: Project, lineage: Lineage, name: str) -> bool | None:
    """Return None if no class of the lineage has the attribute."""
    for file, owner in lineage.classes:
        later = _assigned_to(_own_assignments(module_of(file)), owner.name, name)
        if members := later or bindings(owner, name):
            return _is_unary_method(project, file, owner, members[-1])
        in_methods = _assigned_to(_all_assignments(owner), "self", name)
        if in_methods:
            return not all(isinstance(assigned_value(statement), ast.Constant) for statement in in_methods)
    return None


@lru_cache(maxsize=32)
def _own_assignments(module: ast.Module) -> tuple[Assignment, ...]:
    """Return the assignments of a module, without those in its functions and classes."""
    return tuple(node for node in statements_of(module) if isinstance(node, Assignment))


@lru_cache(maxsize=64)
def _all_assignments(owner: ast.ClassDef) -> tuple[Assignment, ...]:
    """Return the assignments of a class, with those in its methods."""
    return tuple(node for node in ast.walk(owner) if isinstance(node, Assignment))


def _assigned_to(assignments: Iterable[Assignment], owner: str, name: str) -> list[ast.stmt]:
    """Return the assignments such as `Client.sign = ...` or `self.sign = ...`."""
    found: list[ast.stmt] = []
    for node in assignments:
        targets = node.targets if isinstance(node, ast.Assign) else [node.target]
        if [owner, name] in map(dotted_name, targets):
            found.append(node)
    return found


def _is_unary_method(project: Project, file: Path, owner: ast.ClassDef, member: ast.stmt) -> bool:
    """A value whose signature the source does not show counts as such a method."""
    meaning: ast.AST = assigned_value(member) or member
    if path := dotted_name(meaning):
        meanings = [*bindings(owner, path[0]), *(found.node for found in project.definitions(file, path))]
        meaning = meanings[0] if meanings else meaning
    if not isinstance(meaning, Function):
        return not isinstance(meaning, ast.Constant)
    decorators = {part for decorator in meaning.decorator_list for part in dotted_name(decorator)}
    if not decorators.isdisjoint(("property", "cached_property")):
        return True
    given = 1 if "staticmethod" in decorators else 2
    parameters = meaning.args
    positional = len(parameters.posonlyargs) + len(parameters.args)
    has_room = given <= positional or parameters.vararg is not None
    needs_more = positional - len(parameters.defaults) > given or None in parameters.kw_defaults
    return has_room and not needs_more
