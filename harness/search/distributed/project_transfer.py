"""Sends a project to a Dask worker: its files, and the environment variables that configure it.

The worker unpacks the files into a temporary folder, below their absolute paths.  So all relative paths stay right, and
taking that folder's name out of a text gives the client's paths again.

A variable is the client's, unless it describes a machine, as PATH does.  One that looks like a secret is sent only if
a file of the project names it, so that the tokens of a CI job stay with the client.  A worker's own variables count
only in place of those that are not sent.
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
TEXT_BYTES_MAX = 1_000_000
"""A larger file is not searched for names."""
OF_A_MACHINE = re.compile(
    r"(?i)\w*PATH|HOME|USER|LOGNAME|HOSTNAME|SHELL|SHLVL|(OLD)?PWD|TERM|TMPDIR|DISPLAY|\w+_PROXY|_|LANG(UAGE)?"
    r"|VIRTUAL_ENV|PYTHONHOME"
    r"|(LC|LD|XDG|SSH|DBUS|DOCKER|CONTAINER|CONDA|DASK|KUBERNETES|SLURM|KNHK|PYTEST|COV|COVERAGE|BASH_FUNC)_.*"
)
SECRET = re.compile(r"(?i)TOKEN|SECRET|PASSW|CREDENTIAL|(^|_)(KEY|AUTH|PASS|JWT)($|_)")


class SentProject(NamedTuple):
    archive: bytes
    compared: dict[str, str]
    """The digest of each file that is too large to send.  The worker needs it at the same path."""
    folders: list[str]
    directory: str
    """The client's current one."""
    python_path: list[str]
    """The folders of the project from which the client imports."""
    python_path_of_programs: list[str]
    """Those from which each new interpreter imports, for example after `pip install -e`."""
    variables: dict[str, str]
    withheld: list[str]
    """The variables that are not sent, but may matter: secrets, and folders of the client that the project names."""


def pack_project(files: ProjectFiles) -> SentProject:
    """Of the ignored files, those that a source names come first.  The others are sent only as far as they fit."""
    words = _words_in(files.sources)
    sizes = {file: file.stat().st_size for file in (*files.sources, *files.ignored) if os.access(file, os.R_OK)}
    needed = {*files.sources, *(file for file in files.ignored if words.issuperset(re.findall(r"\w+", file.name)))}
    stream, compared, bytes_left = io.BytesIO(), {}, PROJECT_BYTES_MAX
    with ZipFile(stream, "w", ZIP_DEFLATED, compresslevel=1, strict_timestamps=False) as archive:
        for file in sorted(sizes, key=lambda file: (file not in needed, sizes[file])):
            if sizes[file] <= bytes_left:
                bytes_left -= sizes[file]
                archive.write(file, file.relative_to(file.anchor))
            elif file in needed:
                compared[str(file)] = sha256_of(file)
        for folder in files.empty_folders:
            archive.write(folder, folder.relative_to(folder.anchor))
    words |= _words_in(file for file in files.ignored if file.name.startswith(".env"))
    folders = [str(folder) for folder in files.folders]
    variables = _variables_to_send(os.environ, words, folders)
    unsent = [name for name in sorted(os.environ) if name not in variables and not OF_A_MACHINE.fullmatch(name)]
    return SentProject(
        archive=stream.getvalue(),
        compared=compared,
        folders=folders,
        directory=str(Path.cwd()),
        python_path=_of_project(sys.path, folders),
        python_path_of_programs=_of_project(_path_of_new_interpreter(), folders) if folders else [],
        variables=variables,
        withheld=[name for name in unsent if name in words or SECRET.search(name)],
    )


def _of_project(python_path: Iterable[str], folders: list[str]) -> list[str]:
    entries = (str(Path(entry).resolve()) for entry in python_path if not is_installed(Path(entry)))
    return [entry for entry in entries if _lies_in(entry, folders) and Path(entry).exists()]


def _path_of_new_interpreter() -> list[str]:
    command = [sys.executable, "-P", "-c", "import sys; print(*sys.path, sep='\\n')"]
    return os.fsdecode(subprocess.run(command, capture_output=True, check=False).stdout).splitlines()


def _words_in(files: Iterable[Path]) -> set[str]:
    words: set[bytes] = set()
    for file in files:
        with suppress(OSError):
            if file.stat().st_size <= TEXT_BYTES_MAX:
                words.update(re.findall(rb"\w+", file.read_bytes()))
    return {word.decode() for word in words}


def _variables_to_send(variables: Mapping[str, str], words: set[str], folders: list[str]) -> dict[str, str]:
    sent = {}
    for name, value in variables.items():
        is_place_on_this_machine = _names_a_folder(value) and not _lies_in(value, folders)
        is_unused_secret = SECRET.search(name) is not None and name not in words
        if not (OF_A_MACHINE.fullmatch(name) or is_place_on_this_machine or is_unused_secret):
            sent[name] = value
    return sent


def _names_a_folder(value: str) -> bool:
    return value.startswith(os.sep) and os.access(f"{value}/.", os.F_OK)


def _lies_in(path: str, folders: Iterable[str]) -> bool:
    return any(map(Path(path).is_relative_to, folders))


class ProjectCopy:
    """The copy of a project in the folder `top` of a worker."""

    def __init__(self, project: SentProject, top: Path) -> None:
        self._project, self.top = project, top

    def path(self, of_client: str | Path) -> Path:
        """Return where this machine has a file of the client.  A path outside of the project stays as it is."""
        is_sent = _lies_in(str(of_client), self._project.folders)
        return Path(f"{self.top}{of_client}") if is_sent else Path(of_client)

    def enter(self) -> None:
        """Unpack the files, and give this process the client's directory and variables.  Raises BadInput."""
        project = self._project
        with ZipFile(io.BytesIO(project.archive)) as archive:
            for entry in archive.infolist():
                Path(archive.extract(entry, self.top)).chmod(entry.external_attr >> 16 & 0o777)
        for name, digest in project.compared.items():
            if not Path(name).is_file() or sha256_of(Path(name)) != digest:
                raise BadInput("", "", f"{name} is too large to send, and the worker has no equal file at that path")
            self.path(name).parent.mkdir(parents=True, exist_ok=True)
            self.path(name).symlink_to(name)
        directory = Path(f"{self.top}{project.directory}")
        directory.mkdir(parents=True, exist_ok=True)
        os.chdir(directory)
        for name, value in dict(os.environ).items():
            if not (OF_A_MACHINE.fullmatch(name) or _names_a_folder(value) or name in project.withheld):
                del os.environ[name]
        for name, value in project.variables.items():
            os.environ[name] = str(self.path(value)) if value.startswith(os.sep) else value
        os.environ["PWD"] = str(directory)
        sys.path[:0] = [str(self.path(entry)) for entry in project.python_path]
        if folders := [str(self.path(entry)) for entry in project.python_path_of_programs]:
            os.environ["PYTHONPATH"] = os.pathsep.join(filter(None, [*folders, os.environ.get("PYTHONPATH")]))
