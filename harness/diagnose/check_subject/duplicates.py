"""Probes whether `effects` can list a job twice.  If it cannot, no run will find a job that was done twice."""

from __future__ import annotations

from collections.abc import Iterator

from checkers.queue.job_effects import EFFECTS
from harness.diagnose.check_subject.steps import Note
from harness.diagnose.check_subject.trial import Trial
from harness.subjects.subject import Subject

PROBE = "duplicates show"
WAIT_S_MIN, PATIENCE = 2.0, 3
"""The second effect may take so many times as long as the first."""


def applies_to(subject: Subject) -> bool:
    """With `repeats`, duplicates do not matter.  With "resends", the system promises to drop a second submission."""
    has_effects = any(workload.a_read == EFFECTS for workload in subject.workloads.values())
    return has_effects and not subject.repeats and "resends" not in subject.tolerates


def hidden_duplicates(trial: Trial) -> Iterator[str]:
    """Submit one id twice.  A single effect gets only a note, because the system may drop the second submission."""
    item = next(item for item in trial.items if item.read == EFFECTS)

    def count_effects() -> int:
        reply = trial.read(trial.writer, item)
        return sum(job in (effect, effect[0]) for effect in reply.value) if reply.ok else 0

    if (write := trial.write(item)) is None:
        return
    begun, job = trial.cluster.now, write[1]
    if not trial.until(lambda: count_effects() > 0):
        return
    wait_s = max(WAIT_S_MIN, PATIENCE * (trial.cluster.now - begun))
    if trial.call(trial.writer, item, *write).ok and not trial.until(lambda: count_effects() > 1, wait_s):
        yield Note(
            f"{job} was accepted twice, and {EFFECTS} lists it once. That is right if the system does each id only "
            f"once. But if {EFFECTS} drops duplicates, as `select distinct` or a set does, no run can find a job that "
            "was done twice"
        )
