"""Whole runs of simulated projects: faults, restarts, test commands, and exact repeats."""

import re
import shutil

import pytest
from msgspec.structs import replace

import knhk
from harness.fit.availability.service_stops import POOR_NETWORK, why_service_may_stop
from harness.fit.fit import RunTarget, plan_for
from harness.plan.bundled import bundled
from harness.plan.campaign import parse_campaign, read_campaign
from harness.plan.commands import DIRECTORY
from harness.run.extra_runs import failed_start
from harness.search.seeds.seed import run_seed
from harness.subjects.subject import read_subject
from harness.support.errors import NotStarted
from tests.harness.simulated_containers.busybox import (
    CAMPAIGN,
    CLIENT,
    SERVE,
    STORE,
    anomalies_of,
    check,
    log_of,
    needs_busybox,
    script,
)
from tests.harness.subjects.images.archives import file

pytestmark = needs_busybox
POWER_LOSS = '{ fault = "kill", role = "store", disk = "lose-unsynced", start_s = 0.7, duration_s = 0.1 }'
KILL_WORKER = '{ fault = "kill", role = "worker", start_s = 0.3, duration_s = 0.1 }'
DRIVERS = CAMPAIGN.replace('{ type = "gset", objects = 1, clients = 1, rate = 12 }', '{ type = "drivers" }')
SIGNAL = """echo '{"antithesis_setup": {"status": "complete"}}' >>$ANTITHESIS_OUTPUT_DIR/sdk.jsonl"""


@pytest.mark.smoke
def test_a_project_that_syncs_survives_a_power_loss_and_is_told_of_the_risk_once(project, capsys):
    project.write({})
    assert project.run(POWER_LOSS).verdict.validity == "valid"
    assert "the simulator is no sandbox" in capsys.readouterr().err
    project.run(campaign=CAMPAIGN.replace("duration_s = 1", "duration_s = 0.1"))
    assert "sandbox" not in capsys.readouterr().err


def test_a_power_loss_takes_what_a_volume_has_not_synced(project):
    project.write({"store": STORE | {"environment": {}}})
    run = project.run(POWER_LOSS)
    assert "lost-write" in anomalies_of(run)
    assert knhk.replay(run.path, store=project.directory / "store").trace_hash == run.trace_hash


def test_all_that_a_container_learns_repeats_with_a_new_cache(project, own_cache):
    text = """
        touch /etc/new /data/new; echo >>/etc/passwd; mv /etc/new /etc/moved
        ls -lai --full-time / /etc /data /dev/shm; find /bin /etc; stat /etc/passwd; ps; mktemp; ip address; sleep 99
    """
    project.write({"worker": script(text)})
    first = project.run(KILL_WORKER)
    shutil.rmtree(own_cache / "images")
    project.offer_image()
    second = project.run(KILL_WORKER)
    assert "/etc/moved" in log_of(first)
    assert (log_of(first), first.trace_hash) == (log_of(second), second.trace_hash)


def test_a_short_health_check_keeps_its_exit_code(project):
    """With one try, a single lost exit code would make the service unhealthy."""
    workers = script("sleep 99", deploy={"replicas": 8}, healthcheck=check("true", retries=1, interval="3s"))
    project.write({"worker": workers})
    assert "does not wait longer" not in log_of(project.run())


@pytest.mark.parametrize(("disk", "starts"), [("keep", "start 2"), ("wipe", "start 1")])
def test_the_files_outside_of_volumes_outlast_a_kill_but_no_wipe(project, disk, starts):
    project.write({"worker": script("set +x; echo >>/count; echo start $(wc -l </count); sleep 99")})
    run = project.run(KILL_WORKER.replace("start_s", f'disk = "{disk}", start_s'))
    assert [line for line in log_of(run).splitlines() if "start " in line][-1].endswith(starts)


@pytest.mark.parametrize(
    ("text", "restart", "anomalies"),
    [
        ("echo >>/count; [ $(wc -l </count) != 2 ]; sleep 99", "always", set()),
        ("echo >>/count; [ $(wc -l </count) != 2 ]; sleep 99", "no", {"node-crashed"}),
        ("echo >>/count; [ $(wc -l </count) = 1 ]; sleep 99", "always", {"node-crashed"}),
    ],
    ids=["ends-once", "has-no-policy", "keeps-ending"],
)
def test_a_service_that_ends_after_a_kill_is_judged_by_its_restart_policy(project, text, restart, anomalies):
    project.write({"worker": script(text, restart=restart)})
    assert anomalies_of(project.run(KILL_WORKER)) & {"node-crashed"} == anomalies


def test_a_service_that_ends_while_starting_is_told_the_keys_of_its_compose_file(project, monkeypatch):
    monkeypatch.setattr(failed_start, "SEEDS_OF_PROGRAMS", 1)  # no other seed would start
    project.write({"worker": script("exit 1")})
    with pytest.raises(NotStarted) as failure:
        project.run()
    assert re.search("depends_on.*restart: always.*the service worker of compose", failure.value.__notes__[-1])


def test_the_end_of_process_one_also_ends_a_running_health_check(project):
    worker = script("echo >>/count; sleep 0.5; [ $(wc -l </count) != 1 ]; touch /up; sleep 99", restart="always")
    project.write({"worker": worker | {"healthcheck": check("sleep 0.6; test -e /up")}})
    run = project.run()
    assert run.verdict.validity == "valid" and "does not wait longer" not in log_of(run)


def test_a_service_that_runs_only_once_is_named_as_a_job(project):
    project.write({"once": script("true")})
    with pytest.raises(knhk.BadInput, match=r'jobs = \["once"\]'):
        project.run()


def with_commands(project, **commands):
    entries = [
        file(f"{DIRECTORY[1:]}/main/{name}", f"#!/bin/sh -e\n{text}\n".encode(), mode=0o755)
        for name, text in commands.items()
    ]
    project.offer_image(*entries)
    project.write({"store": script(f"{SIGNAL}; sleep 999")}, has_client=False)
    return project.run(campaign=DRIVERS)


@pytest.mark.parametrize(("final", "anomalies"), [("test -s /done", set()), ("test -s /never", {"command-failed"})])
def test_test_commands_run_in_their_container(project, final, anomalies):
    run = with_commands(project, parallel_driver_a="echo >>/done", eventually_b=final)
    assert anomalies_of(run) == anomalies
    assert run.verdict.validity == ("invalid" if anomalies else "valid")


def test_what_a_command_starts_in_the_background_outlives_it(project):
    run = with_commands(
        project,
        first_a="(sleep 0.5; touch /later) >/dev/null 2>&1 &",
        parallel_driver_b="true",
        eventually_c="test -e /later",
    )
    assert run.verdict.validity == "valid"


def test_a_failed_assertion_of_the_sdk_is_found(project):
    assertion = (
        '{"antithesis_assert": {"hit": true, "must_hit": true, "assert_type": "always", "display_type": "Always",'
        ' "message": "balance", "condition": false, "id": "balance"}}'
    )
    driver = f"echo '{assertion}' >>$ANTITHESIS_SDK_LOCAL_OUTPUT"
    assert "assertion-failed" in anomalies_of(with_commands(project, parallel_driver_a=driver, eventually_b="true"))


ADAPTER = f"""
def init_commands(node):
    return ["ln", "-s", "/data/seed", "made"]

def command(node):
    return ["sh", "-c", "cat made; rm -r /data; ln -s $PWD /data; exec {" ".join(SERVE)}"]

def environment(node):
    return node.options
{CLIENT}
"""


@pytest.mark.parametrize(("options", "anomalies"), [('options.SYNC = "yes"', set()), ("", {"lost", "lost-write"})])
def test_the_server_of_an_adapter_runs_in_its_image(project, options, anomalies):
    (project.directory / "adapter.py").write_text(ADAPTER)
    project.subject.write_text(f'name = "box"\nadapter = "adapter.py"\nimage = "box"\ntypes = ["gset"]\n{options}')
    run = project.run(POWER_LOSS.replace('role = "store"', "nodes = [0]"))
    assert anomalies_of(run) == anomalies
    assert "from-the-image" in log_of(run)


def test_a_project_starts_on_a_good_network_in_a_campaign_with_a_very_slow_one(project):
    """The front gives up on its back end after 0.3 s."""
    front = script(f"until timeout 0.3 nc back 80 </dev/null; do sleep 0.1; done; exec {' '.join(SERVE)}")
    project.write({"store": front, "back": script("nc -ll -p 80 -e true")})
    text = f"{CAMPAIGN}network = {{ latency_ms = 300 }}\n[fit]\n"
    campaign = parse_campaign(text.encode(), source="far")
    campaign = replace(campaign, is_bundled=True, fit=replace(campaign.fit, enabled=True))
    result = run_seed(campaign, 0, RunTarget("sim", read_subject(project.subject)), None)
    assert result.as_expected and result.rule is None


@pytest.mark.parametrize(("backs", "rule"), [(1, "service-may-stop"), (2, None)])
def test_a_run_without_answers_is_left_out_only_if_its_faults_take_a_whole_role_away(project, backs, rule):
    """The front needs all its back ends, and one of them is killed."""
    handler = "for back in $(cat /tmp/backs); do timeout 0.2 nc $back 80 </dev/null || exit; done; exec set-server"
    front = f"""
        sleep 0.2; nslookup -type=a back | sed -n 's/^Address: 10/10/p' >/tmp/backs
        exec nc -ll -p 7000 -e sh -c '{handler}'
    """
    project.write({"store": script(front), "back": script("nc -ll -p 80 -e true", deploy={"replicas": backs})})
    text = f'{CAMPAIGN}faults = [{{ fault = "kill", role = "back", pick = 1 }}]\nfit.enabled = true'
    campaign = replace(parse_campaign(text.encode(), source="away"), is_bundled=True)
    result = run_seed(campaign, 0, RunTarget("sim", read_subject(project.subject)), None)
    assert (result.validity, result.rule) == ("unknown", rule)


@pytest.mark.parametrize(("name", "is_unclaimed"), [("lossy", True), ("distant-pair", True), ("swarm-gossip", False)])
def test_which_bundled_networks_a_project_need_not_serve_on(project, name, is_unclaimed):
    project.write({"store": script(f"exec {' '.join(SERVE)}"), "back": script("nc -ll -p 80 -e true")})
    subject, campaign = read_subject(project.subject), read_campaign(bundled()[name])
    plan = plan_for(campaign, 0, RunTarget("sim", subject), source=name)
    assert (why_service_may_stop(plan, subject, campaign=campaign) == POOR_NETWORK) == is_unclaimed
