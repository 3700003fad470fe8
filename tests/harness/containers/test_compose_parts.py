"""The decisions of the compose backend that need no engine."""

import socket
import struct
from pathlib import Path
from unittest.mock import Mock

import pytest

from harness.backends.containers.compose import binds
from harness.backends.containers.compose.definitions import hostname_of, restart_policy
from harness.backends.containers.compose.names import addresses, names
from harness.backends.containers.compose.storage import Storage
from harness.backends.containers.process import NodeContainers
from harness.backends.dns.messages import answer_to
from harness.backends.dns.zone import Zone
from harness.backends.local import restarting
from harness.subjects.compose.project import ComposeProject, Container
from harness.subjects.compose.refusals import check_services
from harness.subjects.restart_policy import RestartPolicy
from harness.support.errors import BadInput


def member(service, copy=1, **spec):
    return Container(f"{service}-{copy}", service, copy, service, spec)


def project(*nodes, **config):
    return ComposeProject("shop", {"services": {node.service: node.spec for node in nodes}, **config}, nodes, ())


def bind(source, **more):
    return {"type": "bind", "source": str(source), "target": "/x", **more}


def volume(source, **more):
    return {"type": "volume", "source": source, "target": f"/{source}", **more}


def test_a_container_has_its_fixed_addresses_or_a_free_one_of_the_declared_subnet():
    networks = {"net": {"ipam": {"config": [{"subnet": "fd00::/64"}, {"subnet": "172.28.0.0/16"}]}}}
    nodes = [
        member("free", networks={"net": None}),
        member("fixed", networks={"net": {"ipv4_address": "172.28.0.2"}, "other": {"ipv4_address": "192.168.9.9"}}),
        member("plain"),
    ]
    assert addresses(project(*nodes, networks=networks), nodes) == [
        ["172.28.0.3/16"],
        ["172.28.0.2/16", "192.168.9.9/24"],
        ["10.77.0.3/24"],
    ]


@pytest.mark.parametrize(("address", "problem"), [("172.28.0.2", "db-1 and db-2 both"), ("172.28.2", "no IPv4")])
def test_a_wrong_fixed_address_is_refused(address, problem):
    nodes = [member("db", copy, networks={"net": {"ipv4_address": address}}) for copy in (1, 2)]
    with pytest.raises(BadInput, match=f"services.db.networks.net.ipv4_address: .*{problem}"):
        check_services(project(*nodes), "compose.yaml")


def test_links_and_networks_give_names():
    nodes = [member("db", copy, networks={"back": None}) for copy in (1, 2)] + [member("App", links=["db:store"])]
    found = names(project(*nodes, networks={"back": {"name": "shop_back"}}), nodes)
    assert found["db"] == found["store"] == found["db.shop_back"] == [0, 1]
    assert (found["shop-db-2"], found["app"]) == ([1], [2])


TYPE_A, TYPE_PTR = 1, 12


def ask(name, type, *, running=(0, 1)):
    """Return the answer's code, and the data of its records."""
    zone = Zone({"db": [0, 1]}, [["10.0.0.1"], ["10.0.0.2"]], ["one", "two"], running.__contains__)
    labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
    query = struct.pack("!6H", 7, 0x100, 1, 0, 0, 0) + labels + struct.pack("!BHH", 0, type, 1)
    message = answer_to(query, zone, lambda _: 0, over_tcp=False)
    records, rest = [], message[len(query) :]
    while rest:
        end = 12 + int.from_bytes(rest[10:12], "big")
        records.append(rest[12:end])
        rest = rest[end:]
    assert struct.unpack_from("!H4xH", message) == (7, len(records))
    return message[3] & 15, sorted(records)


def test_the_resolver_gives_the_running_copies_and_knows_no_other_name():
    first, second = socket.inet_aton("10.0.0.1"), socket.inet_aton("10.0.0.2")
    assert ask("DB", TYPE_A) == ask("db", TYPE_A, running=()) == (0, [first, second])
    assert ask("db", TYPE_A, running=(1,)) == (0, [second])
    assert ask("db", 28) == (0, [])  # "no such name" for AAAA would make some programs drop the A record, too
    assert ask("2.0.0.10.in-addr.arpa", TYPE_PTR) == (0, [b"\3two\0"])
    assert ask("elsewhere.invalid", TYPE_A) == (3, [])


def test_only_what_one_node_mounts_is_its_disk_and_no_written_bind_is_the_original(tmp_path):
    written, read, missing = tmp_path / "written", tmp_path / "read", tmp_path / "missing"
    written.mkdir()
    read.mkdir()
    containers = [
        member("db", volumes=[volume("own"), volume("both"), bind(written)]),
        member("app", volumes=[volume("both"), *(bind(path, read_only=True) for path in (written, read, missing))]),
        member("job", volumes=[volume("own")]),
    ]
    storage = Storage(containers, [{"Volumes": {"/own/": {}, "/declared": {}}}, {}, {}], nodes=2)
    owners = {store.name.partition("-")[0]: storage.owner(store) for store in storage.stores}
    assert owners == {"own": 0, "both": None, "written": None, "declared": 0, "missing": 1}
    sources = [mount["source"] for number in range(3) for mount in storage.mounts(number) if mount["type"] == "bind"]
    assert sources == [str(read)]


def test_a_copy_lacks_git_and_stored_runs_and_follows_no_link(tmp_path, monkeypatch):
    source, target = tmp_path / "project", tmp_path / "copy"
    for name in (".git/HEAD", "runs/kills/20260101T000000.000000Z-7/plan.json", "store/cart.js", "start.sh"):
        (source / name).parent.mkdir(parents=True, exist_ok=True)
        (source / name).write_bytes(bytes(1 << 20))
    (source / "start.sh").chmod(0o750)
    (source / "link").symlink_to(tmp_path)
    binds.copy(source, target)
    assert {path.name for path in target.iterdir()} == {"runs", "store", "start.sh", "link"}
    assert not any((target / "runs").iterdir()) and (target / "store/cart.js").exists()
    assert (target / "start.sh").stat().st_mode & 0o777 == 0o750 and (target / "link").is_symlink()
    assert binds.why_not_copied(target) is None
    monkeypatch.setattr(binds, "COPY_BYTES_MAX", 1 << 20)
    assert "has 2 MiB" in binds.why_not_copied(source)


@pytest.mark.parametrize(
    ("spec", "policy"),
    [
        ({}, RestartPolicy()),
        ({"restart": "unless-stopped"}, RestartPolicy(True, True)),
        ({"restart": "on-failure:3"}, RestartPolicy(True, False, 3)),
        ({"deploy": {"restart_policy": {"max_attempts": 2}}}, RestartPolicy(True, True, 2)),
        ({"restart": "always", "deploy": {"restart_policy": {"condition": "none"}}}, RestartPolicy()),
    ],
)
def test_restart_policies(spec, policy):
    assert restart_policy(spec) == policy


def test_an_image_is_built_after_those_of_the_services_that_it_depends_on():
    nodes = [member("api", depends_on={"base": {}, "unused": {}}), member("base", depends_on={"os": {}}), member("os")]
    assert [node.service for node in project(*nodes).in_build_order()] == ["os", "base", "api"]


def test_a_long_name_of_a_service_gives_a_hostname_that_linux_accepts():
    assert len(hostname_of(member("long" * 20))) == 63


class FakeContainer:
    log, lost = Path("/nonexistent"), None

    def __init__(self):
        self.starts, self._on_end = 0, None

    def start(self, on_end, by=None):
        self._on_end = on_end
        self.starts += 1

    def end(self, code):
        on_end, self._on_end = self._on_end, None
        if on_end:
            on_end(code)

    def runs(self):
        return self._on_end is not None

    def signal(self, number):
        self.end(-number)

    def kill(self):
        self.signal(9)

    def set_frozen(self, frozen):
        pass


def test_a_pause_and_a_kill_call_off_a_restart_and_the_policy_has_its_limit(monkeypatch):
    timers = []
    monkeypatch.setattr(restarting.threading, "Timer", lambda _, restart: timers.append(restart) or Mock())
    container, exits = FakeContainer(), []
    node = NodeContainers([container], policy=RestartPolicy(True, False, 2), on_restart=exits.append)
    node.start()
    container.end(1)
    node.set_frozen(frozen=True)
    timers.pop()()
    assert (container.starts, node.stopped(), node.exit_code()) == (1, True, None)
    node.set_frozen(frozen=False)
    container.end(1)
    timers.pop()()
    container.end(4)
    assert (container.starts, len(exits), node.exit_code()) == (3, 2, 4)

    node = NodeContainers([container], policy=RestartPolicy(True, True))
    node.start()
    container.end(0)
    node.kill()
    timers.pop()()
    assert not container.runs()


def test_a_policy_restarts_the_containers_of_a_node_together(monkeypatch):
    timers = []
    monkeypatch.setattr(restarting.threading, "Timer", lambda _, restart: timers.append(restart) or Mock())
    containers, exits = [FakeContainer() for _ in range(3)], []
    node = NodeContainers(containers, policy=RestartPolicy(True, True), on_restart=exits.append)
    node.start()
    containers[0].end(0)
    assert not exits
    containers[1].end(1)
    timers.pop()()
    assert ([container.starts for container in containers], len(exits), node.exit_code()) == ([2, 2, 2], 1, None)


def test_a_node_of_several_containers_crashes_as_a_whole():
    containers = [FakeContainer() for _ in range(3)]
    node = NodeContainers(containers)
    node.start()
    containers[0].end(0)
    assert node.exit_code() is None
    containers[1].end(5)
    assert not containers[2].runs() and node.exit_code() == 5
