"""A node whose journal has lost records without a sign of damage says so."""

import shutil

import pytest

from knhk_mesh import OutcomeUnknown, StorageError
from tests.embedded import addresses, real_nodes, run
from tests.knhk_mesh.process.hosts import node

pytestmark = real_nodes


@pytest.mark.parametrize(
    ("is_running", "file", "is_deleted", "kept"),
    [
        (False, None, False, [0, 1]),
        (True, None, False, [0, 1]),
        (False, "journal.sqlite", False, []),
        (True, "journal.sqlite-wal", True, [0]),
        (True, "journal.sqlite-wal", False, [0]),
    ],
)
def test_a_start_warns_exactly_if_writes_are_lost(tmp_path, caplog, is_running, file, is_deleted, kept):
    """A copy of a running node's folder is what a crash leaves."""
    (listen,) = addresses(1)
    copy = tmp_path / "copy"

    async def program():
        for element in range(2):
            async with node(tmp_path / "data", "tcp", listen) as mesh:
                await mesh.write("other", "gset", "add", "the first append leaves the WAL at once")
                await mesh.write("s", "gset", "add", element)
                if is_running and element == 1:
                    shutil.copytree(tmp_path / "data", copy)
        if not is_running:
            shutil.copytree(tmp_path / "data", copy)
        if is_deleted:
            (copy / file).unlink()
        elif file:
            (copy / file).write_bytes(b"")
        for _ in range(2):
            async with node(copy, "tcp", listen) as mesh:
                assert await mesh.read("s", "gset") == kept

    run(program())
    assert caplog.text.count("may have lost writes") == (kept != [0, 1])


def test_no_write_is_acknowledged_after_the_folder_was_deleted(tmp_path):
    async def program():
        async with node(tmp_path / "data", "tcp", *addresses(1)) as mesh:
            await mesh.write("s", "gset", "add", 0)
            shutil.rmtree(tmp_path / "data")
            with pytest.raises(OutcomeUnknown):
                await mesh.write("s", "gset", "add", 1)

    with pytest.raises(StorageError, match="was deleted or moved"):
        run(program())
