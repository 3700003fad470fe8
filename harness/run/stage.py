"""Says how far a run has come, for the lines of progress."""

from __future__ import annotations

from harness.run.records.recorder import Recorder

STARTING = "starting the nodes"
_AFTER_THE_LOAD = {
    "heal": "lifting the faults",
    "quiesce": "waiting for the nodes to recover",
    "final": "the final reads and writes",
    "done": "stopping the nodes",
}


def stage_of(recorder: Recorder, load_ns: int) -> str:
    phase = recorder.last_phase
    if phase is None:
        return STARTING
    if phase.phase != "load":
        return _AFTER_THE_LOAD[phase.phase]
    done_ns = recorder.history.events[-1].t - phase.t
    return f"the load, {min(max(done_ns / max(load_ns, 1), 0), 1):.0%} done"
