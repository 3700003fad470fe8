"""What the harness prints and writes about a user's system has no words that only the reference mesh has."""

import html
import re
from collections.abc import Callable
from pathlib import Path

import pytest

from checkers.compose import HARNESS_FAILED
from checkers.exposure.exposure import BYPASSED
from checkers.verdict import no_final_read
from harness.cli.parser import main
from harness.fit.checks import long_wait
from harness.fit.fit import RunTarget, plan_for
from harness.nightly import night
from harness.plan.bundled import bundled, large
from harness.plan.campaign import read_campaign
from harness.run.records.figures import transport_of
from harness.run.records.header import subject_entry
from harness.subjects.subject import REFERENCE, read_subject

WORDS = re.compile(r"\b(quic|transports?|mesh|roster|gossip\w*|commits?|ticks?|voters?|digests?|core nodes?)\b", re.I)
NOT_PROSE = re.compile(r"<(script|style)\b.*?</\1>|<[^>]*>", re.DOTALL)
Knhk = Callable[[str], str]


def words_of_the_mesh(text: str) -> set[str]:
    """Return each line with such a word.  The released names of campaigns stay, and so does a checker's."""
    campaigns = (bundled() | large()).keys()
    text = re.sub(r"[\w-]+", lambda word: "" if word[0] in campaigns else word[0], text)
    return {line.strip() for line in text.splitlines() if WORDS.search(line)}


@pytest.fixture
def knhk(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Knhk:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(long_wait, "EVENTS", 5000)

    def knhk(command: str) -> str:
        main(command.split())
        return "".join(capsys.readouterr())

    return knhk


def test_the_search_finds_such_words_in_the_output_about_the_reference_mesh() -> None:
    assert words_of_the_mesh(read_campaign(bundled()["baseline"]).shows)
    assert words_of_the_mesh("halves-quic") and not words_of_the_mesh("swarm-gossip ends quickly")


@pytest.mark.usefixtures("without_shrinking")
def test_the_lines_paths_and_pages_about_a_failing_program(knhk: Knhk, tmp_path: Path) -> None:
    knhk("init --template asyncio")
    program = tmp_path / "my_server.py"
    program.write_text(program.read_text().replace("ACKNOWLEDGE_EARLY = False", "ACKNOWLEDGE_EARLY = True"))
    commands = ("sweep --runs 1 --jobs 1 --verbose --junit junit.xml", "run opening-power-loss", "show", "report store")
    output = "".join(map(knhk, commands))
    assert "lost-write" in output and "skipped acceptance" in output
    pages = [*tmp_path.glob("store/report/*.html"), tmp_path / "junit.xml"]
    assert len(pages) > 2
    texts = [html.unescape(NOT_PROSE.sub("\n", page.read_text())) for page in pages[:-1]]
    paths = [str(path.relative_to(tmp_path)) for path in tmp_path.glob("store/**/*")]
    assert words_of_the_mesh("\n".join([output, *texts, pages[-1].read_text(), *paths])) == set()


@pytest.mark.parametrize("name", ["all-types", "halves"])
def test_the_notes_on_how_a_campaign_was_fitted(knhk: Knhk, name: str) -> None:
    knhk("init --template server")
    plan = plan_for(
        read_campaign(bundled()[name]), 0, RunTarget("local", read_subject(Path("subject.toml"))), source=name
    )
    assert plan.fitted
    assert words_of_the_mesh("\n".join([plan.shows, *plan.fitted])) == set()


def test_the_reasons_for_unknown_that_any_subject_can_get() -> None:
    assert words_of_the_mesh("\n".join([HARNESS_FAILED, BYPASSED, no_final_read("s", [1]).note])) == set()


def test_a_maelstrom_program_runs_over_no_transport(knhk: Knhk) -> None:
    knhk("init --template maelstrom")
    campaign = read_campaign(bundled()["opening-partition"])
    for subject, transport in ((read_subject(Path("subject.toml")), ""), (REFERENCE, "quic")):
        plan = plan_for(campaign, 0, RunTarget("local", subject), source=campaign.name)
        assert transport_of(plan, "local", subject_entry(subject)) == transport


def test_the_self_test_of_a_nightly_run(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(night.canary, "found", lambda: ["convergence/diverged"])
    said = night._find_canary().said
    assert "was found" in said and words_of_the_mesh(said) == set()
