"""Carries out the fault `lag`, and reports whether the lagging node caught up from a snapshot.

The nemesis calls `LaggingNode.start`, which kills or isolates one node while the plan sends many writes to the other
nodes.  `stop` brings the node back.  The harness does not know the subject's protocol, so it looks for two signs that
the node was sent a snapshot, and not the log of the writes that it missed:

- The node's files show it.  The backend checks that on `sim` and `local`: see `harness.backends.snapshot_signs`.
- The node received enough bytes for the last value of each object, but far too few for all the values that it missed.
  The backend counts these bytes on `sim`, and for subjects with an adapter.

A snapshot is missed if it comes later than CATCH_UP_NS, or if it is as large as the log and leaves no sign in files.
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
from harness.run.faults.operator import inject_child
from harness.run.records.recorder import Recorder
from harness.run.tasks import sleep
from harness.support.errors import NotDone

CATCH_UP_NS = 2 * SECOND
"""How long the returned node is watched for a snapshot.  The fault ends only then, but blocks nothing meanwhile."""
SNAPSHOT_SHARE_MAX = 0.5
"""A node that received less than this share of the missed bytes was not sent the log.

The values are random strings, so compression cannot explain such a small size.
"""


class LaggingNode:
    """Starts and stops one `lag` fault."""

    def __init__(self, fault: Lag, backend: Backend, recorder: Recorder) -> None:
        self._fault, self._backend, self._recorder = fault, backend, recorder
        (self._node,) = fault.nodes
        self._child_fault = ""  # the id of the partition or the kill
        self._first_event = 0  # the index in the history from which the node is away

    async def start(self, nemesis: Nemesis) -> Proof:
        """Take the node away, and have the backend watch it."""
        # The node must be away first, because the plan is about to send it writes that it must not be able to commit.
        if self._fault.by == "kill":
            self._child_fault = await inject_child(nemesis, "kill", nodes=[self._node])
        else:
            others = [node for node in nemesis.nodes if node != self._node]
            if not others:
                raise NotDone("a single node cannot lag")
            self._child_fault = await inject_child(nemesis, "partition", groups=[[self._node], others])
        self._first_event = len(self._recorder.history.events)
        await nemesis.apply()
        return {"bites": 1}  # the stored key for the number of hits

    async def stop(self, nemesis: Nemesis) -> Proof:
        """Bring the node back, let it catch up, and return what was observed."""
        missed_writes = list(self._acknowledged_writes())
        await nemesis.lift(self._child_fault)
        await sleep(self._backend, CATCH_UP_NS)
        observed = await nemesis.undo()
        sign = observed.get(SNAPSHOT) or _snapshot_sign_in_traffic(missed_writes, int(observed.get(RECEIVED, 0)))
        return {**observed, "missed_writes": len(missed_writes), SNAPSHOT: sign}

    def _acknowledged_writes(self) -> Iterator[Invoke]:
        """Yield the writes that have begun and succeeded since the node went away."""
        writes: dict[int, Invoke] = {}
        for event in self._recorder.history.events[self._first_event :]:
            if isinstance(event, Invoke) and event.object in self._recorder.objects:
                if not workload_of(self._recorder.objects[event.object]).is_read(event.action, event.value):
                    writes[event.op] = event
            elif isinstance(event, Complete) and event.outcome == "ok" and event.op in writes:
                yield writes[event.op]


def _snapshot_sign_in_traffic(missed_writes: list[Invoke], received_bytes: int) -> str:
    """Return a sentence that says why the received bytes indicate a snapshot, or "" if they do not."""
    values = [(write.object, _written_value(write)) for write in missed_writes]
    sizes = [(name, len(value)) for name, value in values if isinstance(value, str)]
    log_bytes = sum(size for _, size in sizes)
    state_bytes = sum(dict(sizes).values())  # only the last value of each object
    if 0 < state_bytes <= received_bytes < SNAPSHOT_SHARE_MAX * log_bytes:
        return f"it received {received_bytes:,} bytes, and the values that it missed have {log_bytes:,}"
    return ""


def _written_value(write: Invoke) -> object:
    """Return the value that a write stores.  A compare-and-set has the pair [expected, new]."""
    is_pair = write.action == "cas" and isinstance(write.value, list)
    return write.value[-1] if is_pair else write.value
