"""compose/compose.yaml by Docker Compose: up, a local and a stable write, one link cut and healed, logs, down."""

import json
import os
import secrets
import shutil
import subprocess
import urllib.error
import urllib.request
from pathlib import Path

import pytest

from harness.backends.docker.engine import FREEZE_TRIES
from harness.backends.local.ports import free_ports
from tests.further_cases import nightly
from tests.harness.backends.docker_here import needs_docker
from tests.waiting import PATIENCE_S, wait_for

COMPOSE = Path(__file__).resolve().parents[2] / "compose"


def no_compose() -> str | None:
    if shutil.which("docker") is None:
        return "no docker client"
    done = subprocess.run(["docker", "compose", "version"], capture_output=True, check=False)
    return None if done.returncode == 0 else "no Docker Compose v2: compose/install-compose builds it"


needs_compose = pytest.mark.containers(problem=no_compose())


class Mesh:
    """One project, on ports and in a network of its own."""

    def __init__(self, transport: str) -> None:
        ports = free_ports(5)
        self.controls, self.api = ports[:4], f"http://127.0.0.1:{ports[4]}"
        self.tokens: dict[int, str] = {}
        self.project = f"knhk-test-{secrets.token_hex(4)}"
        self.environment = {
            **os.environ,
            "TRANSPORT": transport,
            "NETWORK": f"172.29.{secrets.randbelow(256)}",
            "RELAY_API": str(ports[4]),
            **{f"CONTROL{node}": str(port) for node, port in enumerate(self.controls)},
        }

    def compose(self, *arguments: str) -> str:
        command = ["docker", "compose", "-p", self.project, "-f", str(COMPOSE / "compose.yaml"), *arguments]
        done = subprocess.run(command, env=self.environment, capture_output=True, text=True, timeout=180, check=False)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def pause(self, service: str) -> None:
        """On a busy machine the engine may give up, as `until_frozen` explains."""
        for tries in range(1, FREEZE_TRIES + 1):
            try:
                self.compose("pause", service)
                return
            except AssertionError as error:
                if "unable to freeze" not in str(error) or tries == FREEZE_TRIES:
                    raise

    def call(self, node: int, path: str, body: object = None):
        if node not in self.tokens:
            self.tokens[node] = self.compose("exec", "-T", f"node{node}", "cat", f"/node/node{node}/node.token").strip()
        url = f"http://127.0.0.1:{self.controls[node]}{path}"
        return self.fetch(url, body, Authorization=f"Bearer {self.tokens[node]}")

    def when_served(self, node: int, path: str, body: object = None):
        """A node that has no quorum refuses, or gives up.  On a busy machine it may lose its quorum for a while."""
        answers = []

        def is_served() -> bool:
            try:
                answers.append(self.call(node, path, body))
            except urllib.error.HTTPError as error:
                if error.code not in (409, 504):
                    raise
            return bool(answers)

        wait_for(is_served)
        return answers[0]

    def fetch(self, url: str, body: object = None, method: str | None = None, **headers: str):
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(url, data, headers, method=method)
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=PATIENCE_S) as answer:
            text = answer.read()
        return json.loads(text) if text else None

    def connected(self, node: int) -> dict[str, bool]:
        return {peer["agent"]: peer["connected"] for peer in self.call(node, "/status")["peers"]}

    def votes(self, node: int) -> bool:
        status = self.call(node, "/status")
        return status["partition"]["state"] == "healthy" and status["voting"] == "votes"

    def left(self) -> str:
        label = f"label=com.docker.compose.project={self.project}"
        kinds = [["ps", "-aq"], ["network", "ls", "-q"], ["volume", "ls", "-q"]]
        return "".join(
            subprocess.run(["docker", *kind, "--filter", label], capture_output=True, text=True, check=True).stdout
            for kind in kinds
        )


@needs_docker
@needs_compose
@pytest.mark.parametrize("transport", ["quic", *nightly("tcp")])
def test_a_mesh_by_hand(transport: str) -> None:
    mesh = Mesh(transport)
    try:
        mesh.compose("up", "-d", "--wait", "--no-build")
        agents = [mesh.call(node, "/status")["agent"] for node in range(4)]
        wait_for(lambda: all(all(mesh.connected(node).values()) for node in range(4)))

        operation = {"object": "s", "type": "gset", "action": "add", "value": 7}
        mesh.when_served(0, "/operations", {"operations": [operation]})
        wait_for(lambda: mesh.call(3, "/objects/s?type=gset")["value"] == [7])

        wait_for(lambda: all(mesh.votes(node) for node in range(4)))
        stable = mesh.when_served(0, "/operations", {"level": "stable", "operations": [operation | {"value": 8}]})
        assert len(stable["certificate"]["votes"]) >= 3
        assert mesh.when_served(3, "/objects/s?type=gset&level=quorum")["value"] == [7, 8]

        toxics = f"{mesh.api}/proxies/0-1/toxics"
        for stream in ("upstream", "downstream"):
            toxic = {"name": f"cut-{stream}", "type": "timeout", "stream": stream, "attributes": {"timeout": 0}}
            mesh.fetch(toxics, toxic)
        wait_for(lambda: mesh.connected(0) == {agents[1]: False, agents[2]: True, agents[3]: True})
        wait_for(lambda: mesh.connected(1)[agents[0]])

        for stream in ("upstream", "downstream"):
            mesh.fetch(f"{toxics}/cut-{stream}", method="DELETE")
        wait_for(lambda: mesh.connected(0)[agents[1]])

        wait_for(lambda: mesh.votes(0))
        earlier = mesh.compose("logs", "node0")
        mesh.pause("node2")
        mesh.pause("node3")
        wait_for(lambda: "read-only mode:" in mesh.compose("logs", "node0").removeprefix(earlier))
        mesh.compose("unpause", "node2", "node3")
        wait_for(lambda: "read-only mode has ended" in mesh.compose("logs", "node0").removeprefix(earlier))
        logged = mesh.compose("logs", "node0").removeprefix(earlier)
        assert logged.index("partition detected") < logged.index("partition healed") < logged.index("recovered")
    finally:
        mesh.compose("down", "-v", "--timeout", "5")
    assert mesh.left() == ""


@pytest.mark.parametrize("script", ["build-images", "build-prometheus", "install-compose", "make-base"])
def test_a_script_is_one(script: str) -> None:
    assert os.access(COMPOSE / script, os.X_OK)
    subprocess.run(["bash", "-n", str(COMPOSE / script)], check=True)


@needs_compose
def test_the_file_is_one_that_compose_takes() -> None:
    told = Mesh("quic").compose("config", "--format", "json")
    services = json.loads(told)["services"]
    assert set(services) == {"keys", "links", "relay", "node0", "node1", "node2", "node3"}
    for name, service in services.items():
        assert service["cap_drop"] == ["ALL"] and service["read_only"] and service["mem_limit"], name
        assert all(port["host_ip"] == "127.0.0.1" for port in service.get("ports", [])), name
