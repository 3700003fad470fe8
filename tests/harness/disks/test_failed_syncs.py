"""One suite of failed syncs, against ext4 and both simulated disks."""

import fcntl
import os
import re
import shutil
import struct
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path

import pytest
from msgspec import UNSET
from msgspec.structs import replace

from checkers.evidence.failed_syncs import never_written
from harness.backends.local import disk_image
from harness.explain.event_words import EventWords
from harness.explain.schedule import schedule_lines
from harness.run.execution import execute
from tests.harness.disks import ways_to_write
from tests.harness.disks.nodes import HERE, KINDS, an_image, needs_images, needs_servers
from tests.harness.disks.test_stores import FAILING_SYNCS, POWER_LOSS, anomalies, plan_of

sys.modules.setdefault("ways_to_write", ways_to_write)  # by this name, nodes import it

from tests.harness.disks.failed_syncs import WAYS  # noqa: E402

LOOP_SET_STATUS64, LOOP_GET_STATUS64, STATUS_BYTES, SIZE_LIMIT_AT = 0x4C04, 0x4C05, 232, 32
JOURNAL_FIRST = "-Elazy_itable_init=1,lazy_journal_init=1,nodiscard,packed_meta_blocks=1"
TRIES_MAX = 40
ON_EXT4 = [
    *((name, "keep", way.left) for name, way in WAYS.items()),
    *((name, "drop", way.if_dropped) for name, way in WAYS.items() if way.if_dropped),
]
ON_LINUX_6_18 = {
    ("write_one_of_two_pages_again", "keep"): "a=old_",
    ("truncate_to_the_same_size_within_a_page", "keep"): "a=old_",
}
"""What the ext4 of this version leaves instead.  The simulated disks follow the earlier versions."""
ON_SIMULATED_DISKS = [
    *(pytest.param("server", name, marks=needs_servers) for name in WAYS),
    *(pytest.param("program", name) for name, way in WAYS.items() if not way.is_native),
]


@pytest.fixture(scope="module")
def image():
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(disk_image, "FORMAT", (*disk_image.FORMAT, JOURNAL_FIRST))
        with an_image() as made:
            yield made


@contextmanager
def failing_data_blocks(image):
    """Let the image's loop device end after the journal.  So ext4 keeps working, but cannot write a file's pages."""
    debugfs = shutil.which("debugfs") or "/sbin/debugfs"
    journal = subprocess.run([debugfs, "-R", "stat <8>", image.file], capture_output=True, text=True, check=True)
    last_block = int(re.findall(r"\d+", journal.stdout)[-1])
    number = image.data.stat().st_dev
    device = Path(f"/sys/dev/block/{os.major(number)}:{os.minor(number)}").resolve()
    assert Path((device / "loop/backing_file").read_text().strip()).samefile(image.file)

    def limit(size):
        with Path("/dev", device.name).open("rb") as loop:
            status = bytearray(STATUS_BYTES)
            fcntl.ioctl(loop, LOOP_GET_STATUS64, status)
            struct.pack_into("Q", status, SIZE_LIMIT_AT, size)
            fcntl.ioctl(loop, LOOP_SET_STATUS64, status)

    limit((last_block + 1) * disk_image.BLOCK_BYTES)
    try:
        yield
    finally:
        limit(0)


@needs_images
@pytest.mark.parametrize(("name", "cache", "left"), ON_EXT4)
def test_ext4_shows_and_leaves_what_the_suite_says(image, name, cache, left):
    command = [sys.executable, "-S", HERE / "failed_syncs.py", name]
    with subprocess.Popen(command, cwd=image.data, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as way:
        way.stdout.readline()
        with failing_data_blocks(image):
            print(file=way.stdin, flush=True)
            shown = way.stdout.readline().strip()
        way.communicate(f"{cache}\n", timeout=60)
    assert image.lose_power()
    assert (way.returncode, shown) == (0, WAYS[name].shown)
    assert ways_to_write.show(image.data / "top") in (left, ON_LINUX_6_18.get((name, cache)))


def fail_and_go_on(node, name):
    """Return what the node reads after the failure."""
    node.run("failed_syncs.begin()")
    with node.cluster.disk(0, error="sync"):
        shown = node.run(f"failed_syncs.until_failure({name!r})")
    assert node.run("failed_syncs.go_on()") == "None"
    return shown


@pytest.mark.parametrize(("kind", "name"), ON_SIMULATED_DISKS)
def test_a_simulated_disk_shows_and_leaves_what_ext4_does(request, kind, name):
    node, way = request.getfixturevalue(kind), WAYS[name]
    expected, left = {way.left, way.if_dropped or way.left}, set()
    for _ in range(TRIES_MAX):
        assert fail_and_go_on(node, name) == way.shown
        node.restart("lose-unsynced")
        left.add(node.run("show()"))
        if left >= expected:
            break
    assert left == expected


@pytest.mark.parametrize("kind", KINDS)
def test_without_a_power_loss_only_a_program_that_goes_on_can_lose_the_page(request, kind):
    node = request.getfixturevalue(kind)

    def left_after(name):
        fail_and_go_on(node, name)
        node.restart("keep")
        return node.run("show()")

    assert {left_after("nothing") for _ in range(3)} == {"a=oldone"}
    assert "a=old_two" in (left_after("append_another_page") for _ in range(TRIES_MAX))


class TestSqliteOnExt4:
    """A commit fails in its sync.  The next process finds it in the cache, and appends its own commits to it."""

    @staticmethod
    def run_on(image, store, line):
        """The process ends without closing the database, which would make a checkpoint."""
        program = f"import os, stores; store = stores.{store}(); print(flush=True); input(); {line}; os._exit(0)"
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        command = [sys.executable, "-SBuc", program]
        process = subprocess.Popen(command, cwd=image.data, env={**os.environ, "PYTHONPATH": HERE}, text=True, **pipes)
        process.stdout.readline()
        return process

    @needs_images
    @pytest.mark.parametrize(("store", "left"), [("InSqlite", [0]), ("CheckpointsAtItsStart", [0, 1, 2, 3])])
    def test_it_loses_the_later_commits_unless_it_checkpoints(self, image, store, left):
        def output(process):
            return process.communicate("\n", timeout=60)[0]

        for file in image.data.glob("set.db*"):
            file.unlink()
        output(self.run_on(image, store, "store.add('', 0)"))
        failing = self.run_on(image, "InSqlite", "store.add('', 1)")
        with failing_data_blocks(image):
            assert "disk I/O error" in output(failing)
        going_on = self.run_on(image, store, "store.add('', 2); store.add('', 3); print(store.read(''))")
        assert output(going_on) == "[0, 1, 2, 3]\n"
        assert image.lose_power()
        assert output(self.run_on(image, store, "print(store.read(''))")) == f"{left}\n"


class TestSqliteOnASimulatedDisk:
    pytestmark = needs_servers

    @staticmethod
    def simulate(directory, store):
        plan, where = plan_of(directory, "server", store, [FAILING_SYNCS | {"once": True}, POWER_LOSS])
        plan = replace(plan, recovery=replace(plan.recovery, long_wait=UNSET))
        return execute(plan, backend=where.backend, subject=where.subject, repeat=False)

    def test_it_loses_the_later_commits_and_the_failure_says_why(self, tmp_path):
        run = self.simulate(tmp_path, "InSqlite")
        assert "lost-write" in anomalies(run.verdict)
        ((node, lost),) = never_written(run.evidence).values()
        assert (node, lost.path) == (0, "set.db-wal")
        assert "wal_checkpoint(TRUNCATE)" in run.verdict.notes[0]
        assert any(lost.words in line for line in schedule_lines(run.plan, EventWords(run.history)))

    def test_a_checkpoint_at_the_start_saves_them(self, tmp_path):
        run = self.simulate(tmp_path, "CheckpointsAtItsStart")
        assert run.verdict.validity == "valid", run.verdict
