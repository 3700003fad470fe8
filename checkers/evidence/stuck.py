"""Tells nodes that are stuck from nodes that a busy machine has made late.

A node that answers promptly has a CPU.  If all nodes do so for long, and no answer changes, then more CPUs
would not have helped.  So a full machine excuses neither a node that stays behind, nor one that refuses each request.

An error counts as an answer only if it comes from the node.  A server may also refuse promptly while it works hard to
start.  So errors do not count in times when a process of the run waited long for a CPU.

Cannot see: a node that is stuck and lets its clients time out.  On a full machine, that run is unknown.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable
from itertools import pairwise
from typing import Any

from checkers.evidence.load import Starved
from checkers.evidence.operations import Operation
from checkers.evidence.serving import is_refusal, is_unanswered

STUCK_DEADLINES = 1.5
STUCK_NS_MAX = 30_000_000_000
"""Nodes are stuck after STUCK_DEADLINES deadlines, or after this time if their deadline is long."""
PROMPT_NS = 100_000_000
GAP_DEADLINES = 0.5
"""A node had a CPU between two prompt answers that are at most so many deadlines apart."""
_NO_CONTACT = re.compile(r"connect|time-? ?out|timed out|broken pipe|unreachable|closed|\bEOF", re.IGNORECASE)


def are_stuck(requests: Iterable[Operation], nodes: Collection[int], deadline_ns: int, starved: list[Starved]) -> bool:
    """Whether each of `nodes` has answered promptly for long enough since any answer last changed.

    `requests` are in the order of their completions, and the result of a read of a set is a whole list.
    """
    unchanged = _since_last_change(requests)
    held_up = [time.span for time in starved if time.held_up]

    def is_prompt(op: Operation) -> bool:
        if op.end_ns - op.start_ns > PROMPT_NS:
            return False
        return op.ok or (_is_from_node(op) and not any(begin <= op.end_ns <= end for begin, end in held_up))

    def prompt_ns(node: int) -> int:
        steps = pairwise(op for op in unchanged if op.node == node)
        gaps = (later.end_ns - earlier.end_ns for earlier, later in steps if is_prompt(earlier) and is_prompt(later))
        return sum(gap for gap in gaps if gap <= GAP_DEADLINES * deadline_ns)

    enough_ns = min(STUCK_DEADLINES * deadline_ns, STUCK_NS_MAX)
    return bool(nodes) and all(prompt_ns(node) > enough_ns for node in nodes)


def _since_last_change(requests: Iterable[Operation]) -> list[Operation]:
    """Return the requests after the last ok answer that differs from the node's previous one to that request."""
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


def _is_from_node(failed: Operation) -> bool:
    """A client library also raises an exception if it cannot reach its server."""
    return is_refusal(failed) or not (is_unanswered(failed) or _NO_CONTACT.search(failed.complete.error or ""))
