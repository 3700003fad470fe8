"""Says when Toxiproxy has dropped replies without any fault, because their callers had half-closed."""

from __future__ import annotations

from checkers.evidence.evidence import Evidence

HALF_CLOSED = "half-closed"
"""The event of a node that has lost replies in this way.  `port` is the name of the port that it had dialled."""


def half_close_words(node: int, port: str) -> str:
    return (
        f'node {node} half-closes its connections to the port "{port}", and Toxiproxy then drops the reply; '
        "take that port out of [ports], and use the faults link and reset in place of toxic"
    )


def half_close_notes(evidence: Evidence) -> list[str]:
    """Return one note for each such port."""
    callers = {event.data["port"]: event.node for event in evidence.told(HALF_CLOSED)}
    return [half_close_words(node, port) for port, node in callers.items()]
