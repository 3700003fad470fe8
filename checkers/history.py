"""The history is the record of a run.  Checkers read nothing else.  This module defines its format.

A history has JSON lines in UTF-8.  The first line is the header, each further line is one event; `kind` names the kind.
Events are only appended.  They refer to each other by operation, not by line.  If the writer was killed, the last line
may be incomplete.  It is ignored and reported.  Any other unreadable line is an error.  Unknown fields are ignored, so
an older reader can read a newer history of the same `format`.  A byte order mark, CRLF, and blank lines at the end are
accepted.

    header
      format      1; 2 if a fault has its links as blocks
      campaign, seed, backend   the campaign's name, the seed, and the backend of the run
      nodes       [{index, agent (hex), region, byzantine}]; also {name}, such as "redis", if the nodes have names
      faulty      f, the greatest number of Byzantine nodes that the cluster must tolerate
      objects     [{name, type}]; for a user's workload also {workload, reads, final, converges}
      core        indexes of the correct nodes that must converge after the heal; default: all
      deadline    {total_ns, rounds, interval_ns, reconnect_ns, transfer_ns, exchange_ns, specification_rounds, inputs}:
                  how long convergence may take, and the values that it was computed from
      quorum      {epoch, network, size, detection_ns, recovery_ns, gated}; null without a roster. The members are
                  `nodes`. A certificate needs `size` of them (n - f). `network` is the mesh's name. A node must detect
                  a partition within detection_ns, and be healthy again within recovery_ns after the heal. `gated`: a
                  node that is not healthy refuses local writes, too
      subject     {name, file, in_project}: the mesh under test and the file that describes it, absolute and relative to
                  the project; both are "" for the reference mesh; null if not recorded. A Maelstrom program also has
                  `maelstrom`, the name of its workload there
      programs    [{name, sha256, version, file, on_path, command}]: the builds that the nodes ran, see `ProgramEntry`
      checks      [{name, options}]
      left_out    {name: reason} of the checks that were not possible
      ignored_keys  [{key, service, unknown}] of a compose project that the run did not honour; absent if none
      missing_policies  [{nodes, place, could_wait, is_service}]: where nodes without a restart policy could get one
      network     {latency_ms, loss} without faults: the greatest one-way latency, including jitter, and the greatest
                  loss
      faults      [{id, fault, required, what, links, nodes, strategy, latency_ms, loss, rate_kb_s}]: `links` or `nodes`
                  are those of the fault. A Byzantine fault has a strategy. A link fault has a latency, a loss and a
                  rate. `links` is [[source, target], ...], or for many links {blocks: [{sources, targets}]}: the link
                  from each source of a block to each of its targets, except from a node to itself
      telemetry   {groups: [...]}: the schema of what the nodes export, in the format of OpenTelemetry Weaver; empty if
                  they export nothing
      capabilities, versions, plan   those of the backend; those of the software, and the machine; the whole plan

    invoke
      op          a number that only this operation has
      process     the logical client. It has one request at a time. After an unknown outcome, a new process continues.
                  The processes "observerN.recovery" send a write and a read after the final reads
      node        the node that gets the request
      t, intended   the actual and the planned time of the request (ns)
      object      the object's name, "" for a digest
      action      read, digest, members, certificate, or any action of the object's type
      level       local; stable: the write needs a certificate; quorum: the read first reconciles with a quorum
      value       the argument; for "certificate" a commit's id
      symbol      "seen", if the value depended on earlier answers; "reads", if only the value shows that it is a read
      request     null, or a number that this write has in common with all others in the same request. The node made one
                  commit of them
      final       whether this is one of the last reads, after the heal

    complete
      op, t       the operation, and the time of the answer (ns)
      outcome     ok; fail: certainly not done; info: unknown
      value, error   the result; one line that explains a failure
      took_ns     how long the call of a real server's client took, without the harness's own delays; may be missing
      commit      id (hex) of the commit that a write made, or that a requested certificate is for
      visible     ids (hex) of the branch heads that a read was computed from
      certificate   {statement, votes: [[voter, signature], ...]} in hex, for a stable write or a request for a
                    certificate; null if the node has none

    fault
      fault, t    the fault's id, and the time
      stage       injected, observed, lifted, skipped
      evidence    how the fault's effect was seen; "bites" counts the effects
      note        one line for people
      begun       for lifted: the time when lifting began. Until then the fault was in force
      entry       as in the header's `faults`, if another fault has started this one, or if it aims at the leader.
                  It replaces the header's entry, which then has no nodes and no links

    phase
      phase, t, note   load, heal, quiesce, final or done; the time; one line for people

    node
      node, name  the node, and the name of its event
      monotonic, wall   the node's own clocks (ns)
      t           the time when the harness recorded the event. On real nodes, the event itself may be older
      data        depends on the name:
        started     {held}: the node's process has started. held is the number of commits that it had then, if known
        crashed, bad-exit   {error}: the process ended by itself; it did not end well when it was asked to. `hangs` is
                    true if the simulator ended a program that never waited, and `at_start` if it never became ready
        stopped     {error}: the process ended by itself under a skew, which the plan allows. The harness restarts it
        start-failed   {starting_seed}: the simulated nodes did not start, although they do with that seed
        recover     {error}: the adapter's `recover` has returned, or has failed with this error
        backlog     {}: acknowledged writes were still arriving at the deadline, which begins again
        more-time   {}: the deadline begins again, because other programs have filled the machine
        quiet       {for_ns}: no node has got a request for so long since the heal.  The final reads follow
        long-wait   {out_of_work}: the final reads lacked a write, and were repeated until now (`checkers.long_wait`)
        alone, still-alone, alone-ended, never-alone   the turn of a worker (`checkers.service.workers`)
        excused, expected   {fault, why}: from now on the node may end, and is no core node; that excuse is over
        events-lost {}: some events of the node are missing in the history
        broke-contract   {error}: an answer of the node broke the node contract
        committed   {id, author, incarnation, seq, prev, deps, clock, operations, accuses}. A Byzantine node reports
                    every commit that it signs, so two for one slot if it forks
        accepted    {ids}, in the order in which the node accepted the commits
        state       {from, to, reachable, quorum} for each change between healthy, partitioned and recovering
        certified   {id, statement, votes}: the node verified and stored a certificate
        voted       {statement, voter, signature}: a Byzantine node reports a vote that it received
        flawed      {id, author, flaw, forged}: a Byzantine node reports a commit that it sends, and that no correct
                    node may accept. flaw says why, in words. forged: its author has not signed it as it is
        answered    {agent, flaw}: a Byzantine node reports that this agent answered a frame that it had to refuse
        proven      {agent, proof}: proof is {first, first_signature, second, second_signature} in hex
        suspected, cleared   {agent, score}: the node stops talking to a peer, or talks to it again
        selected    {rounds, available, k}: for each of the last gossip rounds the selected peers (the first 16 digits
                    of each agent id); how many peers were available; how many were wanted
        resources   {used, limits}: the use and the limit of each limited resource, by name
        telemetry   {resource, for_ns, metrics} or {resource, spans}: what a node exported. metrics is {name:
                    [{attributes, value}]}, counted for `for_ns` until `monotonic`. spans is [{name, attributes, events,
                    count}]; attributes and events are names
        ticks       {tick_ns, phases: {name: {count, histogram}}}: the durations of the phases of the node's own work
                    since its start, in ns, as HdrHistograms (compressed V2, base64)
        floors      {cores, verify_ns, hash_ns, update_ns}: the machine's cores, and how long one libsodium
                    verification, one hash and one dictionary update took there (the medians so far, each after a
                    pause)
        work        {counts, last}: the work since the process started, by name (`bytes_sent`, `signatures_verified`,
                    ...). `last`: the process ends now. Without `counts` the node did not report them
        rebalanced  {clusters, near}: the node has grouped its peers anew by distance: the size of each group, and the
                    number of near peers
        traffic     {bytes}: the bytes sent on all links, as the relay or the simulator counted them
        memory      {rss_bytes}: the memory of the node's processes, as its machine reports it
        heap        {parts}: the bytes that each attribute of the node holds, as the simulator measured them
        starved     {for_ns, own}: the node's machine had no idle CPU for that long, until this event.
                    own: the run would have filled the machine alone. It is false if it is missing
        harness-stood-still   {for_ns}: the harness could do nothing for that long, until this event. Only a real run
                    that judges latency records it, as an event of node 0
        shared-state  {names}: the simulated nodes of a class have changed these variables of the class or its module.
                    Only a run that is not valid records it, as an event of node 0
        files-lost  {paths, files, disk_idle}: a restart has lost so many files that the node wrote outside its disk.
                    `paths` are the newest. disk_idle: the node went on writing them, and left its disk alone
        wrote-outside  {paths, files, unconfined, needs_disk}: the node has changed, or tried to change, so many files
                    outside its disk. unconfined: why such a change would not be seen. needs_disk: the node has lost
                    power, and claims to keep its data
        write-refused  {paths, files}: the simulator has refused such a change to a node that was ready
        files-emptied  {paths, files, replaced}: a power loss has taken the content of so many files.
                    replaced: each is known to have replaced an older content, by a rename or a truncation to 0
        disk-undone {fault, names, files, more_names, more_files}: what that power loss has undone. names is [{change,
                    path, source, replaced}]. files is [{path, size_before, size_after, writes, written_bytes, offset,
                    is_torn, failed_pages}]. A key is missing if its value is empty, 0 or false
        never-written  {path, offset}: that file has lost bytes that a failed sync had left in the cache alone, the
                    first at `offset`. It is recorded when the node's program ends
        disk-idle   {}: the node never wrote to its disk after the set-up, but another node did
        disk-unseen {why}: a fault waited for a write of this node, and the backend cannot see all of its writes
        exited      {error, starting}: a node has ended, and its restart policy starts it again. starting: the
                    node had not been ready yet
        stays-down  {error}: after the run, such a node still ended each time that it was started
        clock       {}: `t` and `monotonic` were read at the same moment. So the times of the node's other events can be
                    converted to the harness's clock. Without a clock event, `t` is exact (simulator)

A statement has 144 bytes, integers big-endian, and a vote is an Ed25519 signature of exactly those: domain
b"knhk.vote.v1" and zeros (16), network (32: BLAKE2b-256 of the mesh's name, personalised "knhk.network"), epoch (8),
author (32), incarnation (16), seq (8), commit id (32).

A proof is two commit headers of 208 bytes for one slot, each with its author's signature: b"knhk.commit.v1", zeros
(16), network (32), author (32), incarnation (16), seq (8), prev (32), dependencies (32), body (32), clock (8).  A
commit's id is BLAKE2b-256 of its header, personalised "knhk.commit".

Every `t` is on the harness's clock.  `monotonic` and `wall` are on the node's own clocks.  Elements are integers or
strings, never booleans; 1 and "1" are two elements.  The value of a digest is {root, digest}, both in hex.  The value
of a counter is an integer.  Registers, flags and maps have any plain data.  The value of a set is

    {base, add, drop, twice}

It is the change since an earlier read `base` (its op) of the same object on the same node.  If base is null, it is the
change since the empty set.  `twice` lists the elements that the reply had more than once.  The changes keep a history
small: two thousand reads of fifty thousand elements would be a hundred million elements.  A short reply with such
elements is also kept as it came, in `reply`.
"""

from __future__ import annotations

import gc
from codecs import BOM_UTF8
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from itertools import accumulate
from pathlib import Path
from typing import Annotated, Any, BinaryIO, Literal, TextIO

import msgspec
from msgspec import Meta
from msgspec.structs import force_setattr, replace

from checkers import old_histories
from checkers.effects import Effects, effects_of

HISTORY_FORMAT = 1
BLOCKS_FORMAT = 2
"""The format of a history that has links as blocks.  All else is as in format 1."""
NOT_CONVERGED = "not converged"
"""The note of the phase "final" if the nodes were not equal in time.  Each node's status may follow."""
FIRST_LINE = 2
"""The line of the first event.  The header is line 1."""
LINE_BYTES_MAX = 256 << 20
"""The longest line that is read.  The header is one line, and contains the whole plan."""
DEPTH_MAX = 100
"""The deepest nesting of lists and tables that is read.  Code that walks a value needs a call for each level."""
TOO_DEEP = f"it is nested deeper than the limit of {DEPTH_MAX} levels"
_DEPTH_CHANGE = dict(zip(b"[{]}", (1, 1, -1, -1), strict=True))
_NOT_STRUCTURE = bytes(set(range(256)) - set(b'[{]}"'))
_MANY_OBJECTS = 1_000_000
LATENCY_MS_MAX = 1e9
"""The greatest latency of a network, eleven days one way.  It keeps computed bounds finite."""

BACKLOG, MORE_TIME, QUIET = "backlog", "more-time", "quiet"
BEYOND_BACKEND = "beyond_backend"
"""The key in the evidence of a fault that only another backend can carry out on this subject.  It has the reason."""
NOTHING_TO_HIT = "nothing_to_hit"
"""The key in the evidence of a fault that no backend could carry out on this subject.  It has the reason."""
ENDS_LOAD = "ends_load"
"""The key in the evidence of a fault that has ended the load before its planned time."""
RECOVERY = "recovery"
"""Ends the name of a process that sends requests after the final reads, to see whether the nodes serve again."""

Element = int | str
Outcome = Literal["ok", "fail", "info"]
Level = Literal["local", "stable", "quorum"]


class HistoryError(Exception):
    """A history that cannot be read, or that contradicts itself.  The message has the place and the problem."""


class NodeEntry(msgspec.Struct, frozen=True):
    """A node: its number, its agent id in hex, its region, and whether it is Byzantine."""

    index: int
    agent: str
    region: str = ""
    byzantine: bool = False
    name: str | msgspec.UnsetType = msgspec.UNSET


class FinalOp(msgspec.Struct, frozen=True):
    """An operation that each core node gets after the heal.  `reads` says that it changes nothing."""

    action: str
    value: Any
    reads: bool

    def __hash__(self) -> int:
        return hash(self.action)  # `value` may be a list


class ObjectEntry(msgspec.Struct, frozen=True, omit_defaults=True):
    """An object and its type.  The other fields are for a user's `workload`, which is named as "module:name".

    `reads` are the actions that change nothing, and `final` those that each core node gets after the heal.  `checker`
    is the bundled checker that the workload names.  With `imported`, a run needs the workload's code.
    """

    name: str
    type: str
    workload: str = ""
    reads: tuple[str, ...] = ("read",)
    final: tuple[str | FinalOp, ...] = ("read",)
    converges: bool = True
    checker: str = ""
    imported: bool = False
    refusable: tuple[str, ...] = ()
    """The actions that a healthy node may refuse, if a user's workload names them."""

    @property
    def has_code(self) -> bool:
        """Whether a run has the whole workload, and not only this entry."""
        return self.imported or ":" not in self.workload

    @property
    def finals(self) -> list[FinalOp]:
        return [FinalOp(op, None, op in self.reads) if isinstance(op, str) else op for op in self.final]

    @property
    def compared(self) -> list[FinalOp]:
        """The final reads whose results must be equal on all core nodes."""
        return [op for op in self.finals if self.converges and op.reads]


class Deadline(msgspec.Struct, frozen=True):
    """The longest time that convergence may take after the heal (ns); 0 is no limit.

    The other fields are for a gossip mesh: the values that the time was computed from.
    """

    total_ns: int = 0
    rounds: int = 0
    interval_ns: int = 0
    reconnect_ns: int = 0
    transfer_ns: int = 0
    exchange_ns: int = 0
    specification_rounds: float = 0.0
    inputs: dict[str, Any] = {}


class CheckEntry(msgspec.Struct, frozen=True):
    """A checker by name, with its options."""

    name: str
    options: dict[str, Any] = {}


class Block(msgspec.Struct, frozen=True):
    """The link from each source to each target, except from a node to itself."""

    sources: tuple[int, ...]
    targets: tuple[int, ...]


class LinkBlocks(msgspec.Struct, frozen=True):
    """Many links in a short form.  It can be iterated and counted like the sorted tuple of its links."""

    blocks: tuple[Block, ...]

    def __iter__(self) -> Iterator[tuple[int, int]]:
        targets_of = {source: block.targets for block in self.blocks for source in block.sources}
        for source in sorted(targets_of):
            yield from ((source, target) for target in sorted(targets_of[source]) if target != source)

    def __len__(self) -> int:
        pairs = sum(len(block.sources) * len(block.targets) for block in self.blocks)
        to_themselves = sum(len(set(block.sources).intersection(block.targets)) for block in self.blocks)
        return pairs - to_themselves

    def __contains__(self, link: object) -> bool:
        match link:
            case (source, target) if source != target:
                return any(source in block.sources and target in block.targets for block in self.blocks)
        return False


class FaultEntry(msgspec.Struct, frozen=True):
    """A fault of the plan, with the details that checkers need."""

    id: str
    fault: str
    required: bool
    what: str = ""
    links: tuple[tuple[int, int], ...] | LinkBlocks = ()
    nodes: tuple[int, ...] = ()
    strategy: str = ""
    latency_ms: float = 0.0
    loss: float = 0.0
    rate_kb_s: float = 0.0
    intermittent: bool | msgspec.UnsetType = msgspec.UNSET
    """Each of its links is blocked only for a part of its time, so none is surely open or surely blocked."""
    one_thread: bool | msgspec.UnsetType = msgspec.UNSET
    """It pauses only one thread of each node, so the node may go on working."""
    acts_like: str | msgspec.UnsetType = msgspec.UNSET
    """The kind whose effects it has, if its own kind has no row in `checkers.effects`."""

    @property
    def effects(self) -> Effects:
        effects = effects_of(self.acts_like or self.fault)
        if self.one_thread:
            return effects._replace(process="may-stall")
        return effects._replace(network="degraded") if self.intermittent else effects


class IgnoredKey(msgspec.Struct, frozen=True):
    """A key of a compose project, below its `service` if it has one.  It is `unknown` if the harness lacks it."""

    key: str
    service: str = ""
    unknown: bool = False


class MissingPolicy(msgspec.Struct, frozen=True):
    """Nodes without a restart policy, and the `place` in the user's files where they could get one."""

    nodes: tuple[int, ...]
    place: str
    could_wait: bool = False
    """Whether `depends_on` could also let them wait at the start."""
    is_service: bool = False
    """Whether the place is in a compose file."""


class SubjectEntry(msgspec.Struct, frozen=True):
    """The mesh under test, and the file that describes it; "" for the reference mesh.

    `in_project` is the same file relative to the project's root, or "" if that is not known.  Only a Maelstrom program
    has `maelstrom`, the name of its workload there.  Explanations take their words from it, and no checker reads it.
    """

    name: str
    file: str = ""
    in_project: str = ""
    maelstrom: str | msgspec.UnsetType = msgspec.UNSET

    @property
    def identity(self) -> tuple[str, str]:
        """Differs between two subjects, even if they have one name.  It stays the same when the project moves."""
        return self.name, self.in_project or self.file


class ProgramEntry(msgspec.Struct, frozen=True, omit_defaults=True):
    """The build of a program, script, jar, Python package or image that the nodes ran.  No checker reads it.

    `name` is the same for all builds, and `version` is "" if it is not known.  `file` is where the program lay, and
    `on_path` says that it was looked for on PATH.  A program that a node starts has that `command`, without secrets.
    """

    name: str
    sha256: str
    version: str = ""
    file: str = ""
    on_path: bool = False
    command: tuple[str, ...] = ()


class NetworkEntry(msgspec.Struct, frozen=True):
    """The network without faults: its greatest one-way latency, including jitter, and its greatest loss."""

    latency_ms: Annotated[float, Meta(ge=0, le=LATENCY_MS_MAX)] = 0.0
    loss: Annotated[float, Meta(ge=0, le=1)] = 0.0


class QuorumEntry(msgspec.Struct, frozen=True):
    """The size of a quorum, and the times in which a node must detect a partition and recover from it (ns).

    `network` is the name of the mesh.  If `gated`, a node that is not healthy refuses all writes.
    """

    epoch: int
    network: str
    size: int
    detection_ns: int
    recovery_ns: int
    gated: bool = False


_ALL_CORRECT: list[int] = []


class Header(msgspec.Struct, frozen=True, kw_only=True, tag="header", tag_field="kind"):
    """The first line of a history.  The module's docstring explains every field."""

    format: int = HISTORY_FORMAT
    campaign: str
    seed: int
    backend: str
    subject: SubjectEntry | None = None
    programs: list[ProgramEntry] = []
    nodes: list[NodeEntry]
    faulty: int = 0
    objects: list[ObjectEntry] = []
    core: list[int] = msgspec.field(default_factory=lambda: _ALL_CORRECT)
    deadline: Deadline = Deadline()
    quorum: QuorumEntry | None = None
    checks: list[CheckEntry] = []
    left_out: dict[str, str] = {}
    ignored_keys: list[IgnoredKey] | msgspec.UnsetType = msgspec.UNSET
    missing_policies: list[MissingPolicy] | msgspec.UnsetType = msgspec.UNSET
    network: NetworkEntry = NetworkEntry()
    faults: list[FaultEntry] = []
    telemetry: dict[str, Any] = {}
    capabilities: list[str] = []
    versions: dict[str, str] = {}
    plan: dict[str, Any] = {}

    def __post_init__(self) -> None:
        if self.core is _ALL_CORRECT:
            force_setattr(self, "core", [node.index for node in self.nodes if not node.byzantine])


class Invoke(msgspec.Struct, frozen=True, kw_only=True, gc=False, tag="invoke", tag_field="kind"):
    """The beginning of an operation."""

    op: int
    process: str
    node: int
    t: int
    intended: int
    object: str
    action: str
    value: Any = None
    symbol: Any = None
    final: bool = False
    level: Level = "local"
    request: int | None = None

    @property
    def is_probe(self) -> bool:
        """Whether the harness asks for the node's digest or members."""
        return self.action == "digest" or (self.action == "members" and not self.object)

    @property
    def reads_by_value(self) -> bool:
        """Whether this operation only reads, although others with its action may write."""
        return isinstance(self.symbol, dict) and "reads" in self.symbol

    @property
    def by_client(self) -> bool:
        """Whether the operation is part of the load.  The others are those of the observer and the nemesis."""
        return not (self.final or self.is_probe or self.process.startswith(("observer", "nemesis/")))


class Complete(msgspec.Struct, frozen=True, kw_only=True, gc=False, tag="complete", tag_field="kind"):
    """The end of an operation: the node's answer, or the reason why there is none."""

    op: int
    t: int
    outcome: Outcome
    value: Any = None
    error: str | None = None
    commit: str | None = None
    visible: list[str] | None = None
    certificate: dict[str, Any] | None = None
    took_ns: int | msgspec.UnsetType = msgspec.UNSET


class FaultEvent(msgspec.Struct, frozen=True, kw_only=True, tag="fault", tag_field="kind"):
    """The harness injected a fault, observed its effect, lifted it or skipped it."""

    fault: str
    stage: Literal["injected", "observed", "lifted", "skipped"]
    t: int
    evidence: dict[str, int | float | str] = {}
    note: str = ""
    begun: int | None = None
    entry: FaultEntry | None = None


class Phase(msgspec.Struct, frozen=True, kw_only=True, tag="phase", tag_field="kind"):
    """The beginning of a phase of the run."""

    phase: Literal["load", "heal", "quiesce", "final", "done"]
    t: int
    note: str = ""


class NodeEvent(msgspec.Struct, frozen=True, kw_only=True, gc=False, tag="node", tag_field="kind"):
    """An event that a node reports, or that the harness observes about a node, such as its memory."""

    node: int
    name: str
    monotonic: int
    wall: int
    t: int
    data: dict[str, Any] = {}


Event = Invoke | Complete | FaultEvent | Phase | NodeEvent


class SetRead(msgspec.Struct, frozen=True):
    """A read of a set, as the change since the earlier read with op `base`, or since the empty set if that is None.

    `twice` has each further copy of an element in the reply.  If such a reply is short, `reply` has it as it came.
    """

    base: int | None
    add: list[Element]
    drop: list[Element] = []
    twice: list[Element] = []
    reply: list[Element] | msgspec.UnsetType = msgspec.UNSET


class History(msgspec.Struct):
    """A header and its events.  `torn` is a message if the last line was incomplete."""

    header: Header
    events: list[Event]
    torn: str | None = None


_encoder = msgspec.json.Encoder()
_decode_header = msgspec.json.Decoder(Header).decode
_decode_event = msgspec.json.Decoder(Event).decode


class HistoryWriter:
    """Writes a history to a text stream, one line an event.  Call `flush` when others must see the lines."""

    def __init__(self, stream: TextIO) -> None:
        self._stream = stream

    def header(self, header: Header) -> None:
        """Write the first line."""
        self._line(header)

    def append(self, event: Event) -> None:
        self._line(event)

    def flush(self) -> None:
        """Pass all lines to the operating system."""
        self._stream.flush()

    def _line(self, value: Header | Event) -> None:
        self._stream.write(_encoder.encode(value).decode() + "\n")


REPLY_KEPT = 8
"""A longer reply is never shown in full, so its order need not be stored."""


class SetReadEncoder:
    """Converts each read of a set to its change since the node's previous read, so that a history stays small."""

    def __init__(self) -> None:
        self._last: dict[tuple[int, str], tuple[int, set[Element]]] = {}

    def encode(self, *, node: int, object: str, op: int, value: list[Element], whole: bool = False) -> SetRead:
        """The change from this node's last read to `value`, which `op` has read.

        With `whole`, the change from the empty set.
        """
        current = set(value)
        twice: list[Element] = []
        if len(current) != len(value):
            seen: set[Element] = set()
            twice = [one for one in value if one in seen or seen.add(one)]  # type: ignore[func-returns-value]
        base, before = (None, set()) if whole else self._last.get((node, object), (None, set()))
        self._last[node, object] = (op, current)
        fresh = current - before
        gone = before - current
        add = [one for one in value if one in fresh] if fresh else []
        drop = sorted(gone, key=lambda one: (isinstance(one, str), one)) if gone else []
        reply = list(value) if twice and len(value) <= REPLY_KEPT else msgspec.UNSET
        return SetRead(base=base, add=list(dict.fromkeys(add)), drop=drop, twice=twice, reply=reply)


def as_set_read(value: Any) -> SetRead:
    """The value of an ok read of a set as a SetRead.  `value` may also be its JSON form.  Raises HistoryError."""
    if isinstance(value, SetRead):
        return value
    try:
        return msgspec.convert(value, SetRead)
    except msgspec.ValidationError as error:
        raise HistoryError(f"a set read's value: {error}") from None


def is_too_deep(json: bytes) -> bool:
    """Whether a JSON text has more than DEPTH_MAX levels.  Brackets in strings do not count."""
    if len(json) <= 2 * DEPTH_MAX or json.count(b"[") + json.count(b"{") <= DEPTH_MAX:
        return False
    if b"\\" in json:
        json = json.replace(b"\\\\", b"").replace(b'\\"', b"")
    structure = json.translate(None, _NOT_STRUCTURE)
    brackets = b"".join(structure.replace(b'""', b"").split(b'"')[::2])
    return DEPTH_MAX + 1 in accumulate(map(_DEPTH_CHANGE.__getitem__, brackets))


def numbered_lines(stream: BinaryIO, source: str) -> Iterator[tuple[int, bytes]]:
    """Yield (number, line) from 1, without a byte order mark.  Raises HistoryError at a line that is too long."""
    number = 0
    while line := stream.readline(LINE_BYTES_MAX + 1):
        number += 1
        if len(line) > LINE_BYTES_MAX:
            raise HistoryError(f"{source}: line {number}: is longer than the limit of {LINE_BYTES_MAX >> 20} MiB")
        yield number, line.removeprefix(BOM_UTF8) if number == 1 else line


def read_header(path: Path) -> Header:
    """The header of a history file.  Raises HistoryError if it is unreadable, and OSError if there is no file."""
    with path.open("rb") as stream:
        return _header(numbered_lines(stream, path.name), path)


@contextmanager
def gc_disabled() -> Iterator[None]:
    """Switch off Python's search for garbage in cycles while a history is read or judged.

    The search looks at all objects again and again.  A long history has many millions, and none in a cycle.
    """
    was_on = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if was_on:
            if gc.get_count()[0] > _MANY_OBJECTS and not gc.get_freeze_count():
                # This pair moves all objects to the oldest generation.  Otherwise the next search would visit them all.
                gc.freeze()
                gc.unfreeze()
            gc.enable()


@gc_disabled()
def read_history(path: Path) -> History:
    """The history in a file.  Raises HistoryError if it is unreadable, and OSError if there is no file."""
    with path.open("rb", buffering=1 << 18) as stream:
        return _read(stream, path)


def _read(stream: BinaryIO, path: Path) -> History:
    lines = numbered_lines(stream, path.name)
    header = _header(lines, path)
    known = {entry.index for entry in header.nodes}
    if not header.core or not known.issuperset(header.core):
        raise HistoryError(f"{path.name}: line 1: core: is to name some of the nodes, and names {header.core}")
    events: list[Event] = []
    torn = None
    references, strings = _References(header), _Strings()
    strings.share(header.plan)
    for number, line in lines:
        if is_too_deep(line):
            raise HistoryError(f"{path.name}: line {number}: {TOO_DEEP}")
        try:
            events.append(event := _decode_event(line))
            strings.share_in(event)
            problem = references.problem(event)
            if problem is not None:
                raise HistoryError(f"{path.name}: line {number}: {problem}")
        except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError) as error:
            if line.isspace() and all(rest.isspace() for _, rest in lines):
                break
            if line.endswith(b"\n"):
                raise HistoryError(f"{path.name}: line {number}: {error}") from None
            torn = f"{path.name}: line {number} is torn and was passed over"
    return History(header=header, events=events, torn=torn)


def _header(lines: Iterator[tuple[int, bytes]], path: Path) -> Header:
    try:
        _, line = next(lines, (1, b""))
        if is_too_deep(line):
            raise HistoryError(f"{path.name}: line 1: is no header: {TOO_DEEP}")
        header = _decode_header(line)
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError) as error:
        raise HistoryError(f"{path.name}: line 1: is no header: {error}") from None
    except MemoryError:
        raise HistoryError(f"{path.name}: line 1: is too large for the memory that this process may use") from None
    if header.format not in (HISTORY_FORMAT, BLOCKS_FORMAT):
        known = f"{HISTORY_FORMAT} and {BLOCKS_FORMAT}"
        raise HistoryError(f"{path.name}: line 1: format {header.format}, this reader knows {known}")
    if header.subject is None and old_histories.is_of_reference_mesh(header.plan, header.backend, header.capabilities):
        header = replace(header, subject=SubjectEntry(old_histories.REFERENCE_MESH))
    return replace(header, versions=old_histories.with_kernel(header.versions))


class _Strings:
    """Makes equal strings one object, as they were in the run.

    The id of a commit is in many events.  Without this, a long history would take half as much memory again.
    """

    def __init__(self) -> None:
        self._one: Callable[[str, str], str] = dict[str, str]().setdefault

    def share_in(self, event: Event) -> None:
        """Share the strings, and the equal times, of an event that was just read from a file."""
        one = self._one
        if type(event) is Invoke:
            force_setattr(event, "process", one(event.process, event.process))
            force_setattr(event, "object", one(event.object, event.object))
            force_setattr(event, "action", one(event.action, event.action))
            if event.intended == event.t:
                force_setattr(event, "intended", event.t)
        elif type(event) is Complete:
            if event.commit is not None:
                force_setattr(event, "commit", one(event.commit, event.commit))
            if event.visible:
                event.visible[:] = map(one, event.visible, event.visible)
            if event.value:
                self.share(event.value)
        elif type(event) is NodeEvent:
            force_setattr(event, "name", one(event.name, event.name))
            if event.monotonic == event.wall == event.t:
                force_setattr(event, "monotonic", event.t)
                force_setattr(event, "wall", event.t)
            self.share(event.data)

    def share(self, value: Any) -> None:
        """Share the strings in a value of JSON, in place."""
        one = self._one
        if type(value) is dict:
            for name, inner in value.items():
                kind = type(inner)
                if kind is str:
                    value[name] = one(inner, inner)
                elif (kind is list or kind is dict) and inner:
                    self.share(inner)
        elif type(value) is list:
            for place, inner in enumerate(value):
                kind = type(inner)
                if kind is str:
                    value[place] = one(inner, inner)
                elif kind is list or kind is dict:
                    self.share(inner)


class _References:
    """Checks that events refer to existing nodes, faults and operations, and that no operation begins or ends twice.

    A missing or repeated line that no other line refers to is not detected.
    """

    def __init__(self, header: Header) -> None:
        self._faults = {entry.id for entry in header.faults}
        self._nodes = {entry.index for entry in header.nodes}
        self._in_flight: dict[int, bool] = {}

    def problem(self, event: Event) -> str | None:
        """The problem with the next event, or None."""
        if type(event) is Invoke:
            if event.op in self._in_flight:
                return f"op: {event.op} was invoked before"
            self._in_flight[event.op] = True
        elif type(event) is Complete:
            if not self._in_flight.get(event.op):
                return f"op: {event.op} is not in flight"
            self._in_flight[event.op] = False
        elif type(event) is FaultEvent and event.entry is not None and event.entry.id == event.fault:
            self._faults.add(event.fault)
        elif type(event) is FaultEvent and event.fault not in self._faults:
            return f"fault: {event.fault} is none of the header's"
        if (type(event) is Invoke or type(event) is NodeEvent) and event.node not in self._nodes:
            return f"node: no node {event.node}"
        return None
