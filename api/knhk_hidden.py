"""Lets a user's `harness`, `faults` or `checkers` live beside our packages.  This module imports none of them.

`sys.modules` has room for one module of each name.  So each of these names belongs to one side at a time: ours, or the
user's.  The other side's modules of that name, with their submodules, wait in `_aside`.  Code that has imported them
goes on working, because it holds the objects.  `_Finder` makes a new import find the side that has the name.

    process                        who has the names     exception
    pytest                         the user: `give_way`  our hooks and campaigns run inside `our_names`
    a program or client on a node  the user: `give_way`  none: all that we need there is imported before
    a simulated asyncio program    it: `lend_names`      our messages to the harness go inside `our_names`
    any other                      we                    the subject is imported inside `user_names`

If the user has no module of a name, its first import takes the name back for us.  So a project without such modules
sees no difference.

A subject may also import inside a function, long after it was loaded.  So if it has such a module, `_import` replaces
`__import__`, and gives each import statement the side of the file in which it stands.  `importlib.import_module` and
pickle do not pass there: they see the side that has the name.
"""

from __future__ import annotations

import builtins
import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder
from importlib.util import find_spec
from pathlib import Path
from types import ModuleType
from typing import Any, Literal

PACKAGES = {"checkers": "compose.py", "faults": "grudges.py", "harness": "embedded_mesh", "knhk_mesh": "effects.py"}
"""Each package, with a file or folder by which it is known."""
SHARED = ("checkers", "faults", "harness")
"""The names that a user may have chosen, too."""
_HERE = Path(__file__).resolve().parent
HOME = _HERE if (_HERE / "knhk_mesh").is_dir() else _HERE.parent
"""The folder with our packages.  An installation has this module there, too, and a checkout has it in api/."""

Side = Literal["ours", "user"]
_sides: dict[str, Side] = dict.fromkeys(SHARED, "ours")
_aside: dict[str, dict[str, ModuleType]] = {name: {} for name in SHARED}
_subject_modules: dict[str, ModuleSpec] = {}
"""The modules of the latest subject that have one of our names."""
_subject_directories: list[Path] = []
_hosts = 0
"""Above 0 while we run a user's code.  Nothing hides our packages from such code."""
_plain_import = builtins.__import__


def hidden_package(*directories: Path) -> str | None:
    """Return one line if such a module is on `sys.path` or in one of `directories`, else None."""
    for name, known_by in PACKAGES.items():
        spec = find_spec(name)
        found = [Path(spec.origin)] if spec is not None and spec.origin else []
        if spec is not None and not spec.origin:  # a folder without __init__.py comes before an editable install
            found = [Path(folder, "__init__.py") for folder in spec.submodule_search_locations or ()]
        candidates = (path for place in directories for path in (place / name / "__init__.py", place / f"{name}.py"))
        for path in (*found, *filter(Path.is_file, candidates)):
            if path.name != "__init__.py" or not path.with_name(known_by).exists():
                shown = path if path.exists() else path.parent
                return (
                    f"knhk-harness has a package {name}, too, and {shown} hides it: `import knhk` and the fixture"
                    " knhk_cluster work only if you give yours another name. Campaigns still run, in pytest and by"
                    " the command `knhk`"
                )
    return None


def take_names(*directories: Path) -> str | None:
    """Take the names for good, for a user who calls our API.  Return one line if that is impossible."""
    _take_free_names()
    return None if _hosts else hidden_package(*directories)


def give_way(*, to_subject_in: Sequence[Path] = ()) -> None:
    """Leave the names to the user's modules: to a subject, or else those names that we have not used yet."""
    global _hosts
    if to_subject_in:
        _note_subject(to_subject_in)
        _hosts += 1
    _install_finder()
    _turn({name: "user" for name in SHARED if to_subject_in or not _is_imported_as_ours(name)})


def lend_names(directories: Sequence[Path]) -> None:
    """Give a subject the names of which it has modules, in a process where our code goes on running."""
    global _hosts
    _hosts += 1
    _note_subject(directories)
    if _subject_modules:  # the simulator's finder must see each import first, and it asks the others
        sys.meta_path.remove(_Finder)
        sys.meta_path.insert(sys.meta_path.index(PathFinder), _Finder)
    _turn(dict.fromkeys(_subject_modules, "user"))
    show_our_submodules()


def is_lent(name: str) -> bool:
    """Return whether this top-level name now means a module of the subject."""
    return name in _subject_modules and _sides[name] == "user"


def show_our_submodules() -> None:
    """Below a lent name, show our modules where the subject has none.  msgspec reads annotations through them."""
    for top in filter(is_lent, SHARED):
        folders = _subject_modules[top].submodule_search_locations or []
        for name, module in _aside[top].items():
            paths = [Path(folder, *name.split(".")[1:]) for folder in folders]
            if name != top and not any(path.is_dir() or path.with_suffix(".py").is_file() for path in paths):
                sys.modules.setdefault(name, module)


@contextmanager
def our_names() -> Iterator[None]:
    """Inside the block, the names are ours."""
    given = [name for name in SHARED if _sides[name] == "user"]
    had_api = "knhk" in sys.modules
    try:
        with _names(given, "ours"):
            yield
    finally:
        if given and not had_api:  # the user's own `import knhk` must run again, because it takes the names
            _pop_family("knhk")


@contextmanager
def user_names(*directories: Path) -> Iterator[None]:
    """Inside the block, the user's modules in `directories` or on `sys.path` have their names."""
    _note_subject(directories)
    with _names(list(_subject_modules), "user"):
        yield


@contextmanager
def _names(names: Iterable[str], side: Side) -> Iterator[None]:
    global _hosts
    before = {name: _sides[name] for name in names}
    _turn(dict.fromkeys(before, side))
    _hosts += 1
    try:
        yield
    finally:
        _hosts -= 1
        _turn(before)


def _turn(sides: Mapping[str, Side]) -> None:
    for name, side in sides.items():
        if _sides[name] != side:
            leaving = _pop_family(name)
            sys.modules.update(_aside[name])
            _aside[name], _sides[name] = leaving, side


def _pop_family(top: str) -> dict[str, ModuleType]:
    family = [name for name in list(sys.modules) if name == top or name.startswith(f"{top}.")]
    return {name: sys.modules.pop(name) for name in family}


def _take_free_names() -> None:
    """A folder without __init__.py that nobody has imported does not keep a name: it may only hold data or scripts."""
    for name in SHARED:
        if _sides[name] == "user" and name not in sys.modules:
            spec = _user_spec(name)
            if spec is None or not spec.origin:
                _turn({name: "ours"})


def _is_ours(spec: ModuleSpec | None) -> bool:
    if spec is None or not spec.origin:
        return False
    origin = Path(spec.origin)
    return origin.name == "__init__.py" and origin.with_name(PACKAGES[spec.name]).exists()


def _is_imported_as_ours(name: str) -> bool:
    return _is_ours(getattr(sys.modules.get(name), "__spec__", None))


def _user_spec(name: str) -> ModuleSpec | None:
    """Find what `import name` would find if we were not installed."""
    entries = [*map(str, _subject_directories), *sys.path]
    path = [entry for entry in dict.fromkeys(entries) if not _is_ours(PathFinder.find_spec(name, [entry]))]
    for finder in sys.meta_path:
        if finder is _Finder or not hasattr(finder, "find_spec"):
            continue
        spec = finder.find_spec(name, path)
        if spec is None or _is_ours(spec):
            continue
        if spec.origin:
            return spec
        # Python would compute the folders anew from `sys.path`, and find our package there.
        folders = [Path(entry, name).absolute() for entry in path if Path(entry, name).is_dir()]
        if any(map(_has_modules, folders)):
            spec = ModuleSpec(name, None, is_package=True)
            spec.submodule_search_locations = list(map(str, folders))
            return spec
    return None


def _has_modules(folder: Path) -> bool:
    """A folder of data or of tests is not meant to be imported."""
    return any(not path.name.startswith(("test_", "conftest")) for path in folder.rglob("*.py"))


def _install_finder() -> None:
    if _Finder not in sys.meta_path:
        sys.meta_path.insert(0, _Finder)


class _Finder:
    @staticmethod
    def find_spec(name: str, path: object = None, target: object = None) -> ModuleSpec | None:
        if name not in SHARED:
            return None
        ours = PathFinder.find_spec(name, [str(HOME)])
        if _sides[name] == "ours" or ours is None:
            return ours
        return _user_spec(name) or ModuleSpec(name, _TakeBack(), origin=ours.origin, is_package=True)  # type: ignore[arg-type]


class _TakeBack:
    """Loads a name for which the user has no module: the import gives our package."""

    def create_module(self, spec: ModuleSpec) -> None:
        return None

    def exec_module(self, module: ModuleType) -> None:
        del sys.modules[module.__name__]
        _take_free_names()
        import_module(module.__name__)


def _note_subject(directories: Sequence[Path]) -> None:
    global _plain_import
    if directories:
        _subject_directories[:] = [directory.resolve() for directory in directories]
    for name in SHARED:
        spec, earlier = _user_spec(name), _subject_modules.pop(name, None)
        if earlier is not None and _places(earlier) != _places(spec) and _sides[name] == "ours":
            _aside[name] = {}  # one process may load several subjects
        if spec is not None:
            _subject_modules[name] = spec
    if _subject_modules:
        _install_finder()
        if builtins.__import__ is not _import:
            _plain_import, builtins.__import__ = builtins.__import__, _import


def _places(spec: ModuleSpec | None) -> list[Path]:
    """Return the file of a module, or the folders of a package."""
    if spec is None:
        return []
    return [Path(place).resolve() for place in spec.submodule_search_locations or [spec.origin or ""]]


def _import(name: str, globals: Any = None, locals: Any = None, fromlist: Any = (), level: int = 0) -> ModuleType:
    """Replaces `__import__`."""
    importer = globals or {}
    top = str(importer.get("__package__") if level else name).partition(".")[0]
    if top not in _subject_modules or "__file__" not in importer:
        return _plain_import(name, globals, locals, fromlist, level)
    if _is_of_subject(Path(importer["__file__"]).resolve()):
        with _names([top], "user"):
            if level or not _means_ours(name, fromlist or ()):
                return _plain_import(name, globals, locals, fromlist, level)
    with _names([top], "ours"):
        return _plain_import(name, globals, locals, fromlist, level)


def _is_of_subject(file: Path) -> bool:
    if any(file.is_relative_to(HOME / package) for package in (*PACKAGES, "api", "knhk")):
        return False
    if "site-packages" in file.parts:  # the project's directory may hold its virtual environment
        return False
    beside = [place.parent for spec in _subject_modules.values() for place in _places(spec)]
    return any(map(file.is_relative_to, [*_subject_directories, *beside]))


def _means_ours(name: str, fromlist: Sequence[str]) -> bool:
    """Whether the user's package lacks what is imported.  A subject may import `harness.node` beside its `harness/`."""
    top, _, below = name.partition(".")
    wanted = [below.partition(".")[0]] if below else [part for part in fromlist if part != "*"]
    folders = _subject_modules[top].submodule_search_locations or []
    lacking = [part for part in wanted if PathFinder.find_spec(part, list(folders)) is None]
    if not lacking:
        return False
    if below:  # an error must name the user's package, if ours has no such module either
        with _names([top], "ours"):
            return find_spec(f"{top}.{lacking[0]}") is not None
    module = import_module(top)
    return any(not hasattr(module, part) and PathFinder.find_spec(part, [str(HOME / top)]) for part in lacking)
