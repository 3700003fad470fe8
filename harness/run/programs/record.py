"""Lists the programs of a subject with their builds.

The first word of a command is often only a runtime.  So the jars, classes and scripts that its other words name are
programs, too.  So are the modules of a Python program and the packages that they import, and a container's image.
What a wrapper script starts is not seen.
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
from harness.run.programs.builds import files_below, name_of, sha256_of, version_of
from harness.run.programs.commands import StartCommand, first_nodes, start_commands
from harness.run.programs.images import image_names, images_on
from harness.run.programs.imports import imports_of, place_of_package
from harness.subjects.own_code import class_modules
from harness.subjects.subject import Subject, previous_of
from harness.support.errors import BadInput, HostError
from harness.support.named import root_of
from harness.support.secret_values import Secrets

CODE = (
    ".class", ".py", ".js", ".mjs", ".cjs", ".ts", ".rb", ".dll", ".exs", ".beam", ".clj", ".lua", ".php", ".pl", ".sh",
    ".so", ".java", ".go",
)  # fmt: skip
LAUNCHERS = ("env", "exec", "nice", "nohup", "stdbuf", "sh", "bash")


def programs_on(backend: str, plan: Plan, subject: Subject) -> list[ProgramEntry]:
    """Return what the nodes would execute now.  A program that cannot be found is left out: the run reports it."""
    programs: dict[tuple[str, str], ProgramEntry] = {}
    for version in subject_versions(plan, subject):
        with suppress(OSError):
            for program in _programs(plan, version, backend):
                programs.setdefault((program.name, program.sha256), program)
    return list(programs.values())


def subject_versions(plan: Plan, subject: Subject) -> list[Subject]:
    """Return the subject, and its previous version if the plan upgrades from it.  Nothing for the reference mesh."""
    versions = [subject] if subject.file is not None else []
    if subject.previous and plan.cluster.start_as == "previous":
        with suppress(BadInput):
            versions.append(previous_of(subject))
    return versions


def secrets_in(subject: Subject, starts: Sequence[StartCommand]) -> Secrets:
    """Return the secrets that a subject's commands may have."""
    first_words = [Path(start.words[0]).name for start in starts]
    secrets = Secrets(public=[subject.name, "cluster", *subject.types, *first_words])  # etcd's token names its cluster
    secrets.find_in_table(subject.options, subject.file.name if subject.file else "")
    for path, values in subject.option_choices:
        for value in values:
            secrets.find_in_table({path[-1]: value}, subject.file.name if subject.file else "")
    for start in starts:
        secrets.find_in_table(start.environment, "the adapter's environment")
        secrets.find_in_command(start.words, "a node's command")
    return secrets


def _programs(plan: Plan, subject: Subject, backend: str) -> Iterator[ProgramEntry]:
    assert subject.file is not None
    starts = start_commands(subject, plan.cluster.nodes)
    images = image_names(subject, backend)
    if subject.compose_project is not None:
        yield from images_on(backend, images)
        project = subject.compose_project
        specs = {container.service: container.spec for container in (*project.nodes, *project.jobs)}
        for spec in specs.values():
            if "build" in spec:  # older runs have only the sources of such an image
                yield from _of_directory(Path(spec["build"]["context"]), ("",))
    elif images:
        command = _without_secrets(starts[0], subject) if starts else ()
        yield from (replace(image, command=command) for image in images_on(backend, images))
    elif starts:
        for start in starts:
            yield from _of_command(start, subject)
    else:
        yield from _of_python([], [subject.file.parent], *class_modules(subject))
    for own in map(subject.on_node, first_nodes(subject)):
        if own.kind.has_adapter and own.kind.in_python:
            yield from _of_python([own.adapter_file], import_directories(own.adapter_file))


def import_directories(adapter: Path) -> list[Path]:
    """Return the directories from which an adapter imports."""
    return [adapter.parent, root_of(adapter.parent)]


def _without_secrets(start: StartCommand, subject: Subject) -> tuple[str, ...]:
    """A store is often published, as an artifact of CI."""
    secrets = secrets_in(subject, [start])
    secrets.find_in_table(os.environ, "the environment")
    return tuple(map(secrets.hidden, start.words))


def _of_command(start: StartCommand, subject: Subject) -> Iterator[ProgramEntry]:
    words = list(start.words)
    if Path(words[0]).name in LAUNCHERS and words[1:2] == ["-c"]:
        with suppress(ValueError, IndexError):
            words[1:3] = shlex.split(words[2])
    command = _without_secrets(start, subject)
    for word in words:
        if word.startswith("-") or "=" in word:
            continue
        with suppress(HostError):
            file = Path(find_program(word, subject.directory))
            on_path = os.sep not in word or str(file.parent) in os.get_exec_path()
            yield replace(_of_file(file), on_path=on_path, command=command)
            command = ()
        if Path(word).name not in LAUNCHERS:
            break
    for path in paths_in(start, subject):
        if path.is_dir():
            yield from _of_directory(path, CODE)  # a runtime reads a jar only if it is named
        elif path.suffix == ".py":
            yield from _of_python([path], [path.parent])
        elif path.name.endswith((*CODE, ".jar")) or os.access(path, os.X_OK):
            yield _of_file(path)
    if Path(words[0]).name.startswith("python") and "-m" in words[:-1]:
        directories = [subject.directory, *(path for path in paths_in(start, subject) if path.is_dir())]
        yield from _of_python([], directories, f"{words[words.index('-m') + 1]}.__main__")


def paths_in(start: StartCommand, subject: Subject) -> list[Path]:
    """Return the files that a command's arguments and variables name, and the directories that may have its code.

    Only a command of the node contract runs in the subject's directory.  In any other, a relative path is on a disk.
    """
    root = root_of(subject.directory)
    paths = []
    before = start.words[0]
    settings = [f"{name}={value}" for name, value in start.environment.items() if name != "PATH"]
    for word in (*start.words[1:], *settings):
        is_search_path = re.search(r"^(-cp|--?class-?path)$", before) or re.match(r"\w*PATH=", word)
        for part in dict.fromkeys([word, *re.split(r"[\s=,:]", word)]):
            if not part.startswith(os.sep) and not (subject.command and part):
                continue
            path = subject.directory / part
            if path.name == "*":  # as Java reads it
                paths += sorted(path.parent.glob("*.jar"))
                continue
            may_be_directory = os.sep in part and bool(is_search_path or path.is_relative_to(root))
            if _exists(path, may_be_directory=may_be_directory):
                paths.append(path)
        before = word
    return list(dict.fromkeys(Path(os.path.normpath(path)) for path in paths))


def _exists(path: Path, *, may_be_directory: bool) -> bool:
    with suppress(OSError):  # a word may be too long for a name
        if not str(path).startswith(("/proc/", "/sys/")):
            return path.is_file() or (may_be_directory and path.is_dir())
    return False


def _of_file(file: Path) -> ProgramEntry:
    return ProgramEntry(name_of(file), sha256_of(file), version_of(file), os.path.normpath(file))


def _of_directory(directory: Path, suffixes: Sequence[str]) -> Iterator[ProgramEntry]:
    if files := [file for file in files_below(directory, suffixes) if not file.name.startswith(".env")]:
        yield ProgramEntry(f"{directory.name}/", sha256_of(*files), file=str(directory))


def _of_python(files: Sequence[Path], directories: Sequence[Path], *modules: str) -> Iterator[ProgramEntry]:
    """The user's modules count as one program, which has the name of the first."""
    imports = imports_of(files, directories, modules)
    if first := next(iter(imports.files), None):
        yield ProgramEntry(first.name, sha256_of(*imports.files), file=os.path.normpath(first))
    yield from filter(None, map(installed_package, sorted(imports.packages)))


@cache
def installed_package(module: str) -> ProgramEntry | None:
    """Return the installed package that has this module.  It is read once, as the module is imported once."""
    from importlib import metadata

    if (place := place_of_package(module)) is None:
        return None
    files = files_below(place, (".py", ".so")) if place.is_dir() else [place]
    try:
        distribution = metadata.distribution(module)
    except metadata.PackageNotFoundError:
        names = metadata.packages_distributions().get(module)  # this reads all that is installed
        if not names:
            return ProgramEntry(module, sha256_of(*files))
        distribution = metadata.distribution(names[0])
    return ProgramEntry(distribution.name, sha256_of(*files), distribution.version)
