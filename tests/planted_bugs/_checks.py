"""Plants the bugs of checks.toml: removes one check of the mesh, or lets it apply only the first time.

The check's expression is wrapped in the source of its module while that is imported.  The files stay as they are.

In the bug NAME_once, each node remembers the `item` that it has refused, such as a commit, and lets the same item pass
the next time.  This is the hardest form to find.  A Byzantine node that gets past it also gets past a check that
applies once for each peer, each author or each node.
"""

import sys
import tomllib
from importlib.machinery import PathFinder, SourceFileLoader
from pathlib import Path

HERE = Path(__file__).resolve().parent
MESH = HERE.parent.parent / "knhk_mesh"
CHECKS = tomllib.loads((HERE / "checks.toml").read_text(encoding="utf-8"))
FORMS = ("removed", "once")
WRAPPERS = {
    "refuses": "(({expression}) and {applies})",
    "requires": "(({expression}) or not {applies})",
    "calls": "({applies} and {expression})",
    "catches": "({expression} if {applies} else ())",
}
"""How each kind of expression is switched off: a condition for refusing or for accepting, a call, an `except`."""


def names_a_bug(name: str) -> bool:
    check, _, form = name.rpartition("_")
    return check in CHECKS and form in FORMS


def planted_source(check: dict) -> str:
    """The source of the check's module, in which the check depends on `_applies`.  Raises ValueError if it is gone."""
    source = (MESH / check["file"]).read_text(encoding="utf-8")
    (kind,) = WRAPPERS.keys() & check.keys()
    expression = check[kind]
    anchor = check.get("after", expression)
    if source.count(anchor) != 1:
        raise ValueError(f"{check['file']} has {anchor!r} {source.count(anchor)} times, and not once")
    begin = source.index(anchor) + len(check.get("after", ""))
    at = source.index(expression, begin)
    applies = f"_applies({check.get('item', 'None')})"
    wrapped = WRAPPERS[kind].format(expression=expression, applies=applies)
    if "instead" in check:
        wrapped = f"(({expression}) or (({check['instead']}) and not {applies}))"
    return source[:at] + wrapped + source[at + len(expression) :]


class FirstTime:
    """Says whether the node that is reading a frame meets an item for the first time."""

    def __init__(self) -> None:
        self._seen: set[str] | None = None

    def __call__(self, item: object) -> bool:
        if self._seen is None:  # a node reads its journal, or a Byzantine strategy uses the mesh's code
            return True
        is_new = repr(item) not in self._seen
        self._seen.add(repr(item))
        return is_new

    def follow_nodes(self) -> None:
        from knhk_mesh.node import Node

        receive = Node.receive

        def remembering(node, *arguments):
            self._seen = vars(node).setdefault("_seen_items", set())
            try:
                return receive(node, *arguments)
            finally:
                self._seen = None

        Node.receive = remembering


def plant(name: str) -> None:
    """Call this before the mesh is imported."""
    check_name, _, form = name.rpartition("_")
    path, source = MESH / CHECKS[check_name]["file"], planted_source(CHECKS[check_name])
    first_time = FirstTime()

    class Loader(SourceFileLoader):
        def exec_module(self, module):
            module._applies = first_time if form == "once" else lambda item: False
            exec(compile(source, path, "exec"), vars(module))

    class Finder:
        @staticmethod
        def find_spec(module_name, search_path, target=None):
            spec = PathFinder.find_spec(module_name, search_path) if module_name.startswith("knhk_mesh.") else None
            if spec is not None and spec.origin is not None and Path(spec.origin).resolve() == path:
                spec.loader = Loader(module_name, spec.origin)
            return spec

    sys.meta_path.insert(0, Finder)
    first_time.follow_nodes()
