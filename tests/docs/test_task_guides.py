"""The guides to claims, campaigns and sweeps work from top to bottom in a new project, and print what they show."""

import re
import shlex
import subprocess
import sys
from collections.abc import Callable, Sequence
from pathlib import Path

import pytest

from harness.cli.parser import main
from harness.fit.checks import long_wait
from harness.outcome.seed_result import SeedResult
from harness.search import timed_sweep
from harness.search.scheduling.opening import opening_has_ended
from harness.search.work import CampaignProgress
from harness.subjects.subject import read_subject
from tests.docs.test_examples import DOCS
from tests.docs.test_unknown_guide import reasons_missing_from_the_code

STEP = re.compile(
    r"^\$ (?P<command>.*)\n(?P<shown>(?:(?!\$ |```).*\n)*)"
    r"|^```diff\n-(?P<old>.*)\n\+(?P<new>.*)\n"
    r"|^```toml\n# (?P<file>\S+\.toml)\n(?P<content>(?:(?!```).*\n)*)",
    re.MULTILINE,
)
"""A command with what it prints, an edit of the program, or a file that the reader writes."""
Follow = Callable[[str], list[int]]


@pytest.fixture
def follow(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Follow:
    """Return a function that follows a guide in the project of the asyncio template, and returns the exit codes.

    To be quick, a timed sweep ends after the short runs of the claims, and the wait for lost writes is short.
    """
    take = timed_sweep._TimedSweepWork.record_run

    def take_until_the_opening_ends(
        work: timed_sweep._TimedSweepWork, progress: CampaignProgress, run: SeedResult
    ) -> None:
        take(work, progress, run)
        if opening_has_ended(work.campaigns):
            for campaign in work.campaigns:
                campaign.seeds_left = 0

    monkeypatch.setattr(timed_sweep._TimedSweepWork, "record_run", take_until_the_opening_ends)
    monkeypatch.setattr(long_wait, "EVENTS", 5000)
    monkeypatch.chdir(tmp_path)
    assert main(["init", "--template", "asyncio"]) == 0

    def run(program: str, arguments: Sequence[str]) -> tuple[int, str]:
        if program == "pytest":
            done = subprocess.run([sys.executable, "-P", "-m", "pytest", *arguments], capture_output=True, text=True)
            return done.returncode, done.stdout
        if arguments[0] == "sweep":
            arguments = [*arguments, "--jobs", "1"]
        capsys.readouterr()
        code = main(list(arguments))
        return code, capsys.readouterr().out

    def follow(page: str) -> list[int]:
        codes = []
        for command, shown, old, new, file, content in STEP.findall((DOCS / page).read_text(encoding="utf-8")):
            if file:
                Path(file).write_text(content)
            elif old:
                source = Path("my_server.py").read_text()
                assert old in source
                Path("my_server.py").write_text(source.replace(old, new))
            else:
                program, *arguments = shlex.split(command)
                code, output = run(program, arguments)
                codes.append(code)
                assert_shows(output, shown)
        return codes

    return follow


def assert_shows(output: str, shown: str) -> None:
    """The width of a column depends on the rows that a page leaves out, so any number of spaces matches."""
    squeezed = re.sub(" +", " ", output)
    for line in shown.splitlines():
        pieces = " ".join(line.split()).split("...")
        assert re.search(".*".join(map(re.escape, pieces)), squeezed), f"{line!r} is not in\n{output}"


def test_the_guide_to_claims(follow: Follow) -> None:
    assert follow("guides/claims.md") == [0, 0, 0, 0]


def test_the_guide_to_claims_quotes_rows_that_the_code_can_print() -> None:
    assert reasons_missing_from_the_code("guides/claims.md") == []


def test_the_guide_to_campaigns(follow: Follow) -> None:
    assert follow("guides/campaigns.md") == [0, 0, 1, 0]


def test_the_guide_to_sweeps(follow: Follow) -> None:
    assert follow("guides/sweeps.md") == [0, 0]
    assert read_subject(Path("subject.toml")).option_choices
