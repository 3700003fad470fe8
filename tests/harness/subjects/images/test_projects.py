"""A compose project needs no engine if archives have its images, and a stored run knows these images."""

import json

import pytest
from msgspec.structs import replace

from checkers.history import ProgramEntry
from harness.backends.containers.compose.program import provide_images
from harness.fit.fit import SIMULATOR, plan_for
from harness.pack.other_builds import other_builds
from harness.plan.campaign import campaign_from
from harness.plan.commands import DIRECTORY
from harness.run.programs.images import is_image
from harness.run.programs.record import programs_on
from harness.subjects.compose.config import read_config
from harness.subjects.subject import read_subject
from harness.support.errors import BadInput
from tests.harness.subjects.compose.projects import hand_in, read_project, service
from tests.harness.subjects.images.archives import as_tar, file, image, link, offer, saved, tar

DRIVER = file(f"{DIRECTORY}/main/parallel_driver_a", mode=0o755)


@pytest.fixture
def offer_images(tmp_path, monkeypatch):
    return lambda images: offer(tmp_path, monkeypatch, as_tar(saved(images)))


@pytest.fixture
def commands_of(offer_images, tmp_path, monkeypatch):
    def read(entries, binds=None):
        offer_images({"shop-box:latest": image(tar(*entries))})
        volumes = [{"type": "bind", "source": str(path), "target": target} for target, path in (binds or {}).items()]
        hand_in({"box": {"build": {"context": str(tmp_path)}, "volumes": volumes}}, tmp_path, monkeypatch)
        (tmp_path / "subject.toml").write_text('name = "shop"\ncompose = "compose.yaml"')
        project = read_subject(tmp_path / "subject.toml").compose_project
        return [f"{command.template}/{command.name}" for command in project.commands]

    return read


@pytest.fixture
def own_tests(tmp_path):
    (tmp_path / "test/v1/main").mkdir(parents=True)
    (tmp_path / "test/v1/main/serial_driver_b").touch(0o755)
    return tmp_path / "test"


@pytest.mark.parametrize(
    ("target", "source", "found"),
    [
        ("/opt/antithesis/test", ".", ["main/serial_driver_b"]),
        (f"{DIRECTORY}/main", "v1/main", ["main/serial_driver_b"]),
        (f"{DIRECTORY}/more", "v1/main", ["main/parallel_driver_a", "more/serial_driver_b"]),
        (f"{DIRECTORY}/main/first_c", "v1/main/serial_driver_b", ["main/first_c", "main/parallel_driver_a"]),
        ("/elsewhere", ".", ["main/parallel_driver_a"]),
    ],
)
def test_commands_come_from_an_archive_and_from_binds(commands_of, own_tests, target, source, found):
    assert commands_of([DRIVER], {target: own_tests / source}) == found


def test_a_link_to_the_commands_stays_in_the_image(commands_of, own_tests):
    to_tests = link("opt/antithesis/test", own_tests)
    assert commands_of([to_tests, DRIVER]) == ["main/parallel_driver_a"]
    with pytest.raises(BadInput, match="no service has test commands"):
        commands_of([to_tests])


def test_a_command_in_an_archive_must_be_executable(commands_of):
    with pytest.raises(BadInput, match="main/first_a is not executable"):
        commands_of([DRIVER, file(f"{DIRECTORY}/main/first_a")])


def test_no_engine_is_asked_if_archives_have_all_images(offer_images, tmp_path, monkeypatch):
    hand_in({"db": service("only-saved"), "api": {"build": {"context": str(tmp_path)}}}, tmp_path, monkeypatch)
    project = read_project(tmp_path).compose_project
    offer_images({"only-saved:latest": image(), "shop-api:latest": image()})
    provide_images(project, tmp_path / "compose.yaml", archives=True)
    with pytest.raises(BadInput, match="no Docker daemon answers"):
        provide_images(project, tmp_path / "compose.yaml")
    offer_images({"only-saved:latest": image()})
    with pytest.raises(BadInput, match="KNHK_IMAGE_ARCHIVES has shop-api;"):
        provide_images(project, tmp_path / "compose.yaml", archives=True)


@pytest.mark.parametrize("version", ["2.40.1", "1.29.2"])
def test_a_standalone_compose_reads_the_project_unless_it_is_too_old(tmp_path, monkeypatch, version):
    config = {"name": "shop", "services": {}}
    program = tmp_path / "docker-compose"
    program.write_text(f"#!/bin/sh\ncase $1 in version) echo {version};; *) echo '{json.dumps(config)}';; esac")
    program.chmod(0o755)
    (tmp_path / "compose.yaml").touch()
    monkeypatch.setenv("PATH", str(tmp_path))
    if version.startswith("2"):
        assert read_config([tmp_path / "compose.yaml"]) == config
    else:
        with pytest.raises(BadInput, match="version 2 or later"):
            read_config([tmp_path / "compose.yaml"])


@pytest.fixture(scope="module")
def plan():
    campaign = {"name": "quiet", "shows": "x", "cluster": {"nodes": 3}, "workloads": [{"type": "gset", "rate": 1}]}
    return plan_for(campaign_from(campaign, source="quiet"), 0, SIMULATOR, source="quiet")


def test_another_image_gets_one_line_for_all_its_services(plan, offer_images, tmp_path, monkeypatch):
    built = service("app", build={"context": str(tmp_path)})
    hand_in({"api": built, "worker": built, "db": service("db")}, tmp_path, monkeypatch)
    subject = read_project(tmp_path)
    old, new = image(author="old"), image(author="new")
    offer_images({"app:latest": old, "db:latest": old})
    before = programs_on("sim", plan, subject)
    ids = {program.name: f"sha256:{program.sha256}" for program in before if is_image(program)}
    assert ids == dict.fromkeys(("image of api", "image of worker", "image of db"), old.id)

    offer_images({"app:latest": old, "db:latest": old})  # this also changes the build's context
    assert other_builds(before, programs_on("sim", plan, subject)) == []
    offer_images({"app:latest": new, "db:latest": old})
    (build,) = other_builds(before, programs_on("sim", plan, subject))
    assert build.line() == f"another image app: the stored run had the id {old.id[7:19]}; this one has {new.id[7:19]}"


def test_a_run_of_an_older_release_is_compared_by_its_sources():
    sources, db = ProgramEntry("shop/", "1"), ProgramEntry("image of db", "2", "db")
    api = ProgramEntry("image of api", "3", "shop-api")
    assert other_builds([sources, db], [api, db, sources]) == []
    assert [build.name for build in other_builds([sources, db], [api, db, replace(sources, sha256="4")])] == ["shop/"]


def test_the_image_of_an_adapter_is_recorded_where_it_runs(plan, offer_images, tmp_path):
    (tmp_path / "adapter.py").write_text("def command(node):\n    return 'true'")
    (tmp_path / "subject.toml").write_text('name = "db"\nadapter = "adapter.py"\nimage = "db:1"\ntypes = ["gset"]')
    subject = read_subject(tmp_path / "subject.toml")
    offer_images({"db:1": image()})
    assert programs_on("sim", plan, subject) == [ProgramEntry("image of db", image().id[7:], "db:1", command=("true",))]
    assert not any(map(is_image, programs_on("local", plan, subject)))
    assert programs_on("docker", plan, subject) == []  # no engine has it
