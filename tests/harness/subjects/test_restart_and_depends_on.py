"""A role waits for another one and is started again as in Compose, and no policy hides a node that stays down."""

import shutil
from contextlib import closing
from pathlib import Path

import pytest
from msgspec.structs import replace

import knhk
from checkers.checker import Options
from checkers.history import FaultEntry, FaultEvent
from checkers.service.crashes import check
from harness.backends.docker.engine import NODE_IMAGE, connect
from harness.backends.registry import BACKENDS
from harness.explain.summary import summary_lines
from harness.subjects.exit_advice import missing_policies
from harness.subjects.subject import Subject, read_subject
from harness.support.errors import BadInput, NotStarted
from tests.checkers.histories import evidence, header
from tests.checkers.service.test_crashes import event
from tests.harness.namespaces.servers_here import needs_namespaces
from tests.harness.subjects.test_start_in_turn import SUPERVISED

APP = Path(__file__).with_name("fragile_app.py")
SERVER = """
import json, pathlib, sys, fragile_app
from fragile_app import Client
def files(node):
    return {"app.py": pathlib.Path(fragile_app.__file__).read_text()}
def command(node):
    python = node.options.get("python", sys.executable)
    return [python, "-IS", "app.py", node.role, json.dumps(node.options), node.of_role("db")[0].ip]
"""
KILL = {"fault": "kill", "role": "db", "start_s": 1.5, "duration_s": 1.5}
PAUSE = {"fault": "pause", "role": "app", "start_s": 1.8, "duration_s": 1.5, "required": False}
KILL_APP = {"fault": "kill", "role": "app", "start_s": 1.8, "duration_s": 0.2}
WAITS, ALWAYS = 'depends_on = ["db"]\n', 'restart = "always"\n'
HEALTHY = 'depends_on.db.condition = "service_healthy"\n'
EVERYWHERE = pytest.mark.parametrize(
    "place",
    [
        "asyncio-sim",
        pytest.param("server-sim", marks=[*SUPERVISED, pytest.mark.nightly]),
        pytest.param("asyncio-local", marks=[needs_namespaces, pytest.mark.nightly]),
        pytest.param("server-local", marks=[needs_namespaces, pytest.mark.nightly]),
        pytest.param("image-docker", marks=[pytest.mark.containers, pytest.mark.nightly]),
    ],
)


def python_image():
    if problem := BACKENDS["docker"].setup_obstacle(Subject(name="own", adapter="server.py")):
        pytest.skip(problem)
    with closing(connect()) as client:
        if not (found := client.images.list(NODE_IMAGE)):
            pytest.skip(f"no image {NODE_IMAGE}")
        return found[0].id  # only its Python is used, so any build will do


def a_subject(directory, app, *, top="", options="", kind="asyncio"):
    shutil.copy(APP, directory)
    (directory / "server.py").write_text(SERVER)
    adapter = APP.name if kind == "asyncio" else "server.py"
    if kind == "image":
        top, options = f'{top}\nimage = "{python_image()}"', f'{options}\npython = "python3"'
    file = directory / "subject.toml"
    roles = f"[roles.db]\n[roles.app]\nload = false\n{app}"
    file.write_text(f'name = "own"\nadapter = "{adapter}"\ntypes = ["gset"]\n{top}\n[options]\n{options}\n{roles}')
    return file


def run(directory, app, *faults, place="asyncio-sim", duration_s=4, **subject):
    kind, backend = place.split("-")
    load = {"load": {"duration_s": duration_s}, "workloads": [{"type": "gset", "rate": 5}], "fit": {"enabled": True}}
    campaign = knhk.campaign("away", faults=list(faults), **load)
    file = a_subject(directory, app, kind=kind, **subject)
    return knhk.run(campaign, subject=file, backend=backend, store=directory / "store")


def crashes(result):
    """A task that calls `sys.exit` has also failed, unless a policy starts its node again."""
    anomalies = (anomaly for found in result.verdict.results for anomaly in found.anomalies)
    return [anomaly for anomaly in anomalies if anomaly.name != "task-failed"]


def exits(result):
    return [event.data["starting"] for event in result.history.events if getattr(event, "name", "") == "exited"]


@EVERYWHERE
def test_a_role_waits_for_a_slow_database_and_outlasts_its_kill(tmp_path, place):
    result = run(tmp_path, WAITS + ALWAYS, KILL, place=place, options="slow_s = 2")
    assert result.verdict.validity == "valid"
    assert len(exits(result)) >= 2
    assert any("exits under a restart policy: node 1" in line for line in summary_lines(result.history, result.verdict))


@EVERYWHERE
def test_faults_hit_a_node_between_two_starts(tmp_path, place):
    later_pause = {**PAUSE, "start_s": 2.6}
    result = run(tmp_path, ALWAYS, {**KILL, "duration_s": 3}, KILL_APP, later_pause, place=place, duration_s=6)
    assert result.verdict.validity == "valid"


@EVERYWHERE
def test_a_node_that_never_comes_back_has_crashed(tmp_path, place):
    (crash,) = crashes(run(tmp_path, WAITS + ALWAYS, KILL, place=place, options='bug = "never-back"'))
    assert "stays down" in crash.message


@EVERYWHERE
def test_a_crash_without_a_policy_names_the_key(tmp_path, place):
    result = run(tmp_path, HEALTHY, KILL, place=place, options="slow_s = 2")
    assert [crash.name for crash in crashes(result)] == ["node-crashed"]
    assert 'restart = "always" into [roles.app]' in "\n".join(summary_lines(result.history, result.verdict))


@pytest.mark.parametrize(
    ("app", "options", "is_valid"),
    [
        ('restart = "unless-stopped"', "code = 0", True),
        ('restart = "on-failure"', "code = 1", True),
        ('restart = "on-failure"', "code = 0", False),
        ('restart = "on-failure:9"', "", True),
        ('restart = "on-failure:1"', "", False),
        ('restart = "no"', "", False),
        (ALWAYS, 'bug = "never-back"\nlives_s = 5', False),
    ],
)
def test_each_policy(tmp_path, app, options, is_valid):
    found = crashes(run(tmp_path, WAITS + app, KILL, options=options, duration_s=10))
    assert [crash.name for crash in found] == ([] if is_valid else ["node-crashed"])
    assert not any("advice" in crash.data for crash in found)


@pytest.mark.parametrize("lives_s", [0.2, 3.5])
def test_a_policy_hides_no_crash_loop(tmp_path, lives_s):
    found = crashes(run(tmp_path, WAITS + ALWAYS, options=f'bug = "calm"\nlives_s = {lives_s}'))
    assert {(crash.name, crash.data["node"]) for crash in found} == {("node-crashed", 1)}


def test_the_policy_of_the_file_holds_for_each_role_and_runs_repeat(tmp_path):
    first, second = (run(tmp_path, "", KILL, PAUSE, top=ALWAYS, options="slow_s = 2") for _ in range(2))
    assert first.verdict.validity == "valid" and exits(first)[0] is True
    assert first.trace_hash == second.trace_hash


@pytest.mark.parametrize(
    ("app", "names_depends_on"), [("", True), ('depends_on.db.condition = "service_started"', False)]
)
def test_a_start_before_the_database_names_the_keys(tmp_path, app, names_depends_on):
    with pytest.raises(NotStarted, match=r"node 1 .*ended while starting") as failure:
        run(tmp_path, app, options="slow_s = 2")
    advice = failure.value.__notes__[-1]
    assert "restart" in advice and "[roles.app]" in advice
    assert ("depends_on" in advice) == names_depends_on


@EVERYWHERE
def test_the_wait_for_health_has_an_end(tmp_path, place):
    with pytest.raises(NotStarted, match=r"node 0 .*is not healthy after 3 s, so app cannot start"):
        run(tmp_path, HEALTHY, place=place, top="start_s = 3", options="slow_s = 99")


def test_a_list_waits_only_for_start_s(tmp_path):
    result = run(tmp_path, WAITS + ALWAYS, top="start_s = 3", options="slow_s = 4")
    assert result.verdict.validity == "valid"
    assert exits(result) and all(exits(result))


@pytest.mark.parametrize(
    ("app", "problem"),
    [
        ('restart = "sometimes"', "roles.app.restart: is 'sometimes'"),
        ('restart = "always:3"', "roles.app.restart: is 'always:3'"),
        ('depends_on = ["dbb"]', "roles.app.depends_on: 'dbb' is no role"),
        ('depends_on = ["app"]', "its own role"),
        ('depends_on = ["x"]\n[roles.x]\ndepends_on = ["app"]', "cycle.*app -> x -> app"),
        ('depends_on.db.condition = "healthy"', "roles.app.depends_on.db.condition: is 'healthy'"),
        ('depends_on.db.condition = "service_completed_successfully"', "init_commands"),
    ],
)
def test_bad_values_get_one_line(tmp_path, app, problem):
    with pytest.raises(BadInput, match=problem):
        read_subject(a_subject(tmp_path, app))


def test_nodes_without_roles_get_advice_only_if_another_node_was_away(tmp_path):
    file = a_subject(tmp_path, "")
    file.write_text(file.read_text().partition("[roles.db]")[0])
    cut = FaultEntry("cut-0", "cut", True, links=((0, 1),))
    head = replace(header(), faults=[cut], missing_policies=missing_policies(read_subject(file), 3))
    crash, injected = event(1, "crashed", error="exit 1: no quorum"), FaultEvent(fault="cut-0", stage="injected", t=1)
    calm, cut_off = (check(evidence(head, events), Options()).anomalies[0] for events in ([crash], [injected, crash]))
    assert "advice" not in calm.data
    assert cut_off.data["advice"].endswith('restart = "always" into subject.toml')
