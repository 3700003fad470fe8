"""Exposure: whether the run tested the subject at all.

This checker is never invalid.  It is unknown if one of these is true:

    - A required fault did not start, or did not end.
    - A required fault had no effect on one of its nodes or links, such as a partition that dropped no message.  Between
      servers, a fault whose links were all idle still counts, unless each link has a node that sent no packet in the
      whole run.  Toxiproxy counts no effects.  Unless the nodes report their peers, a fault on a TCP link counts if
      both its nodes have sent bytes through Toxiproxy.  It is only a note if the fault found its nodes down after a
      triggered kill, because no campaign can choose the time of that kill.
    - A required power loss hit only disks to which the subject never wrote after its set-up.  If another node has
      written to its disk, a fault that hits an idle disk is only a note.
    - A node that has lost power has changed a file outside of its disk, or the machine could not confine it.
    - A node ran without a fault that should have been in force.
    - A Byzantine node could reach no correct node while its required fault lasted, or while it sent its lies.  Such
      a fault has had no effect.
    - A function with which the subject lets a Byzantine node alter messages has failed, or peers do not accept what
      that function signs.
    - A started node has other optional methods than the source of its adapter shows.
    - A node ran twice under a required fault `twins`, and one of the two instances got no write.
    - A value reached a node although faults blocked every way to it.
    - A second run of a simulated program differed, so the simulator does not control all that the program does.
    - The faults began although no write had gone through the whole system, for example because no worker had started.
    - Too few operations were answered during the load.

A busy machine can mask the effect of a fault.  If no CPU was idle, the verdict says so.  If other programs caused
that, the run is retried.

Cannot see: whether a fault hit something important.

For maintainers: A fault's evidence says that it affected `bit` of `of` nodes or links; if it only counts effects, one
effect is enough.  The switch is a server's only way out, so its fault also counts if all its links were `idle`.  Unused
disks are `disk-unused` or `disk-idle`; a fault on idle disks counts as no effect.  `fault_lost` says how a node ran
without its fault.  No load explains a value that crossed, a link that the proof calls `unaffected`, or a subject that
uses no disk or no network.  See `evidence.reach`, `lies` and `crossing`.

Complexity: O(1) an event.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping
from itertools import chain
from typing import Any

from checkers.checker import Checker, Count, Options
from checkers.evidence.evidence import Evidence, Told
from checkers.evidence.operations import Operation
from checkers.evidence.spans import Condition, Span
from checkers.evidence.stops import is_stop
from checkers.evidence.wipes import DAMAGES
from checkers.exposure.crossing import Shown, crossings
from checkers.exposure.lies import failed_hooks, lies_heard, lies_told
from checkers.exposure.situations import reached
from checkers.exposure.snapshots import snapshot_notes
from checkers.exposure.warm_up import missing_work
from checkers.history import FaultEntry, FaultEvent
from checkers.verdict import (
    CheckResult,
    Doubt,
    Reason,
    missing_answers,
    result,
    with_remedy,
)
from checkers.words import named_files

NAME = "exposure"
BYPASSED = (
    "the nodes seem to bypass the faults of links, for example because they advertise their own addresses, "
    "send data on connections that their peers opened, or share a file"
)
NO_DISK = "keep the data in the node's data directory (node.data), or say durable = false in the subject file"
FOR_FILES_OUTSIDE = "give the program a path in node.data, or a volume if it is a compose service"
NO_PEERS = "give each node its peers, and let the nodes share no file; or say networked = false in the subject file"
NO_EFFECT = "had no visible effect"
FOR_NO_EFFECT = (
    "no message or write met the fault. In the campaign, let it last longer, raise the rate, or aim it at nodes that "
    "are in use. If the fault may miss, give it required = false"
)
FOR_FEW_ANSWERS = (
    "fix the errors that the clients got, or give the load more time or a higher rate. If only the leader serves, set "
    'route = "leader" in the subject\'s file'
)
UNCOUNTED = "uncounted"
"""A key in the evidence of a fault on TCP links whose effect neither the relay nor a node reports."""
FOR_DIFFERENT_RUNS = (
    "look for native code that reads the real clock or real randomness; or give up exact replays by "
    "deterministic = false in the subject file"
)
POWER_LOSSES = ("lose-unsynced", "torn")
LOAD_SHARE = 0.1
"""A proof rests on a few looks.  So outside load for this share of the fault's time can spoil it."""
LEAD_NS = 2_000_000_000
"""That time begins so long before the fault, because a proof compares with what it has seen then."""


class ExposureOptions(Options, frozen=True, kw_only=True):
    """`writes_min` and `reads_min` are the numbers of writes and reads that must succeed during the load.

    In a run without objects, a request for the list of members counts as a read.

    With `clients_dial`, the client of a node may connect to other nodes, so a value can rightly cross a partition.
    `drawn` names required faults that may have no effect, because the seed chooses their targets.
    With `services`, the nodes share stores that no fault cuts off.  Values may then cross a partition, and links may
    stay unused.
    """

    writes_min: Count = 1
    reads_min: Count = 1
    clients_dial: bool = False
    drawn: tuple[str, ...] = ()
    services: bool = False


def check(evidence: Evidence, options: ExposureOptions) -> CheckResult:
    """Unknown if there is any reason, else valid.  The figures count the effects of each fault."""
    unknown: list[Reason] = []
    notes: list[str] = []
    crossed = [] if options.services else crossings(evidence, clients_dial=options.clients_dial)
    if crossed:
        unknown.append(_crossing(crossed))
    for _, event in evidence.faults:
        if "fault_lost" in event.evidence:
            reason = str(event.evidence["fault_lost"])
            load = _load_during(Span(event.begun or event.t, event.t), evidence)
            unknown.append(load.about(reason) if load else reason)
    unknown += failed_hooks(evidence)
    unknown += missing_work(evidence)
    for repeated in evidence.told("repeated"):
        difference = repeated.data.get("difference")
        if not difference:
            notes.append("a second run had the same trace")
        elif repeated.data.get("may_differ"):
            notes.append(f"a replay may go otherwise: the trace of a second run differs {difference}")
        else:
            reason = f"the program is not deterministic: the trace of a second run differs {difference}"
            unknown.append(with_remedy(reason, FOR_DIFFERENT_RUNS))
    for outside in evidence.told("wrote-outside"):
        if outside.data.get("needs_disk"):
            unknown.append(with_remedy(_written_outside(outside), FOR_FILES_OUTSIDE))
        else:
            notes.append(_written_outside(outside))
    faults = _faults_of(evidence)
    reasons_of_faults, notes_of_faults = _judge_faults(faults, evidence, options)
    unknown += reasons_of_faults
    notes += notes_of_faults
    notes += snapshot_notes(evidence)

    answered = _answered(evidence)
    figures: dict[str, Any] = {
        "faults": len(faults),
        "bites": {fault.entry.id: 0 if fault.missed else fault.bites for fault in faults},
        "writes": answered["writes"],
        "reads": answered["reads"],
        "situations": reached(evidence),
    }
    if in_memory := _hits_without_disk(faults):
        figures["bites_without_disk"] = in_memory
    # A sweep skips a run whose only reasons are of one of these two sorts.
    too_few = list(_too_few_answers(answered, evidence, options))
    if too_few and not unknown:
        figures["too_few_answers"] = True
    unknown += [missing_answers(reason, FOR_FEW_ANSWERS) for reason in too_few]
    impossible = [fault.impossible for fault in faults if fault.entry.required and fault.impossible]
    if impossible and len(impossible) == len(unknown):
        figures["impossible"] = impossible[0]

    if lost := [event.data["packets"] for event in evidence.told("switch-lost")]:
        figures["packets_lost_by_switch"] = sum(lost)
        if any(lost):
            notes.append(f"the switch itself lost {sum(lost)} packets, beside the faults")
    suspects = list(filter(_may_be_bypassed, faults))
    loads_at_cuts = [fault.load for fault in suspects if fault.load and fault.entry.effects.network == "blocked"]
    if loads_at_cuts:
        figures["unproven_cut"] = loads_at_cuts[0]._asdict()
    if crossed or any(fault.load is None for fault in suspects):
        figures["bypassed"] = True
        if unknown:
            unknown.insert(0, BYPASSED)
        else:
            notes.insert(0, BYPASSED)
    return result(NAME, [], unknown=unknown, notes=notes, figures=figures)


def _written_outside(event: Told) -> str:
    if reason := event.data.get("unconfined"):
        return f"node {event.node} could write outside its disk, because this machine cannot confine it ({reason})"
    return f"node {event.node} wrote outside its disk, where no power loss is tested: {named_files(event.data)}"


def _faults_of(evidence: Evidence) -> list[_Fault]:
    silent = {event.node for event in evidence.told("traffic") if event.data.get("bytes") == 0}
    unused = {event.node for event in evidence.told("disk-unused")}
    entries = [entry for entry in evidence.header.faults if not is_stop(entry)]
    return [_Fault(entry, evidence, silent=silent, unused=unused) for entry in entries]


def _links_in_use(entry: FaultEntry, evidence: Evidence) -> int:
    senders = {event.node for event in evidence.told("traffic") if event.data.get("bytes")}
    return sum(senders.issuperset(link) for link in entry.links)


def _load_during(fault: Span, evidence: Evidence) -> Doubt | None:
    when = Span(max(0, fault.begin - LEAD_NS), fault.end)
    load = evidence.starvation(when, share=LOAD_SHARE)
    return load if load and load.load == "outside" else evidence.starvation(when)


def _judge_faults(faults: list[_Fault], evidence: Evidence, options: ExposureOptions) -> tuple[list[Reason], list[str]]:
    """Return the reasons for an unknown verdict, and the notes.  Only a required fault gives a reason."""
    unknown: list[Reason] = []
    notes = []
    for fault in faults:
        entry = fault.entry
        name = f"fault {entry.id} ({entry.what})"
        problem = fault.problem()
        if problem is None:
            if fault.idle and fault.met_no_datagram:
                notes.append(f"{name}: in force, but its links carried no UDP, and TCP is never replayed or altered")
            elif fault.idle:
                notes.append(f"{name}: in force, but no node used its links")
            elif fault.unused:
                notes.append(f"{name}: {_nodes(fault.unused)} never wrote to the disk")
        elif options.services and fault.met_no_message:
            notes.append(f"{name}: in force, but no node used its links")
        elif fault.missed_only_idle_disks:
            notes.append(f"{name}: {_nodes(fault.idle_disks)} never wrote to the disk, but other nodes did")
        elif not entry.required:
            notes.append(f"opportunistic {name}: {problem}")
        elif earlier := _triggered_kills_in_the_way(fault, faults, evidence):
            notes.append(f"{name}: came while its nodes were down after {', '.join(earlier)}")
        elif entry.id in options.drawn and fault.hit_nothing:
            notes.append(f"required {name}: {problem}")
        elif fault.load:
            unknown.append(fault.load.about(f"required {name}: {problem}"))
        elif problem == NO_EFFECT:
            unknown.append(with_remedy(f"required {name}: {problem}", FOR_NO_EFFECT))
        else:
            unknown.append(f"required {name}: {problem}")
    return unknown, notes


def _triggered_kills_in_the_way(fault: _Fault, faults: list[_Fault], evidence: Evidence) -> list[str]:
    """Return the ids of the triggered kills that explain why `fault` hit too few of its nodes, or none."""
    if not fault.hit_nothing or not fault.windows():
        return []
    begin = fault.windows()[0].begin
    triggered = {planned["id"] for planned in evidence.header.plan.get("faults", ()) if "after" in planned["start"]}
    kills = [
        other.entry
        for other in faults
        if other.entry.id in triggered
        and other.entry.effects.process == "dead"
        and other.problem() is None
        and any(window.begin <= begin <= window.end for window in other.windows())
        and not set(other.entry.nodes).isdisjoint(fault.entry.nodes)
    ]
    down = {node for kill in kills for node in kill.nodes}.intersection(fault.entry.nodes)
    if fault.nodes_hit + len(down) < len(fault.entry.nodes):
        return []
    return [kill.id for kill in kills]


def _too_few_answers(answered: Mapping[str, int], evidence: Evidence, options: ExposureOptions) -> Iterator[str]:
    for what, least in (("writes", options.writes_min), ("reads", options.reads_min)):
        if answered[what] < least and _is_expected(what, least, evidence):
            yield f"{answered[what]} {what} were answered under load, at least {least} are needed"


def _hits_without_disk(faults: list[_Fault]) -> dict[str, int]:
    return {fault.entry.id: fault.bites for fault in faults if fault.missed and fault.unused}


def _may_be_bypassed(fault: _Fault) -> bool:
    is_only_on_links = bool(fault.entry.links) and not fault.entry.nodes
    return is_only_on_links and bool(fault.short)


def _kind(op: Operation, reads: set[tuple[str, str]]) -> str:
    return "reads" if (op.object, op.action) in reads or op.invoke.reads_by_value else "writes"


def _reads(evidence: Evidence) -> set[tuple[str, str]]:
    return {(entry.name, action) for entry in evidence.header.objects for action in entry.reads}


def _only_members(evidence: Evidence) -> bool:
    return not evidence.header.objects and any(check.name == "membership" for check in evidence.header.checks)


def _is_expected(what: str, least: int, evidence: Evidence) -> bool:
    """Whether the load has "reads", or "writes".  A user's workload may have only one of the two.

    Final reads can judge a load of only writes, unless the campaign asks for more reads.
    """
    if _only_members(evidence):
        return what == "reads"
    if (what == "writes" or least > 1) and not all(entry.workload for entry in evidence.header.objects):
        return True
    reads = _reads(evidence)
    sent = {_kind(op, reads) for op in evidence.operations if op.invoke.by_client}
    return what in sent or not sent


def _answered(evidence: Evidence) -> Counter[str]:
    loading, reads = Condition(), _reads(evidence)
    for number, phase in evidence.phases:
        loading.set(number, phase.phase == "load")
    if _only_members(evidence):
        views = (op for op in evidence.operations if op.ok and op.action == "members")
        return Counter(reads=sum(loading.after(view.completed_at) for view in views))
    return Counter(
        _kind(one, reads)
        for one in evidence.operations
        if one.ok and one.invoke.by_client and loading.after(one.completed_at)
    )


class _Fault:
    """One fault and its events.  The `silent` nodes never sent a packet, and the `unused` disks were never written."""

    def __init__(self, entry: FaultEntry, evidence: Evidence, *, silent: set[int], unused: set[int]) -> None:
        self.entry = entry
        self._events = [event for _, event in evidence.faults if event.fault == entry.id]
        self._stages = {event.stage: event for event in self._events}
        self.bites = sum(int(event.evidence.get("bites", 0)) for event in self._events)
        if entry.fault in ("liar", "lie") and not self.bites:
            self.bites = lies_told(evidence, entry.id)
        self._is_uncounted = any(event.evidence.get(UNCOUNTED) for event in self._events)
        if self._is_uncounted:
            self.bites = _links_in_use(entry, evidence)
        if entry.fault == "signer":
            self.bites = lies_heard(evidence, entry.id)
        self.idle = any(event.evidence.get("idle") == len(entry.links) > 0 for event in self._events)
        self.met_no_datagram = any(event.evidence.get("datagrams") == 0 for event in self._events)
        self.short = next(filter(None, map(self._short, reversed(self._events))), None)
        lost_power = any(event.evidence.get("disk") in POWER_LOSSES for event in self._events)
        lost_records = any(event.evidence.get("records_lost") for event in self._events)
        self.unused = unused.intersection(entry.nodes if lost_power and not lost_records else ())
        damages = any(event.evidence.get("disk") in DAMAGES for event in self._events)
        aims_at_disks = lost_power or damages or entry.fault in ("disk", "slow-disk")
        idle_disks = {event.node for event in evidence.told("disk-idle")}
        own_disks = entry.nodes if aims_at_disks else ()
        self.idle_disks = idle_disks.intersection(own_disks if self._events else _awaited_writers(entry, evidence))
        """The nodes whose disks it aims at or waits for, and that leave them unused while other nodes write."""
        self._lost_power = lost_power
        self._waited_in_vain = not self._events and _other_awaited_write_came(entry, evidence)
        self.impossible = self._why_impossible(evidence)
        """Why the backend could not carry out the fault, as it found only during the run."""
        self.missed = self._missed(silent, len(evidence.header.nodes)) or self._unheard(evidence)
        self.load = self._load(evidence)
        """The load that may be why the fault has no proof."""

    def _why_impossible(self, evidence: Evidence) -> str | None:
        if "lifted" in self._stages:
            return str(self._stages["lifted"].evidence.get("skipped") or "") or None
        if self._events:
            return None
        writers = _awaited_writers(self.entry, evidence)
        return next((event.data["why"] for event in evidence.told("disk-unseen") if event.node in writers), None)

    def _load(self, evidence: Evidence) -> Doubt | None:
        is_refuted = any(event.evidence.get("unaffected") for event in self._events)
        if not evidence.starved or is_refuted or self.missed or self.impossible or not self._events:
            return None
        if self.problem() is None:
            return None
        first, last = self._events[0], self._events[-1]
        return _load_during(Span(first.begun or first.t, last.t), evidence)

    def _missed(self, silent: set[int], nodes: int) -> str | None:
        """A message if the fault hit only disks or links that the subject does not use."""
        entry = self.entry
        if self._is_uncounted and not self.bites:
            return "its nodes sent no bytes through Toxiproxy; connect only to the addresses in [[peers]]"
        if self.unused and self.unused.issuperset(entry.nodes):
            some = f"{_nodes(self.unused)} never wrote to the disk"
            return f"{'no node wrote to its disk' if len(self.unused) == nodes else some} after the set-up; {NO_DISK}"
        if self.bites <= 0 and entry.links and all(silent.intersection(link) for link in entry.links):
            named = silent.intersection(chain(*entry.links))
            what = "no node sent a packet" if len(silent) == nodes else f"{_nodes(named)} sent no packet"
            return f"{what} in the whole run; {NO_PEERS}"
        return None

    def _short(self, event: FaultEvent) -> str | None:
        """A message if the fault had an effect on fewer nodes or links than it should."""
        bit, meant = event.evidence.get("bit"), event.evidence.get("of")
        if isinstance(bit, int) and isinstance(meant, int) and bit < meant:
            what = "links" if self.entry.links and not self.entry.nodes else "nodes"
            return f"had an effect on only {bit} of {meant} {what}"
        return None

    @property
    def hit_nothing(self) -> bool:
        """Whether the fault was in force on a subject that could feel it, and only its targets were idle.

        The same holds if its node wrote too seldom to trigger it, while another fault shows that the subject writes.
        """
        if self._waited_in_vain:
            return True
        bypassed = self.short and self.entry.links and not self.entry.nodes
        return not (self.missed or bypassed) and self.problem() in (self.short or NO_EFFECT, NO_EFFECT)

    @property
    def missed_only_idle_disks(self) -> bool:
        """Whether idle disks are the only reason why the fault did not have its full effect."""
        if not self.idle_disks:
            return False
        if not self._events:  # it has waited for a write to such a disk
            return True
        in_use = len(self.entry.nodes) - len(self.idle_disks)
        if self._lost_power:  # it must still have ended each of its nodes
            return not in_use and not self.short and self.problem() == self.missed
        return self.nodes_hit >= in_use and self.problem() in (self.short or NO_EFFECT, NO_EFFECT)

    @property
    def nodes_hit(self) -> int:
        return max((int(event.evidence.get("bit", 0)) for event in self._events), default=0)

    @property
    def met_no_message(self) -> bool:
        """Whether this is a fault of links that was in force and was lifted, and had no effect."""
        is_only_on_links = bool(self.entry.links) and not self.entry.nodes
        return is_only_on_links and self.problem() in (self.missed or NO_EFFECT, NO_EFFECT)

    def problem(self) -> str | None:
        """The reason why the fault did not have its full effect, or was not lifted; or None."""
        if "skipped" in self._stages:
            return f"skipped: {self._stages['skipped'].note}"
        if "injected" not in self._stages:
            return f"never put in force: {self.impossible}" if self.impossible else "never put in force"
        if "lifted" not in self._stages:
            return "never confirmed lifted"
        if self.impossible:
            return f"skipped: {self.impossible}"
        if self._stages["lifted"].evidence.get("writes_each") == 0:
            return "an instance got no write; let the fault last longer, or raise the rate"
        return self.short or self.missed or (NO_EFFECT if self.bites <= 0 and not self.idle else None)

    def _unheard(self, evidence: Evidence) -> str | None:
        """A message if one of the fault's Byzantine nodes could reach no correct node while the fault lasted."""
        kind = self.entry.fault
        windows = self.windows() if kind in ("byzantine", "signer", "wrong-key") else []
        if not windows:
            return None
        unheard = evidence.reach.unheard(impostors=kind == "wrong-key")
        for node in self.entry.nodes:
            apart = unheard.get(node, [])
            if all(any(cut.begin <= one.begin and one.end <= cut.end for cut in apart) for one in windows):
                return f"node {node} reached no correct node while its fault lasted"
        errors = [event.evidence["error"] for event in self._events if "error" in event.evidence]
        if kind == "signer" and errors and not self.bites:
            return f"the node sent no lie: {errors[-1]}"
        return None

    def windows(self) -> list[Span]:
        """The times when the fault was in force."""
        windows: list[Span] = []
        since: int | None = None
        for event in self._events:
            if event.stage == "injected":
                since = event.t
            elif event.stage == "lifted" and since is not None:
                windows.append(Span(since, event.t))
                since = None
        return windows


def _awaited_writers(entry: FaultEntry, evidence: Evidence) -> list[int]:
    """Return the node after whose write to its disk the fault begins, if the plan gives it such a trigger."""
    starts = (fault["start"] for fault in evidence.header.plan.get("faults", ()) if fault.get("id") == entry.id)
    return [start["node"] for start in starts if start.get("after") == "persist"]


def _other_awaited_write_came(entry: FaultEntry, evidence: Evidence) -> bool:
    """Whether this fault waits for a write to a disk, and a fault of the run that did so has begun."""
    if not _awaited_writers(entry, evidence):
        return False
    begun = {event.fault for _, event in evidence.faults if event.stage == "injected"}
    return any(_awaited_writers(other, evidence) for other in evidence.header.faults if other.id in begun)


def _nodes(nodes: set[int]) -> str:
    return f"node{'s' * (len(nodes) > 1)} {', '.join(map(str, sorted(nodes)))}"


def _crossing(crossed: list[Shown]) -> str:
    one = crossed[0]
    return (
        f"{one.object}: {one.element!r} reached node {one.node} (event {one.event}) although faults blocked every way, "
        f"one of {len(crossed)} such values"
    )


CHECKER = Checker(name=NAME, check=check, options=ExposureOptions)
