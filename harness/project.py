"""The user's project: what `[tool.knhk]` in its pyproject.toml says.  Every command and the pytest plugin ask here.

The project is the nearest directory, from the current one upwards, whose pyproject.toml has this table.  Without one,
the subject is the reference mesh, and corpus and store are in the current directory.
"""

from __future__ import annotations

import os
import re
from contextlib import suppress
from pathlib import Path
from typing import Any

import msgspec

from harness.plan.bundled import bundled, campaign_file
from harness.plan.reading import decode, read_bytes
from harness.support.errors import BadInput, require

PYPROJECT = "pyproject.toml"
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

    def own_campaigns(self) -> dict[str, Path]:
        """Return the campaigns in the project's folders, by name.  A TOML file with no key of a campaign is none."""
        found: dict[str, Path] = {}
        for folder in self.folders:
            said = f"{folder} is no directory"
            require(folder.is_dir(), PYPROJECT, "tool.knhk.campaigns", said)
            for path in sorted(folder.rglob("*.toml")):
                if (
                    path.is_file()
                    and path.name != PYPROJECT
                    and _CAMPAIGN_KEY.search(read_bytes(path).replace(b"\0", b""))
                ):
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
    source = str(_short(path))
    tool = decode(text, dict[str, Any], msgspec.toml.decode, source=source, kind="TOML").get("tool")
    if not isinstance(tool, dict) or "knhk" not in tool:
        return None
    try:
        return decode(tool["knhk"], _Table, msgspec.convert, source=source, kind="a table")
    except BadInput as error:
        keys = "" if error.place else f"; the keys are {', '.join(_Table.__struct_fields__)}"
        raise BadInput(source, f"tool.knhk.{error.place}".rstrip("."), error.problem + keys) from None


def _short(path: Path) -> Path:
    """Return the path from the current directory if it lies below it, because commands print these paths."""
    return path.relative_to(Path.cwd()) if path.is_relative_to(Path.cwd()) else path
