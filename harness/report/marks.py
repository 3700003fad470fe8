"""Chooses the events of a run that its sequence diagram shows."""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator
from typing import Any, NamedTuple

import msgspec

from checkers import words
from checkers.evidence.evidence import Evidence, Told
from checkers.evidence.operations import Operation
from checkers.evidence.spans import FOREVER
from checkers.history import FaultEntry, HistoryError, NodeEvent
from checkers.names import names_in
from checkers.queue.job_effects import EFFECTS, are_effects
from checkers.service.commands import exit_words, templates_of
from checkers.verdict import Anomaly
from faults.descriptions import redescribed, without_nodes
from faults.kinds.kind import NodesFault
from faults.planned import PlannedFault
from faults.roles import Role
from harness.backends.simulator.backend import CLIENT_LATENCY_NS
from harness.backends.simulator.messages import Message
from harness.explain.event_choice import repeated_final_reads
from harness.explain.event_words import lasting_skews
from harness.explain.lies import told_lies
from harness.explain.values import effects_words, remarks, set_of, set_words, value_words
from harness.fit.fit import SIMULATOR

LETTERS = 36
"""A longer value loses its middle."""
OPERATIONS_MAX = 30
"""Of a run with more operations, only those that the anomaly names are drawn, and the reads before them."""
FAULTS_MAX = 12
LIES_MAX = 6
ARRIVALS_MAX = 50
"""More arrows than that cannot be followed, so none is drawn."""
ELEMENTS_MAX = 4
NODE_EVENTS = {
    "started": "starts again",
    "decided": "shows a decision",
    "accepted": "accepts a commit",
    "committed": "signs a commit",
    "certified": "has a certificate",
    "voted": "receives a vote",
    "proven": "has a proof",
    "suspected": "suspects a peer",
}


class Mark(NamedTuple):
    """One event in the sequence diagram.  `node` is None for an event of several nodes, which has a row of its own."""

    t: int
    kind: str
    lines: tuple[str, ...]
    node: int | None = None
    number: int = 0
    """Its line in history.jsonl if the anomaly names the event, else 0."""
    commit: str | None = None
    fault: str = ""
    message: Message | None = None
    line: int = 0
    """Its line in history.jsonl, which orders the events of one instant."""
    op: Operation | None = None
    """The operation whose invocation or completion this is."""
    cited: bool = False
    """Whether the anomaly names the event or its operation."""

    def __hash__(self) -> int:
        return hash((self.t, self.kind, self.node, self.line, self.message))


def marks_of(evidence: Evidence, anomaly: Anomaly | None) -> list[Mark]:
    """The events for the sequence diagram, in the order of their times.  Those that `anomaly` names have numbers."""
    numbers = set(anomaly.events) if anomaly is not None else set()
    data = anomaly.data if anomaly is not None else {}
    sent = (*evidence.operations, *evidence.unfinished, *evidence.recovery)
    repeats = repeated_final_reads(evidence) - numbers
    asked = [op for op in sent if not op.invoke.is_probe and op.number not in repeats]
    named = [op for op in asked if not numbers.isdisjoint(_numbers(op))]
    is_small = sum(op.invoke.by_client and not op.invoke.final for op in asked) <= OPERATIONS_MAX
    if is_small:
        context = _whole_load(asked, named, data.get("object"))
    else:
        context = [read for op in named for read in _read_before(op, asked)]
    first_written = next((op.invoke.value for op in named if op.writes), None)
    values = _Values(evidence, data.get("element", data.get("job", first_written)))
    operations = {op.invoke.op: op for op in (*context, *named)}.values()
    templates = templates_of(evidence)
    marks = [mark for op in operations for mark in _operation(op, values, numbers, templates)]
    marks += _early_answers(evidence, marks)
    if is_small:
        begin, end = 0, evidence.end
        marks += _node_marks(evidence, numbers, {node.index for node in evidence.header.nodes}, begin, end)
        marks += _few_arrivals(evidence, marks)
    else:
        begin, end = _span(evidence, marks, numbers)
        marks += _node_marks(evidence, numbers, {mark.node for mark in marks}, begin, end)
    marks = [_with_decision(mark, data) for mark in marks]
    marks += _faults(evidence, begin, end)
    marks += _lies(evidence, end)
    marks += _heals(evidence, until=max((mark.t for mark in marks), default=end))
    return sorted(marks, key=lambda mark: (mark.t, mark.line))


def _with_decision(mark: Mark, fork: dict[str, Any]) -> Mark:
    """One event has many decisions, and only the anomaly says which of them matters."""
    nodes = fork.get("nodes", ())
    if (
        mark.lines != (NODE_EVENTS["decided"],)
        or "decisions" not in fork
        or len(set(nodes)) < 2
        or mark.node not in nodes
    ):
        return mark
    return mark._replace(
        lines=(f"has decided {short(fork['decisions'][nodes.index(mark.node)])}", f"at height {fork['height']}")
    )


def _whole_load(asked: list[Operation], named: list[Operation], object: str | None) -> list[Operation]:
    """Return the clients' operations, and the final reads of `object` unless the contradiction came before them."""
    load = [op for op in asked if op.invoke.by_client and not op.final]
    if named and not any(op.final for op in named):
        return load
    return load + [op for op in asked if op.final and object in (None, op.object)]


def _node_marks(
    evidence: Evidence, numbers: set[int], nodes: Container[int | None], begin: int, end: int
) -> list[Mark]:
    return [mark for mark in node_events(evidence, numbers, nodes) if begin <= mark.t <= end]


def _few_arrivals(evidence: Evidence, marks: list[Mark]) -> list[Mark]:
    arrivals = list(_arrivals(evidence, [mark for mark in marks if mark.commit is not None]))
    return arrivals if len(arrivals) <= ARRIVALS_MAX else []


def _heals(evidence: Evidence, *, until: int) -> list[Mark]:
    label = "all faults are lifted" if evidence.faults else "the load is over"
    return [
        Mark(phase.t, "phase", (label,), line=line)
        for line, phase in evidence.phases
        if phase.phase == "quiesce" and phase.t <= until
    ]


def _numbers(operation: Operation) -> tuple[int, int]:
    return operation.invoked_at, operation.completed_at


def _read_before(read: Operation, asked: Iterable[Operation]) -> list[Operation]:
    """The last successful read of the same object and node before `read`.  Empty if there is none, or for a write."""
    if read.writes:
        return []
    same = [
        one
        for one in asked
        if one.ok
        and not one.writes
        and (one.node, one.invoke.object) == (read.node, read.invoke.object)
        and one.completed_at < read.invoked_at
    ]
    return same[-1:]


def _span(evidence: Evidence, marks: Iterable[Mark], numbers: set[int]) -> tuple[int, int]:
    """The time span that the diagram shows: from the first to the last of `marks` and of the events in `numbers`."""
    times = [one.t for one in marks] + [one.t for one in _told(evidence) if one.number in numbers]
    return min(times, default=0), max(times, default=evidence.end)


class _Values:
    """Turns the values that operations have read into short text.  Sets are put together from stored changes."""

    def __init__(self, evidence: Evidence, element: Any) -> None:
        self._answers = {
            one.invoke.op: one.complete.value for one in (*evidence.operations, *evidence.recovery) if one.ok
        }
        self._sets = set(evidence.objects("elements"))
        self._element = element

    def read(self, operation: Operation) -> str:
        value = operation.complete.value
        if operation.action == EFFECTS and self._element is not None and are_effects(value):
            return effects_words(value, self._element)
        if operation.invoke.action != "read" or operation.invoke.object not in self._sets:
            return value_words(value, short)
        shown = set_of(value, self._answer_of)
        if self._element is not None and shown.copies.total() > ELEMENTS_MAX:
            return ", ".join(remarks(shown, self._element))
        return set_words(shown, None, elements_max=ELEMENTS_MAX)

    def _answer_of(self, op: int) -> Any:
        if op not in self._answers:
            raise HistoryError(f"a set read refers to operation {op}, which has no answer")
        return self._answers[op]


def short(value: Any) -> str:
    """A value as text of at most LETTERS letters.  A text has quotes only if it could be taken for another value."""
    is_word = isinstance(value, str) and value[:1].isalpha() and value not in ("true", "false", "null")
    return words.clip(value if is_word else words.short(value), LETTERS)


def _has_many_steps(value: Any) -> bool:
    """Whether this is a transaction whose label would lose a part of its steps.  Its line names it instead."""
    lists = isinstance(value, list | tuple) and all(isinstance(step, list | tuple) for step in value)
    return lists and len(words.short(value)) > LETTERS


def _operation(op: Operation, values: _Values, numbers: set[int], templates: set[str]) -> Iterator[Mark]:
    """Yield the invocation, and the completion if there is one.  The last of them has the operation's number."""
    steps = _has_many_steps(op.value) or _has_many_steps(op.result)
    argument = "" if op.value is None else f" of line {op.number}" if steps else f" {short(op.value)}"
    request = f"{'final ' if op.final else ''}{op.action}{argument}"
    target = op.object if op.invoke.level == "local" else f"{op.object}, {op.invoke.level}"
    number = next((number for number in _numbers(op)[::-1] if number in numbers), 0)
    commit = op.complete.commit if op.writes else None
    begin = Mark(
        op.start_ns, "invoke", (request, target), op.node, 0, commit, line=op.invoked_at, op=op, cited=number > 0
    )
    if op.end_ns == FOREVER:
        yield begin._replace(lines=(request, f"{target}, never completed"), number=number)
        return
    if not op.ok:
        outcome = "refused" if op.outcome == "fail" else "no answer"
    elif op.object in templates:
        outcome = exit_words(op)
    elif op.writes:
        outcome = (
            "acknowledged"
            if steps or op.result in (None, op.value)
            else f"acknowledged, returns {value_words(op.result, short)}"
        )
    else:
        outcome = f"returns {values.read(op)}"
    kind = "ok" if op.ok else "failed"
    yield begin
    yield Mark(op.end_ns, kind, (outcome, request), op.node, number, line=op.completed_at, op=op, cited=number > 0)


def _early_answers(evidence: Evidence, marks: Iterable[Mark]) -> list[Mark]:
    """When a node sent each answer that a fault overtook.  Else a node would seem to acknowledge after its crash.

    Only the simulator knows how long an answer takes.
    """
    begins = [event.t for _, event in evidence.faults if event.stage == "injected"]
    answers = [mark for mark in marks if mark.kind == "ok" and evidence.header.backend == SIMULATOR.backend]
    return [
        Mark(
            sent,
            "event",
            (f"sends the {'acknowledgement' if mark.op and mark.op.writes else 'result'}", mark.lines[1]),
            mark.node,
            cited=mark.cited,
        )
        for mark in answers
        if (sent := mark.t - CLIENT_LATENCY_NS) and any(sent <= begin <= mark.t for begin in begins)
    ]


def _told(evidence: Evidence) -> Iterable[Told]:
    return evidence.told(*sorted({one.name for one in evidence.events if isinstance(one, NodeEvent)}))


def node_events(evidence: Evidence, numbers: set[int], nodes: Container[int | None]) -> Iterator[Mark]:
    """The events of nodes that `numbers` names, and the restarts and changes of state of `nodes`.

    The first start of a node is left out, and so is its first state if it is healthy.
    """
    before: set[tuple[int, str]] = set()
    for told in _told(evidence):
        usual = (told.node, told.name) not in before and told.data.get("to", "healthy") == "healthy"
        before.add((told.node, told.name))
        if told.number in numbers or (told.node in nodes and told.name in ("started", "state") and not usual):
            text = f"is {told.data.get('to')}" if told.name == "state" else NODE_EVENTS.get(told.name, told.name)
            cited = told.number in numbers
            yield Mark(told.t, "event", (text,), told.node, told.number if cited else 0, line=told.number, cited=cited)


def _arrivals(evidence: Evidence, writes: Iterable[Mark]) -> Iterator[Mark]:
    """Yield a mark for each time that another node accepts the commit of one of `writes`."""
    by_commit = {one.commit: one for one in writes}
    for told in evidence.told("accepted"):
        for commit in told.data.get("ids", ()):
            write = by_commit.get(commit)
            if write is not None and write.node != told.node:
                yield Mark(told.t, "arrival", (f"gets {write.lines[0]}",), told.node, commit=commit, line=told.number)


def _faults(evidence: Evidence, begin: int, end: int) -> list[Mark]:
    entries = {one.id: one for one in evidence.header.faults}
    labels = _labels(evidence)
    lasting = lasting_skews(evidence.header)
    spans: dict[str, list[Mark]] = {}
    for line, event in evidence.faults:
        entry = entries[event.fault]
        if event.stage == "injected" and entry.fault != "lie":  # a lie has a mark of its own, and no band
            spans[event.fault] = [Mark(event.t, "injected", (labels[entry.id],), fault=entry.id, line=line)]
        elif event.stage in ("lifted", "skipped") and event.fault in spans:
            lasts = event.stage == "lifted" and entry.id in lasting
            text = "the clock stays wrong" if lasts else f"end of {labels[entry.id]}"
            spans[event.fault].append(Mark(event.t, "lifted", (text,), fault=entry.id, line=line))
    near = [one for one in spans.values() if one[0].t <= end and one[-1].t >= begin]
    return [mark for one in near[:FAULTS_MAX] for mark in one]


def _lies(evidence: Evidence, end: int) -> list[Mark]:
    """The last lies before `end`.  A lie may do its harm long after it was told."""
    names = names_in(evidence.header)
    lies = [lie for lie in told_lies(evidence) if lie.t <= end][-LIES_MAX:]
    return [Mark(lie.t, "lie", (names.in_text(lie.says),), lie.node, line=lie.line) for lie in lies]


def _labels(evidence: Evidence) -> dict[str, str]:
    """The words for each fault, by its id."""
    plan = evidence.header.plan
    roles = msgspec.convert(plan.get("roles", []), list[Role])
    planned = {fault.id: fault for fault in msgspec.convert(plan.get("faults", []), list[PlannedFault])}
    names = names_in(evidence.header)
    labels = {}
    for entry in evidence.header.faults:
        fault, sides = planned.get(entry.id), _sides(evidence, entry)
        if fault is None or fault.leader:  # only its entry tells what it was, or who led
            words = entry.what
        elif isinstance(fault.fault, NodesFault) and _lie_side_by_side(entry.nodes):
            words = without_nodes(fault, roles)  # the band over their columns shows them
        elif sides:
            words = redescribed(fault).what  # without its groups, which the sides would repeat
        else:
            words = entry.what
        labels[entry.id] = names.in_text(words) + sides
    return labels


def _lie_side_by_side(nodes: tuple[int, ...]) -> bool:
    return bool(nodes) and max(nodes) - min(nodes) < len(nodes)


def _sides(evidence: Evidence, fault: FaultEntry) -> str:
    """The nodes on each side of a cut, such as ": 0 1 | 2 3" or ": from 0 to 1 2".  Empty if the cut has no sides."""
    if fault.fault != "cut" or not fault.links:
        return ""
    cut = {frozenset(link) for link in fault.links}
    sides: list[list[int]] = []
    for node in (one.index for one in evidence.header.nodes):
        side = next((one for one in sides if all(frozenset((node, other)) not in cut for other in one)), None)
        if side is None:
            sides.append([node])
        else:
            side.append(node)
    across = sum(len(one) * len(other) for at, one in enumerate(sides) for other in sides[:at])
    if across != len(cut):
        return ""
    names = names_in(evidence.header)
    label = names.of if names else str
    if len(set(fault.links)) == 2 * across:
        return ": " + " | ".join(" ".join(map(label, one)) for one in sides)
    sources, targets = (sorted(set(ends)) for ends in zip(*fault.links, strict=True))
    one_way = len(sources) * len(targets) == len(set(fault.links))
    return f": from {' '.join(map(label, sources))} to {' '.join(map(label, targets))}" if one_way else ""
