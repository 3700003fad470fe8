"""The users' projects of each release since 0.3.0 still give their results, wherever they are unpacked."""

import fcntl
import json
import os
import socket
from contextlib import contextmanager
from pathlib import Path
from xml.etree import ElementTree

import pytest

from harness.backends.docker.engine import problem_here
from harness.cli.parser import main
from harness.nightly.stored_nights import read_nights
from harness.plan.stored_plan import read_plan
from harness.report.write import write_report
from harness.subjects.subject import read_subject
from tests.compose.test_compose import needs_compose
from tests.further_cases import nightly
from tests.harness.disks.nodes import needs_servers
from tests.harness.lockstep.odd_subject import needs_virtual_time
from tests.harness.namespaces.servers_here import needs_namespaces
from tests.released.stored_files import V0_3, V0_4, V0_5, V0_6, V0_7, V0_8, harness_without_shrinking, program, unpack

MADE_IN = Path("/srv/project")
BASE_IMAGE = os.environ.get("BASE_IMAGE") or "knhk-base"  # as for `make images`
NOTES_VALUES = [
    'alone: [["blue"], 3, {"ada:lwwregister": "away"}, [17]]',
    'new node: [["blue"], 3, {"ada:lwwregister": "away"}, [17, 18]]',
    "quorum read: [17, 18]",
]
CAUSAL_BUG = "transactions/writes-follow-reads"
CRASH = "crashes/node-crashed"
DUPLICATE = "set_full/duplicate"
LOST_WRITE = "durability/lost-write"
STALE_READ = "linearizable/not-linearizable"

pytestmark = pytest.mark.skipif(MADE_IN.exists(), reason=f"{MADE_IN} exists, and a replay prefers that stored path")


@pytest.fixture
def project(release, folder, tmp_path, monkeypatch):
    unpack(release, tmp_path)
    monkeypatch.chdir(tmp_path / "programs" / folder)
    return Path.cwd()


def judged(project, *command):
    """Run a command of the harness.  Return its exit code, and its record of the run."""
    code, output = harness_without_shrinking(project, *command, "--json")
    records = [line for line in output.splitlines() if line.startswith("{")]
    assert records, output
    return code, json.loads(records[0])


def case(release, folder, command, anomaly=None, *, marks=()):
    return pytest.param(release, folder, command, anomaly, marks=marks, id=f"{release} {folder} {command}")


def further(*values, marks=()):
    """Return a case for the night."""
    return case(*values, marks=[pytest.mark.nightly, *marks])


@pytest.mark.parametrize(
    ("release", "folder", "command", "anomaly"),
    [
        further(V0_3, "raft", "replay store/swarm-consensus/latest"),
        case(V0_3, "raft", "replay store-log/swarm-consensus/latest"),
        case(V0_3, "queue", "replay store/swarm-consensus/latest/smallest", "queue/lost"),
        further(V0_3, "threads", "replay store/cut/latest"),
        further(V0_4, "maelstrom", "replay store-correct/cut/latest", marks=[needs_virtual_time]),
        further(V0_4, "maelstrom", "replay store/cut/latest", LOST_WRITE, marks=[needs_virtual_time]),
        case(V0_4, "maelstrom", "replay store/cut/latest/smallest", LOST_WRITE, marks=needs_virtual_time),
        case(V0_4, "causal", "replay store/bridge/latest"),
        case(V0_4, "causal", "replay store-bug/bridge/latest", CAUSAL_BUG),
        further(V0_4, "causal", "replay store-bug/bridge/latest/smallest", CAUSAL_BUG),
        further(V0_4, "server", "replay store/power/latest", marks=needs_servers),
        case(V0_4, "compose", "check store/restart/latest"),
        case(V0_5, "ambush", "replay store/ambush/latest", STALE_READ),
        further(V0_5, "ambush", "replay store/ambush/latest/smallest", STALE_READ),
        case(V0_5, "files", "replay store/crashes/latest"),
        case(V0_5, "files", "check store-bug/crashes/latest", LOST_WRITE),
        further(V0_5, "files", "replay store-bug/crashes/latest/smallest", LOST_WRITE),
        further(V0_5, "files", "replay store/upkeep/latest"),
        case(V0_5, "large", "check store/slow/latest"),
        further(V0_5, "large", "replay store/slow/latest"),
        further(V0_5, "maelstrom", "replay store/maelstrom-test/latest", marks=[needs_virtual_time]),
        further(V0_5, "maelstrom", "run maelstrom-test", marks=[needs_virtual_time]),
        further(V0_6, "lies", "replay store/liar/latest"),
        case(V0_6, "lies", "replay store-bug/lie/latest", CRASH),
        further(V0_6, "lies", "replay store-bug/lie/latest/smallest", CRASH),
        further(V0_6, "lies", "run lie.toml --subject subject.toml"),
        case(V0_6, "scenes", "replay store/scenes/latest"),
        further(V0_6, "scenes", "run scenes.toml --subject subject.toml"),
        further(V0_6, "reset", "replay store/reset/latest", DUPLICATE),
        further(V0_6, "reset", "replay store/reset/latest/smallest", DUPLICATE),
        case(V0_6, "packed", "replay .", DUPLICATE),
        further(V0_6, "latency", "replay store/burst/latest"),
        further(V0_6, "latency", "replay store-bug/burst/latest", "latency/slow-recovery"),
        further(V0_7, "jobs", "replay store/jobs/latest"),
        further(V0_7, "jobs", "run jobs.toml --subject subject.toml"),
        case(V0_7, "jobs", "replay store-bug/jobs/latest", "job-queue/repeated-job"),
        case(V0_7, "known", "replay store/power/latest", LOST_WRITE),
        further(V0_7, "web", "replay store/http/latest"),
        case(V0_7, "web", "replay store/names/latest"),
        further(V0_7, "web", "replay store-bug/http/latest", LOST_WRITE),
        further(V0_7, "web", "replay store-bug/names/latest", "recovery/not-recovered"),
        case(V0_7, "packed", "replay .", LOST_WRITE),
        further(V0_7, "script", "replay store/test_tickets/latest", marks=[needs_namespaces]),
        case(V0_8, "drawn", "replay store/swarm-scenes/latest"),
        case(V0_8, "drawn", "replay store/partial-faults/latest"),
    ],
)
def test_a_run_keeps_its_verdict(project, command, anomaly):
    code, record = judged(project, *command.split())
    if anomaly is None:
        assert code == 0, record
    else:
        assert code == 1 and anomaly in record["anomalies"], record


@pytest.mark.parametrize(("release", "folder"), [(one, ".") for one in (V0_3, V0_4, V0_5, V0_6, V0_7, V0_8)])
def test_each_stored_plan_and_subject_is_read(project):
    """This includes the files of the runs that replay only at night."""
    assert [read_plan(file) for file in project.rglob("plan.json")]
    assert [read_subject(file) for file in project.glob("*/subject.toml") if file.parent.name != "compose"]


@needs_compose
@pytest.mark.parametrize(("release", "folder"), [(V0_4, "compose")])
def test_the_subject_of_a_compose_project_is_read(project):
    assert read_subject(project / "subject.toml").roles


@pytest.mark.parametrize(("release", "folder"), [(V0_4, "night"), (V0_5, "night")])
def test_the_line_of_a_stored_night_is_read(project):
    (night,) = read_nights(project / "store/nights")
    assert night.failures


@pytest.mark.nightly
@needs_compose
@pytest.mark.containers(problem=problem_here((BASE_IMAGE,)))
@pytest.mark.parametrize(("release", "folder"), [(V0_4, "compose")])
def test_the_run_of_a_compose_project_replays_in_containers(project, monkeypatch):
    monkeypatch.setenv("BASE", BASE_IMAGE)
    code, output = program(project, "harness", "replay", "store/restart/latest")
    assert code == 0, output


@pytest.mark.parametrize(("release", "folder"), [(V0_4, "compose")])
def test_the_report_of_a_compose_project_names_its_services(project):
    pages = write_report(project / "store").parent.glob("*.html")
    assert any("store2" in page.read_text() for page in pages)


@pytest.mark.parametrize(
    ("release", "folder", "command", "exit_code"),
    [
        (V0_3, "queue", "report store", 0),
        (V0_4, "causal", "check smallest.edn --model rw-register --consistency-models causal", 1),
        (V0_4, "causal", "check smallest.edn --model rw-register --consistency-models read-atomic", 0),
        (V0_4, "night", "report store/nights/latest", 0),
        (V0_5, "night", "report store/nights/latest", 0),
    ],
)
def test_stored_files_are_read(project, command, exit_code):
    assert main(command.split()) == exit_code


@pytest.mark.parametrize(
    ("release", "folder", "command", "exit_code", "expected"),
    [
        (V0_3, "transactions", "pytest", 0, "2 passed"),
        *nightly((V0_3, "roles", "harness list --subject subject.toml", 0, "redis-lock")),
        (V0_4, "night", "pytest corpus", 1, "writes-follow-reads"),
        (V0_5, "night", "pytest corpus", 1, "lost-write"),
        (V0_7, "known", "pytest corpus", 1, "1 failed, 1 xfailed"),
        (V0_8, "known", "pytest corpus", 1, "1 failed, 1 xfailed"),
        (V0_8, "drawn", "harness join shard1 shard2 --store joined", 0, ""),
        (V0_7, "model", "harness check went-back.jsonl --model lossy:COUNTER", 1, "invalid"),
        *nightly(
            (V0_7, "model", "harness check dropped.jsonl --model lossy:COUNTER", 0, "valid"),
            (V0_7, "known", "harness sweep restart --seeds 0", 0, "accepted"),
        ),
        pytest.param(V0_7, "script", "pytest", 0, "1 passed", marks=[pytest.mark.nightly, needs_namespaces]),
    ],
)
def test_tests_and_subjects_give_their_results(project, command, exit_code, expected):
    code, output = program(project, *command.split())
    assert code == exit_code and expected in output, output


@pytest.mark.parametrize(("release", "folder"), [(V0_6, "packed")])
def test_a_packed_failure_is_shown(project, capsys):
    assert main(["show", "."]) == 0
    assert "duplicate" in capsys.readouterr().out


@pytest.mark.nightly
@pytest.mark.parametrize(("release", "folder"), [(V0_6, "latency")])
def test_a_sweep_writes_its_campaign_as_a_junit_case(project):
    command = "sweep burst.toml --seeds 0 --subject repaired.toml --backend sim --junit junit.xml"
    code, output = program(project, "harness", *command.split())
    assert code == 0, output
    assert ElementTree.parse(project / "junit.xml").find(".//testcase[@name='burst']") is not None


@pytest.mark.nightly
@pytest.mark.parametrize(
    ("release", "folder", "totals"), [(V0_6, "laws", "1 failed, 2 passed"), (V0_7, "laws", "2 failed, 3 passed")]
)
def test_the_laws_fail_only_the_wrong_program(project, totals):
    code, output = program(project, "pytest", "--junitxml=junit.xml")
    assert code == 1 and totals in output, output
    for failed in ElementTree.parse(project / "junit.xml").findall(".//testcase[failure]"):
        assert failed.get("name").startswith("test_wrong") and "LawBroken" in failed.find("failure").get("message")


@pytest.mark.parametrize(
    ("release", "folder", "campaign"), [(V0_5, "night", "crashes"), *nightly((V0_4, "night", "bridge"))]
)
def test_the_next_nightly_run_knows_the_stored_failure(project, campaign):
    """A failure is new if no earlier line of nights.jsonl has its fingerprint."""
    code, output = program(project, "harness", "nightly", "--for", "4s", "--backend", "sim")
    assert code == 1, output
    stored, latest = map(json.loads, (project / "store/nights/nights.jsonl").read_text().splitlines())
    (known,) = (failure for failure, place in stored["seen_in"].items() if place == [campaign, "sim"])
    assert known in latest["failures"]


@contextmanager
def locked(path):
    """Two releases have the same ports, so parallel workers take turns."""
    with path.open() as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield


def is_free(port):
    with socket.socket(type=socket.SOCK_DGRAM) as probe:
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
    return True


@pytest.mark.real_nodes
@pytest.mark.parametrize(
    ("release", "folder", "ports", "node_id"),
    [
        (V0_5, "mesh", (17301, 17302, 17303), "dae5d5b0be63"),
        (V0_6, "mesh", (17311, 17312, 17313), "4bc2bbb9de72"),
        (V0_7, "mesh", (17321, 17322, 17323), "11f6a650fcf6"),
        (V0_8, "mesh", (17321, 17322, 17323), "01973ff1f4f5"),
    ],
)
def test_a_program_that_embeds_the_mesh_has_its_data(project, ports, node_id):
    """The ports are fixed, because the nodes have stored each other's addresses."""
    with locked(Path(__file__)):
        if not all(map(is_free, ports)):
            pytest.skip(f"another program uses one of the ports {ports}")
        code, output = program(project, "notes")
    expected = [f"id: {node_id}", *NOTES_VALUES]
    assert code == 0 and output.splitlines()[: len(expected)] == expected, output
