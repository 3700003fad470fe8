"""Upgrades the lines that earlier releases have written to nights.jsonl, so that trends and open failures go on."""

from __future__ import annotations

from msgspec.structs import replace

from harness.nightly.record import Night

_OLD_NAME, _NEW_NAME = "the-order", "acceptance"
"""Of a bundled campaign, until 0.4.0."""


def upgraded_night(night: Night) -> Night:
    if night.concluded is None:  # before 0.7.0, no night was unknown
        has_failed = bool(night.failures) or any(part.ok is False for part in night.parts)
        night = replace(night, concluded="failed" if has_failed else "passed")
    return replace(
        night,
        failures=[_fingerprint(failure) for failure in night.failures],
        seen_in=_places(night.seen_in),
        untested=_places(night.untested),
        figures={_figure(name): value for name, value in night.figures.items()},
        disturbed=[_figure(name) for name in night.disturbed],
    )


def _campaign(name: str) -> str:
    return _NEW_NAME if name == _OLD_NAME else name


def _places(places: dict[str, tuple[str, str]]) -> dict[str, tuple[str, str]]:
    return {_fingerprint(failure): (_campaign(campaign), backend) for failure, (campaign, backend) in places.items()}


def _fingerprint(failure: str) -> str:
    """The fingerprint of a run without an anomaly begins with its campaign: "CAMPAIGN: unknown, ..."."""
    campaign, separator, rest = failure.partition(": ")
    return f"{_campaign(campaign)}{separator}{rest}"


def _figure(name: str) -> str:
    """The name of a campaign's figure is "WHAT: CAMPAIGN on BACKEND"."""
    return name.replace(f": {_OLD_NAME} on ", f": {_NEW_NAME} on ")
