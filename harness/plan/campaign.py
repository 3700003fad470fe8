"""The format of a campaign, in TOML.

A campaign makes a claim and describes how to test it: cluster, network, load, faults, checks, and the expected verdict.
A campaign contains no seed.  Only `name` and `shows` are required.  Unknown keys, wrong types and impossible values are
refused with the file and the place, such as `halves.toml: line 9 in [[faults]]: faults[0].shape: ...`.

The name of a time ends with its unit.  Nodes are numbered from 0.
All fields, with examples, are in docs/reference/campaigns.md.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import cache, partial
from pathlib import Path
from typing import Annotated, Any, ClassVar, Literal

import msgspec
from msgspec import Meta
from msgspec.structs import replace

from faults.kinds import ALIASES, KINDS, FaultSpec, fault_table
from faults.kinds.custom import CustomSpec
from faults.kinds.reactive import ReactiveSpec
from faults.kinds.upgrade import Version
from faults.swarm import Swarm
from harness.plan import limits
from harness.plan.bundled import CAMPAIGNS, PARTIAL_FAULTS
from harness.plan.custom import check_type
from harness.plan.draw import cases, draw, leaves_open, place_in_file
from harness.plan.reading import decode, read_bytes
from harness.plan.workloads.workload import Share, Shares
from harness.support.errors import BadInput, require
from harness.support.named import is_reference, root_of
from harness.support.toml_file import TomlFile

DelayMs = Annotated[float, Meta(ge=0, le=60_000)]
Loss = Annotated[float, Meta(ge=0, lt=1)]
Transport = Literal["quic", "tcp"]
Observed = Literal["selections", "resources", "telemetry"]
Takes = Literal["objects", "long-strings", "batches", "digests", "integers"]
"""What a subject may be sent besides single operations with short values on one object of each type.

"integers" is a restriction: each element is then an integer that is written only once.
"""
TAKES: tuple[Takes, ...] = ("objects", "long-strings", "batches", "digests")
Route = Literal["move", "stay", "leader"]
"""Where a client sends: mostly to its own node, always to its own node, or to the current leader."""
CLOSED_RATE = 10_000
Wiring = Literal["relayed", "direct"]
Strategy = Literal["random", "nearest", "hybrid", "region"]


class _Table(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """A TOML table.  Keys that are not fields are refused."""


class NodeLimits(_Table, frozen=True):
    """The limits of each node's buffers and of what a peer may ask of it.  Small limits fill in short runs.

    `quota_share` multiplies the limits for what each peer may send and ask in a second.
    """

    pending_commits: Annotated[int, limits.PENDING_COMMITS] = 4096
    pending_bytes: Annotated[int, limits.PENDING_BYTES] = 8 * 1024 * 1024
    requests_waiting: Annotated[int, limits.REQUESTS_WAITING] = 1024
    quota_share: Annotated[float, limits.QUOTA_SHARE] = 1.0


class Cluster(_Table, frozen=True):
    """The nodes and how they gossip.

    `faulty` is f, the number of faulty nodes that a quorum tolerates, by default (n - 1) // 3.  `regions` has the
    region of each node.

    With a `roster`, the nodes certify stable writes and detect partitions.  Each node probes every peer once in
    `probe_interval_ms`, and an echo counts for `probe_misses` intervals.  With `gate_local_writes`, a node that is cut
    off also refuses local writes.

    `observe` names what nodes report about themselves at intervals.  `disk_sync_ms_max` is for simulated disks: a sync
    takes between 0.3 ms and this time.  `transports` are the transports that the campaign can use on real nodes.  With
    `wiring` "direct", links do not go through a relay.

    `deadline_s` is for a mesh that converges later than ours by design: a deadline longer than the computed one.

    With `seeds`, a node is given only the addresses of these nodes.  `start_as` is the first version that nodes run.
    """

    nodes: Annotated[int, limits.NODES] = 4
    transports: tuple[Transport, ...] = ("quic",)
    wiring: Wiring = "relayed"
    faulty: Annotated[int, Meta(ge=0)] | None = None
    fanout: Annotated[int, Meta(ge=1)] | None = None
    strategy: Strategy = "random"
    roster: bool = False
    gate_local_writes: bool = False
    probe_interval_ms: Annotated[float, limits.PROBE_INTERVAL_MS] = 200.0
    probe_misses: Annotated[int, limits.PROBE_MISSES] = 4
    observe: tuple[Observed, ...] = ()
    gossip_interval_ms: Annotated[float, limits.GOSSIP_INTERVAL_MS] = 200.0
    frame_bytes_max: Annotated[int, limits.FRAME_BYTES] = 65536
    disk_sync_ms_max: Annotated[float, limits.DISK_SYNC_MS] = 2.0
    deadline_s: Annotated[float, limits.DEADLINE_S] = 0.0
    regions: tuple[str, ...] = ()
    limits: NodeLimits = NodeLimits()
    seeds: tuple[int, ...] = ()
    start_as: Version = "current"


class Between(_Table, frozen=True):
    """The network from one region to another, in that direction only, while no fault is in force."""

    source: str
    target: str
    latency_ms: DelayMs
    jitter_ms: DelayMs = 0.0
    loss: Loss = 0.0


class Network(_Table, frozen=True):
    """The network while no fault is in force.

    Latency and jitter are one way, jitter is uniform, loss is a probability.
    """

    latency_ms: DelayMs = 1.0
    jitter_ms: DelayMs = 0.2
    loss: Loss = 0.0
    between: tuple[Between, ...] = ()


class Load(_Table, frozen=True):
    """How long clients begin operations, and how long they wait for each answer.

    `Campaign.load_s` has the default of `duration_s`.
    Each correct node is asked for its root and its value digest once in `digest_interval_ms`.
    No read or write begins in the last `quiet_s` of the duration, because a new write can hide the loss of a message.
    """

    duration_s: Annotated[float, limits.LOAD_S] | None = None
    quiet_s: Annotated[float, Meta(ge=0, le=limits.LOAD_S.le)] = 0.0
    operation_timeout_ms: Annotated[float, limits.OPERATION_TIMEOUT_MS] = 1000.0
    digest_interval_ms: Annotated[float, Meta(ge=10, le=60_000)] = 500.0


class WorkloadSpec(Shares, frozen=True, kw_only=True):
    """Objects of one type and the load on them.

    `object` is the name of the first object, and the others have numbers after it.  The first gets more
    operations than any other.  `rate` is the number of operations a second, of all clients together.  `reads` and
    `removes` are shares of these operations.  `stable` is the share of writes that ask for a certificate.  `quorum` is
    the share of reads that first reconcile with a quorum.  The clients are spread over `nodes`, by default over all
    correct nodes.  With `value_bytes`, each written value is a unique string of this size, so the state grows fast.
    With `closed`, each client sends as fast as it gets answers, and `rate` is only a limit.  With `writers`, only the
    clients of the last so many `nodes` write.  With `lockstep`, all clients begin their operations at the same times.
    With `keep_evidence`, the load hides fewer losses, as `harness.plan.load` explains.
    """

    NOT_KEYS: ClassVar = ("has_no_type",)

    type: str
    object: str = ""
    objects: Annotated[int, Meta(ge=1, le=1000)] = 3
    rate: Annotated[float, Meta(gt=0, le=100_000)] = 20.0
    stable: Share = 0.0
    quorum: Share = 0.0
    clients: Annotated[int, Meta(ge=1, le=1000)] | None = None
    nodes: tuple[int, ...] | None = None
    value_bytes: Annotated[int, Meta(ge=32, le=1 << 20)] | None = None
    route: Route | None = None
    closed: bool = False
    lockstep: bool = False
    keep_evidence: bool = False
    writers: Annotated[int, Meta(ge=1, le=1000)] | None = None
    has_no_type: bool = False
    """Whether the file leaves the type to the subject.  `type` is then a placeholder, which fitting replaces."""


class CheckSpec(_Table, frozen=True):
    """The name of a checker, and its options."""

    name: str
    options: dict[str, Any] = {}


class Expect(_Table, frozen=True):
    """The expected verdict.  For "invalid", the checkers must find all `anomalies`, and others only if `possible`."""

    validity: Literal["valid", "invalid"] = "valid"
    anomalies: tuple[str, ...] = ()
    possible: tuple[str, ...] = ()

    @property
    def allowed(self) -> set[str]:
        return {*self.anomalies, *self.possible}


class Assumes(_Table, frozen=True):
    """The condition for the campaign's claim: at most `byzantine_and_wiped_max` nodes lie or lose their disk.

    The default is `cluster.faulty`.
    """

    byzantine_and_wiped_max: int | None = None


class Requires(_Table, frozen=True):
    """The capabilities that the campaign needs of a backend, besides those that its faults need.

    `situations` are those of `checkers.exposure.situations` that a sweep must reach.
    """

    capabilities: tuple[str, ...] = ()
    situations: tuple[str, ...] = ()


class Fit(_Table, frozen=True):
    """Whether the campaign fits itself to the subject and the backend, and how far.  Bundled campaigns are `enabled`.

    `keep_types` are the campaign's point, so no other type stands in for them.  `keep_checks` are the checkers that it
    exists for, so it is skipped where one of them cannot judge the run.  The `optional` parts are left out where they
    are impossible, and the campaign then claims only `shows`.  `expect` replaces the campaign's own if the roster is
    left out.  The roster stays if the workloads cannot find these anomalies.

    A campaign that is `only` for "gossip" asks what no majority can give, and is skipped for a subject that needs one.
    One that is `only` for "majority" is skipped for all others.  One that is `only` for a "single-node" is skipped if
    the subject cannot run alone, or has no disk.  One that is `only` for "roles" needs several, and its kills take them
    in turn.  `round_s` is the subject's round for which the campaign's times were written.

    A timed sweep begins with the bundled runs that test the subject's claims (`harness.subjects.claims`), and with a
    user's campaigns of the `opening`.  If its load is closed, a campaign with that key loads each type of the subject
    (`harness.fit.load.opening`).  On real nodes, the `first` campaigns come before the other
    bundled ones.
    """

    enabled: bool = False
    keep_types: tuple[str, ...] = ()
    keep_checks: tuple[str, ...] = ()
    optional: tuple[Literal["roster", "byzantine", "loss"], ...] = ()
    shows: str = ""
    expect: Expect = Expect()
    only: Literal["", "gossip", "majority", "single-node", "roles"] = ""
    round_s: Annotated[float, limits.ROUND_S] = 1.0
    first: bool = False
    opening: bool = False


class Campaign(_Table, frozen=True):
    """A whole campaign.  `compiler.compile_campaign` checks that its fields fit together."""

    NOT_KEYS: ClassVar = ("is_bundled", "file")

    name: str
    shows: str
    cluster: Cluster = Cluster()
    network: Network = Network()
    load: Load = Load()
    workloads: tuple[WorkloadSpec, ...] = ()
    faults: tuple[FaultSpec, ...] = ()
    checks: tuple[CheckSpec, ...] = ()
    core: tuple[int, ...] | None = None
    expect: Expect = Expect()
    assumes: Assumes = Assumes()
    requires: Requires = Requires()
    fit: Fit = Fit()
    python_path: tuple[str, ...] = ()
    """Further directories with the modules that the campaign names."""
    swarm: Swarm | None = None
    is_bundled: bool = False
    """Whether the campaign is ours.  Only `read_campaign` sets it.  `fit.enabled` says nothing about that."""
    file: str = ""
    """The path of a user's campaign, for the lines in errors.  Only `read_campaign` sets it."""

    @property
    def is_swarm(self) -> bool:
        """Whether each seed has other faults: those that `swarm` draws, those of a reactive fault, or listed ones."""
        return self.swarm is not None or self.walks_list or any(isinstance(spec, ReactiveSpec) for spec in self.faults)

    @property
    def walks_list(self) -> bool:
        """Whether the seeds walk through the list of `faults.partial`."""
        return self.is_bundled and self.name == PARTIAL_FAULTS

    @property
    def names_code(self) -> bool:
        """Whether the campaign names a user's workload, checker or fault."""
        names = [*(spec.type for spec in self.workloads), *(check.name for check in self.checks)]
        return any(map(is_reference, names)) or any(isinstance(spec, CustomSpec) for spec in self.faults)

    @property
    def load_s(self) -> float:
        """How long the load lasts: by default until a second after the last fault, but at least 8 and at most 60 s."""
        if self.load.duration_s is not None:
            return self.load.duration_s
        ends = (fault.repeats(self.cluster.nodes)[0].last_end_s for fault in self.faults)
        return min(60.0, max(8.0, 1.0 + max(ends, default=0.0)))


class OpenCampaign(Campaign, frozen=True, kw_only=True):
    """A campaign that leaves values open, such as `{ from = 4, to = 7 }`.  Each seed draws these values.

    `tables` is the decoded file.  The other fields have the values of one possible draw.
    """

    tables: dict[str, Any]

    def drawn(self, seed: int, source: str) -> tuple[Campaign, Callable[[str], str]]:
        """Return the campaign that `seed` draws, and a function for errors.

        The function turns a place in the drawn campaign into the place in the file.
        """
        tables = draw(self.tables, seed, source=source)
        campaign = replace(_decode(tables, source), python_path=self.python_path, is_bundled=self.is_bundled)
        return campaign, partial(place_in_file, tables)


def read_campaign(path: Path) -> Campaign:
    """Read the campaign in a TOML file.  A bundled campaign fits itself, and a copy does not.  Raises BadInput."""
    text = read_bytes(path)
    if path.resolve().is_relative_to(CAMPAIGNS):
        return _bundled_campaign(text, path.name)
    campaign = parse_campaign(text, source=path.name)
    folder = path.resolve().parent
    directories = (*(folder / name for name in campaign.python_path), folder, root_of(folder), Path.cwd())
    python_path = tuple(str(directory.resolve()) for directory in directories)
    return replace(campaign, python_path=python_path, file=str(path.absolute()))


@contextmanager
def errors_with_lines(campaign: Campaign, source: str) -> Iterator[None]:
    """Give a BadInput about `source` the name of the campaign's file, and its line."""
    try:
        yield
    except BadInput as error:
        file = _file_with(campaign, error.place) if campaign.file and error.source == source else None
        if file is None:
            raise
        raise BadInput(file, error.place, error.problem) from None


def _file_with(campaign: Campaign, place: str) -> TomlFile | None:
    """Return the campaign's file, if the part with this `place` is still as the file has it.

    Fitting removes and adds faults, and a user may edit the file during a sweep.  `faults[2]` is then another table.
    """
    path = Path(campaign.file)
    if not path.is_file():
        return None
    try:
        text = read_bytes(path)
        written = parse_campaign(text, source=path.name)
    except BadInput:
        return None
    for field in ("tables", re.split(r"[.\[]", place)[0]):
        if repr(getattr(written, field, None)) != repr(getattr(campaign, field, None)):  # nan is unequal to itself
            return None
    return TomlFile(path.name, text)


@cache
def _bundled_campaign(text: bytes, source: str) -> Campaign:
    campaign = parse_campaign(text, source=source)
    return replace(campaign, is_bundled=True, fit=replace(campaign.fit, enabled=True))


def parse_campaign(text: bytes, *, source: str) -> Campaign:
    """Read the campaign in `text`.  Raises BadInput, which names `source`."""
    tables = decode(text, dict[str, Any], msgspec.toml.decode, source=source, kind="TOML")
    return campaign_from(tables, source=TomlFile(source, text))


def campaign_from(tables: dict[str, Any], *, source: str) -> Campaign:
    """Return the campaign that plain tables describe.  Raises BadInput, which names `source`."""
    if not leaves_open(tables):
        return _decode(tables, source)
    draws = cases(tables, source=source)
    first = _decode(next(draws), source)
    for case in draws:
        _decode(case, source)
    return OpenCampaign(**{name: getattr(first, name) for name in Campaign.__struct_fields__}, tables=tables)


def workload_table(table: Any) -> Any:
    """Return a `[[workloads]]` table with the defaults for a closed load, and for a user's workload: one object."""
    if isinstance(table, dict) and table.get("closed"):
        table = {"rate": CLOSED_RATE, **table}
    return {"objects": 1, **table} if isinstance(table, dict) and is_reference(str(table.get("type"))) else table


def _fits_itself(tables: dict[str, Any]) -> bool:
    fit = tables.get("fit")
    return isinstance(fit, dict) and fit.get("enabled") is True


def _with_placeholder(table: Any) -> Any:
    if isinstance(table, dict) and "type" not in table:
        return {**table, "type": "gset", "has_no_type": True}
    return table


def _check_fault_names(tables: Any, source: str) -> None:
    """Refuse an unknown `fault`.  The structs know neither the aliases nor the form of a user's fault."""
    for index, table in enumerate(tables if isinstance(tables, list) else ()):
        name = table.get("fault") if isinstance(table, dict) else None
        if isinstance(name, str) and name not in KINDS and name != CustomSpec.__struct_config__.tag:
            choices = f'{", ".join([*ALIASES, *KINDS])}, or your own fault as "module:name"'
            raise BadInput(source, f"faults[{index}].fault", f'unknown fault "{name}"; one of {choices}')


def _decode(tables: dict[str, Any], source: str) -> Campaign:
    for key in Campaign.NOT_KEYS:
        require(key not in tables, source, place_in_file(tables, key), "unknown key")
    ready = dict(tables)
    for key, prepare in (("faults", fault_table), ("workloads", workload_table)):
        if isinstance(tables.get(key), list):
            ready[key] = [prepare(table) for table in tables[key]]
    if isinstance(ready.get("workloads"), list) and _fits_itself(tables):
        ready["workloads"] = [_with_placeholder(table) for table in ready["workloads"]]
    try:
        _check_fault_names(ready.get("faults"), source)
        campaign = decode(ready, Campaign, msgspec.convert, source=source, kind="a campaign")
        for index, spec in enumerate(campaign.workloads):
            check_type(spec.type, source, f"workloads[{index}].type")
        for index, name in enumerate(campaign.fit.keep_types):
            check_type(name, source, f"fit.keep_types[{index}]")
        return campaign
    except BadInput as error:
        raise BadInput(source, place_in_file(tables, error.place), error.problem) from None
