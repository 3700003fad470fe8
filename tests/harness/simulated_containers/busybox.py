"""Projects whose image is this machine's BusyBox.  They need neither an engine nor Compose."""

import json
import os
import re
import shutil
import subprocess
from functools import cache
from pathlib import Path

import pytest

import knhk
from harness.backends.simulator.forked.origin import origin_environment
from harness.backends.simulator.lockstep import proxy
from harness.backends.simulator.lockstep.kernel.isolation import why_no_overlay
from harness.backends.simulator.lockstep.kernel.probe import why_impossible
from harness.subjects.compose.config import HANDED_IN
from harness.subjects.images.archives import VARIABLE as ARCHIVES
from tests.harness.subjects.compose.projects import hand_in
from tests.harness.subjects.images.archives import as_tar, file, folder, image, link, offer, saved, tar

BUSYBOX = shutil.which("busybox")
PROBLEM = why_impossible() or why_no_overlay() or (None if BUSYBOX else "busybox is not installed")
needs_busybox = pytest.mark.skipif(bool(PROBLEM), reason=str(PROBLEM))

SET_SERVER = """#!/bin/sh
# One request of a set, on standard input.  Without SYNC, an add is acknowledged before it is on the disk.
read -r request
touch /data/set
[ "$request" = read ] || echo "$request" >>/data/set
[ "$request" = read ] || [ -z "$SYNC" ] || sync
echo $(cat /data/set)
"""
CLIENT = """
import socket

class Client:
    def __init__(self, node):
        self.address = (node.ip, 7000)

    def ask(self, request):
        with socket.create_connection(self.address, timeout=1) as connection:
            connection.sendall(f"{request}\\n".encode())
            line = connection.makefile().readline()
        assert line.endswith("\\n")
        return {int(word) for word in line.split()}

    def add(self, key, value):
        self.ask(value)

    def read(self, key):
        return self.ask("read")
"""
CAMPAIGN = """
name = "short"
shows = "A few adds."
cluster = { nodes = 1, deadline_s = 3 }
assumes = { byzantine_and_wiped_max = 1 }
load = { duration_s = 1 }
workloads = [{ type = "gset", objects = 1, clients = 1, rate = 12 }]
"""
PATIENT_CAMPAIGN = CAMPAIGN.replace("deadline_s = 3", "deadline_s = 60")
SERVE = ["nc", "-ll", "-p", "7000", "-e", "/bin/set-server"]
STORE = {
    "image": "box",
    "command": SERVE,
    "environment": {"SYNC": "yes"},
    "volumes": [{"type": "volume", "source": "data", "target": "/data"}],
}


@cache
def programs():
    entries = [file("bin/busybox", Path(BUSYBOX).read_bytes(), mode=0o755)]
    names = subprocess.check_output([BUSYBOX, "--list"], text=True).split()
    entries += [link(f"bin/{name}", "busybox") for name in names if name != "busybox"]
    libraries = subprocess.run(["ldd", BUSYBOX], capture_output=True, text=True).stdout  # a static one has none
    entries += [file(path[1:], Path(path).read_bytes(), mode=0o755) for path in re.findall(r"/\S+", libraries)]
    return tar(
        *entries,
        file("bin/set-server", SET_SERVER.encode(), mode=0o755),
        file("etc/passwd", b"root:x:0:0::/root:/bin/sh\napp:x:1000:1000::/home/app:/bin/sh\n"),
        file("etc/group", b"root:x:0:\napp:x:1000:\nextra:x:2000:app\n"),
        folder("tmp", 0o1777),
        file("data/seed", b"from-the-image\n"),
        link("var/state", "/data"),
    )


def script(text, **keys):
    """Return a service that runs a shell script, which ends at its first failure.  Compose doubles each dollar."""
    return {"image": "box", "command": ["sh", "-exc", text.replace("$", "$$")], **keys}


def check(text, **keys):
    return {"test": ["CMD-SHELL", text.replace("$", "$$")], "interval": "200ms", **keys}


def after(service, condition):
    return {service: {"condition": f"service_{condition}"}}


def shared_environment():
    """Without the paths of one test, which only the harness reads, all tests share one start of the simulator."""
    own = {"DOCKER_HOST", ARCHIVES, HANDED_IN}
    kept = {name: value for name, value in origin_environment().items() if name not in own}
    return kept | {"XDG_CACHE_HOME": os.devnull}


class Project:
    """Its service `store` takes the load.  A service `probe` is a job, whose failure fails the start."""

    def __init__(self, directory, monkeypatch, *, backend="sim", image="box"):
        self.backend, self.image = backend, image
        self.directory, self._monkeypatch = directory, monkeypatch
        self.subject = directory / "subject.toml"
        self.offer_image()
        monkeypatch.setattr(proxy, "origin_environment", shared_environment)

    def offer_image(self, *entries, **keys):
        built = image(programs(), tar(*entries), config={"Env": ["PATH=/bin"]}, **keys)
        offer(self.directory, self._monkeypatch, as_tar(saved({"box:latest": built})))

    def write(self, services, *, has_client=True, start_s=4):
        services = {"store": STORE} | services
        if self.backend != "sim":
            services = {name: spec | {"image": self.image} for name, spec in services.items()}
        hand_in(services, self.directory, self._monkeypatch)
        keys = {"name": "shop", "compose": "compose.yaml", "start_s": start_s}
        keys["jobs"] = [name for name in services if name == "probe"]
        if has_client:
            (self.directory / "client.py").write_text(CLIENT)
            keys |= {"adapter": "client.py", "types": ["gset"], "roles.store.load": True}
        self.subject.write_text("".join(f"{key} = {json.dumps(value)}\n" for key, value in keys.items()))

    def run(self, *faults, seed=1, campaign=CAMPAIGN):
        file = self.directory / "campaign.toml"
        file.write_text(f"{campaign}faults = [{', '.join(faults)}]")
        return knhk.run(file, seed=seed, backend=self.backend, subject=self.subject, store=self.directory / "store")

    def probe(self, text, others=None, **keys):
        self.write({"probe": script(text, **keys), **(others or {})})
        return self.run().verdict.validity


def log_of(run):
    log = run.path / ("log.txt" if run.history.header.backend == "sim" else "nodes/store/node.log")
    return log.read_text() if log.exists() else ""


def anomalies_of(run):
    return {anomaly.name for result in run.verdict.results for anomaly in result.anomalies}
