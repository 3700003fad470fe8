"""The tunnel with the real gateway as a process.  A thread carries the gateway's output as an engine does."""

import asyncio
import inspect
import random
import socket
import subprocess
import sys
import threading
from contextlib import closing, contextmanager, suppress

import pytest

from harness.backends.backend import Op
from harness.backends.docker import gateway
from harness.backends.docker.trial import try_control
from harness.backends.docker.tunnel import ENGINE_HEADER, LOOPBACK, Tunnel, corrected_lead
from harness.backends.real.control_client import ControlClient
from harness.backends.real.starvation import REPORT_INTERVAL_NS, Starvation
from harness.support.errors import HostError
from tests.harness.backends.docker_here import needs_docker

GATEWAY = f"exec({inspect.getsource(gateway)!r})"
DAY_NS = 86_400 * 10**9
OTHER_CLOCKS = f"""
import time
time.monotonic_ns = lambda real=time.monotonic_ns: real() + {DAY_NS}
time.time_ns = lambda real=time.time_ns: real() - {DAY_NS}
"""


def carry_input(engine, process):
    with suppress(OSError), process.stdin:
        while data := engine.recv(1 << 16):
            process.stdin.write(data)
            process.stdin.flush()


def carry_output(engine, process):
    with suppress(OSError):
        for number, stream in enumerate((process.stdout, process.stderr), start=1):
            while data := stream.read1(5000):
                engine.sendall(ENGINE_HEADER.pack(number, len(data)) + data)
        engine.shutdown(socket.SHUT_WR)


@contextmanager
def opened(program=GATEWAY):
    ours, engine = socket.socketpair()
    pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
    with engine, subprocess.Popen([sys.executable, "-I", "-c", program], **pipes) as process:
        threads = [threading.Thread(target=carry, args=(engine, process)) for carry in (carry_input, carry_output)]
        for thread in threads:
            thread.start()
        try:
            with closing(Tunnel()) as tunnel:
                tunnel.open(ours)
                yield tunnel
        finally:
            for thread in threads:  # the gateway ends with its input
                thread.join()


@pytest.fixture(scope="module")
def tunnel():
    with opened() as tunnel:
        yield tunnel


def dial(tunnel, server):
    return socket.create_connection((LOOPBACK, tunnel.publish(*server.getsockname())), timeout=60)


def add_at(port):
    async def ask():
        control = ControlClient()
        try:
            return await control.ask(f"{LOOPBACK}:{port}", "token", Op("s", "gset", "add", 1))
        finally:
            await control.close()

    return asyncio.run(ask())


def test_a_paused_node_holds_up_no_other_and_an_answer_arrives_whole(tunnel):
    answer = random.Random(0).randbytes(300_000)
    with (
        socket.create_server((LOOPBACK, 0)) as paused,
        socket.create_server((LOOPBACK, 0)) as running,
        dial(tunnel, paused) as waiting,
        dial(tunnel, running) as client,
    ):
        waiting.sendall(bytes(16 << 20))
        client.sendall(b"?")
        with running.accept()[0] as node:
            assert node.recv(1) == b"?"
            node.sendall(answer)
        with client.makefile("rb") as received:
            assert received.read() == answer


def test_a_request_has_certainly_failed_only_if_no_node_took_it(tunnel):
    with socket.create_server((LOOPBACK, 0)) as server:
        port = tunnel.publish(*server.getsockname())
        threading.Thread(target=lambda: server.accept()[0].close()).start()
        assert add_at(port).outcome == "info"
    assert add_at(port).outcome == "fail"


def test_the_clocks_of_a_virtual_machine_are_measured_and_our_own_need_no_correction(tunnel):
    assert tunnel.clock_lead == (0, 0)
    with opened(OTHER_CLOCKS + GATEWAY) as far:
        assert far.clock_lead == pytest.approx((DAY_NS, -DAY_NS), abs=10**9)


def test_a_machine_whose_gateway_does_not_answer_has_no_idle_processor():
    starvation = Starvation(0, Tunnel().processor_ticks)
    assert starvation.poll(REPORT_INTERVAL_NS).duration_ns == REPORT_INTERVAL_NS


def test_a_slow_reading_keeps_the_lead_and_a_drift_moves_it():
    assert corrected_lead(500, asked=0, reading=510, answered=900) == 500
    assert corrected_lead(500, asked=0, reading=510, answered=2) == 508


def test_a_gateway_that_ends_says_why():
    with pytest.raises(HostError, match=r"gateway .* ended: no memory"), opened("raise SystemExit('no memory')"):
        pass


@needs_docker
def test_doctor_reaches_a_container():
    assert try_control() is None


@needs_docker
def test_a_closed_tunnel_leaves_nothing_that_fails_when_it_is_freed():
    program = "import gc; from harness.backends.docker.trial import try_control; print(try_control()); gc.collect()"
    # Before Python 3.13, only the development mode prints such errors.
    ended = subprocess.run([sys.executable, "-X", "dev", "-c", program], capture_output=True, text=True, check=True)
    assert ended.stdout == "None\n"
    assert "closed file" not in ended.stderr
