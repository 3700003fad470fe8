import pytest

from harness.report.directory import SUMMARY, _is_ours
from harness.report.overview import Failure, Overview, RunEntry, headline


def failure(validity, alike=0):
    run = RunEntry(
        campaign="c", backend="sim", seed=0, when="", validity=validity, as_expected=False, virtual_s=1, page=""
    )
    words = {"fingerprint": validity, "name": "", "message": "", "repeat": ""}
    return Failure(validity=validity, schedule=[], runs=[run], alike=alike, **words)


def test_unknown_runs_are_counted_apart_from_failures():
    unknown = failure("unknown", alike=2)
    assert headline(Overview([unknown], [], [], [])) == "No failure in 0 runs, but 3 unknown runs"
    assert headline(Overview([failure("invalid"), unknown], [], [], ["a"])) == (
        "1 distinct failure in 0 runs, and 3 unknown runs and 1 unreadable run"
    )


def test_unreadable_runs_are_counted_apart_from_failures():
    assert headline(Overview([], [], [], ["a", "b"])) == "No failure in 0 runs, but 2 unreadable runs"


@pytest.mark.parametrize(
    "line",
    [
        headline(Overview([], [], [], ["a"])),
        headline(Overview([failure("unknown")], [], [], [])),
        "✗ Nightly run of 2026-01-01: no failure in 2 runs, but these parts failed: canary",
        "? Nightly run of 2026-01-01: no failure in 2 runs, but not tested: durability",
        "✗ Nightly run of 2026-01-01: a known bug has returned: An add is lost",
    ],
)
def test_the_next_report_knows_each_headline_as_its_own(line, tmp_path):
    (tmp_path / SUMMARY).write_bytes(f"## {line}\n".encode())
    assert _is_ours(tmp_path / SUMMARY)
