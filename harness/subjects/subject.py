"""The subject: the program that runs as the nodes.  A TOML file describes it; docs/reference/subject.md has the keys.

Without a file, the subject is the reference mesh.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Collection, Iterable, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, ClassVar, Literal

import msgspec

from checkers.compose import CHECKERS
from checkers.history import FinalOp, ObjectEntry
from checkers.queue import job_effects
from checkers.service.commands import TYPE as DRIVERS
from checkers.transactions.models import DEFAULT
from checkers.transactions.runs import claims_only_weak
from checkers.values.decisions import FORK
from faults.kinds import TOLERANCES
from faults.kinds.operator import Operator
from faults.roles import Role, role_of, size_of
from harness.node import FRAME_BYTES_MAX
from harness.plan import limits
from harness.plan.campaign import TAKES, Cluster, Route, Takes, Transport
from harness.plan.commands import Command
from harness.plan.custom import check_type, object_of, workload_named
from harness.plan.members import asks_members
from harness.plan.plan import SCRIPT_SHOWS, Plan, PlannedCluster
from harness.plan.reading import decode, read_bytes
from harness.plan.workloads import WORKLOADS
from harness.plan.workloads.owned_keys import Keys
from harness.plan.workloads.weak import STAND_INS
from harness.plan.workloads.workload import Workload
from harness.subjects.adapter.adapter import ADD_MEMBER, REMOVE_MEMBER
from harness.subjects.adapter.outline import has_hook, starts_a_program
from harness.subjects.compose.commands import NO_CLIENT, with_commands
from harness.subjects.compose.config import read_config
from harness.subjects.compose.project import ComposeProject
from harness.subjects.compose.refusals import check_services
from harness.subjects.compose.services import arrange
from harness.subjects.compose.template import require_filled_in
from harness.subjects.kinds import (
    ASYNCIO,
    CLASS,
    COMPOSE,
    CONTRACT,
    MAELSTROM,
    NO_SMALL_FRAMES,
    REFERENCE_MESH,
    SERVER,
    Offer,
    SubjectKind,
)
from harness.subjects.latency import LatencyClaim
from harness.subjects.maelstrom import file as maelstrom_file
from harness.subjects.maelstrom.workloads import NAMES as MAELSTROM_WORKLOADS
from harness.subjects.maelstrom.workloads import stand_ins as maelstrom_stand_ins
from harness.subjects.option_choices import Choices, read_choices
from harness.subjects.quorum import QuorumClaim
from harness.subjects.restart_policy import RestartPolicy, check_restart, policy_named
from harness.subjects.roles import ONLY_ROLE, RoleTable, check_roles, numbered
from harness.subjects.sans_io.node_class import load_class
from harness.subjects.secrets import remember_secrets
from harness.subjects.tick_budgets import TickBudgets, check_tick_budgets
from harness.support.errors import BadInput, require
from harness.support.named import is_reference, search_in
from harness.support.places import ROOT
from harness.support.toml_file import TomlFile

if TYPE_CHECKING:
    Tolerated = str
else:
    Tolerated = Literal[
        *TOLERANCES, "lost-disks", "leaves", "byzantine", "rejoins", "duplicates", "skew", "kills", "resends"
    ]
Unclaimed = Literal[
    "skew", "disk-errors", "single-node", "memory", "leaves", "lost-disks", "cas", "power-loss", "signatures"
]
"""The claims that a file can make without a word, and that no other key gives up."""
ONLY_REAL = ("events", "visibility", "stable", "byzantine", "telemetry", "work", "failpoints")
"""The offers of a command that the simulator does not use, because it fetches no reports of a node."""
CONFIG = "{config}"
NODE_PROCESS = "harness.subjects.sans_io.node_process"
_METHODS_OF_THE_HARNESS = (
    "open", "close", "setup", "ready", "read", "members", "leader", "clock", "leave", "add_member", "remove_member",
)  # fmt: skip


class Subject(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """The program that runs as the nodes, as a TOML file describes it."""

    NOT_KEYS: ClassVar = ("directory", "file", "compose_project", "maelstrom_workload", "option_choices")

    name: str
    command: tuple[str, ...] = ()
    python: str = ""
    types: tuple[str, ...] = tuple(WORKLOADS)
    transports: tuple[Transport, ...] = ("quic", "tcp")
    offers: tuple[Offer, ...] = ()
    image: str = ""
    directory: Path = msgspec.field(default_factory=Path)
    file: Path | None = None
    deadline_s: Annotated[float, limits.DEADLINE_S] = 0.0
    takes: tuple[Takes, ...] = TAKES
    previous: str = ""
    tolerates: tuple[Tolerated, ...] = ()
    unclaimed: tuple[Unclaimed, ...] = ()
    adapter: str = ""
    options: dict[str, Any] = {}
    start_s: Annotated[float, msgspec.Meta(gt=0, le=3600)] = 30.0
    start_in_turn: bool = False
    restart: str = ""
    members_s: Annotated[float, msgspec.Meta(gt=0, le=3600)] | None = None
    timeout_s: Annotated[float, msgspec.Meta(ge=0, le=60)] = 0.0
    ports: dict[str, Annotated[int, msgspec.Meta(ge=1, le=60_999)]] = {}
    is_asyncio: bool = False
    shared_modules: tuple[str, ...] = ()
    deterministic: bool = True
    expected_exceptions: tuple[str, ...] = ()
    owned_keys: Keys = Keys()
    durable: bool = True
    data_files: tuple[str, ...] = ()
    invariants: tuple[str, ...] = ()
    operator_actions: tuple[str, ...] = ()
    networked: bool = True
    majority: bool | None = None
    route: Route | None = None
    round_s: Annotated[float, limits.ROUND_S] | None = None
    nodes: Annotated[int, limits.NODES] | None = None
    roles: dict[str, RoleTable] = {}
    user: str = ""
    consistency: str = ""
    repeats: bool = False
    latency: LatencyClaim | None = None
    quorum: QuorumClaim | None = None
    ticks: TickBudgets | None = None
    compose: str | tuple[str, ...] = ()
    jobs: tuple[str, ...] = ()
    compose_project: ComposeProject | None = None
    maelstrom: str | tuple[str, ...] = ()
    maelstrom_workload: str = ""
    """Maelstrom's name of the workload.  Once the file is read, `types` has our name for it."""
    option_choices: tuple[Choices, ...] = ()
    """Those of `options`, which has each first choice once the file is read."""

    def __hash__(self) -> int:
        return hash((self.name, self.file))  # `options` cannot be hashed

    @property
    def source(self) -> str:
        """The source of a BadInput about one of the subject's keys."""
        return self.name if self.file is None else TomlFile(self.file.name, self.file)

    @property
    def adapter_file(self) -> Path:
        return self.directory / self.adapter

    @property
    def adapter_files(self) -> list[Path]:
        """Its own adapter, if it has one, and those of its roles."""
        of_roles = [self.on_node(role.nodes[0]) for role in self.layout if role.nodes]
        return [own.adapter_file for own in (self, *of_roles) if own.adapter]

    @property
    def compose_files(self) -> tuple[Path, ...]:
        names = (self.compose,) if isinstance(self.compose, str) else self.compose
        return tuple(self.directory / name for name in names)

    @property
    def maelstrom_command(self) -> list[str]:
        """The words that start a Maelstrom program from any directory."""
        return [self.maelstrom] if isinstance(self.maelstrom, str) else list(self.maelstrom)

    @property
    def test_commands(self) -> tuple[Command, ...]:
        return self.compose_project.commands if self.compose_project else ()

    @property
    def layout(self) -> tuple[Role, ...]:
        """The roles with their nodes.  It is empty if a campaign may choose the number of nodes."""
        roles = numbered(self.roles)
        if self.compose_project is None:
            return roles
        names = [node.name for node in self.compose_project.nodes]
        return tuple(msgspec.structs.replace(role, names=tuple(names[node] for node in role.nodes)) for role in roles)

    def on_node(self, node: int) -> Subject:
        """Return the subject with the adapter, the user and the restart policy of the node's role."""
        if (table := self.roles.get(role_of(self.layout, node))) is None:
            return self
        return msgspec.structs.replace(
            self, adapter=table.adapter, is_asyncio=table.is_asyncio, user=table.user, restart=table.restart
        )

    @property
    def restart_policy(self) -> RestartPolicy:
        """Ask the result of `on_node`.  The policies of a compose project are in its services."""
        return policy_named(self.restart)

    @property
    def python_path(self) -> tuple[str, ...]:
        """The directories in which the subject's own workloads are found."""
        return () if self.file is None else (str(self.file.parent),)

    @property
    def workloads(self) -> dict[str, Workload]:
        """The workload of each name in `types`.  Raises BadInput."""
        if any(map(is_reference, self.types)):
            search_in(self.python_path)
        stand_ins = self.stand_ins
        source = self.source
        return {name: workload_named(stand_ins.get(name, name), source, "types") for name in self.types}

    @property
    def stand_ins(self) -> dict[str, str]:
        """For each type whose usual workload demands more than the subject claims, the workload that runs instead."""
        if self.maelstrom:
            return maelstrom_stand_ins(self.maelstrom_workload, self.consistency)
        return {name: STAND_INS[name] for name in self.weak_types}

    @property
    def weak_types(self) -> list[str]:
        """The types that are judged by a weak model, because the subject claims no more."""
        if not claims_only_weak(self.consistency or DEFAULT):
            return []
        return [name for name in self.types if name in STAND_INS]

    def has(self, entry: ObjectEntry) -> bool:
        """Whether the subject has the object's type.  A file that lists no types claims the users' types, too."""
        return not {entry.type, entry.workload}.isdisjoint(self.types) or (
            self.file is not None and ":" in entry.workload and self.types == tuple(WORKLOADS)
        )

    @property
    def kind(self) -> SubjectKind:
        """The reference mesh keeps its kind with a planted bug."""
        if self.maelstrom:
            return MAELSTROM
        if self.compose:
            return COMPOSE
        if self.adapter:
            return ASYNCIO if self.is_asyncio else SERVER
        if self.python:
            return CONTRACT if self.command else CLASS
        return REFERENCE_MESH if self.file is None and self.directory == ROOT else CONTRACT

    def simulated(self) -> Subject:
        """Return the subject as the simulator runs it.  A class beside a command has none of the command's offers."""
        if self.kind is CONTRACT and not self.python:
            return msgspec.structs.replace(self, offers=tuple(offer for offer in self.offers if offer not in ONLY_REAL))
        if not self.python:
            return self
        offers = () if self.command else tuple(offer for offer in self.offers if offer in CLASS.offers)
        return msgspec.structs.replace(self, command=(), offers=offers)

    @property
    def needs_majority(self) -> bool:
        if self.majority is not None:
            return self.majority
        return self.elects or (self.quorum is not None and self.quorum.size == "majority")

    @property
    def elects(self) -> bool:
        """Whether its nodes agree on one order, so that a side may need time to choose a leader."""
        if self.majority is not None:
            return self.majority
        if "leader" in self.offers or "decisions" in self.offers:
            return True
        return any(workload.linearizable for workload in self.workloads.values())

    @property
    def has_byzantine_quorums(self) -> bool:
        """Whether its clusters must have 3f + 1 nodes, of which it needs n - f.

        The reference mesh does not, nor another mesh with a roster.  They gossip on any number of nodes, and the
        campaigns for their quorums were written with n - f.
        """
        claims_such_quorum = self.quorum is not None and self.quorum.size == "n - f"
        return ("byzantine" in self.tolerates or claims_such_quorum) and why_no_roster(self) is not None

    @property
    def claims_ticks(self) -> bool:
        return self.ticks is not None or "ticks" in self.offers

    def reports(self, offer: str) -> bool:
        """Whether a checker that needs this offer has its evidence.  Ticks may also come from logs and spans."""
        return offer in self.offers or (offer == "ticks" and self.claims_ticks)

    @property
    def claims_skew(self) -> bool:
        """Whether wrong wall clocks must change no result."""
        if "skew" in self.unclaimed:
            return False
        return "skew" in self.tolerates or "clock" in self.offers or self.kind.hosted

    @property
    def claims_fresh_reads(self) -> bool:
        """Whether its sets and counters are linearizable.  The other names of that model are about transactions."""
        return self.consistency.strip().removeprefix(":").lower() == "linearizable"

    def may_get(self, capability: str) -> bool:
        """Whether the subject's protocol, or its `tolerates`, lets it expect the faults of this capability."""
        kind = self.kind
        if kind.faults is None or capability in kind.faults:
            return True
        return any(capability in kind.on_request.get(word, ()) for word in self.tolerates)

    def survives_wipes(self, types: Iterable[str]) -> bool:
        """Whether objects of these types outlive a lost disk.  The node contract promises it only for its own types."""
        if "lost-disks" in self.unclaimed:
            return False
        if "lost-disks" in self.tolerates:
            return True
        return self.kind.contract and not any(map(_needs_every_disk, types))

    def survives_leaves(self, types: Iterable[str]) -> bool:
        """Whether the other nodes go on serving objects of these types after a node has gone for good."""
        if "leaves" in self.unclaimed:
            return False
        if "leaves" in self.tolerates or not {"members", "member-changes"}.isdisjoint(self.offers):
            return True
        return self.survives_wipes(types)

    @property
    def claims_durability(self) -> bool:
        """Whether the subject has data that must survive a power loss.  A list of members is no such data."""
        if not self.kind.disks:
            return False
        return self.durable and any(workload.durable or self.owned_keys.durable for workload in self.workloads.values())

    def command_for(self, config: Path) -> list[str]:
        """Return the command that starts a node with the configuration file `config`.  It is run in `directory`."""
        if self.kind is CLASS and self.file is not None:
            return [sys.executable, "-P", "-m", NODE_PROCESS, str(self.file.parent), self.python, str(config)]
        return [one.replace(CONFIG, str(config)) for one in self.command]


def _needs_every_disk(type: str) -> bool:
    if is_reference(type):
        return True
    workload = workload_named(type)
    return workload.linearizable or workload.sessions


REFERENCE = Subject(
    name="knhk_mesh",
    command=(sys.executable, "-m", "knhk_mesh", "run", "--config", CONFIG),
    offers=(
        "events",
        "visibility",
        "clock",
        "peers",
        "ticks",
        "stable",
        "byzantine",
        "telemetry",
        "work",
        "discovery",
        "members",
        "timestamps",
    ),
    tolerates=("strangers", "byzantine"),
    directory=ROOT,
)


def read_subject(path: Path | None) -> Subject:
    """Return the subject that a TOML file describes, or the reference mesh for None.  Raises BadInput."""
    if path is None:
        return REFERENCE
    text = read_bytes(path)
    source = TomlFile(path.name, text)
    subject = decode(text, Subject, msgspec.toml.decode, source=source, kind="TOML")
    written = decode(text, dict[str, Any], msgspec.toml.decode, source=source, kind="TOML")
    file = path.resolve()
    subject = msgspec.structs.replace(subject, directory=file.parent, file=file, compose_project=None)
    require("option_choices" not in written, source, "option_choices", "is no key; write one_of in options")
    options, choices = read_choices(subject.options, source)
    subject = msgspec.structs.replace(subject, options=options, option_choices=choices)
    if "maelstrom" in written:
        subject = _as_maelstrom_program(subject, written, source)
    if subject.compose:
        subject = _with_services(subject, source)
    require(bool(subject.compose) or not subject.jobs, source, "jobs", "is for compose, and there is none")
    check_restart(subject.restart, source, "restart")
    subject = _with_roles(subject, source)
    remember_secrets_of(subject)  # before any code of the user is imported, because that may print
    require(bool(subject.types or subject.adapter), source, "types", "names none")
    require(bool(subject.transports), source, "transports", "names none")
    for index, name in enumerate(subject.types):
        check_type(name, source, f"types[{index}]")
    problem = f'"{DRIVERS}" is only for a compose project without an adapter'
    require(DRIVERS not in subject.types or bool(subject.test_commands), source, "types", problem)
    _check_consistency(subject, source)
    for index, name in enumerate(subject.invariants):
        fits = is_reference(name) and all(map(str.isidentifier, name.replace(":", ".", 1).split(".")))
        require(fits, source, f"invariants[{index}]", f'"{name}" is not of the form "my_module:function"')
    for index, pattern in enumerate(subject.data_files):
        inside = bool(Path(pattern).parts) and {"/", "//", ".."}.isdisjoint(Path(pattern).parts)
        require(inside, source, f"data_files[{index}]", 'must lie in the data directory, such as "wal/*.log"')
    require(subject.route != "leader" or "leader" in subject.offers, source, "route", 'needs offers = ["leader"]')
    _check_operator_actions(subject, source)
    if "resends" in subject.tolerates:
        has_jobs = any(workload.checker == job_effects.NAME for workload in subject.workloads.values())
        require(has_jobs, source, "tolerates", 'has "resends", which needs the type job-queue')
    for index, name in enumerate(subject.unclaimed):
        claimed_by = why_claimed(subject, name)
        problem = f'gives up "{name}", but {claimed_by} claims it; remove one of the two'
        require(not claimed_by, source, f"unclaimed[{index}]", problem)
    if subject.latency:
        problem = "is about the requests of an adapter's client, and a test command may send any number of them"
        require(not subject.test_commands, source, "latency", problem)
        subject.latency.check(source, len(subject.types), offers_leader="leader" in subject.offers)
    check_tick_budgets(subject.ticks or {}, source)
    if subject.quorum:
        require(len(subject.roles) <= 1, source, "quorum", "needs equal nodes, and the file has several roles")
        require(bool(subject.types) and not subject.test_commands, source, "quorum", "needs types, whose writes stop")
    if subject.maelstrom:
        return subject
    if subject.adapter:
        return _as_server(subject, written.get("adapter", ""), source)
    require(not choices, source, "options", "has choices, which are for an adapter, and there is none")
    for key in ("ports", "user", "start_in_turn", "restart"):
        require(not getattr(subject, key), source, key, "is for an adapter, and there is none")
    if not subject.command:
        return _as_process(subject)
    if not any(CONFIG in one for one in subject.command):
        raise BadInput(source, "command", f"does not say where {CONFIG} goes")
    return subject


def remember_secrets_of(subject: Subject, commands: Sequence[Mapping[str, Any]] = ()) -> None:
    """Have the subject's secrets redacted from now on.  `commands` has the words and variables of its adapter."""
    if subject.file is not None:
        settings = {"options": subject.options, "own": subject.command or subject.maelstrom_command, "given": commands}
        compose = subject.compose_project.config if subject.compose_project else {}
        remember_secrets([subject.file, *subject.adapter_files, *subject.compose_files], settings, compose)


def _check_consistency(subject: Subject, source: str) -> None:
    """Refuse an unknown model, and a weak one that no checker would judge.  Raises BadInput."""
    try:
        is_weak = claims_only_weak(subject.consistency or DEFAULT)
    except ValueError as error:
        raise BadInput(source, "consistency", str(error)) from None
    if is_weak and not subject.weak_types and not any(map(is_reference, subject.types)):
        problem = f"{subject.consistency} is judged only for {', '.join(STAND_INS)}; list one of them in types"
        raise BadInput(source, "consistency", problem)


def _check_operator_actions(subject: Subject, source: str) -> None:
    """Raises BadInput.  Only a run shows whether the client has these methods."""
    has_client = bool(subject.adapter) and not subject.test_commands
    for index, name in enumerate(subject.operator_actions):
        place = f"operator_actions[{index}]"
        require(has_client, source, place, "is for an adapter, and there is none")
        is_method = name.replace("-", "_").isidentifier()
        require(is_method, source, place, f'"{name}" is not the name of a method, such as "defragment"')
        is_taken = name.replace("-", "_") in _METHODS_OF_THE_HARNESS
        require(not is_taken, source, place, f'the harness calls "{name}" for another purpose; choose another name')


def _with_services(subject: Subject, source: str) -> Subject:
    """Return the subject with its compose project, whose services are its roles.  Raises BadInput."""
    for key in ("image", "user", "nodes", "start_in_turn", "restart"):
        require(not getattr(subject, key), source, key, "stands beside compose; the compose file says that")
    project, roles = arrange(read_config(subject.compose_files), subject.roles, source, jobs=subject.jobs)
    check_services(project, ", ".join(file.name for file in subject.compose_files))
    if not subject.adapter and not any(table.adapter for table in roles.values()):
        problem = 'needs a client, such as adapter = "client.py"; test commands need no types'
        require(subject.types in (tuple(WORKLOADS), (DRIVERS,)), source, "types", problem)
        project, roles = with_commands(project, roles, subject.roles, subject.compose_files)
        subject = msgspec.structs.replace(subject, adapter=str(NO_CLIENT), types=(DRIVERS,))
    return msgspec.structs.replace(subject, compose_project=project, roles=roles)


def _with_roles(subject: Subject, source: str) -> Subject:
    """Return the subject in which each role names its adapter and its user.  Raises BadInput."""
    require(not (subject.nodes and subject.roles), source, "nodes", "stands beside roles; each role has its own nodes")
    tables = {ONLY_ROLE: RoleTable(nodes=subject.nodes)} if subject.nodes else subject.roles
    if not tables:
        return subject
    check_roles(tables, source)
    roles = {}
    for name, table in tables.items():
        place = "nodes" if subject.nodes else f"roles.{name}"
        is_class = bool(subject.nodes and subject.python and not subject.command)
        can_start = bool(table.adapter or subject.adapter or subject.maelstrom) or is_class
        needed = "an adapter, or a class without a command" if subject.nodes else "an adapter"
        require(can_start, source, place, f"needs {needed}, and there is none")
        roles[name] = msgspec.structs.replace(
            table,
            adapter=table.adapter or subject.adapter,
            user=table.user or subject.user,
            restart=table.restart or subject.restart,
            is_asyncio=table.is_asyncio or (subject.is_asyncio and not table.adapter),
        )
    adapter = subject.adapter or next(table.adapter for table in roles.values() if table.load)
    return msgspec.structs.replace(subject, adapter=adapter, roles=roles)


def _has_start(subject: Subject, adapter: str, source: str, place: str) -> bool:
    """Whether the adapter starts an asyncio program, which the harness's process must not import.  Raises BadInput."""
    file = subject.directory / adapter
    require(adapter.endswith(".py") and os.access(file, os.R_OK), source, place, f"there is no Python file {file}")
    if subject.compose:
        require_filled_in(file)
        return False
    return starts_a_program(file)


def _as_maelstrom_program(subject: Subject, written: Collection[str], source: str) -> Subject:
    """Return the subject with our name for its workload.  `written` has the keys in its file.  Raises BadInput."""
    maelstrom_file.check_keys(written, tolerates=subject.tolerates, offers=subject.offers, source=source)
    workload = maelstrom_file.workload_in(subject.types if "types" in written else (), source)
    return msgspec.structs.replace(
        subject,
        maelstrom=maelstrom_file.command_of(subject.maelstrom_command, subject.directory, source),
        maelstrom_workload=workload,
        types=(MAELSTROM_WORKLOADS[workload].type,),
        takes=MAELSTROM_WORKLOADS[workload].takes,
        route=subject.route or "stay",  # as Maelstrom's clients do
        timeout_s=subject.timeout_s or maelstrom_file.timeout_s_of(workload),
        deadline_s=subject.deadline_s or maelstrom_file.DEADLINE_S,
        durable=subject.durable and "durable" in written,  # it has no disk, but may keep its data in the services
    )


def _as_server(subject: Subject, top_adapter: str, source: str) -> Subject:
    """Return the subject with the defaults for an adapter.  Roles may inherit `top_adapter`.  Raises BadInput."""
    takes = SERVER.takes if subject.takes == TAKES else subject.takes
    roles = {}
    for name, table in subject.roles.items():
        place = "adapter" if table.adapter == top_adapter else f"roles.{name}.adapter"
        has_start = _has_start(subject, table.adapter, source, place)
        roles[name] = msgspec.structs.replace(table, is_asyncio=table.is_asyncio or has_start)
    is_asyncio = _has_start(subject, subject.adapter, source, "adapter") or subject.is_asyncio
    is_asyncio = all(table.is_asyncio for table in roles.values()) if roles else is_asyncio
    is_mixed = len({table.is_asyncio for table in roles.values()}) > 1
    require(not (is_mixed and subject.image), source, "image", "cannot run a role that is an asyncio program")
    has_user = subject.user or any(table.user for table in roles.values())
    require(not (has_user and subject.image), source, "user", "stands beside image, which names its own user")
    require(len({*subject.ports.values()}) == len(subject.ports), source, "ports", "a port has two names")
    require(not subject.command and not subject.python, source, "adapter", "stands instead of command and python")
    require({*subject.offers} <= {*SERVER.offers}, source, "offers", f"an adapter has only {', '.join(SERVER.offers)}")
    require({*takes}.isdisjoint(("batches", "digests")), source, "takes", "an adapter takes no batches and no digests")
    problem = 'must list what the client has, such as ["register"], or be [] if only scripts test it'
    require(subject.types != tuple(WORKLOADS), source, "types", problem)
    first = next(iter(roles.values()), RoleTable(adapter=subject.adapter, is_asyncio=is_asyncio))
    file = subject.directory / first.adapter
    changes_members = all(has_hook(file, name, is_asyncio=first.is_asyncio) for name in (ADD_MEMBER, REMOVE_MEMBER))
    if changes_members and "member-changes" not in subject.offers:
        subject = msgspec.structs.replace(subject, offers=(*subject.offers, "member-changes"))
    return msgspec.structs.replace(subject, takes=takes, is_asyncio=is_asyncio, roles=roles)


def _as_process(subject: Subject) -> Subject:
    """Return the subject with what NODE_PROCESS offers for its Python class.

    Raises BadInput if the subject has no class, or fields that are only for a command.
    """
    assert subject.file is not None
    if not subject.python:
        raise BadInput(subject.source, "", "names neither a command nor a Python class")
    for name, value in (("image", subject.image), ("offers", set(subject.offers).difference(CLASS.offers))):
        if value:
            raise BadInput(subject.source, name, "is for a command, and there is none")
    return msgspec.structs.replace(subject, offers=("peers", "clock", *subject.offers), directory=ROOT)


def class_of(subject: Subject) -> type:
    """Import the subject's class.  Raises BadInput."""
    assert subject.file is not None
    try:
        return load_class(subject.python, subject.file.parent)
    except BadInput as error:
        raise BadInput(subject.source, error.place, error.problem) from None


def default_backend(subject: Subject) -> str:
    """A class beside a command runs in the simulator.  A command alone shows more on real nodes."""
    if subject.kind is COMPOSE:
        return "docker"
    if subject.kind is MAELSTROM:
        return "sim"
    if subject.kind is SERVER:
        return "docker" if subject.image else "local"
    return "sim" if subject.simulated().kind.in_python else "local"


def previous_of(subject: Subject) -> Subject:
    """Return the subject that `subject.previous` names.  Raises BadInput."""
    assert subject.file is not None and subject.previous
    if ":" in subject.previous and not subject.previous.endswith(".toml"):
        offers = tuple(offer for offer in subject.offers if offer in CLASS.offers)
        fields = {
            "python": subject.previous,
            "previous": "",
            "command": (),
            "image": "",
            "directory": subject.file.parent,
        }
        return _as_process(msgspec.structs.replace(subject, offers=offers, **fields))
    try:
        return read_subject(subject.file.parent / subject.previous)
    except BadInput as error:
        raise BadInput(subject.source, "previous", str(error)) from None


def why_claimed(subject: Subject, name: str) -> str:
    """Return the key of the file that asks for this claim, or ""."""
    if name in subject.tolerates:
        return f'tolerates = ["{name}"]'
    if name == "skew" and "clock" in subject.offers and not subject.kind.hosted:  # a class offers it without a word
        return 'offers = ["clock"]'
    if name == "single-node" and size_of(subject.layout) == 1:
        return "nodes = 1"
    return ""


def not_claimed(subject: Subject, name: str) -> str:
    return f'{subject.name} has "{name}" in unclaimed'


def not_tolerated(subject: Subject, name: str) -> str:
    if name in subject.unclaimed:
        return not_claimed(subject, name)
    if subject.kind is REFERENCE_MESH and name == "small-frames":
        return NO_SMALL_FRAMES
    if subject.kind.faults is not None and name not in subject.kind.on_request:
        return f'{subject.name} is {subject.kind.noun}, which cannot claim to tolerate "{name}"'
    return f'{subject.name} does not have tolerates = ["{name}"] in its file'


def no_previous(subject: Subject) -> str:
    return f"{subject.name} names no previous version, which upgrades need"


def why_no_roster(subject: Subject) -> str | None:
    """Return why checkers could not judge the votes and quorums of `subject`, or None if they can."""
    if "stable" not in subject.kind.offers:
        return f"{subject.name} is {subject.kind.noun}, and stable writes need a program under the node contract"
    wanted = {"stable": "stable writes", "events": "events", "visibility": "visibility"}
    missing = [words for offer, words in wanted.items() if offer not in subject.offers]
    missing += [] if "digests" in subject.takes else ["digests"]
    return f"{subject.name} does not offer what quorums need ({', '.join(missing)})" if missing else None


def subject_obstacles(plan: Plan, subject: Subject) -> list[str]:
    """Return the reasons why `subject` cannot run this plan on any backend."""
    if not subject.types and "members" not in subject.offers and plan.shows != SCRIPT_SHOWS:
        return [f'{subject.name} has no types and no offers = ["members"], so only scripts can test it']
    reasons = []
    if types := sorted({entry.workload or entry.type for entry in plan.objects if not subject.has(entry)}):
        reasons.append(f"{subject.name} has no {' or '.join(types)}")
    if plan.unsuited:
        reasons.append(plan.unsuited)
    elif len(subject.roles) > 1 and _seats(plan.roles) != _seats(subject.layout):
        reasons.append(f"{subject.name} has other roles than the plan")
    if _needs_votes(plan, subject) and (reason := why_no_roster(subject)):
        reasons.append(reason)
    if subject.kind is REFERENCE_MESH and plan.cluster.frame_bytes_max < (limits.FRAME_BYTES.ge or 0):
        reasons.append(NO_SMALL_FRAMES)
    reasons += [not_tolerated(subject, name) for name in plan.tolerates if name not in subject.tolerates]
    reasons += [f'{subject.name} does not have "{name}" in takes' for name in plan.takes if name not in subject.takes]
    actions = {planned.fault.action for planned in plan.faults if isinstance(planned.fault, Operator)}
    if subject.operator_actions:  # without any, the backend's support has the reason
        unnamed = sorted(actions.difference(subject.operator_actions))
        reasons += [f'{subject.name} does not have "{name}" in operator_actions' for name in unnamed]
    if plan.cluster.start_as == "previous":
        reasons += _obstacles_of_previous(plan, subject)
    reasons += [
        f"{subject.name} does not offer {offer}" for offer in _offers_needed(plan) if offer not in subject.offers
    ]
    return reasons


def _needs_votes(plan: Plan, subject: Subject) -> bool:
    """Without stable writes and quorum reads, a roster only asks for read-only mode, which some subjects can show."""
    shows_partitions = subject.quorum is not None or "events" in subject.offers
    asks_for_votes = plan.is_open or any(operation.level != "local" for operation in plan.operations)
    return plan.cluster.roster and (asks_for_votes or not shows_partitions)


def _seats(roles: Iterable[Role]) -> list[tuple[str, tuple[int, ...]]]:
    return [(role.name, role.nodes) for role in roles]


def _obstacles_of_previous(plan: Plan, subject: Subject) -> list[str]:
    if not subject.previous:
        return [no_previous(subject)]
    previous = previous_of(subject)
    return sorted({f"the previous version has no {entry.type}" for entry in plan.objects if not previous.has(entry)})


def _offers_needed(plan: Plan) -> list[str]:
    offers = []
    if not plan.objects and asks_members(plan.checks):
        offers.append("members")
    if any(operation.leader for operation in plan.operations):
        offers.append("leader")
    if plan.cluster.seeds:
        offers.append("discovery")
    # An expected anomaly needs one checker that can find it.  A checker that needs nothing has "", the least string.
    for_anomalies = set()
    has_own_checker = any(is_reference(check.name) for check in plan.checks)
    for name in plan.expect.anomalies:
        if name == FORK and has_own_checker:  # a user's checker may find forks in what clients have read
            continue
        of_its_checkers = [checker.offers for checker in CHECKERS.values() if name in checker.anomalies]
        for_anomalies.add(min(of_its_checkers, default=""))
    return offers + sorted(for_anomalies - {""})


def first_reads(plan: Plan, subject: Subject) -> list[tuple[ObjectEntry, FinalOp]]:
    """Return the reads by which a server may show that it is ready."""
    reads = [(entry, op) for entry in plan.objects for op in entry.compared]
    for name, workload in subject.workloads.items():
        entry = object_of(workload.sample(), name)
        if entry.has_code and (workload.owned or plan.is_open):  # a script has not named its objects yet
            reads += [(entry, op) for op in entry.finals if op.reads]
    return reads


def frame_limit(cluster: PlannedCluster) -> int:
    """Return the size of the largest frame of a class.  Its default is below a campaign's, to fit into a datagram."""
    return FRAME_BYTES_MAX if cluster.frame_bytes_max == Cluster().frame_bytes_max else cluster.frame_bytes_max
