"""One simulated node that runs lines of Python on its disk: a server, or an asyncio program."""

from contextlib import closing
from pathlib import Path

import pytest

import knhk
from harness.backends.simulator.lockstep.kernel.isolation import why_not_isolated
from tests.harness.aio.programs_here import a_program
from tests.harness.lockstep.odd_subject import needs_virtual_time

HERE = Path(__file__).parent
needs_servers = [needs_virtual_time, pytest.mark.skipif(bool(why_not_isolated()), reason=f"{why_not_isolated()}")]
ACTIONS = """
class Actions:
    def read(self, key): pass
    def write(self, key, value): pass
    def run(self, key, line):
        return str(eval(line))
async def start(node):
    return Actions()
"""


class Node:
    def __init__(self, subject, **settings):
        self.cluster = knhk.Cluster(
            1, subject=subject, backend="sim", store=subject.parent, seed=1, operation_timeout_ms=20_000, **settings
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


def an_asyncio_program(directory):
    source = (HERE / "ways_to_write.py").read_text() + ACTIONS
    return closing(Node(a_program(directory, source, type="register")))
