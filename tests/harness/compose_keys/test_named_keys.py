"""A key that a backend does not honour is named, and the project still runs."""

import pytest

from harness.cli.parser import main
from harness.subjects.compose import keys
from harness.subjects.compose.refusals import why_not_simulated
from harness.subjects.compose.services import arrange
from harness.subjects.compose.used_keys import ignored_keys
from tests.harness.simulated_containers.busybox import STORE
from tests.harness.subjects.compose.projects import service


def project_with(of_service, **of_project):
    services = {"api": service(**of_service), "db": service(networks={"back": None}), "off": service(scale=0, cpus=1)}
    return arrange({"name": "shop", "services": services, **of_project}, {}, "compose.yaml")[0]


def named(project, *, simulated):
    return [ignored.key for ignored in ignored_keys(project, simulated=simulated)]


def test_each_key_has_one_row():
    assert sum(len(row.keys.split()) for section in keys.TABLE for row in section.rows) == len(keys.ROWS)


@pytest.mark.parametrize(
    ("of_service", "on_docker", "on_sim"),
    [
        ({"environment": {"cpus": "1"}, "x-mine": 1, "tty": False, "deploy": {"resources": {}}}, [], []),
        ({"logging": {"driver": "syslog"}, "pull_policy": "never", "networks": {"back": None}}, [], []),
        ({"mem_limit": "1000"}, [], ["mem_limit"]),
        ({"configs": [{"source": "a", "uid": "1"}, {"source": "b", "uid": "2"}]}, [], ["configs.uid"]),
        ({"dns": ["127.0.0.2"]}, ["dns"], ["dns"]),
        ({"networks": {"front": None}}, ["networks"] * 2, ["networks"] * 2),
        ({"healthcheck": {"new": False}}, ["healthcheck.new"], ["healthcheck.new"]),
    ],
)
def test_a_key_of_a_service_is_named_where_it_is_not_honoured(of_service, on_docker, on_sim):
    project = project_with(of_service)
    assert (named(project, simulated=False), named(project, simulated=True)) == (on_docker, on_sim)


def test_a_key_outside_of_services_has_its_whole_path():
    project = project_with({}, new={"a": 1}, volumes={"data": {"driver": "local", "external": True}})
    assert named(project, simulated=False) == ["new", "volumes.data.external"]


def test_the_simulator_refuses_a_mount_of_an_image():
    [line] = why_not_simulated(project_with({"volumes": [{"type": "image", "source": "a", "target": "/a"}]}))
    assert line.startswith('services.api.volumes.type: "image"')


@pytest.mark.parametrize("backend", ["sim"])
def test_the_verdict_and_the_end_of_a_sweep_name_the_keys(project, monkeypatch, capsys):
    lines = {
        "compose keys without effect on sim: cpus (store), ulimits (store)",
        "unknown compose keys, which may have no effect: teleport (store)",
    }
    project.write({"store": STORE | {"cpus": 1, "ulimits": {"nofile": 99}, "teleport": True}})
    verdict = project.run().verdict
    assert verdict.validity == "valid" and lines <= set(verdict.notes)
    monkeypatch.chdir(project.directory)
    main(["sweep", "campaign.toml", "--subject", "subject.toml", "--backend", "sim", "--seeds", "1"])
    assert lines <= set(capsys.readouterr().out.splitlines())
