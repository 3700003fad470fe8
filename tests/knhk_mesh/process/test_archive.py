"""Checkpoints in SQLite: damage, kills and power losses, and the data folders of earlier releases."""

import asyncio
import shutil
import sqlite3
from contextlib import closing, contextmanager
from random import Random

import pytest
from msgspec.structs import replace

from knhk_mesh import Mesh, StorageError
from knhk_mesh.config import NodeConfig
from knhk_mesh.errors import CheckpointDamaged
from knhk_mesh.identity import Signer
from knhk_mesh.node import Node
from knhk_mesh.process import archive as archive_module
from knhk_mesh.process.archive import CHECKPOINTS
from knhk_mesh.process.loading import load_node
from knhk_mesh.process.storage import DATABASE
from knhk_mesh.settings import Settings, read_seed
from knhk_mesh.telemetry.tally import Tally
from tests.further_cases import nightly
from tests.knhk_mesh.process.test_storage import journalled
from tests.released.stored_files import FIRST, SECOND, THIRD, V0_5, V0_6, V0_7, unpack

SEED = bytes(range(32))
TINY = {"checkpoint_bytes": 1000, "cache_bytes": 1}


def settings_of(data, seed=SEED, network="n"):
    config = NodeConfig(network=network, peers=(), faulty=0, **TINY)
    return Settings(config, seed, token="", data=data, transport="tcp", listen="127.0.0.1:0", control="")


@contextmanager
def loaded(settings, *, checkpoints=True):
    node, storage, _, _, archive = load_node(settings, Tally(), checkpoints=checkpoints)
    with closing(storage):
        try:
            yield node
        finally:
            if archive is not None:
                archive.close()


def contents(node: Node):
    """This looks up each commit, so it reads each row that a peer could ask for."""
    log = node.replica.log
    commits = [commit for chain in log.chains.values() for commit in chain.commits]
    return node.replica.state.digest(), log.root(), [(log.accepted.get(one.id), one.wire) for one in commits]


@pytest.fixture(scope="module")
def original(tmp_path_factory):
    """A folder with a journal and its checkpoints, and the contents of the journal."""
    folder = tmp_path_factory.mktemp("original")
    expected = contents(journalled(folder, Signer(SEED), 60))
    with loaded(settings_of(folder)) as node:
        assert node.checkpoints.count > 10 and contents(node) == expected
    return folder, expected


@pytest.fixture
def whole(tmp_path, original):
    """The contents of a journal in `tmp_path`, which has checkpoints."""
    folder, expected = original
    shutil.copytree(folder, tmp_path, dirs_exist_ok=True)
    return expected


def test_a_start_replays_only_what_came_after_the_checkpoint(tmp_path, whole):
    with loaded(settings_of(tmp_path)) as node:
        assert node.checkpoints.replayed_bytes < 1500 and contents(node) == whole
    assert (tmp_path / CHECKPOINTS).stat().st_mode & 0o077 == 0


@pytest.mark.parametrize("flips", [40, *nightly(2000)])
@pytest.mark.parametrize("is_large", [False, True])
def test_no_flipped_bit_and_no_cut_changes_what_a_node_knows(tmp_path, whole, flips, is_large, monkeypatch):
    if is_large:
        monkeypatch.setattr(archive_module, "CHECKED_AT_START_BYTES", 0)
    file, random = tmp_path / CHECKPOINTS, Random(1)
    good = file.read_bytes()
    used = [at for at, byte in enumerate(good) if byte]
    damaged = [good[:length] for length in (0, 50, 4096, len(good) - 4096)]
    for at in random.sample(used, flips):
        damaged.append(good[:at] + bytes([good[at] ^ 1 << random.randrange(8)]) + good[at + 1 :])
    for data in damaged:
        file.write_bytes(data)
        try:
            with loaded(settings_of(tmp_path)) as node:
                assert contents(node) == whole
        except CheckpointDamaged:  # a running node ends, and its next start has no damaged file
            assert is_large
            with loaded(settings_of(tmp_path)) as node:
                assert contents(node) == whole


def test_a_rebuild_is_logged(tmp_path, whole, caplog):
    (tmp_path / CHECKPOINTS).write_bytes(b"no database" * 1000)
    with loaded(settings_of(tmp_path)) as node:
        assert contents(node) == whole
    assert "checkpoint.sqlite: is rebuilt from the journal, because it is damaged" in caplog.text


def test_an_old_record_that_is_damaged_is_never_served_and_refuses_the_next_start(tmp_path, whole):
    with closing(sqlite3.connect(tmp_path / DATABASE)) as journal, journal:
        journal.execute("UPDATE records SET checksum = 0 WHERE place = 5")
    for _ in range(2):
        with pytest.raises(StorageError, match="record 4 has a wrong checksum"), loaded(settings_of(tmp_path)) as node:
            contents(node)
    assert not (tmp_path / CHECKPOINTS).exists()


def copies_at_each_statement(settings, folder, monkeypatch):
    """Start a node, and copy its files before each statement of a checkpoint, as a kill would leave them."""
    copies, open_writer = [], archive_module.DiskArchive._open_writer

    def copy(statement=""):
        copies.append(shutil.copytree(settings.data, folder / str(len(copies))))

    def watched(archive):
        database = open_writer(archive)
        database.set_trace_callback(copy)
        return database

    with monkeypatch.context() as patch:
        patch.setattr(archive_module.DiskArchive, "_open_writer", watched)
        with loaded(settings):
            copy()
    return copies


@pytest.mark.parametrize(
    ("release", "folder"),
    [
        (FIRST, "node"),
        (V0_7, "programs/mesh/data/node0"),
        *nightly(
            (SECOND, "node"), (THIRD, "node/b"), (V0_5, "programs/mesh/data/node0"), (V0_6, "programs/mesh/data/node1")
        ),
    ],
)
def test_a_released_folder_opens_whole_after_a_kill_at_any_step(release, folder, tmp_path, monkeypatch):
    unpack(release, tmp_path / "release")
    (journal,) = (tmp_path / "release" / folder).rglob(DATABASE)
    (key,) = (tmp_path / "release" / folder).rglob("*.key")
    key.chmod(0o600)
    with closing(sqlite3.connect(journal)) as database:
        (network,) = database.execute("SELECT value FROM meta WHERE name = 'network'").fetchone()
    settings = settings_of(journal.parent, read_seed(key), network.decode())
    with loaded(settings, checkpoints=False) as node:
        expected = contents(node)
    copies = copies_at_each_statement(settings, tmp_path / "kills", monkeypatch)
    assert len(copies) >= 7 and expected[2]
    for data in copies:
        with loaded(replace(settings, data=data)) as node:
            assert contents(node) == expected


def test_a_power_loss_may_cut_the_checkpoints_wal_anywhere(tmp_path, monkeypatch, caplog):
    expected = contents(journalled(tmp_path / "data", Signer(SEED), 12))
    last = copies_at_each_statement(settings_of(tmp_path / "data"), tmp_path / "kills", monkeypatch)[-1]
    wal = (last / f"{CHECKPOINTS}-wal").read_bytes()
    for length in range(0, len(wal), 3000):
        data = shutil.copytree(last, tmp_path / f"cut{length}")
        (data / f"{CHECKPOINTS}-wal").write_bytes(wal[:length])
        with loaded(settings_of(data)) as node:
            assert contents(node) == expected
    assert len(wal) > 30_000 and "rebuilt" not in caplog.text


def test_a_running_node_makes_checkpoints_and_shows_its_size(tmp_path):
    async def live(writes):
        async with Mesh._from_settings(settings_of(tmp_path)) as mesh:
            for _ in range(writes):
                await mesh.write("map", "ormap", "update", ["key", "gcounter", "increment", 1])
            return await mesh.read("map", "ormap"), mesh._server.readings()

    _, readings = asyncio.run(live(60))
    sizes = {attributes["journal.file"]: size for attributes, size in readings["mesh.journal.size"]}
    assert sizes["journal"] > 60 * 300 and sizes["checkpoint"] > 0
    assert readings["mesh.journal.records"] == [({}, 61)] and readings["mesh.journal.checkpoints"][0][1] > 0
    assert asyncio.run(live(1))[0] == {"key:gcounter": 61}


def test_a_running_node_that_finds_damage_ends_with_one_line_and_recovers(tmp_path):
    async def live(action, value, times=1):
        async with Mesh._from_settings(settings_of(tmp_path)) as mesh:
            for _ in range(times):
                await mesh.write("map", "ormap", action, value)
            return await mesh.read("map", "ormap")

    asyncio.run(live("update", ["key", "gcounter", "increment", 1], 60))
    with closing(sqlite3.connect(tmp_path / CHECKPOINTS)) as database, database:
        database.execute("DELETE FROM pages WHERE substr(key, 1, 1) = CAST('m' AS BLOB)")
    with pytest.raises(StorageError, match=r"checkpoint\.sqlite: is damaged .* the next start rebuilds it"):
        asyncio.run(live("remove", "key"))
    assert asyncio.run(live("update", ["key", "gcounter", "increment", 1])) == {"key:gcounter": 61}
