"""Audit: each correct node of the simulated reference mesh keeps the rules of its own modules.

    `forgotten-at-restart`  a restart, a checkpoint or compaction has lost something that the node knew
    `wrong-index`           an index, a sum or a hash differs from its recomputation, or a buffer is over its limit
    `wrong-frame`           a frame has a wrong number or content, or a replayed frame was taken
    `wrong-release`         an effect left before its records were durable, or never, or a timer is out of step
    `wrong-gossip`          a push or a pull got another answer than the protocol gives
    `wrong-quota`           a peer got more than its quota, or was refused within its quota
    `wrong-standing`        a peer's score, dormancy or dialling does not follow from its frames
    `wrong-selection`       a gossip round has too few near peers, or the near peers are the wrong ones
    `wrong-reachability`    the round trips or the partition state do not follow from the echoes
    `wrong-vote`            a node voted without enrolment, or left out a proposal, a vote or a certificate
    `wrong-discovery`       a node left out a hello or a peer record, or dialled or forgot a silent peer wrongly
    `wrong-answer`          a request was wrongly taken, refused or answered
    `wait-ends-early`       a wait for the peers ended before they had the writes, or before this node had theirs
    `wait-never-ends`       a wait for the peers did not end on a working network

Gossip repairs most mistakes before the final reads.  So the simulator checks these rules inside the nodes, and records
each broken rule.  The result is unknown if the audit itself has failed.

Cannot see: real nodes, other subjects, and Byzantine nodes.  The steps of only some nodes of a run are followed.

For maintainers: `harness/backends/simulator/audit/` has the rules.  data["cause"] tells them apart.  Complexity: O(1)
an event.
"""

from __future__ import annotations

from enum import StrEnum

from checkers.checker import Checker, Options
from checkers.evidence.evidence import Evidence, Told
from checkers.traits import Traits
from checkers.verdict import Anomaly, CheckResult, result

NAME = "audit"
BROKEN = "audit-rule-broken"
FAILED = "audit-failed"


class Finding(StrEnum):
    """The anomalies.  Each stands for one family of rules."""

    RESTART = "forgotten-at-restart"
    INDEX = "wrong-index"
    FRAME = "wrong-frame"
    RELEASE = "wrong-release"
    GOSSIP = "wrong-gossip"
    QUOTA = "wrong-quota"
    STANDING = "wrong-standing"
    SELECTION = "wrong-selection"
    REACHABILITY = "wrong-reachability"
    VOTE = "wrong-vote"
    DISCOVERY = "wrong-discovery"
    ANSWER = "wrong-answer"
    EARLY_WAIT = "wait-ends-early"
    ENDLESS_WAIT = "wait-never-ends"


def check(evidence: Evidence, options: Options) -> CheckResult:
    anomalies = [_anomaly(told) for told in evidence.told(BROKEN)]
    unknown = [f"the audit of node {told.node} has failed: {told.data['error']}" for told in evidence.told(FAILED)]
    return result(NAME, anomalies, unknown=unknown)


def _anomaly(told: Told) -> Anomaly:
    data = told.data
    where = f'a copy of node {told.node} in the drill "{data["drill"]}"' if data["drill"] else f"node {told.node}"
    detail = f": {data['detail']}" if data["detail"] else ""
    message = f'{where} broke the rule "{data["rule"]}"{detail}'
    return Anomaly(data["finding"], message, [told.number], {"node": told.node, "cause": data["rule"]})


CHECKER = Checker(
    name=NAME,
    check=check,
    anomalies=tuple(finding.value for finding in Finding),
    usual=lambda run: False,
    only_simulated="only the simulator can see inside the nodes",
    on_events=(BROKEN, FAILED),
    traits=Traits(has_causes=True),
)
