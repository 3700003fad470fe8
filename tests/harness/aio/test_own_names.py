"""A simulated program may have its own `faults`, `checkers` or `harness`."""

import pytest

import knhk
from tests.further_cases import nightly
from tests.harness.aio.programs_here import ACTIONS, a_program

OWN = "STARTS = []\nclass Message:\n    pass\n"
ADAPTER = """
import importlib, pickle
import knhk
import {module} as own
from harness.subjects.adapter.adapter import Host

async def start(node):
    import {module} as late

    assert late is own is importlib.import_module("{module}")
    assert type(pickle.loads(pickle.dumps(own.Message()))) is own.Message
    assert isinstance(node, Host) and knhk.Host is Host
    own.STARTS.append(node.name)
    assert own.STARTS == [node.name], "two lives share a module"
    print("started")
    return Actions()
"""


@pytest.mark.parametrize(
    "module", ["faults", "harness.run", *nightly("checkers", "harness", "faults.planned", "checkers.history")]
)
def test_each_life_gets_the_programs_own_module(tmp_path, module):
    file = tmp_path / f"{module.replace('.', '/')}.py"
    if "." in module:
        file.parent.mkdir()
        file.with_name("__init__.py").touch()
    file.write_text(OWN)
    campaign = knhk.campaign(
        "restart",
        cluster={"nodes": 2, "deadline_s": 0.5},
        load={"duration_s": 0.5},
        workloads=[{"type": "gset", "rate": 20}],
        faults=[{"fault": "kill", "pick": 1, "start_s": 0.2, "duration_s": 0.1}],
    )
    subject = a_program(tmp_path, ADAPTER.format(module=module) + ACTIONS)
    result = knhk.run(campaign, subject=subject, store=tmp_path / "store")
    lines = [event.data["text"] for event in result.history.events if getattr(event, "name", "") == "log"]
    assert lines == ["started"] * 3
    anomalies = {anomaly.name for checked in result.verdict.results for anomaly in checked.anomalies}
    assert "lost-write" in anomalies  # the set does not replicate, and our checkers still judge it
