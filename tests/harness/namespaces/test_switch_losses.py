"""Packets that the switch itself loses.  Each case has its own process, because it leaves the machine's network."""

import json
import subprocess
import sys

import pytest

from knhk_dev.bench.switch import bench
from tests.harness.namespaces.servers_here import needs_namespaces

pytestmark = [needs_namespaces, pytest.mark.usefixtures("tools_on_path")]
SCRIPT = """
import json, select, socket
import faults.switch.switch as module
from knhk_dev.bench.switch import Link, ip, isolate, switched
isolate()
switch, (sender, receiver) = switched()
{trouble}
for _ in range(50):
    sender.send(bytes(100))
received = 0
while received + switch.counts(0)["lost"] < 50:
    switch.take(0)
    switch.deliver(2**63)
    while select.select([receiver], [], [], 0)[0]:
        received += bool(receiver.recv(100))
print(json.dumps([received, switch.counts(0)["lost"]]))
"""
TROUBLES = {
    "none": "",
    "full socket": "switch.ports[0].socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1)",
    "full queue": "module.WAITING_BYTES_MAX = 1000; switch.apply('slow', Link(links=((0, 1),), latency_ms=1e5))",
    "failed write": "ip('link set port1 down', namespace=switch.ports[1].namespace)",
}


@pytest.mark.parametrize("trouble", TROUBLES)
def test_each_packet_arrives_or_is_counted_as_lost(trouble):
    command = [sys.executable, "-c", SCRIPT.format(trouble=TROUBLES[trouble])]
    received, lost = json.loads(subprocess.check_output(command, timeout=60))
    assert received + lost == 50 and bool(lost) == (trouble != "none")


def test_the_bench_carries_all_packets_over_the_bridge_and_the_switch():
    lines = bench(packets=64)
    assert lines[1].startswith("kernel bridge: ") and lines[-1] == "the switch lost 0 of 960 packets"
