"""One simulated node that runs lines of Python on its disk, as a server or as an asyncio program; and real ext4."""

import shutil
from contextlib import closing, contextmanager
from pathlib import Path

import pytest

import knhk
from harness.backends.local import mounts
from harness.backends.local.disk_image import DiskImage, disk_images
from harness.backends.local.leftovers import make_run_directory, remove_run_directory
from harness.backends.simulator.lockstep.kernel.isolation import why_not_isolated
from tests.harness.aio.programs_here import a_program
from tests.harness.lockstep.odd_subject import needs_virtual_time

HERE = Path(__file__).parent
needs_servers = [needs_virtual_time, pytest.mark.skipif(bool(why_not_isolated()), reason=f"{why_not_isolated()}")]
needs_images = pytest.mark.real_nodes(problem=None if disk_images().ok else disk_images().seen)
KINDS = [pytest.param("server", marks=needs_servers), "program"]
"""The names of the fixtures in `conftest.py`."""
ACTIONS = """
import failed_syncs, ways_to_write
from line_server import answer_to
NAMES = vars(ways_to_write) | {'failed_syncs': failed_syncs}
class Actions:
    def read(self, key): pass
    def write(self, key, value): pass
    def run(self, key, line):
        return str(answer_to(line, NAMES))
async def start(node):
    return Actions()
"""


class Node:
    def __init__(self, subject, seed=1, **settings):
        self.cluster = knhk.Cluster(
            1, subject=subject, backend="sim", store=subject.parent, seed=seed, operation_timeout_ms=20_000, **settings
        )

    def close(self):
        self.cluster.close()

    def run(self, line):
        return self.cluster[0].invoke("run", line)

    def restart(self, disk):
        with self.cluster.kill(0, disk=disk):
            pass
        self.cluster.sleep(0.2)


def a_server(directory, **settings):
    subject = directory / "subject.toml"
    adapter = HERE / "line_server.py"
    subject.write_text(f'name = "lines"\nadapter = "{adapter}"\ntypes = ["register"]\nstart_s = 3\n')
    return closing(Node(subject, **settings))


def an_asyncio_program(directory, **settings):
    for module in ("ways_to_write.py", "failed_syncs.py", "line_server.py"):
        shutil.copy(HERE / module, directory)
    return closing(Node(a_program(directory, ACTIONS, type="register"), **settings))


@contextmanager
def an_image():
    directory = make_run_directory()
    try:
        mounts.share(directory)
        image = DiskImage(directory / "disk", directory / "data")
        image.format()
        yield image
    finally:
        remove_run_directory(directory)
