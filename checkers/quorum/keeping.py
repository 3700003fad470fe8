"""Keeping: a node that acknowledged a stable write keeps the certificate as long as it has its disk.

    `certificate-not-kept`  a core node acknowledged a stable write and kept its disk, and now answers that it has no
                            certificate of that commit

Core nodes are the correct nodes that must become equal after the heal.
Definition: docs/reference/node-contract.md, "GET /certificates".
After the heal, the harness asks each core node for some of the
certificates that it has given.  The operation is "certificate", its value is the commit.

Unknown: a core node that kept its disk was not asked, or did not answer; a certificate is missing and the history does
not say whether the node lost its disk.  Complexity: O(1) an operation.  Cannot see: certificates that were not asked
for.
"""

from __future__ import annotations

from collections import Counter
from typing import NamedTuple

from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.verdict import Anomaly


class Kept(NamedTuple):
    """Missing certificates, the reasons for unknown, and the number of answered questions."""

    anomalies: list[Anomaly]
    unknown: list[str]
    asked: int


def keeping(evidence: Evidence) -> Kept:
    """Compare the answers of core nodes with the certificates that they have given."""
    given: dict[tuple[int, str], int] = {}  # (node, commit) -> time of the first acknowledgement
    answers: list[Operation] = []
    unanswered: Counter[int] = Counter()
    for one in (*evidence.operations, *evidence.unfinished):
        invoke, complete = one.invoke, one.complete
        if invoke.node not in evidence.header.core:
            continue
        if invoke.action != "certificate":
            if invoke.level == "stable" and one.ok and complete.certificate and complete.commit:
                given.setdefault((invoke.node, complete.commit), complete.t)
        elif not one.ok:
            unanswered[invoke.node] += 1
        elif (invoke.node, str(invoke.value)) in given:
            answers.append(one)
    unknown = [
        f"node {node} did not say whether it keeps {times} certificates" for node, times in sorted(unanswered.items())
    ]
    wipes = evidence.wipes
    keepers = {node for (node, _), t in given.items() if not wipes.after(node, t)}
    held = [one for one in answers if not wipes.within(one.node, given[one.node, str(one.invoke.value)], one.invoke.t)]
    silent = sorted(keepers - {one.node for one in held} - set(unanswered))
    if silent:
        unknown.append(f"nodes {silent} were not asked for the certificates that they have given")
    lacking = [one for one in held if one.complete.certificate is None]
    gone = [one for one in lacking if not wipes.untold(one.invoke.t, one.node)]
    if len(gone) < len(lacking):
        lost = len(lacking) - len(gone)
        unknown.append(f"{lost} certificates are missing, and the history does not say whether their disks were lost")
    return Kept([_gone(one) for one in gone], unknown, len(answers))


def _gone(operation: Operation) -> Anomaly:
    node, commit = operation.node, operation.invoke.value
    said = f"node {node} gave a certificate of commit {str(commit)[:12]}, and no longer has it"
    return Anomaly("certificate-not-kept", said, [operation.number], {"node": node, "commit": commit})
