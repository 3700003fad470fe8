"""Measures the packet switch beside a kernel bridge.  Both connect two namespaces, inside a namespace of their own.

One thread sends a burst of datagrams, gives the switch its turn, and receives them.  So its CPU time has all the work.
"""

from __future__ import annotations

import select
import socket
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator

from faults.kinds.link import Link
from faults.switch import address
from faults.switch.ports import Port, inside, ip, isolate
from faults.switch.switch import MTU, Switch
from harness.backends.namespaces.doctor import namespaces
from harness.support.places import ROOT

PACKETS, REPEATS, BURST = 32_000, 5, 32
PAYLOAD = bytes(1024)
TARGET = (address(1), 9000)
Ends = tuple[socket.socket, socket.socket]


def bench(packets: int = PACKETS) -> list[str]:
    if not (finding := namespaces()).ok:
        return [f"not measured: {finding.seen}; {finding.remedy}"]
    command = [sys.executable, "-m", __name__, str(packets)]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=600)
    return done.stdout.splitlines() + [f"not measured: {line}" for line in done.stderr.splitlines()[-1:]]


def ends(source: Port, target: Port) -> Ends:
    with inside(source.namespace):
        sender = socket.socket(type=socket.SOCK_DGRAM)
    with inside(target.namespace):
        receiver = socket.socket(type=socket.SOCK_DGRAM)
    receiver.bind(TARGET)
    receiver.settimeout(10)
    sender.connect(TARGET)
    return sender, receiver


def switched() -> tuple[Switch, Ends]:
    switch = Switch(2, 0, [], None)
    for port in range(2):
        switch.add(port, "")
    switch.route([(0, 1, 1), (1, 0, 0)])
    return switch, ends(*switch.ports.values())


def _bridged() -> Ends:
    ports = [Port(f"leg{node}", address(node), mtu=MTU) for node in range(2)]
    commands = ["link add bridge0 up type bridge"]
    for node, port in enumerate(ports):
        port.socket.close()
        # Both nodes have the same MAC address, so the bridge must not learn it.
        commands += [f"link set leg{node} master bridge0", f"link set leg{node} type bridge_slave learning off"]
    ip(*commands, namespace=ports[0].namespace)
    return ends(*ports)


def _rate(pair: Ends, forward: Callable[[], None], packets: int, burst: int) -> float:
    sender, receiver = pair
    started = time.process_time()
    for _ in range(packets // burst):
        for _ in range(burst):
            sender.send(PAYLOAD)
        forward()
        for _ in range(burst):
            receiver.recv(MTU)
    return packets / (time.process_time() - started)


def _measure(packets: int) -> Iterator[str]:
    isolate()
    (switch, pair), bridge = switched(), _bridged()
    descriptors = [port.socket.fileno() for port in switch.ports.values()]

    def forward() -> None:
        select.select(descriptors, [], [], 1)
        switch.take(0)
        while (wait_s := switch.deliver(time.monotonic_ns())) is not None:
            time.sleep(wait_s)

    def line(name: str, pair: Ends, forward: Callable[[], None], burst: int) -> str:
        rates = sorted(_rate(pair, forward, packets, burst) for _ in range(REPEATS))
        return f"{name}: {statistics.median(rates):,.0f} packets per CPU second ({rates[0]:,.0f} to {rates[-1]:,.0f})"

    yield f"datagrams of {len(PAYLOAD)} bytes in bursts of {BURST}; the time includes sender and receiver"
    yield line("kernel bridge", bridge, lambda: None, BURST)
    yield line("switch", pair, forward, BURST)
    yield line("switch, single packets", pair, forward, 1)
    switch.apply("slow", Link(links=((0, 1),), latency_ms=0.1))
    yield line("switch, under a latency fault", pair, forward, BURST)
    yield "the switch lost {lost} of {packets} packets".format_map(switch.counts(0))


if __name__ == "__main__":
    for result in _measure(int(sys.argv[1])):
        print(result)
