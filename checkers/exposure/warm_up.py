"""Judges the warm-up, in which the harness waits before the load until one write has gone through the whole system.

`harness.backends.warm_up` carries it out.  If that write has not shown in time, the faults may have hit workers that
had not begun to work.  Such faults test nothing, so `exposure` is unknown.

Cannot see: which worker has done the write.  Other workers may still be starting.
"""

from __future__ import annotations

from collections.abc import Iterator

from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.words import duration

WARM_UP = "warm-up"
"""The event at the end of the warm-up, and the end of the process names of its requests.

Its data: `for_ns` is the length of the warm-up, and `waiting` has the objects that have shown no write.
"""


def is_of_warm_up(op: Operation) -> bool:
    return op.process.endswith(f".{WARM_UP}")


def missing_work(evidence: Evidence) -> Iterator[str]:
    """Yield a reason for unknown if the load began before the system had done any work.

    There is none in a run that must show an anomaly.  That anomaly may be the cause, and such a run cannot pass unseen.
    """
    if evidence.header.plan.get("expect", {}).get("anomalies"):
        return
    for event in evidence.told(WARM_UP):
        if waiting := event.data["waiting"]:
            yield (
                f"the faults began before the system had done any work: {', '.join(waiting)} showed no write in the "
                f"{duration(event.data['for_ns'] / 1e9)} before the load. If workers or replicas need longer to start, "
                "raise start_s in the subject file"
            )
