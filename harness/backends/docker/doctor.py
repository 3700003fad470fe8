"""Examines for the command `doctor` what containers need on this machine.

It asks the Docker engine, sends a request to a test container, and tries a packet filter rule in another.
"""

from __future__ import annotations

import os
import subprocess
from collections.abc import Iterator

from harness.backends.docker.engine import OWN_IMAGES, connect, engine_errors, is_podman, problem_here, remedy
from harness.backends.docker.filter import try_filter
from harness.backends.docker.trial import try_control
from harness.backends.kind import Finding
from harness.subjects.compose.config import compose_program
from harness.support.errors import HostError
from harness.support.places import in_checkout


def examine() -> Iterator[Finding]:
    """Yield findings about the Docker engine, our images, the packet filter and Docker Compose."""
    yield from _docker()
    yield _compose()


def _docker() -> Iterator[Finding]:
    try:
        client = connect()
        with engine_errors("docker"):
            version = client.version()["Version"]
            product = "Podman" if is_podman(client) else "engine"
    except HostError as error:
        yield Finding(False, "Docker", str(error), remedy(str(error)), needed=bool(os.environ.get("DOCKER_HOST")))
        yield Finding(False, "images", "needs Docker")
        yield Finding(False, "control ports", "needs Docker")
        yield Finding(False, "packet filter", "needs Docker")
        return
    yield Finding(True, "Docker", f"{product} {version}")
    lacking = problem_here(OWN_IMAGES)
    yield Finding(lacking is None, "images", lacking or "there")
    problem = "needs the images" if lacking else try_control()
    yield Finding(problem is None, "control ports", problem or "a container has answered on loopback")
    problem = "needs the images" if lacking else try_filter(client)
    yield Finding(problem is None, "packet filter", problem or "rules can be set in a container's namespace",
                  "campaigns with a packet filter are skipped")  # fmt: skip
    client.close()


def _compose() -> Finding:
    remedy = "compose/install-compose" if in_checkout() else "a compose project needs Docker's plugin Compose"
    try:
        done = subprocess.run([*compose_program(), "version", "--short"], capture_output=True, text=True, timeout=10)
    except (OSError, subprocess.TimeoutExpired) as error:
        return Finding(False, "compose", type(error).__name__, remedy)
    ok = done.returncode == 0
    seen = done.stdout.strip() if ok else "no plugin"
    return Finding(ok, "compose", seen, remedy)
