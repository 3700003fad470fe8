"""The table has the keys that Compose accepts, and the honoured keys do what they do under Compose."""

import re
import shutil
from pathlib import Path

import pytest

from harness.subjects.compose import keys
from tests.harness.compose_keys.real_compose import accepted_keys, compose
from tests.harness.simulated_containers.busybox import CLIENT, PATIENT_CAMPAIGN, log_of
from tests.waiting import wait_for

pytestmark = pytest.mark.containers

PRE_START = "services.*.pre_start"
RIGHT = {
    "depends_on": "early hook-1 hook-2",
    "read_only": "yes",
    "command": "an argument",
    "environment": "5$",
    "working_dir": "/tmp",
    "user": "0 1000 2000",
    "init": "yes",
    "hostname": "front",
    "domainname": "front.shop.test",
    "networks": "172.29.77.9",
    "links": "172.29.77.9",
    "dns_search": "search shop.test",
    "dns_opt": "attempts:1",
    "extra_hosts": "127.0.0.9 fixed 1",
    "shm_size": "65536",
    "tmpfs": "750 196608",
    "volumes": "from-the-image 710 131072",
    "configs": "runs 550 444 text",
    "secrets": "400 4711",
    "pre_start": "0 / 5$ from-the-image 1000 /etc free",
    "post_start": "1000 /etc 5$ own 1000 /etc 5$ own",
    "pre_stop": "1000 /bin last",
    "stop_signal": "USR1",
    "stop_grace_period": "cuts the stop short",
}
SUBJECT = """
name = "probes"
compose = {files}
adapter = "client.py"
types = ["gset"]
start_s = 60
[roles.store]
"""
RESTART = '{ fault = "restart", nodes = [0], start_s = 0.2, duration_s = 0.2 }'


def test_the_table_has_the_keys_that_compose_accepts():
    accepted = accepted_keys()
    assert {path for path in accepted if path.rpartition(".")[0] in keys.PARENTS} <= keys.ROWS.keys()
    if PRE_START not in accepted:  # Compose 2.40 lacks only these
        accepted = accepted | {path for path in keys.ROWS if path.startswith(PRE_START)}
    assert keys.ROWS.keys() <= accepted


def output_under_compose(project, files):
    words = ["--project-name", project.image, *(f"--file={project.directory / file}" for file in files)]
    try:
        compose(*words, "up", "--detach", "--pull", "never")
        wait_for(lambda: "serving" in compose(*words, "logs", "store"))
        compose(*words, "stop", "store")  # the `restart` of Compose 2.40.1 runs no hooks
        compose(*words, "start", "store")
        wait_for(lambda: compose(*words, "logs", "store").count("serving") == 2)
        return compose(*words, "logs", "store")
    finally:
        compose(*words, "down", "--volumes", "--timeout", "0")


def output_of_run(project, files):
    (project.directory / "client.py").write_text(CLIENT)
    project.subject.write_text(SUBJECT.format(files=files))
    run = project.run(RESTART, campaign=PATIENT_CAMPAIGN)
    assert not run.history.header.ignored_keys
    return log_of(run)


@pytest.mark.parametrize("backend", ["plain", "docker", "sim"])
def test_the_honoured_keys_do_the_same_everywhere(project, backend, monkeypatch):
    shutil.copytree(Path(__file__).with_name("probes"), project.directory, dirs_exist_ok=True)
    monkeypatch.setenv("PROBES_IMAGE", project.image)
    monkeypatch.setenv("PROBES_PIN", "4711")
    files, right = ["compose.yaml"], dict(RIGHT)
    if PRE_START in accepted_keys():
        files.append("pre-start.yaml")
    else:
        del right["pre_start"]
    output = output_under_compose(project, files) if backend == "plain" else output_of_run(project, files)
    assert dict(re.findall(r"probe (\w+)=(.*)", output)) == right
