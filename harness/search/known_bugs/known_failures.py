"""The shared state of the first phase of a timed sweep or a nightly run, which replays the known failures.

Without this phase, a search could be green only because its new seeds have missed a bug that was found before.  Known
failures come from two places:

- the *corpus*, where the user keeps bugs as regression tests.  `replay_corpus` replays those.
- the *store*, where earlier searches have left their failed runs.  `replay_stored` replays those.

A failed run in the store is *open*, and each search replays it, until it is *settled*: a marker file in its directory
then says why it needs no further replay, for example because it no longer fails.

The caller makes one `KnownFailures`, and passes it to these two functions in this order.  Each returns its `Findings`
for the output, and writes its results into the *ledger*, which decides whether the search has passed.

A time limit must not hide a failure.  So the phase ends on time only if a replay has already failed.  Otherwise it goes
on for up to OVERTIME_S, and a failure that is still untested then makes the search unknown.
"""

from __future__ import annotations

import time
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from shutil import copytree
from typing import NamedTuple

from msgspec.structs import replace

from harness.backends.registry import BACKENDS, has_virtual_time
from harness.fit.fit import RunTarget
from harness.outcome.evidence import anomalies_by_claim, broken_claims, claims_about_faults, facts_of_plan, facts_of_run
from harness.outcome.ledger import Check, Ledger
from harness.outcome.ledger import Result as SearchResult
from harness.outcome.seed_result import SeedResult
from harness.plan.plan import encode_plan
from harness.project import Project
from harness.run.execution import Result, store_outcome
from harness.run.records.store import RunDirectory, read_trace_hash, safe_name
from harness.search.failures.stored_failures import StoredFailure, read_settled
from harness.search.known_bugs.corpus import (
    accepted_bugs,
)
from harness.search.known_bugs.corpus_entry import BEFORE_SHRINKING, CorpusEntry
from harness.search.known_bugs.retest import Retest
from harness.search.seeds.result_builder import seed_result
from harness.search.summary.coverage import Coverage
from harness.shrink.smallest import SMALLEST, UNFINISHED, stored_lines
from harness.subjects.claims import claims_of
from harness.subjects.subject import read_subject

OVERTIME_S = 300.0
"""The extra time for the replays while none of them has failed."""
PROGRESS_EVERY_S = 10.0
KNOWN_BUGS, EARLIER_FAILURES = "known bugs", "earlier failures"
"""The headings in the output for the failures of the corpus, and for those of the store."""


@dataclass
class Findings:
    """The summary of the replays of either the corpus or the store."""

    name: str
    """KNOWN_BUGS or EARLIER_FAILURES."""
    result: SearchResult | None = None
    """The worst result so far, or None if nothing was replayed."""
    lines: list[str] = field(default_factory=list)
    is_partial: bool = False
    """Whether some failures were not replayed, or have passed in a way that does not prove a fix."""

    def add(self, result: SearchResult, *lines: str) -> None:
        """Add the result of one failure, with any lines for the user."""
        worst_first: list[SearchResult] = ["failed", "unknown", "passed"]
        if self.result is None or worst_first.index(result) < worst_first.index(self.result):
            self.result = result
        self.lines += lines

    def terminal_lines(self) -> list[str]:
        """Return the lines under their heading.  A single line goes beside it."""
        if not self.lines:
            return []
        if len(self.lines) == 1:
            return [f"{self.name}: {self.lines[0]}"]
        return [f"{self.name}:", *(f"  {line}" for line in self.lines)]


class ReturnedBug(NamedTuple):
    """A bug of the corpus whose regression test has failed."""

    bug: str
    """The description of the bug, for the output."""
    run: Path
    """The directory in which the failed run is stored."""
    campaign: str
    result: SeedResult
    where: RunTarget


class ReproducedFailure(NamedTuple):
    """A failure of an earlier search whose replay has failed, too."""

    stored: StoredFailure
    """The failed replay, as it is in the store."""
    run: SeedResult
    """The result of the replay."""
    where: RunTarget


@dataclass
class KnownFailures:
    """The settings of the replays of one search, and the results that they have collected."""

    project: Project
    subject: Path | None
    """The subject file, or None for the reference mesh."""
    store: Path
    """The store that gets the replays that fail."""
    ledger: Ledger
    coverage: Coverage
    until: float
    """The monotonic time at which the replays should end."""
    only_backend: str | None = None
    """If set, the failures of any other real backend are skipped.  Simulated failures are always replayed."""
    takes_over: bool = False
    """Whether a failed replay replaces the old run that it has reproduced.  The old run is then marked as settled.

    Nightly runs set this.  Each has its own store, so every night would otherwise add one more open copy of a failure.
    """

    # Results for the corpus
    corpus: dict[Path, CorpusEntry] = field(default_factory=dict)
    """The subject's bugs, by their files."""
    results: dict[Path, Retest] = field(default_factory=dict)
    """The results of the bugs that have been replayed."""
    returned: list[ReturnedBug] = field(default_factory=list)

    # Results for the store
    reproduced: list[ReproducedFailure] = field(default_factory=list)
    reproduced_by_corpus: list[StoredFailure] = field(default_factory=list)
    """The failures that needed no replay, because a bug of the corpus has the same plan, and has failed."""
    not_fixed: set[str] = field(default_factory=set)
    """The fingerprints (names in the output) of failures that pass now, but perhaps only because the simulator
    was corrected."""
    now_accepted: set[str] = field(default_factory=set)
    """The fingerprints of failures that have turned out to be accepted bugs."""
    untested: list[StoredFailure] = field(default_factory=list)
    """The failures that were skipped, or whose replay came to no verdict."""

    def __post_init__(self) -> None:
        self.accepted = accepted_bugs(self.project, read_subject(self.subject))
        self.accepted.add_to_ledger(self.ledger)

    def store_run(self, run: Result) -> Path:
        """Store a run, and return its directory.  Raises BadInput.

        If the store has an open run with the same trace hash, return that directory and store nothing.
        """
        plan = run.plan
        if run.trace_hash is not None:
            for earlier in sorted((self.store / safe_name(plan.campaign)).glob(f"*-{plan.seed}")):
                if read_trace_hash(earlier) == run.trace_hash and not read_settled(earlier):
                    return earlier
        directory = RunDirectory.in_store(self.store, plan.campaign, plan.seed)
        store_outcome(run, directory)
        return directory.path

    def add_explanation(self, run: Path, where: RunTarget, *names: str) -> None:
        """Record the schedule of the failed run in the directory `run`, for the output to show under each of `names`.

        A name is a campaign, KNOWN_BUGS or EARLIER_FAILURES.  A name that already has a schedule keeps it.
        """
        for name in names:
            if name not in self.ledger.explanations:
                self.ledger.explanations[name] = stored_lines(run, where)

    def skip_if_unavailable(self, name: str, where: RunTarget, findings: Findings) -> bool:
        """Return whether the failure `name` needs a backend that this search cannot use, and if so tell `findings`."""
        if not has_virtual_time(where.backend) and self.only_backend not in (None, where.backend):
            findings.lines.append(f"{name} is left out: it needs --backend {where.backend}")
            findings.is_partial = True
            return True
        if obstacle := BACKENDS[where.backend].setup_obstacle(where.subject):
            findings.add("unknown", f"{name} could not be tested: {obstacle}")
            return True
        return False

    def has_time(self, findings: Findings) -> bool:
        """Return whether another replay may begin."""
        is_red = findings.result == "failed" or bool(self.returned)
        deadline = self.until if is_red else self.until + OVERTIME_S
        return time.monotonic() < deadline

    def finish(self, findings: Findings, out_of_time: list[str], *, advice: str) -> None:
        """Write the findings into the ledger.  `out_of_time` names what was not replayed; `advice` says what to do."""
        if out_of_time:
            findings.add("unknown", f"left out for lack of time: {', '.join(dict.fromkeys(out_of_time))}; {advice}")
            findings.is_partial = True
        if findings.result is not None:
            self.ledger.checks.append(Check(findings.name, findings.result, "; ".join(findings.lines)))


def mark_as_smallest(run: Path, bug: CorpusEntry, *, is_finished: bool) -> None:
    """Mark the replay in the directory `run` as already shrunk, so that the search does not shrink it again.

    A shrunk run has its result in the subfolder SMALLEST.  This replay has used the shrunk plan of `bug`, so it is
    copied there as it is.  `is_finished` says whether the original shrink had finished.
    """
    if (run / SMALLEST).exists():
        return
    with suppress(OSError):  # the run then counts as one that is not shrunk
        copytree(run, run / SMALLEST)
        if not is_finished:
            (run / SMALLEST / UNFINISHED).touch()
        if bug.before_shrinking is not None:
            (run / BEFORE_SHRINKING).write_bytes(encode_plan(bug.before_shrinking))


def has_own_steps(result: Retest) -> bool:
    """Return whether `result.run` has the same operations and faults as the known failure's plan.

    A retest runs that plan, and may then run a variation of it (`result.nearby`).  Most variations only change times,
    seeds or nodes.  But some use the long plan from before shrinking, and such a run must not be marked as shrunk.
    """
    return result.nearby is None or result.nearby.has_same_steps


def seed_result_with_claims(run: Result, where: RunTarget, directory: Path | None, *, is_smallest: bool) -> SeedResult:
    """Return a failed replay as a `SeedResult` for the ledger, with the subject's claims (promises) that it breaks.

    `directory` is where the run is stored, and `is_smallest` says that its plan is a shrunk one.
    """
    result = seed_result(run, str(directory) if directory else None, [])
    if is_smallest:  # a shrunk plan lacks the checker that says which faults took effect, so count all of them
        result = replace(result, kinds=result.kinds_planned)
    claims = claims_of(where.subject)
    broken = broken_claims(claims, run, facts_of_run(run, result.kinds))
    if is_smallest and has_virtual_time(where.backend):  # the bug needs each of the plan's faults
        broken += claims_about_faults(claims, facts_of_plan(run.plan, simulated=True))
    return replace(result, claims_broken=list(dict.fromkeys(broken)), claim_anomalies=anomalies_by_claim(claims, run))
