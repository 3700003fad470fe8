"""The bugs of the service, and the right result of a command for a project that has some of them."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Literal, NamedTuple

Expected = Literal["red", "green", "red, or the cover is named", "any"]
CAMPAIGNS = {
    "calm": "",
    "pause": 'fault = "pause", duration_s = 0.3',
    "restart": 'fault = "kill", duration_s = 0.1',
    "power": 'fault = "kill", disk = "lose-unsynced", duration_s = 0.1',
}
"""Each with its fault."""


class Bug(NamedTuple):
    """`campaigns` show it.  The first one has just the fault that it needs."""

    symptom: str
    campaigns: tuple[str, ...]

    def covers(self, other: Bug) -> bool:
        """Whether no run can tell `other` from this bug, because it has the same symptom and the same faults."""
        return self.symptom == other.symptom and set(other.campaigns) <= set(self.campaigns)

    def may_show_in_test_of(self, other: Bug) -> bool:
        return self.symptom == other.symptom and other.campaigns[0] in self.campaigns


BUGS = {
    "no-sync": Bug("lost write", ("power",)),
    "forgets": Bug("lost write", ("restart", "power")),
    "pause-drops": Bug("lost write", ("pause",)),
    "drops": Bug("lost write", tuple(CAMPAIGNS)),
    "invents": Bug("invented element", ("restart", "power")),
    "restart-crash": Bug("crash in warm_up", ("restart", "power")),
    "pause-crash": Bug("crash in renew", ("pause",)),
}


@dataclass
class State:
    """The names of the bugs that are in the code, in the corpus, and in failed runs of the store."""

    planted: set[str] = field(default_factory=set)
    kept: set[str] = field(default_factory=set)
    accepted: set[str] = field(default_factory=set)
    stored: set[str] = field(default_factory=set)

    def open_bugs(self) -> set[str]:
        return self.planted - self.accepted

    def is_covered(self, name: str) -> bool:
        """An acceptance whose bug is fixed covers nothing, unless another bug makes its schedule fail alike."""
        return any(BUGS[accepted].covers(BUGS[name]) and self._seems_alive(accepted) for accepted in self.accepted)

    def _seems_alive(self, accepted: str) -> bool:
        return any(BUGS[name] == BUGS[accepted] for name in self.planted)

    def expected(self, in_reach: set[str]) -> Expected:
        """Return the right result of a command that must find the bugs `in_reach`, and may find any other one."""
        found = self.open_bugs() & in_reach
        if not all(map(self.is_covered, found)):
            return "red"
        if found:
            return "red, or the cover is named"
        if self.open_bugs() or self._kept_test_shows_accepted_bug():
            return "any"
        return "green"

    def _kept_test_shows_accepted_bug(self) -> bool:
        """The test of a bug that is not accepted is red whenever its own schedule shows its own anomaly."""
        tested = self.kept - self.accepted
        return any(BUGS[name].may_show_in_test_of(BUGS[other]) for name in self.planted for other in tested)
