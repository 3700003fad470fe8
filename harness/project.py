"""The user's project: what `[tool.knhk]` in its pyproject.toml says.  Every command and the pytest plugin ask here.

The project is the nearest directory, from the current one upwards, whose pyproject.toml has this table.  Without one,
the subject is the reference mesh, and corpus and store are in the current directory.  A campaign or a known bug finds
its project in the same way, from its own path.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from contextlib import suppress
from itertools import islice
from pathlib import Path
from typing import Any

import msgspec

from harness.plan.bundled import bundled, campaign_file
from harness.plan.reading import decode, read_bytes
from harness.support.errors import BadInput, require
from harness.support.places import HARNESS, ROOT, in_checkout
from harness.support.toml_file import TomlFile

PYPROJECT = "pyproject.toml"
SUBJECT_FILE = "subject.toml"
SIGHT_DEPTH, SIGHT_FOLDERS = 4, 2000
"""How far a command outside any project looks for one below the current directory."""
_NOT_SEARCHED = ("node_modules", "__pycache__", "target", "vendor")
_CAMPAIGN_KEY = re.compile(rb"(?m)^\W*(shows?|workloads?|faults?|cluster|load|checks?|expect|one_of)\W*[=.\]]")


class _Table(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    subject: str | None = None
    campaigns: tuple[str, ...] | str | None = None
    corpus: str = "corpus"
    store: str = "store"
    modules: tuple[str, ...] = ()


class Project(msgspec.Struct, frozen=True, kw_only=True):
    """The settings of a project.  `root` is None without `[tool.knhk]`, and `subject` for the reference mesh."""

    root: Path | None = None
    subject: Path | None = None
    folders: tuple[Path, ...] = ()
    corpus: Path = Path("corpus")
    store: Path = Path("store")
    modules: tuple[str, ...] = ()
    """The modules from which `check` may import the checkers that a stored run names."""

    def absolute(self) -> Project:
        """Return the same project with paths that hold in any directory."""
        return msgspec.structs.replace(
            self,
            subject=self.subject and self.subject.resolve(),
            folders=tuple(folder.resolve() for folder in self.folders),
            corpus=self.corpus.resolve(),
            store=self.store.resolve(),
        )

    def lists(self, path: Path) -> bool:
        """Whether the path lies in the project's corpus, or in one of its folders of campaigns."""
        return any(path.resolve().is_relative_to(folder.resolve()) for folder in (self.corpus, *self.folders))

    def own_campaigns(self) -> dict[str, Path]:
        """Return the campaigns in the project's folders, by name.  A TOML file with no key of a campaign is none."""
        found: dict[str, Path] = {}
        for folder in self.folders:
            said = f"{folder} is no directory"
            source = TomlFile(PYPROJECT, self.root / PYPROJECT) if self.root else PYPROJECT
            require(folder.is_dir(), source, "tool.knhk.campaigns", said)
            for path in sorted(folder.rglob("*.toml")):
                if path.is_file() and path.name != PYPROJECT and _CAMPAIGN_KEY.search(read_bytes(path)):
                    other = found.setdefault(path.stem, path)
                    require(other.samefile(path), str(path), "", f"has the same name as {other}; rename one of them")
        return found

    def campaigns(self) -> list[Path]:
        """Return the project's campaigns, then the bundled ones."""
        return [*self.own_campaigns().values(), *bundled().values()]

    def campaign_file(self, named: Path) -> Path:
        """Return the file of a campaign, by its path or its name.  The project's names come before the bundled ones."""
        if named.is_file():
            return named
        own = self.own_campaigns()
        return own.get(str(named)) or campaign_file(named, own)

    def backend(self, subject: Path | None) -> str:
        """Return the default backend: the simulator, unless it cannot run the project's subject.

        `subject` is the one that an option names instead.
        """
        from harness.subjects.subject import default_backend, read_subject  # slow, and `check` needs no subject

        return default_backend(read_subject(subject or self.subject))


def find_project(start: Path = Path()) -> Project:
    """Return the project that the directory `start` belongs to.  Raises BadInput."""
    start = start.resolve()
    for root in (start, *start.parents):
        table = _table(root / PYPROJECT)
        if table is None:
            continue
        named = (table.campaigns,) if isinstance(table.campaigns, str) else table.campaigns
        if named is None:
            named = ("campaigns",) if (root / "campaigns").is_dir() else ()
        return Project(
            root=root,
            subject=None if table.subject is None else _short(root / table.subject),
            folders=tuple(_short(root / folder) for folder in named),
            corpus=_short(root / table.corpus),
            store=_short(root / table.store),
            modules=table.modules,
        )
    return Project()


def project_of_file(file: Path, current: Project) -> Project | None:
    """Return the project in which a campaign, a known bug or a run lies.  Raises BadInput.

    Return None if the file is for any project: if it is bundled, or lies in no project with a subject, or is shared
    by a project that has the `current` one inside it.
    """
    folder = file if file.is_dir() else file.parent
    if folder.resolve().is_relative_to(HARNESS.resolve()):  # the user's environment may lie in a project
        return None
    project = find_project(folder)
    is_inside_current = current.root is not None and project.root is not None and current.root in project.root.parents
    if current.root is not None and current.lists(folder) and not is_inside_current:
        return current
    if project.root is None or project.subject is None:
        return None
    is_shared = current.root is not None and project.root in current.root.parents and not project.lists(folder)
    return None if is_shared else project


def project_below(start: Path) -> Project | None:
    """Return the project with a subject that lies below `start`.  Raises BadInput if there are several."""
    if (start / SUBJECT_FILE).exists():
        return None
    projects = [project for project in _projects_below(start) if project.subject is not None]
    if len(projects) > 1:
        folders = ", ".join(str(_short(project.root or start)) for project in projects)
        raise BadInput("", "", f"there are several projects here: {folders}; go to one of them, or name its campaigns")
    return next(iter(projects), None)


def subjects_in_sight(start: Path) -> list[Path]:
    """Return the subject files at `start` and below it, as far as their names or their projects tell."""
    by_name = [folder / SUBJECT_FILE for folder in folders_in_sight(start) if os.path.lexists(folder / SUBJECT_FILE)]
    with suppress(BadInput):  # a mistake in another project must not stop this command
        return [*by_name, *(project.subject for project in _projects_below(start) if project.subject is not None)]
    return by_name


def _projects_below(start: Path) -> Iterator[Project]:
    return (find_project(folder) for folder in folders_in_sight(start) if _table(folder / PYPROJECT) is not None)


def folders_in_sight(start: Path) -> Iterator[Path]:
    """Yield `start` and the folders below it, the nearest first.  Our own checkout has only examples there."""
    yield start
    if in_checkout() and start.resolve() == ROOT:
        return
    level, left = [start], SIGHT_FOLDERS
    for _ in range(SIGHT_DEPTH):
        level = list(islice((child for folder in level for child in _subfolders(folder)), left))
        left -= len(level)
        yield from level


def _subfolders(folder: Path) -> list[Path]:
    """Leave out hidden folders, links and Python's environments."""
    try:
        with os.scandir(folder) as entries:
            names = sorted(entry.name for entry in entries if entry.is_dir(follow_symlinks=False))
    except OSError:
        return []
    visible = (folder / name for name in names if not name.startswith(".") and name not in _NOT_SEARCHED)
    return [child for child in visible if not os.access(child / "pyvenv.cfg", os.F_OK)]


def likely_store(start: Path = Path()) -> Path:
    """Return the project's store, even if its settings have a mistake."""
    for root in (start.resolve(), *start.resolve().parents):
        try:
            table = _table(root / PYPROJECT)
        except BadInput:
            return root / _store_despite_mistake(root / PYPROJECT)
        if table is not None:
            return root / table.store
    return Project().store


def _store_despite_mistake(path: Path) -> Path:
    """The file may not even be TOML, so look for the line."""
    with suppress(OSError):
        table = path.read_text(encoding="utf-8", errors="replace").partition("[tool.knhk]")[2]
        if found := re.search(r"""^\s*store\s*=\s*["']([^"'\0\n]+)""", table, re.MULTILINE):
            return Path(found[1])
    return Project().store


def in_project(file: Path) -> str:
    """Return the path of `file` from the root of its project or repository; "" if it has neither."""
    for root in file.parents:
        if os.path.lexists(root / PYPROJECT) or os.path.lexists(root / ".git"):
            return file.relative_to(root).as_posix()
    return ""


def _table(path: Path) -> _Table | None:
    if not os.access(path, os.R_OK) or not path.is_file():
        return None
    text = read_bytes(path)
    if b"knhk" not in text:  # errors in the file of an unrelated project must not stop a command
        return None
    source = TomlFile(str(_short(path)), text)
    tool = decode(text, dict[str, Any], msgspec.toml.decode, source=source, kind="TOML").get("tool")
    if not isinstance(tool, dict) or "knhk" not in tool:
        return None
    return decode(tool["knhk"], _Table, msgspec.convert, source=source, kind="a table", under="tool.knhk")


def _short(path: Path) -> Path:
    """Return the path from the current directory if it lies below it, because commands print these paths."""
    return path.relative_to(Path.cwd()) if path.is_relative_to(Path.cwd()) else path
