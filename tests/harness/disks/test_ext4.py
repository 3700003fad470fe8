"""The model of ext4 behind both fronts: torn writes, failures of calls, and the time of a sync."""

import pytest

from tests.harness.disks.nodes import KINDS, a_server, an_asyncio_program, needs_servers

SLOW_MS = 200
MANY_SYNCS = (
    "import time; files = [opened(str(n), os.O_CREAT) for n in range(50)]; {}; start = time.monotonic(); "
    "[os.fsync(file) for file in files]; time.monotonic() - start"
)
NAMES_LEFT = {
    "os.rename('a', 'b')": {"a=old"},
    "os.link('a', 'b'); os.unlink('a')": {"a=old", "a=old b=old"},
    "os.mkdir('d'); os.rename('a', 'd/a'); os.rename('d', 'e')": {"a=old", "a=old d/", "d/ d/a=old"},
    "os.symlink('a', 'b'); os.unlink('b'); os.unlink('a')": {"a=old", "a=old b>a"},
    "written('b', os.O_CREAT); os.replace('b', 'a')": {"a=old", "a=old b=", "a="},
    "os.truncate('a', 1); os.mkdir('d')": {"a=old", "a=o d/"},
}
TRIES_MAX = 40
on_servers = pytest.mark.parametrize("node", [pytest.param("server", marks=needs_servers)], indirect=True)


@pytest.fixture(params=KINDS)
def node(request):
    return request.getfixturevalue(request.param)


@pytest.mark.parametrize("changes", NAMES_LEFT)
def test_a_power_loss_keeps_the_first_few_changes_of_names(node, changes):
    left = set()
    for _ in range(TRIES_MAX):
        node.run(f"begin_with(b'old'); os.chdir('top'); {changes}; os.chdir('..')")
        node.restart("lose-unsynced")
        left.add(node.run("show()"))
        if left >= NAMES_LEFT[changes]:
            break
    assert left == NAMES_LEFT[changes]


def test_a_torn_write_over_old_bytes_ends_between_sectors(node):
    kept = set()
    for _ in range(6):
        node.run("os.fsync(written('a', os.O_CREAT | os.O_TRUNC, b'o' * 2048)); written(content=b'n' * 2048)")
        node.restart("torn")
        content = node.run("Path('a').read_text()")
        kept.add(content.count("n"))
        assert content == ("n" * content.count("n")).ljust(2048, "o")
    assert len(kept) > 1
    assert kept <= {0, 512, 1024, 1536}


def test_a_torn_append_ends_at_any_byte(node):
    node.run("os.fsync(written('a', os.O_CREAT | os.O_TRUNC)); written('a', os.O_APPEND, b'12')")
    node.restart("torn")
    assert node.run("Path('a').read_text()") == "new1"


@on_servers
def test_a_kill_keeps_what_a_later_power_loss_takes(node):
    node.run("os.fsync(written('a', os.O_CREAT | os.O_TRUNC, b'old')); mapped(opened())")
    node.restart("keep")
    assert node.run("Path('a').read_text()") == "new"
    node.restart("lose-unsynced")
    assert node.run("Path('a').read_text()") == "old"


def test_a_sync_that_ends_late_does_not_undo_a_newer_one(node):
    node.run("import threading, time; file = written('a', os.O_CREAT | os.O_TRUNC, b'one'); None")
    with node.cluster.fault("slow-disk", nodes=[0], delay_ms=5000):
        node.run("first = threading.Thread(target=os.fsync, args=[file]); first.start(); time.sleep(0.01)")
    assert node.run("os.write(file, b'two'); os.fsync(file); first.is_alive()") == "True"
    node.run("first.join()")
    node.restart("lose-unsynced")
    assert node.run("Path('a').read_text()") == "onetwo"


@on_servers
def test_a_signal_does_not_end_a_sync(node):
    node.run("import signal; signal.signal(signal.SIGALRM, lambda *_: None); signal.setitimer(0, 0.0002, 0.0002)")
    answers = node.run("{libc.fsync(written('a', os.O_CREAT)) for _ in range(5)}")
    node.run("signal.setitimer(0, 0)")
    assert answers == "{0}"


@on_servers
def test_the_data_is_not_on_the_device_of_shared_memory(node):
    assert node.run("os.stat('.').st_dev == os.stat('/dev/shm').st_dev") == "False"


@pytest.mark.parametrize(("error", "message"), [("full", "No space left on device"), ("io", "Input/output error")])
def test_a_failed_write_leaves_nothing(node, error, message):
    node.run("file = written('a', os.O_CREAT | os.O_TRUNC, b'old'); None")
    with node.cluster.disk(0, error=error):
        assert node.run("os.pwrite(file, b'new', 0)") == message
        assert node.run("Path('a').read_text()") == "old"


def test_each_open_descriptor_reports_a_failed_sync_once(node):
    node.run("file = written('a', os.O_CREAT | os.O_TRUNC, b'old'); other = opened(); os.fsync(file)")
    with node.cluster.disk(0, error="sync"):
        assert node.run("os.write(file, b'new')") == "3"
        assert node.run("os.fsync(file)") == "Input/output error"
        assert node.run("os.fsync(other)") == "Input/output error"
        assert node.run("os.fsync(file), os.fsync(other)") == "(None, None)"


@pytest.mark.parametrize("make", [pytest.param(a_server, marks=needs_servers), an_asyncio_program])
def test_a_slow_disk_is_fast_for_unchanged_files(tmp_path, make):
    with make(tmp_path, disk_sync_ms_max=SLOW_MS) as node:
        assert float(node.run(MANY_SYNCS.format("[os.write(file, b'x') for file in files]"))) > 2
        assert float(node.run(MANY_SYNCS.format("pass"))) < 0.01


@pytest.mark.parametrize("make", [pytest.param(a_server, marks=needs_servers)], ids=["server"])
def test_a_slow_disk_is_fast_until_the_node_is_ready(tmp_path, make):
    with make(tmp_path, disk_sync_ms_max=SLOW_MS) as node:
        node.restart("wipe")
        node.cluster.sleep(0.5)
        assert node.run("os.listdir()") == "['set-up']"
