"""How the nightly page and the job summary show the row of a claim."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from msgspec.structs import replace

from harness.outcome.conclusion import ClaimRow
from harness.outcome.words import describe_evidence
from harness.report.promises import TICKS, Promise, Status
from harness.subjects.claims import NOT_THE_SPECIFICATIONS, TICK_BUDGETS


class ShownClaim(NamedTuple):
    status: Status
    """It chooses the sign and the colour."""
    state: str
    evidence: str


def shown_claim(row: ClaimRow, promises: Sequence[Promise]) -> ShownClaim:
    """A row that cannot change the result is neither red nor a warning."""
    evidence = describe_evidence(row)
    if row.state in ("not tested", "not claimed"):
        return ShownClaim("unknown" if row.counts else "not tested", row.state, evidence)
    if row.state == "broken":
        return ShownClaim("broken" if row.counts else "partly", row.state, evidence)
    misses_specification = any(promise.name == TICKS and promise.status == "partly" for promise in promises)
    if row.name == TICK_BUDGETS and misses_specification:
        with_caveat = replace(row, detail=row.detail or NOT_THE_SPECIFICATIONS)  # a row that 0.6.0 has stored lacks it
        return ShownClaim("partly", row.state, describe_evidence(with_caveat))
    return ShownClaim("kept", row.state, evidence)
