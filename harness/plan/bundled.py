"""The campaigns that come with the harness, in one folder for each topic.  A campaign is named like its file."""

from __future__ import annotations

from collections.abc import Iterable
from difflib import get_close_matches
from functools import cache
from pathlib import Path

from harness.support.errors import BadInput
from harness.support.places import ROOT

CAMPAIGNS = ROOT / "harness" / "campaigns"
LARGE = CAMPAIGNS / "large"
CHECK_SUBJECT = "check-subject"
"""The name of the run without faults that this command makes.  It has no file."""
PARTIAL_FAULTS = "partial-faults"


def bundled() -> dict[str, Path]:
    """Return the file of each short campaign by its name, sorted by name."""
    return dict(_short_campaigns())


@cache
def _short_campaigns() -> dict[str, Path]:
    paths = sorted(CAMPAIGNS.rglob("*.toml"), key=lambda path: path.stem)
    return {path.stem: path for path in paths if path.parent != LARGE}


def bundled_file(name: str) -> Path:
    return _short_campaigns()[name]


def large() -> dict[str, Path]:
    """Return the large campaigns by name.  They run if they are named, and in simulated sweeps and nightly runs."""
    return {path.stem: path for path in sorted(LARGE.glob("*.toml"))}


def campaign_file(named: Path, others: Iterable[str] = ()) -> Path:
    """Return the file of the campaign that a user has named: by the name of a bundled campaign, or by a path.

    `named` is a path if it has a suffix or a folder, or if there is such a file.  Raises BadInput for the name of no
    bundled campaign; its message may propose one of `others`.
    """
    if named.suffix or named.parent != Path() or named.is_file():
        return named
    known = bundled() | large()
    name = named.name
    if name not in known:
        close = get_close_matches(name, [*others, *known])
        hint = f"did you mean {' or '.join(close)}?" if close else "`knhk list` has the names"
        raise BadInput(str(named), "", f"is no file, and no campaign has that name; {hint}")
    return known[name]
