"""Invariants: the subject's own invariants hold after each step of a node.

    `invariant-failed`  a function in `invariants` of the subject's file raised an AssertionError, which ended the run

Unknown: the simulator did not call the invariants.

Cannot see: a state inside one step, the objects of Byzantine nodes, and real nodes.

For maintainers: The simulator records the first failure, or else the number of steps.  data["cause"] tells the
assertions apart.  Complexity: O(1).
"""

from __future__ import annotations

from checkers.checker import Checker, Options
from checkers.evidence.evidence import Evidence, Told
from checkers.history import NodeEntry
from checkers.traits import Traits
from checkers.verdict import Anomaly, CheckResult, not_tested, result

NAME = "invariants"
FAILED = "invariant-failed"
CHECKED = "invariants-held"
COPIED_CLASSES = "copied_classes"
"""The key in the event CHECKED for the classes that an invariant compares, and of which each node has its own copy."""
LONG_NAME = 32
"""A node's name of this length is a hash, so a message shows the node's number instead."""


def check(evidence: Evidence, options: Options) -> CheckResult:
    anomalies = [_anomaly(told, evidence.header.nodes) for told in evidence.told(FAILED)]
    steps = max((told.data["steps"] for told in evidence.told(CHECKED)), default=0)
    unknown = [] if anomalies or steps else ["no invariant was seen to hold until the end of the run"]
    copied = [name for told in evidence.told(CHECKED) for name in told.data.get(COPIED_CLASSES, ())]
    notes = [not_tested(_never_equal(copied))] if copied else []
    return result(NAME, anomalies, unknown=unknown, notes=notes, figures={"steps_checked": steps} if steps else {})


def _never_equal(classes: list[str]) -> str:
    return (
        f"an invariant may test nothing: each node has its own copy of {', '.join(classes)}, so `isinstance` and `==` "
        "never match; compare type(x).__name__, or the `name` of an enum"
    )


def _anomaly(told: Told, nodes: list[NodeEntry]) -> Anomaly:
    data, said = told.data, told.data["message"]
    for node in nodes:
        if len(node.agent) >= LONG_NAME:
            said = said.replace(node.agent, f"node {node.index}")
    name, place = data["invariant"].rpartition(":")[2], data["place"]
    message = f"{name}: {said} ({place}), after step {data['step']} on node {told.node}"
    return Anomaly(FAILED, message, [told.number], {**data, "node": told.node, "cause": f"{name} {place}"})


CHECKER = Checker(
    name=NAME,
    check=check,
    anomalies=(FAILED,),
    usual=lambda run: False,
    only_simulated="only the simulator can see the objects of all nodes",
    traits=Traits(at_any_time=True, has_causes=True),
)
