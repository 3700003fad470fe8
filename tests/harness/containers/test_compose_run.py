"""One cluster of the project in shop/.  The test looks into its containers by the engine, and not by the harness."""

import json
import os
import secrets
import shutil
import tarfile
from contextlib import closing, suppress
from pathlib import Path

import pytest
from docker.errors import NotFound

from checkers.history import FaultEvent
from harness.api.cluster import Cluster
from harness.backends.docker.engine import connect
from harness.backends.docker.leftovers import OWNER
from harness.backends.local.processes import owner_mark
from harness.backends.registry import BACKENDS
from harness.subjects.subject import Subject
from tests.waiting import wait_for

pytestmark = pytest.mark.containers

OURS = {"label": f"{OWNER}={owner_mark()}"}
TILL, CLERK_1, CLERK_2 = range(3)
ADDRESSES = "getent ahostsv4 {} | cut -d' ' -f1 | sort -u"
SAFE = "open $esame"
AS_UNDER_COMPOSE = {
    "cat /proc/sys/kernel/hostname": "front-desk",
    "echo $CURRENCY": "euro",
    "echo $PRICE": "5$ each",
    "cat /run/secrets/pin": "4711",
    "cat /run/secrets/safe": SAFE,
    "cat /hours.conf": "nine to five",
    "ls /tmp/opened": "/tmp/opened",
    "cat /proc/1/comm": "docker-init",
    "ulimit -n": "2345",
    "grep -c size=23552k /proc/mounts": "1",
    "cat /proc/sys/net/core/somaxconn": "321",
    "cat /board/note": "stocked",
    "cat /prices.txt": "tea 3",
    "cat /uploads/old.txt": "logo",
    ADDRESSES.format("supplier"): "127.0.0.9",
    ADDRESSES.format("till front-desk checkout the-till"): "172.29.3.10",
    ADDRESSES.format("clerk") + " | wc -l": "2",
    "export RES_OPTIONS=use-vc; " + ADDRESSES.format("clerk") + " | wc -l": "2",  # over TCP
    "grep nameserver /etc/resolv.conf": "nameserver 127.0.0.11",
    "cut -d' ' -f1 /board/till": "172.29.3.10",
}
DIAL = "python3 -c \"import socket; socket.create_connection(('till', 8000), 0.5)\" 2>/dev/null && echo reached"
FAILED_ASSERTION = {
    "antithesis_assert": {
        "hit": True,
        "must_hit": True,
        "assert_type": "always",
        "display_type": "Always",
        "condition": False,
        "message": "the till adds up",
    }
}


def write_root(archive):
    with tarfile.open(archive, "w") as tar:
        for name in ("bin", "lib", "lib64"):
            link = tarfile.TarInfo(name)
            link.type, link.linkname = tarfile.SYMTYPE, f"usr/{name}"
            tar.addfile(link)
        for name, mode, owner in (("tmp", 0o1777, 0), ("scratch", 0o700, 1000)):
            directory = tarfile.TarInfo(name)
            directory.type, directory.mode, directory.uid = tarfile.DIRTYPE, mode, owner
            tar.addfile(directory)


@pytest.fixture
def engine():
    if problem := BACKENDS["docker"].setup_obstacle(Subject(name="shop", adapter="client.py")):
        pytest.skip(problem)
    if os.system("docker compose version >/dev/null 2>&1"):
        pytest.skip("Docker Compose is not installed")
    if not (Path("/bin").is_symlink() and Path("/usr/bin/python3").exists()):
        pytest.skip("containers: the project needs a machine with a merged /usr and its python3")
    with closing(connect()) as client:
        yield client


@pytest.fixture
def shop(engine, tmp_path, monkeypatch):
    """The project's directory.  The user has a volume of the project's name for the ledger, and no image yet."""
    directory = shutil.copytree(Path(__file__).with_name("shop"), tmp_path / "shop")
    write_root(directory / "image" / "root.tar")
    (directory / ".env").write_text(f"SHOP_SAFE='{SAFE}'\n")
    name = f"knhk-test-shop-{secrets.token_hex(4)}"
    monkeypatch.setenv("SHOP_IMAGE", name)
    monkeypatch.setenv("SHOP_LEDGER", name)
    monkeypatch.setenv("COMPOSE_PROJECT_NAME", name)
    ledger = engine.volumes.create(name)
    yield directory
    written = list(Path(ledger.attrs["Mountpoint"]).iterdir())
    ledger.remove()
    with suppress(NotFound):
        engine.images.remove(name)
    assert not written


def files_of(directory):
    return {path: path.read_bytes() for path in directory.rglob("*") if path.is_file() and path.suffix != ".pyc"}


@pytest.mark.smoke
def test_a_project_runs_as_under_compose_and_faults_hit_only_its_copy(engine, shop, tmp_path):
    def container(node):
        (found,) = (one for one in engine.containers.list(all=True, filters=OURS) if one.name.endswith(f".{node}"))
        return found

    def shell(node, command):
        return container(node).exec_run(["sh", "-c", command]).output.decode().strip()

    def restarts(node):
        began = container(node).attrs["State"]["StartedAt"]
        shell(node, "touch /scratch/quit")
        wait_for(lambda: container(node).attrs["State"]["StartedAt"] != began)

    before = files_of(shop)
    cluster = Cluster(subject=shop / "subject.toml", backend="docker", store=tmp_path / "store")
    try:
        assert {command: shell(TILL, command) for command in AS_UNDER_COMPOSE} == AS_UNDER_COMPOSE
        assert shell(TILL, "cut -f2 /proc/net/route | grep -c ^00000000") == "0"  # no default route
        assert not container(TILL).attrs["HostConfig"]["PortBindings"]
        assert shell(CLERK_1, "stat -c %u /scratch") == "1000"

        shell(TILL, "echo changed > /prices.txt; touch /uploads/new.txt /in-the-layer")
        shell(TILL, "cd /ledger; echo sold > a.book; sync a.book .; echo sold > b.book")
        assert [shell(clerk, DIAL) for clerk in (CLERK_1, CLERK_2)] == ["reached", "reached"]
        with cluster.partition([CLERK_1], [TILL, CLERK_2]):
            cluster.kill(TILL, disk="lose-unsynced").stop()
            assert [shell(clerk, DIAL) for clerk in (CLERK_1, CLERK_2)] == ["", "reached"]
            restarts(CLERK_1)
        assert shell(TILL, "cat /ledger/*; ls /in-the-layer") == "sold\n/in-the-layer"

        cluster.kill(TILL, disk="lost-file").stop()
        assert shell(TILL, "cat /ledger/* 2>/dev/null") == ""
        with cluster.pause(CLERK_2):
            assert container(CLERK_2).status == "paused"
        shell(TILL, "touch /ledger/c.book")
        cluster.kill(TILL, disk="wipe").stop()
        assert shell(TILL, "ls /ledger /uploads /in-the-layer /tmp 2>/dev/null").split() == [
            *("/ledger:", "/tmp:", "opened", "/uploads:", "old.txt")
        ]

        shell(CLERK_1, f"echo '{json.dumps(FAILED_ASSERTION)}' >> $ANTITHESIS_SDK_LOCAL_OUTPUT")  # in its second life
        shell(TILL, "touch /board/strike")
        restarts(CLERK_2)
    finally:
        result = cluster.close()

    faults = [event for event in result.history.events if isinstance(event, FaultEvent) and "bites" in event.evidence]
    assert len({event.fault for event in faults if event.evidence["bites"]}) == 5
    results = {check.checker: check for check in result.verdict.results}
    assert ["the till adds up" in anomaly.message for anomaly in results["assertions"].anomalies] == [True]
    crashes = results["crashes"]
    assert [(anomaly.data["node"], "stays down" in anomaly.message) for anomaly in crashes.anomalies] == [(2, True)]
    assert "clerk-1 (1)" in crashes.notes[0]
    assert (cluster.path / "nodes" / "till" / "node.log").read_text().count("Serving HTTP") == 4  # each start
    assert (cluster.path / "nodes" / "jobs" / "stock-up" / "node.log").exists()
    assert not any(b"esame" in content for content in files_of(cluster.path).values())
    assert files_of(shop) == before
    assert not engine.containers.list(all=True, filters=OURS) and not engine.volumes.list(filters=OURS)
