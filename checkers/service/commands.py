"""Test commands: each test command that runs to its end exits with 0.

    `command-failed`  a test command ended with another exit code

A command that a fault or the timeout has ended has the outcome "info", and is no failure.

An exit code alone proves no progress, because a driver (a command that makes load) must tolerate faults and so may exit
with 0 after nothing but errors.  So the result is unknown unless a final command has passed after a driver, or a
`sometimes` assertion was met.

Cannot see: a final command that passes although the drivers have achieved nothing.

For maintainers: An operation's action is the command's name.  Its result is None after exit code 0, and else {exit,
output}.  Complexity: O(1) an operation.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from checkers.checker import Checker, Options
from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.service.assertions import ASSERTED
from checkers.verdict import Anomaly, CheckResult, result

NAME = "commands"
TYPE = "drivers"
"""The type of the object that stands for a test template."""
FAILED = "command-failed"
FIRST, ANYTIME, EVENTUALLY, FINALLY = "first_", "anytime_", "eventually_", "finally_"
PARALLEL, SERIAL, SINGLETON = "parallel_driver_", "serial_driver_", "singleton_driver_"
OUTPUT_SHOWN = 300


def check(evidence: Evidence, _options: Options) -> CheckResult:
    templates = templates_of(evidence)
    commands = [op for op in (*evidence.operations, *evidence.unfinished) if op.object in templates]
    anomalies = [_anomaly(op) for op in commands if op.ok and op.result is not None]
    interrupted = [op for op in commands if op.outcome == "info"]
    figures = {"ended": sum(op.ok for op in commands), "interrupted": len(interrupted)}
    unknown = [] if anomalies else _doubts(evidence, commands, interrupted)
    return result(NAME, anomalies, unknown=unknown, figures=figures)


def templates_of(evidence: Evidence) -> set[str]:
    """Return the objects whose operations are test commands."""
    return {entry.name for entry in evidence.header.objects if entry.type == TYPE}


def exit_words(op: Operation) -> str:
    """Say how a command has ended that ran to its end."""
    return f"exited with {0 if op.result is None else op.result['exit']}"


def _anomaly(op: Operation) -> Anomaly:
    output = str(op.result["output"]).strip()
    if len(output) > OUTPUT_SHOWN:
        output = f"...{output[-OUTPUT_SHOWN:]}"
    printed = f"its last output: {output!r}" if output else "it printed nothing"
    message = f"{op.object}/{op.action} on node {op.node} {exit_words(op)}; {printed}"
    return Anomaly(FAILED, message, [op.number], {"node": op.node, "cause": op.action})


def _doubts(evidence: Evidence, commands: Sequence[Operation], interrupted: Sequence[Operation]) -> Iterator[str]:
    final = next((op for op in commands if op.final), None)
    if final is not None and not final.ok:
        yield f"{final.action} did not run to its end: {final.complete.error}"
    elif _has_met_sometimes(evidence):
        return
    elif not any(op.ok and not op.final for op in commands):
        yield "no driver ran to its end, and no `sometimes` assertion was met"
    elif final is None:
        remedy = f"add an {EVENTUALLY} or a {FINALLY} command"
        if interrupted:
            remedy = f"{interrupted[0].action} was interrupted, and only an {EVENTUALLY} command can follow that"
        yield f"exit codes prove no progress: no final command ran, and no `sometimes` assertion was met; {remedy}"


def _has_met_sometimes(evidence: Evidence) -> bool:
    asserted = (told.data for told in evidence.told(ASSERTED))
    return any((data.get("kind"), data.get("outcome")) == ("sometimes", "met") for data in asserted)


CHECKER = Checker(name=NAME, check=check, anomalies=(FAILED,), usual=lambda run: False)
