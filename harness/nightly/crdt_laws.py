"""Whether the property tests of the CRDTs held in a nightly run.  The terminal and the report give this one answer."""

from __future__ import annotations

from checkers.words import counted
from harness.nightly.record import LAWS, Night, Properties, Status

CRDT_LAWS = "CRDT laws"


def crdt_answer(night: Night) -> tuple[Status, str]:
    if night.properties is None:
        return _of_earlier_version(night)
    return laws_answer(night.properties)


def laws_answer(properties: Properties) -> tuple[Status, str]:
    if properties.left_out:
        return "not tested", f"not tested: {properties.left_out}."
    if properties.failed:
        first, *others = properties.failed
        more = f", and {len(others)} more" if others else ""
        return "broken", f"broken: {first}{more}."
    if properties.broke_off:
        return "unknown", "unknown: pytest broke off before their end."
    return _without_failure(properties)


def _without_failure(properties: Properties) -> tuple[Status, str]:
    tried = [examples for examples in properties.crdt.values() if examples]
    if not tried:
        return "not tested", "not tested: the time was over before the first property."
    held = f"{len(tried)} of {len(properties.crdt)} properties held"
    examples = f"in {sum(tried):,} example{'' if sum(tried) == 1 else 's'}"
    if missing := len(properties.crdt) - len(tried):
        return "partly", f"kept in part: {held}, {examples}. Without an example: {missing}."
    return "kept", f"kept: {held}, {examples}. Each had at least {counted(min(tried), 'example')}."


def _of_earlier_version(night: Night) -> tuple[Status, str]:
    """Such a line of nights.jsonl has only one result for all property tests."""
    part = next((part for part in night.parts if part.name == LAWS), None)
    if part is None:
        return "not tested", "not tested: this nightly run had no property tests."
    if part.ok is None and not part.details:
        return "not tested", f"not tested: {part.said}."
    status: Status = "kept" if part.ok else "unknown"
    return status, f"an earlier version recorded only the result of all property tests: {part.said}."
