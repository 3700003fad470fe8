"""Tells nodes that are stuck from nodes that a busy machine has made late.

A busy machine gives the nodes more time: the deadline after the heal begins again, at most MORE_TIME_MAX times.  After
that, a node that answers is not late, and its answers are judged.  The same holds sooner if no answer has changed for
long.  A refusal or an error is an answer, too, if it comes from the node.

Cannot see: a node that is stuck and lets its clients time out.  On a full machine, that run is unknown.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Sequence
from itertools import pairwise
from typing import Any

from checkers.evidence.operations import Operation
from checkers.evidence.serving import is_refusal, is_unanswered

MORE_TIME_MAX = 2
STUCK_DEADLINES = 1.5
STUCK_NS_MAX = 30_000_000_000
"""Nodes are stuck after STUCK_DEADLINES deadlines, or after this time if their deadline is long."""
GAP_DEADLINES = 0.5
"""A node had a CPU between two answers that are at most so many deadlines apart."""
_NO_CONTACT = re.compile(r"connect|time-? ?out|timed out|broken pipe|unreachable|closed|\bEOF", re.IGNORECASE)


def have_answered_for_long(requests: Sequence[Operation], nodes: Collection[int], deadline_ns: int) -> bool:
    """Whether each of `nodes` has kept answering for so long that it is not late.  `requests` are in order."""

    def answering_ns(node: int) -> int:
        answers = (op for op in requests if op.node == node and _is_answered(op))
        gaps = (later.end_ns - earlier.end_ns for earlier, later in pairwise(answers))
        return sum(gap for gap in gaps if gap <= GAP_DEADLINES * deadline_ns)

    enough_ns = min(STUCK_DEADLINES * deadline_ns, STUCK_NS_MAX)
    return bool(nodes) and all(answering_ns(node) > enough_ns for node in nodes)


def since_last_change(requests: Iterable[Operation]) -> list[Operation]:
    """Return the requests after the last ok answer that differs from the node's previous one to that request.

    `requests` are in the order of their completions, and the result of a read of a set is a whole list.
    """
    previous: dict[tuple[int, str, str, str], Any] = {}
    unchanged: list[Operation] = []
    for op in requests:
        if op.ok:
            request = op.node, op.object, op.action, repr(op.value)
            shown = sorted(op.result, key=repr) if isinstance(op.result, list) else op.result
            if request not in previous or previous[request] != shown:
                unchanged.clear()
            previous[request] = shown
        unchanged.append(op)
    return unchanged


def _is_answered(op: Operation) -> bool:
    """A client library also raises an exception if it cannot reach its server."""
    return op.ok or is_refusal(op) or not (is_unanswered(op) or _NO_CONTACT.search(op.complete.error or ""))
