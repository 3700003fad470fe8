"""One run of test commands in a container, in which each way to end occurs."""

import json
import shutil
import subprocess
from contextlib import closing
from pathlib import Path

import pytest

from harness.backends.containers.runner import engines
from harness.backends.containers.tools import tool_options
from harness.backends.docker.engine import connect
from harness.fit.fit import RunTarget, plan_for
from harness.plan.campaign import campaign_from
from harness.run.execution import execute
from harness.run.records.store import RunDirectory
from harness.subjects.subject import read_subject

pytestmark = pytest.mark.containers(problem=engines.why_no_runner())

BROKEN = {"assert_type": "always", "message": "it adds up", "hit": True, "must_hit": True, "condition": False}
COMMANDS = {
    "first_prepare": "touch /tmp/prepared",
    "serial_driver_hang": "test -e /tmp/prepared && sleep 601 & wait $!",
    "helper_never": "exit 1",
    "finally_never": "exit 1",  # the drivers are interrupted
    "eventually_check": f"""
        echo '{json.dumps({"antithesis_assert": BROKEN})}' >>$ANTITHESIS_OUTPUT_DIR/sdk.jsonl
        echo "drivers left: $(cat /proc/[0-9]*/cmdline | tr '\\0' ' ' | grep -c 'sleep 60[1]')"
        exit 3""",
}
CAMPAIGN = {
    "name": "one-kill",
    "shows": "The commands pass.",
    "load": {"duration_s": 8},
    "workloads": [{"type": "drivers"}],
    "faults": [{"fault": "kill", "nodes": [0], "start_s": 1.5, "duration_s": 0.2}],
}


@pytest.fixture
def subject(tmp_path):
    if not shutil.which("docker") or subprocess.run(["docker", "compose", "version"], capture_output=True).returncode:
        pytest.skip("Docker Compose is not installed")
    if not Path("/bin").is_symlink():
        pytest.skip("containers: the project needs a machine with a merged /usr")
    (tmp_path / "main").mkdir()
    for name, script in COMMANDS.items():
        (tmp_path / "main" / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / "main" / name).chmod(0o755)
    with closing(connect()) as client:
        service = {"image": tool_options(client)["image"], "volumes": ["/usr:/usr:ro"]}
    signal = """echo '{"antithesis_setup": {"status": "complete"}}' >>$$ANTITHESIS_SDK_LOCAL_OUTPUT"""
    volumes = [*service["volumes"], "./main:/opt/antithesis/test/v1/main:ro"]
    services = {
        "box": service | {"command": ["sleep", "600"], "volumes": volumes, "user": "1000"},
        "setup": service | {"command": ["sh", "-c", signal], "user": "1000"},
    }
    (tmp_path / "compose.yaml").write_text(json.dumps({"services": services}))
    (tmp_path / "subject.toml").write_text('name = "box"\ncompose = "compose.yaml"\ntimeout_s = 4\n')
    return read_subject(tmp_path / "subject.toml")


def test_interrupted_drivers_are_no_failures_but_the_final_command_is(subject, tmp_path):
    plan = plan_for(campaign_from(CAMPAIGN, source="own"), 0, RunTarget("docker", subject), source="own")
    run = execute(plan, backend="docker", subject=subject, directory=RunDirectory(tmp_path / "run"))

    errors = {op.complete.error for op in run.evidence.operations if op.outcome == "info"}
    assert {"its container ended or was paused meanwhile", "it has not ended within 4 s (timeout_s)"} <= errors
    assert [anomaly.message for result in run.verdict.results for anomaly in result.anomalies] == [
        "main/eventually_check on box exited with 3; its last output: 'drivers left: 0'",
        'box broke the assertion "it adds up"',
    ]
    assert "--- main/first_prepare: exit 0" in (run.path / "nodes/box/commands.log").read_text()
