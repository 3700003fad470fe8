"""Sends the user's project to a Dask worker: its files, and the environment variables that configure it.

The *client*, where the user has typed the command, calls `pack_project` once for a search.  Each process on a worker
then calls `ProjectCopy.enter`.

Files.  The worker unpacks each file into a temporary folder, below its absolute path on the client.  For example,
/srv/shop/main.py becomes /tmp/x/srv/shop/main.py.  So all relative paths stay valid, and deleting "/tmp/x"
from a text gives the client's paths again.

Variables.  The worker's process gets the client's variables in place of its own, with three exceptions, for which it
keeps its own values:

- variables that describe a machine, such as PATH;
- variables that name a folder outside of the project;
- variables that look like secrets, unless a file of the project names them.  So a CI job's tokens stay on the client.
"""

from __future__ import annotations

import io
import os
import re
import subprocess
import sys
from collections.abc import Iterable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple
from zipfile import ZIP_DEFLATED, ZipFile

from harness.run.programs.builds import sha256_of
from harness.run.programs.imports import is_installed
from harness.search.distributed.project_files import ProjectFiles
from harness.support.errors import BadInput

PROJECT_BYTES_MAX = 200_000_000
"""The maximum total size of the files that are sent, before compression."""
TEXT_BYTES_MAX = 1_000_000
"""A larger file is not searched for the names of files and variables."""
MACHINE_VARIABLE = re.compile(
    r"(?i)\w*PATH|HOME|USER|LOGNAME|HOSTNAME|SHELL|SHLVL|(OLD)?PWD|TERM|TMPDIR|DISPLAY|\w+_PROXY|_|LANG(UAGE)?"
    r"|VIRTUAL_ENV|PYTHONHOME"
    r"|(LC|LD|XDG|SSH|DBUS|DOCKER|CONTAINER|CONDA|DASK|KUBERNETES|SLURM|KNHK|PYTEST|COV|COVERAGE|BASH_FUNC)_.*"
)
"""Matches the whole name of a variable that describes a machine or a tool, and not the subject."""
SECRET_VARIABLE = re.compile(r"(?i)TOKEN|SECRET|PASSW|CREDENTIAL|(^|_)(KEY|AUTH|PASS|JWT)($|_)")
"""Matches a part of the name of a variable that probably holds a secret."""


class SentProject(NamedTuple):
    """The project as it travels to a worker.  All paths are the client's."""

    archive: bytes
    """A zip archive of the files."""
    compared: dict[str, str]
    """The digest of each needed file that is too large to send.  The worker must have an equal file at that path."""
    folders: list[str]
    """The top folders of the project."""
    directory: str
    """The client's current directory."""
    python_path: list[str]
    """The folders of the project that are in the client's `sys.path`."""
    python_path_of_programs: list[str]
    """The folders of the project that are in `sys.path` of each new interpreter, for example after `pip install -e`."""
    variables: dict[str, str]
    withheld: list[str]
    """The names of the variables that are not sent, although the subject may need them: those that look like secrets,
    and those that the project mentions, but whose value is a folder outside of it."""


def pack_project(files: ProjectFiles) -> SentProject:
    """Pack the project's files and this process's environment for the workers."""
    words = _words_in(files.sources)
    archive, too_large = _pack_files(files, words)
    words |= _words_in(file for file in files.ignored if file.name.startswith(".env"))
    folders = [str(folder) for folder in files.folders]
    variables = _variables_to_send(os.environ, words, folders)
    unsent = [name for name in sorted(os.environ) if name not in variables and not MACHINE_VARIABLE.fullmatch(name)]
    return SentProject(
        archive=archive,
        compared=too_large,
        folders=folders,
        directory=str(Path.cwd()),
        python_path=_entries_in_project(sys.path, folders),
        python_path_of_programs=_entries_in_project(_path_of_new_interpreter(), folders) if folders else [],
        variables=variables,
        withheld=[name for name in unsent if name in words or SECRET_VARIABLE.search(name)],
    )


def _pack_files(files: ProjectFiles, source_words: set[str]) -> tuple[bytes, dict[str, str]]:
    """Return a zip archive of the files, and the digests of the needed files that did not fit.

    The sources are needed, and so is each file that Git ignores if the sources mention its name, as they may for a
    compiled program.  Needed files are packed first, the smallest first.  The others are sent as far as they fit.
    """
    sizes = {file: file.stat().st_size for file in (*files.sources, *files.ignored) if os.access(file, os.R_OK)}
    mentioned = [file for file in files.ignored if source_words.issuperset(re.findall(r"\w+", file.name))]
    needed = {*files.sources, *mentioned}
    stream = io.BytesIO()
    too_large = {}
    bytes_left = PROJECT_BYTES_MAX
    with ZipFile(stream, "w", ZIP_DEFLATED, compresslevel=1, strict_timestamps=False) as archive:
        for file in sorted(sizes, key=lambda file: (file not in needed, sizes[file])):
            if sizes[file] <= bytes_left:
                bytes_left -= sizes[file]
                archive.write(file, file.relative_to(file.anchor))
            elif file in needed:
                too_large[str(file)] = sha256_of(file)
        for folder in files.empty_folders:
            archive.write(folder, folder.relative_to(folder.anchor))
    return stream.getvalue(), too_large


def _entries_in_project(python_path: Iterable[str], folders: list[str]) -> list[str]:
    """Return the entries of an import path that exist in the project's `folders`, except for installed packages."""
    entries = (str(Path(entry).resolve()) for entry in python_path if not is_installed(Path(entry)))
    return [entry for entry in entries if _lies_in(entry, folders) and Path(entry).exists()]


def _path_of_new_interpreter() -> list[str]:
    """Return `sys.path` as a node's Python would have it, without the entries that this process has added."""
    command = [sys.executable, "-P", "-c", "import sys; print(*sys.path, sep='\\n')"]
    return os.fsdecode(subprocess.run(command, capture_output=True, check=False).stdout).splitlines()


def _words_in(files: Iterable[Path]) -> set[str]:
    """Return all words in the files, to look up whether the project mentions a name."""
    words: set[bytes] = set()
    for file in files:
        with suppress(OSError):
            if file.stat().st_size <= TEXT_BYTES_MAX:
                words.update(re.findall(rb"\w+", file.read_bytes()))
    return {word.decode() for word in words}


def _variables_to_send(variables: Mapping[str, str], project_words: set[str], folders: list[str]) -> dict[str, str]:
    """Return the variables without the three exceptions in the module's docstring."""
    sent = {}
    for name, value in variables.items():
        is_folder_outside_project = _is_existing_folder(value) and not _lies_in(value, folders)
        is_unused_secret = SECRET_VARIABLE.search(name) is not None and name not in project_words
        if not (MACHINE_VARIABLE.fullmatch(name) or is_folder_outside_project or is_unused_secret):
            sent[name] = value
    return sent


def _is_existing_folder(value: str) -> bool:
    """Return whether a variable's value is the absolute path of a folder on this machine."""
    return value.startswith(os.sep) and os.access(f"{value}/.", os.F_OK)


def _lies_in(path: str, folders: Iterable[str]) -> bool:
    return any(map(Path(path).is_relative_to, folders))


class ProjectCopy:
    """The copy of a project on a worker, in the temporary folder `top`."""

    def __init__(self, project: SentProject, top: Path) -> None:
        self._project, self.top = project, top

    def path(self, client_path: str | Path) -> Path:
        """Translate a path of the client to this machine.  A path outside of the project stays as it is."""
        is_sent = _lies_in(str(client_path), self._project.folders)
        return Path(f"{self.top}{client_path}") if is_sent else Path(client_path)

    def enter(self) -> None:
        """Unpack the files, and give this process the client's directory, variables and imports.  Raises BadInput."""
        self._unpack_files()
        directory = Path(f"{self.top}{self._project.directory}")
        directory.mkdir(parents=True, exist_ok=True)
        os.chdir(directory)
        self._replace_variables()
        os.environ["PWD"] = str(directory)
        self._extend_import_paths()

    def _unpack_files(self) -> None:
        """Extract the archive, and link to this machine's own copy of each file that was too large to send."""
        with ZipFile(io.BytesIO(self._project.archive)) as archive:
            for entry in archive.infolist():
                permissions = entry.external_attr >> 16 & 0o777  # zipfile stores them, but does not restore them
                Path(archive.extract(entry, self.top)).chmod(permissions)
        for name, digest in self._project.compared.items():
            if not Path(name).is_file() or sha256_of(Path(name)) != digest:
                raise BadInput("", "", f"{name} is too large to send, and the worker has no equal file at that path")
            self.path(name).parent.mkdir(parents=True, exist_ok=True)
            self.path(name).symlink_to(name)

    def _replace_variables(self) -> None:
        for name, value in dict(os.environ).items():
            is_kept = MACHINE_VARIABLE.fullmatch(name) or _is_existing_folder(value) or name in self._project.withheld
            if not is_kept:
                del os.environ[name]
        for name, value in self._project.variables.items():
            os.environ[name] = str(self.path(value)) if value.startswith(os.sep) else value

    def _extend_import_paths(self) -> None:
        """Let this process, and the programs that it starts, import from the copy what the client imports."""
        sys.path[:0] = [str(self.path(entry)) for entry in self._project.python_path]
        if folders := [str(self.path(entry)) for entry in self._project.python_path_of_programs]:
            os.environ["PYTHONPATH"] = os.pathsep.join(filter(None, [*folders, os.environ.get("PYTHONPATH")]))
