"""Ports: free for TCP and UDP, below the ephemeral range, and none given out twice in a row."""

import asyncio
import socket
from multiprocessing import get_context
from pathlib import Path

import pytest

from harness.backends.local import hosts, ports
from harness.plan.campaign import parse_campaign
from harness.plan.compiler import compile_campaign
from harness.subjects.subject import REFERENCE
from tests.faults.relays import needs_toxiproxy

TCP = b"""
name = "x"
shows = "y"
[cluster]
nodes = 2
transports = ["tcp"]
[load]
duration_s = 1.0
[[workloads]]
type = "gset"
rate = 10
"""


def test_a_port_that_was_given_out_is_not_given_again_though_nobody_has_bound_it(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(ports, "LOW", 20_000)
    monkeypatch.setattr(ports, "HIGH", 20_020)
    monkeypatch.setattr(ports, "_GIVEN", ports.deque(maxlen=1000))
    first, second = ports.free_ports(5), ports.free_ports(5)
    assert len({*first, *second}) == 10
    with pytest.raises(OSError, match="no 30 free ports from 20000 to 20020"):
        ports.free_ports(30)


@pytest.mark.parametrize("kind", [socket.SOCK_STREAM, socket.SOCK_DGRAM])
def test_a_port_in_use_is_passed_over(kind: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ports, "_GIVEN", ports.deque(maxlen=1000))
    (port,) = ports.free_ports(1)
    monkeypatch.setattr(ports, "LOW", port)
    monkeypatch.setattr(ports, "HIGH", port + 1)
    monkeypatch.setattr(ports, "_GIVEN", ports.deque(maxlen=1000))
    with socket.socket(socket.AF_INET, kind) as taken:
        taken.bind(("127.0.0.1", port))
        with pytest.raises(OSError, match="no 1 free ports"):
            ports.free_ports(1)
    assert ports.free_ports(1) == [port]


@needs_toxiproxy
def test_a_toxiproxy_that_runs_without_its_port_is_found_out(tmp_path: Path) -> None:
    plan = compile_campaign(parse_campaign(TCP, source="x"), 0, source="x")
    cluster = hosts.LocalHosts(plan, REFERENCE)
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", 0))
        try:
            with pytest.raises(hosts.AddressTaken):
                asyncio.run(cluster.network._start_relay(tmp_path, taken.getsockname()[1]))
        finally:
            asyncio.run(cluster.stop(None))


def test_two_processes_never_get_the_same_port() -> None:
    ours = ports.free_ports(200)
    with get_context("fork").Pool(1) as pool:
        theirs = pool.apply(ports.free_ports, (200,))
    assert max(ours) < min(theirs) or max(theirs) < min(ours)
