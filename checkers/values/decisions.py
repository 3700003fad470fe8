"""Decisions: the correct nodes agree on what is decided at each height, and none takes a decision back.

    `fork`  two correct nodes have decided different values at one height, or one node has changed its decision

The harness asks the nodes for their decisions now and then.  A node may lag, skip heights, or forget old ones.  A fork
mostly goes on at the following heights, so each pair of nodes is reported once, at its lowest height.

Unknown: a node's answer had the wrong form, or its method raised an exception.  A node served clients after the heal,
but never showed its decisions, or failed to at the end.  Writes were acknowledged, but no two nodes showed the same
height.  Without such writes, or with a single node, a note says that nothing was tested.

Cannot see: a decision that a node has replaced or lost between two questions; a value that all nodes have decided and
no client has asked for; the decisions of Byzantine nodes.

For maintainers: data has `height`, and both `nodes` with their `decisions`.  The event "decided" has what is new in
each answer; "decisions-failed" and "decisions-missing" make the result unknown.  Complexity: O(1) a decision.
"""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Iterator
from itertools import combinations
from typing import Any, NamedTuple

from checkers import client_errors
from checkers.checker import Checker, Options
from checkers.evidence.evidence import Evidence
from checkers.evidence.spans import FOREVER
from checkers.traits import Traits
from checkers.verdict import Anomaly, CheckResult, Note, not_tested, result
from checkers.words import clip

NAME = "decisions"
FORK = "fork"
DECIDED, FAILED, MISSING = "decided", "decisions-failed", "decisions-missing"
VALUE_SHOWN = 80


class Decision(NamedTuple):
    """`text` is the `value` as JSON with sorted keys.  `event` is the number of the event that first showed it."""

    node: int
    value: Any
    text: str
    event: int


def check(evidence: Evidence, options: Options) -> CheckResult:
    by_height = _by_height(evidence)
    compared = sum(len({decision.node for decision in decisions}) > 1 for decisions in by_height.values())
    unknown = [*_failures(evidence), *_missing(evidence)]
    notes: list[Note] = []
    if not compared and not unknown:
        nothing = "no two correct nodes have shown a decision at the same height"
        if _must_have_decided(evidence):
            unknown.append(f"{nothing}, although writes were acknowledged")
        else:
            notes.append(not_tested(f"{nothing}, so their agreement was not tested", checker=NAME))
    figures = {"heights": len(by_height), "heights_compared": compared}
    return result(NAME, _forks(by_height), unknown=unknown, notes=notes, figures=figures)


def _by_height(evidence: Evidence) -> dict[int, list[Decision]]:
    """Return the decisions of the correct nodes, each height's in the order of the history."""
    by_height = defaultdict(list)
    for told in evidence.told(DECIDED):
        if told.node in evidence.correct:
            for height, value in told.data["decisions"]:
                text = json.dumps(value, sort_keys=True, ensure_ascii=False)
                by_height[height].append(Decision(told.node, value, text, told.number))
    return by_height


def _forks(by_height: dict[int, list[Decision]]) -> Iterator[Anomaly]:
    reported: set[frozenset[int]] = set()
    for height, decisions in sorted(by_height.items()):
        if len({decision.text for decision in decisions}) == 1:
            continue
        for first, second in combinations(decisions, 2):
            pair = frozenset((first.node, second.node))
            if first.text != second.text and pair not in reported:
                reported.add(pair)
                yield _fork(height, first, second)


def _fork(height: int, first: Decision, second: Decision) -> Anomaly:
    one, other = clip(first.text, VALUE_SHOWN), clip(second.text, VALUE_SHOWN)
    if first.node == second.node:
        message = f"at height {height}, node {first.node} decided {one}, and later {other}"
    else:
        message = f"at height {height}, node {first.node} decided {one}, but node {second.node} decided {other}"
    data = {"height": height, "nodes": [first.node, second.node], "decisions": [first.value, second.value]}
    return Anomaly(FORK, message, sorted({first.event, second.event}), data)


def _failures(evidence: Evidence) -> list[str]:
    """Return the first wrong answer.  All nodes run the same code, so the others would only repeat it."""
    failures = (told for told in evidence.told(FAILED) if told.node in evidence.correct)
    return [f"node {told.node} cannot show its decisions: {told.data['error']}" for told in failures][:1]


def _missing(evidence: Evidence) -> list[str]:
    """Return the first node that serves clients and withholds its decisions.  Other checkers judge a silent node."""
    heal = evidence.begun("heal") or FOREVER
    serving = {op.node for op in (*evidence.operations, *evidence.recovery) if op.ok and op.invoked_at > heal}
    serving -= {crash.node for crash in evidence.told("crashed")}
    for told in evidence.told(MISSING):
        is_only_late = told.data["has_answered"] and told.data["error"] == client_errors.TIME_OUT
        if told.node in serving and told.node in evidence.header.core and not is_only_late:
            return [f"node {told.node} serves clients, but does not show its decisions: {told.data['error']}"]
    return []


def _must_have_decided(evidence: Evidence) -> bool:
    """Whether two nodes that were asked must have a decision in common.  Only the first role is asked."""
    roles = evidence.header.plan.get("roles")
    asked = set(evidence.header.core).intersection(roles[0]["nodes"] if roles else evidence.correct)
    return len(asked) > 1 and any(op.ok and op.writes and op.object for op in evidence.operations)


CHECKER = Checker(
    name=NAME,
    check=check,
    anomalies=(FORK,),
    usual=lambda run: False,
    offers=NAME,
    needs_all_data=True,
    traits=Traits(under_any_fault=True, at_any_time=True, explains_others=True),
)
