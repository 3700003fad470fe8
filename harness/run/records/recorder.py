"""Records the history during a run: in memory for the checkers, and in a stream for the store.

`execute` creates one `Recorder` for a run.  The clients, the nemesis and the runner append their events to it.

The read of a set is stored as the change since the same node's previous read (see `checkers.history`).  Otherwise, two
thousand reads of fifty thousand elements each would not fit in memory.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, TextIO

import msgspec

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
from harness.support.redaction import Secrets, known_secrets

EVENTS_MAX = 20_000_000


class HistoryFull(Exception):
    """The run has more events than a history may hold."""


def fault_entry(planned: PlannedFault) -> FaultEntry:
    """Describe a planned fault for the history's header, with what checkers need to know of it.

    A fault that targets the leader has no nodes here, because they are known only when it starts.
    """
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


def _may_have_text(event: Event) -> bool:
    """Most events are operations with a number, and to copy each would slow down the simulator."""
    if not isinstance(event, Invoke | Complete):
        return True
    return not isinstance(event.value, int | None) or (type(event) is Complete and event.error is not None)


class Recorder:
    """Appends the events of a run to `history`, and writes them to `stream` if there is one.

    If a write fails, the run continues without the stream, and `unwritten` has the reason.  `healed` is called when the
    phase "heal" begins, that is, when all faults have ended.  Each method that appends raises HistoryFull after
    EVENTS_MAX events.

    For the runner, it also keeps `objects`, the plan's objects by name, and `excused`, the nodes that need not recover.
    """

    def __init__(self, header: Header, stream: TextIO | None = None, healed: Callable[[], None] | None = None) -> None:
        self._healed = healed
        self._secrets = self._secrets_of(header)
        self.history = History(header=header, events=[], torn=None)
        self._events: list[Event] = self.history.events
        self.unwritten: str | None = None
        self._writer = HistoryWriter(stream) if stream is not None else None
        self._write(lambda writer: writer.header(header))
        self.flush()  # `replay` needs the header, even if the run is killed
        self._set_encoder = SetReadEncoder()
        self._pending_set_reads: dict[int, Invoke] = {}
        self.objects = {entry.name: entry for entry in header.objects}
        self.excused = Excuses()
        self.last_phase: Phase | None = None
        self.answered_late_at: int | None = None
        """When a request of a client last succeeded after its timeout.  The history has no event for that."""

    def _secrets_of(self, header: Header) -> Secrets | None:
        """The reference mesh runs no code of the user's.  A text of the plan must stay, or no checker would know it."""
        if header.subject is None or not header.subject.file:
            return None
        return known_secrets(published=msgspec.json.encode([header.plan, header.nodes]).decode())

    def record(self, event: Event) -> None:
        """Append an event, usually the invocation or the completion of an operation.

        Pass the result of a set's read as a whole list.  It is stored as a change, unless it is a final read.
        """
        if isinstance(event, Invoke):
            if event.action == "read" and workload_of(self.objects.get(event.object)).read.as_changes:
                self._pending_set_reads[event.op] = event
        elif isinstance(event, Complete):
            read = self._pending_set_reads.pop(event.op, None)
            if read is not None and event.outcome == "ok" and isinstance(event.value, list):
                # Final reads are stored in full, so that a person can check them.
                change = self._set_encoder.encode(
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
        """Append that the fault with the id `fault` has reached `stage`.

        For its end, `begun` is when the lifting began.
        """
        self.append(FaultEvent(fault=fault, stage=stage, t=t, evidence=evidence, note=note, begun=begun))

    def phase(self, phase: Any, t: int, note: str = "") -> None:
        """Append the beginning of a phase."""
        self.append(Phase(phase=phase, t=t, note=note))

    def node(self, node: int, name: str, t: int, monotonic: int, wall: int, data: dict[str, Any]) -> None:
        """Append an event of a node.  `t` is its time on the harness's clock, the others are from the node's clocks."""
        self.append(NodeEvent(node=node, name=name, monotonic=monotonic, wall=wall, t=t, data=data))

    def broken(self, why: str, t: int, *, cannot_follow: bool = False) -> None:
        """Append that the run has broken off: the harness has failed, or cannot simulate what the subject does.

        No checker judges such a history.
        """
        data: dict[str, Any] = {"error": why}
        if cannot_follow:
            data["cannot_follow"] = True
        self.node(0, "harness-failed", t, t, 0, data)

    def flush(self) -> None:
        """Write everything recorded so far to the stream."""
        self._write(lambda writer: writer.flush())

    def append(self, event: Event) -> None:
        """Append an event that is already in its stored form.

        Its secrets are redacted, and its lone surrogates are escaped, as UTF-8 cannot hold them.
        """
        if len(self._events) >= EVENTS_MAX:
            raise HistoryFull(f"a history holds at most {EVENTS_MAX} events")
        if self._secrets is not None and _may_have_text(event):
            event = self._secrets.in_data(event)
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

    def _write(self, action: Callable[[HistoryWriter], None]) -> None:
        """Call `action` with the writer, if the stream is still in use."""
        if self._writer is None:
            return
        try:
            action(self._writer)
        except OSError as error:
            self._writer = None  # write nothing more, so that the file has no gap
            self.unwritten = error.strerror or str(error)
