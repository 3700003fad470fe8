"""Discovery among nodes whose frames arrive only at the right address."""

from random import Random

import pytest
from msgspec.structs import replace

from knhk_mesh.admission import admit, retire
from knhk_mesh.config import SILENT_ROUNDS, DiscoveryConfig, NodeConfig, PeerConfig
from knhk_mesh.discovery import table
from knhk_mesh.effects import Send
from knhk_mesh.formats.certificates import sign_roster
from knhk_mesh.formats.commits import network_id
from knhk_mesh.formats.frames import FRAME_BYTES_MIN, RECORDS_MAX, Frontier, Hello, Known, Peers, encode_frame, is_hello
from knhk_mesh.formats.peer_records import FINGERPRINT_BYTES, VERSION_MAX, sign_record
from knhk_mesh.node import Node
from knhk_mesh.requests import Members, Refusal
from knhk_mesh.transport import TransportConfig
from knhk_mesh.transport.channel import AcceptorChannel, DiallerChannel
from tests.commit_graphs import signer
from tests.mesh_shell import Shell

NETWORK = network_id("shell")


def admission(name, *, by="authority", network=NETWORK):
    return admit(signer(by), network, signer(name).agent_id)


def record(name, admitted=None, **fields):
    return sign_record(signer(name), admitted or admission(name), **{"version": VERSION_MAX, "address": "x:1"} | fields)


class Mesh(Shell):
    """Node 0 is the seed.  The first `voters` nodes have a roster."""

    def __init__(self, count, voters=0):
        self.addresses = [f"n{number}:1" for number in range(count)]
        self.voters = voters
        self.authorities = ["authority"] * count
        super().__init__(count)
        self.rounds(5)

    def boot(self, number, seed=0):
        name, voters = f"n{number}", self.ids[: self.voters] if number < self.voters else []
        authority, seeds = self.authorities[number], (PeerConfig(self.ids[0], "n0:1"),)
        config = NodeConfig(
            network="shell",
            faulty=0,
            peers=tuple(PeerConfig(voter, "") for voter in voters if voter != self.ids[number]),
            roster=sign_roster(signer("a"), network=NETWORK, epoch=1, faulty=0, members=voters) if voters else None,
            discovery=DiscoveryConfig(admission(name, by=authority), self.addresses[number], seeds, signer(authority)),
        )
        return Node(config, signer(name), random=Random(f"{seed}/{number}"), records=self.journals[number])

    def rounds(self, count):
        for _ in range(count):
            self.round(lose=lambda source, target: self.route(source, target) != self.addresses[target])

    def route(self, source, target):
        return self.nodes[source].discovery.routes.get(self.ids[target])

    def view(self, number):
        return sorted(map(self.ids.index, self.submit(number, Members()).members))

    def send(self, source, target, kind, *fields):
        outbox = self.nodes[source].outbox
        frame = encode_frame(kind(outbox.session, outbox.next(self.ids[target]), *fields))
        return self.nodes[target].receive(self.instant(), self.ids[source], frame)


def test_idle_nodes_keep_each_other_and_write_nothing():
    mesh = Mesh(25)
    written = sum(map(len, mesh.journals))
    mesh.rounds(SILENT_ROUNDS + 5)
    assert all(mesh.view(number) == list(range(25)) for number in range(25))
    assert sum(map(len, mesh.journals)) == written


@pytest.mark.parametrize(("moved", "wipe"), [(0, False), (2, False), (2, True)])
def test_a_node_moves_and_peers_follow_also_after_their_restart(moved, wipe):
    mesh = Mesh(3)
    mesh.addresses[moved] = "elsewhere:2"
    mesh.restart(moved, wipe=wipe)
    mesh.rounds(5)
    mesh.restart(1)
    mesh.rounds(5)
    assert mesh.route(1, moved) == "elsewhere:2" and mesh.view(moved) == [0, 1, 2]


def test_a_wiped_seed_is_found_again():
    mesh = Mesh(4)
    mesh.restart(0, wipe=True)
    mesh.rounds(5)
    assert mesh.view(0) == [0, 1, 2, 3]


def test_a_node_outbids_a_record_of_its_former_life():
    mesh = Mesh(2)
    mesh.take(1, mesh.send(0, 1, Peers, [record("n1", version=1 << 60)]))
    mesh.rounds(1)
    kept = mesh.nodes[0].discovery.table.records[mesh.ids[1]]
    assert (kept.version, kept.address) == ((1 << 60) + 1, "n1:1")


def test_a_tombstone_outlasts_replays_and_restarts_and_keeps_the_commits_valid():
    mesh = Mesh(4)
    old = mesh.nodes[0].discovery.table.records[mesh.ids[3]]
    mesh.add(3, "last")
    mesh.rounds(3)
    mesh.take(3, mesh.nodes[3].leave(mesh.instant()))
    mesh.rounds(1)
    assert mesh.view(0) == [0, 1, 2]
    mesh.kill(3)
    mesh.restart(1)
    mesh.restart(2, wipe=True)
    assert mesh.send(0, 1, Peers, [old]) == []
    mesh.rounds(5)
    assert [mesh.route(number, 3) for number in range(3)] == [None] * 3
    assert list(mesh.read(2)) == ["last"]
    assert all(peer.reputation == 1000 for peer in mesh.nodes[2].registry.get_all_peers())
    mesh.restart(3)
    mesh.rounds(3)
    assert mesh.view(1) == [0, 1, 2, 3]


@pytest.mark.parametrize(
    ("bad", "reason"),
    [
        (record("x", admission("x", by="x")), "unadmitted"),
        (record("x", admission("n1")), "unadmitted"),
        (record("x", admission("x", network=network_id("other"))), "unadmitted"),
        (record("x", replace(admission("x"), network=network_id("other"))), "forged"),
        *(
            (replace(record("x"), **change), "forged")
            for change in ({"left": True}, {"address": "y:1"}, {"version": 3}, {"region": "r"})
        ),
    ],
)
def test_an_invalid_record_is_refused_from_a_member_and_from_its_owner(bad, reason):
    mesh = Mesh(2)
    node = mesh.nodes[0]
    assert mesh.send(1, 0, Peers, [bad]) == []
    assert node.receive(mesh.instant(), bad.agent, encode_frame(Hello(1, 0, bad, b""))) == []
    assert node.validator.rejected[f"record-{reason}"] == 2
    assert node.registry.get_peer(mesh.ids[1]).reputation == 900 and len(node.discovery.table.records) == 2


def test_a_retired_voter_gets_only_hellos_and_its_retirement_admits_it_to_nothing():
    mesh = Mesh(3, voters=3).settle_down()
    mesh.add(2, "old")
    mesh.rounds(3)
    mesh.kill(2)
    for number in (0, 1):
        mesh.authorities[number] = "new"
        mesh.restart(number)
    sent = []
    for _ in range(10):
        mesh.round(lose=lambda source, target: False)
        mesh.now += 100_000_000
        sent += mesh.nodes[0].timer(mesh.instant(), "probe") + mesh.nodes[0].timer(mesh.instant(), "gossip")
    to_retired = [one.frame for one in sent if isinstance(one, Send) and one.peer == mesh.ids[2]]
    assert to_retired and all(map(is_hello, to_retired))
    retired = mesh.nodes[0].discovery.table.records[mesh.ids[2]]
    assert not admission("n0", by="new").admits(mesh.ids[2], retired.admission)
    assert mesh.nodes[0].receive(mesh.instant(), mesh.ids[2], encode_frame(Hello(1, 0, retired, b""))) == []
    assert mesh.view(0) == [0, 1] and list(mesh.read(0)) == ["old"]


def test_a_liar_cannot_keep_a_member_retired():
    mesh = Mesh(3)
    live = mesh.nodes[2].discovery.table.records[mesh.ids[2]]
    mesh.restart(1, wipe=True)
    mesh.frames.clear()
    own = mesh.nodes[0].discovery.table.records[mesh.ids[0]]
    mesh.send(0, 1, Hello, own, b"")
    mesh.send(0, 1, Peers, [replace(live, admission=retire(signer("authority"), NETWORK, mesh.ids[2]))])
    assert mesh.nodes[1].discovery.table.is_retired(mesh.ids[2])
    mesh.rounds(5)
    assert mesh.view(1) == [0, 1, 2]


def test_members_and_versions_are_bounded(monkeypatch):
    monkeypatch.setattr(table, "MEMBERS_MAX", 4)
    mesh = Mesh(2)
    mesh.send(1, 0, Peers, [record(f"x{number}", version=0) for number in range(9)])
    mesh.send(1, 0, Peers, [record("x0", version=version) for version in range(60)])
    records = mesh.nodes[0].discovery.table.records
    assert len(records) == 4 and records[signer("x0").agent_id].version == table.VERSIONS_BURST
    assert mesh.nodes[0].registry.heard_since(0) == [mesh.ids[1]]


def test_the_largest_frames_fit_the_smallest_limit():
    largest = record("x", address="h" * 255 + ":65535", region="\U0001f30d" * 64)
    for frame in (Peers(0, 0, [largest] * RECORDS_MAX), Known(0, 0, bytes(table.MEMBERS_MAX * FINGERPRINT_BYTES))):
        assert len(encode_frame(frame)) + 16 <= FRAME_BYTES_MIN


def test_a_newcomer_replicates_and_has_no_part_in_quorums():
    mesh = Mesh(4, voters=3).settle_down()
    mesh.add(0, "stable", level="stable")
    mesh.add(3, "local")
    mesh.rounds(3)
    assert {voter for voter, _ in mesh.replies[0][-1].result.certificate.votes} == set(mesh.ids[:3])
    assert sorted(mesh.read(3)) == sorted(mesh.read(1)) == ["local", "stable"]
    assert isinstance(mesh.add(3, "no", level="stable"), Refusal)
    mesh.send(3, 0, Frontier, bytes(8), [])
    assert mesh.nodes[0].validator.rejected["no-voter"] == 1


@pytest.mark.parametrize(
    ("shown", "failure"),
    [
        (admission("x"), None),
        (admission("y"), "stranger"),
        (admission("x", by="x"), "stranger"),
        (admission("x", network=network_id("other")), "stranger"),
        (None, "bad-magic"),
    ],
)
def test_a_connection_needs_the_diallers_own_admission(shown, failure):
    me, common = signer("n0").agent_id, {"network": "shell", "config": TransportConfig()}
    acceptor = AcceptorChannel(me, nonce=bytes(16), members=frozenset(), admission=admission("n0"), **common)
    dialler = DiallerChannel(signer("x"), peer=me, admission=shown, **common)
    acceptor.receive(0, dialler.receive(0, acceptor.hello))
    assert (acceptor.failed or dialler.failed) == failure
    assert acceptor.peer == (None if failure else signer("x").agent_id)
