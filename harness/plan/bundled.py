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
RENAMED = {"the-order": "acceptance"}
"""Today's names of campaigns, by the names that earlier releases gave them."""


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


def current_name(name: str) -> str:
    return RENAMED.get(name, name)


def in_topic(path: Path) -> Path | None:
    """Return the bundled campaign for a path of an earlier release, else None.

    Such a path lacks the topic, as harness/campaigns/halves.toml does, or has the campaign's old name.
    """
    folder = path.absolute().parent
    if path.stem in RENAMED and folder.name != CAMPAIGNS.name:
        folder = folder.parent  # the topic
    if path.suffix != ".toml" or folder.parts[-2:] != CAMPAIGNS.parts[-2:]:
        return None
    found = bundled().get(current_name(path.stem))
    return None if found is None or path.exists() else found


def campaign_file(named: Path, others: Iterable[str] = ()) -> Path:
    """Return the file of the campaign that a user has named: by the name of a bundled campaign, or by a path.

    `named` is a path if it has a suffix or a folder, or if there is such a file.  A bundled campaign's path may
    lack the topic.  Raises BadInput for the name of no bundled campaign; its message may propose one of `others`.
    """
    if named.suffix or named.parent != Path() or named.is_file():
        return in_topic(named) or named
    known = bundled() | large()
    name = current_name(named.name)
    if name not in known:
        close = get_close_matches(name, [*others, *known])
        hint = f"did you mean {' or '.join(close)}?" if close else "`knhk list` has the names"
        raise BadInput(str(named), "", f"is no file, and no campaign has that name; {hint}")
    return known[name]
