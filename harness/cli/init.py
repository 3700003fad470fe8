"""The command `init`: gives a project its settings, a subject, a campaign and its CI jobs.

Without an option, it takes what the folder has: a subject file, a compose project, an adapter, or tests of a CRDT.
Only a folder with none of these gets an example.  For a compose project, `init` writes a subject file and a client to
fill in.  With `--maelstrom`, the subject and the campaign are those of a `maelstrom test` line.

It overwrites nothing.  It only adds to pyproject.toml, to the ignore files, and to the variables of its CI jobs.
"""

from __future__ import annotations

import json
import os
import shlex
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

import msgspec

from harness.cli import init_survey
from harness.cli.ci.needs import is_simulated_by_default
from harness.cli.init_files import as_new_lines, create, write
from harness.cli.init_jobs import prepare_jobs
from harness.plan.reading import decode, read_bytes
from harness.project import Project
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
SUBJECT = "subject.toml"
FOLDERS = ("campaigns", "corpus", "store")
COMMON_STEPS = (
    "knhk check-subject       starts the nodes, and tries each operation",
    "knhk sweep --for 2m      looks for bugs, with many campaigns and seeds",
)
"""The next steps of each form of `init` begin with these, as those of README.md do."""
CLIENTS = ("client.py", "compose_client.py")
"""The names for a new client.  A project may well have its own client.py."""


class _Table(msgspec.Struct):
    """The keys of [tool.knhk] that decide where the new files go."""

    subject: str = ""
    campaigns: list[str] | str = "campaigns"
    corpus: str = "corpus"
    store: str = "store"

    @property
    def folders(self) -> list[str]:
        return [self.campaigns] if isinstance(self.campaigns, str) else self.campaigns

    def project_in(self, directory: Path) -> Project:
        root = directory.resolve()
        return Project(
            root=root,
            subject=root / self.subject if self.subject else None,
            folders=tuple(root / folder for folder in self.folders),
            corpus=root / self.corpus,
            store=root / self.store,
        )


class _Tools(msgspec.Struct):
    knhk: _Table | None = None


class _Pyproject(msgspec.Struct):
    tool: _Tools = msgspec.field(default_factory=_Tools)


def init(directory: Path, *, template: str | None = None) -> int:
    """Set up the project in `directory`, and print what was done.  Return the exit code.  Raises BadInput.

    With a `template`, a project without a subject gets that example, whatever else its folder has.
    """
    if template is None and not _has_subject(directory):
        if type := init_survey.type_of_adapter(directory):
            return _init_adapter(directory, type)
        if files := init_survey.compose_files_in(directory):
            return _init_found_compose(directory, files)
        if init_survey.has_tests_of_laws(directory):
            return _init_laws(directory)
    table = _add_table(directory)
    example = EXAMPLES[template or "class"]
    steps = ["knhk nightly --for 1m    runs what the nightly job runs"]
    if program := _add_example(directory, table, example):
        steps.append(f"to see a failure, set {example.bug} in {program} and sweep again")
    _add_campaign(directory, table, example.campaign if program else None)
    for_ci = prepare_jobs(directory, table.project_in(directory))
    if program and template is None:
        say(*_about_the_example(directory, program))
    _say_next(directory, [_pytest_step(table), *steps], for_ci=for_ci)
    return EXIT_VALID


def _has_subject(directory: Path) -> bool:
    pyproject = directory / PYPROJECT
    table = _table_in(read_bytes(pyproject), pyproject) if os.path.lexists(pyproject) else None
    if table is not None and not table.subject:
        return True  # the reference mesh
    return os.path.lexists(directory / (table.subject if table else SUBJECT))


def _about_the_example(directory: Path, program: str) -> list[str]:
    """A green sweep of the example must not be taken for one of the user's system."""
    lines = [f"note: found no compose.yaml and no adapter.py here, so the subject is an example: {program}"]
    if files := init_survey.other_compose_files(directory):
        command = shlex.join(["knhk", "init", "--compose", os.path.relpath(files[0], directory)])
        lines.append(f"  to test your compose project, remove {SUBJECT} and {program}, and run {command}")
    return lines


def _init_adapter(directory: Path, type: str) -> int:
    table = _add_table(directory)
    subject = Path(table.subject)
    values = {
        "name": directory.resolve().name or "my-server",
        "adapter": Path(os.path.relpath(init_survey.ADAPTER, subject.parent)).as_posix(),
        "types": [type],
    }
    comment = "# The system under test. `knhk list` shows the campaigns that it can run.\n"
    lines = (f"{key} = {json.dumps(value, ensure_ascii=False)}\n" for key, value in values.items())
    create(directory, subject, "".join([comment, *lines]).encode(errors="replace"))
    _add_campaign(directory, table)
    for_ci = prepare_jobs(directory, table.project_in(directory))
    say(f"note: {init_survey.ADAPTER} has the methods of a {type}; if that guess is wrong, change types in {subject}")
    _say_next(directory, [_pytest_step(table)], for_ci=for_ci)
    return EXIT_VALID


def _init_found_compose(directory: Path, files: Sequence[Path]) -> int:
    say(f"found {' and '.join(map(str, files))}")
    try:
        return init_compose(directory, files)
    except BadInput as error:
        error.add_note("for an example in place of this compose project, pass --template class")
        raise


def _init_laws(directory: Path) -> int:
    say("found tests of a CRDT's laws, which need no subject")
    for_ci = prepare_jobs(
        directory, Project(corpus=directory.resolve() / "corpus", store=directory.resolve() / "store")
    )
    if for_ci:
        say("for CI:", *(f"  {step}" for step in for_ci))
    return EXIT_VALID


def _pytest_step(table: _Table) -> str:
    """A plain `pytest` would skip these folders in a project that sets `testpaths`."""
    command = shlex.join(["pytest", *table.folders, table.corpus])
    return f"{command:<23}  runs the project's campaigns and known bugs"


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
    is_new = create(directory, subject, text.encode())
    if is_new and needs_client:
        create(directory, subject.with_name(client), client_text(project, roles).encode())
    _add_campaign(directory, table, SERVER_CAMPAIGN)
    steps, for_ci = [_pytest_step(table)], prepare_jobs(directory, table.project_in(directory))
    if not needs_client:
        say("no client: the project has test commands")
        _say_next(directory, steps, for_ci=for_ci)
        return EXIT_VALID
    if not is_new:
        say(f"no client: the project has its own subject; to start anew, remove {directory / subject}")
        _say_next(directory, steps, for_ci=for_ci)
        return EXIT_VALID
    _say_guesses(project, roles, subject)
    for note in (*project.notes, *_overrides_left_out(paths)):
        if TAKES_THE_LOAD not in note:  # the choices have shown that guess
            say(f"  note: {note}")
    _say_next(directory, steps, first=[f"fill in add and read in {subject.with_name(client)}"], for_ci=for_ci)
    return EXIT_VALID


def init_maelstrom(directory: Path, line: str) -> int:
    """Set up the project in `directory` for a `maelstrom test` line, and print what is left out.  Raises BadInput."""
    test = read_line(line)
    table = _add_table_with_subject(directory)
    require(bool(table.folders), PYPROJECT, "tool.knhk.campaigns", 'names no folder; write ["campaigns"]')
    subject = directory / table.subject
    description = maelstrom.subject_text(test, subject.parent.resolve()).encode()
    create(directory, Path(table.subject), description)
    if not subject.is_file() or read_bytes(subject) != description:
        say(f"no campaign: the project has another subject; remove {subject}, or give init a new directory")
        return EXIT_VALID
    campaign = Path(table.folders[0], f"{maelstrom.CAMPAIGN}.toml")
    text = maelstrom.campaign_text(test).encode()
    create(directory, campaign, text)
    if not (directory / campaign).is_file() or read_bytes(directory / campaign) != text:
        say(f"the campaign is not that of this line; remove {directory / campaign}, and run init again")
        return EXIT_VALID
    for_ci = prepare_jobs(directory, table.project_in(directory))
    if reasons := maelstrom.left_out(test):
        say("not carried over:", *(f"  {option}: {reason}" for option, reason in reasons.items()))
    else:
        say(f"all options were carried over to {campaign}; the bundled campaigns have their own nodes and faults")
    for note in maelstrom.notes(test):
        say(f"note: {note}")
    steps = [f"knhk run {maelstrom.CAMPAIGN}  runs the test of your line"]
    first = []
    try:
        read_subject(subject)
    except BadInput as error:  # for example, the program has not been built yet
        first.append(error.problem)
    _say_next(directory, steps, first=first, for_ci=for_ci)
    return EXIT_VALID


def _say_guesses(project: ComposeProject, roles: Mapping[str, RoleTable], subject: Path) -> None:
    if len(roles) > 1:
        say(f"clients will talk to one service; if the guess is wrong, move load = true to another one in {subject}:")
        say(*(f"  {line}" for line in choice_lines(load_choices(project, roles))))
    say("in a test:", *(f"  {line}" for line in service_lines(project, roles)))


def _add_table_with_subject(directory: Path) -> _Table:
    table = _add_table(directory)
    require(bool(table.subject), PYPROJECT, "tool.knhk", 'names no subject; add subject = "subject.toml"')
    return table


def _check_project(project: ComposeProject, source: str) -> None:
    """Raise all refusals that need no engine."""
    refusals = list(service_refusals(project, source))
    if is_linux():
        from harness.backends.containers.compose.binds import bind_refusals  # other systems cannot import it

        refusals += bind_refusals(project, source, only_sizes=True)
    refuse(refusals, project)


def _overrides_left_out(files: Sequence[Path]) -> list[str]:
    """Plain `docker compose` reads compose.override.yaml by itself, but not if files are named."""
    overrides = sorted(files[0].parent.glob("*compose.override.y*ml"))
    return [f"{file.name} is not read; to use it, list it in `compose`" for file in overrides if file not in files]


def _say_next(directory: Path, steps: Sequence[str], *, first: Sequence[str] = (), for_ci: Sequence[str] = ()) -> None:
    """Print what the user must do `first`, then the common steps, the further `steps`, and those for CI."""
    if directory.resolve() != Path.cwd():
        first = [f"cd {shlex.quote(str(directory))}", *first]
    if first:
        say("first:", *(f"  {step}" for step in first))
    say("next:", *(f"  {step}" for step in (*COMMON_STEPS, *steps)))
    if for_ci:
        say("for CI:", *(f"  {step}" for step in for_ci))


def _add_table(directory: Path) -> _Table:
    """Append [tool.knhk] to pyproject.toml unless the table is there.  Return the table."""
    path = directory / PYPROJECT
    exists = os.path.lexists(path)
    before = read_bytes(path) if exists else b""
    if table := _table_in(before, path):
        say(f"left  {path}: it has [tool.knhk]")
        return table
    gap = b"\n" if before else b""
    added = as_new_lines(before, gap + _new_table(directory))
    try:
        table = _table_in(before + added, path)
    except BadInput:
        raise BadInput(str(path), "tool", "is an inline table, so [tool.knhk] cannot be added; write [tool]") from None
    assert table is not None
    write(path, added, append=exists)
    say(f"added [tool.knhk] to {path}" if exists else f"wrote {path}")
    return table


def _new_table(directory: Path) -> bytes:
    campaigns, corpus, store = (init_survey.free_name(directory, name) for name in FOLDERS)
    keys = f'subject = "{SUBJECT}"\ncampaigns = ["{campaigns}"]\ncorpus = "{corpus}"\nstore = "{store}"\n'
    return f"[tool.knhk]\n{keys}".encode()


def _table_in(content: bytes, path: Path) -> _Table | None:
    return decode(content, _Pyproject, msgspec.toml.decode, source=str(path), kind="TOML").tool.knhk


def _add_example(directory: Path, table: _Table, example: Example) -> str | None:
    """Write a subject with its program, unless the project has one.  Return a new program."""
    if not table.subject:
        say("no example: [tool.knhk] names no subject")
        return None
    subject, files = Path(table.subject), example.files
    description = read_bytes(TEMPLATES / example.subject)
    create(directory, subject, description)
    if not (directory / subject).is_file() or read_bytes(directory / subject) != description:
        say("no example: the project has its own subject")
        return None
    new = [create(directory, subject.with_name(name), read_bytes(TEMPLATES / files[name])) for name in files]
    return next(iter(files)) if all(new) else None


def _add_campaign(directory: Path, table: _Table, template: str | None = None) -> None:
    """Write a first campaign, unless the project has another.  Without any, pytest would have no test, and fail.

    Without a `template`, the campaign is the one for the backend on which the subject runs by default.
    """
    if not table.subject or not table.folders:
        return
    if all(path.name == CAMPAIGN for path in (directory / table.folders[0]).glob("*.toml")):
        if template is None:
            template = CAMPAIGN if is_simulated_by_default(directory / table.subject) else SERVER_CAMPAIGN
        create(directory, Path(table.folders[0], CAMPAIGN), read_bytes(TEMPLATES / template))
