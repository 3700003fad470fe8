"""`Draw`: the inputs on which the random choices in `harness.fit.draws` may depend.

`plan_for` makes one `Draw` for each plan, and passes it to the functions that draw the cluster size, the load and the
settings.  They use no other source of randomness, so the same seed always gives the same plan.
"""

from __future__ import annotations

from random import Random
from typing import NamedTuple

from faults.streams import stream
from harness.subjects.subject import Subject


class Draw(NamedTuple):
    """The seed and the circumstances of one run."""

    campaign: str
    """The campaign's name."""
    seed: int
    subject: Subject
    is_simulated: bool

    def random(self, part: str) -> Random:
        """Return a new random stream for one choice, such as "size".  The same `part` gives the same numbers again.

        The stream also depends on the campaign's name, because all campaigns of a sweep start with the same seed.
        """
        return stream(self.seed, "drawn", part, self.campaign)

    @property
    def is_cheap(self) -> bool:
        """Whether the subject runs in our Python process, where a simulated second costs only milliseconds."""
        return self.subject.kind.in_python

    @property
    def is_simulated_mesh(self) -> bool:
        """Whether the subject is the reference mesh, and runs in the simulator."""
        return self.is_simulated and self.subject.kind.budgets  # only the reference mesh has `budgets`
