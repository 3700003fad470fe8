"""Turns the services of a compose project into roles and jobs.

Each container that keeps running is a node.  The copies of a service are one role, and so are services that are alike
and differ by a number, such as etcd1 to etcd3.  A table `[roles.NAME]` overrules that.  It takes the service NAME, and
those named NAME with a number.  If there are none, it takes all that begin with `NAME-`.  A service belongs to the
table that names it most closely.

The roles with tables come first, in the order of the file.  The others follow, those that keep data on most nodes
first, because campaigns take the first role for the replicated one.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace as replace_field

from msgspec.structs import replace

from faults.roles import POWER_LOSS, WORDS
from harness.subjects.compose import guesses
from harness.subjects.compose.config import UNSET_VARIABLES
from harness.subjects.compose.project import ComposeProject, Container, Spec
from harness.subjects.roles import RoleTable
from harness.support.errors import BadInput, require

DISK_FAULTS = (POWER_LOSS, "disk", "slow-disk")
"""They would have no effect on a service without a volume of its own."""
ROLE_CHARACTERS_MAX = 40
TAKES_THE_LOAD = "takes the load, because"

Members = dict[str, list[Container]]


def arrange(
    config: Spec, tables: Mapping[str, RoleTable], source: str, *, jobs: Collection[str] = ()
) -> tuple[ComposeProject, dict[str, RoleTable]]:
    """Return the project and all its roles.  `tables` and `jobs` are those of the subject's file.  Raises BadInput."""
    services = {name: spec for name, spec in config.get("services", {}).items() if _copies(spec)}
    notes = [f"the variable {name} is not set, so it is empty" for name in config.get(UNSET_VARIABLES, ())]
    for job in jobs:
        require(job in services, source, "jobs", f'"{job}" {_is_no_service(services)}')
    certain = _awaited(services) | {*jobs}
    likely = [name for name in services if guesses.looks_like_job(name, services) and _role_name(name) not in tables]
    all_jobs = sorted(certain.union(likely))
    for job in all_jobs:
        why = "" if job in certain else f", to judge by its name; [roles.{_role_name(job)}] makes it a node"
        notes.append(f"{job} is a job that runs once{why}")
    members = _members({name: spec for name, spec in services.items() if name not in all_jobs}, tables)
    for role, nodes in members.items():
        is_job = role in map(_role_name, all_jobs)
        problem = "is a job, which ends by itself and is no node" if is_job else _is_no_service(services)
        require(bool(nodes), source, f"roles.{role}", problem)
    require(bool(members), source, "compose", "has no service that keeps running; COMPOSE_PROFILES enables profiles")
    project = ComposeProject(
        name=config["name"],
        config=config,
        nodes=_in_a_row(members),
        jobs=tuple(job for service in all_jobs for job in _containers(service, services[service], "")),
    )
    _check_names(project, source)
    members = _in_order(members, tables, project)
    roles = _with_guesses(members, tables, notes)
    for role, nodes in members.items():
        roles[role] = _fitted(roles[role], nodes, project, source)
    return replace_field(project, nodes=_in_a_row(members), notes=tuple(notes)), roles


def _is_no_service(services: Collection[str]) -> str:
    return (
        f"is no service; the project has {', '.join(sorted(services))}, and COMPOSE_PROFILES enables those of profiles"
    )


def _awaited(services: Mapping[str, Spec]) -> set[str]:
    """Return the services for whose end another one waits."""
    waits = [wait for spec in services.values() for wait in spec.get("depends_on", {}).items()]
    return {name for name, wait in waits if wait["condition"] == "service_completed_successfully" and name in services}


def _copies(spec: Spec) -> int:
    return int(spec.get("scale", spec.get("deploy", {}).get("replicas", 1)))


def _containers(service: str, spec: Spec, role: str) -> list[Container]:
    if _copies(spec) == 1:
        return [Container(service, service, 1, role, spec)]
    return [Container(f"{service}-{copy}", service, copy, role, spec) for copy in range(1, _copies(spec) + 1)]


def _in_a_row(members: Members) -> tuple[Container, ...]:
    return tuple(node for nodes in members.values() for node in nodes)


def _check_names(project: ComposeProject, source: str) -> None:
    services: dict[str, str] = {}
    for container in (*project.nodes, *project.jobs):
        other = services.setdefault(container.name, container.service)
        if other != container.service:
            problem = f"{other} and {container.service} both have a container {container.name}; rename one service"
            raise BadInput(source, "compose", problem)


def _role_name(service: str) -> str:
    """Compose allows more names than a role may have."""
    name = service.replace(".", "-")
    return (name if name[0].isalpha() else f"service-{name}")[:ROLE_CHARACTERS_MAX]


def _by_number(name: str) -> list[str]:
    """Sort node2 before node10."""
    return [part.zfill(20) if part.isdigit() else part for part in re.split(r"(\d+)", name)]


def _members(services: Mapping[str, Spec], tables: Collection[str]) -> Members:
    """Return the nodes of each role.  A table that names no service has none."""
    names = sorted(services, key=_by_number)
    role_of = {name: table for name in names if (table := _table_for(name, tables))}
    for table in sorted(set(tables).difference(role_of.values()), key=len, reverse=True):
        for name in names:
            if _role_name(name).startswith((f"{table}-", f"{table}_")):
                role_of.setdefault(name, table)
    siblings: dict[str, list[str]] = {}
    for name in names:
        if name not in role_of:
            siblings.setdefault(guesses.stem_of(name), []).append(name)
    for stem, group in siblings.items():
        is_one_role = len(group) > 1 and guesses.are_alike([services[name] for name in group])
        role_of |= {name: _role_name(stem if is_one_role else name) for name in group}
    members: Members = {table: [] for table in tables}
    for name in names:
        members.setdefault(role_of[name], []).extend(_containers(name, services[name], role_of[name]))
    return members


def _table_for(service: str, tables: Collection[str]) -> str | None:
    names = map(_role_name, (service, guesses.stem_of(service)))
    return next((name for name in names if name in tables), None)


def _in_order(members: Members, tables: Collection[str], project: ComposeProject) -> Members:
    def weight(role: str) -> tuple[bool, bool, int, int]:
        nodes = members[role]
        needs = guesses.needs_of(role, members)  # a database comes before the etcd in which it elects its leader
        return not guesses.is_tool(nodes[0]), project.has_disks(nodes), len(nodes), len(needs)

    others = sorted((role for role in members if role not in tables), key=weight, reverse=True)
    return {role: members[role] for role in (*tables, *others)}


def _with_guesses(members: Members, tables: Mapping[str, RoleTable], notes: list[str]) -> dict[str, RoleTable]:
    """Return a table for each role, and add what was guessed to `notes`."""
    roles = {role: tables.get(role, RoleTable(load=False)) for role in members}
    unnamed = {role: nodes for role, nodes in members.items() if role not in tables}
    tools = [role for role, nodes in unnamed.items() if guesses.is_tool(nodes[0])]
    has_load = any(table.load for table in tables.values())
    if not has_load and len(tools) == len(unnamed):  # then the tools are what is tested
        tools = []
    for role in tools:
        roles[role] = RoleTable(load=False, faults=())
        notes.append(f"{role} seems to be a tool for people, so it gets no faults")
    if unnamed and not has_load:
        front, why = guesses.front_of({role: nodes for role, nodes in unnamed.items() if role not in tools})
        roles[front] = RoleTable()
        notes.append(f"{front} {TAKES_THE_LOAD} {why}")
    return roles


def _fitted(table: RoleTable, nodes: Sequence[Container], project: ComposeProject, source: str) -> RoleTable:
    """Return the table with the number of its nodes, and with only the faults that can take effect there."""
    place = f"roles.{nodes[0].role}"
    problem = f"is {table.nodes}, but the compose file has {len(nodes)}; leave it out, and set `deploy.replicas` there"
    require(table.nodes in (1, len(nodes)), source, f"{place}.nodes", problem)
    for key in ("user", "restart", "depends_on"):
        require(not getattr(table, key), source, f"{place}.{key}", "stands beside compose; the compose file says that")
    table = replace(table, nodes=len(nodes))
    if project.has_disks(nodes):
        return table
    if table.faults is None:
        return replace(table, faults=tuple(word for word in WORDS if word not in DISK_FAULTS))
    bare = next(node for node in nodes if not project.own_volumes(node))
    problem = f"has {POWER_LOSS}, but {bare.name} has no volume of its own; give it one under `volumes`"
    require(POWER_LOSS not in table.faults, source, f"{place}.faults", problem)
    return table


def role_lines(project: ComposeProject, roles: Mapping[str, RoleTable]) -> list[str]:
    """Return the short line for each role that JSON has.  People get `service_lines`."""
    lines = []
    for role, table in roles.items():
        nodes = project.of_role(role)
        facts = ["takes the load" if table.load else "no load"]
        if table.faults == ():
            facts.append("no faults")
        elif not project.has_disks(nodes):
            facts.append("no volume of its own, so no power loss")
        lines.append(f"{_with_containers(role, nodes)}: {'; '.join(facts)}")
    return lines


def service_lines(project: ComposeProject, roles: Mapping[str, RoleTable]) -> list[str]:
    """Return what each role gets, such as "redis gets faults, including power loss"."""
    lines = []
    for role, table in roles.items():
        nodes = project.of_role(role)
        if table.faults == ():
            faults = "no faults"
        elif not project.has_disks(nodes):
            faults = "faults; power loss would need a volume of its own"
        elif table.faults is None:
            faults = "faults, including power loss"
        else:
            faults = f"these faults: {', '.join(table.faults)}"
        requests = "the clients' requests and " if table.load else ""
        lines.append(f"{_with_containers(role, nodes)} gets {requests}{faults}")
    return lines


def _with_containers(role: str, nodes: Sequence[Container]) -> str:
    names = ", ".join(node.name for node in nodes)
    return role if names == role else f"{role} ({names})"
