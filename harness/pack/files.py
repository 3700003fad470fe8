"""Finds the files of the sender's project that are needed to replay a run.  This is the first step of `knhk pack`.

The *sender* is the user who packs the run for someone else.  The *subject file* describes the system under test, and
the *plan* lists the run's operations, faults and checks.

A project may be large and private, so a file is taken only if something refers to it.  The search follows these
references, starting from the subject file and the plan:

    the subject file     its adapters, compose files and previous version, and the files in its `options`
    the plan             the modules of the user's workloads, faults, checkers and invariants
    a node's command     its programs, jars, scripts and config files
    a compose project    what its Dockerfiles copy, and what it mounts or includes
    code                 the modules that it imports, and the files that its strings name

Only files in the project are taken, so a server on PATH or an installed package is not.  `privacy` withholds ignored
files, unless the user has chosen them: the subject file, the adapters, compose files and programs that it names, and
the paths given to `--include`.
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

_PYTHON_REFERENCE = re.compile(r'"([A-Za-z_][\w.]*):[A-Za-z_]\w*"')
"""Matches a JSON string of the form "module:name"."""
_SCRIPT_SUFFIXES = (".js", ".mjs", ".cjs", ".ts", ".rb", ".lua", ".php", ".pl", ".sh")
_SUFFIXES_SEARCHED_FOR_PATHS = (*_SCRIPT_SUFFIXES, ".yaml", ".yml")
_SCRIPT_MANIFESTS = ("package.json", "package-lock.json", "Gemfile")
_JAVA_SOURCE_ROOTS = (".", "src", "src/main/java")
_JAVA_BUILD_FILES = ("pom.xml", "build.gradle", "build.gradle.kts")


class RequiredFiles:
    """The files that a plan and its subject need.  The constructor finds them, and raises BadInput or OSError.

    `programs` are the executables of the run, `run` is its directory in the store, and `included` has the paths of
    `--include`.
    """

    def __init__(
        self, plan: Plan, subject: Subject, programs: Sequence[ProgramEntry], run: Path, included: Sequence[Path] = ()
    ) -> None:
        self.root = root_of(subject.file.parent if subject.file else Path())
        self.run = run
        self.files: dict[Path, None] = {}
        """The required files, as an ordered set."""
        self.moved: dict[Path, Path] = {}
        """The new path of each module that the sender imports through PYTHONPATH or an editable install."""
        self.packages: set[str] = set()
        """The installed Python packages that the code imports."""
        self.outside: set[Path] = set()
        """The paths outside the project that a command or a compose file names."""
        self.python_path: list[Path] = []
        """The directories from which the plan imports modules."""
        self.env_files: set[Path] = set()
        """The files that a compose project names under `env_file`.  They are packed only with placeholders."""
        self.included = [Path(os.path.normpath(path.parent.resolve() / path.name)) for path in included]
        self._project_roots = [self.root]
        self._container_files: list[Path] = []
        """The files that a container's build or mount uses.  The references in them are not followed.

        They join `files` last.  Otherwise `_add_file` would skip one that other code needs too, and miss its imports.
        """
        self.privacy = Privacy(self.root, self.included, self._is_in_project)
        self.privacy.allowed.update(_programs_named_by(subject, programs))
        self._add_plan_modules(plan, subject, run)
        for version in _subject_versions(plan, subject):
            self._add_subject(version, plan.cluster.nodes)
        for program in programs:
            if program.file and not program.on_path:
                self._add_if_present(Path(program.file), only_files=True)
        for given, path in zip(included, self.included, strict=True):
            self._add_included(path, str(given))
        self.files |= dict.fromkeys(self._container_files)

    def _add_included(self, path: Path, argument: str) -> None:
        """Add a file given to `--include`.  A directory adds nothing: it only lifts the ignore rules below it."""
        require(path.exists(), argument, "", "--include names it, but there is no such file or directory")
        contains_required_files = path in self.root.parents or any(file.is_relative_to(path) for file in self.files)
        is_relevant = self._is_in_project(path) or contains_required_files
        require(is_relevant, argument, "", f"--include names it, but it lies outside the project {self.root}")
        self._add_if_present(path, only_files=True)

    def _add_plan_modules(self, plan: Plan, subject: Subject, run: Path) -> None:
        """Add the modules that the plan and the subject file refer to as "module:name".

        `plan.python_path` is relative to the project in which the run was made.  That project is not recorded, but it
        usually contains the store, so the parents of `run` are tried, too.
        """
        roots = dict.fromkeys([root_of(Path()), self.root, *run.resolve().parents])
        named = [Path(os.path.normpath(root / name)) for root in roots for name in plan.python_path]
        directories = list(dict.fromkeys([*map(Path, subject.python_path), *named]))
        parts = [plan.objects, plan.faults, plan.checks, plan.invariants, subject.types, subject.invariants]
        for module in dict.fromkeys(_PYTHON_REFERENCE.findall(msgspec.json.encode(parts).decode())):
            if module.partition(".")[0] not in HARNESS_PACKAGES or plan.python_path:
                self.python_path += self._add_python([], directories, [module])
        self.python_path = list(dict.fromkeys(self.python_path))

    def _add_subject(self, subject: Subject, nodes: int) -> None:
        """Add a subject file, and everything that it and the commands of its nodes refer to."""
        assert subject.file is not None
        directory = subject.file.parent
        self._project_roots.append(root_of(directory))
        compose_files = [Path(os.path.normpath(file)) for file in subject.compose_files]
        self.privacy.allowed.update([subject.file, *adapter_files(subject), *compose_files])
        self._add_file(subject.file)
        for text in _strings_in_options([subject.options, *(choices.values for choices in subject.option_choices)]):
            self._add_if_present(directory / text, only_files=os.sep not in text)
        self._add_python([], [directory], class_modules(subject))
        for adapter in adapter_files(subject):
            self._project_roots.append(root_of(adapter.parent))
            self._add_python([adapter], import_directories(adapter))
        for start in start_commands(subject, nodes):
            for path in paths_in(start, subject):
                self._add_or_note_outside(path)
        for file in compose_files:
            self._add_file(file)
        if subject.compose_project is not None:
            self._add_compose(subject.compose_project.config, compose_files)

    def _add_compose(self, config: dict[str, Any], compose_files: Sequence[Path]) -> None:
        """Add the env files, build inputs and mounts of a compose project.  `config` is its resolved form."""
        builds = [Build(service["build"]) for service in config.get("services", {}).values() if service.get("build")]
        # A compose file may include any of these YAML files, which may name further env files.
        yaml_files = [file for file in self.files if file.suffix in (".yaml", ".yml")]
        for file in env_files_of({*compose_files, *yaml_files}, compose_files[0].parent):
            if self._is_in_project(file):
                self.env_files.add(file)
            else:
                self.outside.add(file)
        for build in builds:
            if not self._is_in_project(build.context):
                self.outside.add(build.context)
                continue
            for file in filter(None, (build.dockerfile, build.ignores.file)):
                self._add_or_note_outside(file)
            self._add_directory(build.context, build.reads, follow_references=False)
        for path in _mounted_paths(config):
            if self._is_in_project(path) and path.is_dir():
                # If a service mounts a build context, the .dockerignore of that build applies to the mount, too.
                rules = [build.ignores for build in builds if build.context.is_relative_to(path)]
                self._add_directory(path, builds=rules, follow_references=False)
            else:
                self._add_or_note_outside(path)

    def _add_or_note_outside(self, path: Path) -> None:
        if self._is_in_project(path):
            self._add_if_present(path)
        else:
            self.outside.add(path)

    def _is_in_project(self, path: Path) -> bool:
        """Return whether the path is in the project, and not in a virtual environment or an installed package."""
        is_in_environment = is_installed(path) or (sys.prefix != sys.base_prefix and path.is_relative_to(sys.prefix))
        return any(map(path.is_relative_to, self._project_roots)) and not is_in_environment

    def _add_python(self, files: list[Path], directories: Sequence[Path], modules: Iterable[str] = ()) -> list[Path]:
        """Add Python files and modules with all that they import.  Return the directories that they came from."""
        imports = imports_of(files, directories, modules)
        self.packages |= imports.packages
        for file, directory in imports.files.items():
            if not self.privacy.admits(file):
                continue
            if directory not in directories:
                self.moved[file] = self.root / file.relative_to(directory)
            if file not in self.files:
                self.files[file] = None
                self._add_paths_in_python(file)
        return [directory if directory in directories else self.root for directory in imports.files.values()]

    def _add_paths_in_python(self, file: Path) -> None:
        """Add the files that the string literals of a Python file name, relative to that file."""
        for text, is_path in _strings_in_code(parse_source(file)):
            for word in {text, *text.split()}:
                self._add_if_present(file.parent / word.lstrip("/"), only_files=not is_path, named_in=file)

    def _add_if_present(self, path: Path, *, only_files: bool = False, named_in: Path | None = None) -> None:
        """Add a file or a directory, if the path exists in the project.

        A directory that contains the file `named_in` is skipped: code names it only to build other paths.
        """
        with suppress(OSError, ValueError):  # most strings are not paths
            path = Path(os.path.normpath(path))
            if not self._is_in_project(path):
                return
            if path.is_file():
                self._add_file(path)
            elif path.is_dir() and not only_files and not (named_in and named_in.is_relative_to(path)):
                self._add_directory(path)

    def _add_directory(
        self,
        directory: Path,
        is_wanted: Callable[[Path], bool] = lambda path: True,
        *,
        builds: Sequence[DockerIgnores] = (),
        follow_references: bool = True,
    ) -> None:
        """Add the wanted files below a directory.

        `follow_references` is false for the files of a container, which cannot reach any further files of the project.
        """
        for file in islice(self.privacy.files_below(directory, is_wanted, builds), FILES_MAX + 1):
            if follow_references:
                self._add_file(file)
            else:
                self._container_files.append(file)

    def _add_file(self, file: Path) -> None:
        """Add a file unless it is withheld, and follow the references in it."""
        if file in self.files or len(self.files) > FILES_MAX or not self.privacy.admits(file):
            return
        if file.suffix == ".py":
            self._add_python([file], import_directories(file))
            return
        self.files[file] = None
        if file.suffix == ".class":
            self._add_java_source(file)
        if file.suffix in _SUFFIXES_SEARCHED_FOR_PATHS:
            self._add_paths_in_text(file)

    def _add_java_source(self, compiled: Path) -> None:
        """Add the source of a class file and its build file, which the recipient needs to fix the bug.

        The layout is guessed: any parent of the class may be the root of its packages, and any parent of that root may
        be the Java project.
        """
        parents = list(filter(self._is_in_project, compiled.parents))
        for class_root, project in combinations_with_replacement(parents, 2):
            name = compiled.relative_to(class_root).with_suffix(".java")
            for source_root in _JAVA_SOURCE_ROOTS:
                if (project / source_root / name).is_file():
                    self._add_file(project / source_root / name)
                    for build_file in _JAVA_BUILD_FILES:
                        self._add_if_present(project / build_file, only_files=True)
                    return

    def _add_paths_in_text(self, file: Path) -> None:
        """Add each file that a word of a script or a YAML file names, relative to that file."""
        with file.open(encoding="utf-8", errors="replace") as stream:
            text = re.sub(r"(?m)^[ \t]*(?:#|//).*", "", stream.read(SOURCE_BYTES_MAX))  # skip comments
        words = set(re.findall(r"[\w.][\w./-]*", text))
        if file.suffix in _SCRIPT_SUFFIXES:  # `require("./node")` omits the suffix
            words |= {*(word + file.suffix for word in words), *_SCRIPT_MANIFESTS}
        for word in sorted(words):
            self._add_if_present(file.parent / word, only_files=True)


def _subject_versions(plan: Plan, subject: Subject) -> list[Subject]:
    """Return the subject and its previous version, if it has one.

    The packed subject file names the previous version, so that is needed even if this plan does not start it.
    """
    versions = subject_versions(plan, subject)
    if subject.previous and len(versions) == 1:
        with suppress(BadInput):
            versions.append(previous_of(subject))
    return versions


def _programs_named_by(subject: Subject, programs: Sequence[ProgramEntry]) -> set[Path]:
    """Return the programs that the subject file names in its command.

    Git usually ignores a built program, but the user has chosen these, so they are packed anyway.
    """
    words = (*subject.command, *subject.maelstrom_command) if subject.file else ()
    named = {Path(os.path.normpath(subject.directory / word)) for word in words}
    return {file for program in programs if (file := Path(program.file)) in named and file.is_file()}


def _strings_in_options(value: object) -> Iterator[str]:
    """Yield the strings in nested options that could be paths.  "." and "/" are skipped."""
    if isinstance(value, str) and value.strip("./"):
        yield value
    elif isinstance(value, dict | list):
        for item in value.values() if isinstance(value, dict) else value:
            yield from _strings_in_options(item)


def _strings_in_code(node: ast.AST, *, is_path: bool = False) -> Iterator[tuple[str, bool]]:
    """Yield each string literal, and whether the code uses it as a path.  `HERE / "a" / "b"` yields only "a/b"."""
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
            yield "/".join(reversed(parts)), not _is_node_directory(node)
        case ast.Call(func=ast.Attribute(attr="with_name" | "joinpath" | "join"), args=arguments):
            is_path = "__file__" in ast.unparse(node)
            for argument in arguments:
                yield from _strings_in_code(argument, is_path=is_path)
    for child in ast.iter_child_nodes(node):
        yield from _strings_in_code(child)


def _is_node_directory(directory: ast.AST) -> bool:
    """Return whether the expression is like `node.data` or `node.shared`, which lie outside the project."""
    return isinstance(directory, ast.Attribute) and directory.attr in ("data", "shared")


def _mounted_paths(config: dict[str, Any]) -> Iterator[Path]:
    """Yield the sources of a compose project's bind mounts and configs.

    Writable mounts count, too, because each run starts with a copy of their content.
    """
    for service in config.get("services", {}).values():
        yield from (Path(mount["source"]) for mount in service.get("volumes", ()) if mount["type"] == "bind")
    yield from (Path(entry["file"]) for entry in config.get("configs", {}).values() if "file" in entry)
