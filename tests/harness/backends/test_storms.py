"""A simulated run whose work multiplies ends as a storm, and a chatty subject does not."""

import pytest
from msgspec.structs import replace

from harness.fit.fit import plan_for
from harness.plan.campaign import parse_campaign
from harness.plan.work import WorkBudget
from harness.run.execution import execute
from harness.run.target import where_to
from tests.harness.subjects.test_own_mesh import NODE

CAMPAIGN = """
name = "short"
shows = "A short load."
cluster.nodes = 2
load.duration_s = 1
workloads = [{ type = "gset", rate = 10 }]
fit.enabled = true
"""
PROGRAM = """
import asyncio

class Echo(asyncio.DatagramProtocol):
    def connection_made(self, transport): self.transport = transport
    def datagram_received(self, data, sender):
        self.transport.sendto(data, sender)
        self.transport.sendto(data, sender)

async def datagrams(node):
    transport, _ = await asyncio.get_running_loop().create_datagram_endpoint(Echo, local_addr=(node.ip, 7000))
    await asyncio.sleep(0.2)
    transport.sendto(b"ping", (node.peers[0].ip, 7000))

async def double(reader, writer):
    while data := await reader.read(1 << 20):
        writer.write(data * 2)

async def stream(node):
    await asyncio.start_server(double, node.ip, 7000)
    await asyncio.sleep(0.2)
    reader, writer = await asyncio.open_connection(node.peers[0].ip, 7000)
    writer.write(b"ping")
    await double(reader, writer)

async def tasks(node):
    for _ in range(2):
        asyncio.create_task(tasks(node))

async def timers(node):
    def tick():
        for _ in range(2):
            asyncio.get_running_loop().call_later(0.01, tick)
    tick()

async def chatty(node):
    loop = asyncio.get_running_loop()
    transport, _ = await loop.create_datagram_endpoint(asyncio.DatagramProtocol, local_addr=(node.ip, 7000))
    while True:
        transport.sendto(b"beat", (node.peers[0].ip, 7000))
        await asyncio.sleep(0.001)

class Set:
    def add(self, key, value): pass
    def read(self, key): return []

async def start(node):
    asyncio.create_task(WORK(node))
    return Set()
"""


def storms(folder, subject):
    """Run with a small reserve, which only makes a storm show sooner."""
    (folder / "subject.toml").write_text(f'name = "mine"\n{subject}\ntypes = ["gset"]\n')
    where = where_to("sim", folder / "subject.toml")
    plan = plan_for(parse_campaign(CAMPAIGN, source="short"), 1, where, source="short")
    plan = replace(plan, work=WorkBudget(20_000, plan.work.per_second, plan.work.per_operation))
    verdict = execute(plan, subject=where.subject, repeat=False).verdict
    return [found.message for result in verdict.results for found in result.anomalies if found.name == "storm"]


@pytest.mark.parametrize(
    ("work", "said"),
    [
        ("datagrams", 'messages on the links 0->1, 1->0; a sample: "UDP ping"'),
        ("stream", "pingping"),
        ("tasks", "a sample: the task tasks()"),
        ("timers", "a sample: the callback timers.<locals>.tick()"),
        ("chatty", None),
    ],
)
def test_an_asyncio_program(tmp_path, work, said):
    (tmp_path / "program.py").write_text(PROGRAM.replace("WORK", work))
    assert [said in message for message in storms(tmp_path, 'adapter = "program.py"')] == [True] * bool(said)


def test_a_class_that_answers_each_frame_twice(tmp_path):
    node = NODE.replace("start(self, now): pass", "start(self, now): return [Send(self.peers[0], b'ping')]")
    (tmp_path / "echoes.py").write_text(node.replace("frame): pass", "frame): return [Send(peer, frame)] * 2"))
    (message,) = storms(tmp_path, 'python = "echoes:Node"')
    assert 'links 0->1, 1->0; a sample: "ping"' in message
