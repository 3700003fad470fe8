"""What a nightly run leaves in nights.jsonl.  The report and the next nightly run read it."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable

import msgspec

from harness.nightly.commit import Commit
from harness.nightly.commit_cost import CommitCost
from harness.nightly.latest import NAME as NAME
from harness.outcome.claim_rows import ClaimRow
from harness.outcome.ledger import Result

NIGHTS = "nights.jsonl"
LAWS = "laws"
"""The name of the part that has all property tests."""


class Part(msgspec.Struct, frozen=True):
    """The result of one part of a night, such as "canary".  `ok` is None if it tested nothing.

    `said` says more, and `details` names a file in the night's store that says everything.
    """

    name: str
    ok: bool | None
    said: str
    details: str = ""
    partial: bool = False
    """Whether the time was too short for some of its campaigns, or a known bug passed without proof of a fix."""
    reasons: list[str] = []
    """The lines for which `said` stands.  The terminal shows them only with --verbose."""

    @property
    def names_skipped_campaigns(self) -> bool:
        """Whether the part only names the campaigns that were skipped for one reason."""
        return self.ok is None and self.name.startswith("skipped") and not self.reasons


class Properties(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The property tests of one night.  `crdt` and `others` have the number of examples that each has passed."""

    crdt: dict[str, int] = {}
    others: dict[str, int] = {}
    failed: list[str] = []
    """The properties of the CRDTs that failed."""
    broke_off: bool = False
    """Whether pytest ended with an error of its own while the CRDTs had their turn."""
    left_out: str = ""
    """Why the night did not start the property tests."""


class MachineLoad(msgspec.Struct, frozen=True):
    """Of the `real_runs`, so many `full_runs` had a full machine.

    `beside_simulator` is the share of the processors that other programs took from the simulator's sweep.
    """

    real_runs: int = 0
    full_runs: int = 0
    beside_simulator: float = 0.0


class ReturnedBug(msgspec.Struct, frozen=True):
    """A bug of the corpus that has shown again.  `run` lies in the night's store, and `command` repeats it."""

    bug: str
    run: str
    command: str


class Night(msgspec.Struct, frozen=True, kw_only=True):
    """The result of one night: a line of nights.jsonl.  `name` is the directory of its store, and `subject` the mesh.

    `failures` are fingerprints, and `seen_in` has the campaign and the backend of each.  `untested` has the same for
    earlier failures that this night could not have seen.  `figures` are the numbers whose trends the report shows.
    """

    name: str
    subject: str
    subject_file: str | None = None
    """Tells two subjects of one name apart.  It is None if it was not recorded."""
    next_seed: int
    failures: list[str]
    seen_in: dict[str, tuple[str, str]] = {}
    untested: dict[str, tuple[str, str]] = {}
    not_fixed: list[str] = []
    """The failures of the night before whose schedules pass now, perhaps only because the simulator was corrected."""
    parts: list[Part]
    figures: dict[str, float]
    disturbed: list[str] = []
    """The names of the `figures` that were measured on a full machine.  They are in no trend."""
    load: MachineLoad | None = None
    commit: Commit | None = None
    runs: int | None = None
    properties: Properties | None = None
    commit_cost: CommitCost | None = None
    """It is measured only if the reference mesh has run on real nodes."""
    concluded: Result | None = None
    claims: list[ClaimRow] = []
    reasons: list[str] = []
    """Why the night has not passed, as far as no failure, part or claim says it."""
    returned: list[ReturnedBug] = []
    accepted: list[str] = []
    """A line for each accepted bug."""
    next_listed_seeds: dict[str, int] = {}
    """By backend, the next seed of `partial-faults`.  With `next_seed`, a night would jump over parts of its list."""
    now_accepted: list[str] = []
    """The failures of earlier nights that have turned out to be accepted bugs."""

    def is_about(self, subject: str, file: str | None) -> bool:
        return self.subject == subject and self.subject_file in (None, file)

    @property
    def result(self) -> Result:
        return self.concluded or "unknown"

    @property
    def red(self) -> bool:
        """An unknown night is not green either."""
        return self.result != "passed"


def examples_in(nights: Iterable[Night]) -> Counter[str]:
    """Return the number of examples that each property has passed in all these nights together."""
    examples: Counter[str] = Counter()
    for night in nights:
        if night.properties is not None:
            examples.update(night.properties.crdt)
            examples.update(night.properties.others)
    return examples
