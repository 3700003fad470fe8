"""The folder of nightly runs: a line in nights.jsonl for each, and the stores of the latest."""

from __future__ import annotations

import re
from pathlib import Path
from shutil import rmtree

from msgspec.structs import replace

from harness.nightly.latest import LATEST, name_for_now, unlink_latest
from harness.nightly.night_ledger import add_checks
from harness.nightly.old_nights import upgraded_night
from harness.nightly.record import NIGHTS, Night, Part
from harness.outcome.conclusion import conclude
from harness.outcome.ledger import Ledger
from harness.outcome.words import reason_lines
from harness.plan.reading import append_line, read_lines
from harness.support.errors import BadInput

STORES_KEPT = 7
"""So many stores of earlier nights are kept.  The lines of all nights stay."""


def new_store(nights: Path) -> Path:
    """Raises BadInput."""
    store = nights / name_for_now()
    try:
        store.mkdir(parents=True)
    except OSError as error:
        raise BadInput(str(store), "", f"cannot be written: {error.strerror}") from None
    return store


def _concluded(night: Night, ledger: Ledger) -> Night:
    conclusion = conclude(ledger)
    reasons = reason_lines(conclusion)
    return replace(night, concluded=conclusion.result, claims=conclusion.claims, reasons=reasons)


def add_night(night: Night, ledger: Ledger, nights: Path, earlier: list[Night]) -> Night:
    """Add the night to nights.jsonl with its conclusion, and remove old stores.

    Return it, with a failed part if it cannot be written.
    """
    night = _concluded(night, ledger)
    try:
        append_line(nights / NIGHTS, night)
        unlink_latest(nights)
        (nights / LATEST).symlink_to(night.name)
    except OSError as error:
        said = f"{error.filename or nights / NIGHTS}: cannot be written: {error.strerror}"
        part = Part("store", False, said)
        add_checks(ledger, [part])
        return _concluded(replace(night, parts=[*night.parts, part]), ledger)
    for old in earlier[:-STORES_KEPT]:
        if re.fullmatch(r"\d{8}T\d{6}Z", old.name):  # an edited line must not name another directory
            rmtree(nights / old.name, ignore_errors=True)
    return night


def read_nights(nights: Path) -> list[Night]:
    """Return the nightly runs of the folder `nights`, the oldest first.  Raises BadInput."""
    return [upgraded_night(night) for night in read_lines(nights / NIGHTS, Night)]
