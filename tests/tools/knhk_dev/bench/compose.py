"""Measures how long a compose project of three services takes to start, beside `docker compose up --detach`.

The services only sleep, so their own start does not count.  Both sides read the compose file each time.  Our time also
has the switch and the clients, and ends when each node has answered a read.  The two sides take turns.
"""

from __future__ import annotations

import json
import statistics
import subprocess
import tempfile
import time
import uuid
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import NamedTuple

from harness.backends.containers.tools import SLEEP, tool_options
from harness.backends.docker.engine import connect
from harness.backends.registry import BACKENDS
from harness.fit.fit import RunTarget, plan_for
from harness.fit.runnable.obstacles import plan_obstacles
from harness.plan.campaign import Campaign, WorkloadSpec
from harness.subjects.subject import read_subject
from harness.support.errors import BadInput, HostError
from knhk_dev.bench import empty_client

SERVICES = ("box1", "box2", "box3")
REPEATS = 5
COMPOSE_TIMEOUT_S = 120
CAMPAIGN = Campaign(name="bench-compose", shows="what a start needs", workloads=(WorkloadSpec(type="register"),))
SUBJECT = """
name = "sleepers"
compose = "compose.yaml"
adapter = "client.py"
types = ["register"]
"""


class Times(NamedTuple):
    up_s: float
    down_s: float


def bench(repeats: int = REPEATS) -> Iterator[str]:
    ours, theirs = [], []
    try:
        for _ in range(repeats):
            with tempfile.TemporaryDirectory() as folder:  # a new one, because a process reads each project only once
                _write_project(Path(folder))
                ours.append(_with_harness(Path(folder)))
                theirs.append(_with_compose(Path(folder)))
    except (BadInput, HostError) as error:
        yield f"skipped: {error}"
        return
    yield f"ours: {_in_words(ours)}"
    yield f"docker compose: {_in_words(theirs)}"


def _write_project(folder: Path) -> None:
    """The services run this machine's `sleep`, so no image need be pulled or built."""
    with closing(connect()) as client:
        options = tool_options(client)
    service = {
        "image": options["image"],
        "command": SLEEP,
        "environment": {"PATH": options["environment"]["PATH"]},
        "volumes": [f"{mount['Source']}:{mount['Target']}:ro" for mount in options["mounts"]],
    }
    project = {"name": f"knhk-bench-{uuid.uuid4().hex[:8]}", "services": dict.fromkeys(SERVICES, service)}
    (folder / "compose.yaml").write_text(json.dumps(project))
    (folder / "client.py").write_text(f"from {empty_client.__name__} import Client\n")
    (folder / "subject.toml").write_text(SUBJECT)


def _with_harness(folder: Path) -> Times:
    begun = time.perf_counter()
    subject = read_subject(folder / "subject.toml")
    reading_s = time.perf_counter() - begun
    plan = plan_for(CAMPAIGN, 1, RunTarget("docker", subject), source="bench")
    if reasons := plan_obstacles(plan, "docker", subject):
        raise HostError(reasons[0])
    begun = time.perf_counter()
    backend = BACKENDS["docker"].make(plan, subject, None)
    try:
        backend.start(lambda *event: None)
        up = time.perf_counter()
    finally:
        backend.stop()
    return Times(reading_s + up - begun, time.perf_counter() - up)


def _with_compose(folder: Path) -> Times:
    begun = time.perf_counter()
    try:
        _compose(folder, "up", "--detach", "--pull", "never")
        up = time.perf_counter()
    finally:
        _compose(folder, "down", "--timeout", "0")
    return Times(up - begun, time.perf_counter() - up)


def _compose(folder: Path, *arguments: str) -> None:
    command = ["docker", "compose", "--file", "compose.yaml", *arguments]
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, timeout=COMPOSE_TIMEOUT_S)
    if done.returncode:
        raise HostError(f"docker compose {arguments[0]}: {done.stderr.strip()[-200:]}")


def _in_words(times: list[Times]) -> str:
    ups = [measured.up_s for measured in times]
    down_s = statistics.median(measured.down_s for measured in times)
    up = f"{statistics.median(ups):.2f} s ({min(ups):.2f} to {max(ups):.2f})"
    return f"{len(SERVICES)} services up after {up}, gone after {down_s:.2f} s"
