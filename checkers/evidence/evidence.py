"""The history, indexed once.  All checkers of a run read this evidence.

The number of an event is its line in history.jsonl.

Invocations and completions are paired.  Faults, phases and the nodes' events have their own lists.  The nodes' events
get times on the harness's clock.  Expensive parts (reachability, the writes to each set) are computed when a checker
first needs them.

A node's event has a time of the node's own monotonic clock.  A `clock` event gives the difference to the harness's
clock for all later events of that node.  Without a `clock` event, as in the simulator, the recorded `t` is exact.

The harness collects the events of real nodes at intervals, and stops when the run ends.  So events of the last
UNHEARD_NS may be missing.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator
from functools import cached_property
from heapq import merge
from itertools import chain
from operator import attrgetter
from typing import Any, NamedTuple

from msgspec.structs import replace

from checkers.effects import Effects
from checkers.evidence.commits import Commits
from checkers.evidence.elements import Elements
from checkers.evidence.excuses import Excuses
from checkers.evidence.liars_writes import SIGNED, take_liars_writes
from checkers.evidence.load import NO_PROCESSOR as NO_PROCESSOR
from checkers.evidence.load import Starved, doubt
from checkers.evidence.operations import Operation
from checkers.evidence.reach import Reach
from checkers.evidence.serving import Serving, is_refusal, serving
from checkers.evidence.spans import FOREVER, Condition, Span
from checkers.evidence.stops import Stops
from checkers.evidence.stuck import MORE_TIME_MAX, have_answered_for_long, since_last_change
from checkers.evidence.wipes import Wipes
from checkers.history import (
    BACKLOG,
    FIRST_LINE,
    MORE_TIME,
    RECOVERY,
    Complete,
    Event,
    FaultEvent,
    Header,
    History,
    Invoke,
    NodeEvent,
    ObjectEntry,
    Outcome,
    Phase,
    as_set_read,
)
from checkers.types import Shows, type_named
from checkers.verdict import Doubt

UNHEARD_NS = 1_000_000_000
RESENT = "jobs-resent"
"""The event after the harness has submitted jobs again.  These jobs have a whole deadline, too."""


class Told(NamedTuple):
    """A node's event, with its number and its time on the harness's clock (ns)."""

    number: int
    t: int
    event: NodeEvent

    @property
    def node(self) -> int:
        return self.event.node

    @property
    def name(self) -> str:
        return self.event.name

    @property
    def data(self) -> dict[str, Any]:
        return self.event.data


class Struck(NamedTuple):
    """A fault's event, with its number."""

    number: int
    event: FaultEvent


class Evidence:
    """The history of a run, indexed for the checkers.

    `operations` are in the order of their completions.  `unfinished` are those without a completion.  The requests
    after the final reads are only in `recovery`, because no final read can show their writes.

    If the evidence is for the checker of a user's `workload`, then `ops` leaves out the objects of other workloads.
    """

    def __init__(self, history: History, workload: str = "") -> None:
        self.header: Header = history.header
        objects = history.header.objects
        own_objects = {entry.name for entry in objects if workload and entry.workload == workload}
        self._foreign_objects = {entry.name for entry in objects} - own_objects if own_objects else set()
        self.events: list[Event] = history.events
        self.operations: list[Operation] = []
        self.unfinished: list[Operation] = []
        self.recovery: list[Operation] = []
        self.faults: list[Struck] = []
        self.phases: list[tuple[int, Phase]] = []
        self.disturbed = Condition()
        """Whether any fault is in force."""
        self.end = 0
        """The time when the run ended.  If it did not end, the last time in the history."""
        self._told: defaultdict[str, list[Told]] = defaultdict(list)
        self._offsets: dict[int, int] = {}
        self._serving: dict[tuple[str, str], Serving] = {}
        self.excused = Excuses()
        """The nodes that are excused at the end.  `header.core` does not have them."""
        self.vouching = self.header.core
        """The nodes whose acknowledged writes must survive: the core, with its excused nodes."""
        self.excused_ends: set[int] = set()
        """The numbers of the crashes and exceptions of nodes that were excused at that time."""
        self._read()
        if (core := self.excused.core(self.header.core)) != self.header.core:
            self.header = replace(self.header, core=core)
        if unplanned := [event.entry for _, event in self.faults if event.entry is not None]:
            entries = {entry.id: entry for entry in (*self.header.faults, *unplanned)}  # an event has the real nodes
            self.header = replace(self.header, faults=list(entries.values()))

    def ops(
        self, action: str | None = None, *, outcome: Outcome | None = None, object: str | None = None
    ) -> Iterator[Operation]:
        """Yield the operations on objects, in the order of their completions.  Each argument is a filter.

        Operations that never ended come last, with the outcome "info".  The result of a read of a set is a whole list.
        """
        if outcome not in (None, "ok", "fail", "info"):
            raise ValueError(f'outcome is "ok", "fail" or "info", and not {outcome!r}')
        operations: Iterable[Operation]
        if object is None:
            operations = (
                op for op in chain(self.operations, self.unfinished) if op.object not in self._foreign_objects
            )
        else:
            operations = chain(*self.on(object))
        wanted = (
            op for op in operations if op.object and action in (None, op.action) and outcome in (None, op.outcome)
        )
        yield from self._with_whole_sets(wanted)

    @cached_property
    def ending(self) -> list[Operation]:
        """The final operations, and then those of `recovery`.  The result of a read of a set is a whole list.

        Reads of a set are left out if the node has answered no final read of it.
        """
        finals = [op for op in self.operations if op.final and op.object]
        sets, answered = set(self.objects("elements")), {(op.node, op.object) for op in finals if op.ok}
        followed = (
            op
            for op in self.recovery
            if op.action != "read" or op.object not in sets or (op.node, op.object) in answered
        )
        return list(self._with_whole_sets(chain(finals, followed)))

    def _with_whole_sets(self, operations: Iterable[Operation]) -> Iterator[Operation]:
        sets = set(self.objects("elements"))
        last: dict[tuple[int, str], dict[Any, None]] = {}
        for op in operations:
            if op.ok and op.action == "read" and op.object in sets:
                change = as_set_read(op.result)
                elements = last[op.node, op.object] = {} if change.base is None else last[op.node, op.object]
                elements.update(dict.fromkeys(change.add))
                for element in change.drop:
                    del elements[element]
                op = op._replace(complete=replace(op.complete, value=[*elements, *change.twice]))
            yield op

    def _read(self) -> None:
        flying: dict[int, tuple[int, Invoke]] = {}
        in_force: set[str] = set()
        permanent = {entry.id for entry in self.header.faults if entry.fault == "small-frames"}
        done: int | None = None
        end = 0
        stops = Stops()
        for index, event in enumerate(self.events, FIRST_LINE):
            if type(event) is NodeEvent:
                self._tell(index, event)
                if (kill := stops.as_fault(index, event)) is None:
                    continue
                event = kill
            if event.t > end:
                end = event.t
            if type(event) is Invoke:
                flying[event.op] = (index, event)
            elif type(event) is Complete:
                begun = flying.pop(event.op, None)
                if begun is not None:
                    self.operations.append(Operation(*begun, index, event))
            elif type(event) is FaultEvent:
                self.faults.append(Struck(index, event))
                if event.stage == "injected":
                    in_force.add(event.fault)
                elif event.stage in ("lifted", "skipped"):
                    in_force.discard(event.fault)
                self.disturbed.set(index, not in_force <= permanent)
            elif type(event) is Phase:
                self.phases.append((index, event))
                done = event.t if event.phase == "done" else done
        self.unfinished = [Operation.never_ended(index, invoke) for index, invoke in flying.values()]
        self.end = end if done is None else done
        while self.operations and self.operations[-1].process.endswith(f".{RECOVERY}"):
            self.recovery.append(self.operations.pop())
        self.recovery.reverse()

    def _tell(self, index: int, event: NodeEvent) -> None:
        self.excused.take(event)
        if event.name in ("crashed", "exception") and event.node in self.excused:
            self.excused_ends.add(index)
        if event.name == "clock":
            self._offsets[event.node] = event.monotonic - event.t
        is_late = event.name in ("log", "exception")  # even the simulator records these after their time
        offset = self._offsets.get(event.node, 0 if is_late else None)
        t = event.t if offset is None else event.monotonic - offset
        self._told[event.name].append(Told(index, t, event))

    def told(self, *names: str) -> Iterable[Told]:
        """The nodes' events with these names, in the order of the history."""
        found = [self._told.get(name, []) for name in names]
        return found[0] if len(found) == 1 else merge(*found)

    def heard_until(self, node: int) -> int:
        """The time until which the harness has collected the events of `node`."""
        return self.end - UNHEARD_NS if node in self._offsets else self.end

    def heard(self, node: int, begin: int, end: int) -> bool:
        """Whether `node` certainly ran from `begin` to `end`, and all its events up to then are known."""
        if node in self.lossy or end >= self.heard_until(node):
            return False
        return not any(span.begin <= end and span.end >= begin for span in self.reach.still(node))

    def on(self, name: str) -> tuple[list[Operation], list[Operation]]:
        """The completed operations on one object, in the order of their completions, and the unfinished ones."""
        return self._on[0].get(name, []), self._on[1].get(name, [])

    @cached_property
    def _on(self) -> tuple[dict[str, list[Operation]], dict[str, list[Operation]]]:
        return _by_object(self.operations), _by_object(self.unfinished)

    def begun(self, phase: str) -> int | None:
        """The number of the event in which a phase first began, or None."""
        return next((index for index, one in self.phases if one.phase == phase), None)

    @cached_property
    def healed(self) -> int | None:
        """The time from which the deadline counts.

        It is that of the heal, of an adapter's `recover` before the final reads, of the last sign of a backlog, of
        the last job that was submitted again, or of the last time that a busy machine gave the nodes more time.
        """
        times = [phase.t for _, phase in self.phases if phase.phase == "heal"]
        times += [call.event.t for call in self.told("recover") if call.number < (self.begun("final") or FOREVER)]
        times += [sign.event.t for sign in self.told(BACKLOG, RESENT, MORE_TIME)]
        return max(times, default=None)

    @cached_property
    def too_busy(self) -> Doubt | None:
        """A doubt about all that more time after the heal could have repaired.  There is none about stuck nodes."""
        healed = self.healed
        if healed is None or not self.starved:
            return None
        read = max((op.end_ns for op in self.operations if op.final), default=self.end)
        busy = self.starvation(Span(healed, read)) or self.starvation(Span(healed, self.end))
        heal = max((phase.t for _, phase in self.phases if phase.phase == "heal"), default=healed)
        polls = (op for op in self.ops() if not op.invoke.by_client and heal <= op.start_ns and op.end_ns <= read)
        return None if busy is None or self.are_stuck(polls, self.header.core) else busy

    def are_stuck(self, requests: Iterable[Operation], nodes: Collection[int]) -> bool:
        """Whether the answers to these requests show that no load explains what the nodes still lack or refuse."""
        has_had_all_time = len(self._told[MORE_TIME]) >= MORE_TIME_MAX
        telling = list(requests) if has_had_all_time else since_last_change(requests)
        return have_answered_for_long(telling, nodes, self.header.deadline.total_ns)

    @cached_property
    def crashes(self) -> list[Told]:
        """The events "crashed", unless the node was excused, or refused a restart until an adapter's `recover` came."""
        recovered = max((call.number for call in self.told("recover") if not call.data.get("error")), default=0)

        def refused_restart(crash: Told) -> bool:
            starts = [start.number for start in self.told("started") if start.node == crash.node]
            earlier = [number for number in starts if number < crash.number]
            served = (op.invoked_at for op in self.operations if op.ok and op.object and op.node == crash.node)
            return len(earlier) > 1 and not any(earlier[-1] < number < crash.number for number in served)

        crashes = (crash for crash in self.told("crashed") if crash.number not in self.excused_ends)
        return [crash for crash in crashes if crash.number > recovered or not refused_restart(crash)]

    def serving(self, type: str, action: str) -> Serving:
        """The nodes that served an action on the objects of a type during the load."""
        if (type, action) not in self._serving:
            names = {entry.name for entry in self.header.objects if entry.type == type}
            asked = [op for op in self.operations if op.object in names and op.invoke.by_client]
            first_fault = next((number for number, _ in self.faults), FOREVER)
            plan = self.header.plan
            follows_leader = any(op.get("leader") for op in plan.get("operations", ()) if op["object"] in names)
            if follows_leader:  # the load then asks no follower, so only the harness's own requests can be refused
                own = (op for op in self.operations if op.object in names and not op.invoke.by_client)
                asked += filter(is_refusal, own)
            is_linearizable = any(check.name == "linearizable" for check in self.header.checks)
            elects = follows_leader or is_linearizable or any(fault.get("leader") for fault in plan.get("faults", ()))
            self._serving[type, action] = serving(asked, action, self.header.core, first_fault, elects=elects)
        return self._serving[type, action]

    def unread(self, name: str, answered: Collection[int]) -> list[int]:
        """The core nodes whose final read of an object is missing.  If followers refuse, one answer is enough."""
        missing = [node for node in self.header.core if node not in answered]
        if 0 < len(missing) < len(self.header.core) and self.is_one_read_enough(name):
            return []
        return missing

    def is_one_read_enough(self, name: str) -> bool:
        """Whether followers refuse to read this object."""
        entry = next((entry for entry in self.header.objects if entry.name == name), ObjectEntry(name, ""))
        return self.serving(entry.type, "effects" if "effects" in entry.reads else "read").followers_refuse

    @cached_property
    def correct(self) -> frozenset[int]:
        """The nodes that are not Byzantine."""
        return frozenset(entry.index for entry in self.header.nodes if not entry.byzantine)

    @cached_property
    def lossy(self) -> frozenset[int]:
        """The nodes that lost some of their events."""
        return frozenset(one.node for one in self.told("events-lost"))

    @cached_property
    def kills(self) -> dict[str, tuple[int, ...]]:
        """The nodes of each fault that ends their processes, by the fault's id.  `outages` has the times."""
        return {entry.id: entry.nodes for entry in self.header.faults if entry.effects.kills}

    @cached_property
    def possible_kills(self) -> dict[str, tuple[int, ...]]:
        """Like `kills`, with the faults under which a process may or may not end."""
        return {entry.id: entry.nodes for entry in self.header.faults if entry.effects.may_kill}

    def nodes_with(self, effect: Callable[[Effects], bool]) -> frozenset[int]:
        """The nodes of all faults that have this effect."""
        return frozenset(node for entry in self.header.faults if effect(entry.effects) for node in entry.nodes)

    @cached_property
    def may_end(self) -> frozenset[int]:
        """The nodes that a fault may restart without one of the `kills`."""
        return self.nodes_with(lambda effects: effects.process == "may-end")

    def nodes_under(self, *kinds: str) -> frozenset[int]:
        """The nodes of all faults of these kinds."""
        return frozenset(node for entry in self.header.faults if entry.fault in kinds for node in entry.nodes)

    @cached_property
    def _copied(self) -> dict[str, int]:
        """For each restore, the time before its copy was made."""
        restores = {entry.id for entry in self.header.faults if entry.effects.process == "restarted"}
        return {
            event.fault: event.t for _, event in self.faults if event.fault in restores and event.stage == "injected"
        }

    @cached_property
    def outages(self) -> list[Struck]:
        """Like `faults`, but a restore is injected when its lifting begins.  Until then it has only made a copy."""
        found = [struck for struck in self.faults if struck.event.fault not in self._copied]
        for number, event in self.faults:
            if event.fault in self._copied and event.begun is not None:
                first = number
                while first > FIRST_LINE and self.events[first - FIRST_LINE - 1].t >= event.begun:
                    first -= 1
                found += [
                    Struck(first, FaultEvent(fault=event.fault, stage="injected", t=event.begun)),
                    Struck(number, event),
                ]
        return sorted(found, key=attrgetter("number"))

    @cached_property
    def starved(self) -> list[Starved]:
        """The times when the machine of a node had no idle CPU."""
        return [
            Starved(event.node, Span(event.t - event.data["for_ns"], event.t), own=bool(event.data.get("own")))
            for event in self.told("starved")
        ]

    def starvation(self, when: Span, node: int | None = None, *, share: float = 0.5) -> Doubt | None:
        """A doubt about lateness if the machine of `node` had no idle CPU for `share` of `when`; else None.

        Without `node`, any machine counts.
        """
        return doubt([time for time in self.starved if node in (None, time.node)], when, share=share)

    @cached_property
    def wipes(self) -> Wipes:
        """The nodes that lost their data, and when."""
        if self._restarts_that_forget:
            return Wipes(self._restarts_that_forget, self.outages, in_memory=True)
        kills = {entry.id: entry.nodes for entry in self.header.faults if entry.effects.data != "kept"}
        damage = self.header.plan.get("damage")
        return Wipes(kills, self.outages, self._copied, by_damage=bool(damage and not damage.get("majority")))

    @cached_property
    def _restarts_that_forget(self) -> dict[str, tuple[int, ...]]:
        """For a subject that is not durable: the nodes whose data each fault may take, by the fault's id."""
        loses = self.header.plan.get("kill_loses", "nothing")
        if loses == "nothing":
            return {}
        everyone = tuple(entry.index for entry in self.header.nodes)
        restarts = (entry for entry in self.header.faults if entry.effects.may_restart)
        return {entry.id: everyone if loses == "cluster" else entry.nodes for entry in restarts}

    @cached_property
    def forgets_from(self) -> int | None:
        """The number of the event from which a subject that is not durable may have lost data.  Else None."""
        begun = (struck for struck in self.outages if struck.event.stage == "injected")
        return next((number for number, event in begun if event.fault in self._restarts_that_forget), None)

    @cached_property
    def reach(self) -> Reach:
        """The nodes that could reach each other, and when."""
        ends = [*self.crashes, *(end for end in self.told("crashed") if end.node in self.excused)]
        return Reach(self.header, self.outages, {end.node: end.event.t for end in sorted(ends, reverse=True)})

    def objects(self, shows: Shows) -> list[str]:
        """The names of the objects whose reads the history records as `shows`: elements, number or value."""
        return [entry.name for entry in self.header.objects if type_named(entry.type).shows == shows]

    def judged_by(self, checker: str) -> list[str]:
        """The names of the objects whose type has `checker` in its `judged_by`."""
        return [entry.name for entry in self.header.objects if checker in type_named(entry.type).judged_by]

    @cached_property
    def commits(self) -> Commits:
        """The commits that their own authors reported, and what each depends on."""
        agents = {entry.index: entry.agent for entry in self.header.nodes}
        found = Commits({agents[node] for node in self.correct})
        for one in self.told("committed"):
            if one.data["author"] == agents.get(one.node):
                found.tell(one.number, one.t, one.data)
        return found

    @cached_property
    def writes(self) -> dict[str, Elements]:
        """The adds and removes of each gset and orset, by the name of the object."""
        found = {name: Elements() for name in self.judged_by("durability")}
        for name, elements in found.items():
            for operations in self.on(name):
                for operation in operations:
                    elements.take(operation)
        take_liars_writes(((event.number, event.data) for event in self.told(SIGNED)), found)
        return found


def _by_object(operations: list[Operation]) -> dict[str, list[Operation]]:
    found: dict[str, list[Operation]] = {}
    for one in operations:
        found.setdefault(one.invoke.object, []).append(one)
    return found


def in_order(*streams: Iterable[Any]) -> Iterator[Any]:
    """Merge operations, faults and nodes' events in the order of the history.

    An operation counts at its completion.
    """
    return merge(*streams, key=attrgetter("number"))
