"""The harness takes the engine that the program `docker` takes."""

import hashlib
import json

import pytest

from harness.backends.containers.runner.engines import why_unfit
from harness.backends.docker.engine import connect
from harness.subjects.images import engine as images
from harness.support.engine_choice import chosen_engine
from harness.support.errors import HostError
from harness.support.system import is_linux


def add_context(directory, name, address):
    file = directory / "contexts/meta" / hashlib.sha256(name.encode()).hexdigest() / "meta.json"
    file.parent.mkdir(parents=True)
    file.write_text(json.dumps({"Name": name, "Endpoints": {"docker": {"Host": address}}}))
    return file


@pytest.fixture(autouse=True)
def contexts(tmp_path, monkeypatch):
    monkeypatch.delenv("DOCKER_HOST", raising=False)
    monkeypatch.delenv("DOCKER_CONTEXT", raising=False)
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    (tmp_path / "config.json").write_text('{"currentContext": "used"}')
    for name in ("used", "named"):
        add_context(tmp_path, name, f"unix://{tmp_path}/{name}.sock")


@pytest.mark.parametrize(
    ("variables", "socket"),
    [
        ({}, "used.sock"),
        ({"DOCKER_CONTEXT": "named"}, "named.sock"),
        ({"DOCKER_CONTEXT": "default"}, "docker.sock"),
        ({"DOCKER_CONTEXT": "named", "DOCKER_HOST": "unix:///host.sock"}, "host.sock"),
    ],
)
def test_the_order_of_the_choices(monkeypatch, variables, socket):
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    assert chosen_engine().socket.name == socket


@pytest.mark.parametrize("ask", [connect, lambda: images.inspect("app")], ids=["containers", "images"])
@pytest.mark.parametrize("context", ["named", "unknown", "damaged"])
def test_no_other_engine_stands_in_for_that_of_a_context(tmp_path, monkeypatch, ask, context):
    add_context(tmp_path, "damaged", "").write_text("[")
    monkeypatch.setenv("DOCKER_CONTEXT", context)
    with pytest.raises(HostError, match=f'context "{context}"'):
        ask()


@pytest.mark.skipif(not is_linux(), reason="the runner needs Linux")
def test_a_remote_context_has_no_runner(tmp_path, monkeypatch):
    add_context(tmp_path, "far", "tcp://127.0.0.1:1")
    monkeypatch.setenv("DOCKER_CONTEXT", "far")
    assert "remote (tcp://127.0.0.1:1)" in why_unfit({})
