"""A known bug as data: what a file of the corpus has.  A stored run that has failed can be read as one, too.

The file has the smallest schedule, the trace hash of its run, and the plan before shrinking.  A bug that only real
nodes show has the whole plan, unless `knhk shrink` has made the run smaller.  `keep` replays such a bug 5 times, and
stores how often it showed.  The known bugs of the reference mesh are skipped for other subjects.
"""

from __future__ import annotations

from math import prod
from pathlib import Path

import msgspec

from checkers.verdict import Verdict
from harness.backends.registry import BACKENDS, has_virtual_time
from harness.explain.render import causes, failing_anomalies
from harness.plan.check import check_plan
from harness.plan.plan import Plan
from harness.plan.reading import decode, read_bytes
from harness.plan.stored_plan import read_plan
from harness.run.records.store import PLAN, VERDICT, read_trace_hash, read_verdict
from harness.run.target import read_replay
from harness.search.failures.signature import Symptom, symptoms_of
from harness.search.known_bugs.cover import Cover, fault_kinds_in, with_implied
from harness.shrink.smallest import SMALLEST
from harness.support.errors import require

BEFORE_SHRINKING = "before-shrinking.json"
"""A run that repeats a smallest schedule has the plan from which that was shrunk in this file."""
RUNS_MIN, RUNS_MAX, MISS_MAX = 3, 10, 0.05
"""A test on real nodes has so many runs that it misses its bug with a probability of MISS_MAX, within these limits."""


class CorpusEntry(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """A known bug in one sentence, its anomalies, such as "durability/lost-write", and a plan that showed them.

    `subject` is None for the project's subject and "" for the reference mesh.  Otherwise it is the subject file,
    relative to the entry.  A bug that the simulator does not show has another `backend`, and the whole plan,
    unless `shrink` has made that smaller.  There, `shown` of `replays` runs showed the bug when it was kept.
    """

    bug: str
    anomalies: list[str]
    plan: Plan
    subject: str | None = None
    backend: str = "sim"
    replays: int = 0
    shown: int = 0
    accepted: str = ""
    """Why the team lives with this bug.  An accepted bug fails nothing."""
    covers: Cover | None = None
    """What the acceptance covers.  Files from before 0.8.0 lack it, and so does a bug accepted in an editor."""
    trace_hash: str | None = None
    """That of the run which showed the bug.  Real nodes have none, and neither have the files from before 0.7.0."""
    seen_with: list[str] = []
    """The anomalies that the other checkers find in the same schedule.  Only files of 0.7.0 have them."""
    crash_places: list[str] = []
    """The causes of its crashes."""
    before_shrinking: Plan | None = None

    @property
    def runs_per_test(self) -> int:
        """The number of runs of one test."""
        if has_virtual_time(self.backend):
            return 1
        return next((runs for runs in range(RUNS_MIN, RUNS_MAX) if self.miss_probability(runs) <= MISS_MAX), RUNS_MAX)

    @property
    def cover(self) -> Cover:
        """What an acceptance covers.  Without `covers`, that is the bug's anomalies under any fault of its schedule."""
        if self.covers is not None:
            return self.covers
        kinds = with_implied(sorted(fault_kinds_in(self.plan)))
        return Cover([*self._symptoms(), *map(Symptom, self.seen_with)], [kinds] if kinds else [])

    def _symptoms(self) -> list[Symptom]:
        return [Symptom(anomaly, cause) for anomaly in self.anomalies for cause in self._causes_of(anomaly) or [""]]

    def _causes_of(self, anomaly: str) -> list[str]:
        """The plan of a bug on real nodes has several checkers, and most of them give no causes."""
        return self.crash_places if len(self.plan.checks) == 1 or anomaly.startswith("crashes/") else []

    def is_reproduced_by(self, verdict: Verdict) -> bool:
        """Whether a run has one of the bug's anomalies.  A crash must be of the same kind, but may have moved."""
        shown = symptoms_of(self.plan, verdict)
        for own in self._symptoms():
            of_name = [symptom for symptom in shown if symptom.anomaly == own.anomaly]
            if any(not own.cause or own.may_have_moved_to(symptom) for symptom in of_name):
                return True
        return False

    def miss_probability(self, runs: int) -> float:
        """The probability that so many runs all miss the unfixed bug, by Laplace's rule of succession."""
        return prod((self.replays - self.shown + 1 + run) / (self.replays + 2 + run) for run in range(runs))


def read_entry(path: Path) -> CorpusEntry:
    """Read a known bug from a file of the corpus.  Raises BadInput."""
    entry = decode(read_bytes(path), CorpusEntry, msgspec.json.decode, source=path.name, kind="an entry of the corpus")
    check_plan(entry.plan, path.name)
    if entry.before_shrinking is not None:
        check_plan(entry.before_shrinking, f"{path.name}, before_shrinking")
    require(entry.backend in BACKENDS, path.name, "backend", f"is one of {', '.join(BACKENDS)}")
    require(0 <= entry.shown <= entry.replays, path.name, "shown", "is a number from 0 to replays")
    is_blank = entry.accepted.isspace()
    require(not is_blank, path.name, "accepted", "is blank: say why the bug is accepted, or remove this key")
    return entry


def unexpected_anomalies(plan: Plan, verdict: Verdict) -> list[str]:
    return [name for name in failing_anomalies(verdict) if name.partition("/")[2] not in plan.expect.allowed]


def best_evidence(run: Path) -> Path:
    """Return the run of the smallest schedule, if a stored run has one that shows an anomaly.  Else return `run`."""
    if (run / SMALLEST / VERDICT).is_file() and failing_anomalies(read_verdict(run / SMALLEST)):
        return run / SMALLEST
    return run


def entry_from_run(run: Path, subject: Path | None = None) -> CorpusEntry:
    """Return the failure of exactly this stored run, without its subject.  Raises BadInput.

    `subject` is the subject file, if the caller knows it.
    """
    plan, where, _ = read_replay(run, backend=None, subject=subject)
    verdict = read_verdict(run)
    anomalies = unexpected_anomalies(plan, verdict)
    return CorpusEntry(
        f"{', '.join(anomalies)} in {plan.campaign}",
        anomalies,
        plan,
        backend=where.backend,
        trace_hash=read_trace_hash(run),
        crash_places=causes(verdict),
        before_shrinking=plan_before_shrinking(run) if has_virtual_time(where.backend) else None,
    )


def plan_before_shrinking(run: Path) -> Plan | None:
    """Return None unless the stored run is one of a smallest schedule.  Raises BadInput."""
    is_smallest = run.resolve().name == SMALLEST
    whole_run = run.resolve().parent if is_smallest else run
    if (whole_run / BEFORE_SHRINKING).is_file():
        return read_plan(whole_run / BEFORE_SHRINKING)
    if is_smallest and (whole_run / PLAN).is_file():
        return read_plan(whole_run / PLAN)
    return None
