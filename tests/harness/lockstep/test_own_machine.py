"""A server from this machine has an interface, a /tmp and lists of sockets of its own."""

import json
import sys
from pathlib import Path

import pytest

import knhk
from harness.backends.simulator.lockstep.kernel.isolation import why_not_isolated
from tests.harness.lockstep.odd_subject import lives_of, needs_virtual_time, odd_campaign

pytestmark = [needs_virtual_time, pytest.mark.skipif(bool(why_not_isolated()), reason=f"{why_not_isolated()}")]
SERVER = """
import fcntl, json, os, socket, sys, time
unix = socket.socket(socket.AF_UNIX)
unix.bind("/tmp/knhk-test-server.sock")
unix.listen()
listener = socket.create_server(("", 0x1F90))
address = socket.inet_ntoa(fcntl.ioctl(listener, 0x8915, b"eth0".ljust(40, b"\\0"))[20:24])
listed = [line.split()[1:4] for line in open("/proc/net/tcp")][1:]
status = os.stat("/tmp/knhk-test-server.sock")
print(json.dumps({"eth0": address, "tcp": listed, "file": [status.st_ino, status.st_mtime]}), flush=True)
time.sleep(999)
"""
ADAPTER = """
import socket
def command(node):
    return node.options["command"]

class Client:
    added = set()
    def __init__(self, node):
        socket.socket(socket.AF_UNIX).connect("/tmp/knhk-test-server.sock")
    def add(self, key, value): pass
    def read(self, key): return []
"""


def test_two_nodes_bind_one_name_in_tmp_and_see_their_own_address_and_listener(tmp_path, without_shrinking):
    (tmp_path / "server.py").write_text(SERVER)
    (tmp_path / "own.py").write_text(ADAPTER)
    keys = {"name": "own", "types": ["gset"], "adapter": "own.py"}
    keys["options.command"] = [sys.executable, "-S", str(tmp_path / "server.py")]
    subject = tmp_path / "own.toml"
    subject.write_text("".join(f"{key} = {json.dumps(value)}\n" for key, value in keys.items()))
    run = knhk.run(odd_campaign(tmp_path), seed=1, backend="sim", subject=subject, store=tmp_path / "store")
    (first,), (second,) = lives_of(run, 0), lives_of(run, 1)
    assert (first["eth0"], second["eth0"]) == ("10.77.0.1", "10.77.0.2")
    assert first["tcp"] == [["00000000:1F90", "00000000:0000", "0A"]]
    assert not Path("/tmp/knhk-test-server.sock").exists()
    assert lives_of(knhk.replay(run.path, store=tmp_path / "store"), 0) == [first]
