"""The default of `laws` finds bugs that were reported in public projects.

Each file in reported/ is a small model of one report, and no code of that project.  A language model wrote these
files.  Each has the classes `Right` and `Wrong`, and `show`, which makes a run with the bug.
"""

import runpy
from pathlib import Path

import pytest

from knhk import LawBroken, laws
from tests.further_cases import nightly

REPORTS = sorted(Path(__file__).with_name("reported").glob("*.py"))
each_report = pytest.mark.parametrize("path", REPORTS, ids=lambda path: path.stem)
one_report_by_day = pytest.mark.parametrize("path", [REPORTS[0], *nightly(*REPORTS[1:])], ids=lambda path: path.stem)


@each_report
def test_the_known_run_shows_the_bug_only_in_the_wrong_type(path):
    report = runpy.run_path(str(path))
    assert report["show"](report["Wrong"])
    assert not report["show"](report["Right"])


@one_report_by_day
def test_the_default_finds_the_bug(path):
    with pytest.raises(LawBroken):
        laws(runpy.run_path(str(path))["Wrong"], max_examples=100, derandomize=True)()


@one_report_by_day
def test_the_repaired_type_passes(path, capsys):
    laws(runpy.run_path(str(path))["Right"], max_examples=5, derandomize=True)()
    assert "Right kept the laws" in capsys.readouterr().out
