"""Carries out the fault `lag`, and judges whether the node caught up by a snapshot.

No protocol is known here, so the judgement rests on signs.  The backend looks at the files
(`harness.backends.snapshot_signs`), and counts the bytes that reach the node.  If these are enough for the last value
of each object, and far too few for all the values that the node has missed, then it was sent no log.

The harness sees the files on `sim` and `local`, and the traffic on `sim` and for adapters.

Cannot see: a snapshot that comes later than CATCH_UP_NS, or one as large as the log that leaves no sign in the files.
"""

from __future__ import annotations

from collections.abc import Iterator

from checkers.history import Complete, Invoke
from faults.fault import Nemesis, Proof
from faults.kinds.lag import Lag
from harness.backends.backend import Backend
from harness.backends.snapshot_signs import RECEIVED, SNAPSHOT
from harness.plan.custom import workload_of
from harness.plan.limits import SECOND
from harness.run.faults.operator import inject_part
from harness.run.records.recorder import Recorder
from harness.run.tasks import sleep
from harness.support.errors import NotDone

CATCH_UP_NS = 2 * SECOND
"""The node has so long for its snapshot.  The fault is lifted only then, but hinders nothing meanwhile."""
SHARE_OF_LOG = 0.5
"""Compression does not make a log of random strings so small."""


class LaggingNode:
    def __init__(self, fault: Lag, backend: Backend, recorder: Recorder) -> None:
        self._fault, self._backend, self._recorder = fault, backend, recorder
        (self._node,) = fault.nodes
        self._absence = ""  # the id of the partition or the kill
        self._first_event = 0

    async def start(self, nemesis: Nemesis) -> Proof:
        # The absence comes first, because the tail of a leader is about to arrive.
        if self._fault.by == "kill":
            self._absence = await inject_part(nemesis, "kill", nodes=[self._node])
        else:
            others = [node for node in nemesis.nodes if node != self._node]
            if not others:
                raise NotDone("a single node cannot lag")
            self._absence = await inject_part(nemesis, "partition", groups=[[self._node], others])
        self._first_event = len(self._recorder.history.events)
        await nemesis.apply()
        return {"bites": 1}

    async def stop(self, nemesis: Nemesis) -> Proof:
        missed = list(self._acknowledged_writes())
        await nemesis.lift(self._absence)
        await sleep(self._backend, CATCH_UP_NS)
        seen = await nemesis.undo()
        sign = seen.get(SNAPSHOT) or _sign_in_bytes(missed, int(seen.get(RECEIVED, 0)))
        return {**seen, "missed_writes": len(missed), SNAPSHOT: sign}

    def _acknowledged_writes(self) -> Iterator[Invoke]:
        begun: dict[int, Invoke] = {}
        for event in self._recorder.history.events[self._first_event :]:
            if isinstance(event, Invoke) and event.object in self._recorder.objects:
                if not workload_of(self._recorder.objects[event.object]).is_read(event.action, event.value):
                    begun[event.op] = event
            elif isinstance(event, Complete) and event.outcome == "ok" and event.op in begun:
                yield begun[event.op]


def _sign_in_bytes(missed: list[Invoke], received: int) -> str:
    """Return the sign in words, or ""."""
    values = [(write.object, _new_value(write)) for write in missed]
    sizes = [(name, len(value)) for name, value in values if isinstance(value, str)]
    log_bytes = sum(size for _, size in sizes)
    state_bytes = sum(dict(sizes).values())
    if 0 < state_bytes <= received < SHARE_OF_LOG * log_bytes:
        return f"it received {received:,} bytes, and the values that it missed have {log_bytes:,}"
    return ""


def _new_value(write: Invoke) -> object:
    is_pair = write.action == "cas" and isinstance(write.value, list)
    return write.value[-1] if is_pair else write.value
