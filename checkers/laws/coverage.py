"""The kinds of step that a search had and lacked, in words.  Each that it lacked comes with the reason."""

from __future__ import annotations

from collections.abc import Iterator

from checkers.laws.parts import has_save_and_load, parts_of
from checkers.laws.search import Search
from checkers.laws.tally import STEP_KINDS, StepKind
from checkers.words import clip

ACTIONS_SHOWN = 200
NO_RUN = "no run came to it"


def coverage(search: Search) -> Iterator[str]:
    tally = search.tally
    requests = f"requests ({clip(', '.join(sorted(tally.actions)), ACTIONS_SHOWN)})"
    yield "had: " + ", ".join([requests, *(kind for kind in STEP_KINDS if kind in tally.kinds)])
    reasons = _reasons(search)
    lacked = [f"{kind} ({reasons[kind]})" for kind in STEP_KINDS if kind in reasons and kind not in tally.kinds]
    if lacked:
        yield "lacked: " + ", ".join(lacked)
    if has_save_and_load(search.kind) and not parts_of(search.kind).has_snapshot:
        yield "not tested as a snapshot: `save` and `load`, which seem to be helpers of the class"


def _reasons(search: Search) -> dict[str, str]:
    """Why each kind would be lacking.  A kind is left out if the lack of another one says it all."""
    kind = search.kind
    parts = parts_of(kind)
    can_restart = parts.has_state or parts.has_snapshot
    reasons = {
        StepKind.MESSAGES: NO_RUN if search.sends_messages else "`do` returns none",
        StepKind.STATES: NO_RUN if parts.has_state else "no `tell`",
        StepKind.RESTARTS: NO_RUN if can_restart else "no `tell`, and no `save` and `load`",
        StepKind.SYNC: NO_RUN if parts.has_sync else "no `sync_send` and `sync_receive`",
    }
    if not can_restart and has_save_and_load(kind):
        reasons[StepKind.RESTARTS] = "no `tell`, and no snapshot"
    if not parts.has_sync and hasattr(kind, "sync_send") and hasattr(kind, "sync_receive"):
        reasons[StepKind.SYNC] = "the class calls `sync_send` and `sync_receive` itself, or they take other arguments"
    if search.sends_messages:
        reasons[StepKind.OVERTAKING_MESSAGES] = 'the order is "causal"' if kind.order == "causal" else NO_RUN
        reasons[StepKind.REPEATED_MESSAGES] = "`once` is set" if kind.once else NO_RUN
    if kind.hear_returns_updates:
        reasons[StepKind.UPDATES_WHILE_HEARING] = "`hear` returned none"
    if parts.has_sync:
        reasons[StepKind.LOST_SYNC_MESSAGES] = NO_RUN
    if parts.has_connections:
        reasons[StepKind.BROKEN_CONNECTIONS] = NO_RUN
    return reasons
