"""Compose reads the user's files, and `init --compose` turns them into a subject that only lacks its client."""

import json
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from faults.kinds.kill import Kill
from harness.backends.containers.compose import binds, program
from harness.cli.init import init_compose
from harness.cli.init_survey import compose_files_in
from harness.cli.parser import main
from harness.fit.fit import RunTarget, plan_for
from harness.plan.campaign import read_campaign
from harness.plan.commands import DIRECTORY
from harness.plan.plan import nodes_under
from harness.project import find_project
from harness.subjects.compose.refusals import FURTHER_FILE
from harness.subjects.compose.secret_values import secrets_of
from harness.subjects.compose.template import BLANK
from harness.subjects.subject import read_subject
from harness.support.errors import EXIT_BAD_INPUT, BadInput
from tests.harness.subjects.compose.projects import SHOP, hand_in, read_project, service

FILE = """
services:
  api: { image: app, environment: { TOKEN: "${SHOP_TOKEN}" }, scale: "${SHOP_COPIES}", pid: host }
  debugger: { image: app, profiles: [debug] }
  proxy: { image: proxy, volumes: ["/var/run/docker.sock:/var/run/docker.sock"] }
"""
WAYS_OUT = """
services:
  api:
    pid: !reset null
  proxy: { profiles: [unused] }
"""
WITH_SECRETS = """
include: [vault/compose.yaml]
services:
  api: { image: app, secrets: [password, empty, unset], configs: [motto], security_opt: ["seccomp=calls.json"] }
secrets:
  password: { environment: SHOP_PASSWORD }
  empty: { environment: SHOP_EMPTY }
  unset: { environment: SHOP_UNSET }
configs:
  motto: { environment: SHOP_MOTTO }
"""
VAULT = "services: { vault: { image: app, secrets: [key] } }\nsecrets: { key: { environment: SHOP_KEY } }"


@pytest.fixture
def compose():
    if not shutil.which("docker") or subprocess.run(["docker", "compose", "version"], capture_output=True).returncode:
        pytest.skip("needs the program docker compose")


@pytest.mark.containers
def test_further_files_variables_and_profiles_count(compose, tmp_path):
    (tmp_path / "compose.yaml").write_text(FILE)
    (tmp_path / "test.yaml").write_text(WAYS_OUT)
    (tmp_path / ".env").write_text("SHOP_COPIES=2\nCOMPOSE_PROFILES=debug\n")
    project = read_project(tmp_path, compose='["compose.yaml", "test.yaml"]').compose_project
    assert [node.name for node in project.nodes] == ["api-1", "api-2", "debugger"]
    assert "SHOP_TOKEN is not set" in project.notes[0]


@pytest.mark.containers
def test_secrets_and_paths_keep_their_meaning_away_from_the_projects_directory(compose, tmp_path, monkeypatch):
    (tmp_path / "vault").mkdir()
    (tmp_path / "vault/compose.yaml").write_text(VAULT)
    (tmp_path / "vault/.env").write_text("SHOP_KEY='in$cluded'\n")
    (tmp_path / "compose.yaml").write_text(WITH_SECRETS)
    (tmp_path / ".env").write_text("SHOP_PASSWORD='=ses$$ame\nopen'\nSHOP_EMPTY=\nSHOP_MOTTO=overruled\n")
    (tmp_path / "calls.json").touch()
    monkeypatch.setenv("SHOP_MOTTO", "from the shell")
    config = read_project(tmp_path).compose_project.config
    sections, environment = secrets_of(config)
    entries = sections["secrets"] | sections["configs"]
    values = {name: environment.get(entry["environment"]) for name, entry in entries.items()}
    expected = {"password": "=ses$$ame\nopen", "key": "in$cluded", "motto": "from the shell"}
    assert values == {**expected, "empty": "", "unset": None}
    assert "ses$" not in json.dumps(sections)
    assert config["services"]["api"]["security_opt"] == [f"seccomp={tmp_path}/calls.json"]


@pytest.mark.containers
def test_an_error_of_compose_is_one_line_without_its_warnings(compose, tmp_path):
    (tmp_path / "compose.yaml").write_text('services: {a: {user: "${SHOP_USER}", image: "${SHOP_IMAGE:?name it}"}}')
    with pytest.raises(BadInput, match=r"^compose.yaml: Compose refuses it: .*SHOP_IMAGE.*name it$") as raised:
        read_project(tmp_path)
    assert "SHOP_USER" not in str(raised.value)


@pytest.mark.parametrize("docker", ["", "#!/bin/sh\necho unknown flag >&2; exit 125"])
def test_a_missing_file_and_a_missing_compose_are_told_apart(tmp_path, monkeypatch, docker):
    monkeypatch.setenv("PATH", str(tmp_path))
    if docker:
        (tmp_path / "docker").write_text(docker)
        (tmp_path / "docker").chmod(0o755)
    with pytest.raises(BadInput, match="no such compose file"):
        read_project(tmp_path)
    (tmp_path / "compose.yaml").touch()
    with pytest.raises(BadInput, match="install Docker's Compose plugin"):
        read_project(tmp_path)


def fill_in(client):
    client.write_bytes(client.read_bytes().replace(BLANK, b"return []"))


def test_init_writes_its_guesses_and_a_client_that_must_be_filled_in(tmp_path, monkeypatch, capsys):
    services = SHOP | {"etcd1": service("etcd"), "etcd2": service("etcd"), "kafka.ui": service("kafka-ui")}
    assert init_compose(tmp_path, [hand_in(services, tmp_path, monkeypatch)]) == 0
    guesses, _, steps = capsys.readouterr().out.partition("next:\n")
    assert "api gets the clients' requests" in guesses and "role" not in guesses
    assert steps.split()[:2] == ["knhk", "check-subject"]
    file = find_project(tmp_path).subject
    with pytest.raises(BadInput, match=r"^client.py: line \d+: the client is not filled in"):
        read_subject(file)
    fill_in(tmp_path / "client.py")
    assert "self.port = 8000\n" in (tmp_path / "client.py").read_text()
    assert "# def ready(self)" in (tmp_path / "client.py").read_text()
    file.write_text(file.read_text().replace("# deadline_s", "deadline_s"))
    assert read_subject(file).deadline_s == 45
    file.write_text(re.sub(r"(?m)^# (offers|tolerates) =", r"\1 =", file.read_text()))
    assert (read_subject(file).offers, read_subject(file).tolerates) == (("clock",), ("http-errors", "dns"))
    assert read_subject(file).layout == read_project(tmp_path).layout


@pytest.mark.parametrize(
    ("services", "right"),
    [
        ({"db-primary": service(port=5432), "db-replica": service(port=5432, after=["db-primary"])}, "db-primary"),
        ({"web": service(port=8000, build={}), "dashboard": service(port=5555, build={}, after=["web"])}, "web"),
        ({"store": service(after=["buckets"]), "buckets": service(port=9000)}, "store"),
        ({"jaeger": service("jaeger", port=16686, after=["db"]), "db": service(port=9042)}, "jaeger"),
    ],
)
def test_a_wrong_guess_has_the_right_role_among_its_choices(tmp_path, monkeypatch, capsys, services, right):
    init_compose(tmp_path, [hand_in(services, tmp_path, monkeypatch)])
    [guess] = set(services) - {right}
    printed = capsys.readouterr().out.partition("clients will talk to one service")[2].splitlines()[1:3]
    assert [line.split()[0] for line in printed] == [guess, right]
    file = tmp_path / "subject.toml"
    assert all(f"# {line}\n" in file.read_text() for line in printed)
    fill_in(tmp_path / "client.py")
    swapped = re.sub(r"(?m)^load = (\w+)", lambda key: f"load = {json.dumps(key[1] == 'false')}", file.read_text())
    file.write_text(swapped)
    assert [role.name for role in read_subject(file).layout if role.load] == [right]


def test_a_single_role_is_no_choice(tmp_path, monkeypatch, capsys):
    init_compose(tmp_path, [hand_in({"etcd1": service(), "etcd2": service()}, tmp_path, monkeypatch)])
    assert "the guess" not in capsys.readouterr().out


@pytest.mark.parametrize(("prefix", "needs_client"), [("", False), ("# ", True)])
def test_test_commands_are_found_before_their_image_is_built(tmp_path, monkeypatch, prefix, needs_client):
    monkeypatch.setenv("PATH", str(tmp_path))  # no engine
    (tmp_path / "Dockerfile").write_text(f"FROM scratch\n{prefix}COPY tests {DIRECTORY}/main\n")
    services = {"db": service(port=5432), "tester": service(build={"context": str(tmp_path)}, after=["db"])}
    init_compose(tmp_path, [hand_in(services, tmp_path, monkeypatch)])
    assert (tmp_path / "client.py").exists() == needs_client


@pytest.mark.linux("to examine bind mounts")
def test_all_refusals_of_a_file_come_at_once(tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(binds, "COPY_BYTES_MAX", 1)
    services = {
        "api": service(network_mode="host", privileged=True, deploy={"replicas": 2}),
        "db": service(pid="host", volumes=[{"type": "bind", "source": str(tmp_path), "target": "/data"}]),
    }
    assert main(["init", str(tmp_path), "--compose", str(hand_in(services, tmp_path, monkeypatch))]) == EXIT_BAD_INPUT
    refusals, further_file = capsys.readouterr().err.split(FURTHER_FILE)
    assert further_file.split() == (
        ["services:", "db:", "pid:", "!reset", "null", "api:", "network_mode:", "bridge", "privileged:", "false"]
    )
    places = [line.split(": ")[1] for line in refusals.splitlines()]
    assert sorted(places) == [
        f"services.{key}" for key in ("api.network_mode", "api.privileged", "db.pid", "db.volumes")
    ]


def test_all_missing_images_come_at_once(subject_of, monkeypatch):
    monkeypatch.setattr(program, "_missing", lambda images: images)
    services = {"db": service("no-db"), "queue": service("no-queue"), "api": service("no-api", build={"context": "."})}
    with pytest.raises(BadInput) as raised:
        program.provide_images(subject_of(services).compose_project, Path("compose.yaml"))
    lines = [str(raised.value), *raised.value.__notes__]
    assert sorted(line.split(": ")[1] for line in lines) == ["services.db.image", "services.queue.image"]


def test_init_overwrites_nothing(tmp_path, monkeypatch):
    file = hand_in(SHOP, tmp_path, monkeypatch)
    (tmp_path / "client.py").write_text("# the project's own")
    init_compose(tmp_path, [file])
    fill_in(tmp_path / "compose_client.py")
    before = {path: path.read_bytes() for path in tmp_path.rglob("*") if path.is_file()}
    init_compose(tmp_path, [file])
    assert {path: path.read_bytes() for path in tmp_path.rglob("*") if path.is_file()} == before
    assert before[tmp_path / "client.py"] == b"# the project's own"
    assert read_subject(tmp_path / "subject.toml").adapter == "compose_client.py"


def test_a_plain_init_takes_the_compose_file_and_keeps_the_store_out_of_its_builds(tmp_path, monkeypatch):
    (tmp_path / "api").mkdir()
    services = {"web": service(build={"context": str(tmp_path)}), "api": service(build={"context": f"{tmp_path}/api"})}
    hand_in(services, tmp_path, monkeypatch).touch()
    assert main(["init", str(tmp_path)]) == 0
    assert 'compose = "compose.yaml"' in (tmp_path / "subject.toml").read_text()
    assert (tmp_path / ".dockerignore").read_text() == "store\n" and not (tmp_path / "api/.dockerignore").exists()


def test_a_plain_init_reads_the_override_as_compose_does(tmp_path):
    names = ("docker-compose.yml", "docker-compose.override.yml", "compose.override.yaml", "docker-compose.prod.yml")
    for name in names:
        (tmp_path / name).touch()
    assert [file.name for file in compose_files_in(tmp_path)] == list(names[:2])


def test_init_writes_nothing_for_a_project_that_cannot_run(tmp_path, monkeypatch):
    file = hand_in({"api": service(network_mode="host")}, tmp_path, monkeypatch)
    with pytest.raises(BadInput, match="network_mode"):
        init_compose(tmp_path / "new", [file])
    assert not (tmp_path / "new").exists()


def test_a_project_with_its_subject_still_gets_a_campaign_and_a_workflow(tmp_path, monkeypatch):
    (tmp_path / "subject.toml").write_text('name = "shop"\ncompose = ["compose.yaml", "test.yaml"]')
    init_compose(tmp_path, [hand_in(SHOP, tmp_path, monkeypatch)])
    assert list(find_project(tmp_path).own_campaigns()) == ["my-campaign"]
    assert 'COMPOSE_FILE: "compose.yaml:test.yaml"' in (tmp_path / ".github/workflows/knhk-nightly.yml").read_text()


@pytest.mark.parametrize("services", [SHOP, {"db": service(port=5432)}], ids=["shop", "one container"])
@pytest.mark.parametrize("workload", ["gset", "register"])
def test_the_campaign_of_init_fits_the_project_and_kills_each_container(tmp_path, monkeypatch, services, workload):
    init_compose(tmp_path, [hand_in(services, tmp_path, monkeypatch)])
    fill_in(tmp_path / "client.py")
    file = tmp_path / "subject.toml"
    file.write_text(file.read_text().replace('["gset"]', f'["{workload}"]'))
    subject = read_subject(file)
    plan = plan_for(read_campaign(tmp_path / "campaigns/my-campaign.toml"), 0, RunTarget("docker", subject), source="x")
    assert nodes_under(Kill, plan.faults) == tuple(range(len(subject.compose_project.nodes)))
    assert {entry.workload or entry.type for entry in plan.objects} == {workload}
