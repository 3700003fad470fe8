"""The subject's file and the client that `init --compose` writes, and the check that the client was filled in."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from pathlib import Path

from harness.plan.commands import DIRECTORY
from harness.plan.reading import read_bytes
from harness.subjects.compose.choices import choice_lines, load_choices
from harness.subjects.compose.guesses import port_of
from harness.subjects.compose.project import ComposeProject
from harness.subjects.roles import RoleTable
from harness.subjects.worker_advice import KEY_LINE, may_be_workers
from harness.support.errors import BadInput
from harness.support.places import HARNESS

CLIENT = HARNESS / "templates" / "compose_client.py.txt"
BLANK = b'raise NotImplementedError("fill this in")'
SUBJECT = """\
# The system under test. `knhk list` shows the campaigns that it can run.
name = {name}
compose = {compose}
adapter = {client}
types = ["gset"]   # what the client has: gset needs add and read; register needs write and read;
                   # job-queue needs submit and effects
start_s = 60       # the longest wait for the services to become ready
# deadline_s = 45  # the time to recover after the faults, 10 by default; raise it if lost work is retried later
# jobs = ["NAME"]  # further services that run once and end, such as a migration
{claims}# If you have Antithesis test commands in {commands}, they can replace the client:
# remove adapter and types.
# The harness's docs/guides/test-commands.md says how to write such programs.

"""
CLAIMS = """\
# Calls between nodes get HTTP errors, lookups fail, and addresses change. Add "lost-disks" if the data should
# survive the loss of a disk, and "dead-connections" if a firewall may drop connections silently.
tolerates = ["http-errors", "dns"]
# offers = ["clock"]  # if it should survive wrong clocks
"""
ONE_ROLE = "# A role is a service with its copies. Clients talk to it unless it has load = false.\n"
CHOICES = """\
# Which service do your clients talk to? The compose file does not say, so these are the choices:
{choices}
# Give that service load = true and the others load = false, and write its port into {client}.
# Each table below is a role: a service with its copies.
"""
WITH_COMMANDS = """\
# The system under test. Its test commands are the load, so it needs no client.
name = {name}
compose = {compose}
start_s = 60       # the longest wait for the services to become ready, and then for setup_complete
# deadline_s = 45  # the time for health checks to pass after the faults, 10 by default; the final command follows
# jobs = ["NAME"]  # further services that run once and end, such as a migration
"""


def commands_text(project: ComposeProject, files: Sequence[str]) -> str:
    compose = files[0] if len(files) == 1 else list(files)
    return WITH_COMMANDS.format(name=_toml(project.name), compose=_toml(compose)) + CLAIMS


def subject_text(project: ComposeProject, roles: Mapping[str, RoleTable], files: Sequence[str], client: str) -> str:
    """`files` and `client` are relative to the subject's file."""
    compose = files[0] if len(files) == 1 else list(files)
    header = SUBJECT.format(
        name=_toml(project.name), compose=_toml(compose), client=_toml(client), claims=CLAIMS, commands=DIRECTORY
    )
    if len(roles) > 1:
        choices = "\n".join(f"#   {line}" for line in choice_lines(load_choices(project, roles)))
        header += CHOICES.format(choices=choices, client=client)
    else:
        header += ONE_ROLE
    tables = []
    for role, table in roles.items():
        names = ", ".join(node.name for node in project.of_role(role))
        lines = [f"[roles.{role}]" if names == role else f"[roles.{role}]  # {names}", f"load = {_toml(table.load)}"]
        if table.faults == ():
            lines.append("faults = []")
        if may_be_workers(table):
            lines.append(KEY_LINE)
        tables.append("\n".join(lines) + "\n")
    return header + "\n".join(tables)


def _toml(value: object) -> str:
    return json.dumps(value, ensure_ascii=False)


def client_text(project: ComposeProject, roles: Mapping[str, RoleTable]) -> str:
    role = next(role for role, table in roles.items() if table.load)
    ports = {node.name: number for node in project.of_role(role) if (number := port_of(node))}
    if not ports:
        port = "8080  # the compose file names no port, so this one is only an example"
    elif len(set(ports.values())) > 1 and len(ports) == len(project.of_role(role)):
        port = f"{json.dumps(ports)}[node.name]"
    else:
        port = str(next(iter(ports.values())))
    return read_bytes(CLIENT).decode().replace("@ROLE@", role).replace("@PORT@", port)


def require_filled_in(client: Path) -> None:
    """Raise BadInput if the client still has a blank of the template.  No container need start to find that out."""
    for number, line in enumerate(read_bytes(client).splitlines(), start=1):
        if line.strip() == BLANK:
            problem = "the client is not filled in yet; replace this line by a call to your system"
            raise BadInput(client.name, f"line {number}", problem)
