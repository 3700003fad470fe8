"""`Mesh` with settings that must agree or that change: the secret, the voters, and those of one node."""

import asyncio
import base64
import json
import os
import stat
import uuid
from random import Random

import pytest

import knhk_mesh
from knhk_mesh import Mesh
from knhk_mesh.process.secret import looks_random
from tests.embedded import SECRET, addresses, each_transport, lines, nodes, real_nodes, run, running, until

NEW_SECRET, THIRD_SECRET = SECRET[::-1], SECRET.upper()


def logged(caplog, mesh, words):
    return any(text.startswith(f"node {mesh.id[:8]}: ") and words in text for text in caplog.messages)


class Team:
    """Nodes by name, each with its own address and folder."""

    def __init__(self, home, names):
        self._home = home
        self.listen = dict(zip(names, addresses(len(names)), strict=True))

    def node(self, name, secret, seeds="", **more):
        seeds = [self.listen[seed] for seed in seeds]
        return Mesh(listen=self.listen[name], seeds=seeds, data=self._home / name, secret=secret, **more)


async def add(mesh, element):
    await mesh.write("s", "gset", "add", element)
    await mesh.wait_until_replicated()


async def reads(mesh, expected):
    while await mesh.read("s", "gset") != expected:
        await asyncio.sleep(0.02)


@real_nodes
def test_a_new_secret_shuts_one_node_out_and_keeps_its_writes_for_new_nodes(tmp_path, caplog):
    """The node that is shut out was the only seed.  The others find each other by their journals."""

    async def program():
        team = Team(tmp_path, "abxcd")
        async with team.node("x", SECRET) as shut_out:
            async with running([team.node(name, SECRET, "x") for name in "ab"]) as (a, b):
                await until(lambda: len(a.peers()) == len(b.peers()) == len(shut_out.peers()) == 2)
                await add(shut_out, "old")
                await asyncio.gather(reads(a, ["old"]), reads(b, ["old"]))
            await shut_out.write("s", "gset", "add", "too late")
            async with running([team.node(name, NEW_SECRET, "x") for name in "ab"]) as (a, b):
                await a.write("s", "gset", "add", "new")
                async with team.node("c", NEW_SECRET, "b") as c:
                    await reads(c, ["new", "old"])
                    await until(lambda: {peer.id for peer in c.peers()} == {a.id, b.id})
                await until(lambda: logged(caplog, shut_out, "another secret"))
                assert await shut_out.read("s", "gset") == ["old", "too late"]
                assert shut_out.id not in {peer.id for peer in a.peers()}
        async with team.node("c", THIRD_SECRET), team.node("d", THIRD_SECRET, "c") as d:
            await reads(d, ["new", "old"])

    run(program())


@real_nodes
def test_a_node_that_gets_the_new_secret_late_brings_its_writes(tmp_path):
    async def program():
        team = Team(tmp_path, "ab")
        async with team.node("b", SECRET, "a") as b:
            async with team.node("a", SECRET):
                await add(b, 1)
            await b.write("s", "gset", "add", 2)
        async with team.node("a", NEW_SECRET) as a, team.node("b", NEW_SECRET) as b:
            await reads(a, [1, 2])
            assert [peer.id for peer in a.peers()] == [b.id]

    run(program())


@real_nodes
@each_transport
def test_both_ends_name_a_wrong_secret_and_neither_blames_it_for_a_seed_that_is_down(tmp_path, caplog, transport):
    async def program():
        team = Team(tmp_path, "abc")
        async with (
            team.node("a", SECRET, transport=transport) as seed,
            team.node("b", NEW_SECRET, "a", transport=transport) as stranger,
            Mesh(listen=addresses(1)[0], seeds=[team.listen["c"]], data=tmp_path / "l", secret=SECRET) as lonely,
        ):
            await until(lambda: logged(caplog, stranger, f"{team.listen['a']} is up, but refuses this node"))
            await lonely.wait_until("partitioned")
            assert lines(caplog, seed) == [("WARNING", "has refused")]
            assert logged(caplog, seed, f"node {stranger.id[:8]}, which has another secret")
            assert not logged(caplog, lonely, "secret")

    run(program())


@pytest.mark.parametrize(
    "secret",
    [
        "a" * 64,
        "abc123" * 8,
        "0123456789abcdef0123456789abcdef",
        "password12345678",
        "correct horse battery staple",
        "my-super-secret-key-for-production",
        "MyCompanyMeshSecret2026!",
        "SUPER_SECRET_MESH_KEY_FOR_STAGING",
    ],
)
def test_a_weak_secret_gets_a_warning_that_shows_how_to_make_one(tmp_path, caplog, secret):
    Mesh(listen="127.0.0.1:7001", data=tmp_path, secret=SECRET)
    assert not caplog.messages
    mesh = Mesh(listen="127.0.0.1:7001", data=tmp_path, secret=secret)
    assert logged(caplog, mesh, "secrets.token_hex(32)") and secret not in caplog.text


def test_secrets_of_the_usual_generators_look_random():
    random = Random(0)
    for _ in range(300):
        drawn = random.randbytes(32)
        made = [drawn.hex(), drawn[:16].hex(), base64.b64encode(drawn).decode(), str(uuid.UUID(bytes=drawn[:16]))]
        assert all(map(looks_random, made)), made


def test_only_the_owner_can_read_a_journal_in_a_folder_that_was_there(tmp_path):
    async def modes():
        async with Mesh(listen=listen, data=tmp_path) as mesh:
            await mesh.write("s", "gset", "add", 1)
            return {file.name: stat.S_IMODE(file.stat().st_mode) for file in tmp_path.iterdir()}

    (listen,) = addresses(1)
    private = dict.fromkeys(["node.key", "journal.sqlite", "journal.sqlite-wal"], 0o600)
    mask = os.umask(0)
    try:
        assert run(modes()) == private
        (tmp_path / "journal.sqlite").chmod(0o644)  # as 0.5.0 left it
        assert run(modes()) == private
    finally:
        os.umask(mask)


def voters_with(home, *lists):
    """One node for each list, which has the numbers of its voters."""
    listens = addresses(len(lists))
    ids = [knhk_mesh.node_id(home / str(number)) for number in range(len(lists))]
    return [
        Mesh(listen=listen, seeds=listens, data=home / str(at), voters=[ids[one] for one in lists[at]], transport="tcp")
        for at, listen in enumerate(listens)
    ]


async def served(call):
    """On a busy machine, a node may lose its quorum for a moment."""
    while True:
        try:
            return await call()
        except (knhk_mesh.NoQuorum, knhk_mesh.OutcomeUnknown):
            await asyncio.sleep(0.05)


async def refuses_for_its_voters(mesh):
    for call in (
        lambda: mesh.write("s", "gset", "add", "no", stable=True),
        lambda: mesh.read("s", "gset", quorum=True),
    ):
        with pytest.raises(knhk_mesh.VotersDiffer, match="has other voters"):
            await call()


@real_nodes
def test_a_node_with_other_voters_refuses_and_the_others_serve(tmp_path, caplog):
    async def program():
        everyone = range(4)
        async with running(voters_with(tmp_path, [0], everyone, everyone, everyone, [])) as (odd, *voters, plain):
            with pytest.raises(knhk_mesh.NoQuorum):  # it has not heard a peer yet, or has heard that it differs
                await odd.write("s", "gset", "add", "no", stable=True)
            await until(lambda: all(logged(caplog, mesh, "other voters") for mesh in (odd, *voters)))
            await refuses_for_its_voters(odd)
            written = await served(lambda: voters[0].write("s", "gset", "add", 1, stable=True))
            assert {voter.hex() for voter, _ in written.certificate.votes} == {mesh.id for mesh in voters}
            await odd.write("s", "gset", "add", 2)
            await reads(plain, [1, 2])
            assert not logged(caplog, plain, "voters")

    run(program())


@real_nodes
def test_two_groups_refuse_until_they_have_one_list(tmp_path, caplog):
    async def program():
        meshes = voters_with(tmp_path, [0, 1], [0, 1], [2, 3], [2, 3])
        async with running(meshes):
            await until(lambda: all(logged(caplog, mesh, "other voters") for mesh in meshes))
            for mesh in meshes:
                await refuses_for_its_voters(mesh)
            for mesh in meshes[2:]:
                await mesh.stop()
            async with running(voters_with(tmp_path, [0], [1], [], [])[2:]):
                await meshes[0].write("s", "gset", "add", 0)
                await served(lambda: meshes[0].write("s", "gset", "add", 1, stable=True))

    run(program())


def test_a_voter_without_a_quorum_can_refuse_all_writes(tmp_path):
    async def program():
        async with nodes(tmp_path, 2, voters=2, gate_local_writes=True)[0] as mesh:
            with pytest.raises(knhk_mesh.NoQuorum):
                await mesh.write("s", "gset", "add", 1)
            return await mesh.read("s", "gset")

    assert run(program()) == []


@real_nodes
def test_peers_are_chosen_by_latency_and_telemetry_is_exported(tmp_path, monkeypatch):
    from opentelemetry.sdk.trace.export import ConsoleSpanExporter

    async def program():
        options = {"strategy": "hybrid", "fanout": 2, "region": "north", "telemetry": "console", "transport": "tcp"}
        async with running(nodes(tmp_path, 3, secret=SECRET, **options)) as (first, second, _):
            await until(lambda: first._server._tally.rebalances)
            await add(first, 1)
            await reads(second, [1])

    spans = []
    monkeypatch.setattr(ConsoleSpanExporter, "export", lambda self, some: spans.extend(some))
    run(program())
    exported = [json.loads(span.to_json()) for span in spans]
    assert {span["resource"]["attributes"]["mesh.region"] for span in exported} == {"north"}
    assert any("hybrid" in span["attributes"].values() for span in exported)
