"""Adds to the ledger of a nightly run what has no seeds: the canary, the known bugs and the laws of the CRDTs."""

from __future__ import annotations

from collections.abc import Iterable

from harness.nightly.crdt_laws import CRDT_LAWS, laws_answer
from harness.nightly.record import Part, Properties
from harness.outcome.ledger import Check, ClaimEvidence, ExpectedClaim, Ledger


def add_checks(ledger: Ledger, parts: Iterable[Part]) -> None:
    for part in parts:
        if part.ok is not None:
            ledger.checks.append(Check(part.name, "passed" if part.ok else "failed", part.said))


def add_laws(ledger: Ledger, properties: Properties) -> None:
    """The laws are a claim of the reference mesh.  They are tested if each property has had an example."""
    ledger.claims[CRDT_LAWS] = ExpectedClaim(says="each CRDT type keeps its laws", obstacle=properties.left_out)
    if properties.left_out:
        return
    status, answer = laws_answer(properties)
    words = answer.partition(": ")[2].removesuffix(".")
    if status in ("partly", "not tested") and ledger.more_time:
        words += f"; that needs {ledger.more_time}"
    ledger.evidence[CRDT_LAWS] = ClaimEvidence(held=int(status == "kept"), broken=int(status == "broken"), words=words)
