"""Finds the files that a run needs.  A project may be large and private, so a file is taken only if something names it.

    the subject's file     its adapters, compose files and previous version, and the files in its `options`
    the plan               the modules of the user's workloads, faults, checkers and invariants
    a node's command       its programs, jars, scripts and settings
    a compose project      what its Dockerfiles copy, and what it mounts or includes
    code                   the modules that it imports, and the files that its strings name

Only the project's own files are taken.  A server on PATH and an installed package stay where they are.
`privacy` holds back the ignored ones, except for those that the user has chosen: the subject's file, the adapters,
compose files and programs that it names, and the paths of `--include`.
"""

from __future__ import annotations

import ast
import os
import re
import sys
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from itertools import combinations_with_replacement, islice
from pathlib import Path
from typing import Any

import msgspec

from checkers.history import ProgramEntry
from harness.pack.build_context import Build
from harness.pack.env_files import env_files_of
from harness.pack.ignored import DockerIgnores
from harness.pack.privacy import Privacy
from harness.plan.plan import Plan
from harness.run.programs.builds import FILES_MAX
from harness.run.programs.commands import start_commands
from harness.run.programs.imports import HARNESS_PACKAGES, SOURCE_BYTES_MAX, imports_of, is_installed, parse_source
from harness.run.programs.record import import_directories, paths_in, subject_versions
from harness.subjects.own_code import adapter_files, class_modules
from harness.subjects.subject import Subject, previous_of
from harness.support.errors import BadInput, require
from harness.support.named import root_of

_REFERENCE = re.compile(r'"([A-Za-z_][\w.]*):[A-Za-z_]\w*"')
_SCRIPTS = (".js", ".mjs", ".cjs", ".ts", ".rb", ".lua", ".php", ".pl", ".sh")
_WITH_NAMES = (*_SCRIPTS, ".yaml", ".yml")
_NEXT_TO_A_SCRIPT = ("package.json", "package-lock.json", "Gemfile")
_JAVA_SOURCES = (".", "src", "src/main/java")
_JAVA_BUILD_FILES = ("pom.xml", "build.gradle", "build.gradle.kts")


class Needs:
    """The `files` of a plan and its subject.  `python_path` has the directories from which the plan imports."""

    def __init__(
        self, plan: Plan, subject: Subject, programs: Sequence[ProgramEntry], run: Path, included: Sequence[Path] = ()
    ) -> None:
        self.root = root_of(subject.file.parent if subject.file else Path())
        self.files: dict[Path, None] = {}
        self.moved: dict[Path, Path] = {}
        """Where the reader must have a module that lies here on PYTHONPATH, or in an editable install."""
        self.packages: set[str] = set()
        self.outside: set[Path] = set()
        """What a command or a compose file names outside the project."""
        self.python_path: list[Path] = []
        self.env_files: set[Path] = set()
        """Those that a compose project names with `env_file`.  Only their stand-ins are packed."""
        self.included = [Path(os.path.normpath(path.parent.resolve() / path.name)) for path in included]
        self._homes = [self.root]
        self._given: list[Path] = []
        """The files of containers.  They join `files` last, because a file that is there has had its names followed."""
        self.privacy = Privacy(self.root, self.included, self._is_own)
        self.privacy.allowed.update(_programs_named_by(subject, programs))
        self._add_references(plan, subject, run)
        for version in _with_previous(plan, subject):
            self._add_subject(version, plan.cluster.nodes)
        for program in programs:
            if program.file and not program.on_path:
                self._add_named(Path(program.file), only_files=True)
        for given, path in zip(included, self.included, strict=True):
            require(path.exists(), str(given), "", "--include names it, but there is no such file or directory")
            is_near = self._is_own(path) or path in self.root.parents or any(f.is_relative_to(path) for f in self.files)
            require(is_near, str(given), "", f"--include names it, but it lies outside the project {self.root}")
            self._add_named(path, only_files=True)
        self.files |= dict.fromkeys(self._given)

    def _add_references(self, plan: Plan, subject: Subject, run: Path) -> None:
        """The plan's directories begin at the project in which the run was made, which usually has the store."""
        roots = dict.fromkeys([root_of(Path()), self.root, *run.resolve().parents])
        named = [Path(os.path.normpath(root / name)) for root in roots for name in plan.python_path]
        directories = list(dict.fromkeys([*map(Path, subject.python_path), *named]))
        parts = [plan.objects, plan.faults, plan.checks, plan.invariants, subject.types, subject.invariants]
        for module in dict.fromkeys(_REFERENCE.findall(msgspec.json.encode(parts).decode())):
            if module.partition(".")[0] not in HARNESS_PACKAGES or plan.python_path:
                self.python_path += self._add_python([], directories, [module])
        self.python_path = list(dict.fromkeys(self.python_path))

    def _add_subject(self, subject: Subject, nodes: int) -> None:
        assert subject.file is not None
        directory = subject.file.parent
        self._homes.append(root_of(directory))
        compose_files = [Path(os.path.normpath(file)) for file in subject.compose_files]
        self.privacy.allowed.update([subject.file, *adapter_files(subject), *compose_files])
        self._add(subject.file)
        for text in _strings_of([subject.options, *(choices.values for choices in subject.option_choices)]):
            self._add_named(directory / text, only_files=os.sep not in text)
        self._add_python([], [directory], class_modules(subject))
        for adapter in adapter_files(subject):
            self._homes.append(root_of(adapter.parent))
            self._add_python([adapter], import_directories(adapter))
        for start in start_commands(subject, nodes):
            for path in paths_in(start, subject):
                self._add_path(path)
        for file in compose_files:
            self._add(file)
        if subject.compose_project is not None:
            self._add_compose(subject.compose_project.config, compose_files)

    def _add_compose(self, config: dict[str, Any], compose_files: Sequence[Path]) -> None:
        builds = [Build(service["build"]) for service in config.get("services", {}).values() if service.get("build")]
        in_yaml = [file for file in self.files if file.suffix in (".yaml", ".yml")]  # with those that it includes
        for file in env_files_of({*compose_files, *in_yaml}, compose_files[0].parent):
            if self._is_own(file):
                self.env_files.add(file)
            else:
                self.outside.add(file)
        for build in builds:
            if not self._is_own(build.context):
                self.outside.add(build.context)
                continue
            for file in filter(None, (build.dockerfile, build.ignores.file)):
                self._add_path(file)
            self._add_below(build.context, build.reads, follows_names=False)
        for path in _paths_of_compose(config):
            if self._is_own(path) and path.is_dir():
                # A service that mounts its build's context has that build's files in mind.
                rules = [build.ignores for build in builds if build.context.is_relative_to(path)]
                self._add_below(path, builds=rules, follows_names=False)
            else:
                self._add_path(path)

    def _add_path(self, path: Path) -> None:
        if self._is_own(path):
            self._add_named(path)
        else:
            self.outside.add(path)

    def _is_own(self, path: Path) -> bool:
        is_in_environment = is_installed(path) or (sys.prefix != sys.base_prefix and path.is_relative_to(sys.prefix))
        return any(map(path.is_relative_to, self._homes)) and not is_in_environment

    def _add_python(self, files: list[Path], directories: Sequence[Path], modules: Iterable[str] = ()) -> list[Path]:
        """Return the directories from which modules came."""
        imports = imports_of(files, directories, modules)
        self.packages |= imports.packages
        for file, directory in imports.files.items():
            if not self.privacy.admits(file):
                continue
            if directory not in directories:
                self.moved[file] = self.root / file.relative_to(directory)
            if file not in self.files:
                self.files[file] = None
                self._add_named_by_python(file)
        return [directory if directory in directories else self.root for directory in imports.files.values()]

    def _add_named_by_python(self, file: Path) -> None:
        for text, is_path in _strings_in_code(parse_source(file)):
            for word in {text, *text.split()}:
                self._add_named(file.parent / word.lstrip("/"), only_files=not is_path, by=file)

    def _add_named(self, path: Path, *, only_files: bool = False, by: Path | None = None) -> None:
        """A directory above the file that names it is a place to start from, and not a thing that is needed."""
        with suppress(OSError, ValueError):  # most strings are no paths
            path = Path(os.path.normpath(path))
            if not self._is_own(path):
                return
            if path.is_file():
                self._add(path)
            elif path.is_dir() and not only_files and not (by and by.is_relative_to(path)):
                self._add_below(path)

    def _add_below(
        self,
        directory: Path,
        is_wanted: Callable[[Path], bool] = lambda path: True,
        *,
        builds: Sequence[DockerIgnores] = (),
        follows_names: bool = True,
    ) -> None:
        """A container sees only the files that it is given, so the names in these lead nowhere else."""
        for file in islice(self.privacy.files_below(directory, is_wanted, builds), FILES_MAX + 1):
            if follows_names:
                self._add(file)
            else:
                self._given.append(file)

    def _add(self, file: Path) -> None:
        if file in self.files or len(self.files) > FILES_MAX or not self.privacy.admits(file):
            return
        if file.suffix == ".py":
            self._add_python([file], import_directories(file))
            return
        self.files[file] = None
        if file.suffix == ".class":
            self._add_source_of(file)
        if file.suffix in _WITH_NAMES:
            self._add_named_by_text(file)

    def _add_source_of(self, compiled: Path) -> None:
        """Its reader will want the source, and the file that builds it.

        Any directory above a class may be the root of its packages, and any above that one may have the sources.
        """
        above = list(filter(self._is_own, compiled.parents))
        for classes, project in combinations_with_replacement(above, 2):
            name = compiled.relative_to(classes).with_suffix(".java")
            for sources in _JAVA_SOURCES:
                if (project / sources / name).is_file():
                    self._add(project / sources / name)
                    for build_file in _JAVA_BUILD_FILES:
                        self._add_named(project / build_file, only_files=True)
                    return

    def _add_named_by_text(self, file: Path) -> None:
        with file.open(encoding="utf-8", errors="replace") as stream:
            text = re.sub(r"(?m)^[ \t]*(?:#|//).*", "", stream.read(SOURCE_BYTES_MAX))  # a comment needs no file
        words = set(re.findall(r"[\w.][\w./-]*", text))
        if file.suffix in _SCRIPTS:  # `require("./node")` leaves out the ending
            words |= {*(word + file.suffix for word in words), *_NEXT_TO_A_SCRIPT}
        for word in sorted(words):
            self._add_named(file.parent / word, only_files=True)


def _with_previous(plan: Plan, subject: Subject) -> list[Subject]:
    """The copy of a subject's file still names its previous version, even if this plan does not start that."""
    versions = subject_versions(plan, subject)
    if subject.previous and len(versions) == 1:
        with suppress(BadInput):
            versions.append(previous_of(subject))
    return versions


def _programs_named_by(subject: Subject, programs: Sequence[ProgramEntry]) -> set[Path]:
    """A built program is usually ignored.  If the subject's file has it in its command, the user has named it."""
    words = (*subject.command, *subject.maelstrom_command) if subject.file else ()
    named = {Path(os.path.normpath(subject.directory / word)) for word in words}
    return {file for program in programs if (file := Path(program.file)) in named and file.is_file()}


def _strings_of(value: object) -> Iterator[str]:
    if isinstance(value, str) and value.strip("./"):
        yield value
    elif isinstance(value, dict | list):
        for item in value.values() if isinstance(value, dict) else value:
            yield from _strings_of(item)


def _strings_in_code(node: ast.AST, *, is_path: bool = False) -> Iterator[tuple[str, bool]]:
    """Yield each string, and whether the code uses it as a path.  `HERE / "a" / "b"` gives only "a/b"."""
    match node:
        case ast.Expr(value=ast.Constant()):  # a docstring
            return
        case ast.Constant(value=str(text)):
            yield text, is_path
            return
        case ast.BinOp(op=ast.Div(), right=ast.Constant(value=str())):
            parts = []
            while isinstance(node, ast.BinOp) and isinstance(node.op, ast.Div) and isinstance(node.right, ast.Constant):
                parts.append(str(node.right.value))
                node = node.left
            yield "/".join(reversed(parts)), not _is_on_a_node(node)
        case ast.Call(func=ast.Attribute(attr="with_name" | "joinpath" | "join"), args=arguments):
            is_path = "__file__" in ast.unparse(node)
            for argument in arguments:
                yield from _strings_in_code(argument, is_path=is_path)
    for child in ast.iter_child_nodes(node):
        yield from _strings_in_code(child)


def _is_on_a_node(directory: ast.AST) -> bool:
    return isinstance(directory, ast.Attribute) and directory.attr in ("data", "shared")


def _paths_of_compose(config: dict[str, Any]) -> Iterator[Path]:
    """A directory that a service writes is its disk, and each run begins with a copy of what is there."""
    for service in config.get("services", {}).values():
        yield from (Path(mount["source"]) for mount in service.get("volumes", ()) if mount["type"] == "bind")
    yield from (Path(entry["file"]) for entry in config.get("configs", {}).values() if "file" in entry)
