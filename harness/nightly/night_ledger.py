"""Adds to the ledger of a nightly run what has no seeds: the canary, the known bugs and the laws of the CRDTs."""

from __future__ import annotations

from collections.abc import Iterable

from checkers.words import counted
from harness.nightly.record import Part, Properties
from harness.outcome.ledger import Check, ClaimEvidence, ExpectedClaim, Ledger

CRDT_LAWS = "CRDT laws"


def add_checks(ledger: Ledger, parts: Iterable[Part]) -> None:
    for part in parts:
        if part.ok is not None:
            ledger.checks.append(Check(part.name, "passed" if part.ok else "failed", part.said))


def add_laws(ledger: Ledger, properties: Properties) -> None:
    """The laws are a claim of the reference mesh.  They are tested if each property has had an example."""
    ledger.claims[CRDT_LAWS] = ExpectedClaim(says="each CRDT type keeps its laws", obstacle=properties.left_out)
    if properties.left_out:
        return
    evidence = ledger.evidence[CRDT_LAWS] = _evidence_of(properties)
    if not (evidence.held or evidence.broken or properties.broke_off) and ledger.more_time:
        evidence.words += f"; that needs {ledger.more_time}"


def _evidence_of(properties: Properties) -> ClaimEvidence:
    if properties.failed:
        first, *others = properties.failed
        return ClaimEvidence(broken=1, words=f"{first}, and {len(others)} more" if others else first)
    if properties.broke_off:
        return ClaimEvidence(words="pytest broke off before their end")
    tried = [examples for examples in properties.crdt.values() if examples]
    if not tried:
        return ClaimEvidence(words="the time was over before the first property")
    held = f"{len(tried)} of {len(properties.crdt)} properties held, in {counted(sum(tried), 'example')}"
    if missing := len(properties.crdt) - len(tried):
        return ClaimEvidence(words=f"{held}. Without an example: {missing}")
    return ClaimEvidence(held=1, words=f"{held}. Each had at least {counted(min(tried), 'example')}")
