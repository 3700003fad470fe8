"""The format of a known bug: one JSON file in the corpus, which is the project's folder of regression tests.

`knhk keep` makes a `CorpusEntry` from a failed run, and `retest` later runs its plan to see whether the bug is back.
`entry_from_run` also lets `retest` test a failed run in the store that nobody has kept.

An entry has the *smallest schedule* of the failure (its plan after shrinking), the trace hash of that run, and the plan
before shrinking.  A bug that only real nodes show has the whole plan, unless `knhk shrink` has made the run smaller.
Such a bug may not reproduce in each run.  So `keep` replays it several times, and the entry stores how often it showed.

The field names are the keys of the file, so they must not change.
"""

from __future__ import annotations

from math import prod
from pathlib import Path
from typing import Any

import msgspec

from checkers.verdict import Verdict
from harness.backends.registry import BACKENDS, has_virtual_time
from harness.explain.render import causes, failing_anomalies
from harness.plan.old_plans import upgraded_plan
from harness.plan.plan import Plan
from harness.plan.reading import read_json
from harness.plan.stored_plan import check_stored_plan, read_plan
from harness.run.records.store import PLAN, VERDICT, read_trace_hash, read_verdict
from harness.run.target import read_replay
from harness.search.failures.signature import Symptom, symptoms_of
from harness.search.known_bugs.cover import Cover, fault_kinds_in, with_implied
from harness.shrink.smallest import SMALLEST
from harness.support.errors import require

BEFORE_SHRINKING = "before-shrinking.json"
"""The file in which a stored replay of a smallest schedule keeps the plan that the schedule was shrunk from."""
RUNS_MIN, RUNS_MAX = 3, 10
"""The limits of the number of runs in one test of a bug on real nodes."""
MISS_PROBABILITY_MAX = 0.05
"""Within those limits, such a test has enough runs to miss an unfixed bug with at most this probability."""


class CorpusEntry(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """A known bug, with a plan that has shown it."""

    bug: str
    """One sentence that describes the bug."""
    anomalies: list[str]
    """What the checkers found, such as "durability/lost-write"."""
    plan: Plan
    subject: str | None = None
    """The subject file, relative to the entry's file.  None means the project's subject, and "" the reference mesh."""
    backend: str = "sim"
    replays: int = 0
    shown: int = 0
    """For a bug on real nodes: `shown` of `replays` runs reproduced the bug when it was kept."""
    accepted: str = ""
    """Why the team lives with this bug, or "" if it does not.  An accepted bug fails nothing."""
    covers: Cover | None = None
    """Which failures count as this accepted bug, as stored in the file.  The property `cover` adds a default.

    This is None if the bug was accepted by editing the file.
    """
    trace_hash: str | None = None
    """The trace hash of the run that showed the bug.  None if it is unknown, as on real nodes."""
    seen_with: list[str] = []
    """Further anomalies of the same schedule, for the default of `covers`."""
    crash_places: list[str] = []
    """The causes of the run's crashes, such as "KeyError apply log.py:17"."""
    before_shrinking: Plan | None = None
    """The plan from which `plan` was shrunk."""

    @property
    def runs_per_test(self) -> int:
        """The number of runs that must pass before the bug counts as gone."""
        if has_virtual_time(self.backend):
            return 1
        for runs in range(RUNS_MIN, RUNS_MAX):
            if self.miss_probability(runs) <= MISS_PROBABILITY_MAX:
                return runs
        return RUNS_MAX

    @property
    def cover(self) -> Cover:
        """The stored `covers`, or else a default: the bug's anomalies under any one fault of its schedule."""
        if self.covers is not None:
            return self.covers
        kinds = with_implied(sorted(fault_kinds_in(self.plan)))
        return Cover([*self._symptoms(), *map(Symptom, self.seen_with)], [kinds] if kinds else [])

    def _symptoms(self) -> list[Symptom]:
        """Return each of the bug's anomalies with each of its causes, or once without a cause if it has none."""
        return [Symptom(anomaly, cause) for anomaly in self.anomalies for cause in self._causes_of(anomaly) or [""]]

    def _causes_of(self, anomaly: str) -> list[str]:
        """Return the causes that belong to `anomaly`.

        The file does not say which checker gave them.  A shrunk plan has only one checker.  The plan of a bug on real
        nodes has several, and most of them give no causes, so there the causes are taken to be those of crashes.
        """
        if len(self.plan.checks) == 1 or anomaly.startswith("crashes/"):
            return self.crash_places
        return []

    def is_reproduced_by(self, verdict: Verdict) -> bool:
        """Return whether a run has one of the bug's anomalies.

        A crash must also be of the same kind, such as KeyError.  Its line may differ, because code gets edited.
        """
        observed = symptoms_of(self.plan, verdict)
        for expected in self._symptoms():
            same_anomaly = [symptom for symptom in observed if symptom.anomaly == expected.anomaly]
            if any(not expected.cause or expected.may_have_moved_to(symptom) for symptom in same_anomaly):
                return True
        return False

    def miss_probability(self, runs: int) -> float:
        """Return the probability that so many runs all miss the unfixed bug, by Laplace's rule of succession."""
        misses = self.replays - self.shown
        return prod((misses + 1 + run) / (self.replays + 2 + run) for run in range(runs))


def read_entry(path: Path) -> CorpusEntry:
    """Read a known bug from a file of the corpus.  Raises BadInput."""
    entry = read_json(path, CorpusEntry, _with_upgraded_plans, source=path.name, kind="an entry of the corpus")
    check_stored_plan(entry.plan, path.name)
    if entry.before_shrinking is not None:
        check_stored_plan(entry.before_shrinking, f"{path.name}, before_shrinking")
    require(entry.backend in BACKENDS, path.name, "backend", f"is one of {', '.join(BACKENDS)}")
    require(0 <= entry.shown <= entry.replays, path.name, "shown", "is a number from 0 to replays")
    is_blank = entry.accepted.isspace()
    require(not is_blank, path.name, "accepted", "is blank: say why the bug is accepted, or remove this key")
    return entry


def _with_upgraded_plans(entry: Any) -> Any:
    if not isinstance(entry, dict):
        return entry
    return entry | {key: upgraded_plan(entry[key]) for key in ("plan", "before_shrinking") if key in entry}


def unexpected_anomalies(plan: Plan, verdict: Verdict) -> list[str]:
    """Return the anomalies of a run that its campaign does not allow, each as "checker/anomaly"."""
    return [name for name in failing_anomalies(verdict) if name.partition("/")[2] not in plan.expect.allowed]


def best_evidence(run: Path) -> Path:
    """Return the directory of a stored run's smallest schedule, if that shows an anomaly.  Otherwise return `run`."""
    smallest = run / SMALLEST
    if (smallest / VERDICT).is_file() and failing_anomalies(read_verdict(smallest)):
        return smallest
    return run


def entry_from_run(run: Path, subject: Path | None = None) -> CorpusEntry:
    """Return an entry for the failed run in the directory `run`, without shrinking it.  Raises BadInput.

    `subject` is the subject file, if the caller knows it.  The entry's own `subject` is left for the caller to set.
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
    """Return the plan that a stored run was shrunk from, or None if it is no smallest schedule.  Raises BadInput."""
    is_smallest = run.resolve().name == SMALLEST
    whole_run = run.resolve().parent if is_smallest else run
    if (whole_run / BEFORE_SHRINKING).is_file():
        return read_plan(whole_run / BEFORE_SHRINKING)
    if is_smallest and (whole_run / PLAN).is_file():
        return read_plan(whole_run / PLAN)
    return None
