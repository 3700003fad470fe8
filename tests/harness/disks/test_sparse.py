import os

import pytest

from harness.backends.simulator.undo_logs.sparse import SPARSE_BYTES_MIN, read_sparse

MIB = SPARSE_BYTES_MIN


@pytest.mark.parametrize("written_at", [(), (0,), (5000, MIB, 2 * MIB - 3), (4 * MIB - 9000,)])
@pytest.mark.parametrize(("offset", "size"), [(0, 4 * MIB), (5003, 2 * MIB), (3 * MIB, MIB), (7, 100)])
def test_it_reads_what_pread_does(tmp_path, written_at, offset, size):
    with (tmp_path / "file").open("w+b") as file:
        file.truncate(4 * MIB)
        for place in written_at:
            os.pwrite(file.fileno(), b"123456789" * 1000, place)
        assert read_sparse(file.fileno(), size, offset)[:] == os.pread(file.fileno(), size, offset)
