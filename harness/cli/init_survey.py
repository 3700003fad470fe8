"""What `init` finds in a folder that has no subject file yet: a compose project, an adapter, or tests of a CRDT."""

from __future__ import annotations

import ast
from itertools import islice
from pathlib import Path

from harness.project import folders_in_sight
from harness.run.records.store import COUNTED, PLAN, SEARCHES
from harness.subjects.adapter.source import Function, bindings, module_of

COMPOSE_NAMES = ("compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml")
"""In the order in which Compose prefers them."""
ADAPTER = "adapter.py"
TYPE_OF_METHOD = {
    "effects": "job-queue",
    "dequeue": "queue",
    "txn": "list-append",
    "poll": "log",
    "acquire": "lock",
    "remove": "orset",
    "add": "gset",
    "write": "register",
}
"""The first of these methods that an adapter has tells its type."""
FILES_MAX = 200


def compose_files_in(directory: Path) -> list[Path]:
    """Return the files that `docker compose` would read in this folder: the main one, and its override."""
    main = next((directory / name for name in COMPOSE_NAMES if (directory / name).is_file()), None)
    if main is None:
        return []
    overrides = (main.with_suffix(f".override{suffix}") for suffix in (".yml", ".yaml"))
    return [main, *islice(filter(Path.is_file, overrides), 1)]


def other_compose_files(directory: Path) -> list[Path]:
    """Return the compose files with other names, or in the folders below.  Only the user knows which are meant."""
    return [file for folder in folders_in_sight(directory) for file in sorted(folder.glob("*compose*.y*ml"))]


def type_of_adapter(directory: Path) -> str | None:
    """Return the type that adapter.py seems to serve.  Return None if there is no such file, or it is not for us."""
    module = module_of(directory / ADAPTER)
    if not bindings(module, "command") and not bindings(module, "start"):
        return None
    methods = {node.name for node in ast.walk(module) if isinstance(node, Function)}
    return next((type for method, type in TYPE_OF_METHOD.items() if method in methods), None)


def has_tests_of_laws(directory: Path) -> bool:
    """Whether a test file imports `laws`.  Such a test needs no subject."""
    files = (file for folder in folders_in_sight(directory) for file in sorted(folder.glob("*test*.py")))
    statements = (statement for file in islice(files, FILES_MAX) for statement in bindings(module_of(file), "laws"))
    return any(isinstance(statement, ast.ImportFrom) and statement.module == "knhk" for statement in statements)


def free_name(directory: Path, name: str) -> str:
    """Return the name for one of our folders.  An application may have its own `store` or `campaigns`."""
    folder = directory / name
    if not folder.is_dir() or _is_store(folder):
        return name
    files = (path for path in islice(folder.rglob("*"), FILES_MAX) if path.is_file() and not path.name.startswith("."))
    suffixes = {file.suffix for file in files}
    is_ours = not suffixes or {"campaigns": ".toml", "corpus": ".json"}.get(name) in suffixes
    return name if is_ours else f"knhk-{name}"


def _is_store(folder: Path) -> bool:
    return any(next(folder.glob(pattern), None) for pattern in (COUNTED, SEARCHES, "nights", f"*/*/{PLAN}"))
