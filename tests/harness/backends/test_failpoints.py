"""Triggers on real nodes: a node of the test launcher stands still at its failpoint until the fault is in force."""

import sys
from pathlib import Path

import msgspec
import pytest

from checkers.history import FaultEvent
from harness.fit.runnable.obstacles import plan_obstacles
from harness.plan.campaign import parse_campaign
from harness.plan.compiler import compile_campaign
from harness.run.execution import execute
from harness.run.records.store import RunDirectory
from harness.subjects.subject import CONFIG, REFERENCE

LAUNCHER = Path(__file__).resolve().parents[2] / "planted_bugs" / "launch.py"
SUBJECT = msgspec.structs.replace(
    REFERENCE,
    command=(sys.executable, str(LAUNCHER), "nothing", "node", "run", "--config", CONFIG),
    offers=(*REFERENCE.offers, "failpoints"),
)
CAMPAIGN = b"""
name = "failpoints"
shows = "that a trigger strikes at its very step"
[cluster]
nodes = 3
[load]
# Two of three nodes stand still for a time.  The clients must catch up afterwards, also on a busy machine.
duration_s = 10.0
[[workloads]]
type = "gset"
rate = 20
[[faults]]
fault = "kill"
nodes = [0]
after = { after = "persist", node = 0, count = 17 }
duration_s = 0.5
[[faults]]
fault = "pause"
nodes = [1]
after = { after = "send", node = 1, count = 40 }
duration_s = 0.5
[[faults]]
fault = "cut"
shape = "isolate-one"
after = { after = "accept", node = 2, count = 5 }
duration_s = 0.7
[[checks]]
name = "availability"
options = { ok_min = 0.5 }
"""


@pytest.mark.real_nodes
def test_triggers_strike_and_let_the_node_go_on(tmp_path: Path) -> None:
    plan = compile_campaign(parse_campaign(CAMPAIGN, source="x"), 1, source="x")
    assert plan_obstacles(plan, "local", SUBJECT) == []
    (reason,) = plan_obstacles(plan, "local")
    assert "trigger" in reason
    directory = RunDirectory.in_store(tmp_path, "failpoints", 1)
    outcome = execute(plan, backend="local", subject=SUBJECT, directory=directory)
    assert outcome.verdict.validity == "valid", outcome.verdict
    told: dict[str, list[str]] = {}
    for event in outcome.history.events:
        if isinstance(event, FaultEvent):
            told.setdefault(event.fault, []).append(event.stage)
    assert told == {one.id: ["injected", "observed", "lifted"] for one in plan.faults}
