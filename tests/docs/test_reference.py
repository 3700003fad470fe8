"""The generated pages of the manual are fresh, and name every campaign, checker and option that the code has."""

import inspect
import re
from pathlib import Path

import pytest

from checkers.checker import Checker, Options, Share
from checkers.compose import CHECKERS
from docs.generate import PART, fill, pages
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


def test_a_checker_is_described_with_the_values_of_its_constants_and_without_its_inside(monkeypatch):
    module = inspect.getmodule(CHECKERS["echo"].check)
    for name, value in {"TRIES": 10_000, "SLACK_NS": 1_500_000_000, "WAIT_S_MAX": 2.0}.items():
        monkeypatch.setattr(module, name, value, raising=False)
    docstring = "Echo: TRIES times over TCP, within `SLACK_NS` or WAIT_S_MAX.\n\nFor maintainers: a heap.\n\nA tree."
    monkeypatch.setattr(module, "__doc__", docstring)
    described = sections(fill(committed("reference/checkers.md")))["echo"]
    assert "10,000 times over TCP, within 1.5 s or 2 s." in described
    assert "heap" not in described and "tree" not in described


@pytest.fixture(scope="module")
def constants() -> set[str]:
    """The names of the product's constants that are numbers, or that have several words."""
    names = set()
    for package in ("checkers", "faults", "harness", "knhk_mesh"):
        for path in (ROOT / package).rglob("*.py"):
            source = path.read_text(encoding="utf-8")
            for targets, value in re.findall(r"^([A-Z][A-Z0-9_, ]*)(?::[^=\n]*)? = (.*)", source, re.M):
                is_number = re.match(r"-?\d", value)
                names |= {name for name in targets.split(", ") if is_number or "_" in name}
    return names - {"TCP", "UDP", "ICMP", "DNS", "HTTP", "QUIC"}  # also the names of protocols


def constants_in(text: str, constants: set[str]) -> set[str]:
    """The constants that a text names.  A placeholder in a table of arguments, as in `--jobs JOBS`, is not one."""
    usages = re.findall(r"^\| (`(?:-|\[?[A-Z]).*?) \|", text, re.M)
    placeholders = set(re.findall(r"\w+", " ".join(usages)))
    return set(re.findall(r"\b[A-Z][A-Z0-9_]{2,}\b", text)) & constants - placeholders


def test_the_name_of_a_constant_is_found(constants):
    text = "It was tried TRIES times over TCP, within `SLACK_NS`.\n| `--parts PARTS` | so many PARTS |"
    assert constants_in(text, constants) == {"TRIES", "SLACK_NS"}


@pytest.mark.parametrize("page", [str(page.relative_to(DOCS)) for page in pages()])
def test_no_generated_part_names_a_constant_in_place_of_its_value(page, constants):
    for part in PART.finditer(committed(page)):
        assert constants_in(part[0], constants) == set(), f"write the number in the source of {part['name']}"


def test_no_checker_is_described_by_names_of_the_code():
    definitions = PART.search(committed("reference/checkers.md"))[0]
    names = re.findall(r"`(?:checkers|evidence)\.[\w.]+`|\b\w+_ns\b|Complexity:", definitions)
    assert names == [], 'move these to the part of the docstring that begins with "For maintainers:"'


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
