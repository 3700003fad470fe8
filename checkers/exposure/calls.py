"""Names the faults that have called a method of the subject, and of which nothing has shown an effect.

An operator's action or a change of members counts for its run once the method has returned.  But an empty method
returns, too.  So the output says "called", and not "took effect", unless `leader` or `members` has shown the effect.
"""

from __future__ import annotations

from collections.abc import Iterable

from checkers.history import FaultEvent

ONLY_CALLED = "only_called"
"""In the evidence of such a fault.  It names the method, and says why the effect is not known."""


def only_called(events: Iterable[FaultEvent]) -> dict[str, str]:
    """Return the words of ONLY_CALLED by the id of each such fault."""
    return {event.fault: str(event.evidence[ONLY_CALLED]) for event in events if ONLY_CALLED in event.evidence}
