"""What a timed sweep and a nightly run do before they try new seeds: they repeat the failures that are known.

These are the bugs of the corpus, and the open failures of the store.  A search could otherwise be green only because
its new seeds have missed a bug that it had found before.  `replay_corpus` and `replay_stored` go through them, and
this module has what the two share.  `retest` decides for each failure, and the ledger gets the results.

The time for this must not drop a failure.  So it ends on time only once the search is red.  Otherwise it goes on for up
to OVERTIME_S, and a failure that still has had no turn makes the search unknown.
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
from harness.outcome.ledger import Result as Conclusion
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
PROGRESS_EVERY_S = 10.0
KNOWN_BUGS, EARLIER_FAILURES = "known bugs", "earlier failures"


@dataclass
class Findings:
    """What became of the corpus, or of the store's failures.  `result` is None if none was tried.

    `is_partial` says that some had no turn, or that a pass proves little.
    """

    name: str
    result: Conclusion | None = None
    lines: list[str] = field(default_factory=list)
    is_partial: bool = False

    def add(self, result: Conclusion, *lines: str) -> None:
        worst_first: list[Conclusion] = ["failed", "unknown", "passed"]
        if self.result is None or worst_first.index(result) < worst_first.index(self.result):
            self.result = result
        self.lines += lines

    def terminal_lines(self) -> list[str]:
        """Return the lines for a terminal."""
        if len(self.lines) == 1:
            return [f"{self.name}: {self.lines[0]}"]
        return [f"{self.name}:", *(f"  {line}" for line in self.lines)] if self.lines else []


class ReturnedBug(NamedTuple):
    """A bug of the corpus, and the stored `run` that has shown it again."""

    bug: str
    run: Path
    campaign: str
    result: SeedResult
    where: RunTarget


class ReproducedFailure(NamedTuple):
    """A failure of the store that has shown again, as it is stored now."""

    stored: StoredFailure
    run: SeedResult
    where: RunTarget


@dataclass
class KnownFailures:
    """The known failures of the subject in the file `subject`, which are repeated until the monotonic time `until`.

    `store` gets the runs that fail.  With `only_backend`, the failures of other real backends are left out.
    """

    project: Project
    subject: Path | None
    store: Path
    ledger: Ledger
    coverage: Coverage
    until: float
    only_backend: str | None = None
    takes_over: bool = False
    """Whether a failure that shows again is from now on only one of `store`, as from one nightly run to the next."""
    corpus: dict[Path, CorpusEntry] = field(default_factory=dict)
    results: dict[Path, Retest] = field(default_factory=dict)
    """The subject's bugs in the corpus, and the results of those that have had their turn."""
    returned: list[ReturnedBug] = field(default_factory=list)
    reproduced: list[ReproducedFailure] = field(default_factory=list)
    not_fixed: set[str] = field(default_factory=set)
    """The fingerprints of failures that pass now, perhaps only because the simulator was corrected."""
    now_accepted: set[str] = field(default_factory=set)
    """The fingerprints of failures that have turned out to be accepted bugs."""
    reproduced_by_corpus: list[StoredFailure] = field(default_factory=list)
    """The failures of the store whose schedule the corpus has, too, and which have shown there."""
    untested: list[StoredFailure] = field(default_factory=list)

    def __post_init__(self) -> None:
        self.accepted = accepted_bugs(self.project, read_subject(self.subject))
        self.accepted.add_to_ledger(self.ledger)

    def store_run(self, run: Result) -> Path:
        """Store a run, unless an earlier search has stored one with the same trace.  Raises BadInput."""
        plan = run.plan
        if run.trace_hash is not None:
            for earlier in sorted((self.store / safe_name(plan.campaign)).glob(f"*-{plan.seed}")):
                if read_trace_hash(earlier) == run.trace_hash and not read_settled(earlier):
                    return earlier
        directory = RunDirectory.in_store(self.store, plan.campaign, plan.seed)
        store_outcome(run, directory)
        return directory.path

    def explain(self, run: Path, where: RunTarget, *names: str) -> None:
        for name in names:
            if name not in self.ledger.explanations:
                self.ledger.explanations[name] = stored_lines(run, where)

    def is_left_out(self, name: str, where: RunTarget, findings: Findings) -> bool:
        if not has_virtual_time(where.backend) and self.only_backend not in (None, where.backend):
            findings.lines.append(f"{name} is left out: it needs --backend {where.backend}")
            findings.is_partial = True
            return True
        if obstacle := BACKENDS[where.backend].setup_obstacle(where.subject):
            findings.add("unknown", f"{name} could not be tested: {obstacle}")
            return True
        return False

    def has_time(self, findings: Findings) -> bool:
        is_red = findings.result == "failed" or bool(self.returned)
        return time.monotonic() < self.until + (0 if is_red else OVERTIME_S)

    def close(self, findings: Findings, late: list[str], *, advice: str) -> None:
        if late:
            findings.add("unknown", f"left out for lack of time: {', '.join(dict.fromkeys(late))}; {advice}")
            findings.is_partial = True
        if findings.result is not None:
            self.ledger.checks.append(Check(findings.name, findings.result, "; ".join(findings.lines)))


def note_as_smallest(run: Path, bug: CorpusEntry, *, is_finished: bool) -> None:
    """Make a stored run of the bug's smallest schedule its own smallest schedule, so that nothing shrinks it again."""
    if (run / SMALLEST).exists():
        return
    with suppress(OSError):  # the run then counts as one that is not shrunk
        copytree(run, run / SMALLEST)
        if not is_finished:
            (run / SMALLEST / UNFINISHED).touch()
        if bug.before_shrinking is not None:
            (run / BEFORE_SHRINKING).write_bytes(encode_plan(bug.before_shrinking))


def has_own_steps(result: Retest) -> bool:
    return result.nearby is None or result.nearby.has_same_steps


def with_broken_claims(outcome: Result, where: RunTarget, directory: Path | None, *, is_smallest: bool) -> SeedResult:
    run = seed_result(outcome, str(directory) if directory else None, [])
    if is_smallest:  # it lacks the checker that counts the effects of faults
        run = replace(run, kinds=run.kinds_planned)
    claims = claims_of(where.subject)
    broken = broken_claims(claims, outcome, facts_of_run(outcome, run.kinds))
    if is_smallest and has_virtual_time(where.backend):  # the bug needs each of these faults
        broken += claims_about_faults(claims, facts_of_plan(outcome.plan, simulated=True))
    return replace(run, claims_broken=list(dict.fromkeys(broken)), claim_anomalies=anomalies_by_claim(claims, outcome))
