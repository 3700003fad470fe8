"""Each command builds a project's images once, and never takes an old image in silence."""

import json
import multiprocessing
import os
import secrets
import subprocess
import sys
from pathlib import Path

import pytest

from harness.backends.containers.runner.engines import why_no_runner
from harness.subjects.compose import build_record, builds
from harness.subjects.compose.build_record import own_command
from harness.subjects.compose.config import forget_configs
from harness.subjects.images.cache import unpacked
from harness.support.errors import BadInput, HostError
from harness.support.packed_files import digests_of
from harness.workers.pool import worker_pool
from tests.harness.subjects.compose.projects import hand_in, read_project, service
from tests.harness.subjects.images.archives import as_tar, image, offer, saved

BUILD = {"context": "/nowhere"}


@pytest.fixture
def built(monkeypatch):
    """The services that Compose was asked to build.  The engine has an old image of each."""
    services = []
    monkeypatch.setattr(builds, "run_compose", lambda file, name, _, service, **options: services.append(service))
    monkeypatch.setattr(builds.engine, "inspect", lambda name: None)
    with own_command(renews=True):
        yield services


@pytest.fixture
def build(tmp_path, monkeypatch):
    def call(services, folder=tmp_path, **options):
        file = hand_in(services, folder, monkeypatch)
        builds.build_images(read_project(folder).compose_project, file, **options)

    return call


@pytest.mark.parametrize("keys", [{}, {"image": "app"}, {"pull_policy": "never"}, {"pull_policy": "build"}])
def test_each_command_builds_once(build, built, keys):
    services = {"api": {"build": BUILD, "scale": 2, **keys}, "db": service("redis")}
    for commands in (1, 2):
        with own_command(renews=True):
            build(services)
            build(services)
        assert built == ["api"] * commands


def test_another_project_with_the_same_image_builds_again(build, built):
    for version in "121":
        build({"api": service(build={**BUILD, "args": {"VERSION": version}})})
    assert built == ["api"] * 3


def test_a_command_without_nodes_takes_the_image_that_is_there(build, built):
    with own_command(renews=False):
        build({"api": service(build=BUILD)})
    assert built == []


@pytest.mark.parametrize(
    "names_the_base",
    [
        {"dockerfile_inline": "FROM base:latest"},
        {"dockerfile_inline": "FROM scratch\nCOPY --from=base /lib /lib"},
        {"args": {"PARENT": "base"}},
        {"additional_contexts": {"parent": "service:lib"}},
    ],
)
def test_a_base_comes_first_even_without_containers(build, built, names_the_base):
    build({"api": service(build=BUILD | names_the_base), "lib": service("base", build=BUILD, scale=0)})
    assert built == ["lib", "api"]


def test_a_failed_build_stays_an_error_and_is_not_tried_again(build, built, monkeypatch):
    def fail(*words, **options):
        built.append(words[-1])
        raise HostError("docker compose build: no such file")

    monkeypatch.setattr(builds, "run_compose", fail)
    for _ in range(2):
        with pytest.raises(BadInput, match=r"services\.api\.build: docker compose build: no such file"):
            build({"api": service(build=BUILD)})
    assert built == ["api"]


def test_an_image_from_an_archive_is_named_once_and_real_containers_get_a_new_one(
    build, built, tmp_path, monkeypatch, capsys
):
    offer(tmp_path, monkeypatch, as_tar(saved({"app:latest": image()})))
    for _ in range(2):
        build({"api": service(build=BUILD)}, archives=True)
    assert (built, capsys.readouterr().err.count("the image app is not built")) == ([], 1)
    build({"api": service(build=BUILD)})
    assert built == ["api"]


def test_a_packed_folder_keeps_its_image_until_a_file_changes(build, built, tmp_path, capsys):
    source = tmp_path / "subject" / "server.py"
    source.parent.mkdir()
    source.write_text("faulty")
    packed = {"trace_hash": None, "files": digests_of(tmp_path, ["subject/server.py"])}
    (tmp_path / "pack.json").write_text(json.dumps(packed))
    build({"api": service(build=BUILD)}, source.parent)
    assert (built, "is not built" in capsys.readouterr().err) == ([], True)
    source.write_text("repaired")
    with own_command(renews=True):
        build({"api": service(build=BUILD)}, source.parent)
    assert built == ["api"]


def test_a_worker_and_the_runner_know_what_is_built(build, built, monkeypatch):
    build({"api": service(build=BUILD)})
    without_fork = multiprocessing.get_context("spawn")
    monkeypatch.setattr(multiprocessing, "get_context", lambda: without_fork)
    with worker_pool(1) as pool:
        assert list(pool.submit(build_record.so_far).result().entries) == ["app"]
    for name, value in build_record.variable_for_runner().items():
        monkeypatch.setenv(name, value)
    with own_command(renews=True):
        build({"api": service(build=BUILD)})
    assert built == ["api"]


IN_EACH_WORKER = """
from pathlib import Path
from harness.subjects.compose import builds
from harness.subjects.subject import read_subject

def note(*words, **options):
    with open("builds.txt", "a") as file:
        print(words[-1], file=file)

def test_build():
    builds.run_compose = note
    builds.build_images(read_subject(Path("subject.toml")).compose_project, Path("compose.yaml"))
"""


@pytest.mark.nightly
def test_the_workers_of_xdist_build_once_in_each_session(tmp_path, monkeypatch):
    hand_in({"api": service(build=BUILD)}, tmp_path, monkeypatch)
    read_project(tmp_path)
    (tmp_path / "test_it.py").write_text(IN_EACH_WORKER)
    for sessions in (1, 2):
        command = [sys.executable, "-m", "pytest", "--dist=each", "--tx=2*popen"]
        subprocess.run(command, cwd=tmp_path, check=True, capture_output=True)
        assert (tmp_path / "builds.txt").read_text().split() == ["api"] * sessions


@pytest.mark.containers(problem=why_no_runner())
def test_the_engine_gives_the_new_code_and_never_the_old(tmp_path, monkeypatch):
    if os.system("docker compose version >/dev/null 2>&1"):
        pytest.skip("Docker Compose is not installed")
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    name = f"knhk-test-build-{secrets.token_hex(4)}"
    (tmp_path / "app").mkdir()
    (tmp_path / "app" / "Dockerfile").write_text("FROM scratch\nCOPY code /code\n")
    (tmp_path / "compose.yaml").write_text(f"name: {name}\nservices: {{api: {{build: app}}}}\n")
    code, ids = tmp_path / "app" / "code", []

    def code_in_the_image():
        forget_configs()
        with own_command(renews=True):
            builds.build_images(read_project(tmp_path).compose_project, Path("compose.yaml"))
        ids.append(builds.engine.inspect(f"{name}-api").engine_id)
        return (unpacked(f"{name}-api").root / "code").read_text()

    try:
        for text in ("old", "new"):
            code.write_text(text)
            assert code_in_the_image() == text
        assert code_in_the_image() == "new"
        assert ids[1] == ids[2]
        code.unlink()
        with pytest.raises(BadInput, match=r"services\.api\.build: .*code"):
            code_in_the_image()
    finally:
        subprocess.run(["docker", "rmi", "--force", *set(ids)], capture_output=True, check=False)
