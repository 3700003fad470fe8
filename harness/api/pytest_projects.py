"""Which project a file of a pytest session belongs to.  One session may have several, as at a repository's root.

The *session's project* is that of pytest's root directory, or of the current directory.  An item of another project
runs in that project's root, and with that project's modules.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import chdir, contextmanager
from pathlib import Path

import pytest

from harness.project import Project, find_project, project_below, project_of_file
from harness.search.known_bugs.corpus import json_files
from harness.support.errors import BadInput
from harness.support.frames import is_installed
from harness.support.output import plain
from harness.support.places import HARNESS
from knhk_hidden import PACKAGES

_NOT_THE_USERS = {*sys.stdlib_module_names, *PACKAGES, "knhk"}
_SESSION = pytest.StashKey[Project]()
_BY_FOLDER = pytest.StashKey[dict[Path, Project]]()
_OWN_FILES = pytest.StashKey[dict[Path | None, set[Path]]]()


def use_project(config: pytest.Config) -> None:
    """Read the session's `[tool.knhk]`.  If `testpaths` leaves out the project's campaigns or its corpus, add them."""
    try:
        project = find_project(config.rootpath)
        project = project if project.root else find_project()
        own = _own_files(project, config)
    except BadInput as error:
        raise pytest.UsageError(plain(str(error))) from None
    config.stash[_SESSION] = project.absolute()  # a test may change the current directory
    if config.args_source is not config.ArgsSource.ARGS and config.invocation_params.dir.resolve() == project.root:
        searched = [Path(path).resolve() for path in config.args]
        config.args += [str(path) for path in sorted(own) if not any(map(path.is_relative_to, searched))]


def _own_files(project: Project, config: pytest.Config) -> set[Path]:
    """Return the project's campaigns and the files of its corpus.  Raises BadInput."""
    known = config.stash.setdefault(_OWN_FILES, {})
    if project.root not in known:
        files = (*json_files(project.corpus), *project.own_campaigns().values())
        known[project.root] = {path.parent.resolve() / path.name for path in files}
    return known[project.root]


def is_of_project(path: Path, config: pytest.Config) -> bool:
    """Whether the file is a campaign or a known bug of the project in which it lies, or of the session's."""
    try:
        projects = (project_of(config, path), project_of(config))
        own_files = [_own_files(project, config) for project in projects if project.root is not None]
    except BadInput as error:
        raise pytest.Collector.CollectError(plain(str(error))) from None
    return any(path.parent.resolve() / path.name in files for files in own_files)


def project_of(config: pytest.Config, path: Path | None = None) -> Project:
    """Return the project of a campaign, a known bug or a test, or else the session's.  Raises BadInput."""
    session = config.stash.get(_SESSION, Project())
    if path is None or config.getoption("--knhk-subject") or config.getoption("--knhk-replay"):
        return session
    known = config.stash.setdefault(_BY_FOLDER, {})
    if path.parent not in known:
        project = project_of_file(path, session)
        if project is None and session.root is None and path.resolve().is_relative_to(HARNESS.resolve()):
            project = project_below(config.invocation_params.dir)
        known[path.parent] = session if project is None else project.absolute()
    return known[path.parent]


@contextmanager
def in_project_of(config: pytest.Config, path: Path) -> Iterator[None]:
    """Run the block in the project of the file, if that is not the session's.  Raises BadInput."""
    project = project_of(config, path)
    if project.root in (None, project_of(config).root):
        yield
        return
    assert project.root is not None
    folders = list(dict.fromkeys([project.root, *([project.subject.parent] if project.subject else [])]))
    with chdir(project.root), _own_modules(folders):
        yield


@contextmanager
def _own_modules(folders: list[Path]) -> Iterator[None]:
    """Let imports in the block find the modules in `folders`, although another project has modules of these names."""
    names = {path.stem for folder in folders for path in folder.iterdir() if _is_module(path)}
    hidden = {
        name: sys.modules.pop(name)
        for name in list(sys.modules)
        if name.partition(".")[0] in names and (file := _users_file(name)) and not file.is_relative_to(folders[0])
    }
    known, search_path = set(sys.modules), sys.path.copy()
    sys.path[:0] = map(str, folders)
    try:
        yield
    finally:
        sys.path[:] = search_path
        for name in set(sys.modules) - known:
            if (file := _users_file(name)) and any(map(file.is_relative_to, folders)):
                del sys.modules[name]
        sys.modules.update(hidden)


def _is_module(path: Path) -> bool:
    return path.suffix == ".py" or (path / "__init__.py").is_file()


def _users_file(module: str) -> Path | None:
    """Return the module's file, unless it is one of Python, of an installed package, or of the harness."""
    file = getattr(sys.modules.get(module), "__file__", None)
    if not isinstance(file, str) or is_installed(file) or module.partition(".")[0] in _NOT_THE_USERS:
        return None
    return Path(file).resolve()
