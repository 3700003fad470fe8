"""Lists the programs that a subject's nodes execute, each with its hash and version.

Each run stores the result of `programs_on` in the header of its history.  A replay calls it again, and warns if a
program has changed, because the failure may not reproduce on another build.

The first word of a command is often only a runtime.  So the jars, classes and scripts that its arguments name count as
programs too: `java -cp lib/raft.jar Server` gives both `java` and `raft.jar`.  So do a container's image, and the
modules of a Python program with the packages that they import.

A program that only a wrapper script starts is not found.
"""

from __future__ import annotations

import os
import re
import shlex
from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import cache
from pathlib import Path

from msgspec.structs import replace

from checkers.history import ProgramEntry
from harness.backends.lookups import find_program
from harness.plan.plan import Plan
from harness.run.programs.builds import files_below, name_without_version, sha256_of, version_of
from harness.run.programs.commands import StartCommand, first_node_of_each_role, start_commands
from harness.run.programs.images import image_names, images_on
from harness.run.programs.imports import imports_of, locate_package
from harness.subjects.own_code import class_modules
from harness.subjects.subject import Subject, previous_of, remember_secrets_of
from harness.support.errors import BadInput, HostError
from harness.support.named import root_of
from harness.support.redaction import redact

CODE_SUFFIXES = (
    ".class", ".py", ".js", ".mjs", ".cjs", ".ts", ".rb", ".dll", ".exs", ".beam", ".clj", ".lua", ".php", ".pl", ".sh",
    ".so", ".java", ".go",
)  # fmt: skip
LAUNCHERS = ("env", "exec", "nice", "nohup", "stdbuf", "sh", "bash")
"""Programs that start another program, which one of their arguments names."""


def programs_on(backend: str, plan: Plan, subject: Subject) -> list[ProgramEntry]:
    """Return the programs that the nodes would execute on this backend now.

    A program that cannot be found is left out, because the run itself reports that.
    """
    programs: dict[tuple[str, str], ProgramEntry] = {}
    for version in subject_versions(plan, subject):
        with suppress(OSError):
            for program in _programs_of_subject(plan, version, backend):
                programs.setdefault((program.name, program.sha256), program)
    return list(programs.values())


def subject_versions(plan: Plan, subject: Subject) -> list[Subject]:
    """Return the subject, and its previous version if the plan upgrades from it.

    The built-in reference mesh has no subject file, and is not listed.
    """
    versions = [subject] if subject.file is not None else []
    if subject.previous and plan.cluster.start_as == "previous":
        with suppress(BadInput):
            versions.append(previous_of(subject))
    return versions


def _programs_of_subject(plan: Plan, subject: Subject, backend: str) -> Iterator[ProgramEntry]:
    """Yield the programs of one version of a subject, perhaps with duplicates."""
    assert subject.file is not None
    commands = start_commands(subject, plan.cluster.nodes)
    remember_secrets_of(subject, [command._asdict() for command in commands])
    images = image_names(subject, backend)
    if subject.compose_project is not None:
        yield from images_on(backend, images)
        project = subject.compose_project
        specs = {container.service: container.spec for container in (*project.nodes, *project.jobs)}
        for spec in specs.values():
            if "build" in spec:  # also hash the sources, because a stored run may have only those to compare with
                yield from _directory_program(Path(spec["build"]["context"]), ("",))
    elif images:
        words = tuple(map(redact, commands[0].words)) if commands else ()
        yield from (replace(image, command=words) for image in images_on(backend, images))
    elif commands:
        for command in commands:
            yield from _programs_of_command(command, subject)
    else:  # the nodes are Python classes or asyncio programs
        yield from _python_programs([], [subject.file.parent], *class_modules(subject))
    for role in map(subject.on_node, first_node_of_each_role(subject)):
        if role.kind.has_adapter and role.kind.in_python:
            yield from _python_programs([role.adapter_file], import_directories(role.adapter_file))


def import_directories(adapter: Path) -> list[Path]:
    """Return the directories from which an adapter imports: its own, and the root of its project."""
    return [adapter.parent, root_of(adapter.parent)]


def _programs_of_command(command: StartCommand, subject: Subject) -> Iterator[ProgramEntry]:
    """Yield the executables that a command starts, and then the code that its arguments and variables name."""
    words = list(command.words)
    if Path(words[0]).name in LAUNCHERS and words[1:2] == ["-c"]:  # look inside `sh -c "..."`
        with suppress(ValueError, IndexError):
            words[1:3] = shlex.split(words[2])
    yield from _executables(words, subject, tuple(map(redact, command.words)))
    paths = paths_in(command, subject)
    for path in paths:
        if path.is_dir():
            yield from _directory_program(path, CODE_SUFFIXES)  # without jars, which a runtime reads only if named
        elif path.suffix == ".py":
            yield from _python_programs([path], [path.parent])
        elif path.name.endswith((*CODE_SUFFIXES, ".jar")) or os.access(path, os.X_OK):
            yield _file_program(path)
    if Path(words[0]).name.startswith("python") and "-m" in words[:-1]:
        module = words[words.index("-m") + 1]
        directories = [subject.directory, *(path for path in paths if path.is_dir())]
        yield from _python_programs([], directories, f"{module}.__main__")


def _executables(words: Sequence[str], subject: Subject, recorded_command: tuple[str, ...]) -> Iterator[ProgramEntry]:
    """Yield a command's launchers and the program that they start: `env` and `etcd` for `env A=1 etcd --name a`.

    Only the first entry gets `recorded_command`.
    """
    for word in words:
        if word.startswith("-") or "=" in word:  # an option or a variable
            continue
        with suppress(HostError):
            file = Path(find_program(word, subject.directory))
            on_path = os.sep not in word or str(file.parent) in os.get_exec_path()
            yield replace(_file_program(file), on_path=on_path, command=recorded_command)
            recorded_command = ()
        if Path(word).name not in LAUNCHERS:
            break


def paths_in(command: StartCommand, subject: Subject) -> list[Path]:
    """Return the files that a command's arguments and variables name, and the directories that may have its code.

    A directory counts only if it is on a search path, such as a class path, or inside the subject's project.

    A relative path counts only if the subject file states the command, which then runs in the subject's directory.
    An adapter's command runs in the node's data directory.
    """
    project_root = root_of(subject.directory)
    paths = []
    previous = command.words[0]
    variables = [f"{name}={value}" for name, value in command.environment.items() if name != "PATH"]
    for word in (*command.words[1:], *variables):
        is_search_path = re.search(r"^(-cp|--?class-?path)$", previous) or re.match(r"\w*PATH=", word)
        # A path may be the whole word, or a part of it, as in `--config=/a` or `/a.jar:/b.jar`.
        for part in dict.fromkeys([word, *re.split(r"[\s=,:]", word)]):
            may_be_path = part.startswith(os.sep) or (part and subject.command)
            if not may_be_path:
                continue
            path = subject.directory / part
            if path.name == "*":  # in Java's class path, this means all jars of the directory
                paths += sorted(path.parent.glob("*.jar"))
                continue
            may_be_directory = os.sep in part and bool(is_search_path or path.is_relative_to(project_root))
            if _exists(path, may_be_directory=may_be_directory):
                paths.append(path)
        previous = word
    return list(dict.fromkeys(Path(os.path.normpath(path)) for path in paths))


def _exists(path: Path, *, may_be_directory: bool) -> bool:
    """Return whether the path is a file, or an allowed directory.  The kernel's virtual files do not count."""
    with suppress(OSError):  # an argument may be too long for a file name
        if not str(path).startswith(("/proc/", "/sys/")):
            return path.is_file() or (may_be_directory and path.is_dir())
    return False


def _file_program(file: Path) -> ProgramEntry:
    return ProgramEntry(name_without_version(file), sha256_of(file), version_of(file), os.path.normpath(file))


def _directory_program(directory: Path, suffixes: Sequence[str]) -> Iterator[ProgramEntry]:
    """Yield one entry for all files with these suffixes in a directory tree, or nothing if it has none."""
    if files := [file for file in files_below(directory, suffixes) if not file.name.startswith(".env")]:
        yield ProgramEntry(f"{directory.name}/", sha256_of(*files), file=str(directory))


def _python_programs(files: Sequence[Path], directories: Sequence[Path], *modules: str) -> Iterator[ProgramEntry]:
    """Yield one entry for all the user's modules, named after the first, and one for each package that they import."""
    imports = imports_of(files, directories, modules)
    if first := next(iter(imports.files), None):
        yield ProgramEntry(first.name, sha256_of(*imports.files), file=os.path.normpath(first))
    yield from filter(None, map(installed_package, sorted(imports.packages)))


@cache
def installed_package(module: str) -> ProgramEntry | None:
    """Return the installed package that has this top-level module, or None.

    The result is cached for the whole process, just as the module itself is imported only once.
    """
    from importlib import metadata

    if (location := locate_package(module)) is None:
        return None
    files = files_below(location, (".py", ".so")) if location.is_dir() else [location]
    try:
        distribution = metadata.distribution(module)
    except metadata.PackageNotFoundError:
        names = metadata.packages_distributions().get(module)  # slow, because it reads all installed packages
        if not names:
            return ProgramEntry(module, sha256_of(*files))
        distribution = metadata.distribution(names[0])
    return ProgramEntry(distribution.name, sha256_of(*files), distribution.version)
