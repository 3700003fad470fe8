"""Finds the test commands of a compose project, and gives the load to the roles that have some.

A command may come from a service's image or from one of its binds, and the image may have no shell.  So the engine
makes a container that never starts, and sends its test directory as an archive.  That is far cheaper than to unpack the
image, which real containers never need.  Only an image from the user's archives is unpacked, and needs no engine.
"""

from __future__ import annotations

import re
import secrets
import subprocess
import tarfile
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace as replace_field
from functools import cache
from io import BufferedReader
from pathlib import Path, PurePosixPath
from typing import IO

from msgspec.structs import replace

from checkers.words import clip
from harness.plan.commands import DIRECTORY, DRIVERS, PREFIXES, Command
from harness.subjects.compose import guesses
from harness.subjects.compose.builds import build_images, instructions_of
from harness.subjects.compose.project import ComposeProject, Container
from harness.subjects.compose.services import TAKES_THE_LOAD
from harness.subjects.compose.unpacked_listing import Bind, entries_below
from harness.subjects.images.archives import VARIABLE as ARCHIVES
from harness.subjects.images.archives import named_paths
from harness.subjects.images.cache import is_in_archive, unpacked
from harness.subjects.roles import RoleTable
from harness.support.errors import BadInput, HostError, require

NO_CLIENT = Path(__file__).with_name("no_client.py")
NETWORK_FAULTS = ("partition", "link")
COMMANDS_MAX = 1000
LABEL = "knhk.listing"
"""Its value is the time at which the container was made."""
TIMEOUT_S = 120
_UNREADABLE = (OSError, subprocess.SubprocessError, tarfile.TarError, ValueError, HostError)
_NO_DIRECTORY = re.compile("No such container:path|Could not find the file")


def with_commands(
    project: ComposeProject, roles: Mapping[str, RoleTable], written: Mapping[str, RoleTable], files: Sequence[Path]
) -> tuple[ComposeProject, dict[str, RoleTable]]:
    """Return the project with its commands, and its roles.  `written` has the user's tables.  Raises BadInput."""
    commands = _find_commands(project, files, ", ".join(file.name for file in files))
    notes = [note for note in project.notes if TAKES_THE_LOAD not in note]
    for template in sorted({command.template for command in commands}):
        names = sorted({command.name for command in commands if command.template == template})
        notes.append(f"the test template {template} has {clip(', '.join(names), 300)}")
    return replace_field(project, commands=commands, notes=tuple(notes)), _roles_for(commands, project, roles, written)


def has_commands(project: ComposeProject) -> bool:
    """Whether some node is seen to have a command.  No image is built for this, and no engine is needed."""
    for node in project.nodes:
        if _build_has_commands(node):
            return True
        with suppress(*_UNREADABLE):
            if _listed(project.image_of(node), _binds(node)):
                return True
    return False


def _build_has_commands(node: Container) -> bool:
    """Whether an instruction of the node's Dockerfile names the test directory.  Its image may not exist yet."""
    build = node.spec.get("build")
    if not build:
        return False
    return any(str(PurePosixPath(DIRECTORY).parent) in line for line in instructions_of(build))


def _find_commands(project: ComposeProject, files: Sequence[Path], source: str) -> tuple[Command, ...]:
    """Return the commands of all nodes.  Raises BadInput if there is no template that can run."""
    listed: dict[str, list[tuple[str, str]]] = {}
    build_images(project, files[0], archives=True)
    _listed_by_engine.cache_clear()  # a name may now stand for another image
    for container in project.nodes:
        image = project.image_of(container)
        try:
            listed[container.name] = _listed(image, _binds(container))
        except _UNREADABLE as error:
            problem = clip(str(getattr(error, "stderr", None) or error), 300)
            if named_paths() and not is_in_archive(image):
                problem = f"no archive in {ARCHIVES} has the image {image}; {problem}"
            raise BadInput(source, "", f"the test commands of {container.service} cannot be read: {problem}") from None
    commands = [
        Command(template, name, number)
        for number, node in enumerate(project.nodes)
        for template, name in listed[node.name]
    ]
    neither = f'no service has test commands in {DIRECTORY}/TEMPLATE/; add some, or name a client by adapter = "..."'
    require(bool(commands), source, "", neither)
    driven = {command.template for command in commands if command.name.startswith(DRIVERS)}
    for template in sorted({command.template for command in commands} - driven):
        problem = f"the test template {template} has no command that begins with one of {', '.join(DRIVERS)}"
        raise BadInput(source, "", problem)
    return tuple(sorted(commands))


def _roles_for(
    commands: Sequence[Command],
    project: ComposeProject,
    roles: Mapping[str, RoleTable],
    written: Mapping[str, RoleTable],
) -> dict[str, RoleTable]:
    """Return the roles in which those with commands take the load."""
    testers = {project.nodes[command.node].role for command in commands}
    fitted = {}
    for name, table in roles.items():
        fitted[name] = replace(table, load=name in testers, final_reads=None)
        has_own_faults = name in written and written[name].faults is not None
        if name in testers and not has_own_faults and _only_tests(name, project):
            fitted[name] = replace(fitted[name], faults=NETWORK_FAULTS)
    return fitted


def _only_tests(role: str, project: ComposeProject) -> bool:
    """Whether the role seems to be no part of the system.  To kill it would only interrupt drivers."""
    members = {node.role: project.of_role(node.role) for node in project.nodes}
    if len(members) == 1 or len(members[role]) > 1 or guesses.port_of(members[role][0]) is not None:
        return False
    return not any(role in guesses.needs_of(other, members) for other in members)


def _docker(*arguments: str) -> str:
    command = ["docker", *arguments]
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=TIMEOUT_S)
    done.check_returncode()
    return done.stdout


def _binds(node: Container) -> tuple[Bind, ...]:
    """Return those binds that lie in the test directory, or contain it."""
    binds = []
    for mount in node.spec.get("volumes", ()):
        target = PurePosixPath(mount["target"])
        if mount["type"] == "bind" and (
            target.is_relative_to(DIRECTORY) or PurePosixPath(DIRECTORY).is_relative_to(target)
        ):
            binds.append(Bind(Path(mount["source"].replace("$$", "$")), target))
    return tuple(binds)


def _listed(image: str, binds: tuple[Bind, ...]) -> list[tuple[str, str]]:
    """Return the template and the name of each command."""
    if is_in_archive(image):
        return list(commands_in(entries_below(PurePosixPath(DIRECTORY), unpacked(image).root, binds)))
    return _listed_by_engine(image, binds)


def _mount_option(bind: Bind) -> str:
    source = str(bind.source).replace('"', '""')
    return f'--mount=type=bind,readonly,"source={source}","target={bind.target}"'


@cache
def _listed_by_engine(image: str, binds: tuple[Bind, ...]) -> list[tuple[str, str]]:
    _remove_abandoned()
    name = f"knhk-listing-{secrets.token_hex(6)}"
    options = [f"--name={name}", f"--label={LABEL}={time.time():.0f}", "--network=none", "--pull=never"]
    try:
        _docker("create", *options, *map(_mount_option, binds), "--entrypoint=never-started", "--", image)
        copy = ["docker", "cp", "--follow-link", f"{name}:{DIRECTORY}", "-"]
        with subprocess.Popen(copy, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as copying:
            assert isinstance(copying.stdout, BufferedReader) and copying.stderr is not None
            if copying.stdout.peek(1):
                return list(commands_in(_entries(copying.stdout)))
            error = copying.stderr.read().decode(errors="replace")
        if not _NO_DIRECTORY.search(error):
            raise ValueError(error)
        return []
    finally:
        with suppress(subprocess.SubprocessError):
            _docker("rm", "--volumes", name)


@cache
def _remove_abandoned() -> None:
    """Remove what a harness has left that was killed while it read an archive."""
    rows = _docker("ps", "--all", f"--filter=label={LABEL}", f'--format={{{{.ID}}}} {{{{.Label "{LABEL}"}}}}')
    for container, _, made in (row.partition(" ") for row in rows.splitlines()):
        if made.isdigit() and int(made) < time.time() - TIMEOUT_S:
            with suppress(subprocess.SubprocessError):
                _docker("rm", "--volumes", container)


def _entries(archive: IO[bytes]) -> Iterator[tarfile.TarInfo]:
    with tarfile.open(fileobj=archive, mode="r|") as tar:
        yield from tar


def commands_in(entries: Iterable[tarfile.TarInfo]) -> Iterator[tuple[str, str]]:
    """Yield the commands among the entries of the test directory.  `helper_` is no prefix of a command.

    Raises ValueError for a command that cannot run, because to skip it could leave a run without its check.
    """
    found = 0
    for entry in entries:
        parts = PurePosixPath(entry.name).parts[1:]
        if len(parts) != 2 or entry.isdir() or parts[0].startswith("helper_") or not parts[1].startswith(PREFIXES):
            continue
        if entry.isfile() and not entry.mode & 0o111:
            raise ValueError(f"{'/'.join(parts)} is not executable; use chmod +x, or begin its name with helper_")
        found += 1
        if found > COMMANDS_MAX:
            raise ValueError(f"there are more than {COMMANDS_MAX}")
        yield parts[0], parts[1]
