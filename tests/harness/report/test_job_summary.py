"""The job summary fits a screen, however much has gone wrong."""

from msgspec.structs import replace

from checkers.history import SubjectEntry
from harness.nightly.record import Night, Part, ReturnedBug
from harness.outcome.claim_rows import ClaimRow
from harness.report.job_summary import markdown
from harness.report.nights import compare_last
from harness.report.overview import Overview
from tests.harness.report.test_headline import failure

SENTENCE = "a node has lost an acknowledged write " * 3


def summary_with(problems: int) -> str:
    """Return the summary of a night that has so many problems of each kind."""
    numbers = range(problems)
    night = Night(
        name="20260101T010000Z",
        subject="store",
        next_seed=0,
        failures=[],
        figures={},
        concluded="failed",
        parts=[Part(f"part {number}", False, SENTENCE) for number in numbers],
        claims=[ClaimRow(name, "broken", problems, "lost-write in kills seed 0", "") for name in ("a", "b", "c")],
        reasons=[SENTENCE] * problems,
        returned=[ReturnedBug(SENTENCE, f"kills/{number}", f"knhk replay kills/{number}") for number in numbers],
    )
    words = {"name": "lost-write", "message": SENTENCE * problems, "repeat": "knhk replay first"}
    lost_write = replace(
        failure("invalid"), schedule=["node 0: add"] * problems, subject=SubjectEntry("store", ""), **words
    )
    return markdown(Overview([lost_write] * problems, [], [], [], compare_last([night])))


def test_many_failures_fit_a_screen_and_keep_their_commands():
    summary = summary_with(500)
    assert len([line for line in summary.splitlines() if line]) <= 50 and len(summary.split()) <= 500
    assert "knhk replay kills/0" in summary and "knhk replay first" in summary and "and 496 more" in summary
