"""What a summary reports although it has failed no run: errors without a fault, and reads that went back."""

from __future__ import annotations

from collections.abc import Iterator

import msgspec

from checkers.evidence.evidence import Evidence
from checkers.service.calm_errors import calm_requests
from checkers.service.errors import errors_by_kind, is_error
from checkers.values import fresh_reads
from checkers.verdict import Verdict
from checkers.words import counted

KINDS_MAX = 50


class Oddities(msgspec.Struct, kw_only=True):
    """Those of one run, or of many."""

    calm_requests: int = 0
    errors: dict[str, tuple[str, int]] = {}
    """For each kind of error among these requests, an example and the count."""
    runs_that_went_back: int = 0
    went_back: str = ""
    """The first such read, in words."""

    def merge(self, other: Oddities) -> None:
        self.calm_requests += other.calm_requests
        for kind, (example, count) in other.errors.items():
            if kind in self.errors or len(self.errors) < KINDS_MAX:
                first_example, earlier = self.errors.get(kind, (example, 0))
                self.errors[kind] = first_example, earlier + count
        self.runs_that_went_back += other.runs_that_went_back
        self.went_back = self.went_back or other.went_back

    def findings(self) -> Iterator[tuple[str, str]]:
        """Yield (topic, words)."""
        if self.errors:
            example, count = max(self.errors.values(), key=lambda error: error[1])
            share = f"{counted(count, 'time')} in {counted(self.calm_requests, 'request')}"
            yield "most frequent error without a fault", f'"{example}" ({share})'
        if self.went_back:
            topic = f"reads went back in {counted(self.runs_that_went_back, 'run')}"
            yield topic, f"{self.went_back}; {fresh_reads.CLAIM}"


def oddities_of(evidence: Evidence, verdict: Verdict) -> Oddities:
    calm = calm_requests(evidence)
    went_back = next(filter(None, (found.figures.get(fresh_reads.WENT_BACK) for found in verdict.results)), "")
    return Oddities(
        calm_requests=len(calm),
        errors=errors_by_kind([op for op in calm if is_error(op)]),
        runs_that_went_back=int(bool(went_back)),
        went_back=str(went_back),
    )
