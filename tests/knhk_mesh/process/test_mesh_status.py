"""What `Mesh` tells of its peers, of its partition state and of its votes, to its program and to a collector."""

import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

import knhk_mesh
from knhk_mesh import Mesh
from knhk_mesh.formats.commits import make_commit
from knhk_mesh.formats.frames import Delta, encode_frame
from knhk_mesh.identity import Signer
from knhk_mesh.process.keys import kept_seed
from tests.embedded import SECRET, addresses, nodes, real_nodes, run, running, shows, until
from tests.waiting import PATIENCE_S


async def connected(*meshes):
    await until(lambda: all(mesh.peers() and mesh.peers()[0].round_trips for mesh in meshes))


def send(source, target, frame):
    """Send bytes that no correct node would send."""
    assert source._server._transport.send_message(bytes.fromhex(target.id), frame)


@real_nodes
def test_a_peer_has_the_address_that_it_advertises_and_its_round_trips(tmp_path):
    async def program():
        seed, listen = addresses(2)
        advertise = listen.replace("127.0.0.1", "127.1")
        async with (
            Mesh(listen=seed, data=tmp_path / "a", transport="tcp") as first,
            Mesh(listen=listen, advertise=advertise, seeds=[seed], data=tmp_path / "b", transport="tcp") as second,
        ):
            await connected(first)
            (peer,) = first.peers()
            assert (peer.id, peer.address, peer.votes) == (second.id, advertise, False)
            trips = peer.round_trips
            assert 0 < trips.min_ns <= min(trips.current_ns, trips.mean_ns) <= trips.p99_ns <= trips.max_ns

    run(program())


@real_nodes
@pytest.mark.parametrize(("secret", "joins"), [(SECRET, True), (SECRET[:-1] + "0", False)], ids=["same", "other"])
def test_only_a_node_with_the_same_secret_joins(tmp_path, caplog, secret, joins):
    async def program():
        seed, listen = addresses(2)
        async with (
            Mesh(listen=seed, data=tmp_path / "a", secret=SECRET, transport="tcp") as first,
            Mesh(listen=listen, seeds=[seed], data=tmp_path / "b", secret=secret, transport="tcp") as second,
        ):
            await until(lambda: first.peers() or "another secret" in caplog.text)
            assert [peer.id for peer in first.peers()] == ([second.id] if joins else [])

    run(program())


@real_nodes
def test_invalid_messages_lower_the_reputation_of_their_sender_and_time_raises_it(tmp_path):
    async def program():
        async with running(nodes(tmp_path, 2, transport="tcp")) as (first, second):
            await connected(first, second)
            for _ in range(5):
                send(second, first, b"no frame")
            await second.write("s", "gset", "add", 1)
            await shows(first, [1])  # frames arrive in order
            lowered = first.peers()[0].reputation
            assert 0.75 <= lowered < 1 and not first.peers()[0].byzantine
            assert second.peers()[0].reputation == 1
            await until(lambda: first.peers()[0].reputation > lowered)

    run(program())


@real_nodes
def test_a_peer_that_has_forked_is_byzantine_also_after_a_restart(tmp_path):
    def fork(source, target):
        """Send a second commit for the slot of the source's first."""
        node = source._server.node
        own = node.replica.last_own
        slot = {"incarnation": own.incarnation, "seq": own.seq, "prev": own.prev}
        signer = Signer(kept_seed(tmp_path / "1"))
        rival = make_commit(signer, network=node.replica.network, deps=(), clock=own.clock, operations=(), **slot)
        delta = Delta(node.outbox.session, node.outbox.next(bytes.fromhex(target.id)), [rival.wire])
        send(source, target, encode_frame(delta))

    async def program():
        first, second = nodes(tmp_path, 2, transport="tcp")
        async with first, second:
            await second.write("s", "gset", "add", 1)
            await second.wait_until_replicated()
            assert not first.peers()[0].byzantine
            fork(second, first)
            await until(lambda: first.peers()[0].reputation < 0.5)
            assert first.peers()[0].byzantine
            await first.read("s", "gset")  # answered when the disk has the proof
        async with first:
            assert [(peer.byzantine, peer.reputation) for peer in first.peers()] == [(True, 0)]

    run(program())


@real_nodes
def test_a_node_that_has_left_does_not_wait_and_joins_again_at_its_next_start(tmp_path):
    async def program():
        first, second = nodes(tmp_path, 2, transport="tcp")
        async with first:
            async with second:
                await connected(first, second)
                second.leave()
                for wait in (second.wait_until_caught_up, second.wait_until_replicated):
                    with pytest.raises(knhk_mesh.Refused, match="has left"):
                        await wait()
                await until(lambda: not first.peers())
            async with second:
                await second.write("s", "gset", "add", 1)
                assert await second.wait_until_replicated() == []
                assert [peer.id for peer in first.peers()] == [second.id]

    run(program())


def test_a_first_node_is_healthy_without_a_peer(tmp_path):
    async def program():
        async with nodes(tmp_path, 1, transport="tcp")[0] as mesh:
            await mesh.write("s", "gset", "add", 1)
            await until(lambda: mesh.partition().state != "recovering")
            status = mesh.partition()
            assert (status.state, status.reachable, status.required) == ("healthy", 1, 1)
            assert mesh.voting() == "no roster"

    run(program())


@real_nodes
def test_the_partition_status_counts_and_dates_the_changes_of_state(tmp_path):
    async def program():
        earliest = time.monotonic_ns() + 800_000_000  # four probes must be missed
        async with nodes(tmp_path, 2, transport="tcp")[1] as mesh:  # its seed does not run
            await mesh.wait_until("partitioned")
            status = mesh.partition()
            assert (status.transitions, status.reachable, status.required) == (1, 1, 2)
            assert earliest < status.since <= time.monotonic_ns()

    run(program())


@pytest.mark.parametrize(("voters", "quorum"), [(2, 2), (3, 3), (4, 3), (6, 5), (7, 5)])
def test_a_quorum_has_all_voters_but_f(tmp_path, voters, quorum):
    async def program():
        async with nodes(tmp_path, voters, voters=voters, transport="tcp")[0] as mesh:
            return mesh.partition().required, mesh.voting()

    assert run(program()) == (quorum, "enrolling")


def test_the_order_of_the_voters_does_not_matter(tmp_path):
    async def start_with(voters):
        async with Mesh(listen=listen, data=tmp_path / "a", voters=voters, transport="tcp") as mesh:
            return await mesh.read("s", "gset")  # answered when the disk has the roster

    (listen,) = addresses(1)
    ids = [knhk_mesh.node_id(tmp_path / name) for name in "abcd"]
    assert run(start_with(ids)) == run(start_with(ids[::-1])) == []
    with pytest.raises(knhk_mesh.ConfigError, match="voters: differ"):
        run(start_with(ids[:3]))


@pytest.fixture
def collector():
    """The URL of an OTLP/HTTP collector, and the bodies that it has got at each path."""
    received = {}

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self):
            body = self.rfile.read(int(self.headers["Content-Length"]))
            received[self.path] = received.get(self.path, b"") + body
            self.send_response(200)
            self.send_header("Content-Length", "0")
            self.end_headers()

        def log_message(self, *arguments):
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        thread = threading.Thread(target=server.serve_forever, args=[0.01])
        thread.start()
        yield f"http://127.0.0.1:{server.server_port}", received
        server.shutdown()
        thread.join()


@real_nodes
@pytest.mark.parametrize("named_by", ["argument", "environment"])
def test_metrics_go_to_the_collector_that_is_named(tmp_path, monkeypatch, collector, named_by):
    async def program():
        telemetry = f"{url}/argument" if named_by == "argument" else "otlp"
        async with nodes(tmp_path, 1, transport="tcp", telemetry=telemetry)[0] as mesh:
            await mesh.write("s", "gset", "add", 1)
            return mesh.id

    url, received = collector
    monkeypatch.setenv("OTEL_EXPORTER_OTLP_ENDPOINT", f"{url}/environment")
    for limit in ("FLUSH_SECONDS", "REQUEST_SECONDS", "READ_SECONDS"):  # they are short for a busy machine
        monkeypatch.setattr(f"knhk_mesh.telemetry.export.{limit}", PATIENCE_S)
    node_id = run(program())
    assert {path.split("/")[1] for path in received} == {named_by}
    metrics = received[f"/{named_by}/v1/metrics"]
    assert node_id.encode() in metrics and b"mesh.gossip.fanout" in metrics
