"""Finds code of the harness that asks which workload or which kind of subject it has.  `make check` runs it.

Both are data: other code reads the fields of `Workload` and of `SubjectKind`.  A name that is only passed on, as the
type of a sample, decides nothing, and is allowed.  Checkers define what the types mean, so they are not looked at.
"""

import ast
import sys
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
WORKLOAD_HOMES = (
    "plan/workloads/",
    "templates/",
    "subjects/maelstrom/",
    "backends/simulator/audit/drills/",
)
"""The templates have nodes of their own, which implement the types.  A protocol maps
its own workloads onto them.  A drill sends requests to the reference mesh, whose data types have the same names."""
KIND_HOMES = ("subjects/", "backends/registry.py")
SEE_PLANTED_BUGS = ("backends/simulator/kind.py", "backends/docker/kind.py", "search/known_bugs/corpus.py")
"""These compare a subject with REFERENCE, because the reference mesh keeps its kind with a planted bug."""
PACKAGE = "harness.plan.workloads"
SHARED = (f"{PACKAGE}.workload", f"{PACKAGE}.elements", f"{PACKAGE}.owned_keys.Keys")
"""These describe no single workload.  `Keys` is a table of the subject's file."""
HOMONYMS = {
    "log": ("explain/event_words.py", "subjects/adapter/log.py", "subjects/adapter/node.py"),
    "lease": ("subjects/claims.py",),
}
"""In these files, a workload's name is that of a node's event, or of a campaign."""


def complaints(root: Path) -> list[str]:
    harness = root / "harness"
    modules = {path.stem for path in (harness / "plan/workloads").glob("*.py") if "\nWORKLOAD = " in path.read_text()}
    found = []
    for path in sorted(harness.rglob("*.py")):
        name = path.relative_to(harness).as_posix()
        meant = {module for module in modules if name not in HOMONYMS.get(module, ())}
        for node in ast.walk(ast.parse(path.read_text())):
            if isinstance(node, (ast.Name, ast.Constant, ast.expr_context)):  # most nodes, and no rule is about them
                continue
            problems = [] if name.startswith(WORKLOAD_HOMES) else [*_workloads(node, meant)]
            problems += [] if name.startswith(KIND_HOMES) else _kinds(node, name)
            found += [f"harness/{name}:{node.lineno}: {problem}" for problem in problems]
    return found


def _workloads(node: ast.AST, modules: set[str]) -> Iterator[str]:
    for part in _deciding(node):
        if isinstance(part, ast.Constant) and part.value in (module.replace("_", "-") for module in modules):
            yield f'names the workload "{part.value}"; read a field of Workload'
    for imported in _imports(node):
        module = imported.removeprefix(f"{PACKAGE}.").partition(".")[0]
        if module in modules and imported.startswith(PACKAGE) and not imported.startswith(SHARED):
            yield f"imports the workload {module}; read a field of Workload"


def _deciding(node: ast.AST) -> list[ast.AST | None]:
    """Return the parts of a comparison, a pattern or a look-up, and of a list that one of them could use."""
    match node:
        case ast.Compare():
            return [node.left, *node.comparators]
        case ast.MatchValue():
            return [node.value]
        case ast.Subscript(value=ast.Name(id="BUNDLED" | "WORKLOADS")):
            return [node.slice]
        case ast.Dict():
            return [*node.keys]
        case ast.Tuple() | ast.List() | ast.Set() if len(node.elts) > 1:
            return [*node.elts]
        case ast.Assign():
            return [node.value]
    return []


def _kinds(node: ast.AST, file: str) -> Iterator[str]:
    advice = "read a field of subject.kind"
    if isinstance(node, ast.Attribute) and node.attr in ("python", "is_asyncio", "adapter", "name"):
        owner = ast.unparse(node.value)
        if node.attr in ("python", "is_asyncio") or (node.attr == "adapter" and not owner.endswith("plan")):
            yield f"reads {owner}.{node.attr}; {advice}"
        if node.attr == "name" and owner.endswith(".kind"):
            yield f"reads {owner}.name; {advice}"
    for imported in _imports(node):
        row = imported.removeprefix("harness.subjects.kinds")
        if row in ("", ".*", ".REFERENCE_MESH", ".CONTRACT", ".CLASS", ".SERVER", ".ASYNCIO"):
            yield f"imports {imported}; {advice}"
    compared = [node.left, *node.comparators] if isinstance(node, ast.Compare) else []
    if any(getattr(part, "id", "") == "REFERENCE" for part in compared) and file not in SEE_PLANTED_BUGS:
        yield f"compares with REFERENCE; {advice}"


def _imports(node: ast.AST) -> list[str]:
    if isinstance(node, ast.ImportFrom):
        return [f"{node.module}.{alias.name}" for alias in node.names]
    return [alias.name for alias in node.names] if isinstance(node, ast.Import) else []


if __name__ == "__main__":
    sys.exit("\n".join(complaints(ROOT)) or 0)
