"""What the user has decided about the lines that may have a secret: `--allow` and `--redact`."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from harness.pack.placeholders import Placeholders
from harness.pack.secret_search import Suspect
from harness.support.errors import require


class Undecided(Exception):
    def __init__(self, suspects: Sequence[Suspect]) -> None:
        self.suspects = suspects


class Decisions(NamedTuple):
    """Each place is a path in the folder, with a line such as ":12", or without one for all lines of the file."""

    allowed: Sequence[str] = ()
    redacted: Sequence[str] = ()

    def apply(self, suspects: Iterable[Suspect], placeholders: Placeholders) -> None:
        """Add the values to redact to `placeholders`.  Raises Undecided, and BadInput for a place without a suspect."""
        suspects = list(suspects)
        for place in self.redacted:
            chosen = [suspect for suspect in suspects if place in (suspect.place, suspect.file) and suspect.value]
            require(
                bool(chosen), "--redact", place, "has no possible secret; pack without this option lists the places"
            )
            for suspect in chosen:
                placeholder = placeholders.add(f"line {suspect.line}", suspect.value, suspect.file)
                placeholders.by_spelling[suspect.value] = placeholder  # even if it is short, or also a name
        undecided = {
            suspect.place: suspect
            for suspect in reversed(suspects)
            if suspect.value not in placeholders.by_spelling and {suspect.place, suspect.file}.isdisjoint(self.allowed)
        }
        if undecided:
            raise Undecided(sorted(undecided.values()))
