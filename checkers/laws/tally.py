"""What the runs of one search have tested, and whether that is enough to pass.

A wrong type would pass if no request changes a value, if no two updates are concurrent, or if the meaning judges
nothing.  The test then ends with `Untested`.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from checkers.laws.errors import Untested
from checkers.words import counted

__tracebackhide__ = True  # pytest shows the message, and not this module
ACTIONS_NAMED = 5


class StepKind:
    """The kinds of step besides requests, with their words in the result.  An enum would slow each step."""

    MESSAGES = "messages"
    OVERTAKING_MESSAGES = "overtaking messages"
    REPEATED_MESSAGES = "duplicate messages"
    STATES = "states"
    UPDATES_WHILE_HEARING = "updates while hearing"
    RESTARTS = "restarts"
    SYNC = "sync"
    LOST_SYNC_MESSAGES = "lost sync messages"
    BROKEN_CONNECTIONS = "broken connections"


STEP_KINDS = [words for name, words in vars(StepKind).items() if name.isupper()]


@dataclass(slots=True)
class Tally:
    runs: int = 0
    steps: int = 0
    longest: int = 0
    """The most steps in one run."""
    writers: int = 0
    """The most replicas that got requests in one run."""
    concurrent: int = 0
    """The updates that did not see all earlier ones."""
    judged: int = 0
    """The values after some update that the meaning has judged."""
    unjudged: int = 0
    """The values that the meaning got, and left open."""
    actions: set[str] = field(default_factory=set)
    effective: set[str] = field(default_factory=set)
    """The actions that have changed the value of the replica that carried them out."""
    kinds: set[str] = field(default_factory=set)
    """The kinds of step that some run had."""

    def require_evidence(self, name: str, *, has_meaning: bool) -> None:
        """Raise Untested if a wrong type would have passed these runs, too."""
        if cause := self._missing(has_meaning):
            raise Untested(f"{counted(self.runs, 'run')} of {name} tested nothing: {cause}")

    def _missing(self, has_meaning: bool) -> str | None:
        # If a request has changed a value, a message has too: the law demands that value of all replicas in the end.
        if not self.actions:
            return "no request was offered. `requests` must return some for an empty replica"
        if not self.effective:
            return "no request ever changed a value. Does `value` read what `do` writes?"
        if not self.concurrent:
            return "no two updates were concurrent. `requests` must return some for more than one replica"
        if has_meaning and not self.judged:
            return "the meaning judged no value. It must return something else than `...` for some updates"
        return None

    def __str__(self) -> str:
        words = f"{counted(self.runs, 'run')} with {counted(self.steps, 'step')}"
        words += f", up to {counted(self.longest, 'step')} and {counted(self.writers, 'writer')} in a run"
        if self.judged:
            words += f"; the meaning judged {counted(self.judged, 'value')}"
        if self.judged and self.unjudged:
            words += f", and left {self.unjudged:,} open"
        if idle := sorted(self.actions - self.effective)[:ACTIONS_NAMED]:
            words += f"; no value was changed by: {', '.join(idle)}"
        return words
