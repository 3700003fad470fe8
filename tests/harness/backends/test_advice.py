"""Advice names only a backend that can run the subject on this machine, and otherwise says what would help."""

import platform
from pathlib import Path

import pytest

from harness.backends import registry
from harness.backends.kind import Finding
from harness.backends.namespaces import doctor as namespaces_doctor
from harness.backends.registry import BACKENDS
from harness.backends.simulator.lockstep import kind as lockstep
from harness.backends.simulator.lockstep.kernel import isolation
from harness.fit.runnable.abilities import probe_plan
from harness.subjects.subject import Subject
from harness.support.system import USE_LINUX, local_backend

SERVER = Subject(name="server", adapter="adapter.py", file=Path("subject.toml"))
IMAGE = Subject(name="image", adapter="adapter.py", image="server:1", file=Path("subject.toml"))
ASYNCIO = Subject(name="asyncio", adapter="adapter.py", is_asyncio=True, file=Path("subject.toml"))
COMPOSE = Subject(name="shop", adapter="client.py", compose="compose.yaml", file=Path("subject.toml"))
MAELSTROM = Subject(name="node", maelstrom="./node", file=Path("subject.toml"))


def advice(backend, subject):
    [obstacle] = BACKENDS[backend].obstacles(probe_plan("quic"), subject)
    return obstacle.partition("; ")[2]


@pytest.fixture
def without_namespaces(monkeypatch):
    """A Linux machine that forbids user namespaces, and whose Docker engine can start the runner."""
    monkeypatch.setattr(platform, "system", lambda: "Linux")
    monkeypatch.setattr(lockstep, "_why_impossible", lambda: None)
    monkeypatch.setattr(lockstep, "limit_on_mounts", lambda: None)
    monkeypatch.setattr(isolation, "why_not_isolated", lambda: "not permitted")
    monkeypatch.setattr(namespaces_doctor, "namespaces", lambda: Finding(False, "namespaces", "denied", "allow them"))
    monkeypatch.setattr(registry, "needs_runner", lambda backend, subject: backend == "docker")


def test_only_a_server_with_an_image_is_sent_to_docker(without_namespaces):
    assert advice("sim", IMAGE) == "use --backend docker"
    assert "docker" not in advice("sim", SERVER)
    assert advice("sim", SERVER).endswith("allow them")


def test_an_asyncio_program_is_not_sent_to_real_nodes_that_cannot_start(without_namespaces):
    assert advice("docker", ASYNCIO) == "use --backend sim"


def test_a_compose_project_is_told_what_docker_lacks(without_namespaces, monkeypatch):
    assert advice("sim", COMPOSE) == "use --backend docker"
    monkeypatch.setattr(registry, "needs_runner", lambda backend, subject: False)
    monkeypatch.setattr("os.geteuid", lambda: 0)
    assert advice("sim", COMPOSE).startswith("--backend docker would run it, but shop needs network namespaces")


@pytest.fixture
def on_macos(monkeypatch):
    monkeypatch.setattr(platform, "system", lambda: "Darwin")
    monkeypatch.setattr(lockstep, "_why_impossible", lambda: "this is Darwin")


@pytest.mark.parametrize(
    ("backend", "subject"),
    [("sim", MAELSTROM), ("docker", MAELSTROM), ("sim", SERVER), ("sim", IMAGE), ("sim", COMPOSE), ("local", COMPOSE)],
)
def test_a_user_of_macos_is_sent_to_linux(on_macos, backend, subject):
    assert advice(backend, subject) == USE_LINUX


def test_on_macos_an_asyncio_program_has_the_simulator_and_local_is_on_linux(on_macos):
    assert advice("docker", ASYNCIO) == "use --backend sim"
    [finding] = lockstep.examine()
    assert "Linux" in finding.remedy and "Linux" in local_backend()
