"""A node that cannot join says what it has tried, a few times at most.  So does one that meets another version."""

import asyncio
import logging

import pytest

from harness.backends.local.ports import free_ports
from knhk_mesh.identity import UNKNOWN_AGENT
from knhk_mesh.process.join_log import describe_all
from knhk_mesh.transport import Destination, Observer, base, join_watch
from knhk_mesh.transport.handshake import PROTOCOL_VERSION
from tests.embedded import addresses, each_transport, real_nodes, run, running, until
from tests.further_cases import nightly
from tests.knhk_mesh.process.hosts import Hosts, exchange, many_loopback_addresses, node, said, silent


@pytest.fixture
def hosts(monkeypatch):
    return Hosts(monkeypatch)


@pytest.fixture
def short_grace(monkeypatch):
    monkeypatch.setattr(join_watch, "GRACE_S", 0.5)


@real_nodes
@each_transport
@many_loopback_addresses
def test_a_node_names_each_seed_and_address_with_what_happened(tmp_path, caplog, hosts, short_grace, transport):
    own, port, of_other, of_stranger = free_ports(4)
    hosts["db"] = ["127.0.0.2", "127.0.0.3"]
    other_transport = "tcp" if transport == "quic" else "quic"
    seeds = ["nowhere:7000", f"db:{port}", f"127.0.0.1:{of_other}", f"127.0.0.1:{of_stranger}"]

    async def program():
        other = node(tmp_path / "o", other_transport, seeds[2])
        stranger = node(tmp_path / "s", transport, seeds[3], secret=None)
        lonely = node(tmp_path / "l", transport, f"127.0.0.1:{own}", *seeds)
        expected = [
            "seed nowhere:7000 (name not found)",
            f"seed db:{port} (127.0.0.2:{port}: no answer, 127.0.0.3:{port}: connection refused)",
            f"seed {seeds[2]} (it answers only over {other_transport}; all nodes need the same transport)",
            f"node {stranger.id[:8]} at {seeds[3]} (it is up, but refuses this node)",
        ]
        async with running([other, stranger, lonely]):
            await until(lambda: said(caplog, lonely, f"keeps trying over {transport}: {'; '.join(expected)}"))
        assert not said(caplog, other, "join") and not said(caplog, stranger, "join")

    with silent(transport, "127.0.0.2", port):
        run(program())


@real_nodes
@pytest.mark.parametrize("transport", ["quic", *nightly("tcp")])
def test_a_wrong_advertised_address_is_named_by_both_ends(tmp_path, caplog, hosts, short_grace, transport):
    at = addresses(3)

    async def program():
        seed, member = node(tmp_path / "a", transport, at[0]), node(tmp_path / "b", transport, at[1], at[0])
        async with seed, member:
            await exchange(seed, member)
            async with node(tmp_path / "c", transport, at[2], at[0], advertise="typo:7000") as wrong:
                await until(lambda: said(caplog, wrong, "has not dialled back; can it reach typo:7000?"))
                await until(lambda: said(caplog, seed, f"reach node {wrong.id[:8]} at typo:7000 (name not found)"))

    run(program())


@real_nodes
@pytest.mark.parametrize("transport", ["quic", *nightly("tcp")])
def test_a_seed_that_starts_a_moment_later_is_not_reported(tmp_path, caplog, transport):
    at = addresses(2)

    async def program():
        async with node(tmp_path / "b", transport, at[1], at[0]) as early:
            await asyncio.sleep(1)
            async with node(tmp_path / "a", transport, at[0]) as seed:
                await exchange(seed, early)

    run(program())
    assert not [text for text in caplog.messages if "cannot" in text]


@real_nodes
def test_a_node_that_is_its_own_seed_is_quiet_and_a_late_join_is_logged(tmp_path, caplog, hosts, short_grace):
    own, first, second = free_ports(3)
    hosts["localhost"] = ["::1", "127.0.0.1"]

    async def program():
        alone = node(tmp_path / "alone", "quic", f"127.0.0.1:{own}", f"localhost:{own}")
        async with alone, node(tmp_path / "b", "quic", f"127.0.0.1:{second}", f"localhost:{first}") as early:
            await until(lambda: said(caplog, early, "cannot join"))
            async with node(tmp_path / "a", "quic", f"127.0.0.1:{first}"):
                await until(lambda: said(caplog, early, "has joined"))
        assert not said(caplog, alone, "join") and not said(caplog, alone, "copies")

    caplog.set_level(logging.INFO, "knhk_mesh")
    run(program())


@pytest.mark.parametrize(("changes", "reports"), [(False, 1), (True, join_watch.REPORTS_MAX)])
def test_an_hour_alone_gives_a_report_only_for_new_findings_and_few_of_them(monkeypatch, changes, reports):
    steps, reported_at = [], []

    class Reports(Observer):
        def cannot_join(self, destinations):
            reported_at.append(sum(steps))

    async def sleep(seconds):
        steps.append(seconds)
        if len(steps) * seconds > 3600:
            raise TimeoutError

    async def has_other_transport(target):
        return False

    def survey():
        return [Destination(UNKNOWN_AGENT, "db:1", {f"127.0.0.1:{len(steps) if changes else 1}": "unreachable"})]

    monkeypatch.setattr(asyncio, "sleep", sleep)
    with pytest.raises(TimeoutError):
        asyncio.run(join_watch.JoinWatch(survey, Reports(), has_other_transport).run())
    assert len(reported_at) == reports and reported_at[0] == join_watch.GRACE_S


def test_a_line_about_many_seeds_and_addresses_is_bounded():
    tried = {f"127.0.0.{number}:1": "unreachable" for number in range(64)}
    line = describe_all([Destination(UNKNOWN_AGENT, "db:1", tried)] * 1000, transport="quic", own_address="me:1")
    assert len(line) < 6000 and "and 56 more addresses" in line and line.endswith("and 984 more")


@real_nodes
@pytest.mark.parametrize("transport", ["quic", *nightly("tcp")])
def test_nodes_of_two_versions_name_each_other_once_and_say_which_to_upgrade(tmp_path, caplog, monkeypatch, transport):
    at = addresses(2)

    async def program():
        async with node(tmp_path / "a", transport, at[0]) as present:
            monkeypatch.setattr(base, "PROTOCOL_VERSION", PROTOCOL_VERSION + 1)
            async with node(tmp_path / "b", transport, at[1], at[0]) as later:
                await until(lambda: present._server.transport_counters().get("other-version", 0) >= 3)
                assert present.peers() == later.peers() == []
        (line,) = said(caplog, present, "")
        assert f"refuses node {later.id[:8]} at {at[1]}: it speaks a newer protocol" in line
        assert line.endswith("upgrade this node")
        assert len(said(caplog, later, f"refuses node {present.id[:8]} at {at[0]}")) == 1
        assert not said(caplog, later, "secret")

    run(program())
