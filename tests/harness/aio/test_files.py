"""What is left of an asyncio program's files after each fault."""

import tempfile
from contextlib import closing
from pathlib import Path

import pytest

import knhk
from tests.harness.aio.programs_here import a_program, run_alone, starting_with

NAMES = "os.fsync(os.open('.', os.O_RDONLY))"
OLD = "f = open('a', 'w'); f.write('old'); f.flush(); os.fsync(f); f.close()"
READ = "Path('a').read_text()"
FD = "d = os.open('a', os.O_WRONLY); "
TEMPORARY = "f = tempfile.NamedTemporaryFile('w', delete=False); f.write('new'); f.flush(); "
AFTER_KILL_AND_POWER_LOSS = {
    "f = open('a', 'a'); f.write('+')": ("old", "old"),
    "f = open('a', 'a'); f.write('+'); os.fsync(f); f.flush()": ("old+", "old"),
    "open('a', 'a').write('+'); os.fsync(os.open('a', os.O_RDONLY))": ("old+", "old+"),
    "(node.data / 'a').write_text('x')": ("x", "old"),
    "Path('a').write_text('x'); os.sync()": ("x", "x"),
    "io.FileIO('a', 'r+').truncate(1)": ("o", "old"),
    "os.truncate('a', 2); Path('a').touch()": ("ol", "old"),
    FD + "os.pwrite(d, b'DER', 2)": ("olDER", "old"),
    FD + "os.write(d, b'O'); os.fdatasync(os.dup(d)); os.writev(d, [b'L', b'D'])": ("OLD", "Old"),
    "os.fdopen(os.open('a', os.O_WRONLY | os.O_SYNC), 'w').write('new')": ("new", "new"),
    TEMPORARY + f"os.replace(f.name, 'a'); {NAMES}": ("new", ""),
    TEMPORARY + f"os.fsync(f); os.replace(f.name, 'a'); {NAMES}": ("new", "new"),
    "shutil.copytree('etc', 'b'); shutil.move('b/name', 'a'); shutil.rmtree('b'); " + NAMES: ("n0", ""),
    "os.unlink('a'); Path('a').write_text('x'); tempfile.TemporaryFile().write(b'x'); " + NAMES: ("x", ""),
    "os.chdir('etc'); shutil.copy2('name', '../a')": ("n0", "old"),
    "Farewell(node.data / 'a'); f = open('a', 'a'); f.cycle = f; f.write('+'); del f; 0": ("old", "old"),
}
NATIVE = {
    "sqlite3 writes a": "import sqlite3; sqlite3.connect('a').execute('create table if not exists t (x)')",
    "mmap writes a": "import mmap; f = open('a', 'w+b'); f.truncate(1); mmap.mmap(f.fileno(), 1)[0] = 1",
    "native code writes a": "import ctypes; c = ctypes.CDLL(None); c.write(c.creat(b'a', 0o600), b'x', 1)",
}


@pytest.fixture(scope="module")
def subject(tmp_path_factory):
    source = Path(__file__).with_name("file_scenes.py").read_text()
    return a_program(tmp_path_factory.mktemp("files"), source, type="register", toml='tolerates = ["lost-disks"]')


@pytest.fixture
def cluster(subject):
    with closing(knhk.Cluster(2, subject=subject, store=subject.parent)) as cluster:
        yield cluster


def run(cluster, line, node=0):
    return cluster[node].invoke("run", line)


def after(cluster, disk, line=READ):
    with cluster.kill(0, disk=disk):
        run(cluster, "gc.collect()", 1)
    return run(cluster, line)


@pytest.mark.parametrize("line", AFTER_KILL_AND_POWER_LOSS)
def test_a_kill_keeps_what_was_flushed_and_a_power_loss_what_was_synced(cluster, line):
    run(cluster, f"{OLD}; {line}")
    assert (after(cluster, "keep"), after(cluster, "lose-unsynced")) == AFTER_KILL_AND_POWER_LOSS[line]
    assert run(cluster, "os.listdir(), open('etc/name').read()", 1) == "(['etc'], 'n1')"


def test_a_torn_write_leaves_its_beginning(cluster):
    left = set()
    for _ in range(30):
        run(cluster, f"{OLD}; {FD}os.write(d, b'12'); os.write(d, b'345')")
        left.add(after(cluster, "torn"))
    assert left == {"old", "123", "1234"}


def test_a_wipe_leaves_the_adapters_files_and_a_restore_the_backup(cluster):
    run(cluster, OLD)
    with cluster.fault("restore", nodes=[0]):
        run(cluster, "os.rename('a', 'b')")
    assert after(cluster, "lose-unsynced", f"os.listdir(), {READ}") == "(['a', 'etc'], 'old')"
    assert after(cluster, "wipe", "os.listdir()") == "['etc']"


@pytest.mark.parametrize(("error", "said"), [("full", "No space left"), ("io", "Input/output error")])
def test_a_failing_disk_fails_the_write(cluster, error, said):
    with cluster.fault("disk", nodes=[0], error=error), pytest.raises(knhk.OperationFailed, match=said):
        run(cluster, "Path('a').write_text('x')")


@pytest.mark.parametrize(
    "line",
    [
        "f = open(node.shared / 'lock', 'w'); fcntl.flock(f, fcntl.LOCK_EX | fcntl.LOCK_NB)",
        "fcntl.flock(os.open('.', os.O_RDONLY), fcntl.LOCK_EX | fcntl.LOCK_NB)",
        "f = open('m', 'w+b'); f.truncate(9); m = mmap.mmap(f.fileno(), 9)",
        "c = sqlite3.connect('db', timeout=0); c.execute('begin exclusive'); c.execute('create table t (x)'); "
        "c.execute('insert into t values (1), (2)'); rows = c.execute('select * from t')",
    ],
)
def test_a_dead_life_holds_no_lock_and_no_descriptor(cluster, line):
    assert len({after(cluster, "keep", f"{line}; len(os.listdir('/dev/fd'))") for _ in range(3)}) == 1


def test_names_and_times_repeat(subject):
    line = "[tempfile.mkstemp(dir='.') for _ in range(5)]; [(p.name, p.stat().st_mtime) for p in Path().glob('tmp*')]"
    seen = set()
    for _ in range(2):
        with closing(knhk.Cluster(1, subject=subject, store=subject.parent, seed=1)) as cluster:
            seen.add(run(cluster, line))
    assert [listing.count(" 1767225600.") for listing in seen] == [5]


def test_a_node_that_is_killed_within_a_step_writes_no_more(tmp_path):
    source = starting_with("assert os.listdir() in ([], ['first'])") + (
        "    def add(self, key, value):\n"
        "        try:\n            open('first', 'wb', 0).write(b'x')\n"
        "        finally:\n            open('second', 'w')\n"
        "        super().add((key, value))\n"
    )
    kill = {"fault": "kill", "nodes": [0], "after": {"node": 0, "after": "persist", "count": 1}, "duration_s": 0.1}
    verdict = run_alone(a_program(tmp_path, source), faults=[kill]).verdict
    assert verdict.validity == "valid", verdict


@pytest.mark.parametrize("writer", NATIVE)
@pytest.mark.parametrize("fault", [{"fault": "kill", "disk": "torn"}, {"fault": "disk"}])
def test_faults_of_a_disk_with_a_native_writer_are_skipped_aloud(tmp_path_factory, writer, fault):
    subject = a_program(tmp_path_factory.getbasetemp(), starting_with(NATIVE[writer]))
    for required, validity in ((True, "unknown"), (False, "valid")):
        faults = [{**fault, "nodes": [0], "start_s": 0, "duration_s": 0.1, "required": required}]
        verdict = run_alone(subject, faults=faults).verdict
        assert verdict.validity == validity and any(writer in note for note in verdict.notes), verdict


@pytest.mark.parametrize(
    "line",
    [
        "open(P, 'w')",
        "os.open(P, os.O_RDWR)",
        "os.unlink(P)",
        "os.mkdir(P + '2')",
        "os.rename(P, 'a')",
        "os.symlink(P, 'a'); open('a', 'w')",
        "import shutil; shutil.rmtree(os.path.dirname(P))",
        "import sqlite3; sqlite3.connect(P)",
    ],
)
def test_a_change_outside_the_node_gets_one_line(tmp_path_factory, line):
    with tempfile.TemporaryDirectory(dir="/var/tmp") as elsewhere:
        (path := Path(elsewhere, "kept")).write_text("kept")
        with pytest.raises(knhk.BadInput, match=r"adapter.py:3 changes .*kept.*use a path in node.data"):
            run_alone(a_program(tmp_path_factory.getbasetemp(), starting_with(f"P = '{path}'; {line}")))
        assert [file.read_text() for file in path.parent.iterdir()] == ["kept"]


@pytest.mark.parametrize("step", ["send", "persist"])
@pytest.mark.parametrize("call", ["loop.call_later(0.5, work)", "Actions.task = loop.create_task(later())"])
def test_the_rest_of_a_killed_step_is_no_exception_of_the_program(tmp_path_factory, step, call):
    source = starting_with("await begin(node)") + (
        "async def begin(node):\n"
        "    loop, file = asyncio.get_running_loop(), open('a', 'ab', 0)\n"
        "    udp, _ = await loop.create_datagram_endpoint(asyncio.DatagramProtocol, (node.ip, 1))\n"
        "    def work():\n        udp.sendto(b'x', (node.peers[0].ip, 1)); file.write(b'x'); file.write(b'y')\n"
        "    async def later():\n        await asyncio.sleep(0.5); work()\n"
        f"    {call}\n"
    )
    kill = {"fault": "kill", "nodes": [0], "after": {"node": 0, "after": step, "count": 1}, "duration_s": 0.1}
    result = run_alone(a_program(tmp_path_factory.getbasetemp(), source), cluster={"nodes": 2}, faults=[kill])
    assert len(result.evidence.told("started")) == 3
    assert not list(result.evidence.told("exception", "crashed", "log"))


@pytest.mark.parametrize(
    ("write", "read"),
    [
        ("with gzip.open('a', 'wt') as f: f.write('x')", "gzip.open('a', 'rt').read()"),
        ("import shelve; s = shelve.open('a'); s['k'] = 'x'; s.close()", "import shelve; shelve.open('a')['k']"),
        ("import logging as l; l.FileHandler('a').emit(l.makeLogRecord({'msg': 'x'}))", READ + ".strip()"),
        ("with tempfile.TemporaryDirectory() as d: Path(d, 'a').write_text('x'); shutil.copy(d + '/a', '.')", READ),
        (
            "c = sqlite3.connect('a'); c.executescript('pragma journal_mode=wal;create table t as select char(120)')",
            "sqlite3.connect('a').execute('select * from t').fetchone()[0]",
        ),
    ],
)
def test_files_of_the_standard_library_survive_a_kill(cluster, write, read):
    run(cluster, f"{write}; 0")
    assert after(cluster, "keep", read) == "x"


def test_the_working_directory_does_not_follow_a_program_without_files(tmp_path):
    line = "import posix, sqlite3; sqlite3.connect(':memory:'); assert posix.getcwd() != os.getcwd() == str(node.data)"
    assert run_alone(a_program(tmp_path, starting_with(line))).verdict.validity == "valid"


def test_each_node_has_its_own_working_directory(cluster):
    run(cluster, "os.chdir('etc')")
    assert [run(cluster, "os.listdir()", node) for node in (1, 0)] == ["['etc']", "['name']"]
