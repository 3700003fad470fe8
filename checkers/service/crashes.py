"""Crashes: no node ends by itself, and all end without error at the end of the run.

    `node-crashed`  a node died, and no fault of the harness killed it. The backend reports it as the event "crashed",
                    with the last output of the process.
    `bad-exit`      after the run, a node was asked to end, and did so with an error or too late

Each anomaly has data["cause"], which tells different crashes apart (`causes`).

Complexity: O(1) an event.  Cannot see: a node that hangs (see `availability`), or one that a supervisor restarts before
the backend looks.
"""

from __future__ import annotations

from checkers.checker import Checker, Options
from checkers.evidence.evidence import Evidence, Told
from checkers.service.causes import cause
from checkers.verdict import Anomaly, CheckResult, result

NAME = "crashes"
ENDS = {"crashed": ("node-crashed", "crashed"), "bad-exit": ("bad-exit", "did not end well when it was asked to")}


def check(evidence: Evidence, options: Options) -> CheckResult:
    """Invalid with any crash.  Unknown if no node was seen to start."""
    anomalies = [_anomaly(one) for one in evidence.told(*ENDS) if one.node in evidence.correct]
    starts = len([*evidence.told("started")])
    unknown = [] if starts else ["no node was seen to start"]
    return result(NAME, anomalies, unknown=unknown, figures={"starts": starts})


def _anomaly(end: Told) -> Anomaly:
    name, how = ENDS[end.name]
    error = str(end.data.get("error", "no reason is known"))
    return Anomaly(name, f"node {end.node} {how}: {error}", [end.number], {"node": end.node, "cause": cause(error)})


CHECKER = Checker(name=NAME, check=check, anomalies=("node-crashed", "bad-exit"))
