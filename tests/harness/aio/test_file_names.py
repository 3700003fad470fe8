"""What a power loss leaves of changes of file names, and what a failed sync leaves of the writes."""

from contextlib import closing
from pathlib import Path

import pytest

import knhk
from tests.harness.aio.programs_here import a_program

HELPERS = """
import os, shutil
def sync(path):
    os.fsync(number := os.open(path, os.O_RDONLY))
    os.close(number)
def save(path, text):
    open(path, "w").write(text)
    sync(path)
def reset():
    shutil.rmtree("top", ignore_errors=True)
    os.makedirs("top/d")
    save("top/a", "A")
    os.sync()
    os.chdir("top")
def show(path):
    if path.is_symlink():
        return f"{path.name}>{path.readlink()}"
    return path.name + "/" if path.is_dir() else path.name + "=" * path.stat().st_nlink + path.read_text()
"""
LEFT = {
    "os.rename('a', 'b')": {"a=A d/", "b=A d/"},
    "os.rename('a', 'b'); sync('.')": {"b=A d/"},
    "os.rename('a', 'b'); os.sync()": {"b=A d/"},
    "os.rename('a', 'b'); sync('b')": {"b=A d/"},
    "os.rename('a', 'b'); sync('d')": {"a=A d/", "b=A d/"},
    "os.rename('a', 'b'); 'wait'": {"b=A d/"},
    "os.mkdir('e'); save('e/b', 'B')": {"a=A d/ e/ b=B"},
    "save('b', 'B'); os.replace('b', 'a')": {"a=A b=B d/", "a=B d/"},
    "open('a', 'a').write('+'); os.unlink('a'); open('a', 'w').write('x')": {"a=A d/", "d/", "a= d/"},
    "os.link('a', 'b'); os.unlink('a')": {"a=A d/", "a==A b==A d/", "b=A d/"},
    "os.rmdir('d'); os.symlink('a', 'd'); os.unlink('d')": {"a=A d/", "a=A", "a=A d>a"},
    "os.rename('a', 'd/a'); os.rename('d', 'e')": {"a=A d/", "d/ a=A", "e/ a=A"},
    "save('d/b', 'B'); shutil.rmtree('d')": {"a=A d/ b=B", "a=A d/", "a=A"},
    'exec(\'try: os.rename("none", "a")\\nexcept OSError: pass\')': {"a=A d/"},
}
POWER_LOSSES_MAX, POWER_LOSSES_MIN = 40, 6


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    source = Path(__file__).with_name("file_scenes.py").read_text() + HELPERS
    source = source.replace("self.names = {", "self.names = globals() | {")
    subject = a_program(tmp_path_factory.mktemp("names"), source, type="register")
    with closing(knhk.Cluster(1, subject=subject, store=subject.parent, seed=1)) as cluster:
        yield cluster


@pytest.mark.parametrize("line", LEFT)
def test_a_power_loss_keeps_the_first_few_unsynced_changes(cluster, line):
    left = []
    while len(left) < POWER_LOSSES_MIN or (set(left) < LEFT[line] and len(left) < POWER_LOSSES_MAX):
        cluster[0].invoke("run", f"reset(); {line}")
        cluster.sleep(30 if "wait" in line else 0.01)
        with cluster.kill(0, disk="lose-unsynced"):
            pass
        left.append(cluster[0].invoke("run", "' '.join(map(show, sorted(Path('top').rglob('*'))))"))
    assert set(left) == LEFT[line]


@pytest.mark.parametrize(("error", "said"), [("full", "No space left"), ("io", "Input/output error")])
def test_a_sync_can_fail_and_the_next_succeeds_without_the_writes(cluster, error, said):
    left = set()
    for _ in range(12):
        cluster[0].invoke("run", "os.chdir(node.data); reset(); f = open('a', 'ab', 0); f.write(b'+')")
        with cluster.fault("disk", nodes=[0], error=error), pytest.raises(knhk.OperationFailed, match=said):
            cluster[0].invoke("run", "os.fsync(f)")
        left.add(cluster[0].invoke("run", "os.fsync(f); f.write(b'!'); os.chdir('..'); Path('top/a').read_text()"))
    assert left == {"A\0!", "A+!"}


def test_under_failing_syncs_each_write_succeeds(cluster):
    cluster[0].invoke("run", "os.chdir(node.data); reset(); f = open('a', 'ab', 0); None")
    with cluster.fault("disk", nodes=[0], error="sync"):
        assert cluster[0].invoke("run", "[f.write(b'+') for _ in range(8)]") == str([1] * 8)
        with pytest.raises(knhk.OperationFailed, match="Input/output error"):
            cluster[0].invoke("run", "os.fsync(f)")
    cluster[0].invoke("run", "os.chdir('..')")


def test_each_descriptor_that_was_open_gets_the_error_of_a_sync_once(cluster):
    cluster[0].invoke("run", "os.chdir(node.data); reset(); f, g = open('a', 'ab', 0), open('a'); f.write(b'+')")
    with cluster.fault("disk", nodes=[0]), pytest.raises(knhk.OperationFailed, match="No space left"):
        cluster[0].invoke("run", "os.fsync(f)")
    cluster[0].invoke("run", "sync('a')")
    with pytest.raises(knhk.OperationFailed, match="No space left"):
        cluster[0].invoke("run", "os.fsync(g)")
    cluster[0].invoke("run", "os.fsync(g), os.fsync(f), os.chdir('..')")
