"""The files of the subject and of its campaigns."""

from __future__ import annotations

from pathlib import Path

FOLDER = Path(__file__).resolve().parent
SUBJECT = FOLDER / "subject.toml"
CAMPAIGNS = FOLDER / "campaigns"
ON_PROCESSES = CAMPAIGNS / "local"
"""The campaigns with power losses, because the simulator cannot undo the writes of SQLite."""


def embedded_campaigns() -> dict[str, Path]:
    """Return the file of each campaign by its name."""
    return {path.stem: path for path in sorted(CAMPAIGNS.rglob("*.toml"))}


def is_embedded(campaign: Path) -> bool:
    """Whether the campaign was written for this subject."""
    return campaign.resolve().is_relative_to(CAMPAIGNS)


def backend_of(campaign: Path) -> str:
    """Return the backend of a campaign, for a user who names none."""
    return "local" if campaign.resolve().parent == ON_PROCESSES else "sim"
