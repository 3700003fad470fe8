"""The command `init`: gives a project its settings, an example, a campaign and a nightly workflow.

With `--compose`, a subject's file for the compose project and a client to fill in take the example's place.
With `--maelstrom`, the subject and the campaign are those of a `maelstrom test` line.

It creates only missing files.  Its one change to an existing file is a table at the end of pyproject.toml.
"""

from __future__ import annotations

import os
import shlex
from codecs import BOM_UTF8
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

import msgspec

from harness.cli.init_workflow import harness_source, images_of, workflow_text
from harness.plan.reading import decode, read_bytes
from harness.subjects.compose.choices import choice_lines, load_choices
from harness.subjects.compose.commands import has_commands
from harness.subjects.compose.config import read_config
from harness.subjects.compose.project import ComposeProject
from harness.subjects.compose.refusals import refuse, service_refusals
from harness.subjects.compose.services import TAKES_THE_LOAD, arrange, service_lines
from harness.subjects.compose.template import client_text, commands_text, subject_text
from harness.subjects.maelstrom import template as maelstrom
from harness.subjects.maelstrom.command_line import read_line
from harness.subjects.roles import RoleTable
from harness.subjects.subject import read_subject
from harness.support.errors import EXIT_VALID, BadInput, require
from harness.support.output import say
from harness.support.places import HARNESS
from harness.support.system import is_linux

TEMPLATES = HARNESS / "templates"
PYPROJECT = "pyproject.toml"
MESH = "my_mesh.py"
CAMPAIGN = "my-campaign.toml"
SERVER_CAMPAIGN = "server-campaign.toml"
"""The template for real nodes.  They may start slowly, above all in containers, so no fault follows a restart."""
SERVER = "my_server.py"


class Example(NamedTuple):
    """The names of an example's templates."""

    subject: str
    files: dict[str, str]
    """The template of each file beside the subject's file.  The first file is the program."""
    campaign: str = CAMPAIGN
    bug: str = "ACKNOWLEDGE_EARLY = True"
    """The line that makes the program wrong."""


EXAMPLES = {
    "class": Example("subject.toml", {MESH: MESH}),
    "server": Example("adapter-subject.toml", {SERVER: SERVER, "adapter.py": "server_adapter.py.txt"}, SERVER_CAMPAIGN),
    "asyncio": Example("adapter-subject.toml", {SERVER: SERVER, "adapter.py": "asyncio_adapter.py.txt"}),
    "maelstrom": Example(
        "maelstrom-subject.toml", {"node.py": "maelstrom_node.py.txt"}, "maelstrom-campaign.toml", "RETRY = False"
    ),
}
WORKFLOW = Path(".github/workflows/knhk-nightly.yml")
TABLE = b"""[tool.knhk]
subject = "subject.toml"
campaigns = ["campaigns"]
corpus = "corpus"
store = "store"
"""
SUBJECT_TABLE = b"""[tool.knhk]
subject = "subject.toml"
"""
COMMON_STEPS = (
    "knhk check-subject       starts the nodes, and tries each operation",
    "knhk sweep --for 2m      looks for bugs, with many campaigns and seeds",
)
"""The next steps of each form of `init` begin with these, as those of README.md do."""
PYTEST_STEP = "pytest                   runs the project's campaigns"
CLIENTS = ("client.py", "compose_client.py")
"""The names for a new client.  A project may well have its own client.py."""


class _Table(msgspec.Struct):
    """The keys of [tool.knhk] that decide where the new files go."""

    subject: str = ""
    campaigns: list[str] | str = "campaigns"
    store: str = "store"

    @property
    def folders(self) -> list[str]:
        return [self.campaigns] if isinstance(self.campaigns, str) else self.campaigns


class _Tools(msgspec.Struct):
    knhk: _Table | None = None


class _Pyproject(msgspec.Struct):
    tool: _Tools = msgspec.field(default_factory=_Tools)


def init(directory: Path, *, template: str = "class") -> int:
    """Set up the project in `directory`, and print what was done.  Return the exit code.  Raises BadInput."""
    table = _add_table(directory / PYPROJECT, TABLE)
    steps = [PYTEST_STEP, "knhk nightly --for 1m    runs what the nightly workflow runs"]
    example = EXAMPLES[template]
    if program := _add_example(directory, table, example):
        steps.append(f"to see a failure, set {example.bug} in {program} and sweep again")
    steps.append(f"add {table.store}/ to .gitignore")
    steps += _prepare_jobs(directory, table)
    _say_next(directory, steps)
    return EXIT_VALID


def init_compose(directory: Path, files: Sequence[Path]) -> int:
    """Set up the project in `directory` for these compose files, and print the guesses.  Raises BadInput."""
    paths = [file.parent.resolve() / file.name for file in files]
    project, roles = arrange(read_config(paths), {}, files[0].name)
    _check_project(project, files[0].name)
    table = _add_table_with_subject(directory)
    subject = Path(table.subject)
    folder = (directory / subject).parent.resolve()
    client = next((name for name in CLIENTS if not os.path.lexists(folder / name)), CLIENTS[-1])
    relative = [Path(os.path.relpath(path, folder)).as_posix() for path in paths]
    needs_client = not has_commands(project)
    text = subject_text(project, roles, relative, client) if needs_client else commands_text(project, relative)
    is_new = _create(directory, subject, text.encode())
    if is_new and needs_client:
        _create(directory, subject.with_name(client), client_text(project, roles).encode())
    _add_campaign(directory, table, SERVER_CAMPAIGN)
    steps = [PYTEST_STEP, f"add {table.store}/ to .gitignore and .dockerignore", *_prepare_jobs(directory, table)]
    if not needs_client:
        say("no client: the project has test commands")
        _say_next(directory, steps)
        return EXIT_VALID
    if not is_new:
        say(f"no client: the project has its own subject; to start anew, remove {directory / subject}")
        _say_next(directory, steps)
        return EXIT_VALID
    _say_guesses(project, roles, subject)
    for note in (*project.notes, *_overrides_left_out(paths)):
        if TAKES_THE_LOAD not in note:  # the choices have shown that guess
            say(f"  note: {note}")
    _say_next(directory, steps, first=[f"fill in add and read in {subject.with_name(client)}"])
    return EXIT_VALID


def init_maelstrom(directory: Path, line: str) -> int:
    """Set up the project in `directory` for a `maelstrom test` line, and print what is left out.  Raises BadInput."""
    test = read_line(line)
    table = _add_table_with_subject(directory)
    require(bool(table.folders), PYPROJECT, "tool.knhk.campaigns", 'names no folder; write ["campaigns"]')
    subject = directory / table.subject
    description = maelstrom.subject_text(test, subject.parent.resolve()).encode()
    _create(directory, Path(table.subject), description)
    if not subject.is_file() or read_bytes(subject) != description:
        say(f"no campaign: the project has another subject; remove {subject}, or give init a new directory")
        return EXIT_VALID
    campaign = Path(table.folders[0], f"{maelstrom.CAMPAIGN}.toml")
    text = maelstrom.campaign_text(test).encode()
    _create(directory, campaign, text)
    if not (directory / campaign).is_file() or read_bytes(directory / campaign) != text:
        say(f"the campaign is not that of this line; remove {directory / campaign}, and run init again")
        return EXIT_VALID
    workflow_steps = _prepare_jobs(directory, table)
    if reasons := maelstrom.left_out(test):
        say("not carried over:", *(f"  {option}: {reason}" for option, reason in reasons.items()))
    else:
        say(f"all options were carried over to {campaign}; the bundled campaigns have their own nodes and faults")
    for note in maelstrom.notes(test):
        say(f"note: {note}")
    steps = [
        f"knhk run {maelstrom.CAMPAIGN}  runs the test of your line",
        f"add {table.store}/ to .gitignore",
        *workflow_steps,
    ]
    if workflow_steps:
        steps.append(f"if your program must be built, add that step to {WORKFLOW}")
    first = []
    try:
        read_subject(subject)
    except BadInput as error:  # for example, the program has not been built yet
        first.append(error.problem)
    _say_next(directory, steps, first=first)
    return EXIT_VALID


def _say_guesses(project: ComposeProject, roles: Mapping[str, RoleTable], subject: Path) -> None:
    if len(roles) > 1:
        say(f"clients will talk to one service; if the guess is wrong, move load = true to another one in {subject}:")
        say(*(f"  {line}" for line in choice_lines(load_choices(project, roles))))
    say("in a test:", *(f"  {line}" for line in service_lines(project, roles)))


def _add_table_with_subject(directory: Path) -> _Table:
    table = _add_table(directory / PYPROJECT, SUBJECT_TABLE)
    require(bool(table.subject), PYPROJECT, "tool.knhk", 'names no subject; add subject = "subject.toml"')
    return table


def _check_project(project: ComposeProject, source: str) -> None:
    """Raise all refusals that need no engine."""
    refusals = list(service_refusals(project, source))
    if is_linux():
        from harness.backends.containers.compose.binds import bind_refusals  # other systems cannot import it

        refusals += bind_refusals(project, source, only_sizes=True)
    refuse(refusals)


def _overrides_left_out(files: Sequence[Path]) -> list[str]:
    """Plain `docker compose` reads compose.override.yaml by itself, but not if files are named."""
    overrides = sorted(files[0].parent.glob("*compose.override.y*ml"))
    return [f"{file.name} is not read; to use it, list it in `compose`" for file in overrides if file not in files]


def _say_next(directory: Path, steps: Sequence[str], *, first: Sequence[str] = ()) -> None:
    """Print what the user must do `first`, then the common steps, and then the further `steps`."""
    if directory.resolve() != Path.cwd():
        first = [f"cd {shlex.quote(str(directory))}", *first]
    if first:
        say("first:", *(f"  {step}" for step in first))
    say("next:", *(f"  {step}" for step in (*COMMON_STEPS, *steps)))


def _add_table(path: Path, new_table: bytes) -> _Table:
    """Append [tool.knhk] to pyproject.toml unless the table is there.  Return the table."""
    exists = os.path.lexists(path)
    before = read_bytes(path) if exists else b""
    if table := _table_in(before, path):
        say(f"left  {path}: it has [tool.knhk]")
        return table
    gap = b"" if not before else b"\n" if before.endswith(b"\n") else b"\n\n"
    added = (gap + new_table).replace(b"\n", b"\r\n" if b"\r\n" in before else b"\n")
    try:
        table = _table_in(before + added, path)
    except BadInput:
        raise BadInput(str(path), "tool", "is an inline table, so [tool.knhk] cannot be added; write [tool]") from None
    assert table is not None
    _write(path, added, append=exists)
    say(f"added [tool.knhk] to {path}" if exists else f"wrote {path}")
    return table


def _table_in(content: bytes, path: Path) -> _Table | None:
    content = content.removeprefix(BOM_UTF8)
    return decode(content, _Pyproject, msgspec.toml.decode, source=str(path), kind="TOML").tool.knhk


def _add_example(directory: Path, table: _Table, example: Example) -> str | None:
    """Write a campaign, and a subject with its program, unless the project has such.  Return a new program."""
    if not table.subject:
        say("no example: [tool.knhk] names no subject")
        return None
    _add_campaign(directory, table, example.campaign)
    subject, files = Path(table.subject), example.files
    description = read_bytes(TEMPLATES / example.subject)
    _create(directory, subject, description)
    if not (directory / subject).is_file() or read_bytes(directory / subject) != description:
        say("no example: the project has its own subject")
        return None
    new = [_create(directory, subject.with_name(name), read_bytes(TEMPLATES / files[name])) for name in files]
    return next(iter(files)) if all(new) else None


def _add_campaign(directory: Path, table: _Table, template: str) -> None:
    """Write a first campaign, unless the project has another.  Without any, pytest would have no test, and fail."""
    if table.folders and all(path.name == CAMPAIGN for path in (directory / table.folders[0]).glob("*.toml")):
        _create(directory, Path(table.folders[0], CAMPAIGN), read_bytes(TEMPLATES / template))


def _prepare_jobs(directory: Path, table: _Table) -> list[str]:
    """Write the nightly workflow, and the folders that a fresh checkout needs.  Return what is left to the user."""
    for folder in table.folders:
        if not (directory / folder).is_dir():  # a named folder must exist, and git keeps no empty one
            _create(directory, Path(folder, ".gitkeep"), b"")
    source = harness_source()
    text = workflow_text(source=source, store=table.store, images=images_of(directory, Path(table.subject)))
    if not _create(directory, WORKFLOW, text.encode()):
        return []
    if source:
        return [f"make sure that the workflow can read {source}"]
    return [f"fill in KNHK_SOURCE in {WORKFLOW}: a git URL or a wheel of the harness (it is not on PyPI)"]


def _create(directory: Path, name: Path, content: bytes) -> bool:
    """Write a file of the project if it is missing, and print what was done.  Return whether it was written."""
    path = directory / name
    if os.path.lexists(path):
        say(f"left  {path}: it exists")
        return False
    if not Path(os.path.realpath(path)).is_relative_to(directory.resolve()):
        say(f"left  {path}: it would be outside the project")
        return False
    _write(path, content, append=False)
    say(f"wrote {path}")
    return True


def _write(path: Path, content: bytes, *, append: bool) -> None:
    """Write all of `content` or nothing, because a second `init` would not repair half a file."""
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        with path.open("ab" if append else "xb", buffering=0) as file:
            size = file.tell()
            try:
                while content:
                    content = content[file.write(content) :]
            except BaseException:
                if append:
                    file.truncate(size)
                else:
                    path.unlink()
                raise
    except OSError as error:
        raise BadInput(str(error.filename or path), "", f"cannot be written: {error.strerror}") from None
