"""Collects two kinds of suspicious behavior that fail no run, but that the summary of a search reports.

- Errors without a fault: requests that raised an exception or timed out before the first fault was injected.
- Reads that went back in time: a read lacked what an earlier read of the same node had shown.  It is collected here if
  the data type allows that, and so no checker reports it.

A worker calls `oddities_of` for each run, and the search merges the results.
"""

from __future__ import annotations

from collections.abc import Iterator

import msgspec

from checkers.evidence.evidence import Evidence
from checkers.service.calm_errors import calm_requests
from checkers.service.errors import errors_by_kind, is_error
from checkers.values import fresh_reads
from checkers.verdict import Verdict
from checkers.words import counted

ERROR_KINDS_MAX = 50


class Oddities(msgspec.Struct, kw_only=True):
    """The oddities of one run, or the sum over several runs."""

    calm_requests: int = 0
    """The number of requests that no fault could affect."""
    errors: dict[str, tuple[str, int]] = {}
    """For each kind of error among these requests, an example and the count."""
    runs_that_went_back: int = 0
    went_back: str = ""
    """A description of the first read that went back."""

    def merge(self, other: Oddities) -> None:
        self.calm_requests += other.calm_requests
        for kind, (example, count) in other.errors.items():
            if kind in self.errors or len(self.errors) < ERROR_KINDS_MAX:
                first_example, earlier_count = self.errors.get(kind, (example, 0))
                self.errors[kind] = first_example, earlier_count + count
        self.runs_that_went_back += other.runs_that_went_back
        self.went_back = self.went_back or other.went_back

    def findings(self) -> Iterator[tuple[str, str]]:
        """Yield a topic and a text for each line of the summary."""
        if self.errors:
            example, count = max(self.errors.values(), key=lambda error: error[1])
            share = f"{counted(count, 'time')} in {counted(self.calm_requests, 'request')}"
            yield "most frequent error without a fault", f'"{example}" ({share})'
        if self.went_back:
            topic = f"reads went back in {counted(self.runs_that_went_back, 'run')}"
            yield topic, f"{self.went_back}; {fresh_reads.CLAIM}"


def oddities_of(evidence: Evidence, verdict: Verdict) -> Oddities:
    calm = calm_requests(evidence)
    went_back = ""
    if verdict.validity != "invalid":  # the summary says that it fails nothing, but a lost write also goes back
        went_back = next(filter(None, (check.figures.get(fresh_reads.WENT_BACK) for check in verdict.results)), "")
    return Oddities(
        calm_requests=len(calm),
        errors=errors_by_kind([op for op in calm if is_error(op)]),
        runs_that_went_back=int(bool(went_back)),
        went_back=str(went_back),
    )
