"""Echo: each answer is the value that was sent.

    `wrong-echo`  an echo succeeded, and returned another value

Unknown: no echo succeeded.

Cannot see: why an echo failed, or got no answer.

For maintainers: Complexity: O(1) an operation.
"""

from __future__ import annotations

from checkers.checker import Checker, Options
from checkers.evidence.evidence import Evidence
from checkers.evidence.of_workload import successes
from checkers.evidence.operations import Operation
from checkers.verdict import Anomaly, CheckResult, result
from checkers.words import short

NAME = ECHO = "echo"
WRONG_ECHO = "wrong-echo"


def check(evidence: Evidence, _options: Options) -> CheckResult:
    echoes = successes(evidence, ECHO, workload=NAME, checker=NAME)
    anomalies = [_wrong(op) for op in echoes if op.result != op.value]
    unknown = [] if echoes else ["no echo succeeded"]
    return result(NAME, anomalies, unknown=unknown, figures={"echoes": len(echoes)})


def _wrong(op: Operation) -> Anomaly:
    message = f"node {op.node} was sent {short(op.value)}, and returned {short(op.result)}"
    return Anomaly(WRONG_ECHO, message, [op.invoked_at, op.completed_at], {"nodes": [op.node]})


CHECKER = Checker(name=NAME, check=check, anomalies=(WRONG_ECHO,), usual=lambda run: False)  # a workload names it
