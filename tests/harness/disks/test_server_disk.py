"""What only a server's disk has, or has in its own way: sectors, failures of calls, and the time of a sync."""

import pytest

from tests.harness.disks.nodes import a_server, needs_servers

pytestmark = needs_servers
SLOW_MS = 200
MANY_SYNCS = (
    "import time; files = [opened(str(n), os.O_CREAT) for n in range(50)]; {}; start = time.monotonic(); "
    "[os.fsync(file) for file in files]; time.monotonic() - start"
)


def test_a_torn_write_over_old_bytes_ends_between_sectors(server):
    kept = set()
    for _ in range(6):
        server.run("os.fsync(written('a', os.O_CREAT | os.O_TRUNC, b'o' * 2048)); written(content=b'n' * 2048)")
        server.restart("torn")
        content = server.run("Path('a').read_text()")
        kept.add(content.count("n"))
        assert content == ("n" * content.count("n")).ljust(2048, "o")
    assert len(kept) > 1
    assert kept <= {0, 512, 1024, 1536}


def test_a_torn_append_ends_at_any_byte(server):
    server.run("os.fsync(written('a', os.O_CREAT | os.O_TRUNC)); written('a', os.O_APPEND, b'12')")
    server.restart("torn")
    assert server.run("Path('a').read_text()") == "new1"


def test_a_kill_keeps_what_a_later_power_loss_takes(server):
    server.run("os.fsync(written('a', os.O_CREAT | os.O_TRUNC, b'old')); mapped(opened())")
    server.restart("keep")
    assert server.run("Path('a').read_text()") == "new"
    server.restart("lose-unsynced")
    assert server.run("Path('a').read_text()") == "old"


def test_the_sync_of_another_file_saves_a_name_as_on_ext4(server):
    server.run("begin('fsync'); os.chdir('top'); os.rename('a', 'b'); sync_another_file()")
    server.restart("lose-unsynced")
    assert server.run("show()") == "b=new"


def test_a_sync_that_ends_late_does_not_undo_a_newer_one(server):
    server.run("import threading, time; file = written('a', os.O_CREAT | os.O_TRUNC, b'one'); None")
    with server.cluster.fault("slow-disk", nodes=[0], delay_ms=5000):
        server.run("first = threading.Thread(target=os.fsync, args=[file]); first.start(); time.sleep(0.01)")
    assert server.run("os.write(file, b'two'); os.fsync(file); first.is_alive()") == "True"
    server.run("first.join()")
    server.restart("lose-unsynced")
    assert server.run("Path('a').read_text()") == "onetwo"


def test_a_signal_does_not_end_a_sync(server):
    server.run("import signal; signal.signal(signal.SIGALRM, lambda *_: None); signal.setitimer(0, 0.0002, 0.0002)")
    answers = server.run("{libc.fsync(written('a', os.O_CREAT)) for _ in range(5)}")
    server.run("signal.setitimer(0, 0)")
    assert answers == "{0}"


def test_the_data_is_not_on_the_device_of_shared_memory(server):
    assert server.run("os.stat('.').st_dev == os.stat('/dev/shm').st_dev") == "False"


@pytest.mark.parametrize(("error", "message"), [("full", "No space left on device"), ("io", "Input/output error")])
def test_a_failed_write_leaves_nothing(server, error, message):
    server.run("file = written('a', os.O_CREAT | os.O_TRUNC, b'old'); None")
    with server.cluster.disk(0, error=error):
        assert server.run("os.pwrite(file, b'new', 0)") == message
        assert server.run("Path('a').read_text()") == "old"


def test_each_open_descriptor_reports_a_failed_sync_once(server):
    server.run("file = written('a', os.O_CREAT | os.O_TRUNC, b'old'); other = opened(); os.fsync(file)")
    with server.cluster.disk(0, error="sync"):
        assert server.run("os.write(file, b'new')") == "3"
        assert server.run("os.fsync(file)") == "Input/output error"
        assert server.run("os.fsync(other)") == "Input/output error"
        assert server.run("os.fsync(file), os.fsync(other)") == "(None, None)"


def test_a_slow_disk_is_fast_for_unchanged_files_and_until_the_node_is_ready(tmp_path):
    with a_server(tmp_path, disk_sync_ms_max=SLOW_MS) as server:
        assert float(server.run(MANY_SYNCS.format("[os.write(file, b'x') for file in files]"))) > 2
        assert float(server.run(MANY_SYNCS.format("pass"))) < 0.01
        server.restart("wipe")
        server.cluster.sleep(0.5)
        assert server.run("os.listdir()") == "['set-up']"
