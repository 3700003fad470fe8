"""The tables `[roles.NAME]` of a subject's file.  `faults.roles` says what roles mean for faults."""

from __future__ import annotations

import re
from collections.abc import Mapping
from graphlib import CycleError, TopologicalSorter
from itertools import count, islice
from typing import Annotated

import msgspec

from faults.roles import WORDS, Role, size_of
from harness.plan import limits
from harness.subjects.restart_policy import check_restart
from harness.support.errors import BadInput, require

ONLY_ROLE = "node"
"""The role of all nodes, if the file has `nodes` and no roles."""
KEEP_AWAY = ("pause", "partition", "kill")
"""The faults that can leave a worker alone, the gentlest first."""
STARTED, HEALTHY, COMPLETED = "service_started", "service_healthy", "service_completed_successfully"
"""The conditions of `depends_on`."""


class Dependency(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """An entry of `depends_on`.  If it is not `required`, the dependent role starts after `start_s` in any case."""

    condition: str
    required: bool = True
    restart: bool = False
    """It is for `docker compose restart`, and has no effect."""


class RoleTable(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """`adapter`, `user` and `restart` are by default the subject's.  `final_reads` is by default as `load`."""

    nodes: Annotated[int, limits.NODES] = 1
    adapter: str = ""
    user: str = ""
    load: bool = True
    final_reads: bool | None = None
    faults: tuple[str, ...] | None = None
    workers: bool = False
    is_asyncio: bool = False
    restart: str = ""
    depends_on: tuple[str, ...] | dict[str, Dependency] = ()


def dependencies_of(table: RoleTable) -> dict[str, Dependency]:
    """Return `depends_on` in its long form.

    In Compose, a list only orders the starts, which does not help with a slow database.  So a list here also waits
    until each role is healthy.  That wait never fails, so a list that works in Compose works here too.
    """
    if isinstance(table.depends_on, dict):
        return table.depends_on
    return dict.fromkeys(table.depends_on, Dependency(condition=HEALTHY, required=False))


def numbered(tables: Mapping[str, RoleTable]) -> tuple[Role, ...]:
    """Return the roles with the numbers of their nodes, in the order of the file."""
    numbers = count()
    return tuple(
        Role(
            name=name,
            nodes=tuple(islice(numbers, table.nodes)),
            load=table.load,
            final_reads=table.load if table.final_reads is None else table.final_reads,
            faults=table.faults,
            workers=table.workers or msgspec.UNSET,
        )
        for name, table in tables.items()
    )


def check_roles(tables: Mapping[str, RoleTable], source: str) -> None:
    """Raises BadInput."""
    roles = numbered(tables)
    for role in roles:
        is_word = re.fullmatch(r"[A-Za-z][\w-]{0,39}", role.name, re.ASCII) is not None
        require(is_word, source, "roles", f"{role.name!r:.60} is no name of up to 40 letters, digits, - and _")
        for word in role.faults or ():
            said = f"unknown fault {word!r:.60}; one of {', '.join(WORDS)}"
            require(word in WORDS, source, f"roles.{role.name}.faults", said)
        can_be_alone = len(role.nodes) == 1 or any(map(role.allows, KEEP_AWAY))
        problem = f"is tested by keeping the other workers away, so `faults` needs one of {', '.join(KEEP_AWAY)}"
        require(can_be_alone or not role.workers, source, f"roles.{role.name}.workers", problem)
        check_restart(tables[role.name].restart, source, f"roles.{role.name}.restart")
    _check_dependencies(tables, source)
    require(size_of(roles) <= (limits.NODES.le or 0), source, "roles", f"have more than {limits.NODES.le} nodes")
    require(any(role.load for role in roles), source, "roles", "none takes load; leave out load = false for one")
    require(any(role.final_reads for role in roles), source, "roles", "none takes final reads; one must")


def _check_dependencies(tables: Mapping[str, RoleTable], source: str) -> None:
    """Raises BadInput."""
    needs = {name: dependencies_of(table) for name, table in tables.items()}
    for name, dependencies in needs.items():
        place = f"roles.{name}.depends_on"
        for other, dependency in dependencies.items():
            require(other in tables, source, place, f"{other!r:.60} is no role; the file has {', '.join(tables)}")
            require(other != name, source, place, "names its own role; start_in_turn = true orders the nodes of a role")
            problem = "waits for an end, but a role keeps running; put a step that runs once into init_commands(node)"
            require(dependency.condition != COMPLETED, source, f"{place}.{other}.condition", problem)
            problem = f'is {dependency.condition!r:.60}; write "{STARTED}" or "{HEALTHY}"'
            require(dependency.condition in (STARTED, HEALTHY), source, f"{place}.{other}.condition", problem)
    try:
        TopologicalSorter(needs).prepare()
    except CycleError as error:
        cycle = error.args[1][::-1]
        problem = f"forms a cycle, so no role could start: {' -> '.join(cycle)}"
        raise BadInput(source, f"roles.{cycle[0]}.depends_on", problem) from None
