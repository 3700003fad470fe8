"""Writes the conclusion of a search as a JUnit XML file, for the option `--junit`.  CI servers show it as tests.

Each claim, campaign and check is a test case, and one more case stands for the search as a whole.  A failed case has a
`failure` element, with the description of its anomaly and its schedule.  An unknown case has an `error` element.  So
the file has one of these two exactly if the search did not pass.  An expected failure, such as an accepted
bug, is a skipped test.
"""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple
from xml.etree import ElementTree

from harness.outcome.conclusion import Reason, conclude
from harness.outcome.ledger import CampaignTally, ClaimEvidence, Ledger
from harness.outcome.words import describe_accepted
from harness.support.errors import BadInput
from harness.support.output import plain


def write_junit(path: Path | None, ledger: Ledger, *, subject: str, seconds: float) -> None:
    """Write the file, or do nothing if `path` is None.  `seconds` is the duration of the search.  Raises BadInput."""
    if path is None:
        return
    document = ElementTree.Element("testsuites")
    document.append(_build_suite(ledger, subject, seconds))
    ElementTree.indent(document)
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(ElementTree.tostring(document, encoding="utf-8", xml_declaration=True))
    except OSError as error:
        raise BadInput("--junit", str(path), f"cannot be written: {error.strerror}") from None


class _Failure(NamedTuple):
    """The details of a failed test case: a description of its anomaly, and the lines of its schedule."""

    sentence: str = ""
    schedule: Sequence[str] = ()


def _failure_in(name: str, ledger: Ledger) -> _Failure:
    """Return the details for the campaign or check `name`.  They are empty if it has not failed."""
    first = ledger.campaigns.get(name, CampaignTally()).first
    return _Failure(first.sentence if first is not None else "", ledger.explanations.get(name, ()))


def _build_suite(ledger: Ledger, subject: str, seconds: float) -> ElementTree.Element:
    conclusion = conclude(ledger)
    reasons = conclusion.reasons
    suite = ElementTree.Element("testsuite", name=plain(subject), time=f"{seconds:.3f}")
    for row in conclusion.claims:
        own_reasons = [reason for reason in reasons if reason.topic == "claim" and reason.name == row.name]
        failure = _failure_in(ledger.evidence.get(row.name, ClaimEvidence()).broken_in, ledger)
        skipped = "" if row.state == "held" else f"{row.state}: {row.evidence}"
        case = _add_case(suite, f"{subject}.claims", row.name, own_reasons, failure, skipped=skipped)
        case.set("status", plain(f"{row.state}: {row.evidence}"))
    for name, campaign in ledger.campaigns.items():
        own_reasons = [reason for reason in reasons if reason.name == name and reason.topic not in ("claim", "check")]
        failure = _failure_in(name, ledger)
        _add_case(suite, f"{subject}.campaigns", name, own_reasons, failure, skipped=_why_campaign_is_skipped(campaign))
    for name in dict.fromkeys(check.name for check in ledger.checks):
        own_reasons = [reason for reason in reasons if reason.topic == "check" and reason.name == name]
        _add_case(suite, f"{subject}.checks", name, own_reasons, _failure_in(name, ledger))
    for file, accepted in ledger.accepted.items():
        _add_case(suite, f"{subject}.accepted", file, [], _Failure(), skipped=describe_accepted(file, accepted))
    _add_case(suite, subject, "the search", [reason for reason in reasons if not reason.name], _Failure())
    suite.set("tests", str(len(suite)))
    for attribute, tag in (("failures", "failure"), ("errors", "error"), ("skipped", "skipped")):
        suite.set(attribute, str(len(suite.findall(f"*/{tag}"))))
    return suite


def _why_campaign_is_skipped(campaign: CampaignTally) -> str:
    if campaign.judged:
        return ""
    return campaign.obstacle or next(iter(campaign.details.values()), "it had no run")


def _add_case(
    suite: ElementTree.Element, group: str, name: str, reasons: list[Reason], failure: _Failure, *, skipped: str = ""
) -> ElementTree.Element:
    """Add a test case.  It fails if there are `reasons`, and is otherwise skipped if `skipped` has a message."""
    case = ElementTree.SubElement(suite, "testcase", classname=plain(group), name=plain(name))
    if reasons:
        tag = "failure" if any(reason.result == "failed" for reason in reasons) else "error"
        lines = [reason.words for reason in reasons]
        message = f"{lines[0]}. {failure.sentence}" if failure.sentence else lines[0]
        lines += filter(None, [failure.sentence, *failure.schedule])
        ElementTree.SubElement(case, tag, message=plain(message)).text = "\n".join(map(plain, lines))
    elif skipped:
        ElementTree.SubElement(case, "skipped", message=plain(skipped))
    return case
