"""Join, leave, restore, upgrade, failing disks, strangers, small frames and discovery, on real nodes."""

import shutil
from pathlib import Path

import pytest

from checkers.history import FaultEvent
from harness.fit.fit import RunTarget, plan_for
from harness.fit.runnable.obstacles import plan_obstacles
from harness.plan.campaign import parse_campaign
from harness.plan.plan import Plan
from harness.run.execution import Result, execute
from harness.subjects.subject import REFERENCE, Subject, read_subject
from tests.harness.backends.docker_here import needs_docker

STRANGER = '{ fault = "stranger", nodes = [2], start_s = 0.3, duration_s = 1.0 },'
CHURN = """
{ fault = "disk", nodes = [0], start_s = 0.3, duration_s = 1.5 },
{ fault = "restore", nodes = [1], start_s = 0.2, duration_s = 1.5 },
{ fault = "join", nodes = [3], start_s = 0.5 },
{ fault = "leave", nodes = [4], start_s = 2.0 },
"""


def plan(subject: Subject, faults: str, cluster: str, seconds: float = 4.0) -> Plan:
    text = f"""
    name = "x"
    shows = "churn"
    cluster = {{ {cluster}, deadline_s = 30 }}
    load = {{ duration_s = {seconds} }}
    workloads = [{{ type = "gset", rate = 20 }}]
    faults = [{faults}]
    """
    return plan_for(parse_campaign(text.encode(), source="x"), 0, RunTarget("local", subject), source="x")


def a_class(directory: Path, name: str, more: str = "") -> Subject:
    shutil.copy(Path(__file__).with_name("living_set.py"), directory)
    text = f'name = "set"\npython = "living_set:{name}"\ntypes = ["gset"]\ntakes = ["digests"]\n{more}'
    (directory / "subject.toml").write_text(text)
    return read_subject(directory / "subject.toml")


def proofs(result: Result) -> dict[str, dict]:
    kinds = {entry.id: entry.fault for entry in result.history.header.faults}
    events = [event for event in result.history.events if isinstance(event, FaultEvent)]
    return {kinds[event.fault]: event.evidence for event in events if event.stage == "lifted"}


def anomalies(result: Result) -> list:
    return [anomaly for checked in result.verdict.results for anomaly in checked.anomalies]


@pytest.mark.parametrize("backend", ["local", pytest.param("docker", marks=needs_docker)])
def test_each_fault_hits_the_reference_mesh_and_harms_nothing(backend: str) -> None:
    result = execute(
        plan(REFERENCE, CHURN + STRANGER, "nodes = 5", 8.0 if backend == "docker" else 5.0), backend=backend
    )
    found = proofs(result)
    assert {kind for kind in found if found[kind]["bites"]} == {"disk", "restore", "join", "leave", "stranger"}
    assert found["disk"]["ended"] == 1
    assert not anomalies(result)


@pytest.mark.real_nodes
def test_a_class_discovers_its_peers_handles_its_disk_and_is_replaced(tmp_path: Path) -> None:
    subject = a_class(tmp_path, "Node", 'previous = "living_set:Old"\noffers = ["discovery", "members"]')
    more = '{ fault = "small-frames", bytes = 9000 }, '
    more += '{ fault = "upgrade", to = "previous", nodes = [2], start_s = 0.5, duration_s = 0.1 }'
    result = execute(plan(subject, CHURN + more, "nodes = 5, seeds = [0]"), backend="local", subject=subject)
    found = proofs(result)
    assert len(found) == 6 and all(proof["bites"] for proof in found.values()), found
    assert found["disk"]["ended"] == found["small-frames"]["dropped"] == 0 < found["disk"]["reported"]
    assert any(getattr(event, "error", None) == "the disk fails" for event in result.history.events)
    assert not anomalies(result)


@pytest.mark.real_nodes
def test_a_class_that_takes_the_data_of_a_stranger_is_invalid(tmp_path: Path) -> None:
    subject = a_class(tmp_path, "TakesAnyNetwork")
    result = execute(plan(subject, STRANGER, "nodes = 3"), backend="local", subject=subject)
    assert result.verdict.validity == "invalid" and "987654321002" in str(anomalies(result))


def test_small_frames_of_a_program_are_refused_with_the_reason() -> None:
    reasons = plan_obstacles(plan(REFERENCE, '{ fault = "small-frames", bytes = 60000 }', "nodes = 3"), "local")
    assert "small frames need a class: the relay cannot tell the frames of knhk_mesh apart" in reasons
