"""What each part of a draw may depend on."""

from __future__ import annotations

from random import Random
from typing import NamedTuple

from faults.streams import stream
from harness.subjects.subject import Subject


class Draw(NamedTuple):
    campaign: str
    seed: int
    subject: Subject
    is_simulated: bool

    def random(self, part: str) -> Random:
        """All campaigns of a sweep begin with the same seed, so the campaign's name is a part of the stream."""
        return stream(self.seed, "drawn", part, self.campaign)

    @property
    def is_cheap(self) -> bool:
        """Whether a second of the subject's time costs only milliseconds."""
        return self.subject.kind.in_python

    @property
    def is_simulated_mesh(self) -> bool:
        return self.is_simulated and self.subject.kind.budgets
