"""The generated pages of the manual are fresh, and name every campaign, checker and option that the code has."""

import re
from pathlib import Path

import pytest

from checkers.checker import Checker, Options, Share
from checkers.compose import CHECKERS
from docs.generate import fill, pages
from harness.cli.parser import build_parser

ROOT = Path(__file__).parents[2]
DOCS = ROOT / "docs"


def committed(page):
    return (DOCS / page).read_text(encoding="utf-8")


def sections(text):
    """The text under each heading that is a name in backticks."""
    return dict(re.findall(r"^#+ `(.*?)`\n(.*?)(?=^#+ |\Z)", text, re.M | re.S))


@pytest.mark.smoke
@pytest.mark.parametrize("page", [str(page.relative_to(DOCS)) for page in pages()])
def test_no_generated_part_is_stale(page):
    is_fresh = fill(committed(page)) == committed(page)
    assert is_fresh, f"docs/{page} is stale: run `make reference`, and commit the page"


def test_a_part_is_written_anew_and_the_text_around_it_stays():
    page = "Before.\n\n<!-- reference: checkers -->\nan old line\n<!-- end of reference -->\n\nAfter.\n"
    renewed = fill(page)
    assert "an old line" not in renewed and "## `durability`" in renewed
    assert renewed.startswith("Before.\n") and renewed.endswith("\nAfter.\n")
    assert fill(renewed) == renewed


def test_each_bundled_campaign_has_a_row_that_links_to_its_file():
    rows = re.findall(
        r"^\| \[`(.*?)`\]\((.*?)\) \| (.*) \| (.*) \|$", committed("reference/bundled-campaigns.md"), re.M
    )
    files = sorted((ROOT / "harness/campaigns").rglob("*.toml"))
    assert [(name, (DOCS / "reference" / link).resolve()) for name, link, *_ in rows] == [
        (file.stem, file) for file in files
    ]
    faults = {name: faults for name, _, _, faults in rows}
    assert (faults["baseline"], faults["halves"]) == ("none", "`partition`")
    assert "a swarm" in faults["swarm-gossip"]


def test_each_checker_has_its_anomalies_and_options():
    described = sections(committed("reference/checkers.md"))
    assert described.keys() == CHECKERS.keys()
    for name, checker in CHECKERS.items():
        assert all(f"`{anomaly}`" in described[name] for anomaly in checker.anomalies), name
        assert all(f"| `{option}` |" in described[name] for option in checker.options.__struct_fields__), name
    assert "| `budgets[].max_ms` |" in described["latency"]


def test_a_new_option_needs_no_edit_of_a_page(monkeypatch):
    class NewOptions(Options, frozen=True, kw_only=True):
        """`late_max` is for answers that take <1 s * n."""

        late_max: Share = 0.25

    monkeypatch.setitem(CHECKERS, "new", Checker("new", CHECKERS["crashes"].check, options=NewOptions))
    described = sections(fill(committed("reference/checkers.md")))["new"]
    assert "| `late_max` | number from 0 up to 1 | `0.25` |" in described
    assert r"`late_max` is for answers that take &lt;1 s \* n." in described


def test_each_option_of_each_command_has_a_row_with_a_meaning():
    described = sections(committed("reference/commands.md"))
    commands = next(action.choices for action in build_parser()._actions if action.dest == "command")
    assert described.keys() == {f"knhk {name}" for name in commands}
    for name, parser in commands.items():
        rows = re.findall(r"^\| (`.*?) \| (.*) \|$", described[f"knhk {name}"], re.M)
        shown = set(re.findall(r"`(--[\w-]+)", " ".join(usage for usage, _ in rows)))
        assert shown >= set(re.findall(r"--[\w-]+", parser.format_usage())), name
        assert all(meaning for _, meaning in rows), name


@pytest.mark.parametrize(
    ("page", "problem"),
    [
        ("<!-- reference: campains -->\n<!-- end of reference -->", "there is no part campains"),
        ("<!-- reference: campaigns -->\n", "must end with"),
    ],
)
def test_a_wrong_marker_is_refused(page, problem):
    with pytest.raises(ValueError, match=problem):
        fill(page)
