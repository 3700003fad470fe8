"""Only bytes that a failed sync has really cost are reported, also if no power fails."""

from random import Random

import pytest

from checkers.evidence.failed_syncs import NeverWritten
from harness.backends.simulator.undo_logs.changes import Change
from harness.backends.simulator.undo_logs.file_names import Names
from harness.backends.simulator.undo_logs.power_loss import Logs, end_program, lose_power
from harness.backends.simulator.undo_logs.unsynced import Unsynced


class Log:
    """A file with the synced bytes "old", whose append of "failed" has failed.  The cache will drop that page."""

    def __init__(self, file, path):
        self.file, self.path, self.record = file, path, Unsynced(0)
        self.logs = Logs(path.parent, Names({}), lambda: [(path, self.record)])
        self.write(0, b"old")
        self.record.sync(0)
        self.write(3, b"failed")
        self.record.fail_sync(file.fileno(), 0, Random(0))
        self.record.failed_pages.may_be_dropped = True

    def write(self, offset, content):
        end = offset + len(content)
        self.record.failed_pages.drop(self.file.fileno(), self.record.dropped_before_write(offset, end))
        before = self.path.read_bytes()
        self.record.add(Change(0, offset, len(content), before[offset:end], len(before)))
        self.file.seek(offset)
        self.file.write(content)

    def end(self):
        return list(end_program(self.logs, [self.record]).never_written)


@pytest.fixture
def log(tmp_path):
    with (tmp_path / "log").open("w+b", buffering=0) as file:
        yield Log(file, tmp_path / "log")


@pytest.mark.parametrize(
    ("writes", "first_lost"),
    [
        ({}, None),
        ({9: b"next"}, 3),
        ({3: b"fa"}, 5),
        ({3: b"fa", 5: b"iled"}, None),
    ],
)
def test_the_end_of_a_program_reports_what_it_has_not_written_again(log, writes, first_lost):
    for offset, content in writes.items():
        log.write(offset, content)
    assert log.end() == ([] if first_lost is None else [NeverWritten("log", first_lost)])
    assert (log.path.read_bytes()[3:9] == b"failed") == (first_lost is None)
    assert log.end() == []


def test_a_program_that_only_syncs_again_loses_the_bytes_at_its_end(log):
    log.record.sync(0)
    assert log.end() == [NeverWritten("log", 3)]


def test_a_power_loss_reports_the_bytes_that_a_restart_had_kept(log):
    log.end()
    log.record.sync(0)
    lost = lose_power(log.logs, 1)
    assert list(lost.never_written) == [NeverWritten("log", 3)]
