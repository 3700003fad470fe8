"""Histogram logs are what hdrhistogram's own reader reads, with equal counts."""

from collections import Counter

import pytest
from hdrh.histogram import HdrHistogram
from hdrh.log import HistogramLogReader

from harness.observers.mesh.hlog import histogram_logs
from harness.run.records.store import RunDirectory
from tests.checkers.cost.test_ticks import SECOND, Mesh


@pytest.fixture
def mesh():
    """Two nodes, 100 merges of 900 ticks each in quiet time and 50 of 1000 under faults, and one operation."""
    mesh = Mesh()
    mesh.work()
    mesh.operation(1, took_ticks=100)
    mesh.fault("injected", 5)
    mesh.look(5)
    mesh.work(ticks=1000, times=50)
    mesh.look(9)
    return mesh


def read(path):
    """(tag, begin in s, length in s, counts) of each line."""
    reader = HistogramLogReader(str(path), HdrHistogram(1, 3600 * SECOND, 3))
    found = []
    while one := reader.get_next_interval_histogram():
        counts = Counter(
            {item.value_iterated_to: item.count_added_in_this_iter_step for item in one.get_recorded_iterator()}
        )
        begin, end = one.get_start_time_stamp() / 1000, one.get_end_time_stamp() / 1000
        found.append((one.get_tag(), begin, end - begin, sorted(counts.values())))
        assert one.get_total_count() == counts.total()
    reader.close()
    return found


def test_each_node_and_phase_has_a_log_and_each_phase_a_merged_one(mesh, tmp_path):
    directory = RunDirectory.in_store(tmp_path, "x", 0)
    directory.write_histogram_logs(histogram_logs(mesh.events))
    logs = directory.path / "ticks"
    names = {"node0-merge.hlog", "node1-merge.hlog", "merge.hlog", "node0-client.hlog", "client.hlog"}
    assert {path.name for path in logs.iterdir()} == names
    assert read(logs / "node1-merge.hlog") == [("quiet", 0, 5, [100]), ("faults", 5, 4, [50])]
    assert read(logs / "merge.hlog") == [("quiet", 0, 9, [200]), ("faults", 0, 9, [100])]
    assert [line[-1] for line in read(logs / "client.hlog")] == [[1]]


def test_where_nothing_was_told_there_is_no_log():
    assert histogram_logs(Mesh().events) == {}


def test_a_phase_may_be_called_anything(mesh):
    mesh.work("../../etc/passwd\n")
    mesh.look(10)
    assert all(
        name.replace("-", "").replace(".hlog", "").replace("_", "").isalnum() for name in histogram_logs(mesh.events)
    )
