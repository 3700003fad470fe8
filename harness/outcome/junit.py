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

from junitparser import Attr, Error, Failure, JUnitXml, Skipped, TestCase, TestSuite

from harness.outcome.conclusion import Reason, conclude
from harness.outcome.ledger import CampaignTally, ClaimEvidence, Ledger
from harness.outcome.words import describe_accepted
from harness.support.errors import BadInput
from harness.support.output import plain


def write_junit(path: Path, ledger: Ledger, *, subject: str, seconds: float) -> None:
    """Write the file.  `seconds` is the duration of the search.  Raises BadInput."""
    document = JUnitXml()
    document.add_testsuite(_build_suite(ledger, subject, seconds))
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        document.write(str(path), pretty=True)
    except OSError as error:
        raise BadInput("--junit", str(path), f"cannot be written: {error.strerror}") from None


class _Case(TestCase):
    status = Attr()


class _Failure(NamedTuple):
    """The details of a failed test case: a description of its anomaly, and the lines of its schedule."""

    sentence: str = ""
    schedule: Sequence[str] = ()


def _failure_in(name: str, ledger: Ledger) -> _Failure:
    """Return the details for the campaign or check `name`.  They are empty if it has not failed."""
    first = ledger.campaigns.get(name, CampaignTally()).first
    return _Failure(first.sentence if first is not None else "", ledger.explanations.get(name, ()))


def _build_suite(ledger: Ledger, subject: str, seconds: float) -> TestSuite:
    conclusion = conclude(ledger)
    reasons = conclusion.reasons
    suite = TestSuite(plain(subject))
    for row in conclusion.claims:
        own_reasons = [reason for reason in reasons if reason.topic == "claim" and reason.name == row.name]
        failure = _failure_in(ledger.evidence.get(row.name, ClaimEvidence()).broken_in, ledger)
        skipped = "" if row.state == "held" else f"{row.state}: {row.evidence}"
        case = _add_case(suite, f"{subject}.claims", row.name, own_reasons, failure, skipped=skipped)
        case.status = plain(f"{row.state}: {row.evidence}")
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
    suite.time = round(seconds, 3)
    return suite


def _why_campaign_is_skipped(campaign: CampaignTally) -> str:
    if campaign.judged:
        return ""
    return campaign.obstacle or next(iter(campaign.details.values()), "it had no run")


def _add_case(
    suite: TestSuite, group: str, name: str, reasons: list[Reason], failure: _Failure, *, skipped: str = ""
) -> _Case:
    """Add a test case.  It fails if there are `reasons`, and is otherwise skipped if `skipped` has a message."""
    case = _Case(plain(name), plain(group))
    if reasons:
        kind = Failure if any(reason.result == "failed" for reason in reasons) else Error
        lines = [reason.words for reason in reasons]
        result = kind(plain(f"{lines[0]}. {failure.sentence}" if failure.sentence else lines[0]))
        lines += filter(None, [failure.sentence, *failure.schedule])
        result.text = "\n".join(map(plain, lines))
        case.result = [result]
    elif skipped:
        case.result = [Skipped(plain(skipped))]
    suite.add_testcase(case)
    return case
