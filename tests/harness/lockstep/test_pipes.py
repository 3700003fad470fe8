import select
import shlex
import socket
import sys
from random import Random
from types import SimpleNamespace

import pytest

from harness.backends.simulator.lockstep.kernel.machine.fence import Fence
from harness.backends.simulator.lockstep.kernel.program import Stuck
from harness.backends.simulator.lockstep.maelstrom import pipes
from harness.backends.simulator.loop import Loop
from tests.harness.lockstep.kernel.supervised import needs_virtual_time

pytestmark = needs_virtual_time


def run_script(directory, script):
    """Return what the shell's script logs, and how it ends."""
    loop, log, endings = Loop(), [], []
    piped = pipes.PipedProgram(loop, SimpleNamespace(logged=log.append, exited=endings.append))
    piped.start(["/bin/sh", "-c", script], directory, Fence([directory], None, log.append), Random(0))
    try:
        loop.run()
    finally:
        piped.close()
    return "".join(log).splitlines(), endings


def test_a_program_may_print_in_bursts_but_not_without_ever_waiting(tmp_path, monkeypatch):
    monkeypatch.setattr(pipes, "FLOOD_TURNS", 3)
    bursts = "exec >&2; for burst in 1 2 3 4; do for line in $(seq 300); do echo oops; done; sleep 1; done"
    assert run_script(tmp_path, bursts) == (["oops"] * 1200, ["exit code 0"])
    with pytest.raises(Stuck, match="never waits; a sample: oops"):
        run_script(tmp_path, "exec >&2; while true; do echo oops; done")


def test_a_long_burst_of_log_lines_is_not_refused_and_takes_little_virtual_time(tmp_path, monkeypatch):
    monkeypatch.setattr(pipes, "FLOOD_TURNS", 3)
    now = "date +%s%N"
    log, endings = run_script(tmp_path, f"exec >&2; {now}; for line in $(seq 5000); do echo oops; done; {now}")
    assert len(log) == 5002 and endings == ["exit code 0"]
    assert int(log[-1]) - int(log[0]) < 50_000_000


def test_a_log_has_a_limit(tmp_path, monkeypatch):
    monkeypatch.setattr(pipes, "LOG_BYTES_MAX", 10)
    with pytest.raises(Stuck, match="GiB to its standard error"):
        run_script(tmp_path, "while true; do echo oops >&2; sleep 1; done")


def test_without_namespaces_a_program_reaches_only_its_own_sockets(tmp_path, monkeypatch):
    monkeypatch.setattr(pipes, "why_not_isolated", lambda: "unshare: Operation not permitted")
    with socket.create_server(("127.0.0.1", 0)) as listener, socket.socket(type=socket.SOCK_DGRAM) as receiver:
        receiver.bind(("127.0.0.1", 0))
        source = f"""
import errno, socket
socket.socket(type=socket.SOCK_DGRAM).sendto(b"x", {receiver.getsockname()})
print(errno.errorcode.get(socket.socket().connect_ex({listener.getsockname()})))
own = socket.create_server({listener.getsockname()})
socket.create_connection(own.getsockname()).send(b"inside")
print(own.accept()[0].recv(9))
"""
        log, endings = run_script(tmp_path, shlex.join([sys.executable, "-S", "-c", source]) + " >&2")
        assert (log, endings) == (["ECONNREFUSED", "b'inside'"], ["exit code 0"])
        assert select.select([listener, receiver], [], [], 0)[0] == []
