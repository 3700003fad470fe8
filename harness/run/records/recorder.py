"""Records the history during a run: in memory for the checkers, and to a stream for the store.

The read of a set is stored as its change since the node's previous read, see `checkers.history`.  Otherwise two
thousand reads of fifty thousand elements would not fit in memory.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, TextIO

from checkers.evidence.excuses import Excuses
from checkers.history import (
    Block,
    Complete,
    Event,
    FaultEntry,
    FaultEvent,
    Header,
    History,
    HistoryWriter,
    Invoke,
    LinkBlocks,
    NodeEvent,
    Phase,
    SetReadEncoder,
)
from checkers.surrogates import storable
from faults import blocks
from faults.fault import Proof
from faults.kinds import kind_of
from faults.kinds.pause import Pause
from faults.planned import PlannedFault
from harness.plan.custom import workload_of

EVENTS_MAX = 20_000_000


class HistoryFull(Exception):
    """The run has more events than a history may hold."""


def fault_entry(planned: PlannedFault) -> FaultEntry:
    """Return what checkers need to know of a planned fault.  A fault at the leader has no nodes until it begins."""
    fault = planned.fault
    fields = {} if planned.leader else fault.entry()
    if isinstance(fault, Pause) and fault.one_thread:
        fields["one_thread"] = True
    links = fields.get("links")
    if isinstance(links, blocks.LinkBlocks):  # the checkers have their own types
        fields["links"] = LinkBlocks(tuple(Block(block.sources, block.targets) for block in links.blocks))
    if fault.acts_like:
        fields["acts_like"] = fault.acts_like
    return FaultEntry(id=planned.id, fault=kind_of(fault), required=planned.required, what=planned.what, **fields)


class Recorder:
    """Records a run: appends its events to `history` and, if there is one, to `stream`.

    If the stream fails, `unwritten` is the reason, and the run continues without the stream.  `healed` is called when
    the faults are lifted.
    """

    def __init__(self, header: Header, stream: TextIO | None = None, healed: Callable[[], None] | None = None) -> None:
        self._healed = healed
        self.history = History(header=header, events=[], torn=None)
        self._events: list[Event] = self.history.events
        self.unwritten: str | None = None
        self._writer = HistoryWriter(stream) if stream is not None else None
        self._write(lambda writer: writer.header(header))
        self.flush()  # `replay` needs the header, even if the run is killed
        self._sets = SetReadEncoder()
        self._reads: dict[int, Invoke] = {}
        self.objects = {entry.name: entry for entry in header.objects}
        self.excused = Excuses()
        self.last_phase: Phase | None = None
        self.answered_late_at: int | None = None
        """When a request of a client last succeeded after its timeout.  The history has no event for that."""

    def record(self, event: Event) -> None:
        """Append `event`.  A set that was read is given as a whole list.

        It is stored as the change since the node's previous read, but after a final read in full.  Raises HistoryFull,
        as all methods that append do.
        """
        if isinstance(event, Invoke):
            if event.action == "read" and workload_of(self.objects.get(event.object)).read.as_changes:
                self._reads[event.op] = event
        elif isinstance(event, Complete):
            read = self._reads.pop(event.op, None)
            if read is not None and event.outcome == "ok" and isinstance(event.value, list):
                # Final reads are stored in full, so that a person can check them.
                change = self._sets.encode(
                    node=read.node, object=read.object, op=event.op, value=event.value, whole=read.final
                )
                event = Complete(
                    op=event.op,
                    t=event.t,
                    outcome="ok",
                    value=change,
                    commit=event.commit,
                    visible=event.visible,
                    took_ns=event.took_ns,
                )
        self.append(event)

    def fault(
        self, fault: str, stage: Any, t: int, evidence: Proof, note: str = "", *, begun: int | None = None
    ) -> None:
        """Append an event of a fault.  If it is about the fault's end, `begun` is when the lifting began."""
        self.append(FaultEvent(fault=fault, stage=stage, t=t, evidence=evidence, note=note, begun=begun))

    def phase(self, phase: Any, t: int, note: str = "") -> None:
        """Append the beginning of a phase."""
        self.append(Phase(phase=phase, t=t, note=note))

    def node(self, node: int, name: str, t: int, monotonic: int, wall: int, data: dict[str, Any]) -> None:
        """Append an event of a node.  `t` is its time on the harness's clock, the others are from the node's clocks."""
        self.append(NodeEvent(node=node, name=name, monotonic=monotonic, wall=wall, t=t, data=data))

    def broken(self, why: str, t: int, *, cannot_follow: bool = False) -> None:
        """Append that the harness has failed, or cannot follow the subject.  No checker judges such a history."""
        data: dict[str, Any] = {"error": why}
        if cannot_follow:
            data["cannot_follow"] = True
        self.node(0, "harness-failed", t, t, 0, data)

    def flush(self) -> None:
        """Write everything recorded so far to the stream."""
        self._write(lambda writer: writer.flush())

    def append(self, event: Event) -> None:
        """Append an event that is as a history has it.  Only half a surrogate pair in its texts is still escaped."""
        if len(self._events) >= EVENTS_MAX:
            raise HistoryFull(f"a history holds at most {EVENTS_MAX} events")
        event = storable(event)
        self._events.append(event)
        if type(event) is NodeEvent:
            self.excused.take(event)
        elif type(event) is Phase:
            self.last_phase = event
            if event.phase == "heal" and self._healed is not None:
                self._healed()
        if self._writer is not None:
            self._write(lambda writer: writer.append(event))

    def _write(self, what: Callable[[HistoryWriter], None]) -> None:
        if self._writer is None:
            return
        try:
            what(self._writer)
        except OSError as error:
            self._writer = None  # write nothing more, so that the file has no gap
            self.unwritten = error.strerror or str(error)
