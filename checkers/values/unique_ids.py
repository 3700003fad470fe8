"""Unique ids: no id is handed out twice.

    `duplicate-id`  two operations `generate` succeeded with the same id, on any nodes and at any time

An id is any JSON value. 1, 1.0, true and "1" are four ids, and the order of an object's fields does not matter.  An id
must not be reused after a restart either, even if the subject is not durable: its clients still have their ids.

Unknown: fewer than two ids.

Cannot see: an id whose answer was lost, and random ids that are too short, unless two of them meet in the run.

For maintainers: Complexity: O(1) an operation.
"""

from __future__ import annotations

import msgspec

from checkers.checker import Checker, Options
from checkers.evidence.evidence import Evidence
from checkers.evidence.of_workload import successes
from checkers.evidence.operations import Operation
from checkers.verdict import Anomaly, CheckResult, result
from checkers.words import short

NAME = "unique_ids"
WORKLOAD = "unique-ids"
GENERATE = "generate"
DUPLICATE_ID = "duplicate-id"


def check(evidence: Evidence, _options: Options) -> CheckResult:
    generated = successes(evidence, GENERATE, workload=WORKLOAD, checker=NAME)
    first_with: dict[bytes, Operation] = {}
    anomalies = []
    for op in generated:
        first = first_with.setdefault(msgspec.json.encode(op.result, order="sorted"), op)
        if first is not op:
            anomalies.append(_duplicate(first, op))
    unknown = [] if len(generated) >= 2 else ["fewer than two ids were handed out"]
    return result(NAME, anomalies, unknown=unknown, figures={"ids": len(first_with)})


def _duplicate(first: Operation, second: Operation) -> Anomaly:
    message = f"the id {short(first.result)} was handed out by node {first.node}, and again by node {second.node}"
    data = {"id": first.result, "nodes": sorted({first.node, second.node})}
    return Anomaly(DUPLICATE_ID, message, [first.number, second.number], data)


CHECKER = Checker(name=NAME, check=check, anomalies=(DUPLICATE_ID,), usual=lambda run: False)  # a workload names it
